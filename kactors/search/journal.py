"""The journal of a campaign: a file with finished runs, from which it can be resumed.

Each line is the JSON object of one result. Its field ``of`` is a digest of the run's arguments and
options, and ``state`` one of the files that it has read; see `kactors.search.inputs`. The first
line with each state lists these files as ``inputs``. A run is made anew if one of them has changed.
"""

import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from hashlib import sha256
from pathlib import Path
from typing import Any, Final

import attrs
import cattrs
from cattrs.errors import BaseValidationError

from kactors.console.plain_text import listed
from kactors.console.redaction.documents import redact_data
from kactors.console.safe_output import append_line, reports_unwritten
from kactors.errors import KactorsError
from kactors.evidence.notice import Notice
from kactors.search.inputs import COMMAND, Digests
from kactors.system.decoding import decode_text

_Key = tuple[str, int]
#: The prefix of each line.
_BEGIN: Final = '{"of": "'
#: The first line of the files that ``perturb`` wrote in 0.2.0, whose runs do not name their inputs.
_OLD_HEADER: Final = '{"format": "kactors perturb 1", '
_REMEDY: Final = "give --resume a file that it has written, or the name of a new one"


class JournalError(KactorsError):
    """A file is not a journal; it is left unchanged."""


class Journal[T]:
    """Finished runs, by the arguments of their group and their number.

    Args:
        path: the path of the journal, which is created if necessary.
        kind: the class of the results, whose fields are plain values.
        options: further options of the runs; entries with other options are ignored.
        say: is told once that runs are skipped, and once why others are made again.

    Raises:
        JournalError: the file exists, but is not a journal; it is not changed.
    """

    def __init__(
        self, path: Path, kind: type[T], options: str, say: Callable[[str], object]
    ) -> None:
        self.path = path
        self._kind = kind
        self._options = options
        self._say = say
        self._said: set[str] = set()
        self._is_writable = True
        self._digests = Digests(path)
        self._states: dict[str, dict[str, str]] = {}
        self._changes: dict[str, list[str]] = {}
        self._runs: dict[_Key, dict[str, T]] = {}
        for key, state, result in self._parse_records(self._read_text()):
            self._runs.setdefault(key, {})[state] = result

    def find(self, arguments: tuple[Any, ...], number: int) -> T | None:
        """Return a result, if it is finished and none of its inputs has changed.

        Args:
            arguments: the arguments of the group of runs.
            number: the seed, or the place in a series.
        """
        changes: list[str] = []
        for state, result in self._runs.get((self._key_of(arguments), number), {}).items():
            if state not in self._changes:
                self._changes[state] = self._compare(self._states[state])
            if not (changes := self._changes[state]):
                commands = [name[1:] for name in self._states[state] if name[0] == COMMAND]
                unseen = ""
                if commands:
                    unseen = (
                        f", nor further files and variables that {listed(commands, 3)} may read"
                    )
                self._note(
                    "are skipped if their inputs and options are unchanged. kactors cannot see a "
                    f"new file that only an import or a program looks for{unseen}"
                )
                return result
        if changes:
            self._note(f"are made again, because of a change in {listed(changes, 3)}")
        return None

    def _compare(self, inputs: dict[str, str]) -> list[str]:
        """Return the names of the inputs that have changed."""
        return [
            name[1:] for name, old in inputs.items() if not old or old != self._digests.of(name)
        ]

    def _note(self, text: str) -> None:
        if text not in self._said:
            self._said.add(text)
            self._say(f"Note: runs in {self.path} {text}.")

    def add(
        self,
        arguments: tuple[Any, ...],
        number: int,
        result: T,
        inputs: Iterable[str],
        *,
        private: bool = False,
    ) -> None:
        """Append a result; if the file cannot be written, warn once.

        Args:
            inputs: the names of what the run has read.
            private: whether the result may contain Secrets, as the source of a replay file does.
        """
        digests = self._digests.of_all(inputs)
        state = _digest_of(digests)
        values = _plain(result)
        is_private = private or bool(values.get("source"))
        values = values if is_private else redact_data(values)
        record = {"of": self._key_of(arguments), "number": number, **values, "state": state}
        if state not in self._states:
            record["inputs"] = self._states[state] = digests
        if self._is_writable:
            self._is_writable = False
            with reports_unwritten(self.path):
                append_line(self.path, json.dumps(record), private=is_private)
                self._is_writable = True

    def _key_of(self, arguments: tuple[Any, ...]) -> str:
        return _digest_of((_text_of(arguments), self._options))

    def _read_text(self) -> str:
        if not self.path.exists():
            return ""
        try:
            data = self.path.read_bytes()
        except OSError as problem:
            raise JournalError(f"{self.path}: {problem.strerror}: {_REMEDY}") from problem
        text = decode_text(data, lenient=True)
        if not data.endswith(text.encode()):  # further runs are appended in UTF-8
            raise JournalError(f"{self.path}: this is not a journal of runs: {_REMEDY}")
        return text

    def _parse_records(self, text: str) -> Iterator[tuple[_Key, str, T]]:
        is_old = text.startswith(_OLD_HEADER)
        converter = cattrs.Converter()
        converter.register_structure_hook(float, lambda value, _: +value)  # a count stays an int
        converter.register_structure_hook(str, _parse_text)
        for number, line in enumerate(text.split("\n"), 1):
            if not line.strip() or (is_old and not line.startswith(_BEGIN)):
                continue
            try:
                record = json.loads(line)
                key = record.pop("of"), record.pop("number", record.get("seed"))
                state = str(record.pop("state", ""))
                if "inputs" in record:
                    self._states[state] = {**record.pop("inputs")}
                result = converter.structure(record, self._kind)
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
            if state in self._states:
                yield key, state, result
        if text.strip() and not self._states:
            self._note("are made again, because the file does not say what they have read")


def _plain(value: Any) -> Any:
    """Return a result for JSON; a field such as a page is not needed again."""
    if isinstance(value, Notice):
        return value.as_json()
    if attrs.has(type(value)):
        value = attrs.asdict(value, recurse=False, filter=lambda field, _value: bool(field.eq))
    if isinstance(value, Mapping):
        return {key: _plain(item) for key, item in value.items()}
    if isinstance(value, Iterable) and not isinstance(value, str):
        return [_plain(item) for item in value]
    return value


def _parse_text(value: object, _kind: type) -> str:
    return Notice.from_json(value) if isinstance(value, dict) else str(value)


def _text_of(argument: object) -> object:
    """Return an argument with names in the place of functions, whose repr has an address."""
    if isinstance(argument, tuple):
        return tuple(map(_text_of, argument))
    return getattr(argument, "__qualname__", argument)


def _digest_of(value: object) -> str:
    return sha256(ascii(value).encode()).hexdigest()[:24]
