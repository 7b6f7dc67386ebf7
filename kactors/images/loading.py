"""Turns paths into images, whose layers are unpacked once into the user's cache."""

import fcntl
import hashlib
import json
import os
import shutil
import stat
import tarfile
import tempfile
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final, TypeAlias

import attrs

from kactors.images.archives import Archive, PackedImage, is_layout
from kactors.images.commands import read_commands
from kactors.images.errors import ImageError
from kactors.images.image import Image, Images
from kactors.images.layers import Unpacker, uncompressed
from kactors.images.names import invalid_reference
from kactors.images.stand_ins import read_stand_ins
from kactors.programs.native.compiler import NativeUnavailable
from kactors.programs.native.keeper import as_root, keeper

ImageSource: TypeAlias = str | os.PathLike[str] | Image
Progress: TypeAlias = Callable[[str], None]

_REMEDY: Final = "write it with 'docker save IMAGE... -o FILE', 'podman save' or 'skopeo copy'"
#: Damaged headers of a tar raise more than its own errors.
_DAMAGE: Final = (ImageError, tarfile.TarError, OSError, ValueError, OverflowError, RecursionError)


class _Unreadable(ValueError):
    """An archive could not be read; the message has the cause and the remedy."""


def load_images(
    sources: ImageSource | Iterable[ImageSource], progress: Progress | None = None
) -> Images:
    """Return the images for a simulated cluster.

    Args:
        sources: archives of ``docker save``, ``podman save`` or ``skopeo``, as files or folders;
            folders that are root file systems; YAML files that map images to commands; Python files
            with a `StandIn`; or `Image` objects. ``NAME=PATH`` names the only image at a path.
        progress: called with a line of text before an image is unpacked.

    Raises:
        ImageError: a path has no images, or they are damaged.
    """
    if isinstance(sources, Images):
        return sources
    if isinstance(sources, str | os.PathLike | Image):
        sources = (sources,)
    return Images(image for source in sources for image in _images_of(source, progress))


def _images_of(source: ImageSource, progress: Progress | None) -> list[Image]:
    if isinstance(source, Image):
        if source.root and not Path(source.root).is_dir():
            raise ImageError(f"the root of {', '.join(source.names)} is no folder: {source.root}")
        return [attrs.evolve(source, root=source.root and str(Path(source.root).resolve()))]
    text = os.fspath(source)
    name, named, rest = text.partition("=")
    if not named or os.path.lexists(text):
        return _images_at(Path(text).expanduser(), progress)
    if problem := invalid_reference(name):
        raise ImageError(f"{name!r} in {text} is not the name of an image: {problem}")
    images = _images_at(Path(rest).expanduser(), progress)
    if len(images) != 1:
        raise ImageError(f"{rest} has {len(images)} images, and NAME=PATH can name only one")
    return [attrs.evolve(images[0], names=(name,))]


def _images_at(path: Path, progress: Progress | None) -> list[Image]:
    if not os.path.exists(path):  # noqa: PTH110 - `Path.exists` raises for some names
        raise ImageError(f"cannot read images from {path}: there is no such file or folder")
    if path.is_dir() and not is_layout(path):
        return [_root_folder(path.resolve())]
    if path.suffix in {".yaml", ".yml", ".json"}:
        return list(_images_of_commands(path))
    if path.suffix == ".py":
        return [Image(names=(kind.image,), root="", stand_in=kind) for kind in read_stand_ins(path)]
    try:
        images = _archived(path.absolute(), progress)
    except _DAMAGE as problem:
        raise ImageError(f"cannot read images from {path}: {_explained(problem)}") from problem
    if not images:
        raise ImageError(f"{path} has no images; {_REMEDY}")
    return images


def _explained(problem: Exception) -> str:
    """Return the cause of a failure to read an archive, and the remedy."""
    if isinstance(problem, _Unreadable):
        return str(problem)
    if isinstance(problem, OSError) and problem.strerror:
        return f"{problem.strerror}: {problem.filename}" if problem.filename else problem.strerror
    if isinstance(problem, tarfile.TarError):
        return f"it is not a complete tar archive ({problem}); {_REMEDY}"
    return str(problem) if "--platform" in str(problem) else f"{problem}; {_REMEDY}"


def _root_folder(root: Path) -> Image:
    """Return the image for a root file system, named after its folder."""
    if root == Path("/") or not any(root.iterdir()):
        raise ImageError(f"{root} cannot be an image: give a folder with a root file system in it")
    size = 0
    for folder, _, names in os.walk(root):
        files = (os.lstat(f"{folder}/{name}") for name in names)
        size += sum(file.st_size for file in files if stat.S_ISREG(file.st_mode))
    return Image(names=(root.name.lower(),), root=str(root), size=size)


