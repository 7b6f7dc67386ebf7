"""Clients outside of the cluster call a Service by name, through its load balancer."""

import pytest

from kactors.cluster.topology import CloudOptions
from kactors.faults import DiskFull, Kill, Partition
from kactors.scenario import (
    Always,
    At,
    Bounce,
    Calls,
    Drain,
    FaultPlan,
    For,
    Served,
    SetImage,
    Topology,
    deployment,
    service,
)
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.live.forms import live_scenario
from kactors.scenario.report.answer import disturbances_of
from kactors.scenario.runner.run import run
from tests.scenario.shared_starts import branched
from tests.scenario.tiny import quick
from tests.seeds import usually

DRAIN = (Drain("n1", at_s=2),)
ROLLOUT = (SetImage("web", image="web:2", at_s=2),)


def outside(**more):
    return (Calls("web", ["admin"], period_s=0.2, **more),)


def balanced(policy="Local", *, pods=2, hook_s=0, hook=None, mode="VIP", **more):
    hook = {"sleep": {"seconds": hook_s}} if hook_s else hook
    fields = {
        "topology": Topology.of(1, 2, cloud=CloudOptions(ip_mode=mode)),
        "workload": (
            deployment("web", pods, container={"lifecycle": {"preStop": hook}} if hook else {}),
            service("web", type="LoadBalancer", externalTrafficPolicy=policy),
        ),
        "calls": outside(),
        "faults": FaultPlan(),
        "goals": (Always("served", Served("web")),),
        "chaos_s": 20,
    }
    return quick(**fields | more)


def during(kind, *arguments, seconds=18):
    return FaultPlan((kind(*arguments, start=At(1), end=For(seconds)),))


def down(node):
    return FaultPlan((Bounce(node, start=At(2), end=For(15)),))


@pytest.mark.slow
@pytest.mark.parametrize(
    "scenario",
    [
        pytest.param(balanced("Cluster"), id="nothing happens", marks=pytest.mark.nightly),
        pytest.param(balanced("Cluster", calls=outside(path="/")), id="a page"),
        pytest.param(balanced(pods=1, hook_s=15, script=ROLLOUT), id="a rollout with a hook"),
        pytest.param(
            balanced(hook={"exec": {"command": ["sleep", "15"]}}, script=DRAIN),
            id="a command sleeps",
        ),
        pytest.param(balanced(pods=1, mode="Proxy"), id="a node never had a pod"),
        pytest.param(
            balanced(hook_s=15, script=DRAIN),
            id="the hook outlasts the checks",
            marks=pytest.mark.nightly,
        ),
        pytest.param(
            balanced(hook_s=15, script=DRAIN, calls=outside(keep_alive=True)), id="kept alive"
        ),
    ],
)
def test_every_call_is_served_from_time_0_on(scenario):
    outcome = branched(scenario)
    assert (outcome.violations, outcome.coverage.warnings) == ((), ())
    assert outcome.timeline.availability[0].served == outcome.timeline.availability[0].calls > 80


WORKERS = ("n1", "n2")


@pytest.mark.slow
def test_a_full_disk_explains_lost_calls_and_a_cluster_that_does_not_settle():
    scenario = balanced(faults=during(DiskFull, "n1"), goals=(), converge_s=5)
    scenario.workload[0]["spec"]["template"]["spec"]["containers"][0]["ports"] = [
        {"containerPort": 80, "hostPort": 80}  # so that the other node cannot take the pod
    ]
    outcome = branched(scenario)
    problems = "".join(outcome.timeline.availability[0].problems)
    assert "Evicted: The node was low on resource" in problems
    assert "preStop" not in problems
    assert "DiskPressure on n1, which by default lasts for five" in outcome.violations[0].text


@pytest.mark.slow
def test_pods_that_ran_through_a_partition_are_not_said_to_be_starting():
    cut = during(Partition, (("m1",), WORKERS), seconds=90)
    outcome = branched(balanced(faults=cut, goals=(), chaos_s=100))
    problems = "".join(outcome.timeline.availability[0].problems)
    assert "cut off from masters until 91.0 s, after the fault Partition" in problems
    assert "has not reported" not in problems
    assert disturbances_of(outcome.timeline)[0].text == "Partition of m1 from n1 and n2"


def test_only_the_links_of_the_outside_host_can_fail():
    with pytest.raises(InvalidScenario, match="only its links can fail"):
        balanced(faults=down("admin"))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(usually(2, nightly=4)))
def test_an_open_connection_needs_the_node_at_which_it_has_entered(seed):
    """The first connection enters at n1, and the seed chooses its pod."""
    scenario = balanced("Cluster", faults=down("n1"), calls=outside(keep_alive=True), goals=())
    problems = branched(scenario, seed).timeline.availability[0].problems
    assert any(text.startswith("n1, ") and "host n1 was down" in text for text in problems)


@pytest.mark.reports("load-balancer-bypassed")
def test_a_run_says_that_it_has_not_judged_the_load_balancer():
    (warning,) = branched(balanced(calls=(Calls("web"),))).judgement.gaps
    assert "bypass the load balancer: give the calls `hosts: [admin]`" in warning


@pytest.mark.slow
@pytest.mark.parametrize("order", [1, -1])
def test_all_calls_of_one_name_are_judged(order):
    calls = (*outside(port=81, timeout_s=4), Calls("web"))[::order]
    (violation,) = branched(balanced(calls=calls)).violations
    assert violation.explanation.blockers[0].text.startswith("Service web has no port 81")


def test_a_port_that_answers_does_not_hide_the_outage_of_another():
    outcome = branched(balanced(calls=(*outside(port=81), *outside()), goals=()))
    (row,) = outcome.timeline.availability
    assert 0 < row.served < row.calls
    assert row.longest_gap_s > 15


def test_a_service_without_a_load_balancer_is_refused_with_advice():
    with pytest.raises(InvalidScenario, match="`cloud: true` and the Service `type: LoadBalancer`"):
        run(quick(calls=outside()), 0)


def test_a_run_says_that_a_killed_node_forwards_no_calls():
    outcome = branched(balanced(faults=FaultPlan((Kill("n1", start=At(2), end=For(3)),)), goals=()))
    assert "After Kill, calls to a worker node time out" in "".join(outcome.coverage.limits)


def test_a_live_run_says_that_it_has_no_load_balancer():
    _, left_out = live_scenario(balanced(), containers=True)
    assert "calls through a load balancer: live clients call the cluster IP" in left_out
