"""A host of either world and the actors deployed there."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from itertools import chain, count
from typing import Any, Final, Protocol
lazy from os import PathLike

import attrs

from kactors.actors.actor import Actor
from kactors.actors.asyncio_use import with_loop_if_needed
from kactors.actors.errors import GaveUpError, NameTakenError, leaves
from kactors.actors.supervision import RestartPolicy
from kactors.actors.system import System
from kactors.evidence.trace import Recorder
from kactors.interpreter import classes
from kactors.runtime import Host
from kactors.runtime.interface import AsyncFunction, name_of
lazy from kactors.programs import factory
lazy from kactors.programs.command import CommandText
lazy from kactors.programs.files.host_files import HostFiles
lazy from kactors.programs.lives import Lives
lazy from kactors.programs.native.prepared_disks import prepare_disk
lazy from kactors.programs.native.program import NativeProgram
lazy from kactors.programs.processes.garbage import collect_now_and_then
lazy from kactors.programs.program import Main, Program, files_of

#: Arguments of `subprocess.run`, each with the name that `run_program` has for it.
_SUBPROCESS_OPTIONS: Final = {"env": "environment", "cwd": "directory"}


class Injectable[InjectorT](Protocol):
    """Faults that can happen to a world."""

    def injected_into(self, world: Any, /) -> InjectorT:
        """Start the faults in a `World` or a `LiveWorld`; return their injector."""


def check_injectable(faults: object) -> None:
    """Raise `AttributeError`, with the remedy, for a value that is not an `Injectable`."""
    if not hasattr(faults, "injected_into"):
        raise AttributeError(
            f"inject takes one fault or a FaultPlan, but has got {faults!r}: for several faults, "
            "write inject(FaultPlan([...])), with FaultPlan from kactors.faults"
        )


class Machine(Host, Protocol):
    """The interface of a host to the world that runs it: both worlds' hosts have it.

    Attributes:
        boot: started as the first task of each life.
        on_crash: called when the host loses its memory.
        on_change: called with ``crash``, ``restart``, ``pause`` or ``resume`` when that happens.
    """

    boot: AsyncFunction | None
    on_crash: list[Callable[[], None]]
    on_change: list[Callable[[str], None]]

    def spawn(self, async_fn: AsyncFunction, *args: Any, name: str | None = None) -> Any:
        """Run a task of the host's own; it ends with the host."""
        ...

    def start(self) -> None:
        """Start the host: run its `boot` function."""
        ...

    def crash(self) -> None:
        """Crash the host: discard its memory and its unsynced writes."""
        ...

    def restart(self) -> None:
        """Start the host again after a crash or a shutdown."""
        ...

    def pause(self) -> None:
        """Freeze the host; the rest of the world runs on."""
        ...

    def resume(self) -> None:
        """Resume the paused host."""
        ...

    def set_drift(self, drift_ppm: int) -> None:
        """Set the drift of the host's clock."""
        ...


@classes.frozen
class Deployment:
    """An actor that is started whenever its host starts; ``number`` orders those of all hosts."""

    factory: Callable[[], Actor]
    name: str
    policy: RestartPolicy | None
    number: int = attrs.field(factory=count().__next__, eq=False)


