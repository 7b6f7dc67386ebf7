"""``kafka``: logs of messages with offsets, which consumers read in order."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import Any, ClassVar, Final

from kactors.checking.edn import plain
from kactors.evidence.notice import Notice
from kactors.testing.maelstrom.workloads.workload import Finding, OperationHistory, Workload
lazy from kactors.testing.maelstrom.clients import Client

#: The number of polls without a new message after which a client has read everything.
_EMPTY_POLLS: Final = 12


class Logs(Workload):
    """Clients append messages to logs, and read them from their present offsets."""

    idempotent: ClassVar[frozenset[str]] = frozenset({"assign"})
    _sent = 0

    @property
    def _log_keys(self) -> list[str]:
        return [str(number) for number in range(min(self.settings.key_count, 4))]

    def next(self) -> tuple[str, Any]:
        """Return an operation: send, poll, or assign logs."""
        drawn = self.chance.below(16)
        if drawn == 0:
            keys = [key for key in self._log_keys if self.chance.chance(0.5)]
            return "assign", keys or self._log_keys[:1]
        if drawn < 8:
            self._sent += 1
            return "send", [self.chance.choice(self._log_keys), self._sent]
        return "poll", None

    async def invoke(self, client: Client, name: str, value: Any) -> Any:
        """Execute an operation; offsets are committed after each poll."""
        match name:
            case "send":
                key, text = value
                answer = await client.call({"type": "send", "key": key, "msg": text}, offset=int)
                return [key, answer["offset"], text]
            case "assign":
                return await self._assign_logs(client, value)
            case "rewind":
                client.offsets = dict.fromkeys(value, 0)
                return value
            case _:
                return await self._poll_and_commit(client)

    async def _assign_logs(self, client: Client, keys: list[str]) -> Any:
        request = {"type": "list_committed_offsets", "keys": keys}
        committed = (await client.call(request, offsets={str: int}))["offsets"]
        client.offsets = {key: client.offsets.get(key, committed.get(key) or 0) for key in keys}
        return keys

    async def _poll_and_commit(self, client: Client) -> Any:
        request = {"type": "poll", "offsets": client.offsets}
        answer = await client.call(request, msgs={str: [(int, int)]})
        messages = {key: pairs or [] for key, pairs in answer["msgs"].items()}
        last = {key: max(offset for offset, _ in pairs) for key, pairs in messages.items() if pairs}
        if last:
            await client.call({"type": "commit_offsets", "offsets": last})
        # Only after the commit, because the history does not show the messages of a failed poll.
        for key, offset in last.items():
            client.offsets[key] = max(client.offsets.get(key, 0), offset + 1)
        return messages

    def final(self, client: Client) -> Iterator[tuple[str, Any]]:
        """Yield reads of all logs from the beginning, however few messages a poll returns."""
        yield "rewind", self._log_keys
        empty_polls = 0
        for _ in range(self._sent + _EMPTY_POLLS):  # a node may invent messages without end
            offsets = dict(client.offsets)
            yield "poll", None
            empty_polls += client.offsets == offsets
            if empty_polls == _EMPTY_POLLS:
                return

    def check(self, history: OperationHistory) -> Finding:
        """Return lost, duplicate, skipped and reordered messages."""
        return _Logs(history).finding()


class _Logs:
    """The known contents of all logs, and their errors."""

    def __init__(self, history: OperationHistory) -> None:
        self._history = history
        self._at: defaultdict[str, dict[int, Any]] = defaultdict(dict)
        self._polled: defaultdict[str, set[int]] = defaultdict(set)
        self._problems: dict[str, Notice] = {}

    def finding(self) -> Finding:
        """Return the first problem of each kind."""
        for event in self._history.ended("send"):
            self._record_message_at(*event.value)
        for event in self._history.ended("poll"):
            for key, pairs in event.value.items():
                for offset, text in pairs:
                    self._record_message_at(key, offset, text)
                    self._polled[key].add(offset)
        self._check_order()
        self._check_lost()
        self._check_origins()
        messages = sum(map(len, self._at.values()))
        return Finding(tuple(self._problems.values()), {"messages": messages})

    def _note(self, problem: Notice) -> None:
        """Keep the first problem of each kind."""
        self._problems.setdefault(problem.id, problem)

    def _record_message_at(self, key: str, offset: int, text: Any) -> None:
        known = self._at[key].setdefault(offset, text)
        if known != text:
            problem = (
                f"inconsistent offsets: log {key} has {known!r} and {text!r} at offset {offset}"
            )
            self._note(Notice("inconsistent-offsets", problem))

    def _check_origins(self) -> None:
        """Check that each message in a log was sent, and is there once."""
        sends = (*self._history.ended("send"), *self._history.ended("send", "info"))
        sent = {(event.value[0], event.value[-1]) for event in sends}
        for key, log in self._at.items():
            offsets: dict[Any, int] = {}
            for offset, text in log.items():
                if (key, plain(text)) not in sent:
                    problem = (
                        f"aborted read: log {key} has {text!r} at offset {offset}, which was "
                        "refused or never sent"
                    )
                    self._note(Notice("unsent-value", problem))
                elif (first := offsets.setdefault(text, offset)) != offset:
                    problem = (
                        f"duplicate: log {key} has {text!r} at the offsets {first} and {offset}"
                    )
                    self._note(Notice("duplicate-value", problem))

    def _check_order(self) -> None:
        """Check that the offsets of each process increase without gaps."""
        read: dict[tuple[Any, str], int] = {}
        sent: dict[tuple[Any, str], int] = {}
        for event in self._history.events:
            if event.type != "ok":
                continue
            if event.f in {"assign", "rewind"}:
                read = {reader: last for reader, last in read.items() if reader[0] != event.process}
            elif event.f == "send":
                key, offset, _ = event.value
                before = sent.get((event.process, key), -1)
                if offset <= before:
                    problem = (
                        f"nonmonotonic send: process {event.process} got offset {offset} of log "
                        f"{key} after {before}"
                    )
                    self._note(Notice("nonmonotonic-send", problem))
                sent[event.process, key] = offset
            elif event.f == "poll":
                for key, pairs in event.value.items():
                    for offset, _ in pairs:
                        self._check_step(event.process, key, read.get((event.process, key)), offset)
                        read[event.process, key] = offset

    def _check_step(self, process: Any, key: str, before: int | None, offset: int) -> None:
        if before is None:
            return
        if offset <= before:
            problem = (
                f"nonmonotonic poll: process {process} read offset {offset} of log {key} after "
                f"{before}"
            )
            self._note(Notice("nonmonotonic-poll", problem))
        skipped = [other for other in self._at[key] if before < other < offset]
        if skipped:
            problem = (
                f"poll skip: process {process} read offset {offset} of log {key} after {before}, "
                f"and not {min(skipped)}"
            )
            self._note(Notice("poll-skip", problem))

    def _check_lost(self) -> None:
        """Check that each write was read. As in Jepsen, one that no poll has reached fails, too."""
        highest = {key: max(offsets) for key, offsets in self._polled.items() if offsets}
        polls = list(self._history.final("poll"))
        ended = {key for key in self._at if any(not poll.value.get(key) for poll in polls)}
        for event in self._history.ended("send"):
            key, offset, text = event.value
            if offset in self._polled[key]:
                continue
            write = f"{text!r} was acknowledged at offset {offset} of log {key}, and"
            if key in ended or offset < highest.get(key, offset):
                problem = f"lost write: {write} nobody has read it there, even after the recovery"
                self._note(Notice("lost-write", problem))
            else:
                problem = f"unseen write: {write} no poll that was answered has come that far"
                self._note(Notice("unseen-write", problem))
