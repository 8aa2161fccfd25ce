"""When a service whose raise is in doubt has its rank back. With that raise, it used 400m and took 450 ms."""

from components.policy_manager.inputs.effect import Result
from components.policy_manager.rules.doubted_raise import OVERLOADED_OR_HUNG, after_event, is_doubted
from tests.policy_manager.rules.given import case, episode, facts, latency, step, table


def doubted(ago=10):
    steps = (step(latency(450, ago=ago + 30)),)
    after = latency(450, cpu=400, ago=ago, slope=0)
    return Result(episode_id="episode", steps=steps, after=after, better=True, doubt=OVERLOADED_OR_HUNG)


@table(
    case("not while it is no worse without the raise", False, reading=latency(450)),
    case("when its level is worse without it", True, reading=latency(600)),
    case("when its course is worse without it", True, reading=latency(460, slope=5)),
    case("not when it gets worse with the raise", False, reading=latency(900, cpu=400)),
    case("not for a second time", False, reading=latency(600), second_trial=True),
    case("after five minutes without it", True, reading=latency(450), judged=doubted(300), second_trial=True),
    case("not after five minutes with it", False, reading=latency(450, cpu=400), judged=doubted(300)),
)
def test_whether_the_raise_is_on_trial_again(given, expected):
    after = after_event(facts(episode=episode(**{"judged": doubted()} | given))).episode
    assert is_doubted(after) is not expected
    assert [one.before for one in after.steps] == ([given["reading"]] if expected else [])


def test_small_losses_add_up():
    present = episode(judged=doubted())
    for cpu, latency_ms in ((370, 450), (345, 600)):
        present = after_event(facts(episode=episode(judged=present.judged, reading=latency(latency_ms, cpu=cpu))))
        present = present.episode
    assert present.second_trial
