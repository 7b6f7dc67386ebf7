"""Reads the role, term, vote, log and commit index of a member, wherever it keeps them."""

import re
from collections import UserList, deque
from collections.abc import Callable, Iterator, Mapping, Sequence, Sized
from contextlib import suppress
from copy import copy
from enum import Enum
from functools import cache, lru_cache
from inspect import isroutine
from itertools import pairwise
from numbers import Integral
from operator import attrgetter, is_, methodcaller
from types import MethodType, ModuleType
from typing import Any, Final, NamedTuple

import attrs

from kactors.checking.raft_view import Role
from kactors.runtime.frames import is_users_module
from kactors.testing.raft.adapters.class_adapter import names
from kactors.testing.raft.hosted.glue import command_text, commands_in, fields_of

#: The attributes or keys that lead from a member to a part of its state.
Path = tuple[Any, ...]

#: The usual names of each part, the most telling first.
NAMES: Final[Mapping[str, tuple[str, ...]]] = {
    "role": (*names.ROLE, "current_role", "current_state", "type", "is_leader", "leader"),
    "term": ("current_term", "term"),
    "vote": ("voted_for", "vote"),
    "commit_index": names.COMMIT_INDEX,
    "candidacy": ("is_candidate",),
}  # fmt: skip
#: Their other spellings, such as ``term_number`` and ``commitidx``.
_SPELLINGS: Final = {
    "term": re.compile(r"((cur|curr|current|my|election)_?)?term(_?(number|num|no|id))?"),
    "vote": re.compile(r"(my_|last_)?(voted|vote_?for|voted_?for|voted_to)(_?\w*id)?"),
    "commit_index": re.compile(
        r"(last_?|latest_)?commit(t?ed)?(_?log)?(_?(index|idx|length|len))?"
    ),
}
_ROLE_NAMES: Final = frozenset(role.value for role in Role)
_LOG_NAME: Final = re.compile(r"log|entries|journal")
_COMPACTION_NAME: Final = re.compile(r"snapshot|compact|last_included")
_DEPTH_MAX: Final = 4
_OBJECTS_MAX: Final = 400
_CONTAINERS: Final = (dict, list, tuple)
_WORD: Final = re.compile(r"\w+")
_NO_VOTE: Final = re.compile(r"None|False|-\d+|", re.IGNORECASE)


class Entry(NamedTuple):
    """A log entry, with the harness's commands in it."""

    term: int
    commands: str


@lru_cache(maxsize=4096, typed=True)
def plain_name(name: Any) -> str:
    """Return the name of an attribute without what makes it private or specific.

    Example:
        >>> plain_name("_SyncObj__raftCommitIndex")
        'commit_index'
    """
    return names.snake_case(str(name).rpartition("__")[2]).removeprefix("raft_")


def follow(member: Any, pointer: Path | str | Callable[[Any], Any]) -> Any:
    """Return the value that a path, a dotted name or a function gives for a member."""
    if callable(pointer):
        return pointer(member)
    value = member
    for name in pointer.split(".") if isinstance(pointer, str) else pointer:
        is_key = isinstance(value, Mapping) and (name in value or not hasattr(value, name))
        value = value[name] if is_key else getattr(value, name)
    return value() if hasattr(value, "__self__") else value  # a method such as `get_term`


def candidates(member: Any) -> Iterator[tuple[str, Path]]:
    """Yield each part with the paths at which a member may keep it, the nearest first."""
    queue: deque[tuple[Path, Any]] = deque([((), member)])
    seen = {id(member)}
    while queue and len(seen) < _OBJECTS_MAX:
        path, owner = queue.popleft()
        inner = _named_values(owner)
        by_name = {plain_name(name).removeprefix("get_"): name for name in sorted(inner)}
        for part, known in NAMES.items():
            yield from ((part, (*path, by_name[name])) for name in known if name in by_name)
        for part, spelling in _SPELLINGS.items():
            others = (name for plain, name in by_name.items() if spelling.fullmatch(plain))
            yield from ((part, (*path, name)) for name in others)
        # A list such as `applied_entries` looks like the log, too.
        for name in sorted(inner, key=lambda name: plain_name(name) not in names.LOG):
            value, way = inner[name], (*path, name)
            if _COMPACTION_NAME.search(plain_name(name)):
                yield "compaction", way
                continue  # a snapshot has a term and an index of its own
            if _LOG_NAME.search(" ".join(way).lower()) and _is_log(value):
                yield "log", way
            if type(value).__name__.startswith(("Follower", "Candidate", "Leader")):
                yield "role", way
            elif isinstance(value, str | Enum) and role_key(value).lower() in _ROLE_NAMES:
                yield "role_value", way
            is_users = type(value).__module__.partition(".")[0] not in _LIBRARIES
            is_users |= isinstance(value, ModuleType) and is_users_module(vars(value))
            is_open = (is_users or isinstance(value, dict)) and len(way) < _DEPTH_MAX
            # The attributes of an enumeration's value include all its other values.
            if is_open and not isinstance(value, Enum) and id(value) not in seen:
                seen.add(id(value))
                queue.append((way, value))


