"""Step 3: the limits that one workload should have if it were alone on its node. All rules are pure.

`degradation` decides on a performance event, with the findings of `bottlenecks`, and `episodes` keeps the record.
`control_law` finds the CPU need, and `memory_growth`, `startup`, `spare` and `verdict` correct a need over time.
`giving_up` takes useless raises back. `demand` turns the need into a limit within its bounds.

`instant` bounds and follows the agent's own raises, `preallocation` sets the target of preallocated limits, and
`starvation` protects background jobs. `refusals` steps in when the agent cannot raise a memory limit, and
`next_raise` keeps memory free where the agent does not move it. `leak` only reports, and changes no limit.
"""
