"""Writes and reads replay files, from which ``kactors replay`` repeats a failure of a search.

A search tests a *subject*, such as a Raft implementation or a data store, by running many
*schedules*. A schedule holds the settings, the faults and the seed of one run, and so repeats that
run exactly. A replay file therefore needs two things: the failing schedule, and a way to create the
subject again in a later process. Each kind of subject has a `SubjectSource` that provides both.

The file is one JSON object. `source_text` writes these fields, and the source adds its own:

* ``subject``: the kind of the subject, which selects the class of its source;
* ``version``: the version of the format;
* ``signature``: the text by which a replay recognizes that it has failed in the same way;
* ``text``: the message of the failure, which is redacted like the signature;
* ``directory``: the working directory of the search, for the relative paths in the file.

To replay a file, a command parses it with `SavedFailure.read`, picks the class for its kind, and
calls `open_saved`. It runs the schedule, and shows the source's `Explanation` of the run.

Failures of Kubernetes scenarios do not use this format. They are saved as scenario files.
"""

import json
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from html import escape
from pathlib import Path
from typing import Any, ClassVar, Final, Self

import attrs

from kactors.console.html_page import html_page
from kactors.console.redaction.known import redact
from kactors.console.terminal_text import printable
from kactors.errors import KactorsError
from kactors.search.subject import Subject, violation_text

#: The version of the format. A file without the field has this version, too.
VERSION: Final = 1
#: Early releases wrote the replay files of data stores without ``subject``. These fields identify
#: such a file.
_OLD_STORE_FIELDS: Final = frozenset(("seed", "clients", "faults"))


class BrokenReplayFile(KactorsError):
    """A replay file is malformed, or its subject cannot be found."""


@attrs.frozen
class SavedFailure:
    """The contents of a replay file.

    Attributes:
        path: the place of the file.
        fields: its JSON object, which is not validated yet.
        other_subject: a subject that the user has named on the command line, to run the schedule
            with it instead of the saved one; empty if there is none.
    """

    path: Path
    fields: Mapping[str, Any]
    other_subject: str = ""

    @classmethod
    def read(cls, path: Path) -> Self | None:
        """Return the failure in a file; None if it has something else, such as a scenario."""
        try:
            fields = json.loads(path.read_bytes())
        except OSError, ValueError, RecursionError:
            return None
        if not isinstance(fields, dict) or "apiVersion" in fields:  # a scenario or a manifest
            return None
        if "subject" in fields or set(fields) >= _OLD_STORE_FIELDS:
            return cls(path, fields)
        return None

    @property
    def kind(self) -> str:
        """The `SubjectSource.kind` of its subject."""
        return str(self.fields.get("subject", "store"))

    @property
    def directory(self) -> Path:
        """The working directory of the search."""
        return Path(self.fields.get("directory", ""))

    def locate(self, name: str) -> str:
        """Resolve a path that the replay file mentions, such as that of the user's code.

        The present working directory comes first, so that a file replays in another checkout of the
        project. That of the search comes second, so that it also replays from another directory. If
        neither has the path, it is returned unchanged.
        """
        in_search_directory = self.directory / name
        if not Path(name).exists() and in_search_directory.exists():
            return str(in_search_directory)
        return name


@attrs.frozen
class Explanation:
    """The description of a run for its user.

    Attributes:
        text: the description for the terminal; its first line serves as a title.
        page: an HTML report; empty if the subject has none of its own.
        logs: the output of each process under test, such as a member of a store, by its name.
    """

    text: str
    page: str = ""
    logs: Mapping[str, str] = attrs.field(factory=dict)

    def as_html(self) -> str:
        """Return the subject's own page, or else one with the text and the logs."""
        if self.page:
            return self.page
        sections = {"The run": self.text}
        for name, log in self.logs.items():
            sections[f"Log of {name}"] = log
        body = "".join(
            f"<h2>{escape(heading)}</h2>\n<pre>{escape(printable(text))}</pre>\n"
            for heading, text in sections.items()
        )
        return html_page(self.text.partition("\n")[0], body)


class SubjectSource(ABC):
    """A recipe for a subject, such as the path of the user's file and the options.

    A subject may hold the user's code, which cannot be saved or sent to another process. So worker
    processes and later commands create it again from its source.

    Attributes:
        kind: the field ``subject`` of its replay files.
        shrinking_runs: the maximum number of runs that a search spends on making a failing schedule
            smaller; None for no limit.
    """

    kind: ClassVar[str]
    shrinking_runs: ClassVar[int | None] = None

    @abstractmethod
    def job(self) -> tuple[Callable[..., Subject[Any, Any]], tuple[Any, ...]]:
        """Return a function that creates the subject, and its arguments.

        Both are sent to worker processes, so they must support pickling.
        """

    @abstractmethod
    def fields_of(self, schedule: Any) -> dict[str, Any]:
        """Return the fields of a replay file that name the subject and hold a schedule.

        Raises:
            TypeError: the schedule cannot be written as JSON.
        """

    @classmethod
    @abstractmethod
    def from_saved(cls, saved: SavedFailure, scratch: Path) -> tuple[Self, Any]:
        """Return the source and the schedule of a replay file; the reverse of `fields_of`.

        Args:
            scratch: a temporary folder for the files that the runs write.
        """

    def subject(self) -> Subject[Any, Any]:
        """Create the subject."""
        make, arguments = self.job()
        return make(*arguments)

    def modules(self) -> tuple[str, ...]:
        """Return the names of modules to import before the workers start, to save them the time."""
        return ()

    def explain(self, schedule: Any, outcome: Any) -> Explanation:
        """Return the description of a schedule's run."""
        return Explanation(f"{violation_text(outcome.violation or 'No violation.')}\n{schedule}")


def source_text(source: SubjectSource, schedule: Any, signature: str, text: str) -> str:
    """Return the JSON text of a replay file.

    Args:
        signature: identifies the failure, so that a replay can tell whether it is the same.
        text: the message of the failure.

    Raises:
        TypeError: the schedule cannot be written as JSON.
    """
    fields: dict[str, Any] = {"subject": source.kind, "version": VERSION}
    fields |= {"signature": redact(signature), "text": redact(text)}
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
        # Schedules must be hashable. A malformed file, with a list in the place of a number, is
        # thus reported here, and not later when shrinking puts the schedule into a set.
        hash(schedule)
    except KactorsError as problem:
        raise BrokenReplayFile(f"{saved.path}: {problem}") from problem
    except Exception as problem:  # the file may have any value in any field
        reason = f"it lacks {problem}" if isinstance(problem, KeyError) else str(problem)
        raise BrokenReplayFile(f"{saved.path} is not a valid replay file: {reason}") from problem
    return source, schedule


def relative_to_here(path: Path | str) -> str:
    """Return a path below the working directory as a relative one; see `SavedFailure.locate`."""
    absolute = Path(path).absolute()
    if absolute.is_relative_to(Path.cwd()):
        return str(absolute.relative_to(Path.cwd()))
    return str(path)