_LIBRARIES: Final = frozenset(
    ("builtins", "asyncio", "logging", "threading", "socket", "queue", "concurrent", "kactors")
)


def _named_values(owner: Any) -> dict[str, Any]:
    """Return the attributes of an object; of its properties and methods, those with known names."""
    if isinstance(owner, ModuleType | type):  # a Raft in global variables, or in a class itself
        return {
            name: value
            for name, value in vars(owner).items()
            if not name.startswith("__") and not isroutine(value)
        }
    values = {name: value for name, value in fields_of(owner).items() if isinstance(name, str)}
    known = {name for usual in NAMES.values() for name in usual} | {*names.LOG}
    for name in dir(type(owner)):
        plain = plain_name(name)
        attribute = getattr(type(owner), name, None)
        is_getter = plain.startswith(("get_", "is_")) and plain.removeprefix("get_") in known
        if name not in values and (is_getter or (plain in known and not callable(attribute))):
            with suppress(Exception):
                values[name] = getattr(owner, name)
    return values


def _is_log(value: Any) -> bool:
    if isinstance(value, Mapping):
        return all(isinstance(key, int) for key in value)
    return isinstance(value, Sequence) and not isinstance(value, str | bytes | bytearray | range)


def entries_of(log: Any) -> list[Any]:
    """Return the entries of a log; those of a dictionary with their keys, which are indexes."""
    if isinstance(log, Mapping):
        return sorted(log.items())
    entries = list(log.data if isinstance(log, UserList) else log)
    # Without `__iter__`, Python begins at index 0, where `items[index - 1]` is the last entry.
    has_extra = isinstance(log, Sized) and 0 < len(log) == len(entries) - 1
    return entries[1:] if has_extra and entries[0] == entries[-1] else entries


def plain_number(value: Any) -> Any:
    """Return an integer of another class, such as numpy's, as an `int`; other values unchanged."""
    return int(value) if not isinstance(value, int) and isinstance(value, Integral) else value


def numbers_in(entry: Any, depth: int = 0) -> dict[Path, int]:
    """Return the integers in an entry by their paths, among which are its term and its index."""
    numbers: dict[Path, int] = {}
    parts = fields_of(entry)
    if isinstance(entry, str) and (words := _WORD.findall(entry)):  # such as "SET key value 3"
        parts = {place: int(words[place]) for place in (-1, 0) if words[place].isdecimal()}
    elif hasattr(entry, "SerializeToString"):
        parts = {name: getattr(entry, name) for name in ("term", "index") if hasattr(entry, name)}
    for name, value in parts.items():
        if isinstance(value, int | Integral) and not isinstance(value, bool):
            numbers[name,] = int(value)
        elif not depth and not isinstance(value, str | bytes):
            numbers |= {(name, *path): inner for path, inner in numbers_in(value, 1).items()}
    return numbers


def role_key(value: Any) -> str:
    """Return a text that is equal for equal roles, whichever member has them."""
    value = getattr(value, "name", value)
    if isinstance(value, str | int | None):
        return str(value)
    return value.__name__ if isinstance(value, type) else type(value).__name__


@cache
def named_role(key: str) -> Role | None:
    """Return the role that a text names, such as ``PreCandidate``; None if it names none."""
    if key in {"True", "False"}:
        return Role.LEADER if key == "True" else Role.FOLLOWER
    return next((role for role in Role if role.value in key.lower()), None)


def vote_key(value: Any) -> str | None:
    """Return a text that is equal for votes for one candidate, in any notation; None for none."""
    return _words(str(value))


@lru_cache(maxsize=256)
def _words(text: str) -> str | None:
    return None if _NO_VOTE.fullmatch(text) else " ".join(_WORD.findall(text))


