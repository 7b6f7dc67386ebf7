"""Large files at paths that users name, outside of any `Disk`, in both worlds."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, closing
from functools import partial
from pathlib import Path
from typing import IO

from kactors.console.safe_output import PRIVATE, StagedFile
from kactors.runtime.live.backend import current_backend
from kactors.storage.live_disk import sync_directory


async def unblocked[ResultT](
    function: Callable[..., ResultT], *args: object, is_simulated: bool
) -> ResultT:
    """Call a function that waits for the disk; a thread would make a simulation unrepeatable."""
    if is_simulated:
        return function(*args)
    return await current_backend().run_in_thread(partial(function, *args))


@asynccontextmanager
async def replacing(target: Path, *, is_simulated: bool) -> AsyncIterator[IO[bytes]]:
    """Yield a new private file, which durably replaces the target unless the block fails."""
    with closing(StagedFile(target, PRIVATE)) as staged:
        yield staged.open()
        for step in (staged.finish, staged.publish, partial(sync_directory, target.parent)):
            await unblocked(step, is_simulated=is_simulated)
