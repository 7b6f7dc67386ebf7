"""The world of a run whose members are programs: the harness's events on the simulator's kernel."""

import io
import logging
import re
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, redirect_stderr, redirect_stdout, suppress
from inspect import currentframe
from typing import Any, Final, NamedTuple

import attrs

from kactors import actors
from kactors.checking.raft_violations import Violation
from kactors.evidence.notice import Notice, without_details
from kactors.programs.errors import NotSimulated
from kactors.runtime.frames import calling
from kactors.runtime.sim.errors import LivelockError, NeverAwaitsError
from kactors.runtime.sim.timing import TimingName
from kactors.runtime.sim.unhandled import DEADLOCK
from kactors.search.error_locations import lines_text
from kactors.testing.raft.errors import HarnessError
from kactors.testing.raft.hosted.busy_loops import preempting
from kactors.testing.raft.hosted.evidence import Evidence
from kactors.testing.raft.hosted.glue import Address, BadGlue, commands_in
from kactors.testing.raft.hosted.member import HostedProcess, Life
from kactors.testing.raft.hosted.network import HostedNetwork, Packet
from kactors.testing.raft.hosted.recovery import recover
from kactors.testing.raft.hosted.stacks import stacks_of
from kactors.testing.raft.hosted.state import Entry
from kactors.testing.raft.schedules.knobs import Knobs
from kactors.testing.raft.schedules.schedule import Calm, Moment
from kactors.testing.raft.simulation.machine import command
from kactors.testing.raft.simulation.world import World
lazy from kactors.testing.raft.hosted.implementation import HostedRaft

#: Steps with a packet, a sync or a new state, after which a run ends.
_STEPS_MAX: Final = 100_000
#: Idle steps do not count for that limit. So that a run still ends, it has this many times as many.
_IDLE_FACTOR: Final = 20
_STEP_SECONDS_MAX: Final = 5.0
_WRITTEN_IN_C: Final = (
    "power failures spared the files that SQLite, mmap or other code in C had written, so a "
    "missing sync of these was not tested: "
    "write them with Python's own file functions, or choose faults without power failures by "
    "--fault, such as reboot and partition"
)
_OUT_OF_STEPS: Final = (
    f"the members have made {_STEPS_MAX:,} steps with messages or {_IDLE_FACTOR * _STEPS_MAX:,} in "
    "all; configure fewer heartbeats and longer sleeps"
)


def reason_of(error: BaseException) -> str:
    """Return the first line of an error, in words that are the same for all members and lives."""
    # Not the parts of a line's place, such as ``<locals>``, nor the comparisons in its code.
    return re.sub(r"(?<!\w)<[^<> ]+ [^<>]*>", "a member", str(error).splitlines()[0])


def did_without(reason: str) -> Notice:
    """Return the warning about a call that cannot be simulated, and that was not needed."""
    text = f"the members did without a call: {reason}. If they do not need it, accept this warning"
    # Without the numbers of lines, but with the dotted name of the call.
    return Notice("call-refused", text, call=without_details(reason.replace(".", " ")))


class Survived(NamedTuple):
    """An error of a thread or a task, after which its member has gone on.

    Attributes:
        summary: its class, its message and its line.
    """

    summary: str
    violation: Violation

    @classmethod
    def of(cls, finding: Notice, summary: str, member: int, place: str) -> "Survived":
        """Return the error that a finding describes; ``place`` tells it from others."""
        rule = "no thread or task fails or is stuck"
        return cls(summary, Violation(rule, str(finding), member, place, survived=finding))


class _Discarded(io.BytesIO):
    """Takes what the members print; each program keeps its own last lines."""

    def write(self, data: Any, /) -> int:
        return len(data)

    def close(self) -> None:
        """Stay open, because a member may have wrapped this in a stream of its own."""


@contextmanager
def _quiet() -> Iterator[None]:
    # Real text streams, because libraries probe them, and programs call ``reconfigure``.
    output, errors = (io.TextIOWrapper(_Discarded(), "utf-8", "backslashreplace") for _ in range(2))
    with redirect_stdout(output), redirect_stderr(errors):
        yield


@contextmanager
def _signals_held() -> Iterator[list[int]]:
    """Hold back Ctrl-C and SIGTERM, because many Rafts catch `KeyboardInterrupt` themselves."""
    held: list[int] = []
    before = {}
    with suppress(ValueError):  # not the main thread, to which signals go
        for number in (signal.SIGINT, signal.SIGTERM):
            before[number] = signal.signal(number, lambda number, _: held.append(number))
    try:
        yield held
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
        if held:
            signal.raise_signal(held.pop())


