"""Files of failures, written as soon as each is found: a replay file, and a page about the run."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

import attrs

from kactors.console.git_ignore import make_ignored_folder
from kactors.console.redaction.files import replace_replay, replace_report
from kactors.console.redaction.known import redact
from kactors.console.safe_output import PRIVATE, note_private, replace_file, report_unwritten
from kactors.evidence.notice import short_digest
from kactors.interpreter import classes
from kactors.search.job_files import suffix_for
lazy from kactors.search.run_summary import Run

_LONGEST: Final = 60
_REPLAY_SUFFIXES: Final = (".json", ".py", ".yaml")


def file_name(scenario: str, seed: int | str, signature: str) -> str:
    """Return the name of a failure's files, without a suffix."""
    slug = slug_of(redact(signature).lower())
    if len(slug) > _LONGEST:  # a signature names the checker first, and the symptom last
        first_words = slug[: _LONGEST // 2 + 1].rsplit("_", 1)[0]
        last_words = slug[-_LONGEST // 2 - 1 :].split("_", 1)[-1]
        slug = f"{first_words}_{last_words}_{short_digest(signature)}"
    return f"{slug_of(scenario)}_{seed}_{slug}"


def slug_of(text: str) -> str:
    """Return a text as a part of a file name."""
    return re.sub(r"\W+", "_", text).strip("_")


@classes.define
class FailureFiles:
    """The directory for the files of failures.

    If it cannot be written to, an error says so once, and the search goes on without the files.

    Attributes:
        folder: the folder for the files, which is created if necessary.
        found: for each scenario and cause, the seed of the run that was written and its replay
            file; None if it could not be written.
    """

    folder: Path
    found: dict[tuple[str, str], tuple[int, Path | None]] = attrs.field(factory=dict)
    #: The cause that has taken each name; a run may have several with one signature.
    _owners: dict[str, str] = attrs.field(factory=dict)
    _reported: bool = False
    _noted: bool = False
    _parent: FailureFiles | None = None

    def subfolder(self, name: str) -> FailureFiles:
        """Return the files of a folder within this one."""
        return FailureFiles(self.folder / name, parent=self)

    def add(self, run: Run) -> bool:
        """Write the files of a new kind of failure; return False if it is known."""
        if not run.signature or run.cause in self.found:
            return False
        self.write(run)
        return True

    def keep(self, run: Run) -> Path | None:
        """Replace the files of an equal failure by those of this run; return the replay file."""
        known = self.found.get(run.cause)
        if known is None:
            return self.write(run)
        seed, path = known
        if seed == run.seed:
            return path
        if (new := self.write(run)) is None:
            self.found[run.cause] = known
            return path
        if path is not None:
            for old in (path, path.with_suffix(".html")):
                old.unlink(missing_ok=True)
        return new

    def write(self, run: Run) -> Path | None:
        """Write the replay file and the report of a failure; see `write_source`."""
        return self.write_source(
            run.scenario, run.seed, run.signature, run.source, run.page, cause=run.finding.id
        )

    def write_source(
        self,
        scenario: str,
        seed: int,
        signature: str,
        source: str,
        page: str = "",
        *,
        cause: str = "",
    ) -> Path | None:
        """Write a replay file and an optional report, replacing earlier ones of the same run.

        Return the replay file; None if it cannot be written.

        Args:
            cause: the id of the finding, if the signature does not identify it.
        """
        cause, name = cause or signature, file_name(scenario, seed, signature)
        if self._owners.setdefault(name, cause) != cause:
            name += f"_{short_digest(cause)}"
        path = self.write_text(name + suffix_for(source), source, private=True)
        if path is not None and page:
            self.write_text(path.with_suffix(".html").name, page)
        self.found[scenario, cause] = (seed, path)
        return path

    def write_text(self, name: str, text: str, *, private: bool = False) -> Path | None:
        """Write a file to the directory; return its path, or None if that fails.

        Args:
            private: whether the text may contain manifests, and so Secrets.
        """
        path = self.folder / name
        try:
            self._make_folder()
            if private:
                replace_file(path, text, PRIVATE)
            elif path.suffix in _REPLAY_SUFFIXES:
                replace_replay(path, text)
            else:
                replace_report(path, text)
        except OSError as problem:
            if not self._reported:
                report_unwritten(path, problem)
            self._reported = True
            return None
        if private and not self._noted:
            note_private(f"the replay files in {self.folder}")
            self._noted = True
        return path

    def _make_folder(self) -> None:
        if self._parent is not None:
            self._parent._make_folder()
        make_ignored_folder(self.folder)
