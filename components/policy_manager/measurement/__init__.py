"""Step 1: what the agent's samples say about one container, such as its CPU need and its busy threads.

Everything here is pure, and knows nothing of policies or of other containers. `tuning` has the constants.

"How much CPU does the workload need?" is asked four times on the way to an action. Each answer builds on the one
before it:

- `cpu_need.Span.need`: which limit would have served the bursts in these few samples in time?
- `cpu_estimate.CpuEstimator.need`: which limit does the container need now, for its bursts and its mean usage?
- `rules/control_law.py`: which limit does the workload ask for? For a service, that is its highest recent need.
- `allocation/claims.py`: how urgent is each part of that limit when the node is too small for everybody?
"""
