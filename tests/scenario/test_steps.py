"""Steps of an administrator, and predicates about them, in runs of small clusters."""

from typing import Any

import attrs
import pytest

from kactors.api.objects import Object
from kactors.client.errors import Unavailable
from kactors.cluster import SimulatedCluster
from kactors.scenario import (
    Always,
    Apply,
    At,
    Bounce,
    Completed,
    Cordon,
    Cut,
    Delete,
    Drain,
    DrainInTurn,
    Eventually,
    Exec,
    FaultPlan,
    For,
    Gone,
    HelmUpgrade,
    Isolate,
    NodesReady,
    NoPodsDeleted,
    Not,
    NothingWritten,
    OnePodEach,
    Patch,
    Predicate,
    Ready,
    RollBack,
    Running,
    Scale,
    SetImage,
    Step,
    Topology,
    Uncordon,
    Until,
    View,
    daemon_set,
    deployment,
    job,
    service,
    stateful_set,
)
from kactors.scenario.errors import InvalidScenario, StepFailed
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run import run
from tests.scenario.shared_starts import branched
from tests.scenario.test_helm import DEFINITION, plain
from tests.scenario.tiny import quick, tiny

pytestmark = pytest.mark.slow

TWO = Topology.of(1, 2, dns_replicas=0, detail="fast")


@attrs.frozen(repr=False)
class OnlyOn(Predicate):
    """All pods of a name run on one node."""

    node: str
    prefix: str

    def missing(self, view: View) -> str:
        """Return those elsewhere."""
        mine = [container for container in view.running if container.pod.startswith(self.prefix)]
        found = [container.pod for container in mine if container.node != self.node]
        return ", ".join(found) if mine else "none runs"


@attrs.frozen(repr=False)
class OnlyLamp(Predicate):
    """There is one custom object, and it is lit."""

    name: str

    def missing(self, view: View) -> str:
        """Return all of them, unless that is so."""
        found = view.truth.objects("lamps")
        lit = [name for (_, name), lamp in found.items() if lamp.get("lit")]
        return "" if len(found) == 1 and lit == [self.name] else str(sorted(found))


def outcome_of(*script: Step, goals: Any, seed: int = 1, **fields: Any) -> Outcome:
    """Run a script on a cluster of two nodes, without faults unless they are given."""
    wanted = {"topology": TWO, "script": script, "goals": goals, "faults": FaultPlan(),
              "chaos_s": 40, **fields}  # fmt: skip
    has_own_start = "topology" in fields or "workload" in fields
    return tiny(**wanted).run(seed) if has_own_start else branched(tiny(**wanted), seed)


def held(*script: Step, goals: Any, **fields: Any) -> Outcome:
    """Run a script, all goals of which must be met."""
    outcome = outcome_of(*script, goals=goals, **fields)
    assert outcome.violations == (), outcome.violations
    assert all(goal.met for goal in outcome.goals)
    return outcome


def test_a_rollout_is_undone_once() -> None:
    held(
        SetImage("web", image="web:2", at_s=1),
        RollBack("web", at_s=15),
        goals=(
            Eventually("over", Ready("web", image="web:2"), within=13, after=1),
            Eventually("and back", Ready("web", image="web:1"), after=15),
            Always("for good", Ready("web", image="web:1"), after=35),
        ),
    )


def test_a_node_is_drained_and_used_again() -> None:
    held(
        Drain("n1", at_s=1),
        goals=(
            Eventually("elsewhere", OnlyOn("n2", "web"), after=2),
            Always("on each node", Running("agent", 2)),
        ),
        workload=(*tiny().workload, daemon_set("agent")),
    )


def test_a_drain_ends_although_a_pod_that_tolerates_the_cordon_returns() -> None:
    web = deployment("web", 1)
    web["spec"]["template"]["spec"]["tolerations"] = [{"operator": "Exists"}]
    drain = Drain("n1", at_s=1, patience_s=6)
    outcome, _ = run(quick(workload=(web,), script=(drain,), faults=FaultPlan()), 0)
    assert [step.done for step in outcome.timeline.steps] == [True]


def test_a_failed_step_says_what_it_lacked() -> None:
    budget = {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": "web"},
        "spec": {"maxUnavailable": 0, "selector": {}},
    }
    script = (RollBack("web", at_s=0, patience_s=1), Drain("n1", at_s=1, patience_s=3))
    scenario = quick(workload=(deployment("web", 1), budget), script=script, faults=FaultPlan())
    undo, drain = run(scenario, 0)[0].timeline.steps
    assert "previous revision" in undo.problem
    assert drain.problem.startswith("it had not ended after its patience of 3 s")


