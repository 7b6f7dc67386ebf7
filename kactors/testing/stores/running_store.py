"""A store in a simulated world: its members, its clients, and the phases of a run."""

import io
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, redirect_stderr
from functools import partial
from typing import Any, Final, cast

from kactors.actors import World
from kactors.errors import KactorsError
from kactors.evidence.notice import Notice
from kactors.faults import Delay, StalledDisk
from kactors.faults.injector import FiredFault, Injector
from kactors.faults.plan import FaultPlan
from kactors.faults.vocabulary import add_roles, damaged_hosts
from kactors.programs.errors import NotSimulated, is_refusal
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.probes import Probes
from kactors.runtime.sim.unhandled import DEADLOCK, Unhandled
from kactors.storage.disk_faults import DiskOperation
from kactors.storage.sim_disk import SimDisk
from kactors.testing.stores.aims import announce_recoveries
from kactors.testing.stores.clients import Clients
from kactors.testing.stores.exits import MemberExit
from kactors.testing.stores.failover import PATIENCE_S
from kactors.testing.stores.losses import HungWrite
from kactors.testing.stores.schedule import Schedule
from kactors.testing.stores.steady_client import SteadyClient
from kactors.testing.stores.store import Store, StoreError
from kactors.testing.stores.workload import Violation
from kactors.transport.latency import Constant

#: A program that has ended this often before the first write will never get there.
_HOPELESS_EXITS: Final = 10
_LOG_LINES: Final = 500
_LINES_OF_AN_ERROR: Final = 10


