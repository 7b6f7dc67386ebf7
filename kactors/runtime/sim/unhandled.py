"""The unhandled errors and the deadlocks of one simulation, and their report at its end.

`kactors.programs.processes.background_errors` finds them.
"""

from __future__ import annotations

import traceback
import warnings
from collections.abc import Iterator, Sequence
from itertools import count
from pathlib import Path
from textwrap import indent
from typing import Final, NamedTuple, Protocol
from weakref import WeakKeyDictionary, WeakValueDictionary

from kactors.console.plain_text import file_and_line
from kactors.errors import UntestedWarning
from kactors.evidence.notice import Notice, joint_fields
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.frames import is_users, maker_of
from kactors.runtime.sim.findings import BackgroundError, raise_findings
from kactors.runtime.statements import exception_fields

_OURS: Final = (str(Path(__file__).parents[2] / "programs"), "<frozen runpy>")
DEADLOCK: Final = "a deadlock"
"""The `Unhandled.kind` of threads that wait for each other's locks."""
#: The advice for each case of ``unhandled-error``; the one without a name is a finding.
_ADVICE: Final = {
    "": "Fix the cause of this error, or catch it in the program.",
    "connection": "The network has failed, and only one connection was lost. Catch that error.",
    "pending": "The program has ended before it could await this. Let it run for longer.",
}

_unreported: Final[dict[UnhandledErrors, None]] = {}


def assertion_in(error: BaseException) -> BaseException | None:
    """Return the error, or the first of its group, that stems from ``assert`` or `pytest.fail`."""
    if isinstance(error, BaseExceptionGroup):
        return next(
            (part for part in map(assertion_in, error.exceptions) if part is not None), None
        )
    return error if isinstance(error, AssertionError) or is_outcome_of(error, "fail") else None


def is_outcome_of(error: BaseException | None, *functions: str) -> bool:
    """Return whether an exception is that of one of pytest's ``fail``, ``skip`` and ``xfail``."""
    # A program may have its own copy of pytest, whose module only the class itself leads to.
    kind: type[object] = type(error)
    module = getattr(kind.__init__, "__globals__", {})
    is_of_pytest = module.get("__name__") == "_pytest.outcomes"
    return is_of_pytest and any(isinstance(error, module[name].Exception) for name in functions)


def report_of(error: BaseException) -> str:
    """Return the traceback of an exception, without frames that the real program would not have."""
    report = traceback.TracebackException.from_exception(error)
    report.stack[:] = [frame for frame in report.stack if not frame.filename.startswith(_OURS)]
    return "".join(report.format())


class Origin(NamedTuple):
    """The place and time of an error."""

    program: str
    host: str
    at_ns: int
    seed: int


class Unhandled(NamedTuple):
    """The errors of one class that one line has raised in one program, or its deadlock.

    Attributes:
        kind: the class and the line, which are the same for every seed.
        origin, traceback: those of the first error; for a deadlock, the lines that wait.
        fields: identify the statement that has raised them.
        case: why a correct program may have these errors; empty for a finding.
        maker: see `kactors.runtime.frames.maker_of`.
    """

    kind: str
    origin: Origin
    traceback: str
    is_assertion: bool
    fields: dict[str, str]
    times: int = 1
    case: str = ""
    maker: str | None = None

    @property
    def notice(self) -> Notice:
        """The errors as a finding, or as a warning if they have a case."""
        text, program = str(self), self.origin.program
        if self.kind == DEADLOCK:
            return Notice("deadlock", text, program=program)
        if not self.is_assertion:
            text = f"{text.rstrip()}\n    {_ADVICE[self.case]}"
        return Notice("unhandled-error", text, case=self.case, program=program, **self.fields)

    def __str__(self) -> str:
        program, host, at_ns, seed = self.origin
        if self.kind == DEADLOCK:
            return (
                f"threads of {program} on {host} wait for each other's locks; let them acquire "
                f"the locks in the same order. They wait at:\n{indent(self.traceback, '    ')}"
            )
        repeats = f"{self.times} times, first " if self.times > 1 else ""
        details = f"{repeats}at {at_ns / NANOSECONDS:.6f} s with seed {seed}:\n{self.traceback}"
        return f"nobody has handled {self.kind} ({program} on {host})\n{indent(details, '    ')}"


class MayDeadlock(Protocol):
    """A running process."""

    def deadlock(self) -> Unhandled | None:
        """Return the deadlock that it has now, if any."""


class Unread:
    """An error that somebody may yet read; it is forgotten together with this object.

    Attributes:
        error: None once it is reported or read.
    """

    def __init__(self, origin: Origin, error: BaseException) -> None:
        self.origin = origin
        self.error: BaseException | None = error

    def is_lost(self) -> bool:
        """Return whether the error is unhandled if the simulation ends now."""
        return True

    def case(self) -> str:
        """Return the `Unhandled.case` that the error has if the simulation ends now."""
        return ""


_ErrorsByPlace = dict[tuple[str, str, str], Unhandled]


