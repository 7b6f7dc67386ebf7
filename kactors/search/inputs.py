"""The files that runs have read, by which a journal knows whether its results are still current.

A scenario is a program, so its inputs cannot be found in its text. They are observed with Python's
audit events. Code that leaves the reading to others raises an event of its own: ``kactors.input``
with the path of a file or a folder, or ``kactors.command`` with the words of a command.
"""

import os
import re
import shutil
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import cache, lru_cache
from hashlib import sha256
from importlib.util import source_from_cache
from pathlib import Path
from tempfile import TemporaryFile
from time import time_ns  # noqa: TID251 - when real files were changed
from typing import IO, Any, Final

from kactors.forks.forked_process import Death
from kactors.platforms import KERNEL_FOLDERS
from kactors.search.dask_workers import original_path
from kactors.search.user_code import is_standard

#: An input is named by one of these letters and a path. A tree is a file, or a folder with all its
#: contents; a listing has only the names in a folder; outputs and scratch are the run's own.
_FILE, _TREE, _LISTING, _PACKAGE, COMMAND, _ARGUMENT, _OUTPUT, _SCRATCH = tuple("FTLPCAOS")
_EVENTS: Final = {
    "open": _FILE, "kactors.input": _TREE, "os.listdir": _LISTING, "os.scandir": _LISTING,
    "subprocess.Popen": COMMAND, "kactors.command": COMMAND, "tempfile.mkdtemp": _SCRATCH,
}  # fmt: skip
#: These programs read only the package that they are given, and the bases of a kustomization.
_RENDERERS: Final = ("helm", "kubectl", "kustomize")
_INDEXES: Final = ("Chart.yaml", "kustomization.yaml", "kustomization.yml", "Kustomization")
_BASE: Final = re.compile(r"\.\./[^\s\"',\]]*")
#: A script probably imports those beside it.
_SCRIPTS: Final = (".cjs", ".js", ".mjs", ".php", ".py", ".rb", ".sh", ".ts")
_CACHES: Final = ("__pycache__", ".git")
#: A larger file, such as an image, is identified by its size and time, since a hash takes seconds.
_HASHED_MAX: Final = 1 << 27
_KACTORS: Final = Path(__file__).parents[1]

#: The log of each recording, which forks share, and the entries that this process has made.
_logs: list[tuple[IO[bytes], set[str]]] = []


@contextmanager
def recording() -> Iterator[None]:
    """Record what this process and its later forks read, for `inputs_so_far`."""
    _add_hook()
    with TemporaryFile(buffering=0) as log:
        _logs.append((log, set()))
        try:
            yield
        finally:
            _logs.pop()


@cache  # a hook cannot be removed
def _add_hook() -> None:
    sys.addaudithook(_on_event)


def _on_event(event: str, arguments: tuple[Any, ...]) -> None:
    """Log an input; this also runs in simulated programs, whose files and clock it must not use."""
    if not _logs or (kind := _EVENTS.get(event)) is None or (kind == _LISTING and _is_search()):
        return
    if event == "open" and arguments[2] & (os.O_WRONLY | os.O_TRUNC | os.O_EXCL):
        kind = _OUTPUT
    words = (arguments[0], *arguments[1][1:]) if event == "subprocess.Popen" else arguments
    log, entries = _logs[-1]
    for word in words if kind == COMMAND else words[:1]:
        if not isinstance(word, int) and (entry := kind + os.fsdecode(word or ".")) not in entries:
            entries.add(entry)
            log.write(os.fsencode(entry) + b"\0")
        kind = _ARGUMENT


def _is_search() -> bool:
    """Return whether an import or a simulated disk lists a folder, which may contain results."""
    frame = sys._getframe(2)
    while is_standard(file := frame.f_code.co_filename) and "importlib" not in file:
        if (caller := frame.f_back) is None:
            break
        frame = caller
    return is_standard(file) or file.startswith(f"{_KACTORS}/programs/")


def inputs_so_far() -> set[str]:
    """Return the names of the loaded modules, and of all that was read during the `recording`."""
    # Only a module's own dictionary is asked, because some modules import on any access.
    files = [getattr(module, "__dict__", {}).get("__file__") for module in [*sys.modules.values()]]
    entries = {_FILE + file for file in files if isinstance(file, str)}
    for log, _ in _logs[-1:]:
        text = os.pread(log.fileno(), os.fstat(log.fileno()).st_size, 0)
        entries.update(os.fsdecode(text).split("\0")[:-1])
    directory = str(Path.cwd())
    names = {name for entry in entries for name in _names_for(entry, directory)}
    scratch = tuple(f"{name[1:]}/" for name in names if name[0] == _SCRATCH)
    names -= {kind + name[1:] for name in names if name[0] == _OUTPUT for kind in (_FILE, _OUTPUT)}
    inputs = {name for name in names if not f"{name[1:]}/".startswith(scratch)}
    return inputs | {_PACKAGE + _KACTORS.name}


