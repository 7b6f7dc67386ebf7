"""A hypothesis strategy for schedules.

The generators are those of hunts (`schedules.storm` and `aimed_storm`), with hypothesis
as their source of numbers. A property in one line::

    @given(raft_schedules(MY_RAFT))
    def test_my_raft_survives(schedule: Schedule) -> None:
        survives(schedule, MY_RAFT)
"""

import attrs
from hypothesis import HealthCheck, Phase, settings
from hypothesis import strategies as st

from kactors.testing.raft.adapters.load import implementation_of
from kactors.testing.raft.adapters.ours import OURS
from kactors.testing.raft.adapters.protocol import Testable
from kactors.testing.raft.checks.adapter_check import untested_sizes
from kactors.testing.raft.schedules.aimed_storm import aimed_storm_for
from kactors.testing.raft.schedules.schedule import Schedule
from kactors.testing.raft.schedules.storm import storm
from kactors.testing.raft.subject import EVERYTHING, Scope
from kactors.testing.raft.verdict import conclude

#: Hypothesis rejects slow draws, but here a draw is worth seconds of time.
_PATIENT = [HealthCheck.too_slow, HealthCheck.data_too_large, HealthCheck.large_base_example]

#: ``ci`` is for each commit, and ``deep`` for nightly runs; use them as decorators.
PROFILES: dict[str, settings] = {
    "quick": settings(
        max_examples=60, deadline=None, suppress_health_check=_PATIENT, database=None
    ),
    "ci": settings(max_examples=1000, deadline=None, suppress_health_check=_PATIENT, database=None),
    "deep": settings(
        max_examples=100_000,
        deadline=None,
        suppress_health_check=_PATIENT,
        phases=(Phase.explicit, Phase.reuse, Phase.generate, Phase.shrink),
    ),
}


@attrs.frozen
class _DrawnRng:
    """An `Rng` whose numbers hypothesis draws, and shrinks towards 0."""

    draw: st.DrawFn

    def below(self, bound: int) -> int:
        """Draw an integer in ``[0, bound)``."""
        return self.draw(st.integers(0, bound - 1)) if bound > 1 else 0


def raft_schedules(
    implementation: Testable = OURS, scope: Scope = EVERYTHING
) -> st.SearchStrategy[Schedule]:
    """Return a strategy for schedules, which shrink to few faults in a small cluster.

    Args:
        implementation: an adapter, a plain class, or a module that starts members.
        scope: the restrictions for the schedules, such as the cluster sizes.

    Raises:
        Inconclusive: the scope has a cluster size in which the implementation does not work.
    """
    tested = implementation_of(implementation)
    # This runs the implementation once, which must not happen while hypothesis draws.
    conclude(untested_sizes(tested, scope.members), accepted=scope.accepted)

    @st.composite
    def schedules(draw: st.DrawFn) -> Schedule:
        rng = _DrawnRng(draw)
        if rng.below(2) and not scope.specification:
            return scope.prepare(aimed_storm_for(rng, tested), tested)
        return scope.prepare(storm(rng, tested.capabilities), tested)

    return schedules()
