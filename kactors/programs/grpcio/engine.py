"""The timers and the connections of gRPC in one process.

Theory of operation
===================

As in the original, a background thread keeps connections and deadlines going while the program does
something else. A switch of threads costs more than the parsing of a message, so a thread that waits
for a connection's events in a `Queue` reads them itself.

Nothing here waits or calls the program's code, so no locks are needed.
"""

from __future__ import annotations

import heapq
import os
import re
import socket
from collections import deque
from collections.abc import Callable
from itertools import count
from typing import Any, Final
from weakref import WeakKeyDictionary, ref

from kactors.evidence.notice import Notice
from kactors.programs.current import current
from kactors.programs.errors import AS_EXECUTABLE
from kactors.programs.network.new_sockets import simulate
from kactors.programs.network.sockets import Descriptor
from kactors.programs.network.tcp import TcpSocket
from kactors.runtime.clock import NANOSECONDS
from kactors.transport.http2.connection import Accept, Http2Connection
from kactors.transport.http2.frames import ConnectionFault, Http2Limits
from kactors.transport.streams.sim.endpoint import WINDOW_BYTES
lazy from kactors.programs.processes.process import Process
lazy from kactors.programs.processes.thread import ProgramThread

Action = Callable[[], None]

_LIMITS: Final = Http2Limits(stream_window=4 * 2**20, resets=2**31)
_VARIABLE: Final = re.compile(
    r"GRPC_(?!VERBOSITY|TRACE|ENABLE_FORK_SUPPORT|DEFAULT_SSL|SINGLE_THREADED)"
)
"""The environment variables that change the calls of the original core."""
_TUNING: Final = re.compile(
    r"grpc-compression|\w+_proxy$|GRPC_POLL_STRATEGY|GRPC_DNS_RESOLVER|grpc\.(keepalive_|http2\.|"
    r"default_compression_|optimization_target|enable_channelz|enable_census)"
)
"""Settings for speed, for the machine's network, or for noticing a dead peer sooner.

Without them, no bug stays hidden.
"""
_engines: Final[WeakKeyDictionary[Process, ref[Engine]]] = WeakKeyDictionary()

_USE_REAL_GRPCIO: Final = f"To test it, run the program {AS_EXECUTABLE}."


class Timer:
    """An action that is due at some time; setting ``action`` to None cancels it."""

    __slots__ = ("action",)

    def __init__(self, action: Action | None = None) -> None:
        self.action = action


class Engine:
    """The background thread of gRPC in a process, with the work that waits for it.

    Attributes:
        subchannels: the connections that channels share, by their target and options.
        unsent: the links that have output.
    """

    def __init__(self, process: Process) -> None:
        self.process = process
        self.subchannels: dict[object, Any] = {}
        self.unsent: dict[Link, None] = {}
        self.random = process.host.random("grpc", process.name, process.life)
        self._jobs: dict[Action, None] = {}
        self._timers: list[tuple[int, int, Timer]] = []
        self._numbers = count()
        self._alarm_ns: int | None = None
        self._thread = process.start_thread(self._run)
        for name in filter(_VARIABLE.match, os.environ):
            self.warn(name, f"the environment variable {name}")

    @staticmethod
    def of(process: Process) -> Engine:
        """Return the engine of a process, which starts at its first use."""
        engine = _engines[process]() if process in _engines else None
        if engine is None:
            engine = Engine(process)
            _engines[process] = ref(engine)
        return engine

    def warn(self, name: str, feature: str) -> None:
        """Report that the program uses a feature of gRPC that has no effect."""
        text = (
            f"uses {feature}, which has no effect here; what it changes in grpcio was not tested. "
            f"{_USE_REAL_GRPCIO}"
        )
        case = "tuning" if _TUNING.match(name) else ""
        self.process.sockets.rules.report_limit(
            Notice("ignored-input", text, case=case, input=name)
        )

    def warn_of_missing(self, name: str, event: str, reaction: str, case: str = "") -> None:
        """Report an event to which grpcio would react in a way that is not simulated."""
        text = f"{event}; grpcio {reaction}, but that is not simulated. {_USE_REAL_GRPCIO}"
        limit = Notice("not-simulated", text, case=case, feature=name)
        self.process.sockets.rules.report_limit(limit)

    def wall_time(self) -> float:
        """Return the time of the clock by which grpcio expresses deadlines."""
        return self.process.host.clock.wall_ns() / NANOSECONDS

    def after(self, seconds: float, action: Action) -> Timer:
        """Call a function after some time."""
        due_ns = self.process.host.clock.monotonic_ns() + int(seconds * NANOSECONDS)
        heapq.heappush(self._timers, (due_ns, next(self._numbers), timer := Timer(action)))
        if self._alarm_ns is None or due_ns < self._alarm_ns:
            self._alarm_ns = due_ns
            self._thread.wake()
        return timer

    def soon(self, job: Action, queue: Queue | None = None) -> None:
        """Call a function in the thread that waits for a queue, or else in the background."""
        self._jobs[job] = None
        thread = None if queue is None else queue.thread
        # The handler of a signal could keep the main thread from its work.
        (self._thread if thread is None or thread.is_main else thread).wake()

    def work(self) -> None:
        """Do the jobs that wait, and send all output."""
        jobs = self._jobs
        while jobs and not self.process.dead:
            del jobs[job := next(iter(jobs))]
            job()
        self.flush()

    def flush(self) -> None:
        """Send all output; that of a finalizer outside of the process is left to the background."""
        while self.unsent and not self.process.dead:
            if current.thread is None or current.thread.process is not self.process:
                self._thread.wake()
                return
            del self.unsent[link := next(iter(self.unsent))]
            link.flush()

    def _run(self) -> None:
        timers, clock = self._timers, self.process.host.clock
        while True:
            self._thread.clear_wake()
            self.work()
            now_ns = clock.monotonic_ns()
            if self._alarm_ns is None:
                self._thread.wait(None)
            elif self._alarm_ns > now_ns:
                # Even if its timer was cancelled, or each new call would have to wake this thread.
                self._thread.wait((self._alarm_ns - now_ns) / NANOSECONDS)
            elif timers and (timers[0][2].action is None or timers[0][0] <= now_ns):
                if (action := heapq.heappop(timers)[2].action) is not None:
                    action()
            else:
                self._alarm_ns = timers[0][0] if timers else None

    def open_socket(self, family: int) -> tuple[socket.socket, TcpSocket]:
        """Return a new socket that does not block, and its simulated state."""
        sock = socket.socket(family)
        sock.setblocking(False)
        simulated = simulate(self.process, sock)
        assert isinstance(simulated, TcpSocket), "it is a new socket of TCP"
        return sock, simulated


