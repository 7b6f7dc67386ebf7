"""Programs that must pause, such as operators, do not compute or repeat a call without end.

No finite run proves that a loop is endless, so the bounds lie well beyond a burst of real work.
Calls and lines are counted in virtual time, so a replay ends at the same one. A computation takes
no virtual time, and is bounded by its CPU time instead.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from typing import Any, Final
from zlib import crc32

import attrs

from kactors import wire
from kactors.api.requests import ApiRequest, ApiWatch
from kactors.cluster.addresses import APISERVER
from kactors.cluster.http_front import HTTP_FRONT
from kactors.cluster.stale_caches import client_host
from kactors.faults.watcher import tag_of
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.sim import LivelockError, NeverAwaitsError
from kactors.scenario.oracle import Oracle, Scene
from kactors.scenario.runner.logs import Logs
from kactors.scenario.runner.programs import Programs
from kactors.transport.endpoint import join_endpoint
from kactors.transport.envelope import Envelope
from kactors.transport.hooks import Verdict
from kactors.transport.streams.sim.endpoint import Endpoint
lazy from kactors.programs.current import current

#: The signature of a violation.
BUSY_LOOP: Final = "program: busy loop"

#: A longer time between two calls is a pause.
_PAUSE_NS: Final = 100_000_000
#: A request takes about 2 ms. A longer gap than this is either a short pause, such as those of
#: client-go's rate limiter, or one of the network's rare delays. So it only excuses repetitions.
_GAP_NS: Final = 8_000_000
_EXCUSED_BY_GAP: Final = 25
#: A call is a repetition if the same one was made this recently.
_RECENT_NS: Final = NANOSECONDS // 2
_REPETITIONS_MAX: Final = 1000
#: A call that is no repetition is progress, and excuses this many repetitions.
_EXCUSED_BY_PROGRESS: Final = 10
#: The bound for calls that all differ, as in a loop that creates ever more objects. It holds from a
#: rate on that the timers of a few hundred objects do not reach together.
_CALLS_MAX: Final = 10_000
_CALLS_A_SECOND: Final = 300
_LINES_MAX: Final = 50_000
#: The virtual time for which an executable may make system calls without ever waiting, which is
#: about 200,000 of them, and that for which it may spin in a loop that changes nothing.
_RUNNING_S: Final = 2
_COMPUTING_S: Final = 60
_SHOWN_MAX: Final = 3
_LINE_WIDTH: Final = 200


@attrs.define
class Streak:
    """The requests and connections that a program has made since its last pause."""

    began_ns: int = 0
    latest_ns: int = 0
    calls: int = 0
    _repetitions: int = 0
    _times: dict[object, int] = attrs.Factory(dict)
    _texts: Counter[str] = attrs.Factory(Counter)

    def add(self, now_ns: int, text: str, key: object = None) -> bool:
        """Count a call, which ``key`` identifies; return whether the streak is a busy loop."""
        if now_ns - self.latest_ns > _PAUSE_NS or self.calls >= _CALLS_MAX:
            self.began_ns, self.calls, self._repetitions = now_ns, 0, 0
            self._times.clear()
            self._texts.clear()
        elif now_ns - self.latest_ns > _GAP_NS:
            self._repetitions = max(0, self._repetitions - _EXCUSED_BY_GAP)
        self.latest_ns = now_ns
        self.calls += 1
        self._texts[text] += 1
        if now_ns - self._times.get((text, key), -2 * _RECENT_NS) <= _RECENT_NS:
            self._repetitions += 1
        else:
            self._repetitions = max(0, self._repetitions - _EXCUSED_BY_PROGRESS)
        self._times[text, key] = now_ns
        is_fast = (now_ns - self.began_ns) * _CALLS_A_SECOND <= self.calls * NANOSECONDS
        return self._repetitions >= _REPETITIONS_MAX or (self.calls >= _CALLS_MAX and is_fast)

    @property
    def is_suspect(self) -> bool:
        """True if the streak has come a good part of the way to a busy loop."""
        return self._repetitions >= _REPETITIONS_MAX // 10

    @property
    def activity(self) -> str:
        """The most frequent calls, in an order that does not depend on their numbers."""
        repeated = [text for text, count in self._texts.most_common(_SHOWN_MAX) if count > 1]
        return ", ".join(sorted(repeated)) or "different calls"

    @property
    def summary(self) -> str:
        """The number of calls, their duration, and the most frequent ones."""
        seconds = (self.latest_ns - self.began_ns) / NANOSECONDS
        frequent = self._texts.most_common(_SHOWN_MAX)
        texts = [f"{text} ({count} times)" for text, count in frequent if count > 1]
        shown = ", ".join(texts) or f"such as {frequent[0][0]}"
        return f"{self.calls} calls in {seconds:.2g} s without a pause: {shown}"


class BusyLoops(Oracle):
    """Reports a program in a busy loop, and pauses its host so that the run can end.

    Args:
        hosts: the hosts of the programs that must pause.

    Attributes:
        activity: what the first loop does, without the details that differ between runs.
    """

    name = "program"
    activity = ""

    def __init__(
        self, scene: Scene, hosts: Collection[str], programs: Programs, logs: Logs
    ) -> None:
        super().__init__(scene)
        self._world = world = scene.cluster.world
        self._programs = programs
        self._masters = frozenset(scene.cluster.topology.master_names)
        # Requests and connections share a streak, so that progress in one excuses the other.
        self._streaks = {host: Streak() for host in hosts}
        #: The number of lines since the last pause, and the time of the last one.
        self._lines = dict.fromkeys(hosts, (0, 0))
        world.network.on_deliver.append(self._on_delivered)
        # Requests come from the HTTP front, so the nodes' links keep their shortcuts.
        nodes = frozenset(scene.cluster.topology.node_names)
        world.network.scopes[self._on_delivered] = lambda *ends: nodes.isdisjoint(ends)
        world.network.tcp.on_failure.append(self._on_call_failed)
        world.network.tcp.on_close.append(self._on_closed)
        world.network.tcp.on_unknown_name.append(self._on_unknown_name)
        logs.on_lines.append(self._on_lines)

    def _accuse(self, host: str, activity: str, predicate: str) -> None:
        machine: Any = self._world.hosts[host].machine
        if not machine.paused:
            machine.pause()
            self.activity = self.activity or activity
            self.object_to("busy loop", f"{host} is in a busy loop: it {predicate}")
            _suspend_caller()

    def _on_delivered(self, envelope: Envelope) -> Verdict:
        if (
            envelope.target.name == APISERVER
            and envelope.source.name.startswith(HTTP_FRONT)
            and tag_of(envelope.payload) in {"api.request", "api.watch"}
        ):
            request = wire.decode(envelope.payload)
            assert isinstance(request, ApiRequest | ApiWatch), request
            self._count(client_host(self._world, envelope, request), *_identity_of(request))
        return Verdict.PASS

    def _on_call_failed(self, endpoint: Endpoint) -> None:
        if endpoint.dialed is not None:
            target = join_endpoint(*endpoint.dialed)
            self._count(endpoint.stack.name, f"a failed connection to {target}")

    def _on_closed(self, endpoint: Endpoint) -> None:
        # Those to the API server are counted by their requests, which tell progress from a loop.
        if endpoint.dialed is not None and endpoint.peer.stack.name not in self._masters:
            self._count(endpoint.stack.name, f"a connection to {join_endpoint(*endpoint.dialed)}")

    def _on_unknown_name(self, host: str, name: str) -> None:
        self._count(host, f"a lookup of the unknown name {name}")

    def _count(self, host: str, text: str, key: object = None) -> None:
        streak = self._streaks.get(host)
        if streak is not None and streak.add(self.scene.now_ns, text, key):
            self._accuse(host, streak.activity, f"has made {streak.summary}")

    def _on_lines(self, host: str, lines: Sequence[str]) -> None:
        if host in self._lines and lines:
            (count, latest_ns), now_ns = self._lines[host], self.scene.now_ns
            if now_ns - latest_ns > _GAP_NS:  # the program has paused, so a new count begins
                count = 0
            count += len(lines)
            self._lines[host] = count, now_ns
            if count >= _LINES_MAX:
                text = f"has printed {count} lines without a pause, the last: "
                self._accuse(host, "printed", text + lines[-1][:_LINE_WIDTH])

    def _executables(self) -> Iterator[tuple[str, Any]]:
        for host in self._lines:
            process = self._programs.process_of(host)
            if hasattr(process, "running_ns") and process.status is None:
                machine: Any = self._world.hosts[host].machine
                if machine.up and not machine.paused:
                    yield host, process

    def look(self) -> None:
        """Check the executables, whose loops may consist of calls that stay on their host."""
        for host, process in self._executables():
            is_running = process.running_ns >= _RUNNING_S * NANOSECONDS
            if is_running or process.computing_ns >= _COMPUTING_S * NANOSECONDS:
                seconds = _RUNNING_S if is_running else _COMPUTING_S
                doing = "made system calls" if is_running else "computed"
                text = f"has {doing} for {seconds} virtual seconds without a pause"
                self._accuse(host, doing, text)

    def waits(self) -> bool:
        """Return whether a program has not paused for a second, so that it may be in a loop."""
        now_ns = self.scene.now_ns
        return any(
            process.computing_ns >= NANOSECONDS for _, process in self._executables()
        ) or any(
            now_ns - streak.latest_ns <= _PAUSE_NS and streak.is_suspect
            for streak in self._streaks.values()
        )

    @contextmanager
    def guarding(self) -> Iterator[None]:
        """Report a program that has kept the simulation from going on, instead of raising."""
        try:
            yield
        except (LivelockError, NeverAwaitsError) as problem:
            if problem.host not in self._lines:
                raise
            activity = "computed" if isinstance(problem, NeverAwaitsError) else "took steps"
            self._accuse(problem.host, activity, problem.predicate)


def _identity_of(request: ApiRequest | ApiWatch) -> tuple[str, object]:
    """Return a request in words, and what else tells it from others."""
    key = request.namespace, request.query.get("labelSelector"), request.query.get("fieldSelector")
    if isinstance(request, ApiWatch):
        return f"watch {request.resource}", key
    if request.resource == "events":  # a loop may record a new one in each round
        return f"{request.verb} events", None
    resource = f"{request.resource}/{request.subresource}".rstrip("/")
    text = f"{request.verb} {resource} {request.name}".rstrip()
    return text, (key, crc32(request.body) if request.verb == "create" else 0)


def _suspend_caller() -> None:
    """Take the processor from a Python program that is within a call, since it may never wait."""
    if current.thread is not None:
        current.thread.sleep(1.0)
