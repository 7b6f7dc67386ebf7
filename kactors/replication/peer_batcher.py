"""Batching of messages to other members: messages sent together become one batch per member.

A leader announces a new commit index to all members by an append without entries. Under load the
next append with entries carries the same index a moment later, and the empty one has cost a message
in each direction: half of all messages when one proposal at a time is under way. So an empty append
is *held* for a moment. It leaves before any other message to its member, or is dropped if the next
message carries all of its information. No member waits for it in vain, since the reply to a read
index request is such a message, too.

The receiver acknowledges an empty append as it does every other. As a rule it has sent the same
acknowledgement a moment before, for the entries themselves, and the second one is left out. If the
first one was lost, the leader's next heartbeat reveals that.

To Raft a message held or left out is one that the network delays or loses.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from kactors.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    InstallSnapshot,
    Message,
    entry_bytes,
)
from kactors.replication.wakeup import Wakeup
from kactors.runtime import current_time, sleep_until

HOLD_SECONDS: Final = 0.002
"""The time that a new commit index waits for the next message: about that of one write."""

REPEATED_SECONDS: Final = 0.02
"""The time for which an acknowledgement is not repeated: less than lies between two heartbeats."""

BATCH_BYTES_MAX: Final = 2 << 20
"""The maximum size of a batch to one member, unless a single message is larger."""


class PeerBatcher:
    """Collects messages to other members.

    Args:
        send: sends messages to one member, without waiting.

    Attributes:
        leaving: the messages that the next `flush` sends, by member.
    """

    def __init__(self, send: Callable[[int, Sequence[Message]], None]) -> None:
        self._send = send
        self.leaving: dict[int, list[Message]] = {}
        self._held: dict[int, AppendEntries] = {}
        self._held_since = 0.0
        self._acknowledged: dict[int, tuple[AppendEntriesReply, float]] = {}
        self._holding = Wakeup()

    def put(self, messages: Sequence[tuple[int, Message]]) -> None:
        """Add ``(member, message)`` pairs; the next `flush` sends them, unless they are held."""
        for to, message in messages:
            if type(message) is AppendEntriesReply and self._is_repeated(to, message):
                continue
            leaving = self.leaving.get(to)
            if leaving is not None:
                leaving.append(message)
            elif isinstance(message, AppendEntries) and not message.entries:
                self._hold_message(to, message)
            else:
                held = self._held.pop(to, None)
                if held is None or _says_all(message, held):
                    self.leaving[to] = [message]
                else:
                    self.leaving[to] = [held, message]

    def flush(self) -> None:
        """Send the collected messages, in one batch for each member."""
        leaving, self.leaving = self.leaving, {}
        for to, messages in leaving.items():
            self._send(to, messages)

    async def run(self) -> None:
        """Send held messages after their delay, until cancelled."""
        while True:
            await self._holding.wait()
            while self._held:
                since = self._held_since
                await sleep_until(since + HOLD_SECONDS)
                if self._held_since == since:
                    self._send_held()

    def _is_repeated(self, to: int, message: AppendEntriesReply) -> bool:
        """Return whether the same acknowledgement was sent to the member a moment ago."""
        now = current_time()
        latest, sent_at = self._acknowledged.get(to, (None, now))
        if latest == message and now - sent_at < REPEATED_SECONDS:
            return message.success
        self._acknowledged[to] = (message, now)
        return False

    def _hold_message(self, to: int, message: AppendEntries) -> None:
        if not self._held:
            self._held_since = current_time()
            self._holding.set()
        self._held[to] = message  # one that was held before knew less

    def _send_held(self) -> None:
        held, self._held = self._held, {}
        for to, message in held.items():
            self._send(to, [message])


def batches(messages: Sequence[Message]) -> Iterator[tuple[Message, ...]]:
    """Split messages into batches of at most `BATCH_BYTES_MAX`, in order."""
    begin = size = 0
    for position, message in enumerate(messages):
        more = _payload_bytes(message)
        if position > begin and size + more > BATCH_BYTES_MAX:
            yield tuple(messages[begin:position])
            begin, size = position, 0
        size += more
    yield tuple(messages[begin:])


def _payload_bytes(message: Message) -> int:
    if isinstance(message, AppendEntries):
        return sum(map(entry_bytes, message.entries))
    return len(message.data) if isinstance(message, InstallSnapshot) else 0


def _says_all(message: Message, held: AppendEntries) -> bool:
    """Return whether ``message`` makes ``held`` redundant."""
    return (
        isinstance(message, AppendEntries)
        and (message.term, message.prev_log_index) == (held.term, held.prev_log_index)
        and message.leader_commit >= held.leader_commit
    )
