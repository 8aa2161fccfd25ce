"""The rules that say what one workload may have. They do no I/O, and none of them shares a node's capacity.

- `degradation` decides what a performance event asks for. `bottlenecks` finds the limits that are too low, and
  `episodes` keeps the record of the event and its raises.
- `ranges` computes the floor and the maximum of each limit. `lending`, `preallocation`, `peaks` and `startup`
  adjust that range, and `permit` passes it to the node.
- `announcements` says whether a peak that an application has announced counts.
- `moves` turns all this into a `plan` of the limits that change now. It is the only source of actions.
- `verdict` judges whether the raises have helped, and `doubts` says why that may not be known.
- `conclusion` makes the verdict final, and `giving_up` takes back the raises that have not helped.
  `doubted_raise` keeps those that a full node has cut short.
- `standing` tells the node whether a service is late or in time by its own metric.
- `weights` sets the CPU weights. `background` and `starvation` say whether a background job may borrow CPU.
- `unused` stores for how long each raise has been unused, so that this adds up across runs.
- `leak` only reports, and changes no limit.

Most functions take the `Facts` of a workload. A parameter `name` is the name of a limit, such as `cpu_limit`.
"""
