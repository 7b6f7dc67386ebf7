"""The processor and the memory of a simulated machine.

Theory of operation
===================

The cores are shared equally among the processes that have work, as by Linux, and the share of a
process is shared equally among its *jobs*, as by Go among goroutines. A job uses one core at most.
So a long list slows down a short request, but does not block it.

All jobs of a process advance at the same rate. Each process therefore counts the CPU time that one
job has received (``progress``), and a job ends when that count reaches a mark. Nothing is updated
per job, and the counts are brought up to date only when a job is added or a timer fires.

Most work needs neither a timer nor a task switch. If a job would end within `NOTICEABLE_S`, its
caller continues at once, and the job only takes its share from others. While a core is free, such
jobs are not even entered one by one, but as a sum.

Go lets a goroutine run for 10 ms before it preempts it (``forcePreemptNS`` in ``runtime/proc.go``).
So a new job first waits for one time slice of each long job that is ahead of it. Without this, a
thousand lists on two cores would delay the renewal of a Lease by half a second instead of five.

If the processes use more memory than the machine has, the largest one is killed, as by Linux.
"""

from __future__ import annotations

from collections.abc import Callable
from heapq import heapify, heappop, heappush
from math import ceil, inf
from typing import Final, NamedTuple

from kactors.interpreter import classes
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.hardware import UNLIMITED_PROCESS, Hardware, Process
from kactors.runtime.interface import Waiter, current
from kactors.runtime.sim.task import CALLBACK, TRUE_NS, Entry
lazy from kactors.runtime.sim.host import SimHost

#: Minimum duration of work for which callers wait, in seconds.
NOTICEABLE_S: Final = 0.01
#: The time slice of a goroutine, in seconds. Longer jobs use whole slices.
_SLICE_S: Final = 0.01
#: Small jobs are summed up to this size while a core is free, in seconds.
_SUM_S: Final = 0.005
#: A kubelet resets the back-off of a container after ten minutes.
_RECENT_NS: Final = 600 * NANOSECONDS
_GIB: Final = 1 << 30


@classes.frozen
class MemoryKill:
    """The kill of a process because its machine had no memory left.

    Attributes:
        at_ns: the true time.
        limit_bytes: the memory of the machine.
        purpose: the purpose for which the process used most memory.
        purpose_bytes: the memory that it used for that purpose.
    """

    host: str
    process: str
    at_ns: int
    limit_bytes: float
    purpose: str
    purpose_bytes: float

    @property
    def text(self) -> str:
        """A description of the kill."""
        return (
            f"{self.process} on {self.host} was killed for lack of memory: "
            f"{self.purpose_bytes / _GIB:.1f} of {self.limit_bytes / _GIB:g} GiB "
            f"were used for {self.purpose}"
        )


class _Job(NamedTuple):
    """CPU time that a process has to receive.

    Attributes:
        mark: the progress of the process at which the job ends.
        number: orders jobs with equal marks.
        waiter: woken at the end; None for work in the background.
    """

    mark: float
    number: int
    is_long: bool
    waiter: Waiter[None] | None


