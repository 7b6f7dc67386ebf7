"""Unpacks the images of an archive into the user's cache, and remembers what the archive has."""

import errno
import hashlib
import json
import os
import shutil
import tarfile
import tempfile
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, Final, TypeAlias

import attrs

from kactors.images import cache
from kactors.images.archives import Archive, PackedImage
from kactors.images.errors import ImageError
from kactors.images.image import Image
from kactors.images.layers import Unpacker, uncompressed
lazy from kactors.programs.native.compiler import NativeUnavailable
lazy from kactors.programs.native.keeper import as_root, keeper

Progress: TypeAlias = Callable[[str], None]

REMEDY: Final = "write it with 'docker save IMAGE... -o FILE', 'podman save' or 'skopeo copy'"
#: Damaged headers of a tar raise more than its own errors.
_DAMAGE: Final = (ImageError, tarfile.TarError, OSError, ValueError, OverflowError, RecursionError)
#: Only the cache is written, so these errors are never the fault of the archive.
_CANNOT_WRITE: Final = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG, errno.EROFS, errno.ENOLCK)
#: These are the cache's if they name one of its files.
_CANNOT_CHANGE: Final = (errno.EACCES, errno.EPERM, errno.ENOTEMPTY, errno.EIO)
#: Another process may remove an image between its unpacking and its lease.
_ATTEMPTS: Final = 3


def images_in_archive(path: Path, progress: Progress | None) -> list[Image]:
    """Return the images of an archive, with their layers unpacked. Raises: `ImageError`.

    The list is kept in a note for as long as the file is unchanged: a compressed archive can be
    listed only by reading all of it.
    """
    limit, folder = cache.size_limit(), cache.cache_folder()
    note = folder / f"{_key(ascii(str(path.absolute())))}.json"
    with _explained(path, folder):
        about = path.stat()
        state = [about.st_ino, about.st_size, about.st_mtime_ns, about.st_ctime_ns]
        state.append(_has_all_users())
        images = _leased(note, state) if path.is_file() else None
    for _ in range(_ATTEMPTS):
        if images is None:
            _with_all_users(partial(_unpack_archive, path, note, state, progress))
            with _explained(path, folder):
                images = _leased(note, state)
    if images is None:
        raise ImageError(
            _cache_problem(path, folder, "its files were deleted or changed in the meantime")
        )
    with _explained(path, folder):
        if roots := cache.surplus(folder, limit):
            _with_all_users(partial(cache.remove_unused, roots))
    return images


def _key(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:32]


# -- errors --------------------------------------------------------------------------------


@contextmanager
def _explained(path: Path, folder: Path) -> Iterator[None]:
    """Raise an `ImageError` with the cause and the remedy, which blames the archive or cache."""
    try:
        yield
    except _DAMAGE as problem:
        if isinstance(problem, OSError) and _is_of_cache(problem, folder):
            raise ImageError(_cache_problem(path, folder, str(problem.strerror))) from problem
        raise ImageError(f"cannot read images from {path}: {_cause(problem)}") from problem


def _is_of_cache(problem: OSError, folder: Path) -> bool:
    file = Path(str(problem.filename))
    if problem.errno in _CANNOT_CHANGE:
        return file.is_relative_to(folder)
    return problem.errno in _CANNOT_WRITE or folder in {file, file.parent}


def _cache_problem(path: Path, folder: Path, cause: str) -> str:
    return (
        f"cannot unpack {path} into the image cache {folder}: {cause}; free space there, delete "
        f"that folder, lower {cache.SIZE_VARIABLE}, or set XDG_CACHE_HOME to another folder"
    )


def _cause(problem: Exception) -> str:
    if isinstance(problem, OSError) and problem.strerror:
        return f"{problem.strerror}: {problem.filename}" if problem.filename else problem.strerror
    if isinstance(problem, tarfile.TarError):
        return f"it is not a complete tar archive ({problem}); {REMEDY}"
    return str(problem) if "--platform" in str(problem) else f"{problem}; {REMEDY}"


# -- users ---------------------------------------------------------------------------------


