"""The groups of a CompositePodGroup get their nodes together, within their topology domains."""

import pytest

from kactors.api.objects import replaced
from tests.scheduler.making import node
from tests.scheduler.test_gangs import all_attempts, core, group, member
from tests.scheduler.test_group_cycle import SECOND, full, nodes, victims


def placed_in(obj, parent, key):
    if key:
        obj = replaced(obj, [{"key": key}], "spec", "schedulingConstraints", "topology")
    return replaced(obj, parent, "spec", "parentCompositePodGroupName") if parent else obj


def add_composite(scheduler, name, minimum, parent="", key=""):
    policy = {"gang": {"minGroupCount": minimum}} if minimum else {"basic": {}}
    composite = replaced(group(name, 0), policy, "spec", "schedulingPolicy")
    scheduler.object_changed("CompositePodGroup", None, placed_in(composite, parent, key))


def add_gang(scheduler, name, size, parent="root", key="", **arguments):
    scheduler.object_changed("PodGroup", None, placed_in(group(name, size), parent, key))
    for number in range(size):
        scheduler.pod_changed(None, member(f"{name}{number}", of=name, **arguments), 0)


@pytest.mark.parametrize("vector", [False, True])
@pytest.mark.parametrize(
    ("cores", "minimum", "bound"), [(6, 3, 6), (5, 3, 0), (5, 2, 4), (3, 2, 0), (3, 0, 2)]
)
def test_enough_groups_get_nodes_or_none_does(vector, cores, minimum, bound):
    scheduler = core(node("n", cpu=str(cores)), vector=vector)
    add_composite(scheduler, "root", minimum)
    for name in "abc":
        add_gang(scheduler, name, 2)

    assert len(nodes(all_attempts(scheduler))) == scheduler.cache.pod_count == bound


def test_pods_wait_for_their_composite_group_and_for_its_other_groups():
    scheduler = core(node("n"))
    add_gang(scheduler, "a", 1)
    assert all_attempts(scheduler) == []

    add_composite(scheduler, "root", 2)
    assert all_attempts(scheduler) == []

    add_gang(scheduler, "b", 2)
    assert len(nodes(all_attempts(scheduler))) == 3


def test_a_later_group_joins_those_that_run():
    scheduler = core(node("n"))
    add_composite(scheduler, "root", 2)
    add_gang(scheduler, "a", 1, node_name="n")
    add_gang(scheduler, "b", 1)

    assert nodes(all_attempts(scheduler)) == ["n"]


def test_each_level_keeps_to_one_domain():
    names = ("Aa1", "Aa2", "Ab1", "Bc1", "Bc2", "Bd1", "Be1", "Be2")
    scheduler = core(*(node(n, cpu="1", labels={"zone": n[0], "rack": n[1]}) for n in names))
    add_composite(scheduler, "root", 2, key="zone")
    for name in "xy":
        add_gang(scheduler, name, 2, key="rack")

    assert nodes(all_attempts(scheduler)) == ["Bc1", "Bc2", "Be1", "Be2"]


@pytest.mark.parametrize(("cores", "bound"), [(3, 3), (2, 0)])
def test_composite_groups_nest(cores, bound):
    scheduler = core(node("n", cpu=str(cores)))
    add_composite(scheduler, "root", 2)
    add_composite(scheduler, "inner", 2, parent="root")
    for name, parent in (("a", "inner"), ("b", "inner"), ("c", "root")):
        add_gang(scheduler, name, 1, parent)

    assert len(nodes(all_attempts(scheduler))) == bound


def test_the_pods_below_a_loop_of_composite_groups_wait():
    scheduler = core(node("n"))
    add_composite(scheduler, "root", 1, parent="other")
    add_composite(scheduler, "other", 1, parent="root")
    add_gang(scheduler, "a", 1)

    assert all_attempts(scheduler) == []


@pytest.mark.parametrize(("priorities", "evicted"), [((1, 5, 2), ["old0", "old2"]), ((1, 20), [])])
def test_a_composite_group_preempts_only_if_enough_groups_then_fit(priorities, evicted):
    scheduler, old = full(True, *priorities)
    add_composite(scheduler, "root", 2)
    for name in "ab":
        add_gang(scheduler, name, 1, priority=10)

    assert victims(all_attempts(scheduler)) == evicted
    assert scheduler.cache.pod_count == len(priorities)

    for name in evicted:
        scheduler.pod_changed(old[name], None, 0)
    assert len(nodes(all_attempts(scheduler, 20 * SECOND))) == len(evicted)
