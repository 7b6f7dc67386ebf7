"""The source line at which code waits, runs or raises: one of the user's, if there is one."""

import dis
import gc
import linecache
import sys
from collections.abc import Iterator, Mapping, Sequence
from types import FrameType, TracebackType
from typing import Any, Final

OWN_PACKAGES: Final[set[str]] = set()
"""Installed packages that count as the user's code, because they are those under test."""
_RUNTIMES: Final = ("kactors.runtime.", "trio.", "asyncio.")
#: These awaitables drive a coroutine or an asynchronous generator, but have no attribute for it.
_WRAPPERS: Final = (
    "anext_awaitable",
    "async_generator_asend",
    "async_generator_athrow",
    "coroutine_wrapper",
)


def is_users(frame: FrameType) -> bool:
    """Return whether a frame runs code that is not of kactors, Python or an installed package."""
    return is_users_module(frame.f_globals)


def is_users_module(namespace: Mapping[str, Any]) -> bool:
    """Return the same as `is_users`, for the variables of a module."""
    package = str(namespace.get("__name__")).partition(".")[0]
    file = str(namespace.get("__file__"))
    if package == "kactors" or package in sys.stdlib_module_names:
        return False
    return package in OWN_PACKAGES or ("site-packages" not in file and "dist-packages" not in file)


def awaiting(coroutine: Any) -> Iterator[FrameType]:
    """Yield the frames of a suspended coroutine, from the outermost to the innermost."""
    while coroutine is not None:
        while type(coroutine).__name__ in _WRAPPERS:
            coroutine = gc.get_referents(coroutine)[0]
        kind = next((kind for kind in ("gi", "ag") if hasattr(coroutine, f"{kind}_frame")), "cr")
        if (frame := getattr(coroutine, f"{kind}_frame", None)) is not None:
            yield frame
        coroutine = getattr(coroutine, "gi_yieldfrom" if kind == "gi" else f"{kind}_await", None)


def calling(frame: FrameType | None) -> list[FrameType]:
    """Return the frames of a running task or thread, from the outermost to ``frame``."""
    frames = []
    # Beyond the kernel is the test that runs the simulation.
    while frame is not None and frame.f_globals.get("__name__") != "kactors.runtime.sim.kernel":
        frames.append(frame)
        frame = frame.f_back
    return frames[::-1]


def place(frames: Sequence[FrameType]) -> str:
    """Return the innermost line of the user, or else the innermost one outside of the runtime.

    Returns:
        ``file:line in function: source``, without the source if it is not available.
    """
    if not frames:
        return "its end"
    frame = (
        [frame for frame in frames if is_users(frame)]
        or [f for f in frames if not str(f.f_globals.get("__name__")).startswith(_RUNTIMES)]
        or frames[:1]
    )[-1]
    return line_of(frame.f_code.co_filename, frame.f_lineno, frame.f_code.co_qualname)


def line_of(file: str, number: int, function: str) -> str:
    """Return a line in the form of `place`."""
    location = f"{file}:{number} in {function}"
    source = linecache.getline(file, number or 0).strip()
    return f"{location}: {source}" if source else location


def where(coroutine: object) -> str:
    """Return the `place` at which a coroutine is suspended."""
    return place(list(awaiting(coroutine)))


def _origin(error: BaseException) -> TracebackType | None:
    origin = error.__traceback__
    while origin is not None and origin.tb_next is not None:
        origin = origin.tb_next
    return origin


def raising_module(error: BaseException) -> str:
    """Return the name of the module in which an error was first raised; empty if it never was."""
    origin = _origin(error)
    return "" if origin is None else str(origin.tb_frame.f_globals.get("__name__"))


def is_from_below_python(error: BaseException) -> bool:
    """Return whether an error has come from a signal or from C, not from a ``raise`` statement."""
    if (origin := _origin(error)) is None:
        return False
    return dis.opname[origin.tb_frame.f_code.co_code[origin.tb_lasti]] != "RAISE_VARARGS"


def maker_of(error: BaseException) -> str | None:
    """Return the module that has raised an error on purpose.

    Returns:
        Its name; empty if the error was given to a future; None if an operation has failed.
    """
    if isinstance(error, BaseExceptionGroup):
        makers = set(map(maker_of, error.exceptions))
        return makers.pop() if len(makers) == 1 else None
    if (origin := _origin(error)) is None:
        return ""
    steps = dis.get_instructions(origin.tb_frame.f_code)
    *before, failed = (step for step in steps if step.offset <= origin.tb_lasti)
    if failed.opname in {"SEND", "CLEANUP_THROW"}:  # it begins at an `await`
        return ""
    has_literal_zero = isinstance(error, ZeroDivisionError) and before[-1].argval == 0
    return raising_module(error) if failed.opname == "RAISE_VARARGS" or has_literal_zero else None
