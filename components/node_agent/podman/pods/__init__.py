"""The CPU weight of pods, which follows the weights that the agent gives to their members.

The kernel compares a weight only with those of sibling cgroups. A member's weight therefore orders the members of
its pod, while the pod's weight decides against every container outside. `rule` computes the pod's weight,
`overrides` remembers what was changed, and `weights` applies both.
"""
