"""Runs jobs on the workers of a Dask cluster, instead of local processes.

Each series of jobs is one Dask task. It runs as it would locally, in a process of its own
(`kactors.testing.engine.workers`), so that a crash does not end the worker. If a worker is lost,
Dask repeats its series at another one. Python files that a job's arguments name are sent with it,
and the modules beside them that they import. Clusters are built by the workers, and never sent.
"""

import ast
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import suppress
from importlib import import_module
from itertools import islice
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import attrs

from kactors.errors import KactorsError

_CONNECT_WITHIN_S: Final = 10
#: Series that are queued at the workers for each core; the others wait here.
_AHEAD: Final = 3


class EngineError(KactorsError):
    """The workers cannot be used; the message contains a remedy."""


@attrs.frozen
class DaskWorkers:
    """All workers of a Dask cluster.

    Attributes:
        address: the address of its scheduler, as ``HOST:PORT``.
    """

    address: str

    def cores(self) -> int:
        """Return the number of jobs that can run at the same time.

        Raises:
            EngineError: the Dask cluster does not exist, or has no workers.
        """
        client = self._connect_client()
        try:
            return _count_cores(client, self.address)
        finally:
            client.close()

    def run_series(
        self,
        function: Callable[..., Iterable[Any]],
        series: Iterable[tuple[tuple[Any, ...], int]],
        preload: Sequence[str],
    ) -> Generator[tuple[int, int, Any], None, None]:
        """Yield ``(first job, number, outcomes)`` for each finished series; see `workers`.

        The outcomes are those of `kactors.testing.engine.workers.run_series`, numbered from 0, or a
        text with the reason why there are none.
        """
        client = self._connect_client()
        try:
            places: dict[str, tuple[int, int]] = {}
            waiting = iter(_with_first_numbers(series))
            running = import_module("distributed").as_completed(loop=client.loop)

            def submit_more(count: int) -> None:
                for first, arguments, size in islice(waiting, count):
                    future = client.submit(
                        _work, function, arguments, size, tuple(preload), _file_contents(arguments),
                        pure=False,
                    )  # fmt: skip
                    places[future.key] = first, size
                    running.add(future)

            submit_more(_AHEAD * _count_cores(client, self.address))
            for future in running:
                first, size = places.pop(future.key)
                problem = future.exception() if future.status == "error" else None
                if problem is None:
                    yield first, size, future.result()
                elif type(problem).__name__ == "KilledWorker":
                    yield first, size, "was lost with several workers, one after the other"
                else:
                    raise problem
                submit_more(1)
        finally:
            with suppress(Exception):  # the cluster may be gone: then so is the work
                client.cancel(list(getattr(running, "futures", ())), force=True)
            client.close()

    def _connect_client(self) -> Any:
        try:
            distributed: Any = import_module("distributed")
        except ImportError as problem:
            raise EngineError(
                "the package 'distributed' is not installed: pip install 'kactors[dask]'"
            ) from problem
        try:
            return distributed.Client(self.address, timeout=_CONNECT_WITHIN_S, set_as_default=False)
        except (OSError, TimeoutError, ValueError) as problem:
            raise EngineError(
                f"there is no Dask scheduler at {self.address}: start one with 'dask scheduler'"
            ) from problem


Workers = int | DaskWorkers
"""Processes on this machine, by their number, or those of a Dask cluster."""


def _count_cores(client: Any, address: str) -> int:
    cores = sum(client.ncores().values())
    if not cores:
        raise EngineError(
            f"the Dask cluster at {address} has no workers: start some with 'dask worker {address}'"
        )
    return int(cores)


def _with_first_numbers(
    series: Iterable[tuple[tuple[Any, ...], int]],
) -> Iterable[tuple[int, tuple[Any, ...], int]]:
    first = 0
    for arguments, size in series:
        yield first, arguments, size
        first += size


def _file_contents(arguments: tuple[Any, ...]) -> dict[str, bytes]:
    """Return the contents of files among the arguments, by path."""
    files: dict[str, bytes] = {}
    for argument in arguments:
        if isinstance(argument, tuple):
            files |= _file_contents(argument)
        elif isinstance(argument, str) and argument.endswith(".py") and Path(argument).is_file():
            _add_file(Path(argument), argument, files)
    return files


def _add_file(path: Path, name: str, files: dict[str, bytes]) -> None:
    """Add a file, and the modules in its folder that it imports, directly or not."""
    files[name] = content = path.read_bytes()
    for module in _imported_modules(content):
        beside = path.with_name(f"{module}.py")
        if str(beside) not in files and beside.is_file():
            _add_file(beside, str(beside), files)


def _imported_modules(source: bytes) -> Iterator[str]:
    try:
        tree = ast.parse(source)
    except (SyntaxError, ValueError):
        return  # the worker reports it
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.module:
            yield node.module


def _with_copies(arguments: tuple[Any, ...], copies: dict[str, str]) -> tuple[Any, ...]:
    """Return the arguments with the paths of the worker's copies of files."""
    replaced: list[Any] = []
    for argument in arguments:
        if isinstance(argument, tuple):
            replaced.append(_with_copies(argument, copies))
        else:
            replaced.append(
                copies.get(argument, argument) if isinstance(argument, str) else argument
            )
    return tuple(replaced)


def _work(
    function: Callable[..., Iterable[Any]],
    arguments: tuple[Any, ...],
    size: int,
    preload: tuple[str, ...],
    files: dict[str, bytes],
) -> list[Any]:
    """Execute one series of jobs on a worker."""
    from multiprocessing import current_process

    from kactors.testing.engine.workers import run_series

    current_process().daemon = False  # or it may have no processes of its own
    with TemporaryDirectory() as folder:
        copies = {}
        for name, content in files.items():
            copy = Path(folder, Path(name).name)
            copy.write_bytes(content)
            copies[name] = str(copy)
        here = _with_copies(arguments, copies)
        return sorted(
            run_series(function, [(here, size)], 1, preload), key=lambda done: done.number
        )
