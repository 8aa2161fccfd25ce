"""Step 4: how the workloads of one node share its capacity. Everything here is pure.

`claims` divides each workload's demand by urgency, `allocate` serves the claims in order, and `reconcile` turns
the result into a `plan` with `moves` of limits. `pinning` shares cpusets, and `background` sizes the loans of
background jobs. `unmet_demand` explains why a workload gets less than it needs.
"""
