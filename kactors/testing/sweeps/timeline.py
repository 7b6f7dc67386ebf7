"""The record of a run: the operations of its hosts with their lines of code, and its crashes."""

from __future__ import annotations

import linecache
import re
import sys
from collections import Counter
from collections.abc import Hashable, Iterable, Sequence
from types import FrameType
from typing import Final, NamedTuple

from kactors.console.redaction.known import KNOWN, redact
from kactors.console.redaction.logins import without_logins
from kactors.faults.points import Operation, Points
from kactors.faults.watcher import tag_of
from kactors.interpreter.source_files import is_installed
from kactors.programs.current import current, outside_of_programs
from kactors.runtime.frames import calling, is_users
from kactors.runtime.statements import is_own
from kactors.search.error_locations import Line, lines_of, lines_text
from kactors.transport.envelope import Envelope, Kind
lazy from kactors.actors import World, WorldHost
lazy from kactors.programs.grpcio.descriptions import describe_packet

#: The host on which the functions of a test run.
CLIENT: Final = "client"
_SUBJECT_LENGTH: Final = 48
_DATA_LENGTH: Final = 256
_TLS_RECORD: Final = re.compile(rb"[\x14-\x17]\x03[\x01-\x04]")
#: The headers of HTTP say little, and may have credentials.
_HTTP_LINE: Final = re.compile(rb"HTTP/1\.\d [^\r]*|[A-Z]+ \S+(?= HTTP/1)")
#: A header, perhaps after the rest of a line, but not in the values of Redis.
_HEADER: Final = re.compile(rb"(?![*$]\d+\r)(?:[^\r]*\r\n)?[\w-]+: [^\r\n]*\r\n")
#: PostgreSQL's statement, or the tag with which an answer ends; their lengths may look like text.
_SQL: Final = re.compile(
    rb"(?:Q\0\0..|P\0\0..[^\0]*\0)([^\0]+)"
    rb"|[12nTDC]\0\0.*?(?<=C\0\0\0.)([A-Z][A-Z \d]*)\0Z\0\0\0\x05",
    re.DOTALL,
)
_BINARY: Final = re.compile(rb"(?:[^!-~]|(?<=\n)\$\d+(?=\r)|^\*\d+(?=\r))+")  # and Redis' lengths
_WORD: Final = re.compile(r"\b[A-Za-z_]{2,}\b")
#: The first word of a request of Redis, SQL or HTTP.
_COMMAND: Final = re.compile(r"`([A-Z]{3,})\b")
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


class Origin(NamedTuple):
    """The place in a program at which it has made an operation.

    Attributes:
        lines: the lines of the user's code that were running, the innermost last.
        functions: the names of the two innermost functions of these lines, for the ids of findings.
        command: the first word of a request, such as ``BRPOP``, if it has one.
    """

    lines: tuple[Line, ...] = ()
    functions: str = ""
    command: str = ""


class Event(NamedTuple):
    """A point of a run, a step of a task, or a remark.

    Attributes:
        kind, host, peer, channel: those of the `Operation`; a remark has only a host.
        subject: the beginning of the data, the class of a message, a path, or the remark.
        number: its place among the points with the same kind, host and peer, from 1.
        lines, functions: those of its `Origin`; for a delivery, those of the sender.
        connection: the number of its TCP connection, or 0.
        request: for a server's answer and its delivery, the origin of the last request.
        data: more of the data than the subject has, so that a password at its end is recognized.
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
    connection: int = 0
    request: Origin | None = None
    data: str = ""

    @property
    def likeness(self) -> Hashable:
        """A value that points at the same place in the code, with the same peer, have in common."""
        # Libraries and executables have no line of the user, so their first words stand for it.
        words = _WORD.findall(self.subject)
        shape = words if self.channel == "disk" else words[: 1 if self.lines else 3]
        return self.kind, self.host, self.peer, self.lines, tuple(shape), self.request

    @property
    def action(self) -> str:
        """The event in the past tense, without its host."""
        if not self.kind:
            return self.subject
        verb, preposition = _VERBS[self.kind]
        # The search reads the subject, so that must not depend on which secrets are known by now.
        subject = _quoted(redact(self.data)) if self.data else self.subject
        return " ".join(filter(None, (verb, subject, preposition, self.peer)))

    @property
    def place(self) -> str:
        """The innermost lines of the user's code, or else those of the request; empty if none."""
        if self.lines and self.kind != "delivery":
            return lines_text(self.lines)
        if self.request and self.request.lines:
            return f"for {lines_text(self.request.lines)}"
        return ""


