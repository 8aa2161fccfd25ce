"""What the simulation's command still imports."""

decided = set()
watch = leave_out = id
