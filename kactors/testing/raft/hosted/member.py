"""A member that is a program on a simulated host: its lives, its faults, and its clients' calls."""

import asyncio
import inspect
import re
import socket
import sys
import threading  # noqa: TID251 - the member's simulated threads
from collections import Counter
from collections.abc import Callable
from functools import partial
from types import TracebackType
from typing import Any, Final

from kactors.evidence.notice import Notice
from kactors.interpreter.source_files import is_standard
from kactors.programs.current import current, outside_of_programs
from kactors.programs.errors import NotSimulated
from kactors.programs.factory import make_program
from kactors.programs.processes.harmless_errors import is_of_network
from kactors.runtime.frames import calling
from kactors.runtime.statements import exception_fields
from kactors.search.error_locations import located, location_of
from kactors.search.signatures import place_of
from kactors.storage.disk_faults import Chance, DiskOperation
from kactors.storage.sim_disk import SimDisk
from kactors.testing.raft.adapters.pending import NO_ANSWERS
from kactors.testing.raft.hosted.glue import (
    FOLDER,
    Address,
    BadGlue,
    Glue,
    call_in,
    command_text,
    commands_in,
)
from kactors.testing.raft.hosted.network import Packet
from kactors.testing.raft.hosted.promises import Promises
from kactors.testing.raft.hosted.rpc import rpc
from kactors.testing.raft.hosted.watch import Watch
from kactors.testing.raft.schedules.schedule import Effect, Kind
from kactors.testing.raft.simulation.clocks import Clocks
from kactors.testing.raft.simulation.machine import REGISTERS, number_of
from kactors.testing.raft.simulation.process import Process
lazy from kactors.testing.raft.hosted.world import HostedWorld, Survived

#: An answer within this time has waited neither for another member nor for the disk.
_AT_ONCE_NS: Final = 50_000
#: After so many steps without a packet, a sync or a new state, a member counts as polling.
_IDLE_STEPS: Final = 20
#: The share of an election timeout by which the timers of a polling member may be late.
_SLACK: Final = 0.01
_LINES_SHOWN: Final = 30
#: The last line of a traceback that points to a mistake, or to another version of Python.
_MISTAKE: Final = re.compile(
    r"^(?:Type|Attribute|Name|Import|ModuleNotFound)Error: .*", re.MULTILINE
)
_UNCLEAR_READS: Final = (
    "some results of read() had no value, so they were not checked: return None for a key without "
    "a value, and raise an exception if the member cannot answer"
)


class ProcessExit(Exception):
    """A member's process has ended by itself, without an exception."""


