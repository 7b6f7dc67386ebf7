"""Pod groups preempt as a whole, and stay within one topology domain if they ask for it."""

import pytest

from kactors.api.objects import replaced
from kactors.scheduler.effects import EvictPod
from tests.scheduler.making import node, pod
from tests.scheduler.test_gangs import all_attempts, core, group, member

pytestmark = pytest.mark.parametrize("vector", [False, True])
SECOND = 1_000_000_000


def add_group(scheduler, count, minimum=None, key="", **arguments):
    pod_group = group("g", count if minimum is None else minimum)
    if key:
        pod_group = replaced(pod_group, [{"key": key}], "spec", "schedulingConstraints", "topology")
    scheduler.object_changed("PodGroup", None, pod_group)
    for number in range(count):
        scheduler.pod_changed(None, member(f"m{number}", **arguments), 0)


def full(vector, *priorities):
    """Return a scheduler with a full node for each priority, and the pods on them by name."""
    scheduler = core(*(node(f"n{n}", cpu="1") for n in range(len(priorities))), vector=vector)
    pods = {
        f"old{n}": pod(f"old{n}", cpu="1", node_name=f"n{n}", priority=priority)
        for n, priority in enumerate(priorities)
    }
    for old in pods.values():
        scheduler.pod_changed(None, old, 0)
    return scheduler, pods


def victims(attempts):
    effects = (effect for attempt in attempts for effect in attempt.effects)
    return sorted(effect.pod.name for effect in effects if isinstance(effect, EvictPod))


def nodes(attempts):
    return sorted(attempt.binding.pod.node_name for attempt in attempts if attempt.binding)


def test_a_group_evicts_the_least_important_pods_and_gets_their_nodes(vector):
    scheduler, old = full(vector, 1, 5, 2)
    add_group(scheduler, 2, priority=10)

    first = all_attempts(scheduler)
    assert (victims(first), nodes(first)) == (["old0", "old2"], [])
    assert scheduler.cache.pod_count == 3

    scheduler.pod_changed(None, pod("intruder", cpu="1", priority=1), 0)
    scheduler.pod_changed(old["old0"], None, 0)
    between = all_attempts(scheduler, 20 * SECOND)
    assert (victims(between), nodes(between)) == ([], [])

    scheduler.pod_changed(old["old2"], None, 20 * SECOND)
    last = all_attempts(scheduler, 40 * SECOND)
    assert (victims(last), nodes(last)) == ([], ["n0", "n2"])
    assert {attempt.pod.name for attempt in last if attempt.binding} == {"m0", "m1"}


@pytest.mark.parametrize(
    ("priorities", "arguments"),
    [((1, 20), {}), ((1, 1), {"preemptionPolicy": "Never"}), ((10, 10), {})],
)
def test_nothing_is_evicted_unless_the_whole_group_then_fits(vector, priorities, arguments):
    scheduler, _ = full(vector, *priorities)
    add_group(scheduler, 2, priority=10, **arguments)

    attempts = all_attempts(scheduler)

    assert (victims(attempts), nodes(attempts)) == ([], [])
    assert scheduler.cache.pod_count == 2
    assert not scheduler.nominator


def test_a_group_preempts_only_for_its_minimum(vector):
    scheduler, _ = full(vector, 1, 2, 3)
    add_group(scheduler, 3, minimum=2, priority=10)

    assert victims(all_attempts(scheduler)) == ["old0", "old1"]


def racks(vector, *names):
    """Return a scheduler with a node of one core for each name, whose letter is its rack."""
    return core(*(node(name, cpu="1", labels={"rack": name[0]}) for name in names), vector=vector)


@pytest.mark.parametrize("minimum", [0, 1, 2])
def test_a_group_takes_a_domain_with_room_for_all_its_pods(vector, minimum):
    scheduler = racks(vector, "a1", "b1", "b2", "c1")
    add_group(scheduler, 2, minimum, key="rack")

    assert nodes(all_attempts(scheduler)) == ["b1", "b2"]