class WorldHost:
    """A host and the actors deployed there; made by a world's ``add_host``.

    Args:
        machine: crashes, restarts, pauses; has the clock and the disk.
        new_system: creates the actor system at each start of the machine.
        gave_up: called when the host's root supervisor has given up.
        recorder: notes what happens to the machine, if given.

    Attributes:
        machine: the host itself, which can be crashed, restarted and paused.
        system: the actor system since the latest start.
        on_program: called with each new program whose failure is to fail the test.
    """

    def __init__(
        self,
        machine: Machine,
        new_system: Callable[[], System],
        gave_up: Callable[[WorldHost, str], None],
        recorder: Recorder | None = None,
    ) -> None:
        self.machine = machine
        self.on_program: list[Callable[[Lives], None]] = []
        self.programs: list[Lives] = []  # those that a clean shutdown stops with SIGTERM
        self._new_system = new_system
        self._gave_up = gave_up
        #: The error with which its topmost supervisor has last given up.
        self.fatal_error: BaseException | None = None
        self._deployments: dict[str, Deployment] = {}
        self._kept_down: set[str] = set()
        self._processes: list[str] = []
        self.system = new_system()
        self.system.kept_down, self.system.processes = self._kept_down, self._processes
        machine.boot = self._boot
        machine.on_crash.append(self._silence_system)
        machine.on_change.append(self._renew_system)
        if recorder is not None:
            machine.on_change.append(lambda event: recorder.record(machine, "", event))
        machine.start()

    @property
    def name(self) -> str:
        """The name of the host, unique in its world."""
        return self.machine.name

    @property
    def files(self) -> HostFiles:
        """The files of this simulated host, as its programs see them."""
        return files_of(self)

    def deploy(
        self, factory: Callable[[], Actor], name: str, *, policy: RestartPolicy | None = None
    ) -> None:
        """Start an actor now, and again after each restart of the host.

        This does not wait for the actor, and raises no error of ``factory`` or of `Actor.on_start`:
        these are failures, after which the supervisor tries again. If the actor fails more often
        than its policy allows, the whole host goes down, and the world's ``given_up`` has the
        reason.

        Args:
            factory: returns a new instance for each start; usually the actor's class.
            name: the actor's name, so that its address is ``host/name``.
            policy: the policy for restarts; by default the class's `Actor.restart_policy`, or else
                ``RestartPolicy()``.

        Raises:
            NameTakenError: another actor of this host has the name.
            TypeError: ``factory`` cannot be called.

        Example:
            >>> from kactors.actors import Actor, World
            >>> class Greeter(Actor):
            ...     async def on_start(self):
            ...         print(self.address, "has started")
            >>> with World() as world:
            ...     host = world.add_host("a")
            ...     host.deploy(Greeter, "greeter")
            ...     world.run_for(1)
            ...     host.machine.crash()
            ...     host.machine.restart()
            ...     world.run_for(1)
            a/greeter has started
            a/greeter has started
        """
        if not callable(factory):
            raise _no_factory_error(factory, name)
        if self.machine.up and self.system.running:
            self.system.start(factory, name, policy=policy)
        elif name in self._deployments:
            raise NameTakenError(f"{self.name}/{name} already exists: choose another name")
        self._deployments[name] = Deployment(factory, name, policy)
        if name in self._processes:  # an earlier actor with this name was one
            self._processes.remove(name)

    def deploy_process(
        self, factory: Callable[[], Actor], name: str, *, policy: RestartPolicy | None = None
    ) -> None:
        """Deploy an actor that stands for a process, such as a component of a cluster.

        Once it is killed, it and its children send nothing, and no `Actor.on_stop` is called. The
        fault `Reboot` stops it gracefully.
        """
        self.deploy(factory, name, policy=policy)
        self._processes.append(name)

    def undeploy(self, name: str) -> None:
        """Stop an actor gracefully, and do not start it after restarts of the host.

        This returns at once. `Actor.stop` describes what happens to the requests in flight.
        """
        self._deployments.pop(name, None)
        if self.machine.up:
            self.system.stop(name)

    def has_actor(self, name: str) -> bool:
        """Return whether an actor of this name exists here, or starts with the host."""
        return name in self.system.cells or name in self._deployments

    def needs_shutdown(self) -> bool:
        """Return whether the actors form one program, with an `Actor.on_stop` or work left."""
        if self._processes or self.system.is_down:
            return False
        return self.system.unfinished > 0 or any(
            cell.life is not None and type(cell.life.actor).on_stop is not Actor.on_stop
            for cell in self.system.cells.values()
        )

    def is_shutting_down(self) -> bool:
        """Return whether the host waits for its programs or actors to stop."""
        stops_actors = self.machine.up and self.system.shutdown_deadline is not None
        return stops_actors or any(program.is_stopping for program in self.programs)

    def deployment_numbers(self) -> dict[str, int]:
        """Return the place of each deployed actor in the order of all hosts' deployments."""
        return {name: deployment.number for name, deployment in self._deployments.items()}

    def keep_down(self, name: str) -> None:
        """Kill an actor, and do not start it before `let_start`, even if the host restarts."""
        self._kept_down.add(name)
        if self.machine.up and (cell := self.system.cells.get(name)):
            cell.put_down("stopped by a fault")

    def let_start(self, name: str) -> None:
        """Start an actor that was kept down: now, or with its host if that is down."""
        self._kept_down.discard(name)
        if self.machine.up and (cell := self.system.cells.get(name)):
            cell.let_start()

    def spawn(self, async_fn: AsyncFunction, *args: Any) -> Any:
        """Start ``async_fn(system, *args)`` as a root task of the host; return the task."""
        run = with_loop_if_needed(self.machine, async_fn, async_fn, *args)
        return self.machine.spawn(run, self.system, *args, name=name_of(async_fn))

    def run_program(self, program: CommandText | Callable[[], Any], **options: Any) -> Any:
        """Run an asyncio program, or a command, on this simulated host, and return its `Program`.

        This does not wait for the program, which starts again each time the host restarts. If it
        fails, the world raises `ProgramError` at its end, unless the test has looked at
        `Program.exits` since.

        Args:
            program: a function that returns the main coroutine, a function that blocks, or a
                command line.
            options: ``name``, ``environment``, ``directory``, ``restart_after``, ``files`` and
                ``may_fail``; see `kactors.programs.run_program`.

        Raises:
            ProgramError: the host is not simulated, or the command line names no program.

        Example:
            >>> import asyncio
            >>> from kactors.actors import World
            >>> reports = []
            >>> async def report_hourly():
            ...     while True:
            ...         await asyncio.sleep(3600)
            ...         reports.append("alive")
            >>> with World() as world:
            ...     program = world.add_host("a").run_program(report_hourly)
            ...     world.run_for(2.5 * 3600)
            >>> reports
            ['alive', 'alive']
        """
        for option in options:
            if meant := _SUBPROCESS_OPTIONS.get(option):
                raise TypeError(f"run_program() has no argument {option!r}: write {meant}=...")
        return run_program(self, program, **options)

    def prepare_disk(
        self,
        command: CommandText,
        *,
        environment: Mapping[str, str] | None = None,
        directory: str | PathLike[str] = "",
    ) -> None:
        """Let this host begin with the files that a command leaves.

        The command, such as ``initdb`` or ``python manage.py migrate``, runs as an executable and
        only once in a process. It takes none of the world's time, and cannot reach other hosts.
        Call this before the host's first executable runs.

        Raises:
            ProgramError: the command has failed, or it is too late.
        """
        prepare_disk(self, command, environment or {}, directory)

    def _silence_system(self) -> None:
        self.system.silence()

    def _renew_system(self, event: str) -> None:
        # Not in `_boot`, because the caller of `restart` may use the system before that task runs.
        if event == "restart":
            self.system = self._new_system()
            self.system.kept_down, self.system.processes = self._kept_down, self._processes

    async def _boot(self) -> None:
        """Run the host's actor system for one incarnation."""
        try:
            await self.system.run(self._start_deployments)
        except BaseExceptionGroup as group:
            causes = tuple(leaves(group))
            others = [cause for cause in causes if not isinstance(cause, GaveUpError)]
            if others:
                # A bug must not be hidden by a cancellation that has arrived with it.
                raise next((e for e in others if isinstance(e, Exception)), others[0]) from group
            self.fatal_error = causes[0]
            self._gave_up(self, str(causes[0]))

    def _start_deployments(self, system: System) -> None:
        for deployment in self._deployments.values():
            system.start(deployment.factory, deployment.name, policy=deployment.policy)


