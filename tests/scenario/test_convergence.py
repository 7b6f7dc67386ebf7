"""The convergence of a cluster, and parts that cannot converge."""

import pytest

from kactors.api.objects import Object
from kactors.checking import Get
from kactors.cluster.topology import NodePool
from kactors.runtime import sleep
from kactors.scenario import (
    AllOf,
    Always,
    At,
    Bounce,
    Calls,
    Clients,
    Eventually,
    FaultPlan,
    For,
    Not,
    Pending,
    Running,
    Scale,
    Served,
    SetImage,
    StalledDisk,
    Step,
    Topology,
    Until,
    deployment,
    stateful_set,
)
from kactors.scenario.runner.convergence import _status_lag, core_of, held_up
from tests.scenario.tiny import quick

SET: Object = {"metadata": {"name": "db", "uid": "1"}}


def pod(owner: str, node: str) -> Object:
    """Return a pod of a StatefulSet."""
    reference = {"kind": "StatefulSet", "name": "db", "uid": owner, "controller": True}
    return {"metadata": {"ownerReferences": [reference]}, "spec": {"nodeName": node}}


@pytest.mark.parametrize(
    ("pods", "expected"),
    [
        ([pod("1", "n1"), pod("1", "")], False),
        ([pod("1", "n1"), pod("1", "n2")], True),
        ([pod("2", "n2")], False),
    ],
)
def test_a_stateful_set_waits_for_its_pod_on_a_node_that_is_never_healed(
    pods: list[Object], expected: bool
) -> None:
    """Nobody may take its place, and no other set waits."""
    assert held_up(SET, pods, ("m1", "n1")) == expected


@pytest.mark.parametrize(("phase", "expected"), [("Running", True), ("Succeeded", False)])
def test_a_job_waits_only_for_a_pod_that_has_not_ended(phase: str, expected: bool) -> None:
    pods = [pod("1", "n2") | {"status": {"phase": phase}}]
    assert held_up(SET | {"kind": "Job"}, pods, ("m1", "n1")) == expected


ON_DELETE = {"updateStrategy": {"type": "OnDelete"}}
CANARY = {"updateStrategy": {"rollingUpdate": {"partition": 2}}}
OWNED = {"ownerReferences": [{"controller": True}]}


@pytest.mark.parametrize(
    ("resource", "metadata", "spec", "pods", "updated", "lag"),
    [
        ("statefulsets", {}, {}, 3, 1, "updatedReplicas is 1, 3 are wanted"),
        ("statefulsets", {}, CANARY, 3, 0, "updatedReplicas is 0, 1 are wanted"),
        ("statefulsets", {}, CANARY, 3, 1, ""),
        ("statefulsets", {}, ON_DELETE, 3, 0, ""),
        ("statefulsets", OWNED, ON_DELETE, 3, 0, "updatedReplicas is 0, 3 are wanted"),
        ("deployments", {}, {}, 4, 3, "replicas is 4, 3 are wanted"),
        ("deployments", {}, {"paused": True}, 4, 1, ""),
        ("deployments", {}, {"paused": True}, 2, 1, "replicas is 2, 3 are wanted"),
        ("daemonsets", {}, {}, 3, 1, "1 of 3 pods are updated"),
        ("daemonsets", {}, ON_DELETE, 3, 1, ""),
    ],
)
def test_a_rollout_is_awaited_as_far_as_its_spec_asks(resource, metadata, spec, pods, updated, lag):
    status = dict.fromkeys(("replicas", "readyReplicas", "numberReady"), pods)
    status |= dict.fromkeys(("updatedReplicas", "updatedNumberScheduled"), updated)
    status["desiredNumberScheduled"] = 3
    workload = {"metadata": metadata, "spec": {"replicas": 3, **spec}, "status": status}

    assert _status_lag(resource, workload, 0) == lag


def calm(**fields):
    """Return a short scenario without faults."""
    return quick(**{"faults": FaultPlan(), "goals": (), "chaos_s": 1, "converge_s": 20, **fields})


def growing(pool: NodePool, **knobs: float) -> Topology:
    """Return a topology with an autoscaler."""
    settings = {f"autoscaler.{name}": value for name, value in knobs.items()}
    return Topology(masters=1, pools=(pool,), dns_replicas=0, cloud=True, knobs=settings)


