"""Each way in which a call can fail is named, with the pod, the node and the fault.

One cluster has them all. The DNS server is alone on a node without faults, as the other nodes have
a taint that only the workload tolerates.
"""

from collections.abc import Iterator
from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.cluster.topology import NodePool
from kactors.cluster.traffic import CallOutcome
from kactors.scenario import (
    At,
    Calls,
    Constant,
    Crash,
    Cut,
    Delay,
    Delete,
    FaultPlan,
    For,
    Patch,
    Reset,
    Scale,
    Scenario,
    SetImage,
    Topology,
    deployment,
    service,
    stateful_set,
)
from kactors.scenario.runner import availability
from kactors.scenario.runner.run import Options, prepare, resume
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.why.calls import api_problem, call_problem
from kactors.scenario.why.pods import explain

pytestmark = pytest.mark.slow

_TAINT = ("for", "tests", "NoSchedule")


def _on(node: str, name: str, replicas: int = 1, **behaviour: object) -> Object:
    made = deployment(name, replicas, behaviour=behaviour)
    spec = made["spec"]["template"]["spec"]
    spec["nodeSelector"] = {"kubernetes.io/hostname": node}
    spec["tolerations"] = [{"key": "for", "operator": "Exists"}]
    return made


def _calls(name: str, host: str = "n1") -> Calls:
    return Calls(name, hosts=(host,), period_s=0.5)


_SCENARIO = Scenario(
    name="calls",
    topology=Topology(
        masters=1,
        pools=(NodePool(name="tests", count=5, taints=(_TAINT,)), NodePool(name="dns", count=1)),
        dns_replicas=1,
    ),
    workload=(
        _on("n2", "crashed"), service("crashed"),
        _on("n3", "parted"), service("parted"),
        _on("n5", "shrunk", 4), service("shrunk"),
        _on("n5", "stopped"), service("stopped"),
        _on("n5", "slow", **{"up-seconds": "never"}), service("slow"),
        service("empty"),
        service("removed"),
    ),
    calls=(
        _calls("crashed"), _calls("parted"), _calls("shrunk", "n4"), _calls("stopped"),
        _calls("slow"), _calls("empty"), _calls("removed"), _calls("misspelt"),
    ),
    faults=FaultPlan(
        (
            Crash("n2", start=At(3)),
            Cut("n1", "n3", start=At(3), end=For(20)),
            Cut("n4", "m1", start=At(3), end=For(20)),
        )
    ),
    script=(
        Scale("shrunk", replicas=1, at_s=4),
        Scale("stopped", replicas=0, at_s=4),
        Delete("removed", kind="services", at_s=4),
    ),
    budget="beyond",
    chaos_s=15,
    converge_s=1,
)  # fmt: skip


@pytest.fixture(scope="module")
def environment() -> Iterator[RunEnvironment]:
    """The environment of one run in which every Service is called."""
    with prepare(_SCENARIO, 0, Options(oracles=(), keep_going=True)) as made:
        made.come_up()
        assert made.is_up, made.violations
        resume(made, _SCENARIO, 0)
        yield made


_PROBLEMS: dict[str, tuple[CallOutcome, str]] = {
    "misspelt": (
        CallOutcome.NO_SUCH_HOST,
        "no such name: there is no Service misspelt in namespace default",
    ),
    "removed": (
        CallOutcome.NO_SUCH_HOST,
        "no such name: kubernetes-admin deleted Service removed at 4.0 s",
    ),
    "empty": (CallOutcome.REFUSED, "no address behind Service empty: it selects no pod"),
    "stopped": (
        CallOutcome.REFUSED,
        (
            "no address behind Service stopped: pod stopped-* was deleted at 4.0 s by the "
            "ReplicaSet controller: kubernetes-admin changed spec.replicas from 1 to 0 of "
            "Deployment stopped"
        ),
    ),
    "slow": (CallOutcome.REFUSED, "pod slow-* on n5 refused the connection"),
    "crashed": (
        CallOutcome.TIMED_OUT,
        "pod crashed-* on n2 did not answer: host n2 was down*, after the fault Crash('n2') began",
    ),
    "parted": (
        CallOutcome.TIMED_OUT,
        (
            "pod parted-* on n3 did not answer: the fault Cut('n1', 'n3') cut the link between "
            "n1 and n3"
        ),
    ),
    "shrunk": (
        CallOutcome.TIMED_OUT,
        (
            "pod shrunk-* was deleted at 4.0 s, and a stale rule of the proxy of n4 (cut off by "
            "Cut('n4', 'm1')) still led to it"
        ),
    ),
}


def _matches(text: str, pattern: str) -> bool:
    place = 0
    for part in pattern.split("*"):
        found = text.find(part, place)
        if found < 0:
            return False
        place = found + len(part)
    return text.startswith(pattern.partition("*")[0])