def zones_of(hosts: Mapping[str, WorldHost]) -> dict[str, list[str]]:
    """Return the hosts of each zone; a zone with the name of a host is left out."""
    zones: dict[str, list[str]] = {}
    for name, host in hosts.items():
        if host.machine.zone and host.machine.zone not in hosts:
            zones.setdefault(host.machine.zone, []).append(name)
    return zones


PROGRAM_POLICY: Final = RestartPolicy(intensity=1_000_000, backoff_max=10.0)
"""The policy of actors that run programs: they are restarted however often they fail."""


class ProgramActor(Actor):
    """An actor that runs a program; killing the actor kills the program."""

    def __init__(self, program: Program | NativeProgram) -> None:
        self._program = program

    async def on_start(self) -> None:
        """Start the program."""
        self.start_soon(collect_now_and_then, name="garbage")
        self.start_soon(self._program.live, name=f"program {self.name}")


def _no_factory_error(factory: object, name: object) -> TypeError:
    """Return the error for a call of `WorldHost.deploy` whose factory cannot be called."""
    if isinstance(factory, Actor):
        kind = type(factory).__name__
        return TypeError(
            f"deploy has got an instance of {kind}, but each restart needs a new one: write "
            f"deploy({kind}, {name!r}), or deploy(lambda: {kind}(...), {name!r}) to pass arguments"
        )
    if isinstance(factory, str) and callable(name):
        return TypeError(
            "the arguments of deploy are swapped: give the actor's class first, and then its name "
            f"{factory!r}"
        )
    return TypeError(
        f"deploy has got {factory!r}: give an actor's class, or a function that returns an actor"
    )


def run_program(
    host: WorldHost,
    program: CommandText | Main,
    *,
    name: str = "",
    environment: Mapping[str, str] | None = None,
    directory: str | PathLike[str] = "",
    restart_after: float | None = None,
    files: Mapping[str, str] | None = None,
    may_fail: bool = False,
    may_exit: bool = False,
) -> Program | NativeProgram:
    """Run a program on a host from now on; for the arguments see `kactors.programs.run_program`.

    Args:
        may_exit: like ``may_fail``, but only for its exits, which a harness judges itself.
    """
    if not name:  # such as "uvicorn", and "uvicorn-2" for a second one
        first = factory.name_of(program)
        numbered = (f"{first}-{number}" for number in count(2))
        name = next(option for option in chain((first,), numbered) if not host.has_actor(option))
    installed = factory.make_program(
        host,
        program,
        name=name,
        environment=environment or {},
        restart_after=restart_after,
        files=files or {},
        directory=directory,
    )
    installed.may_fail, installed.may_exit = may_fail, may_exit
    for other in host.programs:
        if host.has_actor(other.name):
            installed.warn_of_replaced_files(other)
    host.deploy(lambda: ProgramActor(installed), installed.name, policy=PROGRAM_POLICY)
    host.programs.append(installed)
    if not (may_fail or may_exit):
        for listener in host.on_program:
            listener(installed)
    return installed
