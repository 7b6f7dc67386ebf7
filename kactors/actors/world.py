"""The simulated world of actors: hosts, their network and disks, and what runs on them."""

from __future__ import annotations

import warnings
from collections.abc import Awaitable, Callable, Collection, Iterator
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from typing import Any, Final, Self
from weakref import WeakKeyDictionary

from kactors.actors.cell import LifecycleListeners
from kactors.actors.observation import Observer
from kactors.actors.shortcuts.system import ShortSystem
from kactors.actors.shortcuts.ways import Shortcuts
from kactors.actors.stream_writer import StreamTiming
from kactors.actors.system import System
from kactors.actors.world_host import Injectable, WorldHost, check_injectable, zones_of
from kactors.console.plain_text import listed
from kactors.errors import UntestedWarning
from kactors.evidence.digest import Digest
from kactors.evidence.notice import Notice
from kactors.evidence.trace import Level, Recorder
from kactors.runtime.probes import Probes, probing
from kactors.runtime.sim import Simulation
from kactors.runtime.sim.findings import BackgroundError
from kactors.runtime.sim.hardware import SimHardware
from kactors.runtime.sim.timing import TimingName
from kactors.storage.disk_faults import DiskLatency, SsdLatency
from kactors.storage.sim_disk import SimDisk
from kactors.transport.link import LatencyOf
from kactors.transport.sim import SimNetwork
lazy from kactors.programs.endings import last_lines
lazy from kactors.programs.errors import ProgramError
lazy from kactors.programs.lives import Lives
lazy from kactors.programs.watch import ProgramWatch
lazy from kactors.runtime.disk import Disk

#: The worlds that no `with` statement is going to end, in the order of their creation.
_left_open: Final[WeakKeyDictionary[World, None]] = WeakKeyDictionary()


def report_left_open() -> None:
    """Report the worlds that a test has not closed; they stay usable for later tests."""
    __tracebackhide__ = True
    for world in list(_left_open):
        del _left_open[world]
        try:
            if not world.simulation.unhandled.is_silent:
                world._report(None)
        except BaseException:
            _left_open.clear()  # or the next test would get the blame
            raise


