"""Replays a trace with an unmodified scheduler, on a simulated host beside our API server.

A trace can span months, and an idle scheduler still wakes every second. So the trace has a clock of
its own, which follows that of the simulation only while pods wait and the scheduler may still act.
The wall clocks of all hosts are set to it, so that every timestamp in the API is one of the trace;
the scheduler's timers run on the monotonic clock, which does not jump. ADR 30 has the reasons.
"""

import os
import shlex
from collections import deque
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import attrs

from kactors.actors import System, World
from kactors.actors.errors import leaves
from kactors.api.features import MINOR
from kactors.api.meta import get_condition, name_of
from kactors.api.objects import Object, field
from kactors.bench.errors import BenchError
from kactors.bench.meters import process_usage
from kactors.bench.meters.adapting import PodAdapter, probe_objects
from kactors.bench.meters.cluster import CLIENT, BenchCluster, bench_world
from kactors.bench.meters.external import ExternalScheduler, takes_no_pods
from kactors.bench.notices import (
    distortion,
    omission,
    still_waiting,
    unmeasured_extra,
)
from kactors.bench.progress import Progress, silent
from kactors.bench.traces.events import SECOND, Trace
from kactors.bench.traces.results.meter import Meter
from kactors.bench.traces.simulation.mirror import POD_PREFIX, Mirror
from kactors.bench.traces.simulation.player import Player
from kactors.client.indexer import Lister
from kactors.client.informer import ResourceEventHandlerFuncs, SharedInformerFactory
from kactors.programs.errors import ProgramError
from kactors.runtime import Event, current_host, current_time_ns, move_on_after, open_nursery

_HOST: Final = "scheduler"
#: Below ``/var`` a program never sees the machine's own files.
_KUBECONFIG: Final = "/var/run/kubernetes/kubeconfig"
_CONFIG: Final = "/var/run/kubernetes/scheduler.json"
#: A reaction within this time counts as immediate, as all decisions of our own scheduler do.
_REACTION_NS: Final = 5_000_000
#: A scheduler that has done nothing for this long is taken to wait for the next change. The
#: longest backoff of kube-scheduler is ten seconds.
_QUIET_NS: Final = 11 * SECOND
#: kube-scheduler tries a waiting pod again after this time, even if nothing has changed.
_RETRY_NS: Final = 300 * SECOND
#: The scheduler gets this long after the last change; it looks for such pods twice a minute.
_FINAL_QUIET_NS: Final = _RETRY_NS + 40 * SECOND
_START_SECONDS: Final = 120.0
#: Clocks count nanoseconds in 64 bits, and so end in the year 2262.
_YEARS_MAX: Final = 200
_CLOCK_MAX_NS: Final = _YEARS_MAX * 365 * 86_400 * SECOND
_CLOCK_STOPPED: Final = distortion(
    "clock-stopped",
    f"the scheduler's clock has stopped after {_YEARS_MAX} years of the trace: shorten the replay "
    "with --until",
)
_LATE_RETRY: Final = distortion(
    "late-retry",
    "a pod waited for five minutes on the scheduler's own clock, which skips idle time, while no "
    "running pod ended; kube-scheduler then moves it to the back of its queue and policies do "
    "not, so the waits may differ for that reason alone; allow for that when you compare them",
)
_NOT_MEASURED: Final = unmeasured_extra(
    "own-usage",
    "its own CPU time and memory are not measured, because it has no process: a Python program "
    "runs inside of the simulation; --meter live measures it",
)


@attrs.frozen
class ExternalContender:
    """An executable in a comparison, with the release whose API it gets."""

    scheduler: ExternalScheduler
    minor: int = MINOR

    @property
    def name(self) -> str:
        """Its name in the results."""
        return self.scheduler.name

    def replay(self, trace: Trace, seed: int = 0, progress: Progress = silent) -> "ExternalReplay":
        """Prepare a replay of a trace."""
        return ExternalReplay(trace, self, seed, progress)


