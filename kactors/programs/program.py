"""Runs an unmodified Python program on a simulated host, inside the simulator's interpreter.

Theory of operation
===================

A program is either a function of the test, or a *command* such as ``python service.py``. Each run
of it, from a start to its exit or the crash of its host, is one *life*. The base class `Lives`
starts and restarts it, and records its exits. `Program` adds how one life is run: it creates a
simulated `Process` with its own environment, modules, output and view of the host's files, and runs
the program in that process's main thread. `kactors.programs.factory` creates programs.

The interpreter cannot simulate everything, for example not ``os.fork``. Such a call is *refused*.
A command can then move to an *executable*: a real process whose system calls are intercepted
(`NativeProgram`), which is slower. So each life is an `Attempt` that a refusal may end:

* If nothing outside the program can have noticed that life, its changes are undone, and it starts
  again as an executable. From then on, `Program` forwards its methods to that object.
* Otherwise it is too late, and the run ends with an error that tells the user to put ``env`` before
  the command, which makes it an executable from its start.

Importing a command's modules is slow, so a life may reuse a `Spare`: modules that were imported in
advance, with a snapshot that restores their state.
"""

from __future__ import annotations

import asyncio
import inspect
import signal
import sys
from collections import deque
from collections.abc import Callable, Mapping
from pathlib import Path
from traceback import clear_frames
from typing import Any, Final, NoReturn

from kactors.evidence.notice import Notice
from kactors.programs.current import current
from kactors.programs.errors import AS_EXECUTABLE, NeedsProcess, NotSimulated, ProgramError
from kactors.programs.exit_status import SIGNAL_STATUS_BASE, exit_status_of, print_uncaught
from kactors.programs.files.handover import Change
from kactors.programs.files.host_files import HostFiles
from kactors.programs.imports.module_space import ModuleSpace, Spare, leave
from kactors.programs.imports.modules import ModuleGlobals
from kactors.programs.lives import NOT_EXECUTABLE, Exit, Lives, ProgramHost
from kactors.programs.loops.loop import ProgramPolicy
from kactors.programs.patches import library_sockets
from kactors.programs.placement import ADD_ENV, Attempt, real_processes_around
from kactors.programs.processes.garbage import own_garbage
from kactors.programs.processes.interpreter import own_variables
from kactors.programs.processes.output import Output
from kactors.programs.processes.process import Process, ProcessGlobals
from kactors.programs.python_command import apply_variables
from kactors.runtime import sleep_forever
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.sim import SimHost
lazy from kactors.programs.native import NativeProgram

Main = Callable[[], Any]
"""Returns the main coroutine of an asyncio program, or is itself a program that blocks."""

MakeExecutable = Callable[[Mapping[str, str]], "NativeProgram"]
"""Returns a command as an executable, given the files of `run_program`."""

ENVIRONMENT: Final = {
    "HOME": "/home/program",
    "USER": "program",
    "LANG": "C.UTF-8",
    "PATH": "/usr/bin:/bin",
}
"""The environment of each program, besides what it is given."""

SPARES: Final[dict[object, list[Spare]]] = {}
"""Modules that were imported in advance for the lives of commands, by `Program.key`."""

_PIDS_PER_PROGRAM: Final = 10_000
"""Each program of a host gets a range of this many IDs for its processes and threads."""

_LIBRARIES_WITH_FILES_IN_C: Final = (
    "apsw",
    "duckdb",
    "h5py",
    "lmdb",
    "plyvel",
    "rocksdb",
    "rocksdict",
)
"""Libraries whose C code opens files directly, and so bypasses the files of a simulated host."""

_NAMES_OF_UTC: Final = (b"", b"UTC", b"UTC0", b"Etc/UTC", b"GMT")
"""The values of the variable TZ that agree with the local time of a simulated host."""


