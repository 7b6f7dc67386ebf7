"""Large files at paths that users name, outside of any `Disk`, in both worlds."""

import os
import tempfile
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import IO, TypeVar

from kactors import platforms
from kactors.runtime.live.backend import current_backend

ResultT = TypeVar("ResultT")


async def unblocked(function: Callable[..., ResultT], *args: object, is_simulated: bool) -> ResultT:
    """Call a function that waits for the disk; a thread would make a simulation unrepeatable."""
    if is_simulated:
        return function(*args)
    return await current_backend().run_in_thread(partial(function, *args))


@asynccontextmanager
async def replacing(target: Path, *, is_simulated: bool) -> AsyncIterator[IO[bytes]]:
    """Yield a new private file, which durably replaces the target unless the block fails."""
    descriptor, name = tempfile.mkstemp(".new", ".kactors-", target.parent)
    try:
        with os.fdopen(descriptor, "wb") as file:
            yield file
            await unblocked(_publish, file, Path(name), target, is_simulated=is_simulated)
    finally:
        Path(name).unlink(missing_ok=True)


def _publish(file: IO[bytes], temporary: Path, target: Path) -> None:
    file.flush()
    platforms.sync_file(file.fileno())
    temporary.replace(target)
    folder = os.open(target.parent, os.O_RDONLY)
    try:
        platforms.sync_file(folder)
    finally:
        os.close(folder)
