"""Step 3: what one workload may have. All rules are pure, and none adds up a node.

`ranges` has the floor and the maximum of each limit, `lending` and `preallocation` move them, and `permit` passes
them to the node. `moves` finds the actions: for a limit outside its range, for an event, or for a proposal of the
node. `degradation` decides on a performance event, with the findings of `bottlenecks`, and `episodes` keeps the
record. `verdict` judges the raises, and `giving_up` takes useless ones back. `weights` has the CPU weights, and
`background` and `starvation` say whether a job may borrow. `leak` only reports, and changes no limit.
"""
