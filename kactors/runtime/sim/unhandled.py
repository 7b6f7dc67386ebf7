"""The errors that nobody has handled in one simulation, and their report at its end.

`kactors.programs.processes.background_errors` finds them.
"""

from __future__ import annotations

import traceback
import warnings
from itertools import count
from pathlib import Path
from textwrap import indent
from typing import Final, NamedTuple
from weakref import WeakValueDictionary

from kactors.console.plain_text import file_and_line
from kactors.errors import UntestedWarning
from kactors.evidence.notice import Notice, joint_fields
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.frames import is_users
from kactors.runtime.statements import exception_fields

_OURS: Final = (str(Path(__file__).parents[2] / "programs"), "<frozen runpy>")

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
    """The errors of one class that one line has raised in one program.

    Attributes:
        kind: the class and the line, which are the same for every seed.
        origin, traceback: those of the first error.
        fields: identify the statement that has raised them.
    """

    kind: str
    origin: Origin
    traceback: str
    is_assertion: bool
    fields: dict[str, str]
    times: int = 1

    @property
    def notice(self) -> Notice:
        """The errors as a warning, or as a finding if they are failed assertions."""
        text = str(self)
        if not self.is_assertion:
            text = f"{text.rstrip()}\n    Fix the cause of this error, or catch it in the program."
        return Notice("unhandled-error", text, program=self.origin.program, **self.fields)

    def __str__(self) -> str:
        program, host, at_ns, seed = self.origin
        repeats = f"{self.times} times, first " if self.times > 1 else ""
        details = f"{repeats}at {at_ns / NANOSECONDS:.6f} s with seed {seed}:\n{self.traceback}"
        return f"nobody has handled {self.kind} ({program} on {host})\n{indent(details, '    ')}"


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


_ErrorsByPlace = dict[tuple[str, str, str], Unhandled]


def _count(errors: _ErrorsByPlace, origin: Origin, error: BaseException) -> None:
    """Add an error as text: the exception itself would keep the objects of its program alive."""
    assertion = assertion_in(error)
    cause = error if assertion is None else assertion
    steps = list(traceback.walk_tb(cause.__traceback__))
    kind = type(cause).__name__
    for frame, line in ([step for step in steps if is_users(step[0])] or steps)[-1:]:
        kind += f" at {file_and_line(frame.f_code.co_filename, line)} in {frame.f_code.co_name}"
    # Different checks may fail in one line of a helper.
    check = "" if assertion is None else repr(exception_fields(assertion))
    key = (origin.host, origin.program, kind + check)
    known = errors.get(key)
    times = 1 if known is None else known.times + 1
    if known is None or origin.at_ns < known.origin.at_ns:
        report = report_of(error).rstrip()
        known = Unhandled(kind, origin, report, assertion is not None, exception_fields(cause))
    errors[key] = known._replace(times=times)


class UnhandledErrors:
    """The unhandled errors of all hosts of a simulation.

    Attributes:
        unread: the errors of futures that still exist, and of exits that the test may yet read.
        is_silent: whether a harness puts the errors into its own verdict.
    """

    def __init__(self) -> None:
        self.unread: WeakValueDictionary[int, Unread] = WeakValueDictionary()
        self._numbers = count()
        self._errors: _ErrorsByPlace = {}
        self.is_silent = False

    def add(self, origin: Origin, error: BaseException) -> None:
        """Record an error that can no longer be handled."""
        _count(self._errors, origin, error)
        self._await_report()

    def add_unread(self, unread: Unread) -> None:
        """Record an error for as long as the caller keeps it."""
        self.unread[next(self._numbers)] = unread
        self._await_report()

    def _await_report(self) -> None:
        if not self.is_silent:
            _unreported[self] = None

    def so_far(self) -> list[Unhandled]:
        """Return the errors that are unhandled if the simulation ends now, the earliest first."""
        errors = dict(self._errors)
        for unread in list(self.unread.values()):
            if unread.error is not None and unread.is_lost():
                _count(errors, unread.origin, unread.error)
        return sorted(errors.values(), key=lambda error: (error.origin.at_ns, error))

    def assertions(self) -> list[Unhandled]:
        """Return the failed assertions among them."""
        return [error for error in self.so_far() if error.is_assertion]

    def silence(self) -> None:
        """Let `report` do nothing; for a harness, which puts the errors into its own verdict."""
        self.is_silent = True
        _unreported.pop(self, None)

    def report(self, failure: BaseException | None = None) -> None:
        """Warn of the errors since the last report, or add them to the notes of a test's failure.

        Raises:
            AssertionError: one of them is a failed assertion, and there is no other failure.
        """
        __tracebackhide__ = True
        if self not in _unreported:
            return
        del _unreported[self]
        errors = self.so_far()
        self._errors.clear()
        for unread in list(self.unread.values()):
            unread.error = None
        errors.sort(key=lambda error: not error.is_assertion)
        text = "\n".join(map(str, errors))
        if not errors:
            return
        if failure is not None:
            failure.add_note(text)
        elif errors[0].is_assertion:
            fields = joint_fields(error.notice.fields for error in errors if error.is_assertion)
            raise AssertionError(Notice("unhandled-error", text, **fields))
        else:
            warnings.warn(UntestedWarning(*(error.notice for error in errors)), stacklevel=4)


def report_open_worlds(failure: BaseException | None = None) -> None:
    """Report the errors of the simulations that nobody has closed."""
    __tracebackhide__ = True
    try:
        for errors in list(_unreported):
            errors.report(failure)
    except BaseException as first:
        report_open_worlds(first)
        raise
