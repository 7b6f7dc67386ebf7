"""Turns paths into images, whose layers are unpacked once into the user's cache."""

import os
import stat
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import TypeAlias

import attrs

from kactors.images.archives import is_layout
from kactors.images.commands import read_commands
from kactors.images.errors import ImageError
from kactors.images.image import Image, Images
from kactors.images.names import invalid_reference
from kactors.images.stand_ins import read_stand_ins
from kactors.images.unpacking import REMEDY, Progress, images_in_archive

ImageSource: TypeAlias = str | os.PathLike[str] | Image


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
        ImageError: a path has no images, they are damaged, or the cache cannot be written.
    """
    if isinstance(sources, Images):
        return sources
    if isinstance(sources, str | os.PathLike | Image):
        sources = (sources,)
    return Images(image for source in sources for image in _images_of(source, progress))


def _images_of(source: ImageSource, progress: Progress | None) -> list[Image]:
    if isinstance(source, Image):
        if source.root and not Path(source.root).is_dir():
            raise ImageError(
                f"the root of {', '.join(source.names)} is not a folder: {source.root}"
            )
        if source.root:
            sys.audit("kactors.input", source.root)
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
    sys.audit("kactors.input", path)  # for --resume, since only the cache may be read
    if path.is_dir() and not is_layout(path):
        return [_root_folder(path.resolve())]
    if path.suffix in {".yaml", ".yml", ".json"}:
        return list(_images_of_commands(path))
    if path.suffix == ".py":
        return [Image(names=(kind.image,), root="", stand_in=kind) for kind in read_stand_ins(path)]
    images = images_in_archive(path, progress)
    if not images:
        raise ImageError(f"{path} has no images; {REMEDY}")
    return images


def _root_folder(root: Path) -> Image:
    """Return the image for a root file system, named after its folder."""
    if root == Path("/") or not any(root.iterdir()):
        raise ImageError(f"{root} cannot be an image: give a folder with a root file system in it")
    archives = sorted((*root.glob("*.tar"), *root.glob("*.tar.*"), *root.glob("*.tgz")))
    if archives and not any(entry.is_dir() for entry in root.iterdir()):
        raise ImageError(f"{root} is a folder of archives: give each of them, as in {archives[0]}")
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
