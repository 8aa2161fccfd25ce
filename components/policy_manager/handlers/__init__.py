"""The use cases, which connect the pure steps to the stored state.

`events`, `dependencies`, `orders` and `reports` handle incoming messages, and only edit the inputs. `node_pass`
then runs the rules for each node that changed, and opens the actions.
"""
