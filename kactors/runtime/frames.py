"""The source line at which a suspended coroutine waits."""

import linecache
from pathlib import Path
from types import CoroutineType, FrameType, GeneratorType
from typing import Any, Final

_RUNTIME_FOLDER: Final = "/kactors/runtime/"
_ASYNCIO: Final = str(Path(linecache.__file__).with_name("asyncio"))


def where(coroutine: object) -> str:
    """Return where a coroutine is suspended: the innermost frame outside of the runtime.

    Returns:
        ``file:line in function: source``, without the source if it is not available.
    """
    innermost: FrameType | None = None
    outermost: FrameType | None = None
    current: Any = coroutine
    while current is not None:
        if isinstance(current, CoroutineType):
            frame, current = current.cr_frame, current.cr_await
        elif isinstance(current, GeneratorType):
            frame, current = current.gi_frame, current.gi_yieldfrom
        else:
            break
        if frame is not None:
            outermost = outermost or frame
            file = frame.f_code.co_filename
            if _RUNTIME_FOLDER not in file and "/trio/" not in file and _ASYNCIO not in file:
                innermost = frame
    frame = innermost or outermost
    if frame is None:
        return "its end"
    code = frame.f_code
    location = f"{code.co_filename}:{frame.f_lineno} in {code.co_qualname}"
    source = linecache.getline(code.co_filename, frame.f_lineno).strip()
    return f"{location}: {source}" if source else location
