"""Runs jobs on the workers of a Dask cluster, instead of local processes.

Each series of jobs is one Dask task. It runs as it would locally, in a process of its own
(`kactors.search.workers`), so that a crash does not end the worker. If a worker is lost,
Dask repeats its series at another one. Python files that a job's arguments name are sent with it,
and so are the modules and packages beside them that they import. Clusters are built by the workers,
and never sent.
"""

import ast
import os
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from concurrent.futures import CancelledError
from contextlib import suppress
from importlib import import_module
from itertools import islice
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final, Self
lazy from multiprocessing import current_process

import attrs

from kactors.console.redaction.known import KNOWN, Secret
from kactors.errors import KactorsError
from kactors.search.job_files import split_selector, yaml_files_of
from kactors.search.user_code import Reference
lazy from kactors.search.workers import run_series

_CONNECT_WITHIN_S: Final = 10
#: Series that are queued at the workers for each core; the others wait here.
_AHEAD: Final = 3
#: The folder below which a worker keeps its copies of files, at their absolute paths.
_MIRROR: Final = "kactors-sent-files"


class EngineError(KactorsError):
    """The workers cannot be used; the message contains a remedy."""


class SchedulerLost(EngineError):
    """The connection to the Dask scheduler ended while jobs were running."""


@attrs.frozen
class DaskWorkers:
    """All workers of a Dask cluster.

    Attributes:
        address: the address of its scheduler, as ``HOST:PORT``.
    """

    address: str

    @classmethod
    def at(cls, url: str) -> Self:
        """Return the workers of the cluster at ``dask://HOST:PORT``.

        Raises:
            EngineError: the text has another form.
        """
        scheme, separator, address = url.partition("://")
        if scheme != "dask" or not separator or ":" not in address:
            raise EngineError(f"{url!r} is not a Dask address: write dask://HOST:PORT")
        return cls(address)

    def cores(self) -> int:
        """Return the number of jobs that can run at the same time.

        Raises:
            EngineError: the Dask cluster does not exist, or has no workers.
        """
        client = self._connect_client()
        try:
            return _count_cores(client, self.address)
        finally:
            _close(client)

    def run_series(
        self,
        function: Callable[..., Iterable[Any]],
        series: Iterable[tuple[tuple[Any, ...], int]],
        preload: Sequence[str],
    ) -> Generator[tuple[int, int, Any]]:
        """Yield ``(first job, number, outcomes)`` for each finished series; see `workers`.

        The outcomes are those of `kactors.search.workers.run_series`, numbered from 0, or a
        text with the reason why there are none.

        Raises:
            SchedulerLost: the scheduler has gone away.
        """
        client = self._connect_client()
        lost = SchedulerLost(f"the Dask scheduler at {self.address} has gone away")
        try:
            places: dict[str, tuple[int, int]] = {}
            waiting = iter(_with_first_numbers(series))
            running = import_module("distributed").as_completed(loop=client.loop)

            def submit_more(count: int) -> None:
                for first, arguments, size in islice(waiting, count):
                    if client.status != "running":
                        raise lost
                    future = client.submit(
                        _work,
                        function,
                        arguments,
                        size,
                        tuple(preload),
                        _files_of(arguments),
                        pure=False,
                    )
                    places[future.key] = first, size
                    running.add(future)

            submit_more(_AHEAD * _count_cores(client, self.address))
            for future in running:
                first, size = places.pop(future.key)
                if future.status == "cancelled":  # a client that loses its scheduler cancels all
                    raise lost
                problem = future.exception() if future.status == "error" else None
                if problem is None:
                    try:
                        outcomes, secrets = future.result()
                    except (CancelledError, OSError) as cause:
                        raise lost from cause
                    KNOWN.update(secrets)
                    yield first, size, outcomes
                elif isinstance(problem, import_module("distributed").KilledWorker):
                    yield first, size, "was lost with several workers, one after the other"
                else:
                    raise problem
                submit_more(1)
        finally:
            with suppress(Exception):  # the cluster may be gone: then so is the work
                client.cancel(list(getattr(running, "futures", ())), force=True)
            _close(client)

    def _connect_client(self) -> Any:
        try:
            distributed: Any = import_module("distributed")
        except ImportError as problem:
            raise EngineError(
                "the package 'distributed' is not installed: pip install 'kactors[dask]'"
            ) from problem
        # In two steps, because a client that cannot connect keeps its thread and its sockets.
        client = object.__new__(distributed.Client)
        try:
            client.__init__(self.address, timeout=_CONNECT_WITHIN_S, set_as_default=False)
        except (OSError, TimeoutError, ValueError) as problem:
            _close(client)
            raise EngineError(
                f"there is no Dask scheduler at {self.address}: start one with 'dask scheduler'"
            ) from problem
        return client