class SimProcess(Process):
    """A process on a simulated machine; see `Process`.

    Attributes:
        name: the name of its actor.
        jobs: the unfinished jobs, as a heap.
        long_jobs: the number of those that use whole time slices.
        progress: the CPU time that a job would have received since the start, in seconds.
        rate: the share of a core that each job receives at present.
        memory: the bytes in use, by purpose.
        size_bytes: the sum of ``memory``.
        ended: whether it was killed or replaced.
    """

    limited = True

    def __init__(self, hardware: SimHardware, name: str, recent_kills: int) -> None:
        self.name = name
        self.recent_kills = recent_kills
        self.jobs: list[_Job] = []
        self.long_jobs = 0
        self.progress = 0.0
        self.rate = 1.0
        self.memory: dict[str, float] = {}
        self.size_bytes = 0.0
        self.ended = False
        self._hardware = hardware
        self._sum_s = 0.0

    def try_work(self, seconds: float, purpose: str) -> bool:
        """See `Process.try_work`."""
        hardware = self._hardware
        seconds /= hardware.speed
        if seconds >= NOTICEABLE_S or self.ended:
            return False
        if hardware.crowded:
            queued_s, rate = hardware.prospect(self)
            if queued_s + seconds / rate >= NOTICEABLE_S:
                return False
            hardware.add_job(self, seconds)
        else:
            self._sum_s += seconds
            if self._sum_s >= _SUM_S:
                hardware.add_job(self, self._sum_s)
                self._sum_s = 0.0
        hardware.demand[purpose] = hardware.demand.get(purpose, 0.0) + seconds
        return True

    async def work(self, seconds: float, purpose: str) -> None:
        """See `Process.work`."""
        if self.try_work(seconds, purpose):
            return
        hardware = self._hardware
        runtime = current.runtime  # not the kernel itself: the caller may be an asyncio task
        seconds /= hardware.speed
        hardware.demand[purpose] = hardware.demand.get(purpose, 0.0) + seconds
        queued_s, _ = hardware.prospect(self)
        if queued_s:
            await runtime.sleep(queued_s)
        if self.ended:  # the actor is about to be cancelled, and must not answer before
            await runtime.sleep_forever()
        waiter = runtime.waiter()
        job = hardware.add_job(self, seconds, waiter)
        try:
            await waiter.wait()
        except BaseException:
            hardware.cancel_job(self, job)
            raise

    def charge(self, seconds: float, purpose: str) -> None:
        """See `Process.charge`."""
        if not self.try_work(seconds, purpose) and not self.ended:
            hardware = self._hardware
            seconds /= hardware.speed
            hardware.demand[purpose] = hardware.demand.get(purpose, 0.0) + seconds
            hardware.add_job(self, seconds)

    def allocate(self, size_bytes: float, purpose: str) -> None:
        """See `Process.allocate`."""
        self.resize(self.memory.get(purpose, 0.0) + size_bytes, purpose)

    def resize(self, size_bytes: float, purpose: str) -> None:
        """See `Process.resize`."""
        if self.ended:
            return
        growth = max(size_bytes, 0.0) - self.memory.pop(purpose, 0.0)
        if size_bytes >= 1:  # less is left by rounding
            self.memory[purpose] = size_bytes
        self.size_bytes += growth
        self._hardware.grow(growth)


