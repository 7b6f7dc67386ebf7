"""A program on a simulated host, which is started in each life of the host."""

from __future__ import annotations

import asyncio
import inspect
import os
import signal
import sys
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from traceback import clear_frames
from typing import TYPE_CHECKING, Any, Final, NoReturn

from kactors.evidence.notice import Notice
from kactors.programs import patches
from kactors.programs.command import (
    CommandLine,
    CommandText,
    read_command,
    split_env,
    strings_of,
    working_directory,
)
from kactors.programs.current import current
from kactors.programs.errors import NeedsProcess, NotSimulated, ProgramError
from kactors.programs.files.handover import Change
from kactors.programs.files.host_files import HostFiles
from kactors.programs.imports.module_space import ModuleSpace, Spare, leave
from kactors.programs.imports.modules import ModuleGlobals
from kactors.programs.lives import NOT_EXECUTABLE, Exit, Lives, ProgramHost
from kactors.programs.loops.loop import ProgramPolicy
from kactors.programs.patches import files as file_patches
from kactors.programs.patches import library_sockets
from kactors.programs.patches.locks import deadlocked
from kactors.programs.placement import ADD_ENV, Attempt, real_processes_around
from kactors.programs.processes.garbage import own_garbage
from kactors.programs.processes.interpreter import own_variables
from kactors.programs.processes.output import Output
from kactors.programs.processes.process import Process, ProcessGlobals
from kactors.programs.python_command import (
    apply_variables,
    begins_in_interpreter,
    option_of_python,
    parse,
)
from kactors.runtime import sleep_forever
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.frames import calling, place
from kactors.runtime.interface import name_of as name_of_function
from kactors.runtime.sim import SimHost
from kactors.runtime.sim.unhandled import report_of

if TYPE_CHECKING:
    from kactors.programs.native import NativeProgram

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

_IDS_OF_PROGRAM: Final = 10_000
_WRITING_IN_C: Final = ("apsw", "duckdb", "h5py", "lmdb", "plyvel", "rocksdb", "rocksdict")
_UTC: Final = (b"", b"UTC", b"UTC0", b"Etc/UTC", b"GMT")


