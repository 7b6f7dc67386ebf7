"""The graph algorithms of the checkers agree with their definitions on generated input."""

from itertools import product

import pytest

from kactors.checking.isolation import _shortest_cycle, _strong_components
from kactors.checking.transactions import (
    Graph,
    Transaction,
    _in_real_time,
    add_real_time,
    dependencies,
)
from kactors.runtime import stream

NODES = range(6)


def closure(pairs):
    reached = set(pairs)
    for middle, first, last in product(NODES, repeat=3):
        if {(first, middle), (middle, last)} <= reached:
            reached.add((first, last))
    return reached


def test_the_nodes_of_a_strong_component_are_those_that_reach_each_other():
    dice = stream(0, "graphs")
    for _ in range(100):
        edges = {node: [dice.randrange(6) for _ in range(dice.randrange(3))] for node in NODES}
        reached = closure((node, other) for node in NODES for other in edges[node])
        knots = {tuple(b for b in NODES if {(a, b), (b, a)} <= reached) for a in NODES}

        components = [tuple(sorted(knot)) for knot in _strong_components(edges)]

        assert sorted(components) == sorted(knot for knot in knots if len(knot) > 1)


def test_real_time_has_exactly_the_pairs_that_follow_from_no_others():
    dice = stream(0, "times")
    for _ in range(50):
        times = dice.sample(range(12), 12)
        spans = [sorted(times[node::6]) for node in NODES]
        order = {(a, b) for a, b in product(NODES, NODES) if spans[a][1] < spans[b][0]}
        implied = {(a, c) for a, b in order for c in NODES if (b, c) in order}

        pairs = _in_real_time([Transaction(node, node, (), "ok", *spans[node]) for node in NODES])

        assert {(first.number, second.number) for first, second in pairs} == order - implied


@pytest.mark.parametrize(
    ("steps", "edges"),
    [
        ([("append", 1), ("append", 2), ("r", (2,)), ("r", (1, 2))], "0ww1 1wr3"),
        ([("append", 1), ("append", 2), ("r", ()), ("r", (1, 2))], "0ww1 1wr3 2rw0"),
        ([("append", 1), ("append", 2), ("append", 3), ("r", (1, 2))], "0ww1 1ww2 1wr3 3rw2"),
        ([("w", 1), ("r", 1), ("w", 2)], "0wr1 0ww2 1rw2"),
        ([("r", None), ("w", 1), ("w", 2)], "0rw1 0rw2 1ww2"),
    ],
)
def test_a_series_of_transactions_has_the_dependencies_of_its_versions(steps, edges):
    transactions = [
        Transaction(number, number, ((name, "x", value),), "ok", 2 * number, 2 * number + 1)
        for number, (name, value) in enumerate(steps)
    ]

    add_real_time(transactions, graph := dependencies(transactions))

    drawn = {f"{a}{edge.kind}{b}" for a, later in graph.edges.items() for b, edge in later.items()}
    assert {edge for edge in drawn if "rt" not in edge} == set(edges.split())


def test_the_cycle_that_is_shown_is_a_shortest_one():
    dice = stream(0, "cycles")
    for _ in range(100):
        edges = {a: [b for b in NODES if a != b and dice.chance(0.25)] for a in NODES}
        walks, lengths = {(node, node) for node in NODES}, []
        for length in range(1, 7):
            walks = {(first, other) for first, last in walks for other in edges[last]}
            lengths += [length for first, last in walks if first == last]

        assert len(_shortest_cycle(edges)) == min(lengths, default=0)


def test_a_value_that_two_transactions_have_written_is_an_anomaly():
    both = [Transaction(number, number, (("w", "x", 1),), "ok", 0, 1) for number in (1, 2)]

    assert [anomaly.name for anomaly in dependencies(both).anomalies] == ["duplicate writes"]


def test_of_two_equal_dependencies_the_first_explains():
    graph, (first, other) = Graph(), (Transaction(n, n, (), "ok", 0, 1) for n in (1, 2))
    for kind, why in [("rt", "weak"), ("wr", "first"), ("wr", "second"), ("rw", "weak")]:
        graph.add(first, other, kind, why)

    assert graph.edges[1][2].why == "first"


def test_of_equally_short_cycles_the_first_is_shown():
    assert _shortest_cycle({0: [1], 1: [2], 2: [0]}) == [0, 1, 2]
