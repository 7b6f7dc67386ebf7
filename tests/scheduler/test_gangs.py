"""Groups of pods get their nodes together, or not at all."""

from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.scheduler.config import DEFAULT_PLUGINS, PluginChoice, Profile, SchedulerConfig
from kactors.scheduler.config_warnings import configuration_warnings
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.effects import PatchPodStatus
from kactors.scheduler.schedule_one import SchedulingAttempt
from tests.scheduler.making import node, pod

GANGS = Profile(multi_point=(*DEFAULT_PLUGINS, PluginChoice("GangScheduling")))


def core(*nodes: Object, vector: bool = True) -> SchedulerCore:
    """Return a scheduler that knows of groups."""
    made = SchedulerCore(SchedulerConfig(profiles=(GANGS,)), seed=1, vector=vector)
    for node_object in nodes:
        made.node_changed(None, node_object, 0)
    return made


def group(name: str, minimum: int) -> Object:
    """Return a group of which so many pods must run together."""
    policy = {"gang": {"minCount": minimum}} if minimum else {"basic": {}}
    metadata = {"name": name, "namespace": "default"}
    return {"metadata": metadata, "spec": {"schedulingPolicy": policy}}


def member(name: str, of: str = "g", **arguments: Any) -> Object:
    """Return a pod of a group that needs a core."""
    return pod(name, **{"cpu": "1", **arguments}, schedulingGroup={"podGroupName": of})


def all_attempts(scheduler: SchedulerCore, now_ns: int = 0) -> list[SchedulingAttempt]:
    """Try until there is nothing to try."""
    found = []
    while (attempt := scheduler.schedule_one(now_ns)) is not None and len(found) < 100:
        found.append(attempt)
    return found


#: Cores of the nodes, how many pods there are, how many must run together, how many then run.
ROWS: list[tuple[str, int, int, int]] = [
    ("2", 2, 2, 2),
    ("1", 2, 2, 0),
    ("1 1", 2, 2, 2),
    ("3", 3, 3, 3),
    ("2", 3, 3, 0),
    ("2", 3, 2, 2),
    ("1", 3, 2, 0),
    ("1", 3, 1, 1),
    ("0", 3, 1, 0),
    ("4", 3, 4, 0),
    ("4", 4, 4, 4),
    ("1 1 1 1", 4, 4, 4),
    ("1 1 1", 4, 4, 0),
    ("1 1 1", 4, 3, 3),
    ("2 1", 4, 3, 3),
    ("2 1", 4, 4, 0),
    ("2 2", 5, 5, 0),
    ("2 2", 5, 4, 4),
    ("2 3", 5, 5, 5),
    ("9", 5, 2, 5),
    ("3", 5, 2, 3),
    ("2", 2, 0, 2),
    ("1", 2, 0, 1),
    ("5 5", 10, 10, 10),
    ("5 4", 10, 10, 0),
    ("5 4", 10, 9, 9),
    ("1", 1, 1, 1),
    ("1", 1, 2, 0),
    ("8", 7, 8, 0),
    ("8", 8, 8, 8),
]


@pytest.mark.slow
@pytest.mark.parametrize("vector", [False, True])
@pytest.mark.parametrize(("cores", "pods", "minimum", "run"), ROWS)
def test_enough_of_them_or_none(
    cores: str, pods: int, minimum: int, run: int, vector: bool
) -> None:
    """Pods beyond the minimum run if there is room; below it, none does."""
    nodes = [node(f"n{index}", cpu=cpu) for index, cpu in enumerate(cores.split())]
    scheduler = core(*nodes, vector=vector)
    scheduler.object_changed("PodGroup", None, group("g", minimum))
    for number in range(pods):
        scheduler.pod_changed(None, member(f"p{number}"), 0)

    placed = [attempt for attempt in all_attempts(scheduler) if attempt.binding is not None]

    assert len(placed) == run
    assert scheduler.cache.pod_count == run


def test_two_groups_do_not_block_each_other() -> None:
    """With room for one and a half, one runs and the other holds nothing."""
    scheduler = core(node("n", cpu="3"))
    for name in "gh":
        scheduler.object_changed("PodGroup", None, group(name, 2))
    for number in range(2):
        for name in "gh":
            scheduler.pod_changed(None, member(f"{name}{number}", name), 0)

    placed = {
        attempt.pod.name for attempt in all_attempts(scheduler) if attempt.binding is not None
    }

    assert placed == {"g0", "g1"}


