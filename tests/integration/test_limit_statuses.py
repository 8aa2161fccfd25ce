"""What the node has decided reaches the plans, the admission and `why` through its status."""

from components.history.explaining.present import notes_on_limits
from schemas.limit_status import Condition
from schemas.messages.instant import NodeLimits
from tests.integration.status import overview_of
from tests.integration.test_instant import SmallNode
from tests.integration.vehicle import NODE


def after_a_peak():
    car = SmallNode()
    car.serve("app", "calm")
    assert car.peak("app", 180)
    return car


def why_says(car, name):
    return [text for label, text in notes_on_limits(overview_of(car), (NODE, name)) if label == "agent"]


def test_why_and_the_plan_repeat_what_the_agent_says():
    car = after_a_peak()
    car.wait(1)
    assert why_says(car, "app") == [
        "its memory limit was just raised for a memory peak; 192 MiB would be safe now"
    ]
    car.need("app", memory=80)
    car.wait(5)
    assert why_says(car, "app") == ["its memory limit is steady; 96 MiB would be safe now"]
    assert car.plan("app").reclaimable_memory == 256 - 96
    assert why_says(car, "calm") == []


def test_why_has_no_line_for_a_steady_limit_whose_raise_is_in_use():
    """The agent lists such a limit, because a manual action could take its raise."""
    car = after_a_peak()
    car.need("app", memory=80)
    car.wait(5)
    overview = overview_of(car)
    stated = overview.limits[NODE]
    in_use = [status.model_copy(update={"lowest_safe": status.in_force}) for status in stated.limits]
    assert [status.condition for status in in_use] == [Condition.STEADY]
    overview.limits[NODE] = stated.model_copy(update={"limits": in_use})
    assert [label for label, _ in notes_on_limits(overview, (NODE, "app"))] == []


def test_a_node_at_rest_publishes_no_status_although_it_keeps_a_raise():
    car = after_a_peak()
    car.wait(6)
    published = len(car.all(NodeLimits))
    car.wait(20)
    assert len(car.all(NodeLimits)) == published > 0