@pytest.mark.parametrize("key", ["rack", "a-label-of-no-node"])
def test_a_group_waits_for_a_domain_that_is_large_enough(vector, key):
    scheduler = racks(vector, "a1", "b1")
    add_group(scheduler, 2, key=key)

    assert nodes(all_attempts(scheduler)) == []

    scheduler.node_changed(None, node("c1", cpu="2", labels={key: "c"}), 0)
    assert nodes(all_attempts(scheduler, 20 * SECOND)) == ["c1", "c1"]


def test_later_pods_join_the_domain_of_their_group(vector):
    scheduler = racks(vector, "a1", "b1", "b2")
    scheduler.pod_changed(None, member("first", node_name="b1"), 0)
    add_group(scheduler, 1, minimum=2, key="rack")

    assert nodes(all_attempts(scheduler)) == ["b2"]


def test_a_group_takes_the_fullest_domain_that_has_room(vector):
    scheduler = racks(vector, "a1", "a2", "a3", "b1", "b2", "b3", "c1")
    scheduler.pod_changed(None, pod("old", cpu="1", node_name="b1"), 0)
    add_group(scheduler, 2, key="rack")

    assert nodes(all_attempts(scheduler)) == ["b2", "b3"]


def test_room_in_any_domain_wakes_a_group(vector):
    scheduler = racks(vector, "b1")
    scheduler.node_changed(None, node("a1", labels={"rack": "a"}, unschedulable=True), 0)
    scheduler.pod_changed(None, old := pod("old", cpu="1", node_name="b1"), 0)
    add_group(scheduler, 1, key="rack")
    assert nodes(all_attempts(scheduler)) == []

    scheduler.pod_changed(old, None, 0)

    assert nodes(all_attempts(scheduler, 20 * SECOND)) == ["b1"]


def test_a_group_that_no_longer_fits_keeps_its_nodes_only_while_victims_terminate(vector):
    scheduler, old = full(vector, 1, 1)
    add_group(scheduler, 2, priority=10)
    all_attempts(scheduler)
    going = replaced(old["old0"], "2026-01-01T00:00:00Z", "metadata", "deletionTimestamp")
    scheduler.pod_changed(old["old0"], going, 0)
    scheduler.pod_changed(old["old1"], None, 0)
    scheduler.node_changed(node("n1"), None, 0)
    assert all_attempts(scheduler, 20 * SECOND)
    assert scheduler.nominator.pods_of("n0")

    scheduler.pod_changed(going, None, 20 * SECOND)
    scheduler.pod_changed(None, pod("small", cpu="1"), 20 * SECOND)

    assert nodes(all_attempts(scheduler, 40 * SECOND)) == ["n0"]


def terminate(scheduler, victim):
    condition = {"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"}
    going = replaced(victim, "2026-01-01T00:00:00Z", "metadata", "deletionTimestamp")
    scheduler.pod_changed(victim, replaced(going, [condition], "status", "conditions"), 0)


@pytest.mark.parametrize(("cordoned", "further"), [(False, []), (True, ["b1", "b2"])])
def test_a_group_preempts_in_another_domain_only_if_the_first_is_lost(vector, cordoned, further):
    old = {name: pod(name, cpu="1", node_name=name) for name in ("a1", "a2", "b1", "b2")}
    scheduler = racks(vector, *old)
    for victim in old.values():
        scheduler.pod_changed(None, victim, 0)
    add_group(scheduler, 2, key="rack", priority=10)
    assert victims(all_attempts(scheduler)) == ["a1", "a2"]
    slow = node("a2", cpu="1", labels={"rack": "a"})

    terminate(scheduler, old["a2"])
    scheduler.node_changed(slow, replaced(slow, cordoned, "spec", "unschedulable"), 0)
    scheduler.pod_changed(old["a1"], None, 0)

    assert victims(all_attempts(scheduler, 20 * SECOND)) == further


def test_a_group_takes_a_new_node_while_its_victims_terminate(vector):
    scheduler, old = full(vector, 1, 1)
    add_group(scheduler, 2, priority=10)
    all_attempts(scheduler)
    for victim in old.values():
        terminate(scheduler, victim)

    scheduler.node_changed(None, node("new", cpu="2"), 0)

    assert nodes(all_attempts(scheduler, 20 * SECOND)) == ["new", "new"]
