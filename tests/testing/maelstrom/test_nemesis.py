"""The faults have the shapes that they have in Jepsen."""

from collections import Counter

from kactors.faults import Kill
from kactors.testing.maelstrom.nemesis import draw_faults

NODES = ("n0", "n1", "n2", "n3", "n4")


def test_a_kill_strikes_one_node_a_minority_a_majority_or_all():
    plan = draw_faults(["kill"], NODES, 0, 500, 10)
    assert set(Counter(fault.start for fault in plan).values()) == {1, 2, 3, 5}
    assert {type(fault) for fault in plan} == {Kill}


def test_an_even_number_of_nodes_is_also_split_into_halves():
    plan = draw_faults(["partition"], NODES[:4], 0, 500, 10)
    assert {tuple(map(len, fault.groups)) for fault in plan} == {(1, 3), (2, 2)}
