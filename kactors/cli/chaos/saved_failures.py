"""The part of ``kactors replay`` and ``kactors shrink`` for subjects that are not scenarios."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from pkgutil import resolve_name
from tempfile import TemporaryDirectory
from typing import IO, Any, Final

import attrs
import click

from kactors.cli.common.output import echo
from kactors.cli.common.scenarios import BROKEN
from kactors.cli.common.searching import search_errors
from kactors.cli.common.shared_options import refuse_given
from kactors.cli.protocols.raft import fix_hash_seed
from kactors.console.safe_output import write_text
from kactors.console.terminal_text import printable
from kactors.errors import KactorsError
from kactors.search.replay_file import (
    BrokenReplayFile,
    Explanation,
    SavedFailure,
    SubjectSource,
    open_saved,
)
lazy from kactors.testing.raft.report.failure_text import read_failure_text

#: The field ``subject`` of a replay file -> the class that opens it, which is imported on use.
SOURCES: Final[Mapping[str, str]] = {
    "raft": "kactors.testing.raft.source:RaftSource",
    "store": "kactors.testing.stores.source:StoreSource",
    "maelstrom": "kactors.testing.maelstrom.source:MaelstromSource",
    "mutant": "kactors.testing.mutants.source:MutantSource",
    "pytest": "kactors.operators.scripted.source:PytestSource",
    "test": "kactors.search.pytest_runs:TokenSource",
    "python": "kactors.search.python_source:PythonSource",
}

subject_option: Final = click.option(
    "--subject",
    metavar="NAME",
    default="",
    help="Use this Raft implementation, store, Maelstrom program, test or Subject instead of the "
    "one in the file, for instance a fixed version.",
)


def is_raft_text(path: Path) -> bool:
    """Return whether a file is the text that ``raft hunt`` writes beside a diagram."""
    return path.name.startswith("raft-failure-") and path.suffix == ".txt" and path.is_file()


def saved_failure_in(path: Path, subject: str) -> SavedFailure | None:
    """Return the failure in a file; None if the file is a scenario, or does not exist."""
    saved = SavedFailure.read(path)
    if is_raft_text(path):
        try:
            saved = read_failure_text(path)
        except BrokenReplayFile as problem:
            raise click.UsageError(printable(str(problem))) from None
    if saved is None:
        refuse_given(["subject"], "cannot be used with a scenario or a token")
        return None
    if saved.kind == "raft":
        fix_hash_seed(subject or str(saved.fields.get("implementation", "")))
    return attrs.evolve(saved, other_subject=subject)


@contextmanager
def opened(saved: SavedFailure) -> Iterator[tuple[SubjectSource, Any]]:
    """Yield the source and the schedule of a failure; a problem of the subject ends the command."""
    try:
        if saved.kind not in SOURCES:
            raise BrokenReplayFile(
                f"{saved.path} has the subject {saved.kind!r}, and this version of kactors knows "
                f"only {', '.join(SOURCES)}"
            )
        with search_errors(), TemporaryDirectory(prefix="kactors-") as scratch:
            yield open_saved(saved, resolve_name(SOURCES[saved.kind]), Path(scratch))
    except KactorsError as problem:
        echo(f"Error: {problem}", err=True)
        raise click.exceptions.Exit(BROKEN) from None


def write_explanation(explanation: Explanation, report: IO[str] | None) -> None:
    """Write the HTML report of a run, if it was requested."""
    if report is not None:
        write_text(explanation.as_html(), report)