def test_a_group_waits_for_its_pods_and_its_object() -> None:
    """Until both are there no pod is tried; the last one lets all in."""
    scheduler = core(node("n", cpu="4"))
    scheduler.pod_changed(None, member("a"), 0)
    assert all_attempts(scheduler) == []
    scheduler.object_changed("PodGroup", None, group("g", 2))
    assert all_attempts(scheduler) == []

    scheduler.pod_changed(None, member("b"), 0)

    assert len(all_attempts(scheduler)) == 2


def test_a_group_is_tried_again_when_there_is_room() -> None:
    """What they are told names the group; a new node helps all of them."""
    scheduler = core(node("n", cpu="1"))
    scheduler.object_changed("PodGroup", None, group("g", 2))
    for name in "ab":
        scheduler.pod_changed(None, member(name), 0)
    said = [
        effect.message
        for attempt in all_attempts(scheduler)
        for effect in attempt.effects
        if isinstance(effect, PatchPodStatus)
    ]
    assert len(said) == 2
    assert any("needs 2 pods at once, and 1 of them fit" in text for text in said)

    scheduler.node_changed(None, node("m", cpu="1"), 10**9)

    later = all_attempts(scheduler, 60 * 10**9)
    assert [attempt.binding is not None for attempt in later] == [True, True]


def test_pods_that_run_count() -> None:
    """A pod that replaces a lost one needs no company."""
    scheduler = core(node("n", cpu="3"))
    scheduler.object_changed("PodGroup", None, group("g", 3))
    for name in "ab":
        scheduler.pod_changed(None, member(name, node_name="n"), 0)

    scheduler.pod_changed(None, member("c"), 0)

    (attempt,) = all_attempts(scheduler)
    assert attempt.binding is not None


def test_groups_of_the_coscheduling_plugin() -> None:
    """Its label and its field ``minMember`` mean the same."""
    scheduler = core(node("n", cpu="1"))
    metadata = {"name": "g", "namespace": "default"}
    scheduler.object_changed("PodGroup", None, {"metadata": metadata, "spec": {"minMember": 2}})
    for name in "ab":
        made = pod(name, cpu="1", labels={"scheduling.x-k8s.io/pod-group": "g"})
        scheduler.pod_changed(None, made, 0)

    assert [attempt.binding for attempt in all_attempts(scheduler)] == [None, None]


def test_pods_without_a_group() -> None:
    scheduler = core(node("n"))
    scheduler.pod_changed(None, pod("p"), 0)

    (attempt,) = all_attempts(scheduler)

    assert attempt.binding is not None


@pytest.mark.parametrize("labels", [{}, {"scheduling.x-k8s.io/pod-group": "h"}])
def test_a_relabelled_pod_no_longer_counts_for_its_former_group(labels: dict[str, str]) -> None:
    scheduler = core(node("n"))
    scheduler.object_changed("PodGroup", None, group("g", 2))
    before = pod("a", node_name="n", labels={"scheduling.x-k8s.io/pod-group": "g"})
    scheduler.pod_changed(None, before, 0)

    scheduler.pod_changed(before, pod("a", node_name="n", labels=labels), 0)
    scheduler.pod_changed(None, member("b"), 0)

    assert all_attempts(scheduler) == []


def test_a_pending_pod_that_is_being_deleted_does_not_complete_a_gang() -> None:
    scheduler = core(node("n"))
    scheduler.object_changed("PodGroup", None, group("g", 2))
    for name in "ab":
        scheduler.pod_changed(None, member(name), 0)
    going = member("a", metadata={"deletionTimestamp": "2026-01-01T00:00:00Z"})

    scheduler.pod_changed(member("a"), going, 0)

    assert not any(attempt.binding for attempt in all_attempts(scheduler))


def test_gangs_beside_extenders_give_a_warning() -> None:
    config = {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "profiles": [{"plugins": {"multiPoint": {"enabled": [{"name": "GangScheduling"}]}}}],
    }
    assert not list(configuration_warnings(config))

    (warning,) = configuration_warnings({**config, "extenders": [{"urlPrefix": "http://extender"}]})

    assert "placed one by one" in warning


def test_a_pod_that_leaves_its_group_during_a_failed_binding_is_retried_alone() -> None:
    scheduler = core(node("n"))
    scheduler.object_changed("PodGroup", None, group("g", 1))
    scheduler.pod_changed(None, member("running", node_name="n"), 0)
    before = pod("a", labels={"scheduling.x-k8s.io/pod-group": "g"})
    scheduler.pod_changed(None, before, 0)
    (first,) = all_attempts(scheduler)
    assert first.binding is not None

    scheduler.pod_changed(before, pod("a"), 0)
    scheduler.cycles.binding_failed(first.binding, "the apiserver is away", 0)

    (second,) = all_attempts(scheduler, 5_000_000_000)
    assert second.binding is not None
    assert not second.pod.labels
