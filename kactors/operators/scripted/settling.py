"""Decides whether a simulated cluster has settled, or something is still pending.

Pending are changes of objects, lost segments of connections, outdated caches of controllers, and
delays of programs, controllers and their Leases that have not passed since the last change. A
change that only affects times is a heartbeat, and is ignored.
"""

import asyncio
import json
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from types import FrameType
from typing import Any, Final

import attrs

from kactors.api.errors import Forbidden, NotFound
from kactors.api.meta import annotations_of
from kactors.api.objects import Object, field
from kactors.client.controller import Controller
from kactors.cluster.addresses import CONTROLLER_MANAGER, SCHEDULER
from kactors.console.plain_text import file_and_line
from kactors.node.node_agent import LEASE_NAMESPACE
from kactors.operators.runs.observation import is_lock, lease_seconds
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.frames import awaiting, calling, is_users_module
from kactors.scenario.oracles.informers import Informers
from kactors.scenario.runner.convergence import unsettled
from kactors.scenario.runner.ground_truth import SIGNS_OF_LIFE, Change
from kactors.scenario.runner.run_environment import RunEnvironment

#: Callbacks of timers that end the wait of a task.
_WAITS: Final = ("_set_result_unless_cancelled", "_release_waiter", "_on_timeout")
#: The functions in which a task sleeps; elsewhere it waits for a connection, guarded by a timer.
_PAUSES: Final = tuple(
    f"asyncio/{name}.py" for name in ("locks", "queues", "tasks", "timeouts", "events", "futures")
)
_SIGNALS: Final = ("asyncio/locks.py", "asyncio/queues.py")
_ELECTED: Final = (CONTROLLER_MANAGER, SCHEDULER)
_LIBRARIES: Final = ("site-packages", "lib/python", "kactors/programs")

_TIME: Final = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:?\d\d)?")
#: Fields of ``metadata`` that follow from the others.
_DERIVED: Final = ("resourceVersion", "managedFields", "generation")
#: Programs that wait longer look again now and then; kopf repeats a failed handler after 60.
_LONGEST_RETRY_S: Final = 120.0
#: So often an object may change alone, each time in an otherwise quiet cluster, until that counts
#: as a heartbeat.
_ALONE: Final = 3

Site = tuple[Any, ...]
"""The place in the code where something waits."""


@attrs.frozen
class Delay:
    """A timer or retry that a program or controller is waiting for.

    Attributes:
        identity: an object that tells the delay from later ones at the same site.
        site: the place in the code that waits.
        seconds: the remaining seconds.
        text: a description of what waits, for people.
        failing: True if it is known to precede the retry of something that has failed.
    """

    identity: Any
    site: Site
    seconds: float
    text: str
    failing: bool = False


class Delays:
    """Tracks the delays that must pass before the cluster counts as settled.

    Args:
        longest_s: longer delays count as periodic checks, unless they follow a known failure.
    """

    def __init__(self, longest_s: float) -> None:
        self._longest_s = longest_s
        self._awaited: dict[int, Delay] = {}
        self._passed: dict[Site, None] = {}

    def changed(self) -> None:
        """Wait for every delay again, because something has changed."""
        self._awaited.clear()
        self._passed.clear()

    def waits_for(self, delays: Iterator[Delay]) -> str:
        """Describe the longest present delay; empty if there is none."""
        now = {id(wait.identity): wait for wait in delays}
        for key, before in self._awaited.items():
            if key not in now:
                self._passed[before.site] = None
        present = {
            key: wait
            for key, wait in now.items()
            if wait.failing
            or key in self._awaited
            or (wait.seconds <= self._longest_s and wait.site not in self._passed)
        }
        self._awaited = present
        last = max(present.values(), key=lambda wait: wait.seconds, default=None)
        return "" if last is None else f"{last.text}, for {max(0.0, last.seconds):.0f} s more"


def _process_of(program: Any) -> Any:
    """Return the latest life of a program, also of a Python command that is an executable now."""
    return (getattr(program, "executable", None) or program).process


def delays_of_program(program: Any) -> Iterator[Delay]:
    """Yield the delays of a program's tasks and threads."""
    process = _process_of(program)
    if process is None or not program.running:
        return
    if not hasattr(process, "loops"):  # an executable, of which only the next timer is known
        timer = process.next_timer()
        if timer is not None:
            identity, magnitude, seconds = timer
            text = f"{program.name} waits for a timer"
            yield Delay(identity, (program.name, magnitude), seconds, text)
        return
    for loop in process.loops:
        now = loop.time()
        for handle in tuple(loop._scheduled):
            if not handle.cancelled() and (site := _site_of_timer(handle)):
                text = f"{program.name} waits in {_user_code_location(site)}"
                yield Delay(handle, (program.name, *site), handle.when() - now, text)
    for thread in process.sleeping():
        site = tuple(map(_site_of, calling(thread.frame)))
        text = f"a thread of {program.name} sleeps in {_user_code_location(site)}"
        seconds = thread.until - process.monotonic()
        yield Delay(thread.nap, (program.name, *site), seconds, text)


