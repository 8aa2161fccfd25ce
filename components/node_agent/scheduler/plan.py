"""The formats of the two files that the agent and its watcher share, and of the watcher's lines to the agent.

The keys are stored or sent, so they cannot be renamed. A `Plan` only carries a `NodePermit` from the agent to
the watcher. `permit.py` explains each field of a member, in part under another name:

    stored          in `permit.py`
    limits          last_seen
    most            maximum
    least           floor
    owed            pending
    counts_up_to    loan_above
    most_borrowed   max_borrowed
    base            memory_baseline
    protected       gets_relief
    rest            target
    at_least        first_raise
"""

from typing import Final, Literal, NotRequired, TypedDict

CPU: Final = "cpu_limit"
MEMORY: Final = "memory_limit"

type Amounts = dict[str, int]
"""A value for `CPU`, for `MEMORY`, or for both."""
type CpuRole = Literal["service", "job"]


class Place(TypedDict):
    """Where a container's files are. Each list has the directories with its own limit, the innermost first."""

    version: int
    cpu: list[str]
    memory: list[str]
    cpu_time: str
    """The directory that counts its CPU time."""
    period_us: int


class Range(TypedDict, total=False):
    """The stored fields of a `LimitRange` that most containers lack."""

    restore_after_s: float
    rest: int
    at_least: int
    short_percent: float
    peak: int
    need: int
    need_kind: str
    announced: int
    lowest: int
    lowest_for: int
    proposes: bool
    returns_by_action: bool
    unused_s: int
    unused_limit: int


class Member(TypedDict):
    """A container that takes capacity on the node. This is the stored form of a `ContainerPermit`."""

    name: str
    place: Place
    limits: Amounts
    parents: dict[str, Amounts]
    processors: NotRequired[list[int]]
    sets: NotRequired[dict[str, int]]
    passes: NotRequired[list[str]]
    counts_up_to: Amounts
    unlimited: NotRequired[Amounts]
    most: Amounts
    least: Amounts
    ranges: NotRequired[dict[str, Range]]
    observed: NotRequired[bool]
    owed: Amounts
    base: int | None
    start_limit: NotRequired[int]
    later_limit: NotRequired[int]
    ran_out: NotRequired[bool]
    cpu_role: NotRequired[CpuRole]
    standing: NotRequired[str]
    most_borrowed: NotRequired[int]
    protected: NotRequired[bool]
    restore_after_s: float | None
    priority: int
    factor: float
    started_at: float
    ended: bool


class Plan(TypedDict):
    """A permit, joined with the containers that run. This is the stored form of a `NodePermit`."""

    ceiling: Amounts
    grantable: Amounts
    """What all limits may add up to after a manual action. Only the agent reads this."""
    kept_for_host: int
    host_margin: int | None
    for_peaks: NotRequired[int]
    for_queues: NotRequired[int]
    usable_cpu: NotRequired[int]
    usable_in_sets: NotRequired[dict[str, int]]
    long_waiting_share: NotRequired[float]
    members: dict[str, Member]
    """The keys are container ids."""


def range_of(member: Member, name: str) -> Range:
    """Return the stored range of one of a member's limits, which may be empty."""
    return member.get("ranges", {}).get(name, {})


class WriteClaim(TypedDict):
    """The limits that a call to Podman or systemd is writing. They take capacity until the call has ended."""

    container_id: str
    limits: Amounts
    found: Amounts
    """The watcher's values that were in force when the call began."""
    base: NotRequired[int]
    """For an automatic update, this is the last memory limit that may be a baseline."""
    until: float


class Note(TypedDict):
    """A record of a limit that the watcher has set, or of a memory raise by an automatic update.

    The note is valid while the kernel shows one of its values.
    """

    values: list[int]
    """The newest is last. An earlier one may be in force before a write, or if a call has written it again."""
    base: int
    """The limit before the first such change."""
    at: float
    recorded: bool
    """Whether Podman has accepted the newest value as the desired one."""
    in_scope: NotRequired[int]
    """The value that systemd was last given. It writes that again at a reload, so it stays among the values."""


class Growth(TypedDict):
    """A container's newest high of memory usage, and the rate at which it got there."""

    at: float
    used: float
    mib_s: float


class State(TypedDict):
    """The state that the agent and the watcher both change, under one lock."""

    plan: int
    """The number of the plan in force, or 0 if there is none."""
    plans: int
    """The highest number that a plan has had."""
    changed_at: float | None
    """When the watcher last changed a limit."""
    busy_at: NotRequired[float]
    """When the services last used so much CPU that a call to Podman would make them wait."""
    claims: dict[str, WriteClaim]
    growth: dict[str, Growth]
    notes: dict[str, dict[str, Note]]
    """The outer keys are container ids, and the inner ones are the names of limits."""


def empty_state() -> State:
    """Return the state before the first permit."""
    return State(plan=0, plans=0, changed_at=None, claims={}, growth={}, notes={})


class Refusal(TypedDict):
    """Says why a limit cannot be raised further. These are the fields of the message part `InstantRefusal`."""

    workload_id: str
    runtime_id: str
    limit: str
    attainable: int
    needed: int | None
    bound: str
    size: int
    parent: str | None
    holders: dict[str, int]


class Proposal(TypedDict):
    """A change that is left to an action. These are the fields of the message part `Proposal`."""

    workload_id: str
    runtime_id: str
    limit: str
    before: int
    after: int
    purpose: str | None
    """None means that the proposal for this limit has ended."""
    for_workload: str | None


class StatusLine(TypedDict):
    """The status of one limit. Without the `slack`, the limit is at rest, and the agent does not publish it."""

    runtime_id: str
    limit: str
    condition: str
    rule: str | None
    slack: tuple[int, int, int] | None
    """The fields of a `Slack`, in their order."""
    unused_s: int | None
