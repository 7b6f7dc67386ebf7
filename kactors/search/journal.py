"""The journal of a campaign: a file with finished runs, from which it can be resumed.

Each line is the JSON object of one result, with a digest of what it depends on, such as the text of
a scenario's file: after a change of that its runs are made anew.
"""

import json
from collections.abc import Iterator
from hashlib import sha256
from pathlib import Path
from typing import Any, Final, Generic, TypeVar

import attrs
import cattrs
from cattrs.errors import BaseValidationError

from kactors.errors import KactorsError
from kactors.safe_output import append_line
from kactors.search.job_files import yaml_files_of

T = TypeVar("T")

_Key = tuple[str, int]
#: The prefix of each line.
_BEGIN: Final = '{"of": "'
_REMEDY: Final = "give --resume a file that it has written, or the name of a new one"


class JournalError(KactorsError):
    """A file is not a journal; it is left unchanged."""


class Journal(Generic[T]):
    """Finished runs, by the arguments of their group and their number.

    Args:
        path: the path of the journal, which is created if necessary.
        kind: the class of the results, whose fields are plain values.
        options: further options of the runs; entries with other options are ignored.

    Attributes:
        writable: False after a run could not be written: the caller is not to add further ones.

    Raises:
        JournalError: the file exists, but is not a journal; it is not changed.
    """

    def __init__(self, path: Path, kind: type[T], options: str = "") -> None:
        self.writable = True
        self.path = path
        self._kind = kind
        self._options = options
        self._digests: dict[tuple[Any, ...], str] = {}
        self.runs: dict[_Key, T] = dict(self._parse_records(self._read_text()))

    def find(self, arguments: tuple[Any, ...], number: int) -> T | None:
        """Return a result, if it is finished.

        Args:
            arguments: the arguments of the group of runs; a Python file is identified by its text.
            number: the seed, or the place in a series.
        """
        return self.runs.get((self._digest_of(arguments), number))

    def add(self, arguments: tuple[Any, ...], number: int, result: T) -> None:
        """Append a result; it is in the file when this returns.

        Raises:
            OSError: the file cannot be written.
        """
        key = self._digest_of(arguments)
        self.runs[key, number] = result
        self.writable = False
        # What does not count for equality, such as a page, is not needed again.
        values = attrs.asdict(
            result,  # type: ignore[arg-type]  # its class is one of attrs
            filter=lambda field, _value: bool(field.eq),
        )
        line = json.dumps({"of": key, "number": number, **values})
        append_line(self.path, line, private=bool(values.get("source")))  # that of a replay file
        self.writable = True

    def _digest_of(self, arguments: tuple[Any, ...]) -> str:
        digest = self._digests.get(arguments)
        if digest is None:
            text = _content_of(arguments) + self._options.encode()
            digest = self._digests[arguments] = sha256(text).hexdigest()[:24]
        return digest

    def _read_text(self) -> str:
        if not self.path.exists():
            return ""
        try:
            return self.path.read_bytes().decode("utf-8-sig")
        except OSError as problem:
            raise JournalError(f"{self.path}: {problem.strerror}: {_REMEDY}") from problem
        except UnicodeDecodeError as problem:
            raise JournalError(
                f"{self.path}: this is not a journal of runs: {_REMEDY}"
            ) from problem

    def _parse_records(self, text: str) -> Iterator[tuple[_Key, T]]:
        for number, line in enumerate(text.split("\n"), 1):
            if not line.strip():
                continue
            try:
                record = json.loads(line)
                key = record.pop("of"), record.pop("number", record.get("seed"))
                result = cattrs.structure(record, self._kind)
            except (
                AttributeError,
                BaseValidationError,
                KeyError,
                TypeError,
                ValueError,
            ) as problem:
                begin = line[: len(_BEGIN)]
                if isinstance(problem, json.JSONDecodeError) and _BEGIN.startswith(begin):
                    continue  # the command was killed while it wrote this line
                message = f"this line is not a valid journal entry: {_REMEDY}"
                raise JournalError(f"{self.path}:{number}: {message}") from problem
            yield key, result


def _content_of(argument: object) -> bytes:
    """Return the inputs of a run: the contents of files, and the repr of other arguments."""
    if isinstance(argument, tuple):
        return b"".join(map(_content_of, argument))
    if isinstance(argument, str) and argument.endswith(".py"):
        return Path(argument).read_bytes()
    if isinstance(argument, str) and (files := yaml_files_of(argument)):
        return b"".join((argument.encode(), *(file.read_bytes() for file in files)))
    return str(getattr(argument, "__qualname__", repr(argument))).encode()
