"""The replay files of tests that are marked ``kactors``."""

from typing import Any

import attrs

from kactors.operators.scripted.schedule import Replay
from kactors.search.pytest_runs import PytestFails, TokenSource
from kactors.search.replay_file import SavedFailure


class PytestSource(TokenSource):
    """A test that is marked ``kactors``, whose schedule is a `Replay`."""

    kind = "pytest"

    def fields_of(self, schedule: Replay) -> dict[str, Any]:
        """Return the test, the value of ``--kactors-replay``, and the timing."""
        return super().fields_of(schedule) | {"timing": "ideal" if schedule.is_ideal else "varied"}

    @staticmethod
    def schedule_of(saved: SavedFailure) -> Replay:
        """Return the seed and the faults of a replay file."""
        replay = Replay.parse(saved.fields["replay"])
        if (timing := saved.fields.get("timing", "ideal")) not in {"ideal", "varied"}:
            raise PytestFails(f"a test cannot have the timing {timing!r}: use ideal or varied")
        return attrs.evolve(replay, kept=replay.kept or (), is_ideal=timing == "ideal")