class Program(Lives):
    """A Python program with its host; created by `run_program`.

    Args:
        as_executable: makes the executable for a command that turns out to need a real process.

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
        self._has_executables = True  # until they are needed, nobody has to know
        self._has_ended_run = False
        self._attempt: Attempt | None = None
        self._refusals: list[dict[str, Notice]] = []
        self._main = main
        self._arguments = arguments
        self._environment = environment
        self._directory = directory
        self._script = script
        self._output = Output.new_store()
        self._given = dict(files or {})
        self._mounts: dict[str, str] = {}  # the same, with resolved paths

    @property
    def key(self) -> tuple[object, ...]:
        """A value that is equal for the same command on the same host in another world."""
        return self.host.name, self.name, *self._arguments, *self._environment.items()

    def _is_running(self) -> bool:
        if self._attempt is not None and self._attempt.reason:  # it has not exited, but moved
            return self.has_process and bool(self.host.machine.up)
        return self.process is not None and not self.process.dead

    @property
    def output(self) -> str:
        """The end of what the program has written to standard output and standard error."""
        return "".join(self._output) + (self.executable.output if self.executable else "")

    def hints(self) -> list[str]:
        """Return a sentence for each port that other hosts cannot reach."""
        if self.executable is not None:
            return self.executable.hints()
        return [
            f"{self.name} on {self.host.name} listens at 127.0.0.1:{port}: "
            "if other hosts are to reach it, let it listen at 0.0.0.0."
            for port in (self.process.sockets.local_ports if self.process else ())
        ]

    def limits(self) -> list[Notice]:
        """Return sentences about what the simulation has left untested."""
        if self.process:
            self.process.globals.space.review()
            library_sockets.report(self.process)
        limits = [*files_of(self.host).limits]
        limits += (warning for of_life in self._refusals for warning in of_life.values())
        if self.executable is not None:
            return [*limits, *self.executable.limits()]
        if self.process and self.process.globals.environ.get(b"TZ", b"").lstrip(b":") not in _UTC:
            text = (
                f"{self.name} has the variable TZ, but the local time of a simulated host is UTC: "
                "use `zoneinfo`, or run it as an executable, as in `env python3 service.py`."
            )
            limits.append(Notice("ignored-input", text, input="TZ", of=self.name))
        if stuck := deadlocked(self.process.threads if self.process else []):
            places = "".join(f"\n    {place(calling(thread.frame))}" for thread in stuck)
            text = (
                f"threads of {self.name} on {self.host.name} wait for each other's locks:{places}"
            )
            limits.append(Notice("deadlock", text, program=self.name))
        for library in _WRITING_IN_C:
            if library in sys.modules:
                text = (
                    f"{library} is written in C, so it uses the machine's real files instead of "
                    "its host's: run the program as an executable, as in `env python3 service.py`."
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
        self._given[path] = file
        if self.executable is not None:
            self.executable.mount(path, file)
        elif self.has_process:
            self._add_mount(path, file)

    def _add_mount(self, path: str, file: str) -> None:
        files, seen = files_of(self.host), Path(self._directory, path).absolute()
        files.make_directory(seen.parent)
        self._mounts[files.resolve(str(seen))] = files.resolve(str(Path(file).absolute()))

    def _apply(self, change: Change) -> None:
        if self.executable is not None:
            self.executable.provide(change)
        else:
            files_of(self.host).apply(change)

    async def _live_once(self) -> Exit:
        """Run the program once, and return how it ended."""
        while self.executable is None:
            if self._has_ended_run:
                await sleep_forever()
            try:
                for path in self._files:
                    self._apply(self._files[path])
                for path, file in self._given.items():
                    self._add_mount(path, file)
            except OSError as problem:
                reason = f"{self.name} cannot get {path}: {problem.strerror}"
                return self._start_failure(NOT_EXECUTABLE, reason)
            if (end := await self._live_in_interpreter()) is not None:
                return end
        for change in self._files.values():
            self._apply(change)
        self.executable.changed_variables = self.changed_variables
        return await self.executable.live_as_part()

    async def _live_in_interpreter(self) -> Exit | None:
        """Run the program once; return how it ended, or None if it has needed a real process."""
        machine: Any = self.host.machine
        self._lives += 1
        given = self._with_changes(self._environment)
        environment = {**ENVIRONMENT, "HOSTNAME": machine.name, **given}
        modules = ModuleGlobals(environment, script=self._script)
        spares = self.spares or SPARES.get(self.key)  # their modules may have read variables
        spare = spares.pop() if spares and not self.changed_variables else None
        files = HostFiles.of(machine)
        space = ModuleSpace(shared=not self._script, report=files.report, spare=spare)
        own = ProcessGlobals(environment, list(self._arguments), ProgramPolicy(), modules, space)
        own.output = spare.output.moved_to(self._output) if spare else Output(self._output)
        own.variables = own_variables(environment, is_command=self._script)
        stack = machine.network.stack
        process = self.process = Process(machine, stack, self.name, self._lives, own)
        places = machine.program_places
        process.number += _IDS_OF_PROGRAM * places.setdefault(self.name, len(places))
        process.is_command, process.errors.expected = self._script, self.may_fail
        process.interpreter.at_exit += spare.at_exit if spare else ()
        process.files.host, process.files.mounts = files, self._mounts
        files.refresh()
        if self._directory:
            files.make_directory(self._directory)
            process.files.directory = process.files.first_directory = self._directory
        is_command = self._as_executable is not None
        attempt = self._attempt = Attempt(
            process,
            files,
            may_move=is_command and self._has_executables,
            ends_run=is_command and not self.may_exit,
        )
        files.attempts[attempt], earlier_output = None, self._output.copy()
        self._refusals = [*filter(None, self._refusals), attempt.refusals]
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
        if attempt.reason:
            return None
        status, error = _ending(process, thread.error)
        if isinstance(error, NotSimulated):  # the exit shows it
            attempt.refusals.pop(str(error), None)
        message = thread.error.code if isinstance(thread.error, SystemExit) else None
        now = machine.clock.monotonic_ns() / NANOSECONDS
        unprompted = status - 128 not in process.received
        return Exit(status, error, now, message if isinstance(message, str) else "", unprompted)

    def _leave_interpreter(self, attempt: Attempt, earlier_output: deque[str]) -> None:
        """Prepare the next start after a life that has needed a real process, or end the run."""
        assert self._as_executable is not None, "only the life of a command is ended"
        leave()  # the modules of another process may be installed
        place = self.host.name, self.name
        subject = f"{self.name} on {self.host.name}"
        if not attempt.has_effects:
            attempt.undo()
            self._output = earlier_output
        try:
            executable = self._as_executable(self._given)
        except ProgramError as problem:
            self._has_executables = False
            if attempt.is_refused:
                self._end_run(_without_process(subject, attempt.reason, problem), attempt)
            return
        real_processes_around(self.host.machine).add(place)
        if attempt.has_effects:
            text = (
                f"{subject} needs a real process, and cannot begin again with one, because others "
                f"may have noticed it already: {ADD_ENV}.\n{attempt.reason}"
            )
            self._end_run(NeedsProcess(text, (place,)), attempt)
        else:
            cause = attempt.reason.removeprefix(f"{self.process!r} ").partition("\n")[0]
            sys.stderr.write(f"{subject} gets a real process: {cause.partition(': ')[0]}\n")
            self.executable, self.process = executable, None
            attempt.refusals.clear()

    def _end_run(self, error: ProgramError, attempt: Attempt) -> None:
        """Raise an error in the test; from here it would only reach the actor's supervisor."""

        def fail(_: None) -> NoReturn:
            attempt.refusals.clear()
            raise error

        self._has_ended_run, kernel = True, self.host.machine.kernel
        kernel.call_at(kernel.now_ns, fail, None)

    def _run(self, process: Process) -> None:
        """Run the program in its main thread, and end it as Python does unless it is killed."""
        thread = current.thread
        assert thread is not None, "this is the function of a thread"
        failure = None
        for variable, reason in apply_variables(self._environment, is_command=self._script):
            text = (
                f"{self.name} has the variable {variable}, {reason}: run it as an executable, as "
                "in `env python3 service.py`."
            )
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
            if isinstance(failure := _report(failure), SystemExit):
                clear_frames(failure.__traceback__)  # which finalizes their variables
        if not process.dead:
            process.interpreter.finish(thread)
        if failure is not None:
            raise failure