def delays_of_controller(host: str, controller: Controller) -> Iterator[Delay]:
    """Yield the keys that a controller has queued, now or for later."""
    queue = getattr(controller, "queue", None)
    if queue is None:
        return
    now_ns = controller.host.clock.monotonic_ns()
    for key, entry in queue._due.items():
        problem = controller._failing.get(key)
        why = f", which has failed: {problem}" if problem else ""
        seconds = (entry[0] - now_ns) / NANOSECONDS
        yield Delay(entry, (host, key), seconds, f"{host} looks at {key} again{why}", bool(problem))
    for key in (*queue._queue, *queue._processing):
        yield Delay(key, (host, key, "now"), 0.0, f"{host} works on {key}", failing=True)


def _works(controller: Controller) -> bool:
    return controller._state == "working"


def _task_of(handle: Any) -> Any:
    """Return the task that a timer will resume; ``None`` for other timers."""
    callback = handle._callback
    if getattr(callback, "__name__", "") not in _WAITS:
        return None
    owner = getattr(callback, "__self__", None)
    if isinstance(owner, asyncio.Timeout):
        return owner._task  # type: ignore[attr-defined]
    future = (handle._args or (None,))[0]
    for waker, _ in getattr(future, "_callbacks", None) or ():
        task = getattr(waker, "__self__", None)
        if isinstance(task, asyncio.Task):
            return task
    return None


def _site_of_timer(handle: Any) -> Site:
    """Return the place of the delay that a timer ends; empty if it only guards a connection."""
    if (task := _task_of(handle)) is not None:
        frames = list(awaiting(task.get_coro()))
        return tuple(map(_site_of, frames)) if _only_waits(frames) else ()
    # A program may also set a timer itself, for its own function or for a queue or an event.
    function = getattr(handle._callback, "func", handle._callback)
    code = getattr(function, "__code__", None)
    if code and (is_users_module(function.__globals__) or code.co_filename.endswith(_SIGNALS)):
        return ((code.co_filename, code.co_name, code.co_firstlineno),)
    return ()


def _only_waits(frames: list[FrameType]) -> bool:
    """Return whether the code waits only for a time or another task, and not for a connection."""
    if not frames:
        return False
    innermost = frames[-1]
    inner = innermost.f_locals.get("fut") if innermost.f_code.co_name == "wait_for" else None
    if isinstance(inner, asyncio.Task):
        return _only_waits(list(awaiting(inner.get_coro())))
    return innermost.f_code.co_filename.endswith(_PAUSES)


def _site_of(frame: FrameType) -> tuple[str, str, int]:
    return frame.f_code.co_filename, frame.f_code.co_name, frame.f_lineno


def _user_code_location(site: Site) -> str:
    """Return the place in the user's own code, or else the outermost one."""
    own = [frame for frame in site if not any(part in frame[0] for part in _LIBRARIES)]
    if not site:
        return "an unknown place"
    file, function, line = own[-1] if own else site[0]
    return f"{function}() at {file_and_line(file, line)}"


def is_heartbeat(change: Change) -> bool:
    """Return whether only times have changed, as in Leases and in kopf's peering objects."""
    if change.resource in SIGNS_OF_LIFE:
        return True
    if change.before is None or change.after is None:
        return False
    return _text_without_times(change.before) == _text_without_times(change.after)


def _holder_of(lease: Object | None) -> Any:
    return field(lease or {}, "spec", "holderIdentity")


def _text_without_times(obj: Object) -> str:
    """Return an object as text without its times, including those inside strings."""
    metadata = {key: value for key, value in obj["metadata"].items() if key not in _DERIVED}
    plain: Any = {**obj, "metadata": metadata}
    return _TIME.sub("TIME", json.dumps(plain, sort_keys=True, default=str))


