"""Step 2: the data on which PolicyManager decides. No rule belongs here.

`record` is what is stored for a workload, with its `headroom` and the `effect` of its raises. `fleet` is what
other components report. `facts` joins both with the policy, as the one argument of the rules.
"""
