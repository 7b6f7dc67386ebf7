"""The failure of a pytest test as a replay file, which pytest itself runs again."""

import json
import os
import re
import subprocess
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from tempfile import mkdtemp
from typing import Any, Final, Self
from xml.etree import ElementTree as ET

import attrs

from kactors.console.git_ignore import make_ignored_folder
from kactors.console.redaction.files import replace_replay, replace_report
from kactors.console.terminal_text import shell_command
from kactors.errors import KactorsError
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, Evidence
from kactors.search.replay_file import Explanation, SavedFailure, SubjectSource
from kactors.search.subject import Subject, items_of

#: Set for a pytest whose files are temporary, so that the plugin does not mention them, and
#: writes its whole verdicts to JUnit XML.
TEMPORARY: Final = "KACTORS_TEMPORARY_REPLAYS"


class PytestFails(KactorsError):
    """The test cannot be run."""


@attrs.frozen
class Token:
    """The value of ``--kactors-replay`` for a test that searches by itself.

    Attributes:
        kept: the texts of the faults or the delays that happen.
        number: the place of the sweep among those of its test, from 1.
    """

    seed: int
    kept: tuple[str, ...] = ()
    number: int = 1

    def __str__(self) -> str:
        text = f"{self.seed}:{','.join(self.kept)}"
        return f"{self.number}/{text}" if self.number > 1 else text

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse the text that ``str`` returns.

        Raises:
            KactorsError: the text is malformed.
        """
        if (parts := re.fullmatch(r"(?:(\d+)/)?(\d+):(.*)", text)) is None:
            raise KactorsError(f"{text!r} names no run: copy it from the report of the failure")
        return cls(int(parts[2]), tuple(filter(None, parts[3].split(","))), int(parts[1] or 1))


@attrs.frozen
class PytestOutcome:
    """The result of one invocation of pytest.

    Attributes:
        signature, violation: the kind of the failure, and its text; None if the test has passed.
        output, page: the output of pytest, and the HTML report of a failure.
    """

    schedule: Any
    output: str
    signature: str | None = None
    violation: str | None = None
    page: str = ""
    coverage: Coverage = attrs.field(factory=Coverage)
    accepted_findings: tuple[Notice, ...] = ()


class _InPytest(Subject[Any, PytestOutcome]):
    """A test, each run of which is a new process of pytest."""

    parts = (items_of("kept"),)

    def __init__(self, test: str, scratch: Path, options: Sequence[str] = ()) -> None:
        self.name = test
        self._scratch = scratch
        self._options = options
        self._accepted: Sequence[str] = ()

    def accepting(self, schedule: Any, accepted: Sequence[str]) -> Any:
        """Let pytest accept these ids in all further runs."""
        self._accepted = accepted
        return schedule

    def draw(self, seed: int, number: int) -> Token:
        """Return the run of a seed."""
        return Token(seed + number)

    def run(self, schedule: Any) -> PytestOutcome:
        """Run the test, and read the replay file that the plugin writes if it fails.

        Raises:
            PytestFails: the test has neither passed nor failed as a run of kactors.
        """
        folder = Path(mkdtemp(dir=self._scratch))
        # Its own cache, so that the user's next `pytest --lf` is not affected.
        options = [*self._options, f"--kactors-replay={schedule}", f"--kactors-replays={folder}"]
        options += ["-o", f"cache_dir={folder / 'cache'}", f"--junitxml={folder / 'junit.xml'}"]
        options += [f"--kactors-accept={value}" for value in self._accepted]
        pytest = subprocess.run(  # noqa: S603 - the user's own test, without a shell
            [sys.executable, "-m", "pytest", "-q", self.name, *options],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
            check=False,
            env={**os.environ, TEMPORARY: "1"},
        )
        output = pytest.stdout.rstrip()
        verdicts = _verdicts_in(folder / "junit.xml")
        findings = [one for part in verdicts for one in part["notices"] if one["kind"] == "finding"]
        accepted = tuple(Notice.from_json(one) for one in findings if one["accepted"])
        outcome = PytestOutcome(schedule, output, accepted_findings=accepted)
        for file in folder.glob("*.json"):
            saved, page = SavedFailure.read(file), file.with_suffix(".html")
            assert saved is not None, "the plugin has written it"
            html = page.read_text(encoding="utf-8") if page.is_file() else ""
            signature, text = saved.fields["signature"], saved.fields["text"]
            if new := [Notice.from_json(one) for one in findings if not one["accepted"]]:
                text = new[0].reworded(text)
            return attrs.evolve(outcome, signature=signature, violation=text, page=html)
        if lack := "; ".join(filter(None, (verdict["inconclusive"] for verdict in verdicts))):
            coverage = Coverage(evidence=(Evidence("run-repeated", lack, observed=False),))
            return attrs.evolve(outcome, coverage=coverage)
        if pytest.returncode:
            raise PytestFails(f"pytest cannot run {self.name}:\n{output}")
        return outcome

    def signature(self, outcome: PytestOutcome) -> str | None:
        """Return the phase, the exception and the line of the failure."""
        return outcome.signature

    def finding(self, outcome: PytestOutcome) -> Notice:
        """Return the finding that pytest has reported, so that one id works in both."""
        if isinstance(outcome.violation, Notice):
            return outcome.violation
        return super().finding(outcome)


def _verdicts_in(junit: Path) -> list[dict[str, Any]]:
    """Return the JSON objects of the verdicts that the plugin has given."""
    if not junit.is_file():
        return []
    properties = ET.parse(junit).findall(".//property[@name='kactors_verdict']")  # noqa: S314 - our own pytest's
    return [json.loads(verdict.attrib["value"]) for verdict in properties]


@attrs.frozen
class TokenSource(SubjectSource):
    """A test that repeats the run of a `Token`.

    Attributes:
        test: its node ID, from the working directory.
        scratch: a directory for the files of its runs.
        timing, is_simulated: the options ``--kactors-timing`` and ``--kactors-simulate``.
    """

    kind = "test"

    test: str
    scratch: Path = Path()
    timing: str | None = attrs.field(default=None, kw_only=True)
    is_simulated: bool = attrs.field(default=False, kw_only=True)

    @property
    def options(self) -> tuple[str, ...]:
        """The options of pytest without which its runs are others."""
        options = ("--kactors-simulate",) if self.is_simulated else ()
        return (*options, f"--kactors-timing={self.timing}") if self.timing else options

    def job(self) -> tuple[Callable[..., Subject[Any, Any]], tuple[Any, ...]]:
        """Return the class of the subject, and its arguments."""
        return _InPytest, (self.test, self.scratch, self.options)

    def fields_of(self, schedule: Any) -> dict[str, Any]:
        """Return the test, the value of ``--kactors-replay``, and the options that are given."""
        options = {"timing": self.timing, "simulate": self.is_simulated}
        given = {name: value for name, value in options.items() if value}
        return {"test": self.test, "replay": str(schedule), **given}

    @classmethod
    def from_saved(cls, saved: SavedFailure, scratch: Path) -> tuple[Self, Any]:
        """Return the test, and the seed with its faults."""
        path, colons, name = (saved.other_subject or saved.fields["test"]).partition("::")
        file = Path(saved.locate(path))
        if not file.is_file():
            raise PytestFails(f"there is no file {path!r}: name the test with --subject FILE::TEST")
        test = f"./{file}" if str(file).startswith("-") else str(file)
        timing, is_simulated = saved.fields.get("timing"), bool(saved.fields.get("simulate"))
        source = cls(test + colons + name, scratch, timing=timing, is_simulated=is_simulated)
        return source, cls.schedule_of(saved)

    @staticmethod
    def schedule_of(saved: SavedFailure) -> Any:
        """Return the seed and the faults of a replay file."""
        return Token.parse(saved.fields["replay"])

    def explain(self, schedule: Any, outcome: PytestOutcome) -> Explanation:
        """Return the output of pytest."""
        del schedule
        return Explanation(outcome.output, outcome.page)


def save_files(folder: Path, test: str, replay: str, page: str) -> list[str]:
    """Write the files of a failure; return lines that name them, or say why they are missing.

    Args:
        replay, page: the contents of the replay file and of the HTML report; empty for none.
    """
    name = "".join(c if c.isalnum() or c in "-_." else "-" for c in test)[-150:]
    lines = []
    try:
        make_ignored_folder(folder)
        if page:
            replace_report(file := folder / f"{name}.html", page)
            lines.append(f"Report: {file}")
        if replay:
            replace_replay(file := folder / f"{name}.json", replay)
            lines.append(f"Replay: {shell_command('kactors', 'replay', file)}")
    except OSError as problem:
        reason = f"{problem.strerror}: {folder}"
        return [f"Report: not written, {reason}; name another directory with --kactors-replays"]
    return [] if TEMPORARY in os.environ else lines
