"""The frame around every command: it protects inputs and results, and reports users' errors."""

import atexit
import os
import sys
import traceback
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, redirect_stdout, suppress
from pathlib import Path
from typing import Any, Final, NoReturn

import click

from kactors.cli.common.output import OutputPath, prints_text, warn_of_mixed_results
from kactors.cli.common.protected_inputs import refuse_replaced_inputs
from kactors.console.safe_output import HeldOutput, is_stdout, is_stream, printable
from kactors.interpreter.source_files import is_foreign
from kactors.search.user_code import users_line, with_callers

_STDOUT: Final = 1
_STDERR: Final = 2
#: The key in `click.Context.meta` of a descriptor for the real standard output.
_REAL_STDOUT: Final = "kactors.stdout"
#: The attribute that `with_verdict` gives a function; `functools.wraps` passes it on.
_HAS_VERDICT: Final = "has_verdict"


class _Formatter(click.HelpFormatter):
    """A help formatter that preserves paragraphs with indented lines."""

    def write_text(self, text: str) -> None:
        """Write paragraphs, preserving lists."""
        paragraphs = text.split("\n\n")
        super().write_text(
            "\n\n".join(
                f"\b\n{paragraph}" if "\n  " in paragraph else paragraph for paragraph in paragraphs
            )
        )


class _Context(click.Context):
    formatter_class = _Formatter

    def invoke(self, callback: Any, /, *args: Any, **kwargs: Any) -> Any:
        """Call a command, whose parameters have been parsed."""
        is_own = callback is self.command.callback
        if not is_own:
            return super().invoke(callback, *args, **kwargs)
        refuse_replaced_inputs(self)
        warn_of_mixed_results(self)
        with ExitStack() as stack:
            for parameter in reversed(self.command.params):
                name = parameter.name or ""
                file = kwargs.get(name) if isinstance(parameter.type, OutputPath) else None
                with suppress(OSError):  # the file is not writable, which has had its warning
                    if file is not None and (is_stdout(file) or is_stream(Path(file.name))):
                        held = kwargs[name] = self.params[name] = HeldOutput(file)
                        stack.callback(held.release)
            if not prints_text():
                stack.enter_context(_prints_diverted(self))
            if getattr(callback, _HAS_VERDICT, False):
                stack.enter_context(_verdict_if_interrupted(self))
            stack.enter_context(_users_errors_end())
            return super().invoke(callback, *args, **kwargs)


def with_verdict(function: Callable[..., Any]) -> Callable[..., Any]:
    """Declare that a command's result has a verdict, which an interrupt must not leave out."""
    setattr(function, _HAS_VERDICT, True)
    return function


def framed(command: click.Command) -> click.Command:
    """Put a command and its subcommands into the frame."""
    command.context_class = _Context
    if isinstance(command, click.Group):
        for subcommand in command.commands.values():
            framed(subcommand)
    return command


@contextmanager
def _prints_diverted(context: click.Context) -> Iterator[None]:
    """Send all that this process and its children print to standard error."""
    stream = sys.stdout
    if sys.stdout is not sys.__stdout__:  # the caller captures it, and not the descriptor
        with redirect_stdout(sys.stderr):
            yield
        return
    # The buffer is not flushed first: it has what a script has printed before its `hunt_command`.
    real = context.meta[_REAL_STDOUT] = os.dup(_STDOUT)
    os.dup2(_STDERR, _STDOUT)
    try:
        yield
    finally:
        stream.flush()
        os.dup2(real, _STDOUT)
        os.close(context.meta.pop(_REAL_STDOUT))
        # The user's exit functions, and the buffers of libraries in C, come after the result.
        atexit.register(os.dup2, _STDERR, _STDOUT)
        atexit.register(stream.flush)


def restart_command(environment: Mapping[str, str]) -> NoReturn:
    """Replace this process by the same command with other variables."""
    os.dup2(click.get_current_context().meta.get(_REAL_STDOUT, _STDOUT), _STDOUT)
    os.execve(sys.executable, [sys.executable, *sys.orig_argv[1:]], environment)  # noqa: S606 - this very command


@contextmanager
def _verdict_if_interrupted(context: click.Context) -> Iterator[None]:
    """Write the verdict after an early interrupt, or CI would show the files of an earlier run."""
    try:
        yield
    except KeyboardInterrupt as interrupt:
        files = [file for name in ("json_file", "junit") if (file := context.params.get(name))]
        if not files or any(getattr(file, "is_written", True) for file in files):
            raise
        from kactors.cli.common.searching import end_without_result

        end_without_result(context, interrupt)


@contextmanager
def _users_errors_end() -> Iterator[None]:
    """End the command with the user's line if their code raises an exception, or exits."""
    try:
        yield
    except (click.ClickException, click.exceptions.Exit, click.Abort):
        raise
    except (Exception, SystemExit) as problem:
        cause = next(filter(users_line, (problem, problem.__cause__ or problem)), None)
        *_, (innermost, _) = traceback.walk_tb(problem.__traceback__)
        # The status of an installed module's exit would pass for a verdict, too.
        if cause is None and not (isinstance(problem, SystemExit) and is_foreign(innermost)):
            raise
        from kactors.programs import ProgramError  # slow, and most commands need none of it

        if isinstance(problem, ProgramError):  # it says what the machine lacks
            raise
        text = f"your code has raised {with_callers(cause or problem)}"
        raise click.ClickException(printable(text)) from problem
