"""Which weight a pod needs for the weights of its members."""

import pytest

from components.node_agent.podman.pods.rule import Member, pod_shares

UNCHANGED = Member()
JOB = Member(1024, 2)
RAISED = Member(1024, 4096)


@pytest.mark.parametrize(
    ("own", "members", "shares"),
    [
        pytest.param(1024, [], 1024, id="an empty pod"),
        pytest.param(1024, [RAISED], 4096, id="a service alone"),
        pytest.param(1024, [JOB, JOB], 2, id="only jobs"),
        pytest.param(1024, [JOB, UNCHANGED], 1024, id="a job never slows its neighbour"),
        pytest.param(1024, [JOB, RAISED, Member(1024, 8192)], 8192, id="the heaviest member"),
        pytest.param(9000, [RAISED], 9000, id="a raise never lowers the pod"),
        pytest.param(200, [Member(1024, 512)], 200, id="a decrease never raises it"),
        pytest.param(200, [Member(4096, 4096)], 200, id="a member that is back at its own weight"),
    ],
)
def test_the_member_that_needs_the_most_decides(own, members, shares):
    assert pod_shares(own, members, services_outside=True) == shares


@pytest.mark.parametrize(("services_outside", "shares"), [(True, 1024), (False, 4096)])
def test_a_job_without_a_limit_never_outweighs_a_service_through_its_pod(services_outside, shares):
    members = [RAISED, JOB._replace(has_cpu_limit=False)]
    assert pod_shares(1024, members, services_outside=services_outside) == shares