def _has_all_users() -> bool:
    """Return whether files can be given to other users: by root, or within ``/etc/subuid``."""
    with suppress(NativeUnavailable):
        return not os.getuid() or keeper().has_all_users
    return False


def _with_all_users(function: Callable[[], None]) -> None:
    """Call a function with access to the files of all users of images. Raises: `ImageError`."""
    if not os.getuid() or not _has_all_users():
        function()
        return
    try:
        as_root(function)
    except OSError as problem:  # it has run in another process, which passes on only a text
        raise ImageError(str(problem).removeprefix(f"{ImageError.__name__}: ")) from problem


# -- notes ---------------------------------------------------------------------------------


def _read_note(note: Path) -> dict[str, Any]:
    """Return the path, state and images of an archive; empty if the note is missing or damaged."""
    with suppress(OSError, ValueError):
        noted = json.loads(note.read_bytes())
        if isinstance(noted, dict) and noted.keys() == {"path", "state", "images"}:
            return noted
    return {}


def _leased(note: Path, state: list[int]) -> list[Image] | None:
    """Return the images of a note with leases; None if it is outdated or one is incomplete."""
    noted = _read_note(note)
    if noted.get("state") != state:
        return None
    images = []
    for fields in noted["images"]:
        root = note.with_name(fields["root"])
        lease, capabilities = cache.Lease(root), cache.file_capabilities(root)
        if capabilities is None:
            return None
        images.append(
            Image(**fields | {"root": root, "lease": lease, "file_capabilities": capabilities})
        )
    return images


def _write_note(note: Path, path: Path, state: list[int], images: list[Image]) -> None:
    """Replace the note of an archive, and drop those of archives that no longer exist."""
    roots = {image.root for image in images}
    for earlier in _read_note(note).get("images", ()):
        if earlier["root"] not in roots:
            cache.mark_replaced(note.with_name(earlier["root"]))
    for other in note.parent.glob("*.json"):
        if not os.path.lexists(_read_note(other).get("path", "")):
            other.unlink(missing_ok=True)
    noted = {"path": str(path), "state": state, "images": list(map(attrs.asdict, images))}
    fresh = note.with_suffix(f".json.{os.getpid()}")
    try:
        fresh.write_text(json.dumps(noted), "ascii")
        fresh.replace(note)
    finally:
        fresh.unlink(missing_ok=True)


# -- unpacking -----------------------------------------------------------------------------


def _unpack_archive(path: Path, note: Path, state: list[int], progress: Progress | None) -> None:
    folder, images, leases = note.parent, [], []
    with _explained(path, folder), _open_archive(path.absolute(), folder) as archive:
        for packed in archive.images():
            digests = [layer.digest for layer in packed.layers]
            key = _key(f"owners={not os.geteuid()} {digests}")
            unpack = partial(_unpack_image, archive, packed, progress)
            leases.append(cache.ensure_unpacked(folder / key, unpack))
            images.append(attrs.evolve(packed.image, root=key))
        _write_note(note, path.absolute(), state, images)


@contextmanager
def _open_archive(path: Path, folder: Path) -> Iterator[Archive]:
    if path.is_dir():
        yield Archive(path, None)
        return
    if not path.is_file():
        raise ImageError("it is not a regular file")
    with ExitStack() as files:
        whole = files.enter_context(path.open("rb"))
        stream = files.enter_context(uncompressed(whole))
        if stream is not whole:  # its files are read in another order than they are stored in
            copy = files.enter_context(tempfile.TemporaryFile(dir=folder))
            shutil.copyfileobj(stream, copy)
            copy.seek(0)
            stream = copy
        yield Archive(path, files.enter_context(tarfile.open(fileobj=stream, mode="r:")))


def _unpack_image(
    archive: Archive, packed: PackedImage, progress: Progress | None, root: Path
) -> Mapping[str, int]:
    """Unpack the layers of an image into a folder; return the capabilities of its files."""
    if progress is not None:
        progress(f"Unpacking {packed.image.names[0]} ({packed.image.size / 1e6:.0f} MB)")
    unpacker = Unpacker(root)
    for layer in packed.layers:
        with archive.open(layer.file) as file:
            unpacker.apply(file, layer.digest)
    unpacker.finish()
    return unpacker.file_capabilities()