@attrs.frozen
class LogShape:
    """The places of the numbers in an entry.

    Attributes:
        term, index: their paths; the index is None if entries do not have one.
        first: the index that the first entry of a new log has.
    """

    term: Path
    index: Path | None
    first: int

    @classmethod
    def of(cls, logs: Sequence[list[Any]], term: int | None) -> "LogShape | None":
        """Return the shape of the logs that a cluster has had; None if they show no terms."""
        log = max(reversed(logs), key=len)
        last = next((numbers_in(entry) for entry in reversed(log) if commands_in(entry)), {})
        indexes = [
            path
            for path in last
            if len(log) > 1 and _counts_up([numbers_in(entry).get(path) for entry in log[1:]])
        ]
        terms = [path for path in last if _SPELLINGS["term"].fullmatch(plain_name(path[-1]))]
        terms += [path for path in last if "term" in plain_name(path[-1])]
        terms += [path for path in last if path not in indexes and last[path] == term]
        if not terms:
            return None
        index = next((path for path in indexes if path != terms[0] and len(log) > 2), None)
        # The first entry may be a placeholder, and later logs may be compacted.
        seconds = (numbers_in(one[1]) for one in logs if len(one) > 1)
        first = min((numbers[index] - 1 for numbers in seconds if index in numbers), default=0)
        return cls(terms[0], index, first)


def _commands_text(entry: Any) -> str:
    return " ".join(map(command_text, commands_in(entry)))


def _itself(entry: Any) -> Any:
    return entry


def _content_getter(entry: Any) -> Callable[[Any], Any]:
    """Return a fast function for the content of such entries, whose ``==`` may ignore parts."""
    if isinstance(entry, _CONTAINERS):
        return _itself
    if hasattr(entry, "SerializeToString"):  # the `__dict__` of protobuf is that of its class
        return methodcaller("SerializeToString")
    if getattr(entry, "__dict__", None):
        return vars
    slots = [name for name in fields_of(entry) if hasattr(type(entry), str(name))]
    if not slots:
        return _itself
    all_slots = attrgetter(*slots)

    def content(one: Any) -> Any:
        try:
            return all_slots(one)
        except AttributeError:  # a slot may be unset
            return [getattr(one, name, None) for name in slots]

    return content


def _is_frozen(entry: Any) -> bool:
    """Return whether an entry is of a frozen class of `dataclasses` or attrs."""
    is_frozen = getattr(getattr(type(entry), "__dataclass_params__", None), "frozen", False)
    # All frozen classes of attrs, such as `Layout`, share one function that refuses changes.
    return is_frozen or type(entry).__setattr__ is vars(Layout)["__setattr__"]


def _counts_up(numbers: list[int | None]) -> bool:
    return all(one is not None and one + 1 == other for one, other in pairwise(numbers))


@attrs.frozen
class Layout:
    """The places and the conventions of a Raft's state; a part that is missing is not observed.

    Attributes:
        paths: the path of each part; None if the module's ``STATE`` points to it. The part
            ``compaction`` is an attribute whose name suggests snapshots.
        roles: the roles of values that do not name one, by `role_key`.
        no_vote: the `vote_key` of a member that has not voted.
        commit_offset: turns a commit index into a number of entries.
        first_index: the value of ``first_index`` before any compaction.
        other_logs: the dotted names of further lists that look like the log.
    """

    paths: Mapping[str, Path | None] = attrs.field(factory=dict)
    roles: Mapping[str, Role] = attrs.field(factory=dict)
    no_vote: str | None = None
    shape: LogShape | None = None
    commit_offset: int = 0
    first_index: int = 0
    other_logs: tuple[str, ...] = ()


class State(NamedTuple):
    """The state of a member at one instant, in the terms of the harness.

    Attributes:
        vote: see `vote_key`.
        dropped: the number of entries before ``log``, which are compacted.
    """

    role: Role = Role.FOLLOWER
    term: int = 0
    vote: str | None = None
    commit_index: int = 0
    dropped: int = 0
    log: tuple[Entry, ...] = ()

    @property
    def last_index(self) -> int:
        """The index of the last entry, counted from 1."""
        return self.dropped + len(self.log)

    def entry(self, index: int) -> Entry | None:
        """Return an entry; None if it is not in the log."""
        place = index - self.dropped - 1
        return self.log[place] if 0 <= place < len(self.log) else None

    def has(self, index: int, entry: Entry | None) -> bool:
        """Return whether an entry is in the log, or is compacted."""
        return index <= self.dropped or self.entry(index) == entry