Workers = int | DaskWorkers
"""Processes on this machine, by their number, or those of a Dask cluster."""


def _close(client: Any) -> None:
    client.close()
    # A client that has given up its connection counts as closed, although its loop still runs.
    with suppress(AttributeError):
        client._loop_runner.stop()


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


@attrs.define
class _Files:
    """The files that are sent with a job.

    Attributes:
        arguments: the absolute path of each argument that names a file.
        contents: the contents of these files and of what they import, by absolute path.
    """

    arguments: dict[str, Path] = attrs.Factory(dict)
    contents: dict[Path, bytes] = attrs.Factory(dict)

    def add(self, path: Path, folder: Path) -> None:
        """Add a file, and the modules and packages in a folder that it imports, directly or not."""
        self.contents[path] = content = path.read_bytes()
        for module in _imported_modules(content):
            name = module.partition(".")[0]
            for imported in (folder / f"{name}.py", *sorted((folder / name).rglob("*.py"))):
                if imported not in self.contents and imported.is_file():
                    self.add(imported, folder)

    def write_below(self, root: Path) -> dict[str, str]:
        """Write the files to their paths below a root; return the new path of each argument.

        Everything else that this machine has in their folders is linked there, so that a scenario
        finds ``Path(__file__).parent / "app.yaml"``. Python files are not, as they may be outdated.
        """
        for path, content in self.contents.items():
            copy = root / path.relative_to(path.anchor)
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_bytes(content)
        for folder in {folder: None for path in self.contents for folder in path.parents}:
            with suppress(OSError):  # this machine does not have the folder
                for entry in folder.iterdir():
                    link = root / entry.relative_to(entry.anchor)
                    if entry.suffix != ".py" and not os.path.lexists(link):
                        link.symlink_to(entry)
        return {
            argument: str(root / path.relative_to(path.anchor))
            for argument, path in self.arguments.items()
        }


def original_path(path: Path) -> Path:
    """Return the sender's path for a worker's copy of a file; any other path is unchanged."""
    if _MIRROR not in path.parts:
        return path
    return Path(path.anchor, *path.parts[path.parts.index(_MIRROR) + 1 :])


def _files_of(arguments: tuple[Any, ...], files: _Files | None = None) -> _Files:
    """Return the Python and YAML files that the arguments of a job name."""
    files = files or _Files()
    for argument in arguments:
        if isinstance(argument, tuple):
            _files_of(argument, files)
        elif not isinstance(argument, str):
            continue
        elif (code := Reference.parse(argument)).place.endswith(".py") and code.file:
            path = code.file.resolve()
            files.arguments[argument] = Path(str(code._replace(place=str(path))))
            files.add(path, path.parent)
        elif paths := yaml_files_of(argument):
            name = split_selector(Path(argument))[1]
            files.arguments[argument] = Path(f"{paths[0]}:{name}") if name else paths[0]
            files.contents |= {path: path.read_bytes() for path in paths}
    return files


def _imported_modules(source: bytes) -> Iterator[str]:
    try:
        tree = ast.parse(source)
    except SyntaxError, ValueError:
        return  # the worker reports it
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.module and not node.level:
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
    files: _Files,
) -> tuple[list[Any], list[Secret]]:
    """Execute one series of jobs on a worker; return the results, and the secrets in them."""
    current_process().daemon = False  # or it may have no processes of its own
    with TemporaryDirectory() as folder:
        here = _with_copies(arguments, files.write_below(Path(folder, _MIRROR)))
        results = run_series(function, [(here, size)], 1, preload)
        return sorted(results, key=lambda done: done.number), KNOWN.since(0)
