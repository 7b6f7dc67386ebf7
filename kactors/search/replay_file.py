"""Replay files of subjects: a failing schedule as JSON, with the origin of the subject.

A file is one object. It has the fields of `source_text`, and those that the `SubjectSource` of its
``subject`` adds. Scenarios have replay files of their own, which are scenarios again.
"""

import json
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from html import escape
from pathlib import Path
from typing import Any, ClassVar, Final, Self

import attrs

from kactors.console.html_page import html_page
from kactors.console.safe_output import printable
from kactors.errors import KactorsError
from kactors.search.subject import Subject, violation_text

VERSION: Final = 1
#: The fields of the first replay files of stores, which do not name their subject.
_OF_A_STORE: Final = frozenset(("seed", "clients", "faults"))


class BrokenReplayFile(KactorsError):
    """A replay file is malformed, or its subject cannot be found."""


@attrs.frozen
class SavedFailure:
    """The contents of a replay file.

    Attributes:
        other_subject: the subject that the user has named instead of the saved one, or empty.
    """

    path: Path
    fields: Mapping[str, Any]
    other_subject: str = ""

    @classmethod
    def read(cls, path: Path) -> Self | None:
        """Return the failure in a file; None if it has something else, such as a scenario."""
        try:
            fields = json.loads(path.read_bytes())
        except (OSError, ValueError, RecursionError):
            return None
        if not isinstance(fields, dict) or "apiVersion" in fields:
            return None
        return cls(path, fields) if "subject" in fields or set(fields) >= _OF_A_STORE else None

    @property
    def kind(self) -> str:
        """The `SubjectSource.kind` of its subject."""
        return str(self.fields.get("subject", "store"))

    @property
    def directory(self) -> Path:
        """The working directory of the search."""
        return Path(self.fields.get("directory", ""))

    def locate(self, name: str) -> str:
        """Return a path of the file as seen from here, or else from the directory of the search.

        So a file replays both in another checkout of a project and from another directory.
        """
        there = self.directory / name
        return str(there) if not Path(name).exists() and there.exists() else name


@attrs.frozen
class Explanation:
    """The description of a run for its user.

    Attributes:
        page: an HTML report; empty if the subject has none of its own.
        logs: the output of each member.
    """

    text: str
    page: str = ""
    logs: Mapping[str, str] = attrs.field(factory=dict)

    def as_html(self) -> str:
        """Return the subject's own page, or else one with the text and the logs."""
        if self.page:
            return self.page
        sections = {"The run": self.text} | {
            f"Log of {name}": log for name, log in self.logs.items()
        }
        body = "".join(
            f"<h2>{escape(heading)}</h2>\n<pre>{escape(printable(text))}</pre>\n"
            for heading, text in sections.items()
        )
        return html_page(self.text.partition("\n")[0], body)


class SubjectSource(ABC):
    """The origin of a subject, from which workers and later commands create it again.

    Attributes:
        kind: the field ``subject`` of its replay files.
        shrinking_runs: the most runs with which a hunt shrinks a failure; None for no limit.
    """

    kind: ClassVar[str]
    shrinking_runs: ClassVar[int | None] = None

    @abstractmethod
    def job(self) -> tuple[Callable[..., Subject[Any, Any]], tuple[Any, ...]]:
        """Return an importable function that creates the subject, and its arguments."""

    @abstractmethod
    def fields_of(self, schedule: Any) -> dict[str, Any]:
        """Return the fields of a replay file that name the subject and hold a schedule.

        Raises:
            TypeError: the schedule cannot be written as JSON.
        """

    @classmethod
    @abstractmethod
    def from_saved(cls, saved: SavedFailure, scratch: Path) -> tuple[Self, Any]:
        """Return the source and the schedule of a replay file; runs may write to ``scratch``."""

    def subject(self) -> Subject[Any, Any]:
        """Create the subject."""
        make, arguments = self.job()
        return make(*arguments)

    def modules(self) -> tuple[str, ...]:
        """Return the modules that are imported once for all workers."""
        return ()

    def explain(self, schedule: Any, outcome: Any) -> Explanation:
        """Return the description of a schedule's run."""
        return Explanation(f"{violation_text(outcome.violation or 'No violation.')}\n{schedule}")


def source_text(source: SubjectSource, schedule: Any, signature: str, text: str) -> str:
    """Return the text of a replay file.

    Raises:
        TypeError: the schedule cannot be written as JSON.
    """
    fields = {"subject": source.kind, "version": VERSION, "signature": signature, "text": text}
    fields |= {"directory": str(Path.cwd()), **source.fields_of(schedule)}
    return json.dumps(fields, indent=2) + "\n"


def open_saved(
    saved: SavedFailure, source_class: type[SubjectSource], scratch: Path
) -> tuple[SubjectSource, Any]:
    """Return the source and the schedule of a replay file.

    Raises:
        BrokenReplayFile: the file is malformed, or its subject cannot be found.
    """
    if (version := saved.fields.get("version", VERSION)) != VERSION:
        raise BrokenReplayFile(
            f"{saved.path} has the format version {version!r}: replay it with a newer kactors"
        )
    try:
        source, schedule = source_class.from_saved(saved, scratch)
        hash(schedule)  # which a list in the place of a number would fail only when it is shrunk
    except KactorsError as problem:
        raise BrokenReplayFile(f"{saved.path}: {problem}") from problem
    except Exception as problem:  # the file may have any value in any field
        reason = f"it lacks {problem}" if isinstance(problem, KeyError) else str(problem)
        raise BrokenReplayFile(f"{saved.path} is not a valid replay file: {reason}") from problem
    return source, schedule


def relative_to_here(path: Path | str) -> str:
    """Return a path below the working directory as a relative one; see `SavedFailure.locate`."""
    absolute = Path(path).absolute()
    return str(absolute.relative_to(Path.cwd()) if absolute.is_relative_to(Path.cwd()) else path)