@lru_cache(maxsize=1 << 14)
def _names_for(entry: str, directory: str) -> list[str]:
    """Return the names of the inputs that an entry of a log stands for."""
    kind, word = entry[0], entry[1:]
    with suppress(ValueError):
        word = source_from_cache(word) if word.endswith(".pyc") else word
    path = os.path.normpath(Path(directory, (kind == COMMAND and shutil.which(word)) or word))
    is_cache = f"/kactors-{os.getuid()}/" in f"{path}/"
    if is_cache or is_standard(path) or f"{path}/".startswith((f"{_KACTORS}/", *KERNEL_FOLDERS)):
        return []
    if kind in {_OUTPUT, _SCRATCH}:
        return [kind + path]
    names, file = [], Path(path)
    if kind == _FILE and file.parent == Path(sys.executable).parent:  # it only starts a package
        return []
    if kind == COMMAND and file.name not in _RENDERERS:
        names.append(COMMAND + file.name)
    for folder in sys.path:  # which is elsewhere on other machines
        if folder.endswith("-packages") and path.startswith(f"{folder}/"):
            return [*names, _PACKAGE + file.relative_to(folder).parts[0]]
    paths = [file]
    if kind in {COMMAND, _ARGUMENT}:
        kind, paths = _TREE, _read_by_command(file, set())
    elif not (os.path.isfile if kind == _FILE else os.path.exists)(path):
        return []
    return names + [kind + str(original_path(one)) for one in paths]


def _read_by_command(path: Path, seen: set[Path]) -> list[Path]:
    """Return the files and folders that a command reads, given one of its words as a path."""
    if os.path.isfile(path):  # noqa: PTH113 - any word may come
        return [path, *(path.parent.glob(f"*{path.suffix}") if path.suffix in _SCRIPTS else ())]
    indexes = [*filter(os.path.isfile, map(path.joinpath, _INDEXES))]
    if not indexes or path in seen:
        return []
    seen.add(path)
    text = os.fsdecode(indexes[0].read_bytes())
    bases = [(path / base).resolve() for base in _BASE.findall(text)]
    return [path, *(inner for base in bases for inner in _read_by_command(base, seen))]


def with_inputs(function: Callable[..., Iterable[Any]], *arguments: Any) -> Iterator[Any]:
    """Yield each result of a worker's function together with the names of its inputs."""
    with recording():
        for result in function(*arguments):
            yield result if isinstance(result, Death) else (result, inputs_so_far())


class Digests:
    """The digests of inputs as they were when a search began.

    Args:
        journal: the file that grows during the search, and so is not an input.
    """

    def __init__(self, journal: Path) -> None:
        self._journal = journal.resolve()
        self._began_ns = time_ns()
        self._known: dict[str, str] = {}

    def of_all(self, names: Iterable[str]) -> dict[str, str]:
        """Return the digests of inputs, by names that also fit a copy of the project."""
        portable = (
            name if name[0] in {_PACKAGE, COMMAND} else name[0] + os.path.relpath(name[1:])
            for name in names
            if name[0] != _FILE or Path(name[1:]).resolve() != self._journal
        )
        return {name: self.of(name) for name in sorted(portable)}

    def of(self, name: str) -> str:
        """Return the digest of an input; empty if it is missing, or was edited in the search."""
        kind, path = name[0], Path(name[1:])
        with suppress(OSError):
            if kind in {_FILE, _TREE} and not path.is_dir() and self._is_edited(path):
                return ""
            if name not in self._known:
                self._known[name] = sha256(b"\0".join(self._parts(kind, path))).hexdigest()[:16]
            return self._known[name]
        return ""

    def _is_edited(self, file: Path) -> bool:
        return file.stat().st_ctime_ns > self._began_ns

    def _parts(self, kind: str, path: Path) -> Iterator[bytes]:
        if kind == _PACKAGE:
            folders = [_KACTORS.parent] if path.name == _KACTORS.name else [*map(Path, sys.path)]
            path = next((folder / path for folder in folders if (folder / path).exists()), path)
            yield sys.implementation.cache_tag.encode()
        if kind == _LISTING:
            yield from (os.fsencode(entry.name) for entry in self._entries(path))
        elif kind != COMMAND:
            yield from self._contents(path, set())

    def _entries(self, folder: Path) -> list[Path]:
        entries = sorted(folder.resolve().iterdir())
        return [entry for entry in entries if entry.name not in _CACHES and entry != self._journal]

    def _contents(self, path: Path, seen: set[Path]) -> Iterator[bytes]:
        if path.is_file():
            about = path.stat()
            if self._is_edited(path):
                yield b"%d" % self._began_ns  # which no later search has
            elif about.st_size > _HASHED_MAX or not os.access(path, os.R_OK):
                yield b"%d %d" % (about.st_size, about.st_mtime_ns)
            else:
                yield sha256(path.read_bytes()).digest()
        elif path.is_dir() and path.resolve() not in seen:
            seen.add(path.resolve())
            for entry in self._entries(path):
                yield os.fsencode(entry.name)
                # Such links in a root file system do not mean the machine's files.
                if entry.is_symlink() and entry.readlink().is_absolute():
                    yield os.fsencode(entry.readlink())
                else:
                    yield from self._contents(entry, seen)
