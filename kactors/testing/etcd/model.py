"""The reference model: a simple implementation of the store, driven by the committed log.

It shares only the messages with `kactors.etcd`, keeps the whole history, and is applied once to the
log, which must be the same for all members. It supports the requests of the test clients: a
transaction compares single keys, and is not nested.
"""

from bisect import bisect_right
from collections.abc import Callable
from operator import attrgetter, eq, gt, lt, ne
from typing import Any, Final

import attrs

from kactors.etcd.messages.kv import (
    Compact,
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRange,
    KeyValue,
    Put,
    Range,
    Txn,
)
from kactors.etcd.messages.lease import LeaseExpire, LeaseGrant, LeaseRevoke

#: An answer without its header, as nested tuples.
Facts = tuple[Any, ...]
_OPERATORS: Final[dict[CompareResult, Callable[[Any, Any], bool]]] = {
    CompareResult.EQUAL: eq,
    CompareResult.GREATER: gt,
    CompareResult.LESS: lt,
    CompareResult.NOT_EQUAL: ne,
}


class CommandRefused(Exception):
    """A command fails without changing anything."""


@attrs.frozen
class ModelRevision:
    """One revision of the model, with its command and its changes.

    Attributes:
        command: the command that caused it.
        facts: the answer to that; empty without a request.
        changes: ``(new version, version before)``; the number of a deletion's version is 0.
        at_ns: when it was applied first, by true time.
    """

    revision: int
    command: object
    facts: Facts
    changes: tuple[tuple[KeyValue, KeyValue | None], ...]
    at_ns: int


def within(key: bytes, first: bytes, end: bytes) -> bool:
    """Return whether a key is in a range."""
    return key == first if not end else first <= key and (end == b"\0" or key < end)


