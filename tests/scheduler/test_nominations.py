"""Nominations, and victims that are not bound yet, as in upstream's schedule_one.go."""

from collections.abc import Callable

import pytest

from kactors.api.objects import Object
from kactors.scheduler.config import Profile, SchedulerConfig
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.effects import EvictPod, PatchPodStatus, RecordEvent
from kactors.scheduler.extender import Extender
from kactors.scheduler.extenders import ExtenderFailed, ExtenderRequest
from tests.scheduler.making import node, pod
from tests.scheduler.test_core import SECOND, attempted, core

NOMINATED = {"nominatedNodeName": "n"}
NO_CLAIM = [{"name": "v", "persistentVolumeClaim": {"claimName": "missing"}}]


def status_after(scheduler: SchedulerCore, *pods: Object) -> PatchPodStatus:
    """Add pods, and return what is written to the one that is tried first."""
    for made in pods:
        scheduler.pod_changed(None, made, 0)
    status = attempted(scheduler).effects[-1]
    assert isinstance(status, PatchPodStatus)
    return status


def with_node(scheduler: SchedulerCore) -> SchedulerCore:
    """Give a scheduler a node that one pod of low priority fills."""
    scheduler.node_changed(None, node("n", cpu="1"), 0)
    scheduler.pod_changed(None, pod("low", cpu="1", node_name="n"), 0)
    return scheduler


@pytest.mark.parametrize(
    ("nodes", "more", "nominated"),
    [
        (["n"], {"volumes": NO_CLAIM}, ""),
        (["n"], {"volumes": NO_CLAIM, "preemptionPolicy": "Never"}, "n"),
        (["n"], {"labels": {"cursed": ""}}, ""),
        ([], {}, ""),
    ],
    ids=["PreFilter", "PreFilter, never preempts", "Reserve", "no nodes"],
)
def test_a_rejection_ends_a_nomination(nodes: list[str], more: Object, nominated: str) -> None:
    """The room is not kept for a pod that cannot use it."""
    scheduler = core(*map(node, nodes))

    status = status_after(scheduler, pod("p", status=NOMINATED, **more))

    assert status.nominated_node == (None if nominated else "")
    assert scheduler.nominator.node_of("default-p") == nominated


def test_no_nomination_lasts_without_post_filter_plugins() -> None:
    """Nothing would ever make room for the pod."""
    others = {"DefaultPreemption", "DynamicResources"}
    plugins = tuple(choice for choice in Profile().multi_point if choice.name not in others)
    scheduler = with_node(SchedulerCore(SchedulerConfig(profiles=(Profile(multi_point=plugins),))))

    assert status_after(scheduler, pod("p", priority=1, status=NOMINATED)).nominated_node == ""


def unreachable(_question: ExtenderRequest) -> Object:
    """Be an extender that is down."""
    raise ExtenderFailed("connection refused")


@pytest.mark.parametrize(
    ("verb", "ask", "cpu", "ending"),
    [
        ("preempt_verb", unreachable, "1", " connection refused"),
        ("preempt_verb", lambda _: {}, "1", "preemption: no candidate node for preemption"),
        (
            "filter_verb",
            lambda _: {"NodeNames": [], "FailedNodes": {"n": "too dear"}},
            None,
            'preemption: expected at least one victim pod on node "n"',
        ),
    ],
    ids=["fails", "spares all", "rejects the node"],
)
def test_an_extender_in_the_way_of_preemption(
    verb: str, ask: Callable[[ExtenderRequest], Object], cpu: str | None, ending: str
) -> None:
    """The pod is unschedulable, with the cause in its message, and keeps its nomination."""
    extender = Extender(url_prefix="http://prices", names_only=True, **{verb: "ask"})
    scheduler = with_node(SchedulerCore(SchedulerConfig(extenders=(extender,)), ask=ask))

    status = status_after(scheduler, pod("p", cpu=cpu, priority=1))

    assert (status.reason, status.nominated_node) == ("Unschedulable", None)
    assert status.message.endswith(ending)


@pytest.mark.parametrize("vector", [False, True])
def test_no_preemption_if_no_candidates_are_wanted(vector: bool) -> None:
    """Ten percent of one node is none."""
    args = {"DefaultPreemption": {"minCandidateNodesAbsolute": 0}}
    config = SchedulerConfig(profiles=(Profile(plugin_args=args),))

    status = status_after(with_node(SchedulerCore(config, vector=vector)), pod("p", priority=1))

    assert status.message.endswith("available: 1 Preemption is not helpful for scheduling.")


