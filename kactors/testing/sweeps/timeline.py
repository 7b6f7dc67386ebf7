"""The record of a run: the operations of its hosts with their lines of code, and its crashes."""

from __future__ import annotations

import linecache
import re
import sys
from collections import Counter
from collections.abc import Hashable, Iterable, Sequence
from types import FrameType
from typing import TYPE_CHECKING, Final, NamedTuple

from kactors.faults.points import Operation, Points
from kactors.faults.watcher import tag_of
from kactors.programs.current import outside_of_programs
from kactors.runtime.frames import calling, is_users
from kactors.runtime.statements import is_own
from kactors.search.user_code import Line, lines_of, lines_text
from kactors.transport.envelope import Envelope, Kind

if TYPE_CHECKING:
    from kactors.actors import World, WorldHost

_SUBJECT_LENGTH: Final = 48
_TLS_RECORD: Final = re.compile(rb"[\x14-\x17]\x03[\x01-\x04]")
#: The headers of HTTP say little, and may have credentials.
_HTTP_LINE: Final = re.compile(rb"HTTP/1\.\d [^\r]*|[A-Z]+ \S+(?= HTTP/1)")
#: A header, perhaps after the rest of a line, but not in the values of Redis.
_HEADER: Final = re.compile(rb"(?![*$]\d+\r)(?:[^\r]*\r\n)?[\w-]+: [^\r\n]*\r\n")
_BINARY: Final = re.compile(rb"(?:[^!-~]|(?<=\n)\$\d+(?=\r)|^\*\d+(?=\r))+")  # and Redis' lengths
_WORD: Final = re.compile(r"\b[A-Za-z_]{2,}\b")
#: For each kind of operation, the verb in the past tense, and the preposition of the peer.
_VERBS: Final = {
    "connect": ("connected", "to"),
    "send": ("sent", "to"),
    "delivery": ("received", "from"),
    "write": ("wrote", ""),
    "sync": ("synced", ""),
    "rename": ("renamed", ""),
    "delete": ("deleted", ""),
    "step": ("ran", ""),
}
_CHANGES: Final = {
    "crash": "is down",
    "restart": "starts again",
    "pause": "stands still",
    "resume": "goes on",
}


class Event(NamedTuple):
    """A point of a run, a step of a task, or a remark.

    Attributes:
        kind, host, peer, channel: those of the `Operation`; a remark has only a host.
        subject: the beginning of the data, the class of a message, a path, or the remark.
        number: its place among the points with the same kind, host and peer, from 1.
        lines: the lines of the user's code that are running, the innermost last; for a delivery,
            those of the sender.
        functions: the names of the two innermost functions of these lines, for the ids of findings.
    """

    at_ns: int
    host: str
    subject: str
    kind: str = ""
    peer: str = ""
    channel: str = ""
    number: int = 0
    lines: tuple[Line, ...] = ()
    functions: str = ""

    @property
    def likeness(self) -> Hashable:
        """A value that points at the same place in the code, with the same peer, have in common."""
        # Libraries and executables have no line of the user, so their first words stand for it.
        words = _WORD.findall(self.subject)
        shape = words if self.channel == "disk" else words[: 1 if self.lines else 3]
        return self.kind, self.host, self.peer, self.lines, tuple(shape)

    @property
    def action(self) -> str:
        """The event in the past tense, without its host."""
        if not self.kind:
            return self.subject
        verb, preposition = _VERBS[self.kind]
        return " ".join(filter(None, (verb, self.subject, preposition, self.peer)))

    @property
    def place(self) -> str:
        """The innermost lines of the user's code; empty if there are none."""
        return "" if self.kind == "delivery" else lines_text(self.lines)


class Timeline:
    """Records the events of a world from now on.

    Attributes:
        events: all of them, in their order.
    """

    def __init__(self, world: World) -> None:
        self.events: list[Event] = []
        self._kernel = world.simulation.kernel
        self._numbers: Counter[tuple[str, str, str]] = Counter()
        self._senders: dict[tuple[str, str, str], tuple[tuple[Line, ...], str]] = {}
        Points.of(world).listeners.append(self._add)
        world.on_host.append(self._observe)
        for host in world.hosts.values():
            self._observe(host)

    def remark(self, host: str, text: str) -> None:
        """Add an event that is no point."""
        self.events.append(Event(self._kernel.now_ns, host, text))

    def add_step(self, host: str, subject: str, frames: Sequence[FrameType] = ()) -> None:
        """Add a step of a task, with the user's frames in which it now waits."""
        lines = lines_of(frames)
        subject += f" up to `{linecache.getline(*lines[-1]).strip()}`" if lines else ""
        self.events.append(Event(self._kernel.now_ns, host, subject, "step", lines=lines))

    def _observe(self, host: WorldHost) -> None:
        host.machine.on_change.append(lambda change: self.remark(host.name, _CHANGES[change]))

    def _add(self, operation: Operation) -> None:
        kind, host, peer, _, channel = operation
        subject = _subject_of(operation)
        if kind == "delivery":
            code = self._senders.get((peer, host, subject), ((), ""))
        else:
            frames = list(filter(is_users, calling(sys._getframe(1))))
            code = self._senders[host, peer, subject] = lines_of(frames), functions_of(frames)
        self._numbers[kind, host, peer] = number = self._numbers[kind, host, peer] + 1
        now_ns = self._kernel.now_ns
        self.events.append(Event(now_ns, host, subject, kind, peer, channel, number, *code))


def functions_of(frames: Iterable[FrameType]) -> str:
    """Return the names of the two innermost functions, since one alone is often a shared helper."""
    names = [frame.f_code.co_name for frame in frames if is_own(frame)]
    # Whether a comprehension has a frame depends on the version of Python.
    return ".".join([name for name in names if name.isidentifier()][-2:])


def _subject_of(operation: Operation) -> str:
    """Return a few words for the data, the message or the file of an operation."""
    subject = operation.subject
    if isinstance(subject, str):
        return subject or "a file"
    if isinstance(subject, Envelope):
        kind = Kind(subject.kind).name.lower().replace("_", " ").replace("send", "message")
        return f"the {kind} {tag_of(subject.payload)}".rstrip()
    if not subject:
        return ""
    if _TLS_RECORD.match(subject):
        return "encrypted data"
    if (call := _grpc_text(subject)) is not None:
        return _quoted(call) if call else "control frames of HTTP/2"
    line = _HTTP_LINE.match(subject)
    if line is None and _HEADER.match(subject, 0, 4096):
        return "headers"
    return _quoted(_printable(line[0] if line else subject)) if subject.strip() else "whitespace"


def _grpc_text(data: bytes) -> str | None:
    """Describe a packet of gRPC; other programs are spared the import of protobuf and HTTP/2."""
    text: str | None = None

    def describe() -> None:
        nonlocal text
        from kactors.programs.grpcio.descriptions import describe_packet

        text = describe_packet(data, lambda message: _printable(message) or "binary data")

    if "grpc" in sys.modules:
        outside_of_programs(describe)  # or the sender would do the import
    return text and _printable(text.encode())


def _printable(data: bytes) -> str:
    return _BINARY.sub(b" ", data[:1024]).strip().decode()


def _quoted(text: str) -> str:
    if len(text) > _SUBJECT_LENGTH:
        text = f"{text[:_SUBJECT_LENGTH]}..."
    return f"`{text}`" if text else "binary data"
