"""The work of one decision does not grow with the cluster, whatever the pod asks for."""

import pytest

from benchmarks.decisions import visits

pytestmark = pytest.mark.slow

FEW, MANY = 30, 200
LIMIT = 1200


def test_a_decision_takes_few_calls() -> None:
    """Nodes and the pods on them are looked at in arrays, and not one after the other."""
    found = {
        few.kind.what: (few.calls(), many.calls())
        for few, many in zip(visits(FEW), visits(MANY), strict=True)
    }

    # A search that has to go on looks at twice as many nodes each time.
    grown = {what: counts for what, counts in found.items() if counts[1] > 1.2 * counts[0] + 100}
    assert not grown
    assert not {what: many for what, (_, many) in found.items() if many >= LIMIT}
