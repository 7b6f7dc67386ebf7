"""Keeps a test from passing, or from failing obscurely, after one of its programs has died.

As with an exception of an asyncio task, a failure counts only if nobody has looked at it. So a test
that expects a program to fail, and checks that, needs no option.
"""

from __future__ import annotations

import signal
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from textwrap import indent
from typing import Final

from kactors.evidence.notice import Notice, joint_fields
from kactors.programs.errors import ProgramError
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.sim.findings import BackgroundError, raise_findings
from kactors.runtime.statements import exception_fields
lazy from kactors.programs.lives import Lives
lazy from kactors.runtime.sim.kernel import Kernel

_PATIENCE_NS: Final = 60 * NANOSECONDS
"""How long a wait without a timeout goes on after a program has failed at its start."""
_LINES_SHOWN: Final = 40
_STOPPED: Final = (128 + signal.SIGINT, 128 + signal.SIGKILL, 128 + signal.SIGTERM)
"""The statuses of programs that somebody has stopped."""


class ExitAfterFault(ProgramError, BackgroundError):
    """A program has died for good in a world with faults."""


class ProgramWatch:
    """Watches the programs that a test has started in one world."""

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        self._programs: list[Lives] = []
        self._waits_forever = False

    def add(self, program: Lives) -> None:
        """Watch a program."""
        self._programs.append(program)
        program.on_exit.append(partial(self._limit_waits, program))

    @contextmanager
    def waiting(self) -> Iterator[None]:
        """Run a wait without a timeout; a program that has failed at its start may end it."""
        self._waits_forever = True
        for program in self._programs:
            self._limit_waits(program)
        try:
            yield
        except Exception as error:
            if dead := [*filter(_cannot_start, self._programs)]:
                raise _error_for(dead) from error
            raise
        finally:
            self._waits_forever = False

    def finish(self, error: BaseException | None, *, has_faults: bool) -> list[Exception]:
        """Return an error for each program that a fault may have killed, at the end of the world.

        Args:
            error: the exception that has ended it.
            has_faults: whether there were faults.

        Raises:
            ProgramError: a program has died, and no fault explains that.
        """
        __tracebackhide__ = True
        if error is not None and not isinstance(error, Exception):
            return []
        failed = [program for program in self._programs if _has_failed(program)]
        unexplained = [
            one for one in failed if one.ended_at_start or not has_faults or one.assertions
        ]
        if unexplained and error is not None:  # which is probably a mere consequence
            raise _error_for(unexplained) from error
        if unexplained:
            raise_findings([_error_for(unexplained)])
        exits = [_exit_of(program) for program in failed if program not in unexplained]
        if error is not None:
            for program in self._programs:
                if program.unnoticed is not None:
                    error.add_note(_describe(program))
                for hint in program.hints():
                    error.add_note(hint)
        return list(map(ExitAfterFault, exits))

    def _limit_waits(self, program: Lives) -> None:
        if _cannot_start(program):
            self._kernel.call_at(self._kernel.now_ns + _PATIENCE_NS, self._end_wait, program)

    def _end_wait(self, program: Lives) -> None:
        if self._waits_forever and _cannot_start(program):
            raise _error_for([program])


def _error_for(programs: list[Lives]) -> ProgramError:
    text = "\n".join(map(_describe, programs))
    if any(isinstance(program.exits[-1].error, FileNotFoundError) for program in programs):
        text += "\nTo give a program a file, pass `files` to run_program."
    text += "\nIf that is expected, pass may_fail=True to run_program."
    fields = joint_fields(_exit_of(program).fields for program in programs)
    return ProgramError(Notice("program-exited", text, **fields))


def _has_failed(program: Lives) -> bool:
    """Return whether a program is down after a failure from which no restart recovers."""
    end = program.unnoticed
    if end is None or not end.status or (end.status in _STOPPED and not end.unprompted):
        return False
    return not program.restarts or (program.ended_at_start and not program._is_running())


def _cannot_start(program: Lives) -> bool:
    return program.ended_at_start and _has_failed(program)


def _exit_of(program: Lives) -> Notice:
    end = program.exits[-1]
    cause = {} if end.error is None else exception_fields(end.error)
    text = (
        f"{_describe(program)}\n"
        "    A fault may have caused this. Let the program survive it, or pass `restart_after` or "
        "may_fail=True to run_program."
    )
    return Notice("program-exited", text, program=program.name, status=end.status, **cause)


def _describe(program: Lives) -> str:
    """Return how a program has ended, which counts as noticing it."""
    end = program.exits[-1]
    when = "at its start" if program.ended_at_start else f"after {end.at:.3f} s"
    lines = program.output.strip().splitlines()[-_LINES_SHOWN:] or [str(end.error or "")]
    output = indent("\n".join(lines), "    ")
    heading = f"{program.name} on {program.host.name} has exited with status {end.status} {when}"
    return f"{heading}:\n{output}" if output else f"{heading}, without output."
