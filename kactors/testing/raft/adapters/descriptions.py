"""Describes the objects of the code under test: its messages and its exceptions."""

from contextlib import suppress
from itertools import dropwhile
from pathlib import Path
from traceback import TracebackException
from typing import Any, Final

from kactors.interpreter.source_files import is_standard
from kactors.search.error_locations import ADDRESS

_HARNESS: Final = Path(__file__).parents[2]
#: Levels of nested objects that are shown; a message may refer to itself.
_DEPTH: Final = 4


def describe_message(message: Any) -> str:
    """Return a message in one line: by its ``__str__`` or ``__repr__``, or else by its fields."""
    parts = message if type(message) is tuple else (message,)
    texts = (part if type(part) is str else _describe(part, _DEPTH) for part in parts)
    return " ".join(" ".join(texts).splitlines())


def _describe(value: Any, depth: int) -> str:
    with suppress(Exception):  # a broken __str__ must not cost the report
        text = repr(value) if isinstance(value, str | bytes) else str(value)
        if not ADDRESS.search(text):
            return text
    if not depth:
        return "..."
    if isinstance(value, dict):
        pairs = ((_describe(part, depth - 1) for part in item) for item in value.items())
        return f"{{{', '.join(map(': '.join, pairs))}}}"
    if isinstance(value, list | tuple | set | frozenset) and not hasattr(value, "_fields"):
        items = ", ".join(_describe(item, depth - 1) for item in value)
        return f"({items})" if isinstance(value, tuple) else f"[{items}]"
    fields = (f"{name}={_describe(part, depth - 1)}" for name, part in fields_of(value).items())
    return f"{type(value).__name__}({', '.join(fields)})"


def fields_of(value: Any) -> dict[str, Any]:
    """Return the fields of an object, also if it has slots or is a named tuple."""
    names = [*getattr(value, "_fields", ()), *getattr(value, "__dict__", ())]
    for cls in reversed(type(value).__mro__):
        slots = vars(cls).get("__slots__", ())
        names += [slots] if isinstance(slots, str) else slots
    own = (name for name in names if not name.startswith("__") and hasattr(value, name))
    return {name: getattr(value, name) for name in own}


def describe_exception(problem: BaseException) -> str:
    """Return the traceback of an exception and of its causes, without the frames of kactors."""
    whole = TracebackException.from_exception(problem)
    pending = [whole]
    while pending:
        part = pending.pop()
        # The Raft of kactors has no other frames.
        for hidden in (_HARNESS.parent, _HARNESS):
            frames = [
                frame
                for frame in part.stack
                if hidden not in Path(frame.filename).parents
                and not (is_standard(frame.filename) and "importlib" in frame.filename)
            ]
            if frames:
                break
        # Nor those of the event loop or the thread that has called the user's code.
        part.stack[:] = [*dropwhile(lambda frame: is_standard(frame.filename), frames)] or frames
        pending += filter(None, (part.__cause__, part.__context__, *(part.exceptions or ())))
    return ADDRESS.sub("", "".join(whole.format())).rstrip()
