"""How `recommend` prints its advice.

`tables` is for reading, and `pasting` for the tools that create containers. `spelling` has the syntax of each
tool, `compose` writes override files, `pods` the patches of kube YAML, and `pullpiri` the blocks of models.
`maxima` finds the label that keeps a maximum. `fit` checks the advice against the node's
capacity, and `remarks` finds what holds for all workloads.
"""