class Program(Lives):
    """A Python program with its host; created by `run_program`.

    Args:
        main: the function that runs the program.
        arguments: its ``sys.argv``.
        restart_after: the seconds until a restart after it has ended by itself; None for never.
        script: whether it imports its own copies of modules, as a command does, instead of sharing
            those of the test.
        files: files of this machine by the path at which the program finds them.
        as_executable: makes the executable for a command that turns out to need a real process;
            None for a function.

    Attributes:
        name: the name of the actor that runs it.
        process: its latest life in the interpreter; None once it is an executable.
        executable: what runs in its place, if it has needed a real process.
        spares: modules with snapshots, which a life takes at its start and returns at its end.
    """

    def __init__(
        self,
        host: ProgramHost,
        name: str,
        main: Main,
        arguments: list[str],
        environment: Mapping[str, str],
        restart_after: float | None,
        *,
        script: bool,
        files: Mapping[str, str] | None = None,
        directory: str = "",
        as_executable: MakeExecutable | None = None,
    ) -> None:
        super().__init__(host, name, restart_after)
        self.process: Process | None = None
        self.executable: NativeProgram | None = None
        self.spares: list[Spare] = []
        self._as_executable = as_executable
        self._executables_available = True  # assumed until the creation of one has failed
        self._has_ended_run = False  # whether `_end_run` was called; then it never starts again
        self._attempt: Attempt | None = None  # that of the latest life in the interpreter
        # For each life, the warnings about its refused calls, by the reason of the refusal.
        self._refusals: list[dict[str, Notice]] = []
        self._main = main
        self._arguments = arguments
        self._environment = environment
        self._directory = directory
        self._has_own_modules = script
        self._output = Output.new_store()
        self._given_files = dict(files or {})
        self._mounts: dict[str, str] = {}  # the same, with resolved paths

    @property
    def key(self) -> tuple[object, ...]:
        """A value that is equal for the same command on the same host in another world."""
        return self.host.name, self.name, *self._arguments, *self._environment.items()

    def _is_running(self) -> bool:
        if self._attempt is not None and self._attempt.reason:
            # The simulated process was ended only to move the program to an executable.
            return self.has_process and bool(self.host.machine.up)
        return self.process is not None and not self.process.dead

    @property
    def output(self) -> str:
        """The end of what the program has written to standard output and standard error."""
        output = "".join(self._output)
        if self.executable is not None:
            output += self.executable.output
        return output

    def hints(self) -> list[str]:
        """Return a sentence for each port that other hosts cannot reach."""
        if self.executable is not None:
            return self.executable.hints()
        if self.process is None:
            return []
        return [
            f"{self.name} on {self.host.name} listens at 127.0.0.1:{port}: "
            "if other hosts are to reach it, let it listen at 0.0.0.0."
            for port in self.process.sockets.local_ports
        ]

    def limits(self) -> list[Notice]:
        """Return sentences about what the simulation has left untested."""
        if self.process:
            # These two checks report what they find to the host's files, which are read next.
            self.process.globals.space.review()
            library_sockets.report(self.process)
        limits = [*files_of(self.host).limits]
        for refusals in self._refusals:
            limits += refusals.values()
        if self.executable is not None:
            return [*limits, *self.executable.limits()]
        if (
            self.process
            and self.process.globals.environ.get(b"TZ", b"").lstrip(b":") not in _NAMES_OF_UTC
        ):
            text = (
                f"{self.name} has the variable TZ, but the local time of a simulated host is UTC: "
                f"use `zoneinfo`, or run it {AS_EXECUTABLE}."
            )
            limits.append(Notice("ignored-input", text, input="TZ", of=self.name))
        for library in _LIBRARIES_WITH_FILES_IN_C:
            if library in sys.modules:
                text = (
                    f"{library} is written in C, so it uses the machine's real files instead of "
                    f"its host's: run the program {AS_EXECUTABLE}."
                )
                limits.append(Notice("not-simulated", text, feature="files", of=library))
        return limits

    def signal(self, number: int = signal.SIGTERM) -> None:
        """Send a signal to the program, if it runs."""
        if self.executable is not None and self._is_running():
            self._expect_exit(number)
            self.executable.signal(number)
        elif self.process is not None:
            self._expect_exit(number)
            self.process.signal(number)

    def sync(self) -> None:
        """Make the files of the host's Python programs durable."""
        files_of(self.host).mirror.write_back(everything=True)
        if self.executable is not None:
            self.executable.sync()

    def mount(self, path: str, file: str) -> None:
        """Make a real file visible at a path, to this program alone unless it is an executable."""
        self._given_files[path] = file
        if self.executable is not None:
            self.executable.mount(path, file)
        elif self.has_process:
            self._add_mount(path, file)

    def _add_mount(self, path: str, file: str) -> None:
        """Redirect a path of the program in the interpreter to a real file."""
        files = files_of(self.host)
        mount_point = Path(self._directory, path).absolute()
        files.make_directory(mount_point.parent)
        self._mounts[files.resolve(str(mount_point))] = files.resolve(str(Path(file).absolute()))

    def _apply(self, change: Change) -> None:
        """Create, replace or remove a file where the program will look for it."""
        if self.executable is not None:
            self.executable.provide(change)
        else:
            files_of(self.host).apply(change)

    async def _live_once(self) -> Exit:
        """Run the program once, and return how it ended."""
        # The loop repeats if an attempt was ended, but no executable has taken over.
        while self.executable is None:
            if self._has_ended_run:
                await sleep_forever()
            try:
                # `_files` has the changes from `Lives.provide`, which are repeated at each start.
                for path in self._files:
                    self._apply(self._files[path])
                for path, file in self._given_files.items():
                    self._add_mount(path, file)
            except OSError as problem:
                reason = f"{self.name} cannot get {path}: {problem.strerror}"
                return self._start_failure(NOT_EXECUTABLE, reason)
            if (end := await self._live_in_interpreter()) is not None:
                return end
        for change in self._files.values():
            self._apply(change)
        self.executable.changed_variables = self.changed_variables
        # The executable runs one life only; this object still records exits, and restarts it.
        return await self.executable.live_as_part()

    async def _live_in_interpreter(self) -> Exit | None:
        """Run the program once; return how it ended, or None if it has needed a real process."""
        machine: Any = self.host.machine
        self._lives += 1
        files = HostFiles.of(machine)
        spare = self._take_spare()
        process = self._create_process(files, spare)
        is_command = self._as_executable is not None
        attempt = self._attempt = Attempt(
            process,
            files,
            may_move=is_command and self._executables_available,
            ends_run=is_command and not self.may_exit,
        )
        files.attempts[attempt] = None  # a set; it tells the attempt who else uses its files
        earlier_output = self._output.copy()  # restored if this life is undone
        self._refusals = [refusals for refusals in self._refusals if refusals]
        self._refusals.append(attempt.refusals)
        # While programs run, garbage is collected only at fixed virtual times, so that runs repeat.
        with own_garbage():
            try:
                thread = await process.run(lambda: self._run(process))
            finally:
                process.kill()
                if spare and spare.snapshot and not spare.snapshot.is_spoiled:
                    self.spares.append(spare)
                del files.attempts[attempt]
                if attempt.reason:
                    self._leave_interpreter(attempt, earlier_output)
        if attempt.reason:  # the reason for which it needs a real process
            return None
        status, error = exit_status_of(process, thread.error)
        if isinstance(error, NotSimulated):
            # The exit reports this refusal, so it needs no warning.
            attempt.refusals.pop(str(error), None)
        message = ""
        if isinstance(thread.error, SystemExit) and isinstance(thread.error.code, str):
            message = thread.error.code
        now = machine.clock.monotonic_ns() / NANOSECONDS
        # The exit is unprompted unless its status is that of a signal which the process has got.
        unprompted = status - SIGNAL_STATUS_BASE not in process.received
        return Exit(status, error, now, message, unprompted)

    def _take_spare(self) -> Spare | None:
        """Remove and return modules that were imported in advance, if the next life can use any."""
        if self.changed_variables:  # The modules may have read the earlier values.
            return None
        spares = self.spares or SPARES.get(self.key)
        return spares.pop() if spares else None

    def _create_process(self, files: HostFiles, spare: Spare | None) -> Process:
        """Create the process of a new life, and make it `process`; it does not run yet."""
        machine: Any = self.host.machine
        given = self._with_changes(self._environment)
        environment = {**ENVIRONMENT, "HOSTNAME": machine.name, **given}

        # The global state of Python that is swapped in whenever a thread of the process runs.
        modules = ModuleGlobals(environment, script=self._has_own_modules)
        space = ModuleSpace(shared=not self._has_own_modules, report=files.report, spare=spare)
        state = ProcessGlobals(environment, list(self._arguments), ProgramPolicy(), modules, space)
        state.output = spare.output.moved_to(self._output) if spare else Output(self._output)
        state.variables = own_variables(environment, is_command=self._has_own_modules)

        process = Process(machine, machine.network.stack, self.name, self._lives, state)
        self.process = process
        # Programs are numbered in the order of their first starts, so their PIDs never collide.
        index = machine.program_places.setdefault(self.name, len(machine.program_places))
        process.number += _PIDS_PER_PROGRAM * index
        process.is_command = self._has_own_modules
        process.errors.expected = self.may_fail
        if spare:
            process.interpreter.at_exit += spare.at_exit  # registered during the import

        process.files.host = files
        process.files.mounts = self._mounts
        files.refresh()  # applies a power failure that has happened since the last life
        if self._directory:
            files.make_directory(self._directory)
            process.files.directory = process.files.first_directory = self._directory
        return process

    def _leave_interpreter(self, attempt: Attempt, earlier_output: deque[str]) -> None:
        """Prepare the next start after a life that has needed a real process, or end the run."""
        assert self._as_executable is not None, "only the life of a command is ended"
        leave()  # restores the real `sys.modules`; those of a simulated process may be installed
        host_and_name = self.host.name, self.name
        subject = f"{self.name} on {self.host.name}"
        if not attempt.has_effects:
            attempt.undo()
            self._output = earlier_output
        try:
            executable = self._as_executable(self._given_files)
        except ProgramError as problem:
            # Unless a call was refused, the program can start again in the interpreter.
            self._executables_available = False
            if attempt.is_refused:
                self._end_run(no_process_error(subject, attempt.reason, problem), attempt)
            return
        # Recorded so that a later run of the test can start it as an executable at once.
        real_processes_around(self.host.machine).add(host_and_name)
        if attempt.has_effects:
            text = (
                f"{subject} needs a real process, and cannot begin again with one, because others "
                f"may have noticed it already: {ADD_ENV}.\n{attempt.reason}"
            )
            self._end_run(NeedsProcess(text, (host_and_name,)), attempt)
        else:
            # A reason has the form "<process> <what it did>: <details>". Only the middle is shown.
            first_line = attempt.reason.removeprefix(f"{self.process!r} ").partition("\n")[0]
            cause = first_line.partition(": ")[0]
            sys.stderr.write(f"{subject} gets a real process: {cause}\n")
            self.executable, self.process = executable, None
            attempt.refusals.clear()

    def _end_run(self, error: ProgramError, attempt: Attempt) -> None:
        """End the simulation with an error that reaches the test.

        If it were raised here, it would only fail the actor that runs the program, which would be
        restarted. So it is raised from a callback of the simulation's event loop.
        """

        def fail(_: None) -> NoReturn:
            attempt.refusals.clear()
            raise error

        self._has_ended_run = True
        kernel = self.host.machine.kernel
        kernel.call_at(kernel.now_ns, fail, None)

    def _run(self, process: Process) -> None:
        """Run the program in its main thread, and end it as Python does unless it is killed."""
        thread = current.thread
        assert thread is not None, "this is the function of a thread"
        failure = None
        # This applies PYTHONPATH, and yields those of Python's variables that have no effect here.
        for variable, reason in apply_variables(
            self._environment, is_command=self._has_own_modules
        ):
            text = f"{self.name} has the variable {variable}, {reason}: run it {AS_EXECUTABLE}."
            warning = Notice("ignored-input", text, input=variable, of=self.name)
            files_of(self.host).report(warning)
        try:
            if inspect.iscoroutine(result := self._main()):
                asyncio.run(result)
        except BaseException as error:
            if process.dead or thread.ends_the_run(error):
                raise
            failure = error
        if failure is not None:
            if self.is_stopping:  # its exit is not recorded
                process.errors.add(failure)
            else:
                self.assertions += process.errors.add_of_exit(failure)
            failure = print_uncaught(failure)
            if isinstance(failure, SystemExit):
                clear_frames(failure.__traceback__)  # which finalizes their variables
        if not process.dead:
            process.interpreter.finish(thread)  # waits for other threads, and runs `atexit`
        if failure is not None:
            raise failure


def no_process_error(subject: str, reason: str, problem: ProgramError) -> ProgramError:
    """Return the error for a program that needs a real process, on a machine that offers none."""
    text = f"{subject} has to run as an executable, which is not possible here: {problem}\n{reason}"
    return type(problem)(text)


def files_of(host: ProgramHost) -> HostFiles:
    """Return the files of a simulated host."""
    if not isinstance(host.machine, SimHost):
        raise ProgramError(f"{host.name} is a live host: use the files of the machine")
    return HostFiles.of(host.machine)