def _count(errors: _ErrorsByPlace, origin: Origin, error: BaseException, case: str) -> None:
    """Add an error as text: the exception itself would keep the objects of its program alive."""
    assertion = assertion_in(error)
    cause = error if assertion is None else assertion
    steps = list(traceback.walk_tb(cause.__traceback__))
    kind = type(cause).__name__
    for frame, line in ([step for step in steps if is_users(step[0])] or steps)[-1:]:
        kind += f" at {file_and_line(frame.f_code.co_filename, line)} in {frame.f_code.co_name}"
    # Different checks may fail in one line of a helper.
    check = "" if assertion is None else repr(exception_fields(assertion))
    case = case if assertion is None else ""
    key = (origin.host, origin.program, kind + check + case)
    known = errors.get(key)
    times = 1 if known is None else known.times + 1
    if known is None or origin.at_ns < known.origin.at_ns:
        report = report_of(error).rstrip()
        known = Unhandled(kind, origin, report, assertion is not None, exception_fields(cause))
        known = known._replace(case=case, maker=maker_of(cause))
    errors[key] = known._replace(times=times)


class UnhandledErrors:
    """The unhandled errors and the deadlocks of all hosts of a simulation.

    Attributes:
        unread: the errors of futures that still exist, and of exits that the test may yet read.
        is_silent: whether a harness puts the errors into its own verdict.
    """

    def __init__(self) -> None:
        self.unread: WeakValueDictionary[int, Unread] = WeakValueDictionary()
        self._running: WeakKeyDictionary[MayDeadlock, None] = WeakKeyDictionary()
        self._numbers = count()
        self._errors: _ErrorsByPlace = {}
        self.is_silent = False

    def add(self, origin: Origin, error: BaseException, case: str = "") -> None:
        """Record an error that can no longer be handled."""
        _count(self._errors, origin, error, case)
        self._await_report()

    def add_unread(self, unread: Unread) -> None:
        """Record an error for as long as the caller keeps it."""
        self.unread[next(self._numbers)] = unread
        self._await_report()

    def add_process(self, process: MayDeadlock) -> None:
        """Look for a deadlock in a process whenever the errors are read."""
        self._running[process] = None
        self._await_report()

    def end_process(self, process: MayDeadlock) -> None:
        """Keep the deadlock of a process that ends, because a restart does not fix its cause."""
        if process in self._running:
            del self._running[process]
            _note_deadlock(self._errors, process)

    def _await_report(self) -> None:
        if not self.is_silent:
            _unreported[self] = None

    def so_far(self) -> list[Unhandled]:
        """Return the errors that are unhandled if the simulation ends now, the earliest first."""
        errors = dict(self._errors)
        for unread in list(self.unread.values()):
            if unread.error is not None and unread.is_lost():
                _count(errors, unread.origin, unread.error, unread.case())
        for process in list(self._running):
            _note_deadlock(errors, process)
        return sorted(errors.values(), key=lambda error: (error.origin.at_ns, *error[:4]))

    def findings(self) -> list[Unhandled]:
        """Return those of them that fail a run."""
        return [error for error in self.so_far() if not error.case]

    def silence(self) -> None:
        """Let `report` do nothing; for a harness, which puts the errors into its own verdict."""
        self.is_silent = True
        _unreported.pop(self, None)

    def report(
        self, failure: BaseException | None = None, further: Sequence[Exception] = ()
    ) -> None:
        """Raise the findings since the last report, or add them to the notes of a test's failure.

        Args:
            further: the other findings of the world.

        Raises:
            AssertionError: there is a finding, and no other failure.
        """
        __tracebackhide__ = True
        errors = [] if self.is_silent else self._take()
        harmless = [error.notice for error in errors if error.case]
        raise_findings([*_as_exceptions(errors), *further], failure)
        if harmless and failure is not None:
            failure.add_note("\n".join(harmless))
        elif harmless:
            warnings.warn(UntestedWarning(*harmless), stacklevel=5)

    def _take(self) -> list[Unhandled]:
        """Return the same as `so_far`, and forget it."""
        _unreported.pop(self, None)
        errors = self.so_far()
        self._errors.clear()
        for unread in list(self.unread.values()):
            unread.error = None
        for process in [process for process in self._running if process.deadlock()]:
            del self._running[process]
        return errors


def _note_deadlock(errors: _ErrorsByPlace, process: MayDeadlock) -> None:
    if (deadlock := process.deadlock()) is not None:
        errors.setdefault((deadlock.origin.host, deadlock.origin.program, DEADLOCK), deadlock)


def _as_exceptions(errors: Sequence[Unhandled]) -> Iterator[Exception]:
    """Yield one exception for all failed assertions, and one for each other finding."""
    if assertions := [error for error in errors if error.is_assertion]:
        fields = joint_fields(error.notice.fields for error in assertions)
        yield AssertionError(Notice("unhandled-error", "\n".join(map(str, assertions)), **fields))
    for error in errors:
        if not (error.is_assertion or error.case):
            exception = BackgroundError(error.notice)
            exception.maker = error.maker
            yield exception


def report_open_worlds(failure: BaseException | None = None) -> None:
    """Report the errors of the simulations that nobody has closed."""
    __tracebackhide__ = True
    try:
        for errors in list(_unreported):
            errors.report(failure)
    except BaseException as first:
        report_open_worlds(first)
        raise
