"""The failure of a test of the pytest plugin as a replay file, which pytest itself runs again."""

import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from tempfile import mkdtemp
from typing import Any, Final, Self

import attrs

from kactors.errors import KactorsError
from kactors.evidence.verdict import Coverage
from kactors.operators.scripted.schedule import Replay
from kactors.search import Subject, items_of
from kactors.search.replay_file import Explanation, SavedFailure, SubjectSource

#: Set for a pytest whose files are temporary, so that the plugin does not mention them.
TEMPORARY: Final = "KACTORS_TEMPORARY_REPLAYS"
#: Part of the plugin's error for a replay whose test has passed without some of its faults.
NEVER_STRUCK: Final = "faults never struck"


class PytestFails(KactorsError):
    """The test cannot be run."""


@attrs.frozen
class PytestOutcome:
    """The result of one invocation of pytest.

    Attributes:
        signature, violation: the kind of the failure, and its text; None if the test has passed.
        output, page: the output of pytest, and the HTML report of a failure.
    """

    schedule: Replay
    output: str
    signature: str | None = None
    violation: str | None = None
    page: str = ""
    coverage: Coverage = attrs.field(factory=Coverage)


class _InPytest(Subject[Replay, PytestOutcome]):
    """A test, each run of which is a new process of pytest."""

    parts = (items_of("kept"),)

    def __init__(self, test: str, scratch: Path) -> None:
        self.name = test
        self._scratch = scratch

    def draw(self, seed: int, number: int) -> Replay:
        """Return the run of a seed."""
        return Replay(seed + number)

    def run(self, schedule: Replay) -> PytestOutcome:
        """Run the test, and read the replay file that the plugin writes if it fails.

        Raises:
            PytestFails: the test has neither passed nor failed as a run of kactors.
        """
        folder = Path(mkdtemp(dir=self._scratch))
        # Its own cache, so that the user's next `pytest --lf` is not affected.
        options = [f"--kactors-replay={schedule}", f"--kactors-replays={folder}"]
        options += ["-o", f"cache_dir={folder / 'cache'}"]
        pytest = subprocess.run(  # noqa: S603 - the user's own test, without a shell
            [sys.executable, "-m", "pytest", "-q", self.name, *options],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            text=True, errors="replace", check=False, env={**os.environ, TEMPORARY: "1"},
        )  # fmt: skip
        output = pytest.stdout.rstrip()
        for file in folder.glob("*.json"):
            saved, page = SavedFailure.read(file), file.with_suffix(".html")
            assert saved is not None, "the plugin has written it"
            html = page.read_text(encoding="utf-8") if page.is_file() else ""
            return PytestOutcome(
                schedule, output, saved.fields["signature"], saved.fields["text"], html
            )
        if NEVER_STRUCK in output:
            return PytestOutcome(schedule, output, coverage=Coverage(idle=f"some {NEVER_STRUCK}"))
        if pytest.returncode:
            raise PytestFails(f"pytest cannot run {self.name}:\n{output}")
        return PytestOutcome(schedule, output)

    def signature(self, outcome: PytestOutcome) -> str | None:
        """Return the phase, the exception and the line of the failure."""
        return outcome.signature


@attrs.frozen
class PytestSource(SubjectSource):
    """A test that is marked ``kactors``.

    Attributes:
        test: its node ID, from the working directory.
        scratch: a directory for the files of its runs.
    """

    kind = "pytest"

    test: str
    scratch: Path = Path()

    def job(self) -> tuple[Callable[..., Subject[Any, Any]], tuple[Any, ...]]:
        """Return the class of the subject, and its arguments."""
        return _InPytest, (self.test, self.scratch)

    def fields_of(self, schedule: Replay) -> dict[str, Any]:
        """Return the test, and the value of ``--kactors-replay``."""
        timing = "ideal" if schedule.is_ideal else "varied"
        return {"test": self.test, "replay": str(schedule), "timing": timing}

    @classmethod
    def from_saved(cls, saved: SavedFailure, scratch: Path) -> tuple[Self, Replay]:
        """Return the test, and the seed with its faults."""
        path, colons, name = (saved.other_subject or saved.fields["test"]).partition("::")
        file = Path(saved.locate(path))
        if not file.is_file():
            raise PytestFails(f"there is no file {path!r}: name the test with --subject FILE::TEST")
        test = f"./{file}" if str(file).startswith("-") else str(file)
        replay = Replay.parse(saved.fields["replay"])
        if (timing := saved.fields.get("timing", "ideal")) not in {"ideal", "varied"}:
            raise PytestFails(f"a test cannot have the timing {timing!r}: use ideal or varied")
        replay = attrs.evolve(replay, kept=replay.kept or (), is_ideal=timing == "ideal")
        return cls(test + colons + name, scratch), replay

    def explain(self, schedule: Replay, outcome: PytestOutcome) -> Explanation:
        """Return the output of pytest."""
        del schedule
        return Explanation(outcome.output, outcome.page)
