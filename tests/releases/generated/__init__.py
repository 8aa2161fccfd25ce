"""Setups that are drawn by a seed, and run under the last two releases and under this code.

`setups` draws them, with the `sources` of their metrics, the memory peaks of `lives`, or the lasting growth and
second tries of `runs`. `node` plays one with whichever piriscale is on the path, on a moved clock and a simulated
`network`. `whole_node` adds the watcher and the history, and notes what a script sees. `differences` lists what
may differ, and why.

To see one seed under all three, run `python -m tests.releases.generated SEED`.
"""
