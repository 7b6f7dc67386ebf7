"""The faults have the shapes that they have in Jepsen."""

from collections import Counter

import pytest

from kactors.faults import Kill
from kactors.testing.maelstrom.nemesis import NEMESES, draw_faults, least_nodes

NODES = ("n0", "n1", "n2", "n3", "n4")


def test_a_kill_strikes_one_node_a_minority_a_majority_or_all():
    plan = draw_faults(["kill"], NODES, 0, 500, 10)
    assert set(Counter(fault.start for fault in plan).values()) == {1, 2, 3, 5}
    assert {type(fault) for fault in plan} == {Kill}


@pytest.mark.parametrize("kind", NEMESES)
def test_a_kind_is_drawn_exactly_if_it_has_enough_nodes(kind):
    for size in (1, 2, 3):
        assert bool(draw_faults([kind], NODES[:size], 0, 100, 10)) == (size >= least_nodes(kind))


def test_a_short_test_gets_each_kind_in_its_first_half():
    for seed in range(20):
        assert draw_faults(["kill"], NODES, seed, 4, 10).faults[0].start.seconds <= 2


@pytest.mark.parametrize("kind", ["bounce-all", "bounce-majority"])
def test_the_power_also_fails_in_a_cluster_of_one(kind):
    assert draw_faults([kind], NODES[:1], 0, 100, 10)


def test_an_even_number_of_nodes_is_also_split_into_halves():
    plan = draw_faults(["partition"], NODES[:4], 0, 500, 10)
    assert {tuple(map(len, fault.groups)) for fault in plan} == {(1, 3), (2, 2)}