@pytest.mark.parametrize("name", _PROBLEMS)
def test_a_failed_call_is_explained(environment: RunEnvironment, name: str) -> None:
    outcome, pattern = _PROBLEMS[name]
    calls = [
        failure for failure in environment.traffic[name].failures if failure.outcome is outcome
    ]

    told = [call_problem(environment.records, call) for call in calls]

    assert any(_matches(text, pattern) for text in told), sorted(set(told))


def test_requests_to_the_api_fail_for_the_trouble_of_masters(environment: RunEnvironment) -> None:
    records: Any = environment.records
    assert api_problem(records, 5.0, 6.0) == ""
    records.masters = ("m1", "n2")
    assert api_problem(records, 5.0, 6.0).startswith("host n2 was down")


def _problems_of_db(*, faults=(), script=(), **fields):
    """Return the reasons for lost calls to a StatefulSet of one pod on n1, and its fate."""
    db = stateful_set("db", 1, **fields)
    db["spec"]["template"]["spec"]["nodeSelector"] = {"kubernetes.io/hostname": "n1"}
    scenario = Scenario(
        name="db",
        topology=Topology.of(1, 2, dns_replicas=0, detail="fast"),
        workload=(db, service("db", clusterIP="10.96.0.20")),
        calls=(Calls("10.96.0.20", hosts=("n2",)),),
        faults=FaultPlan(faults),
        script=script,
        budget="beyond",
        chaos_s=40,
        converge_s=1,
    )
    before_healing = Options(oracles=(), each_second=lambda run: run.is_up and run.clock.now_s > 38)
    with prepare(scenario, 0, before_healing) as run:
        run.come_up()
        (row,) = resume(run, scenario, 0).timeline.availability
        return row.problems, explain(run.records, "db-0", "default")[-1]


def test_each_phase_of_an_outage_has_the_reason_of_its_own_time():
    slow = {"pull-seconds": 20, "up-seconds": 8}
    probe = {"readinessProbe": {"httpGet": {"port": 8080}, "periodSeconds": 1}}
    update = SetImage("db", kind="statefulsets", image="db:2", behaviour=slow, at_s=2)

    problems, _ = _problems_of_db(script=[update], container=probe)

    (pulling, pulls), (probing, probes) = list(problems.items())[:2]
    assert pulling.endswith('pod db-0 is pending: Pulling image "db:2"')
    assert "Readiness probe failed" in probing
    assert (pulls, probes) == (pytest.approx(20, abs=3), pytest.approx(7, abs=3))


_OUT_OF_SERVICE = {"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}


@pytest.mark.parametrize(
    ("step", "has_remedy"),
    [
        (Delete("db-0", kind="pods", at_s=4), True),
        (Patch("n1", kind="nodes", patch={"spec": {"taints": [_OUT_OF_SERVICE]}}, at_s=4), False),
    ],
)
def test_a_terminating_pod_on_a_dead_node_is_no_fault_of_the_proxy(step, has_remedy):
    problems, explanation = _problems_of_db(faults=[Crash("n1", start=At(2))], script=[step])

    assert next(iter(problems)).startswith("pod db-0 on n1 did not answer: host n1 was down")
    assert ("out-of-service" in explanation.remedy) == has_remedy


def test_the_rule_for_a_terminating_pod_is_stale_once_the_pod_is_gone():
    problems, _ = _problems_of_db(
        faults=[Cut("n2", "m1", start=At(6), forever=True)],
        script=[Delete("db-0", kind="pods", at_s=4)],
        behaviour={"stop-seconds": 8},
    )

    assert "a stale rule of the proxy of n2 (cut off by" in next(iter(problems))


def test_a_slow_link_and_a_reset_are_named():
    slow = Delay("n1", "n2", Constant(0.7), start=At(2), end=For(8))
    problems, _ = _problems_of_db(faults=[slow, Reset("n1", "n2", start=At(6))])

    assert "the fault Reset broke the connection to n1" in problems
    assert any("did not answer in time, while the fault Delay(" in text for text in problems)


def test_few_calls_are_explained_even_if_each_has_another_reason(monkeypatch):
    explained = []
    monkeypatch.setattr(
        availability, "call_problem", lambda _, call: explained.append(call) or str(call)
    )

    phases = list(availability._phases(None, [range(5000), range(5000)]))

    assert sum(count for _, count in phases) == 10_000
    assert len(explained) < 500


def test_a_service_without_a_selector_is_no_fault_of_the_proxy():
    problems, _ = _problems_of_db(
        script=[
            Patch("db", kind="services", patch={"spec": {"selector": None}}, at_s=2),
            Delete("db-0", kind="pods", at_s=4),
        ]
    )

    assert next(iter(problems)).endswith("but Service db has no selector to update it")
