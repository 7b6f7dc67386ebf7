"""The rules that hold for every command, so that no command has to implement them itself.

`framed` gives a command of click another context class, whose ``invoke`` wraps the command's
function. This wrapper is called the frame. It ensures that:

- no result is written over an input file of the command;
- a result that cannot be written ends the command with the status 2, unless the test has failed;
- only a check that has passed replaces its own baseline;
- a pipe receives only the final result, although commands rewrite their files as they go;
- if an option such as ``--json -`` has taken standard output, nothing else is printed there;
- Ctrl-C before the first result still writes a verdict (passed, failed or inconclusive) to the
  files of ``--json`` and ``--junit``;
- an exception in the user's own code, such as a scenario file, ends the command with a message
  that names the user's line, instead of a traceback through kactors.
"""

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
from kactors.cli.common.unwritten import replace_closed_stdout, status_of, unwritten_results_fail
from kactors.console.safe_output import HeldOutput, is_baseline, is_stdout, is_stream
from kactors.console.terminal_text import printable, say
from kactors.interpreter.source_files import is_foreign
from kactors.search.error_locations import users_line, with_callers
lazy from kactors.cli.common.searching import end_without_result
lazy from kactors.programs import ProgramError

# The file descriptors of standard output and standard error.
_STDOUT: Final = 1
_STDERR: Final = 2
#: The key in `click.Context.meta` of a copy of the original descriptor of standard output. It is
#: there while `_prints_diverted` has pointed the descriptor itself at standard error.
_REAL_STDOUT: Final = "kactors.stdout"
#: The attribute that `with_verdict` gives a function; `functools.wraps` passes it on.
_HAS_VERDICT: Final = "has_verdict"


class _Formatter(click.HelpFormatter):
    """A help formatter that preserves paragraphs with indented lines."""

    def write_text(self, text: str) -> None:
        """Write paragraphs, preserving lists."""
        paragraphs = []
        for paragraph in text.split("\n\n"):
            if "\n  " in paragraph:
                # click does not rewrap a paragraph whose first line is a backspace character.
                paragraph = f"\b\n{paragraph}"
            paragraphs.append(paragraph)
        super().write_text("\n\n".join(paragraphs))


class _Context(click.Context):
    """The context of a command, which calls its function within the frame."""

    formatter_class = _Formatter

    def invoke(self, callback: Any, /, *args: Any, **kwargs: Any) -> Any:
        """Call a command, whose parameters have been parsed."""
        # A command may call another function through its context, and is in the frame already.
        is_command = callback is self.command.callback
        if not is_command:
            return super().invoke(callback, *args, **kwargs)
        refuse_replaced_inputs(self)
        warn_of_mixed_results(self)  # as in ``--json - --junit -``
        with ExitStack() as stack:
            stack.enter_context(unwritten_results_fail())
            self._hold_results_for_pipes(kwargs, stack)
            if is_baseline(kwargs.get("json_file"), kwargs.get("baseline")):
                held = HeldOutput(kwargs["json_file"])
                kwargs["json_file"] = self.params["json_file"] = held
                stack.enter_context(_renewed_only_by_a_pass(held))
            if not prints_text():  # an option writes its result to standard output
                stack.enter_context(_prints_diverted(self))
            if getattr(callback, _HAS_VERDICT, False):
                stack.enter_context(_verdict_if_interrupted(self))
            stack.enter_context(_users_errors_reported())
            return super().invoke(callback, *args, **kwargs)

    def _hold_results_for_pipes(self, arguments: dict[str, Any], stack: ExitStack) -> None:
        """Replace each output that cannot be rewritten by a buffer, which the stack flushes."""
        # The stack unwinds backwards, so the results appear in the order of the options.
        for parameter in reversed(self.command.params):
            name = parameter.name or ""
            file = arguments.get(name)
            if file is None or not isinstance(parameter.type, OutputPath):
                continue
            with suppress(OSError):  # the parser has warned already if the file is inaccessible
                if is_stdout(file) or is_stream(Path(file.name)):
                    held = HeldOutput(file)
                    # Commands get their options as arguments, and shared code from the context.
                    arguments[name] = self.params[name] = held
                    stack.callback(held.release)


def with_verdict(function: Callable[..., Any]) -> Callable[..., Any]:
    """Decorate a command that passes or fails, so that an interrupt writes "inconclusive"."""
    setattr(function, _HAS_VERDICT, True)
    return function


