"""The user's cache of unpacked container images, which processes share, and which has a size limit.

`kactors.images.unpacking` calls `ensure_unpacked` for each image that it needs, and makes room with
`surplus` and `remove_unused`. Processes coordinate only by ``flock``, whose locks end with their
process, so a crash never blocks the cache.

Each image has a *key* of 32 hexadecimal digits. Its root file system is the folder ``KEY``, which
the functions here call ``root``. Beside it are:

* ``KEY.contents``, which is written last and so marks the image as complete. Its first line is the
  size in bytes. The second is JSON with the Linux capabilities of the image's executables, and with
  the modification time of each folder, by which files that were deleted later are noticed.
* ``KEY.use``, on which each process that uses the image holds a shared lock (`Lease`). Removing the
  image needs the exclusive lock. The file's modification time is the time of the last use.
* ``KEY.lock``, which is locked by the process that unpacks the image.
* ``KEY.partial``, the folder that is being unpacked, and is then renamed to ``KEY``.
"""

import fcntl
import json
import os
import re
import tempfile
import weakref
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final, NamedTuple

from kactors.images.errors import ImageError
from kactors.images.paths import remove_tree

SIZE_VARIABLE: Final = "KACTORS_IMAGE_CACHE_SIZE"
_DEFAULT_SIZE: Final = "10Gi"
#: A size in upper case, such as ``20GI`` or ``1.5 GB``: the number, the prefix, and ``I`` for
#: powers of 1024.
_SIZE: Final = re.compile(r"([0-9]{1,18}(?:\.[0-9]+)?) ?(?:([KMGT])(I?))?B?")
_KEY: Final = re.compile(r"[0-9a-f]{32}")
#: The unit of ``st_blocks``.
_BLOCK_BYTES: Final = 512
#: A time of last use that marks an image for removal even if the cache is below its limit.
_OBSOLETE: Final = 0


def cache_folder() -> Path:
    """Return the folder with the unpacked images, which only this user can enter."""
    for parent in (os.environ.get("XDG_CACHE_HOME") or "~/.cache", tempfile.gettempdir()):
        folder = Path(parent).expanduser().absolute() / f"kactors-{os.getuid()}"
        with suppress(OSError):
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            # In a shared temporary folder, another user may have created this name.
            if folder.stat().st_uid == os.getuid():
                (folder / "images").mkdir(mode=0o700, exist_ok=True)
                return folder / "images"
    raise ImageError(
        "there is no folder to unpack images in: set XDG_CACHE_HOME to a writable folder"
    )


def size_limit() -> int:
    """Return the number of bytes that the cache may have. Raises: `ImageError`."""
    text = os.environ.get(SIZE_VARIABLE) or _DEFAULT_SIZE
    match = _SIZE.fullmatch(text.strip().upper())
    if match is None:
        raise ImageError(
            f"{SIZE_VARIABLE} is {text!r}: set it to the size of the image cache, such as 20Gi"
        )
    number, prefix, binary = match.groups()
    base = 1024 if binary else 1000
    power = "KMGT".index(prefix) + 1 if prefix else 0
    return int(float(number) * base**power)


def _lock(file: Path, operation: int) -> int:
    """Open or create a file, and ``flock`` it; closing the returned descriptor unlocks it."""
    while True:
        descriptor = os.open(file, os.O_RDWR | os.O_CREAT, 0o600)
        try:
            fcntl.flock(descriptor, operation)
            # The previous holder may have deleted the file. A lock on a deleted file protects
            # nothing, so the loop then starts again with a new one.
            with suppress(FileNotFoundError):
                if os.path.samestat(os.fstat(descriptor), file.stat()):
                    return descriptor
        except BaseException:
            os.close(descriptor)
            raise
        os.close(descriptor)


@contextmanager
def _locked(file: Path, operation: int) -> Iterator[None]:
    descriptor = _lock(file, operation)
    try:
        yield
    finally:
        os.close(descriptor)


class Lease:
    """Keeps an image in the cache for as long as this object exists, also in forked processes.

    A lock cannot be pickled. So a lease that is sent to another process takes a new lock there.
    """

    def __init__(self, root: Path) -> None:
        self._root = root
        descriptor = _lock(root.with_suffix(".use"), fcntl.LOCK_SH)
        weakref.finalize(self, os.close, descriptor)
        os.utime(descriptor)  # records the time of the last use

    def __reduce__(self) -> tuple[Any, ...]:
        return _lease_if_present, (self._root,)


def _lease_if_present(root: Path) -> Lease | None:
    """Return the lease for an unpickled image; None if this machine lacks that cache."""
    with suppress(OSError):
        return Lease(root)
    return None