class Model:
    """The state after each log entry so far.

    Attributes:
        revision, compacted: as in the store.
        history: every revision after the first, in order.
        ended: ``{lease: when it ended by itself}``, by true time.
    """

    def __init__(self) -> None:
        self.revision = 1
        self.compacted = 0
        self.history: list[ModelRevision] = []
        self.ended: dict[int, int] = {}
        self._leases: set[int] = set()
        self._live: dict[bytes, KeyValue] = {}
        self._versions: dict[bytes, list[KeyValue]] = {}
        self._pending: list[tuple[KeyValue, KeyValue | None]] = []

    @property
    def leases(self) -> tuple[int, ...]:
        """The active leases, sorted."""
        return tuple(sorted(self._leases))

    # The log ----------------------------------------------------------------------------------

    def apply(self, term: int, command: object, now_ns: int) -> None:
        """Apply one entry."""
        try:
            self._apply_command(term, command, now_ns)
        except CommandRefused:
            assert not self._pending, "what is refused has changed nothing"

    def _apply_command(self, term: int, command: object, now_ns: int) -> None:
        match command:
            case Put():
                self._check_put(command)
                self._commit_revision(command, self._put(command), now_ns)
            case DeleteRange():
                self._commit_revision(command, self._apply_delete(command), now_ns)
            case Txn():
                self._commit_revision(command, self._apply_txn(command), now_ns)
            case Compact(revision=revision):
                if self.compacted < revision <= self.revision:
                    self.compacted = revision
            case LeaseGrant(id=lease):
                self._leases.add(lease)
            case LeaseRevoke(id=lease):
                self._end_lease(lease, command, now_ns)
            case LeaseExpire(ids=leases, term=of_term) if of_term == term:
                for lease in leases:
                    if lease in self._leases:
                        self.ended[lease] = now_ns
                        self._end_lease(lease, command, now_ns)
            case _:
                pass  # what keys and leases do not depend on

    def _commit_revision(self, command: object, facts: Facts, now_ns: int) -> None:
        changes, self._pending = tuple(self._pending), []
        if changes:
            self.revision += 1
            self.history.append(ModelRevision(self.revision, command, facts, changes, now_ns))

    def _end_lease(self, lease: int, command: object, now_ns: int) -> None:
        self._leases.discard(lease)
        for key in sorted(key for key, kv in self._live.items() if kv.lease == lease):
            self._remove_key(key)
        self._commit_revision(command, (), now_ns)

    def _check_put(self, command: Put) -> None:
        if command.lease and command.lease not in self._leases:
            raise CommandRefused

    def _put(self, command: Put) -> Facts:
        """Apply a put; return the facts that its response must contain."""
        revision = self.revision + 1
        before = self._live.get(command.key)
        created, version = (revision, 1)
        if before is not None:
            created, version = before.create_revision, before.version + 1
        kv = KeyValue(command.key, created, revision, version, command.value, command.lease)
        self._live[command.key] = kv
        self._record_version(kv, before)
        return ("put", before if command.prev_kv else None)

    def _apply_delete(self, command: DeleteRange) -> Facts:
        doomed = sorted(k for k in self._live if within(k, command.key, command.range_end))
        before = tuple(self._remove_key(key) for key in doomed)
        return ("delete", len(doomed), before if command.prev_kv else ())

    def _remove_key(self, key: bytes) -> KeyValue:
        before = self._live.pop(key)
        self._record_version(KeyValue(key, 0, self.revision + 1), before)
        return before

    def _record_version(self, kv: KeyValue, before: KeyValue | None) -> None:
        self._versions.setdefault(kv.key, []).append(kv)
        self._pending.append((kv, before))

    def _apply_txn(self, command: Txn) -> Facts:
        taken = all(self._compare_holds(compare) for compare in command.compare)
        branch = command.success if taken else command.failure
        for part in branch:
            if isinstance(part, Range) and 0 < part.revision < self.compacted:
                raise CommandRefused
            if isinstance(part, Put):
                self._check_put(part)
        answers: list[Facts] = []
        for part in branch:
            match part:
                case Range():
                    answers.append(self.look(part, self.revision + bool(self._pending)))
                case Put():
                    answers.append(self._put(part))
                case DeleteRange():
                    answers.append(self._apply_delete(part))
                case _:
                    raise AssertionError(f"no client of the harness asks for {part!r}")
        return ("txn", taken, tuple(answers))

    def _compare_holds(self, compare: Compare) -> bool:
        kv = self._live.get(compare.key)
        if kv is None:
            if compare.target is CompareTarget.VALUE:
                return False
            kv = KeyValue(compare.key)
        actual: Any = {
            CompareTarget.VERSION: kv.version,
            CompareTarget.CREATE: kv.create_revision,
            CompareTarget.MOD: kv.mod_revision,
            CompareTarget.VALUE: kv.value,
            CompareTarget.LEASE: kv.lease,
        }[compare.target]
        return _OPERATORS[compare.result](actual, compare.operand)

    # The past ---------------------------------------------------------------------------------

    def at(self, revision: int) -> ModelRevision | None:
        """Return the entry that created a revision; None if there is none."""
        index = revision - 2
        return self.history[index] if 0 <= index < len(self.history) else None

    def state(self, revision: int) -> dict[bytes, KeyValue]:
        """Return the keys and values at a revision, in order."""
        state: dict[bytes, KeyValue] = {}
        for key in sorted(self._versions):
            versions = self._versions[key]
            index = bisect_right(versions, revision, key=attrgetter("mod_revision")) - 1
            if index >= 0 and versions[index].version:
                state[key] = versions[index]
        return state

    def look(self, request: Range, now: int) -> Facts:
        """Return the expected response to a range request, when the revision is ``now``."""
        state = self.state(request.revision if request.revision > 0 else now)
        kvs = tuple(kv for key, kv in state.items() if within(key, request.key, request.range_end))
        cut = kvs[: request.limit] if request.limit else kvs
        return ("range", cut, len(cut) < len(kvs), len(kvs))