class SimHardware(Hardware):
    """The cores and the memory of a simulated host; see the module.

    Args:
        host: the host. Its processes end when it crashes.
        kill: ends the life of an actor, given its name and the reason.
        cores: the number of cores; may be a fraction, like a limit of a container.
        memory_bytes: the size of the memory.
        speed: the speed of a core, relative to the one on which costs were measured.

    Attributes:
        crowded: whether a further job would get less than a whole core.
        busy_s: the CPU time that was provided until ``updated_ns``, in seconds.
        used_bytes: the memory in use.
        peak_bytes: the highest memory use; an observer may reset it.
        demand: the requested CPU time by purpose, in seconds; an observer may clear it.
        kills: the kills of processes so far.
    """

    def __init__(
        self,
        host: SimHost,
        kill: Callable[[str, str], object],
        *,
        cores: float,
        memory_bytes: float = inf,
        speed: float = 1.0,
    ) -> None:
        self.host = host
        self.cores = cores
        self.memory_bytes = memory_bytes
        self.speed = speed
        self.crowded = cores < 1
        self.busy_s = 0.0
        self.updated_ns = host.kernel.now_ns
        self.used_bytes = self.peak_bytes = 0.0
        self.demand: dict[str, float] = {}
        self.kills: list[MemoryKill] = []
        self._kill = kill
        self._processes: dict[str, SimProcess] = {}
        self._working: list[SimProcess] = []
        self._jobs_made = 0
        self._waiters = 0
        self._timer: Entry | None = None
        self._booted_ns = 0
        host.on_crash.append(self._on_crash)

    def start_process(self, name: str) -> Process:
        """See `Hardware.start_process`."""
        if name in self._processes:
            self._end(self._processes[name])
        since_ns = max(self._booted_ns, self.host.kernel.now_ns - _RECENT_NS)
        kills = sum(kill.process == name and kill.at_ns >= since_ns for kill in self.kills)
        process = self._processes[name] = SimProcess(self, name, kills)
        return process

    def process(self, name: str) -> Process:
        """See `Hardware.process`."""
        return self._processes.get(name, UNLIMITED_PROCESS)

    def _on_crash(self) -> None:
        for process in tuple(self._processes.values()):
            self._end(process)
        self._booted_ns = self.host.kernel.now_ns + 1

    def _end(self, process: SimProcess) -> None:
        """Remove the jobs of a process, and free its memory."""
        self._advance()
        del self._processes[process.name]
        process.ended = True
        self._waiters -= sum(job.waiter is not None for job in process.jobs)
        process.jobs.clear()
        process.long_jobs = 0
        self.used_bytes = sum(other.size_bytes for other in self._processes.values())
        self._share()
        self._set_timer()

    # -- the memory ------------------------------------------------------------------------

    def grow(self, size_bytes: float) -> None:
        """Count more memory as used; kill the largest process if there is none left."""
        self.used_bytes += size_bytes
        if self.used_bytes > self.peak_bytes:
            self.peak_bytes = min(self.used_bytes, self.memory_bytes)
        while self.used_bytes > self.memory_bytes:
            victim = max(self._processes.values(), key=lambda process: process.size_bytes)
            purpose = max(victim.memory, key=victim.memory.__getitem__)
            # The last allocation is counted as far as it has succeeded.
            size = max(0.0, victim.memory[purpose] - (self.used_bytes - self.memory_bytes))
            now_ns = self.host.kernel.now_ns
            kill = MemoryKill(self.host.name, victim.name, now_ns, self.memory_bytes, purpose, size)
            self.kills.append(kill)
            self._end(victim)
            self._kill(victim.name, kill.text)

    # -- the processor ---------------------------------------------------------------------

    def prospect(self, process: SimProcess) -> tuple[float, float]:
        """Return how long a new job would wait for its first time slice, and its rate then."""
        self._advance()
        others = [len(other.jobs) for other in self._working if other is not process]
        share = max(self.cores - sum(others), self.cores / (len(others) + 1))
        ahead = process.long_jobs + 1 - share if process.long_jobs else 0.0
        return max(0.0, ahead) * _SLICE_S / share, min(1.0, share / (len(process.jobs) + 1))

    def add_job(
        self, process: SimProcess, seconds: float, waiter: Waiter[None] | None = None
    ) -> _Job:
        """Add a job to a process; ``waiter`` is woken at its end."""
        self._advance()
        self._jobs_made += 1
        job = _Job(process.progress + seconds, self._jobs_made, seconds >= _SLICE_S, waiter)
        heappush(process.jobs, job)
        process.long_jobs += job.is_long
        self._waiters += waiter is not None
        self._share()
        self._set_timer()
        return job

    def cancel_job(self, process: SimProcess, job: _Job) -> None:
        """Cancel a job that has a waiter, unless it has ended."""
        self._advance()
        if job in process.jobs:
            process.jobs.remove(job)
            heapify(process.jobs)
            process.long_jobs -= job.is_long
            self._waiters -= 1
            self._share()
            self._set_timer()

    def _share(self) -> None:
        """Divide the cores among the processes, and set the rates of their jobs."""
        self._working = working = [process for process in self._processes.values() if process.jobs]
        if len(working) > 1:
            # The smallest first: what a process cannot use of its share goes to the larger ones.
            working.sort(key=lambda process: len(process.jobs))
        cores_left, processes_left = self.cores, len(working)
        for process in working:
            share = min(len(process.jobs), cores_left / processes_left)
            process.rate = share / len(process.jobs)
            cores_left -= share
            processes_left -= 1
        self.crowded = cores_left < 1

    def _next_end(self) -> tuple[float, SimProcess]:
        """Return the seconds until the next job ends, and its process. There must be a job."""
        soonest_s, first = inf, self._working[0]
        for process in self._working:
            seconds = (process.jobs[0].mark - process.progress) / process.rate
            if seconds < soonest_s:
                soonest_s, first = seconds, process
        return max(0.0, soonest_s), first

    def _advance(self) -> None:
        """Provide CPU time until now, and end the jobs that have received theirs."""
        now_ns = self.host.kernel.now_ns
        left_s = (now_ns - self.updated_ns) / NANOSECONDS
        self.updated_ns = now_ns
        while left_s > 0 and self._working:
            step_s, first = self._next_end()
            for process in self._working:
                provided_s = min(step_s, left_s) * process.rate
                process.progress += provided_s
                self.busy_s += provided_s * len(process.jobs)
            left_s -= step_s
            if left_s >= 0:
                job = heappop(first.jobs)
                first.long_jobs -= job.is_long
                if job.waiter is not None:
                    self._waiters -= 1
                    job.waiter.wake(None)
                self._share()

    def _set_timer(self) -> None:
        """Schedule an event for the end of the next job, if any task waits.

        An earlier event is kept: it only finds that nothing has ended, and schedules the next.
        """
        if not self._waiters:
            return
        kernel = self.host.kernel
        soonest_s, _ = self._next_end()
        # Rounded up and one more, so that the job has ended by then in spite of rounding errors.
        due_ns = kernel.now_ns + ceil(soonest_s * NANOSECONDS) + 1
        if self._timer is not None and self._timer[CALLBACK] is not None:  # else it was called off
            if self._timer[TRUE_NS] <= due_ns:
                return
            kernel.call_off(self._timer)
        self._timer = kernel.call_at(due_ns, self._on_timer, None)

    def _on_timer(self, _: None) -> None:
        self._timer = None
        self._advance()
        self._set_timer()
