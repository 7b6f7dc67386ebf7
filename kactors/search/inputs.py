"""The inputs of runs, by which a journal knows whether its results are still current.

A scenario is a program, so its inputs cannot be found in its text. They are observed with Python's
audit events. Code that leaves the reading to others raises an event of its own: ``kactors.input``
with the path of a file or a folder, or ``kactors.command`` with the words of a command. Reading a
variable and testing whether a file exists raise no events, so these functions are wrapped.
"""

import os
import re
import shutil
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import cache, lru_cache, wraps
from hashlib import sha256
from importlib.util import source_from_cache
from pathlib import Path
from tempfile import TemporaryFile
from time import time_ns  # noqa: TID251 - when real files were changed
from types import FrameType
from typing import IO, Any, Final

from kactors.forks.forked_process import Death
from kactors.interpreter.source_files import is_foreign, is_standard
from kactors.programs.dispatchers import DISPATCHERS
from kactors.search.dask_workers import original_path
from kactors.system.platforms import KERNEL_FOLDERS

#: An input is named by one of these letters and a path. A tree is a file, or a folder with all its
#: contents; a listing has only the names in a folder; outputs and scratch are the run's own.
_FILE, _TREE, _LISTING, _PACKAGE, COMMAND, _ARGUMENT, _OUTPUT, _SCRATCH = tuple("FTLPCAOS")
_VARIABLE: Final = "V"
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
#: Like an import, these list folders that may contain results.
_LISTING_ANY_FOLDER: Final = (f"{_KACTORS}/programs/", f"{_KACTORS}/source_files.py")
#: The inputs of every run. The variables select the user's modules, and the files of programs.
_ALWAYS: Final = (
    _PACKAGE + _KACTORS.name,
    f"{_VARIABLE}PYTHONPATH",
    f"{_VARIABLE}KACTORS_SHARED_FOLDERS",
)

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
    _watch(type(os.environ), _VARIABLE, "__getitem__")
    _watch(Path, _FILE, "exists", "is_file", "is_dir")
    _watch(os.path, _FILE, "exists", "isfile", "isdir")


def _watch(owner: object, kind: str, *names: str) -> None:
    """Let functions log their last argument when code other than that of kactors calls them."""

    def watched(function: Callable[..., Any]) -> Callable[..., Any]:
        @wraps(function)
        def call(*arguments: Any, **options: Any) -> Any:
            if _logs and arguments and is_foreign(_caller()):
                _log(kind, arguments[-1])
            return function(*arguments, **options)

        return call

    for name in names:
        setattr(owner, name, watched(getattr(owner, name)))


def _on_event(event: str, arguments: tuple[Any, ...]) -> None:
    if not _logs or (kind := _EVENTS.get(event)) is None:
        return
    if kind == _LISTING:
        file = _caller().f_code.co_filename
        if is_standard(file) or file.startswith(_LISTING_ANY_FOLDER):
            return
    if event == "open" and arguments[2] & (os.O_WRONLY | os.O_TRUNC | os.O_EXCL):
        kind = _OUTPUT
    _log(kind, arguments[0])
    if kind == COMMAND:
        for word in arguments[1][1:] if event == "subprocess.Popen" else arguments[1:]:
            _log(_ARGUMENT, word)


def _log(kind: str, word: Any) -> None:
    """Log an input; this also runs in simulated programs, whose files and clock it must not use."""
    log, entries = _logs[-1]
    if not isinstance(word, int) and (entry := kind + os.fsdecode(word or ".")) not in entries:
        entries.add(entry)
        log.write(os.fsencode(entry) + b"\0")


def _caller() -> FrameType:
    """Return the frame that has called the standard library for a hook, or that of an import."""
    frame = sys._getframe(2)
    while frame.f_back is not None and "importlib" not in (file := frame.f_code.co_filename):
        # After the first simulated program, all calls pass its replacements of these functions.
        if not (is_standard(file) or frame.f_code in DISPATCHERS):
            break
        frame = frame.f_back
    return frame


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
    return {name for name in (*names, *_ALWAYS) if not f"{name[1:]}/".startswith(scratch)}


@lru_cache(maxsize=1 << 14)
def _names_for(entry: str, directory: str) -> list[str]:
    """Return the names of the inputs that an entry of a log stands for."""
    kind, word = entry[0], entry[1:]
    if kind == _VARIABLE:
        return [entry]
    with suppress(ValueError):
        word = source_from_cache(word) if word.endswith(".pyc") else word
    path = os.path.normpath(Path(directory, (kind == COMMAND and shutil.which(word)) or word))
    is_cache = f"/kactors-{os.getuid()}/" in f"{path}/"
    if is_cache or is_standard(path) or f"{path}/".startswith((f"{_KACTORS}/", *KERNEL_FOLDERS)):
        return []
    if kind in {_OUTPUT, _SCRATCH}:
        return [kind + path]
    file = Path(path)
    names = [f"{_VARIABLE}PATH"] if kind == COMMAND else []
    if kind == _FILE and file.parent == Path(sys.executable).parent:  # it only starts a package
        return []
    if kind == COMMAND and file.name not in _RENDERERS:
        names.append(COMMAND + file.name)
    for folder in _package_folders():  # which is elsewhere on other machines
        if file.parent.is_relative_to(folder):
            return [*names, _PACKAGE + file.relative_to(folder).parts[0]]
    paths = [file]
    if kind in {COMMAND, _ARGUMENT}:
        kind, paths = _TREE, _read_by_command(file, set())
    elif not os.path.exists(path):  # noqa: PTH110 - `Path.exists` raises for some names
        kind = _FILE  # whose creation is a change
    return names + [kind + str(original_path(one)) for one in paths]


def _package_folders() -> list[Path]:
    """Return the folders of installed packages; others may have a script of a package's name."""
    return [Path(folder) for folder in sys.path if folder.endswith("-packages")]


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
            name[0] + os.path.relpath(name[1:]) if name[1:2] == os.sep else name
            for name in names
            if name[0] != _FILE or Path(name[1:]).resolve() != self._journal
        )
        return {name: self.of(name) for name in sorted(portable)}

    def of(self, name: str) -> str:
        """Return the digest of an input; empty if it is unreadable, or was edited in the search."""
        kind, path = name[0], Path(name[1:])
        with suppress(OSError):
            if kind in {_FILE, _TREE} and path.is_file() and self._is_edited(path):
                return ""
            if name not in self._known:
                self._known[name] = sha256(b"\0".join(self._parts(kind, path))).hexdigest()[:16]
            return self._known[name]
        return ""

    def _is_edited(self, file: Path) -> bool:
        return file.stat().st_ctime_ns > self._began_ns

    def _parts(self, kind: str, path: Path) -> Iterator[bytes]:
        if kind == _PACKAGE:
            folders = [_KACTORS.parent] if path.name == _KACTORS.name else _package_folders()
            path = next((folder / path for folder in folders if (folder / path).exists()), path)
            yield sys.implementation.cache_tag.encode()
        if kind == _VARIABLE:
            yield ascii(os.environ.get(str(path))).encode()
        elif kind == _FILE and path.is_dir():
            yield b"folder"
        elif kind == _LISTING:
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