def file_capabilities(root: Path) -> Mapping[str, int] | None:
    """Return the Linux capabilities of an unpacked image's executables, as bit masks by path.

    The result is None if the image is missing or incomplete, so this is also the test for that.
    """
    try:
        _size, text = root.with_suffix(".contents").read_text("ascii").splitlines()
        contents = json.loads(text)
        for folder, modified_ns in contents["folders"].items():
            with suppress(PermissionError):  # Then this user cannot delete files there.
                if os.lstat(f"{root}{folder}").st_mtime_ns != modified_ns:
                    return None
        return dict(contents["capabilities"])
    except OSError, ValueError, LookupError, TypeError:
        return None


def ensure_unpacked(root: Path, unpack: Callable[[Path], Mapping[str, int]]) -> Lease:
    """Unpack an image unless it is complete; one process does so while the others wait.

    Args:
        root: the image's folder in the cache.
        unpack: fills an empty folder, and returns the capabilities of its files.

    Returns:
        The lease, which the caller must keep for as long as it uses the image.
    """
    lease = Lease(root)  # taken first, so that no other process removes the image meanwhile
    with _locked(root.with_suffix(".lock"), fcntl.LOCK_EX):
        if file_capabilities(root) is None:  # The image is missing or incomplete.
            partial = root.with_suffix(".partial")
            _remove_files(root)
            try:
                partial.mkdir()
                capabilities = unpack(partial)
                partial.rename(root)
            finally:
                remove_tree(partial)
            _write_contents(root, capabilities)
    return lease


def _write_contents(root: Path, capabilities: Mapping[str, int]) -> None:
    """Write ``KEY.contents``, which marks the image as complete."""
    folders, size = {}, 0
    for folder, _, names in os.walk(root):
        folders[folder.removeprefix(str(root))] = os.lstat(folder).st_mtime_ns
        with suppress(PermissionError):
            blocks = sum(os.lstat(f"{folder}/{name}").st_blocks for name in (".", *names))
            size += blocks * _BLOCK_BYTES
    contents = json.dumps({"folders": folders, "capabilities": capabilities})
    # The size has a line of its own, so that adding up all images reads little.
    root.with_suffix(".contents").write_text(f"{size}\n{contents}\n", "ascii")


def _remove_files(root: Path) -> None:
    root.with_suffix(".contents").unlink(missing_ok=True)
    remove_tree(root)
    remove_tree(root.with_suffix(".partial"))  # left by a process that was killed


def mark_replaced(root: Path) -> None:
    """Let an image be removed as soon as nobody uses it, because its archive has a newer one."""
    with suppress(OSError):
        os.utime(root.with_suffix(".use"), (_OBSOLETE, _OBSOLETE))


class _Entry(NamedTuple):
    """An image in the cache; `last_use` is `_OBSOLETE` if it was replaced or is incomplete."""

    last_use: float
    size: int
    root: Path


def _entry(root: Path) -> _Entry:
    with suppress(OSError, ValueError), root.with_suffix(".contents").open("rb") as file:
        return _Entry(root.with_suffix(".use").stat().st_mtime, int(file.readline()), root)
    # Without these two files, the image is incomplete.
    return _Entry(_OBSOLETE, 0, root)


def _is_in_use(root: Path) -> bool:
    try:
        with _locked(root.with_suffix(".use"), fcntl.LOCK_EX | fcntl.LOCK_NB):
            return False
    except BlockingIOError:
        return True


def surplus(cache: Path, limit: int) -> list[Path]:
    """Return the images to remove: replaced and incomplete ones, and the least recently used.

    Images that are in use stay, even if they alone exceed the limit.
    """
    # The JSON files in the cache describe archives, and are not images.
    keys = {file.stem for file in cache.iterdir() if file.suffix != ".json"}
    # The least recently used come first.
    entries = sorted(_entry(cache / key) for key in filter(_KEY.fullmatch, keys))
    total = sum(entry.size for entry in entries)
    roots = []
    for entry in entries:
        if (total > limit or entry.last_use == _OBSOLETE) and not _is_in_use(entry.root):
            roots.append(entry.root)
            total -= entry.size
    return roots


def remove_unused(roots: list[Path]) -> None:
    """Remove images, except those that a process has begun to use."""
    for root in roots:
        use = root.with_suffix(".use")
        with suppress(BlockingIOError), _locked(use, fcntl.LOCK_EX | fcntl.LOCK_NB):
            _remove_files(root)
            root.with_suffix(".lock").unlink(missing_ok=True)
            use.unlink()