class Queue:
    """A queue of events, for which one thread at a time waits.

    Attributes:
        thread: the thread that waits.
    """

    __slots__ = ("_engine", "_events", "thread")

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._events: deque[Any] = deque()
        self.thread: ProgramThread | None = None

    def put(self, event: object) -> None:
        """Add an event."""
        self._events.append(event)
        if self.thread is not None:
            self.thread.wake()

    def get(self, deadline: float | None = None) -> Any:
        """Remove and return the next event; None if there is none by a time of the wall clock."""
        engine, thread = self._engine, current.thread
        assert thread is not None, "only programs have these queues"
        if deadline is not None:
            deadline += engine.process.monotonic() - engine.wall_time()
        while not self._events:
            left = None if deadline is None else deadline - engine.process.monotonic()
            if left is not None and left <= 1 / NANOSECONDS:
                return None
            self.thread = thread
            try:
                thread.wait(left)
            finally:
                self.thread = None
            engine.work()
        return self._events.popleft()


class Link:
    """An HTTP/2 connection on a simulated socket; it closes when no more streams can come.

    Args:
        on_change: called when the link has become ready, takes no more streams, or has ended.
        accept: takes the streams of a server.

    Attributes:
        is_ready: whether the other side has answered.
        problem: the reason why the link has ended; empty until then.
        queue: the queue that is most likely to get the next events.
    """

    def __init__(
        self,
        engine: Engine,
        sock: socket.socket,
        on_change: Callable[[Link], None],
        accept: Accept | None = None,
    ) -> None:
        simulated = Descriptor.socket_of(sock)
        assert isinstance(simulated, TcpSocket), "the engine has opened it, or its listener"
        self._engine, self._sock, self._simulated = engine, sock, simulated
        self._on_change: Callable[[Link], None] | None = on_change
        self.http = Http2Connection(accept, _LIMITS)
        self.http.on_output = self._note_output
        self.is_ready = False
        self.problem = ""
        self.queue: Queue | None = None
        self._is_client = accept is None
        simulated.watchers[self._on_event] = None

    def _note_output(self) -> None:
        self._engine.unsent[self] = None

    def _on_event(self, _: object) -> None:
        self._engine.soon(self.read, self.queue)

    def read(self) -> None:
        """Process what has arrived."""
        http, before = self.http, (self.is_ready, self.http.closing)
        if self.problem:
            return
        try:
            while data := self._simulated.read(WINDOW_BYTES):
                http.feed(data)
                self.is_ready = True
            self.close("Socket closed")
        except BlockingIOError:
            if self._is_client or self.is_ready:  # a server's settings go with its first answer
                self._note_output()
            if before != (self.is_ready, http.closing) and self._on_change is not None:
                self._on_change(self)
        except ConnectionFault as fault:
            self.close(f"Failed parsing HTTP/2 ({fault})")
        except OSError as error:
            self.close(str(error.strerror))

    def drain(self) -> None:
        """Take no more streams, and close after the present ones."""
        if self._is_client:
            self.http.closing = True
        else:
            self.http.close()
        self._note_output()

    def flush(self) -> None:
        """Send the output; the windows of HTTP/2 limit how much of it waits in the socket."""
        self._send()
        # A closed socket would answer the peer's next frame with a reset, and lose what waits.
        connection = self._simulated.connection
        if self.http.closing and not len(self.http) and not (connection and connection.unsent):
            self.close("Socket closed")

    def _send(self) -> None:
        connection = self._simulated.connection
        if (
            self.http.out
            and self._simulated.room >= 0
            and connection
            and connection.endpoint.opened
        ):
            self._simulated.write(self.http.take_output())

    def close(self, problem: str) -> None:
        """Close the socket, and end all streams."""
        on_change, self._on_change = self._on_change, None
        if on_change is not None:
            self.problem = problem
            self._send()
            self._simulated.watchers.clear()
            self._sock.close()
            self.http.lose()
            on_change(self)