@pytest.mark.parametrize(
    ("terminating", "minor", "stay"), [(False, 37, False), (True, 37, True), (True, 34, False)]
)
def test_lower_nominations_end_before_the_evictions(
    terminating: bool, minor: int, stay: bool
) -> None:
    """After 1.34 they stay if there is nothing to evict, because all victims are terminating."""
    scheduler = SchedulerCore(SchedulerConfig(minor=minor))
    scheduler.node_changed(None, node("n", cpu="1"), 0)
    metadata = {"deletionTimestamp": "2026-01-01T00:00:00Z"} if terminating else {}
    scheduler.pod_changed(None, pod("low", cpu="1", node_name="n", metadata=metadata), 0)
    scheduler.pod_changed(None, pod("middle", priority=1, status=NOMINATED), 0)
    scheduler.pod_changed(None, pod("high", priority=2), 0)

    first = attempted(scheduler).effects[0]

    assert isinstance(first, EvictPod if stay else PatchPodStatus)
    assert first.pod.name == ("low" if stay else "middle")


def test_a_victim_that_waits_for_permission_is_not_deleted() -> None:
    """It gets another node, and the preempting pod waits only for its other victim."""
    scheduler = core(node("n", cpu="2"))
    bound = pod("bound", cpu="1", node_name="n")
    scheduler.pod_changed(None, bound, 0)
    scheduler.pod_changed(None, pod("waits", cpu="1", labels={"gang": "g"}), 0)
    assert attempted(scheduler).binding is not None
    scheduler.pod_changed(None, pod("high", cpu="2", priority=1), 0)

    effects = attempted(scheduler).effects

    assert [effect.pod.name for effect in effects if isinstance(effect, EvictPod)] == ["bound"]
    assert [
        effect.message
        for effect in effects
        if isinstance(effect, RecordEvent) and effect.pod.name == "waits"
    ] == [
        "waiting on permit for pod: preempted",
        "Preempted by pod default-high on node n (in kube-scheduler memory).",
    ]
    scheduler.node_changed(None, node("m", cpu="1"), 0)
    elsewhere = attempted(scheduler, 5 * SECOND).binding
    scheduler.pod_changed(bound, None, 5 * SECOND)
    high = attempted(scheduler, 9 * SECOND).binding
    assert [binding and binding.pod.node_name for binding in (elsewhere, high)] == ["m", "n"]


@pytest.mark.parametrize(
    ("minor", "stage", "fate"),
    [
        (35, "Permit", "Unschedulable"),
        (36, "Permit", "SchedulerError"),
        (35, "PreBind", "deleted"),
        (36, "PreBind", "cancelled"),
        (36, "Bind", "deleted"),
    ],
)
def test_the_fate_of_a_victim_that_is_not_bound(minor: int, stage: str, fate: str) -> None:
    scheduler, fates = core(node("n", cpu="1"), minor=minor), list[str]()
    labels = {"gang": "g"} if stage == "Permit" else {}
    scheduler.pod_changed(None, pod("low", cpu="1", labels=labels), 0)
    uid = attempted(scheduler).pod.uid
    if stage == "PreBind":
        scheduler.cycles.in_pre_bind[uid] = lambda: fates.append("cancelled")
    scheduler.pod_changed(None, pod("high", cpu="1", priority=1), 0)

    for effect in attempted(scheduler).effects:
        if isinstance(effect, EvictPod | PatchPodStatus) and effect.pod.uid == uid:
            fates += ["deleted" if isinstance(effect, EvictPod) else effect.reason]

    assert fates == [fate]
    assert scheduler.queue.pending().active == (stage == "Permit")


@pytest.mark.parametrize(("minor", "waiting"), [(34, 0), (36, 1)])
def test_the_binding_of_a_nominated_pod_wakes_others_until_1_34(minor: int, waiting: int) -> None:
    """That release takes the binding for the deletion of the pod, which would free its room."""
    scheduler = SchedulerCore(SchedulerConfig(minor=minor))
    scheduler.node_changed(None, node("n", cpu="1"), 0)
    high = pod("high", cpu="1", priority=1, status=NOMINATED)
    for made in (high, pod("low")):
        scheduler.pod_changed(None, made, 0)
        attempted(scheduler)

    scheduler.pod_changed(high, pod("high", cpu="1", priority=1, node_name="n"), 0)

    assert scheduler.queue.pending().unschedulable == waiting


@pytest.mark.parametrize("vector", [False, True])
def test_a_pod_keeps_its_nomination_among_equal_terminating_victims(vector: bool) -> None:
    """Another nomination would retry all waiting pods, which would change theirs, without end."""
    names = [f"n{number}" for number in range(20)]
    scheduler = core(*(node(name, cpu="1") for name in names), vector=vector)
    going = {"deletionTimestamp": "2026-01-01T00:00:00Z"}
    for name in names:
        scheduler.pod_changed(None, pod(f"on-{name}", cpu="1", node_name=name, metadata=going), 0)

    high = pod("high", cpu="1", priority=1, status={"nominatedNodeName": "n7"})

    assert status_after(scheduler, high).nominated_node == "n7"
