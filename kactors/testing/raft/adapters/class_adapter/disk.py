"""The disk for the state of a class under test, and a reader for its log.

Everything is durable when the method that saves it returns. Any value that can be pickled may be
saved; the test harness reads the term, the vote and the log in it.
"""

import pickle
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

import attrs

from kactors.testing.raft.adapters.class_adapter.names import (
    LOG,
    TERM,
    VOTE,
    UnknownShape,
    field,
    is_plain_sequence,
    is_sequence,
    members_of,
    snake_case,
)
from kactors.testing.raft.adapters.descriptions import fields_of

_TERM: Final = ("term", "t")
#: The numbers of clients and requests begin here, so that none is taken for a term or a member.
FIRST_TICKET: Final = 1 << 40


@attrs.frozen
class LogReader:
    """Reads a log in the form of a list.

    Attributes:
        first: the place of the first real entry: 1 if the list begins with a placeholder.
        base: 1 if the class counts its entries from 0.
    """

    first: int = 0
    base: int = 0

    def last_index(self, log: Any) -> int:
        """Return the index of the last entry, counted from 1."""
        return len(log) - self.first

    def term(self, log: Any, index: int) -> int:
        """Return the term of an entry; 0 before the first one."""
        return _term_of(log[index - 1 + self.first], index - self.base) if index > 0 else 0

    def entry(self, log: Any, index: int) -> tuple[int, bytes] | None:
        """Return the term and the command of an entry, None if it is not there."""
        if not 0 < index <= self.last_index(log):
            return None
        entry = log[index - 1 + self.first]
        return _term_of(entry, index - self.base), command_of(entry)


def _term_of(entry: Any, index: int) -> int:
    """Return the term of an entry, which may also contain its index.

    Raises:
        UnknownShape: the entry has no term.
    """
    if type(entry) is tuple and len(entry) == 2 and type(entry[0]) is int:
        return entry[0]  # the usual form, without a look at the others
    term = field(entry, _TERM)
    if isinstance(term, int):
        return term
    if is_sequence(entry):
        numbers = [part for part in entry if isinstance(part, int) and part < FIRST_TICKET]
        has_client = any(type(part) is int and part >= FIRST_TICKET for part in entry)
        if len(numbers) == 2 and numbers[0] == index and not has_client:
            return numbers[1]
        if numbers:
            return numbers[0]
    raise UnknownShape(f"the log entry {entry!r} has no term: use (term, command)")


def command_of(entry: Any) -> bytes:
    """Return the command of an entry; empty for a new leader's entry."""
    if isinstance(entry, bytes):
        return entry if entry.rstrip().isdigit() else b""  # a client's command is a number
    if isinstance(entry, int | str | None):
        return b""
    parts = entry if isinstance(entry, Mapping) or is_sequence(entry) else fields_of(entry)
    parts = parts.values() if isinstance(parts, Mapping) else parts
    return next((command for part in parts if (command := command_of(part))), b"")


_INITIAL: Final[Mapping[str, Any]] = {"term": 0, "vote": None, "log": ()}
_KEYS: Final = {
    name: key for key, names in (("term", TERM), ("vote", VOTE), ("log", LOG)) for name in names
}


def vote_of(vote: Any) -> int | None:
    """Return the member in a vote; None for any notation of no vote."""
    if isinstance(vote, str) and vote.isdecimal():
        vote = int(vote)
    return vote if isinstance(vote, int) and vote > 0 else None


class ImmediateResult:
    """A result that can also be awaited by ``async`` methods."""

    def __await__(self) -> Iterator[None]:
        return iter(())


class ClassStorage:
    """The contents of one member's disk.

    Attributes:
        saved: the value that the last call has saved; None if there is none.
        values: the term, the vote and the log in what was saved.
        named: those of them that were ever recognized in a saved value.
        version: the number of saved values.
        is_vote_first: whether every saved sequence has begun with the vote and the term in memory.
    """

    snapshot = None
    commit_index = 0

    def __init__(self, reader: LogReader, first_term: int = 0) -> None:
        self.reader = self._saved_reader = reader
        self._first_term = first_term
        self.saved: Any = None
        self.values: dict[str, Any] = {}
        self.named: set[str] = set()
        self.version = 0
        self.is_vote_first = True

    @property
    def term(self) -> int:
        """The term on disk."""
        term = self.values.get("term")
        return self._first_term if term is None else int(term)

    @property
    def vote(self) -> int | None:
        """The vote on disk."""
        return vote_of(self.values.get("vote"))

    @property
    def last_index(self) -> int:
        """The last entry on disk."""
        return max(0, self._saved_reader.last_index(self.values.get("log", ())))

    def entry(self, index: int) -> tuple[int, Any] | None:
        """Return the term and the command of an entry, None if it is not there."""
        return self._saved_reader.entry(self.values.get("log", ()), index)

    def keep_log(self, log: Any) -> None:
        """Store a log, from which the class may have left out its placeholder."""
        entries = self.values["log"] = list(log)
        self._saved_reader = self.reader
        with suppress(UnknownShape):  # a placeholder needs no term
            if self.reader.first and entries and _term_of(entries[0], 1) > max(0, self._first_term):
                self._saved_reader = LogReader(0, self.reader.base)

    def write(self, record: Any) -> None:
        """Do nothing, because everything was saved before."""