def test_drains_in_turn_go_on_at_the_node_where_a_request_has_failed(monkeypatch) -> None:
    """Otherwise two nodes would be cordoned at once."""
    drained = []

    async def evict(_client, node, _spared):
        drained.append(node)
        if len(drained) == 2:
            raise Unavailable

    monkeypatch.setattr("kactors.scenario.script.node_steps.evict_pods", evict)
    script = (DrainInTurn(("n1", "n2"), at_s=0),)
    run(quick(topology=TWO, workload=(), goals=(), script=script, faults=FaultPlan()), 0)
    assert drained == ["n1", "n2", "n2"]


def after_outage(*script: Step, fault: Any) -> Outcome:
    """Run a script, all steps of which must be carried out in spite of a fault."""
    outcome = branched(quick(script=script, goals=(), faults=FaultPlan((fault,)), chaos_s=45))
    assert outcome.violations == ()
    assert [step.done for step in outcome.timeline.steps] == [True] * len(script)
    return outcome


def test_a_step_does_not_overtake_one_that_a_fault_holds_up() -> None:
    script = (Uncordon("n1", at_s=5), Cordon("n1", at_s=1))
    outcome = after_outage(*script, fault=Isolate("admin", start=At(0.5), end=For(9)))
    assert [step.summary for step in outcome.timeline.steps] == ["Cordon n1", "Uncordon n1"]


@pytest.mark.parametrize(("cut_s", "for_s", "uncordon_s"), [(0.5, 9, 5), (1.2, 40, 25)])
def test_a_drain_that_a_fault_holds_up_does_not_undo_an_uncordon(cut_s, for_s, uncordon_s) -> None:
    fault = Isolate("admin", start=At(cut_s), end=For(for_s))
    after_outage(Drain("n1", at_s=1), Uncordon("n1", at_s=uncordon_s), fault=fault)


def test_a_step_is_not_refused_for_lack_of_an_object_that_a_fault_has_delayed() -> None:
    pod = plain("Pod", "probe") | {"spec": {"containers": [{"name": "probe", "image": "probe:1"}]}}
    pod["metadata"]["namespace"] = "shop"
    after_outage(
        Apply((plain("Namespace", "shop"), pod), at_s=1),
        Apply(DEFINITION, at_s=1),
        Delete("old", kind="things.example.com", at_s=7),
        fault=Bounce("m1", start=At(0.5), end=For(20)),
    )


def test_a_step_does_not_hold_up_the_one_that_creates_what_it_lacks() -> None:
    spec = {"serviceAccountName": "probe", "containers": [{"name": "probe", "image": "probe:1"}]}
    script = (
        Apply(plain("Pod", "probe") | {"spec": spec}, at_s=1),
        Apply(plain("ServiceAccount", "probe"), at_s=1),
        Scale("db", replicas=2, at_s=1),
        Apply(deployment("db", 1), at_s=2),
    )
    assert [step.done for step in branched(quick(script=script)).timeline.steps] == [True] * 4


def test_helm_waits_for_a_hook_through_an_outage_of_the_control_plane() -> None:
    marks = plain("Job", "migrate", hook="pre-install", hook_delete_policy="hook-succeeded")
    hook = job("migrate", 1, seconds=5) | {"metadata": marks["metadata"]}
    after_outage(HelmUpgrade(hook, at_s=1), fault=Bounce("m1", start=At(3), end=For(40)))


def test_a_step_matches_its_object_by_any_name_of_the_kind() -> None:
    script = [Scale("web", kind=kind, replicas=1, at_s=1) for kind in ("Deployment", "deploy")]
    assert branched(quick(script=script)).coverage.untested == {}


def test_a_command_runs_in_the_named_workload_and_not_in_one_with_a_longer_name() -> None:
    workload = (deployment("web", 1), deployment("web-0-admin", 1))
    scenario = quick(workload=workload, script=(Exec("web", "hostname", at_s=0),))
    (step,) = run(scenario, 0)[0].timeline.steps
    assert step.done
    assert "admin" not in step.output


def test_the_image_of_a_cron_job_is_set_and_a_service_has_none() -> None:
    spec = {"schedule": "@daily", "jobTemplate": {"spec": job("report", 1)["spec"]}}
    report = {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "report"}}
    with SimulatedCluster(Topology(masters=1, pools=(), detail="fast")) as cluster:
        cluster.wait_until_ready()
        cluster.apply(report | {"spec": spec}, service("web"))
        cluster.call(SetImage("report", kind="cronjobs", image="report:2", at_s=0).perform)
        assert "report:2" in str(cluster.observer.object("cronjobs", "report", "default"))
        with pytest.raises(StepFailed, match="has no containers"):
            cluster.call(SetImage("web", kind="services", image="web:2", at_s=0).perform)


def test_nodes_are_cordoned_and_uncordoned() -> None:
    """New pods go where they may."""
    held(
        Cordon("n1", at_s=1),
        Scale("web", replicas=6, at_s=3),
        Uncordon("n1", at_s=15),
        Scale("web", replicas=10, at_s=17),
        goals=(
            Eventually("six", Ready("web", 6), within=10, after=3),
            Eventually("ten", Ready("web", 10), after=17),
        ),
    )


