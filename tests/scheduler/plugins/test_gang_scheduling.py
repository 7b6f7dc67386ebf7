"""The pods of a group that may enter the queue, and the events that let others in.

Tables after upstream's Test_isSchedulableAfterPodAdded, Test_isSchedulableAfterPodGroupAdded and
TestGangSchedulingFlow.
"""

from collections.abc import Iterable

import pytest

from kactors.api.objects import Object
from kactors.scheduler.framework.cluster_event import EventResource, Hint
from kactors.scheduler.framework.plugin import Code
from kactors.scheduler.plugins.gang_scheduling import GangScheduling
from kactors.scheduler.pod_info import PodInfo
from tests.scheduler.making import pod
from tests.scheduler.test_gangs import core, group

LABEL = "scheduling.x-k8s.io/pod-group"


def member(name: str, of: str, **arguments: object) -> Object:
    """Return a pod of a group; of none if its name is empty."""
    more = {"schedulingGroup": {"podGroupName": of}} if of else {}
    return pod(name, **more, **arguments)


def in_namespace(made: Object, namespace: str) -> Object:
    """Return the same group in another namespace."""
    return {**made, "metadata": {**made["metadata"], "namespace": namespace}}


#: The group of a pod that waits, what comes, and whether that helps.
PODS: list[tuple[str, Object, Hint]] = [
    ("g", member("new", "g"), Hint.QUEUE),
    ("g", member("new", "g", node_name="n"), Hint.QUEUE),
    ("g", member("new", "g", namespace="other"), Hint.SKIP),
    ("g", member("new", "h"), Hint.SKIP),
    ("g", member("new", ""), Hint.SKIP),
    ("g", pod("new", labels={LABEL: "g"}), Hint.QUEUE),
    ("g", pod("new", labels={LABEL: "h"}), Hint.SKIP),
]
GROUPS: list[tuple[str, Object, Hint]] = [
    ("g", group("g", 1), Hint.QUEUE),
    ("g", group("h", 1), Hint.SKIP),
    ("g", in_namespace(group("g", 1), "other"), Hint.SKIP),
    ("", group("g", 1), Hint.SKIP),
]


def hint(resource: EventResource, waits: str, new: object) -> Hint:
    """Ask the plugin whether something new helps a pod that waits."""
    (found,) = (
        registration
        for registration in plugin().events_to_register()
        if registration.event.resource is resource
    )
    assert found.hint is not None
    return found.hint(PodInfo.of(member("p", waits)), None, new)


def plugin(*there: Object, groups: Iterable[Object] = ()) -> GangScheduling:
    """Return the plugin of a scheduler that knows some pods and groups."""
    scheduler = core()
    for added_group in groups:
        scheduler.object_changed("PodGroup", None, added_group)
    for existing in there:
        scheduler.pod_changed(None, existing, 0)
    found = scheduler.frameworks["default-scheduler"].gangs
    assert found is not None
    return found


@pytest.mark.parametrize(("waits", "new", "expected"), PODS)
def test_pods_that_help(waits: str, new: Object, expected: Hint) -> None:
    """Any other pod of the group does, with a node or without."""
    assert hint(EventResource.POD, waits, PodInfo.of(new)) is expected


@pytest.mark.parametrize(("waits", "new", "expected"), GROUPS)
def test_groups_that_help(waits: str, new: Object, expected: Hint) -> None:
    assert hint(EventResource.POD_GROUP, waits, new) is expected


NO_GROUP = 'waiting for pods\'s pod group "g" to appear in scheduling queue'
TOO_FEW = "waiting for minCount pods from a gang to appear in scheduling queue"
#: The group of a pod, the minimum of each known group, the groups of other pods, and the objection.
ENTERING: list[tuple[str, dict[str, int], str, str]] = [
    ("", {"g": 3, "h": 4}, "", ""),
    ("b", {"g": 3, "b": 0}, "", ""),
    ("g", {}, "gghh", NO_GROUP),
    ("g", {"h": 1}, "gghh", NO_GROUP),
    ("g", {"g": 3, "h": 4}, "ghh", TOO_FEW),
    ("g", {"g": 3, "h": 4}, "gghh", ""),
    ("g", {"g": 3}, "hhh", TOO_FEW),
    ("g", {"g": 1}, "", ""),
    ("g", {"g": 2}, "", TOO_FEW),
    ("h", {"g": 3, "h": 4}, "gghh", TOO_FEW),
    ("h", {"g": 3, "h": 4}, "gghhh", ""),
]


@pytest.mark.parametrize(("of", "groups", "others", "objection"), ENTERING)
def test_pods_that_may_enter_the_queue(
    of: str, groups: dict[str, int], others: str, objection: str
) -> None:
    """Those whose group is known and complete, and those without one."""
    there = [member(f"other-{number}", other) for number, other in enumerate(others)]
    me = member("p", of)
    found = plugin(*there, me, groups=[group(*pair) for pair in groups.items()])

    status = found.pre_enqueue(PodInfo.of(me))

    assert ("" if status is None else status.message) == objection
    assert status is None or status.code is Code.UNSCHEDULABLE_AND_UNRESOLVABLE