class StateReader:
    """Reads the state of one running member."""

    def __init__(self, layout: Layout, pointers: Mapping[str, Any], member: Any) -> None:
        self._layout = layout
        self._member = member
        self._pointers = {part: path or pointers[part] for part, path in layout.paths.items()}
        #: Shortcuts for the parts that have turned out to be plain attributes or methods.
        self._getters: dict[str, Callable[[Any], Any]] = {}
        self._content_getters: dict[type, Callable[[Any], Any]] = {}
        #: Whether a change within an entry shows only if its content is taken again.
        self._must_copy = False
        self._entries: list[Any] = []
        self._contents: list[Any] = []
        self._fields: list[Any] = []
        self._keys: list[Any] = []
        self._log: tuple[Entry, ...] = ()
        self._dropped = 0

    def _get(self, part: str) -> Any:
        if getter := self._getters.get(part):
            try:
                value = getter(self._member)
            except AttributeError:
                del self._getters[part]
            else:
                return value() if isinstance(value, MethodType) else value
        if (pointer := self._pointers.get(part)) is None:
            return None
        value = follow(self._member, pointer)
        if not callable(pointer):
            getter = attrgetter(pointer if isinstance(pointer, str) else ".".join(pointer))
            with suppress(AttributeError):
                attribute = getter(self._member)
                # The key of a mapping comes before its method of the same name.
                is_method = isinstance(attribute, MethodType) and not isinstance(
                    attribute.__self__, Mapping
                )
                if attribute is value or is_method:
                    self._getters[part] = getter
        return value

    def read(self) -> State:
        """Return the present state; raises whatever the member's attributes raise."""
        layout = self._layout
        key = role_key(self._get("role"))
        role = layout.roles.get(key) or named_role(key)
        if role is Role.FOLLOWER and self._get("candidacy"):
            role = Role.CANDIDATE
        try:
            vote = vote_key(self._get("vote"))
        except AttributeError, KeyError:  # some roles, and some new disks, have none
            vote = None
        commit = plain_number(self._get("commit_index"))
        if layout.shape is not None:
            self._read_log(layout.shape)
        return State(
            role or (Role.CANDIDATE if layout.roles else Role.FOLLOWER),
            plain_number(self._get("term")) or 0,
            None if vote == layout.no_vote else vote,
            0 if commit is None else commit + layout.commit_offset,
            self._dropped,
            self._log,
        )

    def _contents_of(self, entries: list[Any]) -> list[Any]:
        getters = self._content_getters
        keeps_all = len(entries) >= len(self._entries) and all(
            map(is_, entries, self._entries, strict=False)
        )
        kept = len(self._entries) if keeps_all and not self._must_copy else 0
        self._entries = entries
        if kept == len(entries) == len(self._contents):
            return self._contents
        for entry in entries[kept:]:
            if type(entry) not in getters:
                getter = getters[type(entry)] = _content_getter(entry)
                self._must_copy |= getter not in (_itself, vars) and not _is_frozen(entry)
        self._contents[kept:] = [getters[type(entry)](entry) for entry in entries[kept:]]
        return self._contents

    def _read_log(self, shape: LogShape) -> None:
        log = self._get("log")
        is_list = type(log) is list  # the usual case, which needs no slow check of its class
        raw = log.copy() if is_list else entries_of(log)
        keys = sorted(log) if not is_list and isinstance(log, Mapping) else []
        # Compared with copies, because an entry may be changed in place.
        fields = self._contents_of([log[key] for key in keys] or raw)
        if fields != self._fields or keys != self._keys:
            count = len(self._fields)
            is_longer = fields[:count] == self._fields and keys[:count] == self._keys
            known = self._log if is_longer else ()
            self._log = known + tuple(
                Entry(max(0, numbers_in(entry).get(shape.term, 0)), _commands_text(entry))
                for entry in raw[len(known) :]
            )
            self._fields[len(known) :] = (
                copy(one) if isinstance(one, dict | list) else one for one in fields[len(known) :]
            )
            self._keys = keys
            if raw and shape.index is not None:
                first = numbers_in(raw[0]).get(shape.index, shape.first)
                self._dropped = max(0, first - shape.first)
        if "first_index" in self._pointers:
            self._dropped = (plain_number(self._get("first_index")) or 0) - self._layout.first_index