def _images_of_commands(path: Path) -> Iterator[Image]:
    for name, entry in read_commands(path).items():
        yield Image(
            names=(name,),
            root="",
            entrypoint=entry.command,
            command=entry.args,
            environment=entry.environment,
            directory=entry.directory,
            port=entry.port,
        )


def cache_folder() -> Path:
    """Return the folder with the unpacked images, which only this user can enter."""
    for parent in (os.environ.get("XDG_CACHE_HOME") or "~/.cache", tempfile.gettempdir()):
        own = Path(parent).expanduser() / f"kactors-{os.getuid()}"
        with suppress(OSError):
            own.mkdir(mode=0o700, parents=True, exist_ok=True)
            if own.stat().st_uid == os.getuid():
                (own / "images").mkdir(mode=0o700, exist_ok=True)
                return own / "images"
    raise ImageError("there is no folder to unpack images in: set XDG_CACHE_HOME to one of yours")


def _archived(path: Path, progress: Progress | None) -> list[Image]:
    """Return the images of an archive, with their layers unpacked.

    The result is kept for as long as the file is unchanged: a compressed archive can be listed
    only by reading all of it.
    """
    about, keeps_owners = path.stat(), _has_all_users()
    state = (path, about.st_ino, about.st_size, about.st_mtime_ns, about.st_ctime_ns, keeps_owners)
    note = cache_folder() / f"{hashlib.sha256(ascii(state).encode()).hexdigest()[:32]}.json"
    with suppress(OSError, ValueError, TypeError):
        images = _read_note(note)
        if path.is_file() and all(Path(image.root).is_dir() for image in images):
            return images

    def unpack_archive() -> None:
        try:
            with _open_archive(path, note.parent) as archive:
                roots = [
                    _unpacked(archive, note.parent, packed, progress) for packed in archive.images()
                ]
            result: object = [attrs.asdict(image) for image in roots]
        except _DAMAGE as problem:
            result = _explained(problem)
        fresh = note.with_suffix(f".{os.getpid()}")
        fresh.write_text(json.dumps(result), "ascii")
        fresh.replace(note)

    if os.getuid() and keeps_owners:
        as_root(unpack_archive)  # in another process, so the note also carries its error
    else:
        unpack_archive()
    return _read_note(note)


def _read_note(note: Path) -> list[Image]:
    """Return the images that were read from an archive. Raises: `_Unreadable`, with the cause."""
    noted = json.loads(note.read_bytes())
    if isinstance(noted, str):
        raise _Unreadable(noted)
    return [Image(**fields) for fields in noted]


def _has_all_users() -> bool:
    """Return whether files can be given to other users: by root, or within ``/etc/subuid``."""
    with suppress(NativeUnavailable):
        return not os.getuid() or keeper().has_all_users
    return False


@contextmanager
def _open_archive(path: Path, cache: Path) -> Iterator[Archive]:
    if path.is_dir():
        yield Archive(path, None)
        return
    if not path.is_file():
        raise ImageError("it is not a regular file")
    with ExitStack() as files:
        whole = files.enter_context(path.open("rb"))
        stream = files.enter_context(uncompressed(whole))
        if stream is not whole:  # its files are read in another order than they are stored in
            copy = files.enter_context(tempfile.TemporaryFile(dir=cache))
            shutil.copyfileobj(stream, copy)
            copy.seek(0)
            stream = copy
        yield Archive(path, files.enter_context(tarfile.open(fileobj=stream, mode="r:")))


def _unpacked(
    archive: Archive, cache: Path, packed: PackedImage, progress: Progress | None
) -> Image:
    """Return an image with its root, which one process unpacks while the others wait."""
    key = f"{os.geteuid() == 0} {' '.join(layer.digest for layer in packed.layers)}"
    root = cache / hashlib.sha256(key.encode()).hexdigest()[:32]
    with root.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not root.is_dir():
            if progress is not None:
                progress(f"Unpacking {packed.image.names[0]} ({packed.image.size / 1e6:.0f} MB)")
            partial = root.with_suffix(".partial")
            _remove(partial)  # of a process that was killed
            try:
                partial.mkdir()
                unpacker = Unpacker(partial)
                for layer in packed.layers:
                    with archive.open(layer.file) as file:
                        unpacker.apply(file, layer.digest)
                unpacker.finish()
                partial.rename(root)
            finally:
                _remove(partial)
    return attrs.evolve(packed.image, root=str(root))


def _remove(folder: Path) -> None:
    """Delete a folder, if it exists, also if the modes of folders in it forbid that."""
    with suppress(OSError):
        folder.chmod(0o700)
    for parent, names, _ in os.walk(folder):
        for path in (Path(parent, name) for name in names):
            if not path.is_symlink():
                path.chmod(0o700)
    shutil.rmtree(folder, ignore_errors=True)