class Disk:
    """The disk that the class under test receives.

    It accepts ``save(term, vote, log)``, ``save(state)``, ``save(term=...)``, ``disk["term"] =
    ...`` and ``disk.term = ...``, and returns the same data by ``load()``, by keys and by
    attributes.

    Args:
        storage: the contents, which survive the member.
        power: called before each write, where the power may fail.
        present: returns the member's term, vote and log in memory.
    """

    def __init__(
        self,
        storage: ClassStorage,
        power: Callable[[], None],
        present: Callable[[], dict[str, Any]],
    ) -> None:
        vars(self).update(_storage=storage, _power=power, _present=present)

    def save(self, *state: Any, **named: Any) -> ImmediateResult:
        """Save a state, replacing the previous one."""
        self._power()
        storage: ClassStorage = self._storage
        whole: Any = named if named and not state else state[0] if len(state) == 1 else state
        # A list at the top is not the log, but contains it.
        storage.saved = list(map(_copied, whole)) if type(whole) is list else _copied(whole)
        present = self._present()
        parts = _term_vote_and_log(whole, present, storage)
        storage.named.update(parts)
        # The others are in a form of the class's own: then they are what it has in memory.
        parts |= {key: value for key, value in present.items() if key not in storage.named}
        if "log" in parts:
            storage.keep_log(parts.pop("log"))
        storage.values.update(parts)
        storage.version += 1
        return ImmediateResult()

    write = store = persist = save

    def load(self) -> Any:
        """Return the saved state; None if there is none."""
        return pickle.loads(pickle.dumps(self._storage.saved))  # noqa: S301 - pickled here

    read = restore = load

    def put(self, key: str, value: Any) -> ImmediateResult:
        """Save one value under a name."""
        return self.save({**self._by_key(), key: value})

    def get(self, key: str, default: Any = None) -> Any:
        """Return the value saved under a name, or the default."""
        return self._by_key().get(key, default)

    def _by_key(self) -> dict[str, Any]:
        state = self.load()
        return state if isinstance(state, dict) else {}

    __setitem__ = put

    def __getitem__(self, key: str) -> Any:
        return self._by_key()[key]

    def __contains__(self, key: str) -> bool:
        return key in self._by_key()

    def __setattr__(self, name: str, value: Any) -> None:
        self.put(name, value)

    def __getattr__(self, name: str) -> Any:
        key = _KEYS.get(snake_case(name))
        if key is None or name.startswith("__"):
            raise AttributeError(
                f"the disk of kactors has no {name!r}: use save(term, vote, log) and load()"
            )
        named = self._storage.named  # the other values have come from the member's memory
        value = self._storage.values.get(key) if key in named or not named else None
        value = _INITIAL[key] if value is None else value
        return list(value) if key == "log" else value


def _copied(state: Any) -> Any:
    """Return a deep copy of a state.

    Only the list of entries is copied, not the entries themselves, because there may be thousands
    of them, and no class changes them.
    """
    if type(state) is dict:
        return {key: _copied(value) for key, value in state.items()}
    if type(state) is tuple:
        return tuple(map(_copied, state))
    if type(state) is list:
        return list(state)
    if isinstance(state, bytes | str | int | None):
        return state
    return pickle.loads(pickle.dumps(state))  # noqa: S301 - pickled here


def _term_vote_and_log(state: Any, memory: dict[str, Any], storage: ClassStorage) -> dict[str, Any]:
    """Return the term, vote and log in a state, as far as they can be identified."""
    if isinstance(state, Mapping):
        return {
            _KEYS[key]: value
            for name, value in state.items()
            if (key := snake_case(str(name))) in _KEYS
        }
    if is_plain_sequence(state):
        logs = [part for part in state if is_sequence(part)]
        others = [part for part in state if not is_sequence(part)]
        if memory:
            # One match may be chance, if the class saves before it changes its memory.
            storage.is_vote_first &= others == [memory["vote"], memory["term"]]
            others = others[::-1] if storage.is_vote_first else others
        if len(state) == 3 and len(logs) == 1 and isinstance(others[0], int):
            return {"term": others[0], "vote": others[1], "log": logs[0]}
        return {}
    names = members_of(state)
    return {_KEYS[name]: getattr(state, names[name]) for name in _KEYS if name in names}