def run_program(
    host: ProgramHost,
    program: CommandText | Main,
    *,
    name: str = "",
    environment: Mapping[str, str] | None = None,
    directory: str | os.PathLike[str] = "",
    restart_after: float | None = None,
    files: Mapping[str, str] | None = None,
    may_fail: bool = False,
) -> Program:
    """Run a program on a simulated host, and again each time the host restarts.

    Args:
        host: a host of a `kactors.actors.World`.
        program: a function that returns the main coroutine of an asyncio program, a function that
            blocks (and may call `asyncio.run`), or a command: a list of words, or a line as in a
            Procfile, such as ``DEBUG=1 gunicorn shop.wsgi --bind 0.0.0.0:$PORT``. A Python command
            runs in the simulator's interpreter unless it needs a real process, or has ``env``
            before it. Others always get one.
        name: the name of the program's actor; derived from ``program`` unless given.
        environment: additional environment variables; those of this machine are not inherited.
        directory: the working directory, relative to that of the test.
        restart_after: the seconds until a restart after the program has ended by itself.
        files: files of this machine by the path at which the program finds them.
        may_fail: whether to ignore its failures. Otherwise the world raises `ProgramError` at its
            end if the program has failed and the test has not looked at `Program.exits` since,
            and it reports the errors that nobody has handled in the program's tasks and threads.

    Raises:
        ProgramError: the host is not simulated, or the command line names no program.
    """
    started: Program = host.run_program(
        program,
        name=name,
        environment=environment,
        directory=directory,
        restart_after=restart_after,
        files=files,
        may_fail=may_fail,
    )
    return started


