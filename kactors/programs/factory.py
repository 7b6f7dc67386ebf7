"""Creates the object that runs a command or a function on a simulated host.

A function, and a Python command, become a `Program`, which runs in the simulator's interpreter. Any
other command becomes a `NativeProgram`, which runs as a real process under the tracer.
"""

from __future__ import annotations

import inspect
import os
from collections.abc import Mapping, Sequence
from functools import partial

from kactors.console.redaction.known import KNOWN
from kactors.console.redaction.passwords import joined
from kactors.programs import patches
from kactors.programs.command import (
    CommandLine,
    CommandText,
    read_command,
    split_env,
    strings_of,
    working_directory,
)
from kactors.programs.errors import ProgramError
from kactors.programs.lives import ProgramHost
from kactors.programs.patches import files as file_patches
from kactors.programs.placement import real_processes_around
from kactors.programs.program import Main, Program, files_of, no_process_error
from kactors.programs.python_command import (
    begins_in_interpreter,
    option_of_python,
    parse,
)
from kactors.runtime.interface import name_of as name_of_function
from kactors.runtime.sim import SimHost
lazy from kactors.programs.native import NativeProgram, NativeUnavailable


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
    KNOWN.add_variables(environment)
    KNOWN.keep(host.name)
    if isinstance(program, Sequence):
        KNOWN.add_text(program if isinstance(program, str) else joined(program))
        line = read_command(program, environment, directory)
        KNOWN.add_variables(line.assigned)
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
    try:
        return NativeProgram(host, name, line, environment, restart_after, files)
    except NativeUnavailable as problem:
        if option := option_of_python(line):
            reason = f"Only a new interpreter follows Python's option {option}."
            raise no_process_error(f"{name} on {host.name}", reason, problem) from None
        raise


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