def test_a_cluster_scoped_object_is_changed_without_its_namespace_being_cleared() -> None:
    urgent = {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "value": 5}
    held(
        Patch("urgent", kind="priorityclasses", patch={"description": "first"}, at_s=1),
        Delete("urgent", kind="priorityclasses", at_s=2),
        goals=(
            Always("it is there", Not(Gone("priorityclasses", "urgent", "default")), until=1),
            Eventually("it is gone", Gone("priorityclasses", "urgent"), after=2, within=3),
        ),
        workload=({**urgent, "metadata": {"name": "urgent"}},),
        chaos_s=5,
    )


def test_the_administrator_reaches_a_healed_core() -> None:
    scenario = tiny(
        faults=FaultPlan((Cut("*", "m1", start=At(1), end=For(100)),)),
        script=(Scale("web", replicas=3, at_s=2, patience_s=40),),
        core="random",
    )
    assert branched(scenario).violations == ()


def test_objects_are_patched_and_deleted() -> None:
    """An object that is gone already need not be deleted."""
    held(
        Patch("web", patch={"spec": {"replicas": 3}}, at_s=1),
        Delete("web", kind="services", at_s=2),
        Delete("nothing", kind="services", at_s=2),
        Delete("web", propagation="Foreground", at_s=20),
        goals=(
            Eventually("three", Ready("web", 3), within=15, after=1),
            Eventually("none", Not(Running("web", 1)), after=21),
        ),
    )


def test_custom_objects_are_patched_and_deleted() -> None:
    names = {"kind": "Lamp", "plural": "lamps", "singular": "lamp"}
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    version = {"name": "v1", "served": True, "storage": True, "schema": schema}
    definition: Object = {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "lamps.example.com"},
        "spec": {
            "group": "example.com", "scope": "Cluster", "names": names, "versions": [version],
        },
    }  # fmt: skip
    lamps: list[Object] = [
        {"apiVersion": "example.com/v1", "kind": "Lamp", "metadata": {"name": name}}
        for name in ("desk", "floor")
    ]
    held(
        Apply((definition, *lamps), at_s=1),
        Patch(
            "desk",
            kind="lamps.example.com",
            patch={"lit": True},
            content_type="application/merge-patch+json",
            at_s=3,
        ),
        Delete("floor", kind="lamps.example.com", at_s=3),
        goals=(Eventually("one is left, and lit", OnlyLamp("desk"), after=3),),
        chaos_s=5,
    )


def test_a_job_is_followed_to_its_end() -> None:
    outcome = outcome_of(
        goals=(Eventually("other", Completed("count", 5)), Eventually("no", Completed("none"))),
        workload=(job("count", 4, parallelism=2, seconds=2),),
    )
    texts = [violation.text for violation in outcome.violations]
    assert any("4 pods of Job count succeeded instead of 5" in text for text in texts)
    assert any("there is no Job none" in text for text in texts)


def test_what_is_asked_of_pods_is_asked_of_the_truth() -> None:
    """Those that are gone are missed by name; those that are double would be."""
    outcome = outcome_of(
        Delete("db-0", kind="pods", at_s=5),
        goals=(
            Always("none double", OnePodEach("db")),
            Always("none deleted", NoPodsDeleted("db")),
            Always("of web neither", NoPodsDeleted("web")),
        ),
        workload=(*tiny().workload, stateful_set("db", 2), service("db", clusterIP="None")),
    )
    assert outcome.signature == "goal: none deleted"
    assert outcome.violations[0].text.startswith(
        ("none deleted: pod db-0 is being deleted", "none deleted: pod db-0 was deleted")
    )
    assert [goal.met for goal in outcome.goals] == [True, False, True]


def test_a_store_that_rests_is_noticed() -> None:
    """Without its quorum nothing is written, and the nodes are known to be ready for a while."""
    isolated = Isolate("m2", start=At(2), end=Until(12))
    more = Isolate("m1", start=At(2), end=Until(12))
    held(
        goals=(
            Eventually("still", NothingWritten(3), after=6, within=5),
            Always("busy before", Not(NothingWritten(20))),
            Always("ready", NodesReady(1)),
        ),
        topology=Topology.of(3, 1, dns_replicas=0),
        faults=FaultPlan((isolated, more)),
        chaos_s=22,
        converge_s=120,
    )


def test_a_step_begins_in_scenario_time() -> None:
    with pytest.raises(InvalidScenario, match="scenario time begins at 0"):
        Cordon("n1", at_s=-1)


def test_steps_and_predicates_print_as_their_source() -> None:
    manifest: Object = {"spec": {}}
    assert repr(Patch("web", patch=manifest, at_s=1)) == "Patch('web', at_s=1, patch={'spec': {}})"
    assert repr(Drain("n1", at_s=2, may_fail=True)) == "Drain('n1', at_s=2, may_fail=True)"
    assert repr(Ready("web", 3)) == "Ready('web', replicas=3)"