class World:
    """Hosts with actors on a simulated network, in virtual time, from one seed.

    A context manager: at its end all tasks end, and their memory is freed.

    Virtual time passes only within `call`, `run_for`, `run_until` and `wait_for_port`. They are
    plain methods, which must not be called from a task of the world. They raise any
    `AssertionError` or `HandlerError` of an actor. Other failures of actors only cause restarts. If
    a supervisor gives up, its host goes down, and the world raises at its end: see `given_up`.

    Args:
        seed: the seed from which all random decisions are derived.
        timing: the races that the seed explores: ``varied`` lets messages, bytes and threads
            interleave, and leaves timers on time; with ``stalls`` turns of the event loop take
            time, too; ``ideal`` does neither. See "Races and timing" in the manual.
        latency_of: the latency between two hosts.
        disk_latency: the latency of disks; by default that of solid-state disks.
        trace: keep a structured trace in ``recorder``.
        digest: the hash of all delivered messages; to compare runs, pass one that keeps the events.
        probes: the ``buggify`` sites and ``sometimes`` probes; disabled by default.
        expect_crashes: log the crashes of kactors' own actors as information, not as errors; for
            harnesses whose faults cause them. Crashes that involve users' code remain errors.
        shortcuts: the classes of requests that take shortcuts over healthy links, as at the
            level of detail ``fast``.
        random_faults: whether the injected faults were drawn at random, so that some may miss.
            Then only a kind of fault or a target that has no effect in any world gets a warning.
        observer: the hook for metrics and traces, around each request and each handler.

    Attributes:
        simulation: the kernel and its machines.
        network: rules of the links, held messages, hooks.
        hosts: the hosts by name, in the order in which they were added.
        hardware: the processor and the memory of the hosts that have limits, by name.
        recorder: the trace, if one is kept.
        lives: called when an actor starts or ends.
        roles: symbolic targets of faults such as ``@leader``, each with a function that returns
            the host in that role now. Without an entry, ``@leader`` and ``@follower:1`` are those
            of the world's `Replica` actors.
        on_host: called with each host that is added.
        on_end: called when the world is closed, with whether an exception has ended it.
        services: services outside of all hosts, by the types of faults that they support.
        fault_checks: called with each fault of a plan; they raise if this world does not support
            it.

    Example:
        >>> from kactors.actors import World
        >>> from kactors.runtime import sleep
        >>> async def nap(system, seconds):
        ...     await sleep(seconds)
        ...     return system.host.name
        >>> with World(seed=1) as world:
        ...     host = world.add_host("a")
        ...     world.call("a", nap, 3600), round(world.time)
        ('a', 3600)
    """

    def __init__(
        self,
        seed: int = 0,
        *,
        timing: TimingName = "varied",
        latency_of: LatencyOf | None = None,
        disk_latency: DiskLatency | None = None,
        trace: bool = False,
        digest: Digest | None = None,
        probes: Probes | None = None,
        stream_timing: StreamTiming | None = None,
        expect_crashes: bool = False,
        shortcuts: Collection[type] = (),
        random_faults: bool = False,
        observer: Observer | None = None,
        **limits: Any,
    ) -> None:
        self.simulation = Simulation(seed, timing=timing, **limits)
        kernel = self.simulation.kernel
        self.recorder = Recorder(lambda: kernel.now_ns) if trace else None
        self.network = SimNetwork(
            kernel,
            seed,
            latency_of=latency_of,
            digest=digest,
            recorder=self.recorder,
            timing=kernel.timing,
        )
        self.probes = probes
        self.disk_latency = disk_latency or SsdLatency()
        self.stream_timing = stream_timing
        self.hosts: dict[str, WorldHost] = {}
        self.hardware: dict[str, SimHardware] = {}
        self.lives = LifecycleListeners()
        self.roles: dict[str, Callable[..., str | None]] = {}
        self.random_faults = random_faults
        self.on_host: list[Callable[[WorldHost], None]] = []
        self.on_end: list[Callable[[bool], None]] = []
        self.services: dict[type, Any] = {}
        self.fault_checks: list[Callable[[Any], None]] = []
        self._given_up: list[tuple[str, str]] = []
        self._given_up_seen = 0  # how many of them the test has looked at
        self._expect_crashes = expect_crashes
        self._observer = observer
        self._shortcuts = Shortcuts(self, shortcuts) if shortcuts else None
        self._power = True
        self._programs: ProgramWatch | None = None
        self._has_faults = self._has_ended = False
        self._aliases: set[str] = set()
        _left_open[self] = None

    @property
    def zones(self) -> dict[str, list[str]]:
        """The hosts of each zone; a zone with the name of a host is left out."""
        return zones_of(self.hosts)

    def add_host(
        self, name: str, *, zone: str = "", disk: Disk | None = None, aliases: Collection[str] = ()
    ) -> WorldHost:
        """Add a host that is up, with a simulated disk unless it is given another.

        Args:
            name: any name, such as ``db.internal``; it is the host's name in DNS, too.
            aliases: further names or IP addresses, for connections, addresses and faults.

        Raises:
            ValueError: another host has one of these names.

        Example:
            >>> from kactors.actors import World
            >>> with World() as world:
            ...     host = world.add_host("db", aliases=["db.internal"])
            ...     world.host_name("db.internal"), host.machine.up
            ('db', True)
        """
        tcp = self.network.tcp
        aliases = (aliases,) if isinstance(aliases, str) else aliases
        new_names = list(aliases)
        if name in self._aliases:  # It is an alias of another host.
            new_names.append(name)
        for wanted in new_names:
            if tcp.knows(wanted):
                raise ValueError(
                    f"{wanted!r} is a name of {tcp.names.host(wanted)}: choose another"
                )
        drive = self._new_disk(name) if disk is None else disk
        machine = self.simulation.add_host(name, zone=zone, disk=drive)
        machine.rests_housekeeping = self._shortcuts is not None
        if isinstance(drive, SimDisk):
            machine.on_crash.append(lambda: drive.crash(power=self._power))
            drive.is_caller_dead = machine.is_caller_dead
        streams = machine.network = self.network.streams(machine)
        for alias in aliases:
            tcp.names.add(alias, name)
        self._aliases.update(aliases)
        machine.on_crash.append(lambda: streams.stack.crash(power=self._power))

        system_class = System if self._shortcuts is None else partial(ShortSystem, self._shortcuts)

        def new_system() -> System:
            return system_class(
                machine,
                self.network.transport(machine),
                loopback=True,
                timing=self.stream_timing,
                recorder=self.recorder,
                on_life=self.lives.tell,
                expect_crashes=self._expect_crashes,
                observer=self._observer,
            )

        host = self.hosts[name] = WorldHost(machine, new_system, self._gave_up, self.recorder)
        host.on_program.append(self._watch_program)
        for hook in self.on_host:
            hook(host)
        return host

    def host_name(self, name: str) -> str:
        """Return the host that an alias or another spelling stands for; else the name itself."""
        return name if name in self.hosts else self.network.tcp.names.host(name)

    def _host(self, name: str) -> WorldHost:
        if (host := self.hosts.get(self.host_name(name))) is None:
            raise KeyError(f"there is no host {name!r}: choose one of {', '.join(self.hosts)}")
        return host

    def _watch_program(self, program: Lives) -> None:
        self._programs = self._programs or ProgramWatch(self.simulation.kernel)
        self._programs.add(program)

    def _waiting(self, timeout: float | None = None) -> AbstractContextManager[None]:
        programs = self._programs
        return programs.waiting() if programs and timeout is None else nullcontext()

    def limit(self, name: str, cores: float, memory_bytes: float, *, speed: float = 1.0) -> None:
        """Give a host a processor and a memory of limited size.

        Only actors that start afterwards use them.
        """
        host = self._host(name)
        machine = self.simulation.hosts[host.name]

        def kill(actor: str, reason: str) -> None:
            host.system.kill(actor, reason)  # the system of the host's present life

        machine.hardware = self.hardware[host.name] = SimHardware(
            machine, kill, cores=cores, memory_bytes=memory_bytes, speed=speed
        )

    @property
    def seed(self) -> int:
        """The present seed of the world."""
        return self.simulation.seed

    def reseed(self, seed: int) -> None:
        """Change the seed for everything from now on.

        So several runs can share a beginning, which is executed once, and differ from here on.
        Links, disks, the order of simultaneous events and all later lives of actors use the random
        streams of the new seed; actors that live already keep their streams.
        """
        self.simulation.reseed(seed)
        self.network.rules.reseed(seed)
        for host in self.hosts.values():
            if isinstance(host.machine.disk, SimDisk):
                host.machine.disk.reseed(seed)

    def _new_disk(self, name: str) -> SimDisk:
        disk = SimDisk(seed=self.seed, host=name, latency=self.disk_latency)
        disk.faults.torn_writes = False  # that is a fault of its own: `TornWrite`
        return disk

    def crash(self, name: str, *, power: bool = True) -> None:
        """Crash a host at once; the fault `kactors.faults.Reboot` shuts it down cleanly.

        Its tasks end, no `Actor.on_stop` is called, and other hosts are not told: their requests
        end with `DeadlineExceededError`. The host stays down until you call
        ``world.hosts[name].machine.restart()``, which starts its deployed actors anew.

        Args:
            power: whether the power fails, so that data that was not synced is lost. Otherwise only
                the processes are killed, and written data remains.

        Raises:
            KeyError: there is no such host.
        """
        self._power, self._has_faults = power, True
        try:
            self._host(name).machine.crash()
        finally:
            self._power = True

    @property
    def digest(self) -> str:
        """The digest of everything delivered so far."""
        return self.network.digest.hexdigest()

    @property
    def time(self) -> float:
        """The virtual time since the run began, in seconds, unaffected by clock faults."""
        return self.simulation.time

    @property
    def given_up(self) -> list[tuple[str, str]]:
        """The hosts on which a root supervisor has given up, with the reasons.

        That ends the host's process like a crash. It is a finding, unless the test reads this
        afterwards.
        """
        self._given_up_seen = len(self._given_up)
        return self._given_up

    def _gave_up(self, host: WorldHost, reason: str) -> None:
        """End a host's process because its topmost supervisor has given up."""
        self._given_up.append((host.name, reason))
        if self.recorder is not None:
            self.recorder.record(host.machine, "", "gave-up", Level.EVENT, reason=reason)
        has_faults = self._has_faults
        self.crash(host.name, power=False)
        self._has_faults = has_faults  # this crash is a failure, which must not excuse others

    def close(self) -> None:
        """Cancel all tasks silently; nothing can run in this world afterwards.

        Injected faults that had no effect cause a `kactors.faults.UntestedWarning`, and so does
        all that a program has used and that is not simulated.

        Raises:
            AssertionError: nobody has handled an error of a task, a callback or a thread, threads
                are in a deadlock, or a supervisor has given up.
            ProgramError: a program has failed, and the test has not looked at its ``exits``.
        """
        __tracebackhide__ = True
        self._end(None)

    def _end(self, error: BaseException | None) -> None:
        __tracebackhide__ = True
        if self._has_ended:
            return
        self._has_ended = failed = True
        _left_open.pop(self, None)
        try:
            try:
                self._report(error)
                failed = error is not None
            finally:
                while self.on_end:
                    self.on_end.pop(0)(failed)
        finally:
            self._programs = None
            self.simulation.unhandled.silence()
            self.simulation.close()

    def _report(self, error: BaseException | None) -> None:
        """Raise the findings of the world or note them on its error, and warn of its limits."""
        __tracebackhide__ = True
        unhandled = self.simulation.unhandled
        # A harness reads the supervisors' failures and the hosts' limits itself.
        is_users = not (unhandled.is_silent or self._expect_crashes)
        findings = list(self._supervisors_given_up()) if is_users else []
        try:
            if self._programs is not None:
                findings += self._programs.finish(error, has_faults=self._has_faults)
        except Exception as other:
            unhandled.report(other, findings)
            raise
        unhandled.report(error, findings)
        if error is None and not unhandled.is_silent:
            limits = [*self._limits_of_programs(), *(self._limits_of_hosts() if is_users else ())]
            if limits:
                warnings.warn(UntestedWarning(*dict.fromkeys(limits)), stacklevel=4)

    def _supervisors_given_up(self) -> Iterator[Exception]:
        for host, reason in dict(self._given_up[self._given_up_seen :]).items():
            self._given_up_seen = len(self._given_up)
            text = (
                f"{host} went down, because its supervisor has given up; fix the actor's error, "
                f"or allow more restarts:\n    {reason}"
            )
            yield BackgroundError(Notice("supervisor-gave-up", text, host=host))

    def _limits_of_programs(self) -> Iterator[Notice]:
        for host in self.hosts.values():
            for program in host.programs:
                if not program.may_exit:
                    yield from program.limits()

    def _limits_of_hosts(self) -> Iterator[Notice]:
        # A refusal is an exception, too. A program reports it only if it has caught that.
        limits = self.simulation.unread_limits()
        return (limit for limit in limits if limit.fields.get("feature") != "refusal")

    def __enter__(self) -> Self:
        _left_open.pop(self, None)
        return self

    def __exit__(self, exc_type: object = None, error: Any = None, *_: object) -> None:
        __tracebackhide__ = True
        self._end(error)

    def inject[InjectorT](self, faults: Injectable[InjectorT]) -> InjectorT:
        """Inject faults, with times relative to now; return their injector.

        This only schedules the faults, which happen while the world runs. When the world ends, a
        `kactors.faults.UntestedWarning` names those that had no effect.

        Args:
            faults: a `kactors.faults.FaultPlan`, or one fault.

        Returns:
            An `Injector`, which counts the faults that had an effect.

        Raises:
            UnknownHostError: a fault names a host that has not been added.
            UnsupportedFaultError: this world cannot cause a fault. For some faults, such as those
                of a disk, this is found only when they start.

        Example:
            >>> from kactors.actors import World
            >>> from kactors.faults import At, Bounce, For
            >>> with World() as world:
            ...     host = world.add_host("a")
            ...     injector = world.inject(Bounce("a", start=At(1), end=For(5)))
            ...     for seconds in (2, 5):
            ...         world.run_for(seconds)
            ...         print(host.machine.up)
            False
            True
        """
        check_injectable(faults)
        self._has_faults = True
        return faults.injected_into(self)

    def run_for(self, seconds: float) -> None:
        """Run for ``seconds`` of virtual time. Tasks that wait then continue in the next run.

        Raises:
            AssertionError: an assertion in an actor has failed.
            LivelockError, NeverAwaitsError: a task keeps virtual time from passing.

        Example:
            >>> from kactors.actors import Actor, World
            >>> from kactors.runtime import sleep
            >>> class Alarm(Actor):
            ...     async def on_start(self):
            ...         await sleep(90)
            ...         print("ring")
            >>> with World() as world:
            ...     world.add_host("a").deploy(Alarm, "alarm")
            ...     for minute in (1, 2):
            ...         print("minute", minute)
            ...         world.run_for(60)
            minute 1
            minute 2
            ring
        """
        given: object = seconds  # callers without a type checker may pass anything
        if isinstance(given, str):
            raise TypeError(f"run_for has got {seconds!r}: give a number of seconds, such as 5")
        with probing(self.probes):
            self.simulation.run_for(seconds)

    def run_until(self, condition: Callable[[], bool], *, timeout: float | None = None) -> bool:
        """Run until ``condition()`` holds; return whether it does.

        A timeout raises no exception and cancels nothing: the result is False, so assert it. The
        result is also False if no event is left. The errors are those of `run_for`.

        Args:
            condition: called between events; it must not change anything.
            timeout: the limit in seconds of virtual time. Without one, this never returns if the
                condition stays false while an actor has a periodic timer.
        """
        with probing(self.probes), self._waiting(timeout):
            return self.simulation.run_until(condition, timeout=timeout)

    def wait_for_port(self, host: str, port: int, *, timeout: float = 30.0) -> None:
        """Run until a program of a host listens on a TCP port.

        Raises:
            ProgramError: none does so within the timeout; the text has the programs' output.
        """
        server = self._host(host)
        ports = self.network.tcp.stack(server.name).ports
        if self.run_until(lambda: any(one.receiver for one in ports.at(port)), timeout=timeout):
            return
        lines = [f"nothing on {host} listens on port {port} after {timeout:g} s of virtual time"]
        if others := sorted({binding.port for binding in ports if binding.receiver}):
            lines[0] += f"; it listens on {listed(others)}"
        lines += filter(None, map(last_lines, server.programs))
        raise ProgramError("\n".join(lines))

    def call[*ArgsT, ResultT](
        self, host: str, async_fn: Callable[[System, *ArgsT], Awaitable[ResultT]], *args: *ArgsT
    ) -> ResultT:
        """Run ``async_fn(system, *args)`` on a host until it ends; return its result.

        ``system`` is the host's `System`. All other hosts run meanwhile. An exception of the
        function is raised here as it is, and the world can still be used. There is no timeout: use
        `kactors.runtime.fail_after` in the function.

        Raises:
            KeyError: there is no such host.
            DeadlockError: the function waits, and no event is left that could wake it.
            SimulationError: the host has crashed while the function ran.
            AssertionError: an assertion in an actor has failed, or the host is down.
            LivelockError, NeverAwaitsError: a task keeps virtual time from passing.

        Example:
            >>> from kactors.actors import World
            >>> from kactors.runtime import sleep
            >>> async def greet(system, whom):
            ...     await sleep(60)
            ...     return f"{system.host.name} greets {whom}"
            >>> with World() as world:
            ...     host = world.add_host("a")
            ...     world.call("a", greet, "b"), round(world.time)
            ('a greets b', 60)
        """
        world_host = self._host(host)
        with probing(self.probes), self._waiting():
            result: ResultT = self.simulation.run_until_done(world_host.spawn(async_fn, *args))
        return result