class HostedWorld(World):
    """A cluster of programs on simulated hosts.

    Attributes:
        spares: the libraries of each member.
        machines: the hosts, with their network.
        evidence: the recorder, if the run is to explain a failure.
        candidates: the member that each value of a vote stands for.
        sees_logs: whether the members' logs are observed.
        errors: exceptions that members have survived, by the id of their finding.
        crashed_handlers: likewise, the mistakes of methods that peers have called by ``rpc``.
        unsupported: the first thing that a member has tried and that cannot be simulated.
        last_refusal: the latest exception of ``submit`` or ``read``, after that function's name.
        busy_steps: the steps in which a member has done more than to poll.
    """

    implementation: "HostedRaft"
    network: HostedNetwork
    steps_max = _STEPS_MAX

    def __init__(
        self,
        implementation: "HostedRaft",
        knobs: Knobs,
        seed: int,
        timing: TimingName = "ideal",
        **options: Any,
    ) -> None:
        self.spares = {
            member: implementation.libraries.of(Address.of(member).name)
            for member in range(1, knobs.members + 1)
        }
        self._logging_level = logging.root.manager.disable  # which all programs share
        self.machines = actors.World(
            seed,
            timing=timing,
            step_seconds_max=_STEP_SECONDS_MAX,
            steps_at_one_instant_max=_STEPS_MAX,
            strict_hosts=False,
        )
        self.machines.simulation.unhandled.silence()  # see `check_survived`
        self._kernel = self.machines.simulation.kernel
        self.timeout_ns = implementation.timeout_ms * 1_000_000
        tick_ms = max(1, implementation.timeout_ms // Knobs().election_ticks)
        knobs = attrs.evolve(knobs, tick_ms=tick_ms, election_ticks=10, heartbeat_ticks=1)
        super().__init__(implementation, knobs, seed, **options)
        self.evidence = self.recorder if isinstance(self.recorder, Evidence) else None
        self.candidates: dict[str, int] = {}
        self.sees_logs = "log" in implementation.layout.paths
        self.errors: dict[str, Survived] = {}
        self.crashed_handlers: dict[str, Violation] = {}
        self.unsupported: BaseException | None = None
        self.last_refusal = ""
        self.busy_steps = self._committed = 0
        self._in_flight: dict[object, int] = {}
        for member in self.processes:
            self.processes[member] = HostedProcess(self, member)
        self.network = HostedNetwork(self, self._deliver_at)
        self._tick()

    def member(self, number: int) -> HostedProcess:
        """Return a member by its number."""
        process = self.processes[number]
        assert isinstance(process, HostedProcess), "this world has no others"
        return process

    def crash(self, process: HostedProcess, *, power: bool) -> None:
        """Crash the host of a member, whose cleanup code may print."""
        evidence = self.evidence
        if evidence is not None and evidence.refuses and self.resting:
            power = False  # so that the host's kernel still answers
        with _quiet(), nullcontext() if evidence is None else evidence.crashing(process):
            self.machines.crash(process.address.name, power=power)

    def close(self) -> None:
        """End all programs, and report what was not checked."""
        self.network.note_effects()
        for process in self.running:
            self.member(process.member).watch.stopped()
            process.core.forget()
        with _quiet():
            self.machines.close()
        logging.disable(self._logging_level)
        limits = list(self.implementation.limits)
        for limit in self.machines.simulation.limits_met:
            # This one names each host and file, and advises what only other tests can do.
            is_of_files = limit.code == "file-written-in-c"
            if is_of_files:
                limits.append(Notice("file-written-in-c", _WRITTEN_IN_C, case=limit.case))
            elif limit.code not in {"unhandled-error", "deadlock"}:  # see `survived`
                limits.append(limit)
        if self.unfinished:
            text = f"some runs were ended early, so their rest was not tested: {self.unfinished}"
            limits.append(Notice("runs-ended-early", text))
        self.limits.update(dict.fromkeys(limits))

    # Time

    @property
    def now_ns(self) -> int:
        """The kernel's time."""
        return self._kernel.now_ns

    @now_ns.setter
    def now_ns(self, value: int) -> None:
        self._kernel.now_ns = value

    @property
    def is_exhausted(self) -> bool:
        """True if the run cannot go on, so that no more time passes."""
        return (
            self.busy_steps > self.steps_max
            or self.steps > _IDLE_FACTOR * self.steps_max
            or self.unsupported is not None
        )

    def after(self, span_ns: int, action: Callable[..., None], *arguments: Any) -> None:
        """Schedule an action."""
        self._kernel.call_at(self.now_ns + span_ns, lambda _: action(*arguments), None)

    def _tick(self) -> None:
        """Age the promises, and notify a fault that waits for a steady leader."""
        self.after(self.timeout_ns // 10, self._tick)  # which also keeps the kernel's clock going
        for member in self.processes:
            self.member(member).promises.rest()
        leader = self.leader()
        if leader and leader.view and leader.view.commit_index == leader.view.last_index:
            self.coverage.moment(Moment.STEADY, leader.member)

    def _run(self, end_ns: int, moment: Moment | None) -> None:
        def is_done() -> bool:
            return moment is not None and not self.coverage.is_waiting

        def must_stop() -> bool:
            return bool(self.observer.broken or self.is_exhausted or signals or is_done())

        while self.now_ns < end_ns and not is_done() and not self.is_exhausted:
            try:
                with _signals_held() as signals, _quiet(), preempting():
                    self._kernel.run(end_ns, must_stop)
            except (LivelockError, NeverAwaitsError) as error:
                self.unsupported = error
            if self.unsupported is not None:
                self.give_up(self.unsupported)
            else:
                self.check()
        if self.is_exhausted:
            # A call may also have been refused between two runs of the kernel, in a crash.
            refusal = self.unsupported
            self.unfinished = self._out_of_steps() if refusal is None else reason_of(refusal)

    def _out_of_steps(self) -> str:
        """Return the reason for the end of the run, with the first line that spins."""
        spinning = [one.lines for one in stacks_of(self) if one.is_spinning and one.lines]
        if not spinning:
            return _OUT_OF_STEPS
        return f"{_OUT_OF_STEPS}, or let the loop in {lines_text(spinning[0])} wait"

    def check_logs(self) -> None:
        """Do nothing, because `Watch` has seen each change of a log."""

    def survived(self) -> Iterator[Violation]:
        """Yield the exceptions that members have survived and never read, and their deadlocks."""
        yield from self.crashed_handlers.values()
        members = {Address.of(member).name: member for member in self.processes}
        # `errors` lacks those of the network, but has those that a member has read later.
        seen = {
            frozenset(one.violation.finding.fields.items()): one for one in self.errors.values()
        }
        for lost in self.machines.simulation.unhandled.findings():
            if (error := seen.get(frozenset(lost.fields.items()))) is not None:
                yield error.violation
            elif lost.is_assertion or lost.kind == DEADLOCK:
                member = members[lost.origin.host]
                yield Survived.of(lost.notice, lost.kind, member, lost.kind).violation

    def check_survived(self) -> None:
        """Fail for what members have survived; a run ends with this, to show its harm first."""
        if self.unsupported is not None:  # then the cause may be the simulation
            return
        for violation in self.survived():
            self.observer.broken = violation
            self.check()

    def give_up(self, error: BaseException) -> None:
        """End the run without a verdict, because the fault may be the simulation's."""
        if isinstance(error, BadGlue):
            self.stopped_by(1, HarnessError(error))  # whose text names no member
        self.observer.broken = None

    def refused(self, error: NotSimulated) -> None:
        """Take note of a call that cannot be simulated; libraries merely probe for some."""
        reason = reason_of(error)
        if any(frame.f_code.co_name == "<module>" for frame in calling(currentframe())):
            # An import may come only with the first election. If it fails, that is noted again.
            self.warn(did_without(reason))
        elif reason not in self.implementation.tolerated:
            self.unsupported = self.unsupported or error

    def recover(self, calm: Calm) -> None:
        """End the faults, and check that the cluster becomes available."""
        recover(self, calm)

    # The network

    def _deliver_at(self, at_ns: int, source: int, target: int, message: Packet) -> None:
        def deliver() -> None:
            if self._in_flight.pop(deliver, None) is not None:
                self._deliver(source, target, message)

        self._in_flight[deliver] = source
        self.after(at_ns - self.now_ns, deliver)

    def drop_messages(self, source: int | None = None) -> int:
        """Lose the packets under way, and reset the connections, of one member or of all."""
        lost = [packet for packet, sender in self._in_flight.items() if source in (None, sender)]
        for packet in lost:
            del self._in_flight[packet]
        return len(lost) + self.network.reset_connections(source)

    # What members do

    def started(self, life: Life) -> None:
        """Take note that ``start`` has returned; this runs in the member's thread."""

    def ended(self, process: HostedProcess, life: Life, error: Exception) -> None:
        """Report a member whose program has ended by itself."""
        if isinstance(error, NotSimulated | HarnessError):
            self.unsupported = error
        elif process.core is life:
            self.stopped_by(process.member, error)

    def committed(self, member: int, index: int, entry: Entry | None) -> None:
        """Compare an entry that a member has committed with what the clients were told."""
        if entry is None and index > self._committed:
            self.lose_sight_of_logs(
                "entries were compacted before they were seen, so the rules about logs were not "
                "checked after that: let the Raft keep its latest committed entries when it "
                "compacts its log",
                case="unseen",
            )
        elif entry is not None and self.sees_logs:
            answers, reads = self.implementation.answers, bool(self.implementation.capabilities)
            for number in commands_in(entry.commands):
                # Without answers, a commit counts as one; but reads need not show it at once.
                self.clients.applied(0 if answers or reads else member, command(number, 0), index)
                self.clients.acknowledged += reads and not answers and index > self._committed
            self._committed = max(self._committed, index)

    def lose_sight_of_logs(self, why: str, case: str = "") -> None:
        """Stop checking the rules about logs for the rest of the run."""
        self.sees_logs = False
        self.warn(Notice("log-compacted", why, case=case))
        self.observer.forget_logs()