class Timeline:
    """Records the events of a world from now on.

    Attributes:
        events: all of them, in their order.
    """

    def __init__(self, world: World) -> None:
        self.events: list[Event] = []
        self._kernel = world.simulation.kernel
        self._numbers: Counter[tuple[str, str, str]] = Counter()
        self._sends: dict[tuple[str, str, int, str], tuple[Origin, Origin | None]] = {}
        self._requests: dict[tuple[str, str, int], Origin] = {}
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
        kind, host, peer, _, channel, endpoint = operation
        subject, data = _subject_of(operation)
        connection = endpoint.connection if endpoint else 0
        if kind == "delivery":
            origin, request = self._sends.get((peer, host, connection, subject), (Origin(), None))
            self._requests[host, peer, connection] = origin
        else:
            origin, request = _origin_of(subject), None
            if _is_answer(operation):
                request = self._requests.get((host, peer, connection), Origin())
            self._sends[host, peer, connection, subject] = origin, request
        self._numbers[kind, host, peer] = number = self._numbers[kind, host, peer] + 1
        point = Event(self._kernel.now_ns, host, subject, kind, peer, channel, number)
        self.events.append(
            point._replace(
                lines=origin.lines,
                functions=origin.functions,
                connection=connection,
                request=request,
                data=data,
            )
        )


def command_of(subject: str) -> str:
    """Return the command in the subject of a request; empty if it has none.

    Example:
        >>> command_of("`BRPOP celery 1`"), command_of("`COMMIT`"), command_of("binary data")
        ('BRPOP', 'COMMIT', '')
    """
    match = _COMMAND.match(subject)
    return match[1] if match else ""


def _origin_of(subject: str) -> Origin:
    """Return the origin of the operation that is being announced."""
    if traced := current.traced_frames:
        own = [frame for frame in traced if not is_installed(frame.file)]
        lines = tuple((frame.file, frame.line) for frame in own or traced)
        return Origin(lines, _innermost(frame.function for frame in own), command_of(subject))
    frames = list(filter(is_users, calling(sys._getframe(2))))
    frames = list(filter(is_own, frames)) or frames  # as with `pip install --target`
    return Origin(lines_of(frames), functions_of(frames), command_of(subject))


def _is_answer(operation: Operation) -> bool:
    """Return whether a host sends on a connection that it has accepted, or an actor replies."""
    if isinstance(operation.subject, Envelope):
        return operation.subject.kind == Kind.REPLY
    return operation.endpoint is not None and operation.endpoint.dialed is None


def functions_of(frames: Iterable[FrameType]) -> str:
    """Return the names of the two innermost functions, since one alone is often a shared helper."""
    return _innermost(frame.f_code.co_name for frame in frames if is_own(frame))


def _innermost(names: Iterable[str]) -> str:
    # Whether a comprehension has a frame depends on the version of Python.
    return ".".join([name for name in names if name.isidentifier()][-2:])


def _subject_of(operation: Operation) -> tuple[str, str]:
    """Return a few words for the data, the message or the file of an operation; and its text."""
    subject = operation.subject
    if isinstance(subject, str):
        return subject or "a file", ""
    if isinstance(subject, Envelope):
        kind = Kind(subject.kind).name.lower().replace("_", " ").replace("send", "message")
        return f"the {kind} {tag_of(subject.payload)}".rstrip(), ""
    if not subject:
        return "", ""
    if _TLS_RECORD.match(subject):
        return "encrypted data", ""
    if (call := _grpc_text(subject)) is not None:
        return _beginning(call) if call else ("control frames of HTTP/2", "")
    KNOWN.add_packet(subject)
    subject = without_logins(subject)
    if sql := _SQL.match(subject):
        return _beginning(_printable(sql[1] or sql[2]))
    line = _HTTP_LINE.match(subject)
    if line is None and _HEADER.match(subject, 0, 4096):
        return "headers", ""
    if not subject.strip():
        return "whitespace", ""
    return _beginning(_printable(line[0] if line else subject))


def _beginning(text: str) -> tuple[str, str]:
    return _quoted(text), text[:_DATA_LENGTH]


def _grpc_text(data: bytes) -> str | None:
    """Describe a packet of gRPC; other programs are spared the import of protobuf and HTTP/2."""
    text: str | None = None

    def describe() -> None:
        nonlocal text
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
