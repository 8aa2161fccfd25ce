"""Episodes: each time that a workload was late, kept for days, and explained. Decides nothing.

    messages ─▶ tracker ─▶ episode ─▶ store ─▶ explanation, remedies ─▶ `why`, `history`, the page

`recorder` connects them. It runs inside the dashboard, which may hear every topic in every deployment, and alone
under the dashboard's identity where `up` serves no page. Causes are PolicyManager's diagnoses, except that
an OOM kill always comes first (`kills`). Memory `peaks` are recorded beside the episodes, from samples alone.
`present` adds what the retained messages say about this moment.
"""