class _HostClocks(Clocks):
    """Passes the faults of clocks on to a simulated host."""

    def __init__(self, world: "HostedWorld", machine: Any) -> None:
        super().__init__(world)
        self._machine = machine

    def drift(self, percent: int) -> None:
        """Let each second of the machine take this many percent of a true one."""
        if (ppm := 10**8 // percent - 10**6) != self._machine.clock.drift_ppm:
            self._machine.set_drift(ppm)

    def step(self, span_ns: int, effect: Effect) -> None:
        """Set the wall clock ahead, or back if the span is negative."""
        super().step(span_ns, effect)
        effect.felt = True
        self._machine.clock.jump(span_ns)

    def heal(self) -> None:
        """End the drift, and make up for every step back."""
        self._machine.clock.jump(self._highest_offset_ns - self._offset_ns)
        super().heal()


class HostedProcess(Process):
    """A member of the cluster with its host, running or not.

    Attributes:
        core: the `Life` while the member runs.
        idle_steps: the steps since the last packet, sync or change of its state.
        sent_ns: the time at which it has last sent something to a peer.
        resumed_ns: the time at which its last pause has ended.
    """

    world: "HostedWorld"

    def __init__(self, world: "HostedWorld", member: int) -> None:
        super().__init__(world, member, None, joining=False)  # type: ignore[arg-type]  # its disk is not read
        self.address = Address.of(member)
        disk = SimDisk(seed=world.seed, host=self.address.name, latency=self)
        self.host = world.machines.add_host(self.address.name, disk=disk)
        self.clocks = _HostClocks(world, self.host.machine)
        self.watch = Watch(self)
        self.promises = Promises(self)
        self.sent_ns = self.resumed_ns = -1
        self.idle_steps = 0
        self.host.files.make_directory(FOLDER)
        if world.evidence is not None:
            world.evidence.follow(self)

    # Life

    def start(self) -> None:
        """Start the program with the files that its disk has kept."""
        if self.core is not None or self.gone:
            return
        self.boot += 1
        if not self.host.machine.up:
            self.host.machine.restart()
        self.world.note(self.member, "start", f"boot {self.boot}")
        self.world.observer.unseen.add(self.member)  # until `start` of the user's module returns
        self.core = Life(self)
        self.host.machine.spawn(self.core.live, name="member")

    def crash(self, *, power: bool, torn: bool = False) -> None:
        """Crash: with the power, unsynced writes may be lost, and if ``torn``, in any order."""
        if self.core is not None:
            self.host.machine.disk.faults.torn_writes = torn  # type: ignore[attr-defined]
            self.watch.stopped()
            self.promises.stopped()
            self.core.forget()
            self.stop()
            self.world.crash(self, power=power)

    def suspend(self, effect: Effect) -> None:
        """Suspend the process; in a pause, its kernel hangs too."""
        super().suspend(effect)
        effect.felt = True
        machine: Any = self.host.machine
        (machine.stop if effect.kind is Kind.STOP else machine.pause)()

    def resume(self, effect: Effect) -> None:
        """End a pause."""
        if self.pauses == [effect]:
            self.resumed_ns = self.world.now_ns
            self.host.machine.resume()
        super().resume(effect)

    def rush(self, ticks: int) -> None:
        """Do nothing, because a member's timers follow the clock that it has chosen."""

    def act(self, action: Callable[..., Any], *arguments: Any) -> None:
        """Execute an action; the member reacts to it in its own threads."""
        action(*arguments)

    # The disk and the network

    def draw_ns(self, operation: DiskOperation, size_bytes: int, chance: Chance) -> int:
        """Return the time that an operation of the disk takes; the power may fail meanwhile."""
        del size_bytes
        if operation is not DiskOperation.SYNC:
            return 0
        world = self.world
        self.idle_steps = 0
        if self.tear or self.writes_fail:
            self._lose_power(torn=bool(self.tear))
        self._count_step()
        for effect in self.disk_effects:
            effect.felt = True
        usual_ns = max(world.sync_ns, world.timeout_ns // 1000) * self.slowness
        needed_ns = usual_ns * (512 + chance.below(1024)) >> 10
        done_ns = max(world.now_ns + needed_ns, self.stalled_until_ns)
        self.sync_done_ns = max(self.sync_done_ns, done_ns)
        return done_ns - world.now_ns

    def _count_step(self) -> None:
        if self.fuse == 1:
            self._lose_power(torn=False)
        self.fuse = max(0, self.fuse - 1)

    def _lose_power(self, *, torn: bool) -> None:
        """Cut the power as soon as the running thread waits."""
        if self.fuse_effect is not None:
            self.fuse_effect.felt = True
        self.world.after(0, partial(self.crash, power=True, torn=torn))

    def sent(self, to: int | None) -> None:
        """Record that the member sends something."""
        if to is not None and to != self.member:
            self.promises.sent(to)
            self.sent_ns = self.world.now_ns
        self.idle_steps = 0
        self.watch.has_sent = True
        self._count_step()

    def send(self, to: int, packet: Packet) -> None:
        """Send a datagram, a call or its result."""
        if to == self.member:
            self.world.after(1000, packet.arrive)
        else:
            self.sent(to)
            self.world.transmit(self.member, to, self.view.term if self.view else 0, packet)

    def receive(self, source: int, message: Packet) -> None:
        """Hand a packet to the member."""
        del source
        self.idle_steps = 0
        message.arrive()


class Life:
    """One execution of a member's program; it observes the process from within.

    Attributes:
        glue: the user's module, once it is imported.
        node: the object that ``start`` has returned; None until then.
        process: that of the simulated host, once it runs.
    """

    def __init__(self, member: HostedProcess) -> None:
        self._member = member
        self._world = member.world
        self._loop: asyncio.AbstractEventLoop | None = None
        self.process: Any = None
        self._main_thread: Any = None
        self._exit: TracebackType | None = None
        self.glue: Glue | None = None
        self.node: Any = None
        program: Any = make_program(
            member.host,
            self._main,
            name="member",
            environment={},
            restart_after=None,
            files={},
            own_modules=True,
        )
        self.program, program.spares = program, self._world.spares[member.member]

    async def live(self) -> None:
        """Run the program until it is killed; any other end is a failure."""
        await self.program.live()
        end = self.program.exits[-1]
        error = end.error
        if not isinstance(error, Exception):
            last_lines = self.program.output.strip().splitlines()[-_LINES_SHOWN:] or [""]
            text = f"the process has exited with status {end.status}: {last_lines[-1]}"
            raised = self._main_thread.error  # such as SystemExit
            error = ProcessExit(text).with_traceback(raised.__traceback__ if raised else self._exit)
            error.add_note("\n".join(("Its last output:", *last_lines)))
        self._world.after(0, self._world.ended, self._member, self, error)

    def _main(self) -> Any:
        assert current.thread is not None, "this is the program's main function"
        self._main_thread, self.process = current.thread, current.thread.process
        self.process.observer = self
        # A terminal at which nobody types: reads wait forever, also in ``select``.
        with socket.socket(type=socket.SOCK_DGRAM) as terminal:
            sys.stdin = terminal.makefile()
        self.glue = glue = Glue(self._world.implementation.name)
        address = self._member.address
        peers = [Address.of(other) for other in self._world.processes if other != address.number]
        options = {"rpc": partial(rpc, self._member)} if glue.takes_rpc else {}
        start = partial(glue.start, address, peers, FOLDER, **options)
        if inspect.iscoroutinefunction(glue.start) or inspect.isasyncgenfunction(glue.start):
            return self._main_on_loop(start())
        result = start()
        for node in result if inspect.isgenerator(result) else [result]:
            self._started(node)
        return threading.Event().wait()

    async def _main_on_loop(self, result: Any) -> None:
        self._loop = asyncio.get_running_loop()
        if inspect.isasyncgen(result):
            async for node in result:
                self._started(node)
        else:
            self._started(await result)
        await self._loop.create_future()

    def _started(self, node: Any) -> None:
        if node is None:
            raise BadGlue("start() has to return or yield the member, whose state is then checked")
        self.node = node
        self._member.watch.started(self)

    def forget(self) -> None:
        """Let go of the member's objects, so that they are finalized when its process ends."""
        self.glue = self.node = self._loop = None

    def call(self, function: Callable[[], Any], done: Callable[[Any], None]) -> None:
        """Call a function within the member: on the loop of an ``async`` start, or in a thread."""
        call_in(self.process, self._loop, function, done)

    def printed_mistakes(self) -> Counter[str]:
        """Count the programming errors in the latest output, which the member may have caught."""
        return Counter(_MISTAKE.findall(self.program.output))

    # What the process tells its observer

    @property
    def timer_slack(self) -> float:
        """Lets a member that polls sleep a little longer, as on a busy machine, to save time."""
        is_polling = self._member.idle_steps > _IDLE_STEPS
        return self._world.timeout_ns * _SLACK / 1e9 if is_polling else 0.0

    def exiting(self) -> None:
        """Keep the calls that have led to ``os._exit``."""
        for frame in reversed(calling(inspect.currentframe())):
            self._exit = TracebackType(self._exit, frame, frame.f_lasti, frame.f_lineno)

    def stepped(self) -> None:
        """Check the member's state."""
        self._world.steps += 1
        self._world.busy_steps += not self._member.idle_steps
        self._member.idle_steps += 1
        if self.node is not None:
            self._member.watch.look()

    def failed(self, error: BaseException) -> None:
        """Record an exception that the member survives."""
        world = self._world
        if isinstance(error, NotSimulated):
            world.refused(error)
        elif isinstance(error, BadGlue):
            world.unsupported = world.unsupported or error
        elif is_of_network(error):
            self._keep_traceback(error)
        else:
            self._keep_traceback(error)
            text = f"{type(error).__name__}: {located(error)}"
            world.note(self._member.member, "answer", f"does not handle {text}")
            if self._member.core is self:  # and not while its crash unwinds it
                survived = self._survived(error)
                world.errors.setdefault(survived.violation.finding.id, survived)

    def answered_with(self, error: Exception) -> None:
        """Record an exception of a method that a peer has called by ``rpc``, and now gets."""
        self.failed(error)
        if isinstance(error, NotSimulated | BadGlue) or is_of_network(error):
            return
        violation = self._survived(error).violation
        if isinstance(error, NO_ANSWERS):
            self._world.crashed_handlers.setdefault(violation.finding.id, violation)
        else:
            text = (
                f"a member answered rpc() with {type(error).__name__} in {location_of(error)}: "
                "if that is no answer that its caller expects, fix it"
            )
            self._world.warn(violation.finding.reworded(text).in_case("answered"))

    def _survived(self, error: BaseException) -> "Survived":
        world, member = self._world, self._member.member
        summary = f"{type(error).__name__}: {located(error)}"
        text = (
            f"At {world.now_ns / 1e9:.3f} s, member {member} went on after an unhandled "
            f"{' '.join(summary.split())}. Fix it, or catch it if it is expected."
        )
        finding = Notice("member-exception", text, **exception_fields(error))
        place = place_of(error, lambda file: not is_standard(file))
        return Survived.of(finding, summary, member, f"{type(error).__name__} in {place}")

    def _keep_traceback(self, error: BaseException) -> None:
        if (evidence := self._world.evidence) is not None:
            # The lines of the traceback are in real files.
            outside_of_programs(partial(evidence.note_unhandled, self._member, error))

    # Clients

    def _note_refusal(self, name: str, result: Any) -> None:
        if isinstance(result, Exception):
            self._world.last_refusal = f"{name}() was {type(result).__name__}: {located(result)}"

    def propose(self, data: bytes) -> bool:
        """Submit a command; return False if the member has not started yet."""
        glue, world, number = self.glue, self._world, number_of(data)
        if glue is None or self.node is None:
            return False
        began_ns = world.now_ns
        may_refuse = "role" in world.implementation.layout.paths and not self._member.leads

        def answer(result: Any = True, *_: Any) -> None:
            at_once = may_refuse and world.now_ns - began_ns < _AT_ONCE_NS
            world.clients.told(number, result, at_once=at_once)

        def returned(result: Any) -> None:
            self._note_refusal("submit", result)
            if not glue.takes_answer or result is False or isinstance(result, Exception):
                answer(result)

        command = [command_text(number)]
        if glue.has_keys:
            command.insert(0, f"r{number % REGISTERS}")
        options = {"answer": answer} if glue.takes_answer else {}
        self.call(partial(glue.submit, self.node, *command, **options), returned)
        return True

    def read(self, number: int) -> bool:
        """Read a key; return False if the member has not started yet."""
        if self.glue is None or self.node is None:
            return False

        def returned(result: Any) -> None:
            if isinstance(result, BaseException):
                self._note_refusal("read", result)
            elif len(values := commands_in(result)) == 1 or result is None:
                value = values[0] if values else 0
                text = f"reads {command_text(value) if value else 'nothing'} from {key}"
                self._world.note(self._member.member, "answer", text)
                self._world.clients.returned(number, value)
            else:
                self._world.warn(Notice("answers-not-checked", _UNCLEAR_READS, request="read"))

        key = f"r{number % REGISTERS}"
        self.call(partial(self.glue.read, self.node, key), returned)
        return True
