"""Many decisions over all plugins; two hundred thousand with ``KACTORS_DECISIONS=200000``.

The plain form, the vector form with all that it remembers, and one that begins anew with each pod
must agree; see `Twins`.
"""

import os

import pytest

from tests.scheduler.vector.twins import ALL_STEPS, Twins
from tests.seeds import usually

pytestmark = pytest.mark.slow

DECISIONS = 500
PARTS = int(os.environ.get("KACTORS_DECISIONS", usually("500", nightly="20000"))) // DECISIONS
STEPS = 150


@pytest.mark.parametrize("part", range(PARTS))
def test_all_forms_agree(part: int) -> None:
    """Nodes, pods, volumes and devices come, change and go between the decisions."""
    decisions, seed = 0, (part + 1) * 100_000
    while decisions < DECISIONS:
        nodes = 4 + (2 * seed + part) % 25  # even a dozen seeds get to large clusters
        twins = Twins(seed, nodes=nodes, storage=True, thorough=True, ties=seed % 2 > 0)
        for _ in range(STEPS):
            twins.step(twins.chance.choice(ALL_STEPS))
        decisions += twins.decisions
        seed += 1
