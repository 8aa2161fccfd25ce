"""The picture of the whole system, made from messages. `status`, `watch` and the web page all show this one.

It does no I/O: messages and the time go in. Times are UTC epoch ms of the viewer's own clock.

    overview, lines = Overview(), Timelines()
    for delivery in bus:  # subscribed to SUBSCRIBED, and to CHAIN for time lines
        overview.update(delivery.decoded, now_ms, retained=delivery.retained)
        lines.update(delivery.decoded, now_ms, retained=delivery.retained)

- What is known: `overview`, with `measures` and `history` (charts).
- What has happened: `record` is the one fold into an `episode`, with its `actions` and `kills`. A `timeline` lists
  the messages of one scaling.
- What it means: the `cause` of an episode, `conditions` and `notes` of one workload, `attention` for all,
  `sharing` and `preallocation` of nodes, and `rows` for every table.
- How it is told: `steps` (each message), `decisions`, `words`. Limits are worded in `schemas.wording`.

Retained and repeated messages say how things are, and make no event. Every collection has a bound; what exceeds it
is left out and counted, or replaces the oldest. Texts from the bus are not trusted: each viewer must escape them.
"""