@pytest.mark.slow
def test_a_pod_on_a_node_that_the_autoscaler_has_added_is_awaited():
    container = {
        "ports": [{"containerPort": 80, "hostPort": 80}],
        "readinessProbe": {"tcpSocket": {"port": 80}},
    }
    never = {"ready-seconds": "never"}
    scenario = calm(
        topology=growing(NodePool(count=1, most=2)),
        workload=(stateful_set("db", 1, container=container),),
        script=(
            Scale("db", replicas=2, kind="statefulsets", at_s=1),
            SetImage("db", image="db:2", kind="statefulsets", behaviour=never, at_s=90),
        ),
        chaos_s=90,
    )

    assert "pod db-1 is running and not ready" in scenario.run().violations[0].text


@pytest.mark.slow
def test_a_node_that_the_autoscaler_has_removed_is_not_awaited():
    topology = growing(NodePool(count=2, most=2), unneeded_seconds=10.0, after_growth_seconds=10.0)

    outcome = calm(topology=topology, workload=(), chaos_s=50, converge_s=30).run()

    assert (outcome.verdict, outcome.timeline.samples[-1].nodes_ready) == ("held", 1)


@pytest.mark.slow
def test_a_recreate_rollout_may_wait_for_a_pod_on_a_node_that_is_never_healed():
    scenario = calm(
        topology=Topology.of(1, 2, dns_replicas=0),
        workload=(deployment("web", 2, strategy={"type": "Recreate"}),),
        faults=FaultPlan((Bounce("n2", start=At(0), end=For(1000)),)),
        script=(SetImage("web", image="web:2", at_s=1),),
        core="random",
        converge_s=90,
    )
    seed = next(seed for seed in range(50) if "n2" not in core_of(scenario, seed))

    assert scenario.run(seed).violations == ()


@pytest.mark.parametrize(
    ("host", "end", "is_healed"),
    [
        ("m1", Until(30), True),
        ("m1", For(19), True),
        ("@leader", For(19), True),
        ("@scheduler", For(19), True),
        ("@pod:default/app=web", For(19), False),
        ("m1", Until(19), False),
        ("m1", For(18), False),
        ("m2", For(19), False),
    ],
)
def test_a_master_whose_disk_still_hangs_is_in_every_core(host, end, is_healed):
    faults = FaultPlan((StalledDisk(host, start=At(1), end=end),))
    scenario = calm(topology=Topology.of(3, 1), faults=faults, core="random", chaos_s=20)

    assert all("m1" in core_of(scenario, seed) for seed in range(30)) == is_healed


def patient(history):
    """Read once the cluster has settled."""
    history.wait_until_settled()
    with history.operation(Get("key")):
        pass


@pytest.mark.slow
def test_nothing_waits_for_a_pod_that_is_meant_to_stay_in_its_init_container():
    batch = deployment("batch", 1, behaviour={"run-seconds": 1000})
    batch["spec"]["template"]["spec"]["initContainers"] = [{"name": "wait", "image": "wait:1"}]
    goal = Always("it waits", AllOf([AllOf([Pending("batch")])]))

    outcome = calm(workload=(batch,), goals=(goal,), clients=Clients(patient)).run()

    assert (outcome.verdict, outcome.warnings) == ("held", ())


@pytest.mark.slow
def test_a_run_does_not_begin_without_its_setup():
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["*"], "resources": ["secrets"]}
    webhook = {
        "name": "absent.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": {"service": {"name": "absent", "namespace": "default"}},
        "rules": [rule],
    }
    configuration = {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": "absent"},
        "webhooks": [webhook],
    }
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "key"}}

    outcome = calm(workload=(configuration,), setup=(secret,), come_up_s=140).run()

    assert "never came up: Apply Secret key fails" in outcome.violations[0].text


class Lengthy(Step):
    """A step that outlasts the time for which a cluster must stay settled."""

    async def perform(self, client):
        """Wait."""
        await sleep(11.5)


@pytest.mark.slow
def test_the_effects_of_a_late_step_are_watched_for_ten_seconds():
    outcome = calm(script=(Lengthy(at_s=1),), converge_s=30).run()

    assert (outcome.verdict, outcome.timeline.phases["end"]) == ("held", 22)


@pytest.mark.slow
def test_a_run_with_a_goal_that_needs_its_fault_is_compared_with_its_reference():
    outcome = quick(goals=(Eventually("down", Not(Running("web", 1)), within=9),)).run(
        reference=True
    )

    assert (outcome.verdict, outcome.warnings) == ("held", ())


@pytest.mark.slow
def test_a_run_with_a_goal_about_calls_is_compared_with_its_reference():
    goal = Always("served", Served("web"))
    scenario = calm(topology=Topology.of(1, 1), calls=(Calls("web"),), goals=(goal,))

    outcome = scenario.run(reference=True)

    assert (outcome.verdict, outcome.warnings) == ("held", ())