def make_program(
    host: ProgramHost,
    program: CommandText | Main,
    *,
    name: str,
    environment: Mapping[str, str],
    restart_after: float | None,
    files: Mapping[str, str],
    directory: str | os.PathLike[str] = "",
    own_modules: bool = False,
) -> Program | NativeProgram:
    """Return a program for a host, without starting it; for the arguments see `run_program`.

    Args:
        own_modules: whether a function imports its own copies of modules, as a command does.

    Raises:
        ProgramError: as `run_program`.
    """
    if not isinstance(host.machine, SimHost):
        raise ProgramError(f"{host.name} is a live host: start the program as a process of its own")
    name = name or name_of(program)
    environment = strings_of(environment, name)
    if isinstance(program, Sequence):
        line = read_command(program, environment, directory)
        for warning in line.warnings(name):
            files_of(host).report(warning)
        as_executable = partial(_make_executable, host, name, line, environment, restart_after)
        if not begins_in_interpreter(line):
            return as_executable(files)
        command = parse(line)
        if (host.name, name) in real_processes_around(host.machine):
            return as_executable(files)
        main, arguments, script = command.run, list(command.arguments), True
        environment = {**environment, **line.assigned}
    elif not inspect.isgeneratorfunction(program) and callable(program):
        main, arguments, script, as_executable = program, [name], own_modules, None
    else:
        raise ProgramError(f"{program!r} is no program: give a command or a function without yield")
    patches.install()
    file_patches.install()
    return Program(
        host,
        name,
        main,
        arguments,
        environment,
        restart_after,
        script=script,
        files=files,
        directory=working_directory(directory),
        as_executable=as_executable,
    )


def _make_executable(
    host: ProgramHost,
    name: str,
    line: CommandLine,
    environment: Mapping[str, str],
    restart_after: float | None,
    files: Mapping[str, str],
) -> NativeProgram:
    from kactors.programs.native import NativeProgram, NativeUnavailable

    try:
        return NativeProgram(host, name, line, environment, restart_after, files)
    except NativeUnavailable as problem:
        if option := option_of_python(line):
            reason = f"Only a new interpreter follows Python's option {option}."
            raise _without_process(f"{name} on {host.name}", reason, problem) from None
        raise


def _without_process(subject: str, reason: str, problem: ProgramError) -> ProgramError:
    text = f"{subject} has to run as an executable, which is not possible here: {problem}\n{reason}"
    return type(problem)(text)


def files_of(host: ProgramHost) -> HostFiles:
    """Return the files of a simulated host."""
    if not isinstance(host.machine, SimHost):
        raise ProgramError(f"{host.name} is a live host: use the files of the machine")
    return HostFiles.of(host.machine)


def name_of(program: CommandText | Main) -> str:
    """Return the default name of a program.

    Example:
        >>> name_of("python3 tools/operator.py --verbose")
        'operator'
        >>> name_of("env LOG=debug ./manager")
        'manager'
    """
    if isinstance(program, Sequence):
        words = split_env(read_command(program).words)[1]
        words = [word for word in words if word not in {"python", "python3", "-m"}]
        if words and words[0].startswith("-"):  # as in "env python3 -c ..."
            return "python"
        return words[0].rpartition("/")[2].removesuffix(".py") if words else "program"
    return name_of_function(program).rpartition(".")[2].strip("<>")


def _report(error: BaseException) -> BaseException:
    """Print the exception that ends a program; return it, or the exit of the program's hook."""
    if isinstance(error, SystemExit):
        if not isinstance(error.code, int | None):
            _print_error(f"{error.code}\n")
    elif sys.excepthook is sys.__excepthook__:
        _print_error(report_of(error))
    else:
        try:
            sys.excepthook(type(error), error, error.__traceback__)
        except SystemExit as other:
            return _report(other)
        except Exception as other:  # noqa: BLE001 - reported as Python does
            _print_error(f"Error in sys.excepthook:\n{report_of(other)}\n")
            _print_error(f"Original exception was:\n{report_of(error)}")
    return error


def _print_error(text: str) -> None:
    with suppress(AttributeError, ValueError):  # the program has removed or closed the stream
        sys.stderr.write(text)


def _ending(process: Process, error: BaseException | None) -> tuple[int, BaseException | None]:
    """Return Python's exit status, and the unhandled exception."""
    if process.status is not None or error is None:
        return process.status or 0, None
    if isinstance(error, SystemExit):
        return (error.code or 0) & 0xFF if isinstance(error.code, int | None) else 1, None
    status = 128 + signal.SIGINT if isinstance(error, KeyboardInterrupt) else 1
    return status, None if status - 128 in process.received else error