class RunningStore:
    """The members and the clients of one run.

    Attributes:
        programs: those of the members, by their names in reports.
        disks: those of the members.
        hung_writes: the writes and syncs that have waited for a stalled disk.
        early_exits: how often each program had ended when the store began to work.
        damaged: the members whose files a fault has damaged; known once the recovery has begun.
    """

    def __init__(self, world: World, store: Store, schedule: Schedule) -> None:
        self.world = world
        self._store = store
        self._schedule = schedule
        self.programs = dict(self._start_members())
        self.disks = {
            member: cast("SimDisk", world.hosts[member].machine.disk) for member in store.members
        }
        self.hung_writes: list[HungWrite] = []
        self.early_exits: dict[str, int] = {}
        self.damaged: tuple[str, ...] = ()
        self.clients = Clients(world, store, schedule)
        self.steady = SteadyClient(self.clients, store, schedule)
        add_roles(
            world.roles,
            tuple(store.members),
            leader=self.clients.leader,
            last_acknowledger=lambda: self.clients.acknowledger,
        )

    def prepare(self) -> bool:
        """Run until the random clients can begin; return False if the store accepts no write.

        Raises:
            StoreError: the store's ``setup`` has not succeeded.
        """
        world, clients, steady = self.world, self.clients, self.steady

        def is_over() -> bool:
            return steady.is_prepared or clients.ended

        world.run_for(self._store.start)
        steady.start_preparation()
        world.run_until(
            lambda: is_over() or steady.ready_ns is not None or self._cannot_start(),
            timeout=PATIENCE_S,
        )
        if not steady.is_set_up and not clients.ended:
            text = f"setup has not succeeded: {steady.last_errors or 'it has not returned'}"
            raise StoreError(text + log_endings(self.logs()))
        # Programs may end at first, for instance while the others are not there yet.
        self.early_exits = {name: len(program.exits) for name, program in self.programs.items()}
        if steady.ready_ns is not None and not is_over():
            world.run_until(is_over, timeout=self._schedule.age + PATIENCE_S)
        return steady.is_prepared

    def inject(self, plan: FaultPlan) -> Injector:
        """Start the faults and the random clients."""
        announce_recoveries(self.world, plan)
        if any(isinstance(fault, StalledDisk) for fault in plan):
            for member, disk in self.disks.items():
                disk.observers.append(partial(self._note_hung_write, member))
        injector = self.world.inject(plan)
        self.clients.start(injector)
        return injector

    def recover(self, spans: Sequence[FiredFault]) -> None:
        """Run until the final client is satisfied, or the time for the recovery is over.

        Args:
            spans: the faults of the run, all of which have ended.
        """
        world, clients, steady = self.world, self.clients, self.steady
        clients.stopping = True
        # A delay lasts until the packets that it holds have arrived.
        held_ns = max(0, _last_arrival_ns(spans) - clients.now_ns())
        world.run_until(lambda: clients.ended, timeout=held_ns / NANOSECONDS)
        recovery_s = self._schedule.recovery_of(self._store)
        # Stale reads are allowed until the members had time to agree.
        may_lag = self._store.promise == "durable" or clients.workload.allows_stale_reads
        pause_s = recovery_s / 2 if may_lag else 0.0
        world.run_until(lambda: clients.ended, timeout=pause_s)
        self.damaged = damaged_hosts(span.fault for span in spans)
        steady.start_final_check(self.damaged, recovery_s - pause_s)

        def is_over() -> bool:
            return steady.awaited is None or clients.ended or clients.now_ns() >= steady.deadline_ns

        while not is_over():  # the final client moves its deadline
            world.run_until(is_over, timeout=(steady.deadline_ns - clients.now_ns()) / NANOSECONDS)

    def exits(self) -> Iterator[MemberExit]:
        """Yield the exits with an error since the store began to work, of undamaged members.

        A member that has died of a call which cannot be simulated is a gap of `limits` instead.
        """
        removed = {step.member for step in self._schedule.steps if step.operation == "remove"}
        for name, program in self.programs.items():
            member = program.host.name
            for ending in program.exits[self.early_exits[name] :]:
                if ending.status and member not in self.damaged and not is_refusal(ending.error):
                    yield MemberExit(name, ending, was_removed=member in removed)

    def survived_errors(self) -> Iterator[Violation]:
        """Yield the failed assertions, unhandled errors and deadlocks of programs in Python."""
        for error in self.world.simulation.unhandled.findings():
            is_refused = error.fields.get("exception") == NotSimulated.__name__  # a gap
            if not (is_refused or self._is_excused(error)):
                kind = "assertion" if error.is_assertion else "error"
                yield Violation(kind, error.kind, error.notice)

    def _is_excused(self, error: Unhandled) -> bool:
        """Return whether an error is a damaged member's, or a client's, which may raise any."""
        if error.is_assertion or error.kind == DEADLOCK:
            return False
        return error.origin.host in self.damaged or error.origin.host not in self._store.members

    def limits(self) -> list[Notice]:
        """Return the gaps and the warnings of the simulation and of the members' programs."""
        simulation = self.world.simulation
        notices = list(simulation.limits_met)
        for program in self.programs.values():
            notices += program.limits()
        excused = filter(self._is_excused, simulation.unhandled.findings())
        notices += [error.notice.in_case("intended") for error in excused]
        return [notice for notice in notices if notice.kind != "finding"]  # see `survived_errors`

    def logs(self) -> dict[str, str]:
        """Return the last lines of each member's output."""
        return {name: last_lines(program.output) for name, program in self.programs.items()}

    def _note_hung_write(self, member: str, operation: DiskOperation, path: str) -> None:
        if (
            operation in {DiskOperation.WRITE, DiskOperation.SYNC}
            and self.disks[member].faults.stalled
        ):
            self.hung_writes.append(HungWrite(member, self.clients.now_ns(), path))

    def _cannot_start(self) -> bool:
        """Return whether each member keeps ending, so that none can be waiting for another."""
        failing = {
            program.host.name
            for program in self.programs.values()
            if len(program.exits) >= _HOPELESS_EXITS
        }
        return len(failing) == len(self._store.members)

    def _start_members(self) -> Iterator[tuple[str, Any]]:
        world, store, processors = self.world, self._store, self._schedule.processors
        environment = {"GOMAXPROCS": str(processors)} if processors > 1 else {}
        environment.update(store.environment)
        for member in store.members:
            world.add_host(member)
        for member, commands in store.members.items():
            for number, command in enumerate(commands):
                try:
                    program = world.hosts[member].run_program(
                        command,
                        name=f"program-{number}",
                        restart_after=1.0,
                        environment=environment,
                        may_exit=True,
                    )
                except KactorsError as problem:
                    raise StoreError(f"{member}: {problem}") from problem
                yield (f"{member} {number + 1}" if number else member), program
            world.hosts[member].programs.clear()  # the fault `reboot` has to kill a member


def _last_arrival_ns(spans: Sequence[FiredFault]) -> int:
    """Return the time by which all packets have arrived that fixed delays have held."""
    last_ns = 0
    for span in spans:
        if isinstance(span.fault, Delay) and isinstance(span.fault.latency, Constant):
            latency_ns = round(span.fault.latency.seconds * NANOSECONDS)
            last_ns = max(last_ns, (span.ended_ns or 0) + latency_ns)
    return last_ns


@contextmanager
def running(store: Store, schedule: Schedule) -> Iterator[RunningStore]:
    """Start the members of a store in a new world.

    Raises:
        StoreError: a program cannot be run, or the client has a mistake.
    """
    probes = Probes(schedule.seed, buggify=False)
    world = World(schedule.seed, timing=schedule.timing, strict_hosts=False, probes=probes)
    with redirect_stderr(io.StringIO()), world:
        world.simulation.unhandled.silence()
        running_store = RunningStore(world, store, schedule)
        yield running_store
        if running_store.clients.mistake:
            raise StoreError(running_store.clients.mistake)


def last_lines(text: str, count: int = _LOG_LINES) -> str:
    """Return the end of a program's output."""
    return "\n".join(text.splitlines()[-count:])


def log_endings(logs: Mapping[str, str]) -> str:
    """Return the last lines of each member, to follow the text of an error."""
    return "".join(
        f"\n--- {name}\n{last_lines(text, _LINES_OF_AN_ERROR)}"
        for name, text in logs.items()
        if text
    )