class ExternalReplay:
    """One replay of a trace.

    Attributes:
        meter: the results, also after an interrupt.
    """

    def __init__(
        self, trace: Trace, contender: ExternalContender, seed: int, progress: Progress
    ) -> None:
        self.meter = Meter(trace)
        self.meter.detail = "fast"
        self._trace = trace
        self._scheduler = scheduler = contender.scheduler
        self._minor = contender.minor
        self._seed = seed
        self._progress = progress
        self._adapter = PodAdapter(scheduler.scheduler_name, scheduler.manifests, "priority")
        #: The UID of each pod that was bound, with its node, or deleted, with an empty one.
        self._reports: deque[tuple[str, str]] = deque()
        self._reported = Event()
        self._player: Player | None = None
        self._program: Any = None
        #: The wall time at which the trace begins, and the executable's CPU time before its pods.
        #: Only user time counts, because the kernel charges the stops of tracing to system time.
        self._origin_ns = 0
        self._start_up_seconds = 0.0
        if trace.has_gangs and not self._adapter.group_version:
            text = (
                "gangs are scheduled pod by pod: --scheduler-manifests has no CRD for PodGroups; "
                "add it there if the scheduler supports gangs"
            )
            self.meter.notes.append(omission("gangs", text))

    def run(self) -> None:
        """Replay the trace until nothing more can happen.

        Raises:
            BenchError: the scheduler exits or takes no pods, or an object is refused.
        """
        began = process_usage.cpu_seconds(process_usage.with_descendants([os.getpid()]))
        with (
            TemporaryDirectory(prefix="kactors-") as folder,
            bench_world(self._seed, instant=True) as world,
        ):
            unhandled = world.simulation.unhandled
            unhandled.silence()  # They go into the benchmark's verdict.
            cluster = BenchCluster(world, 1, self._seed, None, self._minor, fast=True)
            try:
                world.call(CLIENT, partial(self._main, world, cluster, Path(folder)))
                self.meter.complete = True
            except ExceptionGroup as group:
                raise next(leaves(group)) from group
            finally:
                family = process_usage.with_descendants([os.getpid()])
                self.meter.cpu_seconds = process_usage.cpu_seconds(family) - began
                traced = _traced_processes()
                self.meter.memory_bytes = process_usage.peak_memory(traced)
                if self._player is not None:
                    used = process_usage.user_seconds(traced) - self._start_up_seconds
                    self.meter.scheduler_cpu_seconds = max(used, 0.0)  # it may have exited
                    if self.meter.complete and not traced:
                        self.meter.notes.append(_NOT_MEASURED)
                    self._player.finish()
                    if self._player.now_ns > _CLOCK_MAX_NS:
                        self.meter.notes.append(_CLOCK_STOPPED)
            self.meter.notes += world.simulation.limits_met
            self.meter.notes += [error.notice for error in unhandled.so_far()]

    def _end_start_up(self) -> None:
        self._start_up_seconds = process_usage.user_seconds(_traced_processes())

    def _set_clocks(self, world: World) -> int:
        """Set the wall clocks of all hosts to the time of the trace, once it runs; return it."""
        if self._player is None:
            return current_host().clock.wall_ns()
        wall_ns = self._origin_ns + min(self._player.now_ns, _CLOCK_MAX_NS)
        for host in world.hosts.values():
            clock = host.machine.clock
            clock.jump(wall_ns - clock.wall_ns())
        return wall_ns

    async def _main(
        self, world: World, cluster: BenchCluster, folder: Path, system: System
    ) -> None:
        client = await cluster.admin(system)
        mirror = Mirror(client, self._adapter, partial(self._set_clocks, world))
        await mirror.install(self._scheduler.manifests)
        self._start_program(world, cluster.serve_http(world, _HOST), folder)
        async with open_nursery() as nursery:
            informers = SharedInformerFactory(client, nursery.start_soon)
            pods = informers.informer("pods")
            pods.add_handler(
                ResourceEventHandlerFuncs(update=self._on_update, delete=self._on_delete)
            )
            await informers.wait_for_cache_sync()
            await self._await_first_binding(mirror, pods.lister)
            # Timestamps have whole seconds, and so they fall into the same ones as in the trace.
            self._origin_ns = (current_host().clock.wall_ns() // SECOND + 1) * SECOND
            self._end_start_up()
            mirror.before_next_pod = self._end_start_up  # reading the first nodes is part of it
            gangs = bool(self._adapter.group_version)
            self._player = Player(self._trace, mirror, self.meter, gangs=gangs)
            await self._play(self._player, mirror)
            if mirror.waiting:
                uid, name = next(iter(mirror.waiting.items()))
                condition = get_condition(_stored(pods.lister, uid), "PodScheduled") or {}
                reason = condition.get("message") or "the scheduler gives no reason"
                self.meter.notes.append(still_waiting(len(mirror.waiting), name, reason))
            nursery.cancel_scope.cancel()

    def _start_program(self, world: World, kubeconfig: str, folder: Path) -> None:
        texts = {_KUBECONFIG: kubeconfig, _CONFIG: self._scheduler.config_text(_KUBECONFIG)}
        files = {path: str(folder / Path(path).name) for path in texts}
        for path, text in texts.items():
            Path(files[path]).write_text(text, encoding="utf-8")
        try:
            self._program = world.add_host(_HOST).run_program(
                shlex.join(self._scheduler.command(_KUBECONFIG, _CONFIG)),
                name=_HOST,
                environment={"KUBECONFIG": files[_KUBECONFIG]},
                files=files,
                may_fail=True,
            )
        except ProgramError as problem:
            raise BenchError(f"{self._scheduler.name}: {problem}") from problem
        self._program.on_output = lambda _data: None  # its log would bury the results

    async def _await_first_binding(self, mirror: Mirror, pods: Lister) -> None:
        """Wait until the scheduler binds a pod that is not part of the trace."""
        node, pod = probe_objects("default")
        pod["metadata"]["uid"] = "probe"
        mirror.put(node)
        mirror.put(pod)
        await mirror.flush()
        with move_on_after(_START_SECONDS):
            while not self._reports:
                await mirror.open_queue()
                await self._await_report(SECOND)
        if not self._reports:
            stored, output = _stored(pods, "probe"), getattr(self._program, "output", "")
            raise takes_no_pods(self._scheduler.scheduler_name, _START_SECONDS, stored, output)
        mirror.delete(pod)
        mirror.delete(node)
        await mirror.flush()

    async def _play(self, player: Player, mirror: Mirror) -> None:
        quiet_ns = 0
        while True:
            changed = await mirror.flush()
            if changed and mirror.waiting:
                quiet_ns = 0
                await self._await_report(_REACTION_NS)
            if self._reports:
                self._apply_reports(player, mirror)
                continue
            self._progress(self.meter.arrived)
            next_ns = player.next_ns()
            if next_ns is not None:
                self._note_late_retry(mirror)
            left_ns = (_FINAL_QUIET_NS if next_ns is None else _QUIET_NS) - quiet_ns
            if mirror.waiting and left_ns > 0 and not player.is_over:
                stop_ns = self._trace.until_ns if next_ns is None else next_ns
                limit_ns = left_ns if stop_ns is None else min(left_ns, stop_ns - player.now_ns)
                waited_ns = await self._await_report(limit_ns)
                quiet_ns += waited_ns
                player.advance(player.now_ns + waited_ns)
            elif next_ns is None:
                return
            else:
                player.advance(next_ns)

    def _note_late_retry(self, mirror: Mirror) -> None:
        is_due = mirror.longest_unchanged_wait_ns() > _RETRY_NS
        if is_due and len(mirror.waiting) > 1 and _LATE_RETRY not in self.meter.notes:
            self.meter.notes.append(_LATE_RETRY)

    async def _await_report(self, limit_ns: int) -> int:
        """Wait until the scheduler has bound or deleted a pod; return the time that has passed."""
        began_ns = current_time_ns()
        self._reported = Event()
        with move_on_after(limit_ns / SECOND) as timeout:
            if not self._reports:
                await self._reported.wait()
        if exits := self._program.exits:
            output = getattr(self._program, "output", "") or str(exits[-1].error or "")
            raise self._scheduler.ended(exits[-1].status, output)
        return limit_ns if timeout.cancelled_caught else min(current_time_ns() - began_ns, limit_ns)

    def _apply_reports(self, player: Player, mirror: Mirror) -> None:
        while self._reports:
            uid, node = self._reports.popleft()
            if node not in mirror.nodes:
                player.evicted(uid, preempted=not node)
            elif uid in mirror.waiting:
                mirror.started(uid)
                player.bound(uid, mirror.nodes[node])

    def _on_update(self, old: Object, new: Object) -> None:
        uid = name_of(new).removeprefix(POD_PREFIX)
        if (node := field(new, "spec", "nodeName")) and not field(old, "spec", "nodeName"):
            self._reports.append((uid, node))
            self._reported.set()
        elif self._player and not node and (condition := get_condition(new, "PodScheduled")):
            self._player.rejected(uid, condition.get("message") or "")

    def _on_delete(self, pod: Object) -> None:
        uid = name_of(pod).removeprefix(POD_PREFIX)
        if self._player is not None and self._player.is_alive(uid):
            self._reports.append((uid, ""))
            self._reported.set()


def _traced_processes() -> set[int]:
    """Return the processes of the executable: those below our children, which are its tracers."""
    family = process_usage.with_descendants([os.getpid()]) - {os.getpid()}
    return family - process_usage.children_of(os.getpid())


def _stored(pods: Lister, uid: str) -> Object:
    """Return the pod in the API that has this UID in the trace."""
    return next((pod for pod in pods.list() if name_of(pod) == f"{POD_PREFIX}{uid}"), {})