def framed(command: click.Command) -> click.Command:
    """Put a command and its subcommands into the frame."""
    replace_closed_stdout()  # before the options are parsed, which may refer to it
    if command.context_class is not _Context:
        command.context_class = _Context
        # ``--help`` prints while the options are parsed, and the command is then never invoked.
        vars(command)["parse_args"] = unwritten_results_fail()(command.parse_args)
    if isinstance(command, click.Group):
        for subcommand in command.commands.values():
            framed(subcommand)
    return command


@contextmanager
def _renewed_only_by_a_pass(baseline: HeldOutput) -> Iterator[None]:
    """Write a result over its baseline only after a pass, or a second try would accept anything."""
    has_passed = False
    try:
        yield
        has_passed = True
    except (click.exceptions.Exit, SystemExit) as ending:
        has_passed = status_of(ending) == 0
        raise
    finally:
        if has_passed:
            baseline.release()
        elif baseline.is_written:
            say(
                f"Note: the check has not passed, so the baseline {baseline.name} is kept. "
                "To accept the new state, run the command once without --baseline."
            )


@contextmanager
def _prints_diverted(context: click.Context) -> Iterator[None]:
    """Send all that this process and its children print to standard error."""
    stream = sys.stdout
    if sys.stdout is not sys.__stdout__:
        # A caller such as click's test runner captures the Python object, and not the descriptor.
        with redirect_stdout(sys.stderr):
            yield
        return
    # Child processes and libraries in C write to the descriptor, so that has to be redirected.
    # The buffer is deliberately not flushed first. If a user's script has printed something before
    # it called the command, that text goes to standard error, too.
    real = context.meta[_REAL_STDOUT] = os.dup(_STDOUT)
    os.dup2(_STDERR, _STDOUT)
    try:
        yield
    finally:
        stream.flush()
        os.dup2(real, _STDOUT)
        os.close(context.meta.pop(_REAL_STDOUT))
        # The result is written next. But the user's exit functions and the buffers of libraries in
        # C could still print behind it, so standard output is diverted again at the exit. Exit
        # functions run in reverse order: the flush, the diversion, and then the user's.
        atexit.register(os.dup2, _STDERR, _STDOUT)
        atexit.register(stream.flush)


def restart_command(environment: Mapping[str, str]) -> NoReturn:
    """Replace this process by the same command with other environment variables."""
    # The new process inherits the descriptors, and needs the original standard output.
    os.dup2(click.get_current_context().meta.get(_REAL_STDOUT, _STDOUT), _STDOUT)
    os.execve(sys.executable, [sys.executable, *sys.orig_argv[1:]], environment)  # noqa: S606 - this very command


@contextmanager
def _verdict_if_interrupted(context: click.Context) -> Iterator[None]:
    """Write the verdict after an early interrupt, or CI would show the files of an earlier run."""
    try:
        yield
    except KeyboardInterrupt as interrupt:
        options = context.params
        files = [file for file in (options.get("json_file"), options.get("junit")) if file]
        # A result that the command has written itself must stay. Plain files do not say whether
        # they have one, and are left alone.
        if not files or any(getattr(file, "is_written", True) for file in files):
            raise
        end_without_result(context, interrupt)


@contextmanager
def _users_errors_reported() -> Iterator[None]:
    """End the command with the user's line if their code raises an exception, or exits."""
    try:
        yield
    except click.ClickException, click.exceptions.Exit, click.Abort:
        raise
    except (Exception, SystemExit) as problem:
        culprit = _raised_by_user(problem)
        if culprit is None:
            raise
        if isinstance(problem, ProgramError):  # it explains itself, as for a missing executable
            raise
        text = f"your code has raised {with_callers(culprit)}"
        raise click.ClickException(printable(text)) from problem


def _raised_by_user(problem: BaseException) -> BaseException | None:
    """Return an exception or its cause, if it comes from the user's code; otherwise None."""
    for exception in (problem, problem.__cause__):
        if exception is not None and users_line(exception):  # its traceback has a user's file
            return exception
    if isinstance(problem, SystemExit):
        # A library that the user has named may call `sys.exit`, too, and that status would be
        # mistaken for the verdict of the test.
        frames = [frame for frame, _line in traceback.walk_tb(problem.__traceback__)]
        if is_foreign(frames[-1]):  # the call is neither in kactors nor in Python itself
            return problem
    return None
