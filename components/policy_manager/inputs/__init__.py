"""Step 2: the data on which PolicyManager decides. No rule belongs here.

`record` is what is stored for a workload, with its `headroom` and the `effect` of its raises. Each `node` and
`workload` is held in memory, with what other components have `reported` about it. `facts` joins the stored and the
reported data with the policy, as the one argument of the rules.
"""
