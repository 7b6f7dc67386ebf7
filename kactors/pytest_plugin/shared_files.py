"""The temporary files of shared fixtures, which each run of a test has to find in the same state.

A fork does not copy them, as it does objects. They are put back in place, because the fixtures know
their paths and may hold them open.
"""

import os
import shutil
import stat
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

from kactors.programs.files.open_files import open_descriptors, read_bytes, write_bytes

_BYTES_MAX: Final = 256 * 2**20
"""The most that is kept in memory for one folder."""
_Statuses = dict[Path, os.stat_result]


@contextmanager
def new_temporary_paths(config: Any) -> Iterator[set[Path]]:
    """Yield a set, which in the end has what `tmp_path_factory` and `tempfile` have created."""
    module: Any = tempfile
    candidates, names = module._get_candidate_names, []

    # Other processes use the same folder, so a comparison of its entries would claim theirs.
    def noted_candidates() -> Iterator[str]:
        for name in candidates():
            names.append(name)
            yield name

    paths: set[Path] = set()
    before, module._get_candidate_names = _entries(_base_folder(config)), noted_candidates
    try:
        yield paths
    finally:
        module._get_candidate_names = candidates
    paths |= _entries(_base_folder(config)) - before
    # Hosts share no other folder of `tempfile` with the machine.
    paths.update(Path(tempfile.gettempdir(), f"tmp{name}") for name in names)


class SharedFiles:
    """Some files and folders, and what they were like at the latest call of `keep`."""

    def __init__(self) -> None:
        self._statuses: _Statuses = {}
        self._contents: dict[Path, bytes] = {}
        self._offsets: dict[int, int] = {}
        self._roots: list[Path] = []
        self._other_trees: dict[Path, _Statuses] = {}
        self._base: Path | None = None
        self._older: set[Path] = set()

    def keep(self, roots: Iterable[Path], base: Path | None) -> None:
        """Note the state of some paths with all below them, and the entries of a base folder."""
        trees = {root: _statuses([root]) for root in roots}
        self._roots = [root for root, tree in trees.items() if tree and _can_restore(tree)]
        self._other_trees = {root: tree for root, tree in trees.items() if root not in self._roots}
        statuses = {path: one for root in self._roots for path, one in trees[root].items()}
        self._contents = {
            path: self._contents[path] if self._is_as_kept(path, status) else _content(path)
            for path, status in statuses.items()
            if not stat.S_ISDIR(status.st_mode)
        }
        self._statuses, self._base, self._older = statuses, base, _entries(base)
        files = {(status.st_dev, status.st_ino) for status in statuses.values()}
        self._offsets = {
            number: os.lseek(number, 0, os.SEEK_CUR)  # which all forks share
            for number, status in (open_descriptors() if files else {}).items()
            if (status.st_dev, status.st_ino) in files
        }

    def restore(self) -> None:
        """Undo all changes since `keep`."""
        for path in _entries(self._base) - self._older:
            _remove(path)
        now = _statuses(self._roots)
        changed = [one for one in self._statuses if not self._is_as_kept(one, now.get(one))]
        for path, status in now.items():  # a folder comes before its entries
            if self._is_as_kept(path, status):
                continue
            if (kept := self._statuses.get(path)) is not None and _is_same_entry(kept, status):
                path.chmod(status.st_mode | stat.S_IRWXU)
            else:
                _remove(path)
        for path in changed:
            if path not in self._contents:
                path.mkdir(exist_ok=True)
            elif stat.S_ISLNK(self._statuses[path].st_mode):
                path.symlink_to(os.fsdecode(self._contents[path]))
            else:
                write_bytes(str(path), self._contents[path])
        for path in reversed(changed):
            if not stat.S_ISLNK((kept := self._statuses[path]).st_mode):
                os.utime(path, ns=(kept.st_atime_ns, kept.st_mtime_ns))
                path.chmod(stat.S_IMODE(kept.st_mode))
        for number, offset in self._offsets.items():
            with suppress(OSError):  # a run in this process may have closed it
                os.lseek(number, offset, os.SEEK_SET)

    def unrestored(self) -> list[Path]:
        """Return the folders that have changed since `keep`, and that `restore` leaves alone."""
        return sorted(
            root
            for root, tree in self._other_trees.items()
            if tree and _versions(tree) != _versions(_statuses([root]))
        )

    def _is_as_kept(self, path: Path, status: os.stat_result | None) -> bool:
        kept = self._statuses.get(path)
        return kept is not None and status is not None and _version(kept) == _version(status)


def _version(status: os.stat_result) -> tuple[int, ...]:
    # The time of the modification is virtual, and so it can be the same for two of them.
    return status.st_ino, status.st_mode, status.st_size, status.st_mtime_ns, status.st_ctime_ns


def _versions(tree: _Statuses) -> dict[Path, tuple[int, ...]]:
    return {path: _version(status) for path, status in tree.items()}


def _is_same_entry(kept: os.stat_result, now: os.stat_result) -> bool:
    """Return whether it can be put back in place, which for a link would change its target."""
    if stat.S_ISREG(kept.st_mode):
        return stat.S_ISREG(now.st_mode) and kept.st_ino == now.st_ino
    return stat.S_ISDIR(kept.st_mode) and stat.S_ISDIR(now.st_mode)


def _can_restore(tree: _Statuses) -> bool:
    """Return False for a large folder, and for one that seems to be that of a running server."""
    kinds = {stat.S_IFMT(status.st_mode) for status in tree.values()}
    return (
        kinds <= {stat.S_IFDIR, stat.S_IFREG, stat.S_IFLNK}
        and not any(path.suffix == ".pid" for path in tree)
        and all(os.access(path, os.R_OK) or path.is_symlink() for path in tree)
        and sum(status.st_size for status in tree.values()) <= _BYTES_MAX
    )


def _statuses(roots: Iterable[Path]) -> _Statuses:
    statuses, pending = {}, list(roots)
    for path in pending:
        with suppress(FileNotFoundError, PermissionError):
            statuses[path] = path.lstat()
            if stat.S_ISDIR(statuses[path].st_mode):
                pending += path.iterdir()
    return statuses


def _content(path: Path) -> bytes:
    return os.fsencode(path.readlink()) if path.is_symlink() else read_bytes(path)


def _remove(path: Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path, ignore_errors=True)
    else:
        path.unlink(missing_ok=True)


def _base_folder(config: Any) -> Path | None:
    """Return the folder of `tmp_path_factory`, without creating it."""
    return getattr(getattr(config, "_tmp_path_factory", None), "_basetemp", None)


def _entries(folder: Path | None) -> set[Path]:
    return set(folder.iterdir()) if folder and folder.is_dir() else set()
