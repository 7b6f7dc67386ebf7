"""The user's cache of unpacked images, which processes share, and which has a size limit.

Each image is a folder ``KEY`` with its root file system, and three files beside it:

* ``KEY.contents`` is written last. It has the size, and the modification time of each folder, by
  which files that were deleted later are noticed.
* ``KEY.use`` has a shared lock for each process that uses the image. Its modification time is that
  of the last use.
* ``KEY.lock`` is locked by the process that unpacks the image.
"""

import fcntl
import json
import os
import re
import tempfile
import time  # noqa: TID251 - the age of real files
import weakref
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final, NamedTuple

from kactors.images.errors import ImageError
from kactors.images.paths import remove_tree

SIZE_VARIABLE: Final = "KACTORS_IMAGE_CACHE_SIZE"
_DEFAULT_SIZE: Final = "10Gi"
_SIZE: Final = re.compile(r"([0-9]{1,18}(?:\.[0-9]+)?) ?(?:([KMGT])(I?))?B?")
_KEY: Final = re.compile(r"[0-9a-f]{32}")
_BLOCK: Final = 512
#: The time of last use that marks an image for removal, however small the cache is.
_REPLACED: Final = 0
#: Earlier releases do not lock the images that they use, so theirs are left alone for this time.
_UNLOCKED_SECONDS: Final = 24 * 3600


def cache_folder() -> Path:
    """Return the folder with the unpacked images, which only this user can enter."""
    for parent in (os.environ.get("XDG_CACHE_HOME") or "~/.cache", tempfile.gettempdir()):
        own = Path(parent).expanduser().absolute() / f"kactors-{os.getuid()}"
        with suppress(OSError):
            own.mkdir(mode=0o700, parents=True, exist_ok=True)
            if own.stat().st_uid == os.getuid():
                (own / "images").mkdir(mode=0o700, exist_ok=True)
                return own / "images"
    raise ImageError(
        "there is not a folder to unpack images in: set XDG_CACHE_HOME to a writable folder"
    )


def size_limit() -> int:
    """Return the number of bytes that the cache may have. Raises: `ImageError`."""
    text = os.environ.get(SIZE_VARIABLE) or _DEFAULT_SIZE
    match = _SIZE.fullmatch(text.strip().upper())
    if match is None:
        raise ImageError(
            f"{SIZE_VARIABLE} is {text!r}: set it to the size of the image cache, such as 20Gi"
        )
    power = "KMGT".index(match[2]) + 1 if match[2] else 0
    return int(float(match[1]) * (1024 if match[3] else 1000) ** power)


def _lock(file: Path, operation: int) -> int:
    """Return a locked descriptor of a file, which is created if it is missing."""
    while True:
        descriptor = os.open(file, os.O_RDWR | os.O_CREAT, 0o600)
        try:
            fcntl.flock(descriptor, operation)
            # Whoever had the lock before may have deleted the file; then the lock protects nothing.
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
    """Keeps an image in the cache for as long as this object exists, also in forked processes."""

    def __init__(self, root: Path) -> None:
        self._root = root
        descriptor = _lock(root.with_suffix(".use"), fcntl.LOCK_SH)
        weakref.finalize(self, os.close, descriptor)
        os.utime(descriptor)

    def __reduce__(self) -> tuple[Any, ...]:
        return _lease_if_present, (self._root,)


def _lease_if_present(root: Path) -> Lease | None:
    """Return a lease for an image that another process has sent, maybe from another machine."""
    with suppress(OSError):
        return Lease(root)
    return None


def file_capabilities(root: Path) -> Mapping[str, int] | None:
    """Return the capabilities of an unpacked image's files; None if the image is not complete."""
    try:
        _, text = root.with_suffix(".contents").read_text("ascii").splitlines()
        contents = json.loads(text)
        for folder, modified_ns in contents["folders"].items():
            with suppress(PermissionError):  # nor can this user delete anything there
                if os.lstat(f"{root}{folder}").st_mtime_ns != modified_ns:
                    return None
        return dict(contents["capabilities"])
    except (OSError, ValueError, LookupError, TypeError):
        return None


def ensure_unpacked(root: Path, unpack: Callable[[Path], Mapping[str, int]]) -> Lease:
    """Unpack an image unless it is complete; one process does so while the others wait.

    Args:
        root: the image's folder in the cache.
        unpack: fills an empty folder, and returns the capabilities of its files.
    """
    lease = Lease(root)
    with _locked(root.with_suffix(".lock"), fcntl.LOCK_EX):
        if file_capabilities(root) is None:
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
    folders, size = {}, 0
    for folder, _, names in os.walk(root):
        folders[folder.removeprefix(str(root))] = os.lstat(folder).st_mtime_ns
        with suppress(PermissionError):
            size += sum(os.lstat(f"{folder}/{name}").st_blocks for name in (".", *names)) * _BLOCK
    contents = json.dumps({"folders": folders, "capabilities": capabilities})
    # The size has a line of its own, so that adding up all images reads little.
    root.with_suffix(".contents").write_text(f"{size}\n{contents}\n", "ascii")


def _remove_files(root: Path) -> None:
    root.with_suffix(".contents").unlink(missing_ok=True)
    remove_tree(root)
    remove_tree(root.with_suffix(".partial"))  # of a process that was killed


def mark_replaced(root: Path) -> None:
    """Let an image be removed as soon as nobody uses it, because its archive has a newer one."""
    with suppress(OSError):
        os.utime(root.with_suffix(".use"), (_REPLACED, _REPLACED))


class _Entry(NamedTuple):
    """An image in the cache; `last_use` is `_REPLACED` if it is not worth keeping."""

    last_use: float
    size: int
    root: Path


def _entry(root: Path) -> _Entry | None:
    """Return the entry of an image; None for a recent one of an earlier release."""
    with suppress(OSError, ValueError), root.with_suffix(".contents").open("rb") as file:
        return _Entry(root.with_suffix(".use").stat().st_mtime, int(file.readline()), root)
    with suppress(OSError):
        is_recent = time.time() - root.stat().st_ctime < _UNLOCKED_SECONDS
        if is_recent and not root.with_suffix(".use").exists():
            return None
    return _Entry(_REPLACED, 0, root)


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
    keys = {file.stem for file in cache.iterdir() if file.suffix != ".json"}
    entries = sorted(filter(None, (_entry(cache / key) for key in keys if _KEY.fullmatch(key))))
    total, roots = sum(entry.size for entry in entries), []
    for entry in entries:
        if (total > limit or entry.last_use == _REPLACED) and not _is_in_use(entry.root):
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
