"""Sets of asyncio, which programs iterate in the order of creation and not of memory addresses."""

import asyncio
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Any

from kactors.programs.patches.replacing import Replacement, replacements_in

if TYPE_CHECKING:
    from kactors.programs.processes.thread import ProgramThread

_as_completed, _all_tasks = asyncio.as_completed, asyncio.all_tasks


class _Ordered(set[Any]):
    """A set that iterates in the order of reproducible hashes."""

    def __iter__(self) -> Iterator[Any]:
        return iter(sorted(set.__iter__(self), key=hash))


def _sorted_coroutines(_: "ProgramThread", fs: Iterable[Any], **options: Any) -> Any:
    """Sort a set of coroutines by their names and arguments."""
    if isinstance(fs, set | frozenset):
        fs = sorted(fs, key=_sort_key)
    return _as_completed([asyncio.ensure_future(awaitable) for awaitable in fs], **options)


def _sort_key(coroutine: Any) -> tuple[str, str]:
    frame = getattr(coroutine, "cr_frame", None)
    if frame is None:
        return "", f"{hash(coroutine):020}" if asyncio.isfuture(coroutine) else ""
    known = [(name, repr(value)) for name, value in frame.f_locals.items()]
    simple = sorted((name, text) for name, text in known if " at 0x" not in text)
    return coroutine.__qualname__, repr(simple)


def _tasks_in_order(_: "ProgramThread", loop: Any = None) -> Any:
    return _Ordered(_all_tasks(loop))


def replacements() -> Iterator[Replacement]:
    """Yield replacements for the functions that take or return sets of tasks."""
    yield from replacements_in(
        asyncio, {"as_completed": _sorted_coroutines, "all_tasks": _tasks_in_order}
    )
    yield from replacements_in(
        asyncio.tasks, {"as_completed": _sorted_coroutines, "all_tasks": _tasks_in_order}
    )
