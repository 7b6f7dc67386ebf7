"""The options that every search has, defined once for the commands and the pytest plugin.

They are not part of `kactors.search`, because every run of pytest imports this module, and should
not wait for the engine.
"""

from collections.abc import Callable
from contextvars import ContextVar
from pathlib import Path
from typing import Any, Final, NamedTuple

from kactors.console.durations import DURATION_EXAMPLES, parse_seconds
from kactors.system.decoding import decode_text

RUNNING_TEST: Final[ContextVar[Callable[[], Any]]] = ContextVar("RUNNING_TEST")
"""Returns the `kactors.testing.sweeps.caller.Caller` of the pytest test that is running."""
SETTINGS: Final = "kactors_settings"
"""The attribute in which a test that is decorated with ``simulate`` has its arguments."""


class SearchOption(NamedTuple):
    """The name, meaning and syntax of an option.

    Attributes:
        name: the name after ``--``, or after ``--kactors-`` in pytest.
        parse: converts the text of a value, or raises ValueError with the remedy.
    """

    name: str
    metavar: str
    help: str
    parse: Callable[[str], Any]


class AcceptFile(NamedTuple):
    """A value of ``--accept-file``.

    Attributes:
        entries: each id, with its file and line for messages.
    """

    path: Path
    entries: tuple[tuple[str, str], ...]


def parse_count(text: str) -> int:
    """Parse a number from 1 on."""
    if not text.isdecimal() or not int(text):
        raise ValueError(f"{text!r} is not a whole number of at least 1")
    return int(text)


def parse_duration(text: str) -> float:
    """Parse a duration, and return its seconds."""
    seconds = parse_seconds(text)
    if seconds is None:
        raise ValueError(f"{text!r} is not a duration: write {DURATION_EXAMPLES}")
    return float(seconds)


def parse_positive_duration(text: str) -> float:
    """Parse a duration that is longer than 0, and return its seconds."""
    if not (seconds := parse_duration(text)):
        raise ValueError(f"{text!r} is no time at all: write {DURATION_EXAMPLES}")
    return seconds


def parse_names(text: str) -> tuple[str, ...]:
    """Parse names that are separated by commas."""
    names = tuple(filter(None, map(str.strip, text.split(","))))
    if not names:
        raise ValueError("give a name, or several with commas between them")
    return names


def _parse_seed(text: str) -> int:
    try:
        return int(text)
    except ValueError:
        raise ValueError(f"{text!r} is not a whole number") from None


def _parse_directory(text: str) -> Path:
    if Path(text).is_file():
        raise ValueError(f"{text!r} is a file, not a directory")
    return Path(text)


def _parse_file(text: str) -> Path:
    if Path(text).is_dir():
        raise ValueError(f"{text!r} is a directory, not a file")
    return Path(text)


def _parse_id(text: str) -> str:
    if len(text.split()) != 1:
        raise ValueError(
            f"{text!r} is no id: give the id of a finding or a warning, as its report shows it"
        )
    return text.strip()


def _read_ids(path: str) -> AcceptFile:
    """Read a file with an id on each line, in which ``#`` begins a comment."""
    try:
        data = Path(path).read_bytes()
    except OSError as problem:
        raise ValueError(f"{path}: {problem.strerror}") from None
    text = decode_text(data, lenient=True)  # ids are ASCII, so only a comment can be damaged
    entries = []
    for number, line in enumerate(text.splitlines(), 1):
        words = line.partition("#")[0].split()
        if len(words) > 1:
            raise ValueError(f"{path}:{number}: write one id on a line, and # before a comment")
        entries += [(word, f"{path}:{number}:") for word in words]
    return AcceptFile(Path(path), tuple(entries))


RUNS: Final = SearchOption("runs", "N", "Maximum number of runs.", parse_count)
SEED: Final = SearchOption("seed", "N", "Random seed with which the search begins.", _parse_seed)
MAX_TIME: Final = SearchOption(
    "max-time", "DURATION", "Stop after this real time, such as 90s, 10m or 1h30m.", parse_duration
)
FAULT: Final = SearchOption(
    "fault",
    "NAME",
    "Inject only this kind of fault; `kactors list faults` has the names. Can be repeated.",
    parse_names,
)
JOBS: Final = SearchOption("jobs", "N", "Number of worker processes.", parse_count)
REPLAYS: Final = SearchOption(
    "replays", "DIR", "Directory in which failures are saved.", _parse_directory
)
RESUME: Final = SearchOption(
    "resume", "FILE", "Record finished runs in FILE, and skip those that it has.", _parse_file
)
REPORT: Final = SearchOption("report", "FILE", "Write an HTML report to FILE.", Path)
JUNIT: Final = SearchOption("junit", "FILE", "Write the runs as JUnit XML to FILE.", Path)
ACCEPT: Final = SearchOption(
    "accept",
    "ID",
    "Accept a known finding or warning by its id, in which * matches any text. Can be repeated.",
    _parse_id,
)
ACCEPT_FILE: Final = SearchOption(
    "accept-file", "FILE", "Accept the ids in FILE, one on each line. Can be repeated.", _read_ids
)

SEARCH_OPTIONS: Final = (RUNS, SEED, MAX_TIME, FAULT, JOBS, REPLAYS, RESUME, REPORT, JUNIT)