class Settling:
    """Detects pending activity: changes, starting programs, connections, delays, handlers.

    Args:
        programs: a list of the programs on simulated hosts, which may grow.
    """

    def __init__(self, environment: RunEnvironment, programs: Sequence[Any]) -> None:
        self._environment = environment
        self._programs = programs
        self._delays = Delays(_LONGEST_RETRY_S)
        self._informers = Informers(environment.scene)
        self._change = ""
        self._quiet_s, self._began_s = 0, 0.0
        self._locks: dict[tuple[str, str, str], Change] = {}  # the last write of each
        self._alone: dict[tuple[str, str, str], int] = {}
        environment.truth.on_change.append(self._on_change)

    def begin(self) -> None:
        """Ignore everything that happened before."""
        self._quiet_s, self._began_s = 0, self._environment.clock.now_s
        self._alone.clear()
        self._delays.changed()

    def _on_change(self, change: Change) -> None:
        key = (change.resource, change.namespace, change.name)
        is_built_in = change.namespace == LEASE_NAMESPACE or change.name in _ELECTED
        if key in self._locks or (is_lock(change.resource, change.after or {}) and not is_built_in):
            self._locks[key] = change
            if _holder_of(change.before) != _holder_of(change.after):  # a leader begins its work
                self._delays.changed()
        if is_heartbeat(change):
            return
        if self._quiet_s:
            self._alone[key] = self._alone.get(key, 0) + 1
            if self._alone[key] > _ALONE:
                return
        self._change = f"{change.resource} {change.name} was written just before"

    def second(self, quiet_s: float) -> str:
        """Check the second that has passed; return what is pending, or an empty text."""
        waits = self._pending()
        self._quiet_s = 0 if waits else self._quiet_s + 1
        if waits or self._quiet_s < quiet_s:
            return waits or "it has been quiet for too short a time"
        return next(self._unfinished(), "")

    def _pending(self) -> str:
        """Describe what is changing, or will change by itself."""
        if self._change:
            text, self._change = self._change, ""
            self._delays.changed()
            return text
        for program in self._programs:
            waits = program.restarts or not program.exits
            started = _process_of(program) is not None and program.running
            if waits and not started and program.host.machine.up:
                ending = (
                    f" It ended with status {program.exits[-1].status}." if program.exits else ""
                )
                return f"{program.name} is about to start.{ending}"
        for program in self._programs:
            for endpoint in program.host.machine.network.stack.endpoints:
                if endpoint.retrying:
                    return f"the connection {endpoint} - {endpoint.peer} sends again what was lost"
        return self._delays.waits_for(self._all_delays())

    def _all_delays(self) -> Iterator[Delay]:
        for program in self._programs:
            yield from delays_of_program(program)
        clock = self._environment.clock
        for key, change in self._locks.items():
            # A candidate only polls, and counts the duration from its own start. So two
            # durations are awaited, but only one is compared with the longest retry.
            age_s = clock.now_s - max(self._began_s, clock.seconds(change.at_ns))
            duration_s = lease_seconds(change.after or {})
            if (left_s := min(duration_s, 2 * duration_s - age_s)) > 0:
                yield Delay(change, key, left_s, f"the lock {change.name} may get a new holder")
        controllers = self._users_controllers()
        working = {controller.name for _, controller in controllers if _works(controller)}
        for host, controller in controllers:
            if _works(controller) or controller.name not in working:  # else it only stands by
                yield from delays_of_controller(host, controller)

    def _users_controllers(self) -> list[tuple[str, Controller]]:
        controllers = self._environment.cluster.observer.of_kind(Controller)
        return [pair for pair in controllers if pair[0] not in self._environment.scenario.hosts]

    def _unfinished(self) -> Iterator[str]:
        """Yield descriptions of unfinished work, although nothing is active."""
        truth = self._environment.truth
        yield from (problem.text for problem in unsettled(self._environment.view()))
        for host, controller in self._users_controllers():
            factory = getattr(controller, "informers", None)
            for resource, selection, informer in factory.entries() if factory else ():
                lag = self._informers.difference(resource, selection, informer)
                if lag and not isinstance(informer.problem, Forbidden | NotFound):  # which lasts
                    yield f"{host} works with outdated data: {lag}"
        for plural in truth.names():
            for (_, name), obj in truth.objects(plural).items():
                for handler, problem in _kopf_progress(obj):
                    description = f"kopf has not finished {handler} of {plural}/{name}"
                    yield f"{description}: {problem}" if problem else description


def _kopf_progress(obj: Any) -> Iterator[tuple[str, str]]:
    """Yield kopf's unfinished handlers, each with its last error."""
    progress = dict(field(obj, "status", "kopf", "progress", default={}))
    for key, text in annotations_of(obj).items():
        with suppress(ValueError):  # other annotations may quote a spec with the same words
            if text.startswith("{") and {"started", "retries"} <= json.loads(text).keys():
                progress[key.partition("/")[2]] = json.loads(text)
    for handler, record in progress.items():
        if not (record.get("success") or record.get("failure")):
            yield handler, record.get("message") or ""
