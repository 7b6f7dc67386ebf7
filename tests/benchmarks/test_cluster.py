"""The benchmark of the standard cluster."""

import pytest

from benchmarks import cluster

pytestmark = pytest.mark.slow


# In so small a cluster, a cut may meet no message.
@pytest.mark.filterwarnings("ignore::kactors.errors.UntestedWarning")
def test_five_minutes_are_five_minutes() -> None:
    """The standard life ends at five virtual minutes, also in a world with faults."""
    phases = cluster.five_minutes(1, 3, faults=True)
    whole = cluster.together(phases)

    assert whole.virtual_s == pytest.approx(cluster.FIVE_MINUTES)
    assert whole.events == sum(phase.events for phase in phases)
    assert whole.memory_mb == max(phase.memory_mb for phase in phases)
