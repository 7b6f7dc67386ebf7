"""Loads the container images that a user gives to a simulated cluster.

A simulated node pulls nothing from a registry. By default its containers run no program at all, and
only their timing is simulated. A container does more if its image is among those that `load_images`
returns. An `Image` has one of three forms:

* It has a ``root``, which is a folder with its root file system, and its containers run real
  programs from there. An archive is unpacked once into the user's cache (`kactors.images.cache`).
* It has an empty ``root`` and a command, and its containers run a program that is installed on this
  machine. A YAML or JSON file maps the names of such images to their commands.
* It has a *stand-in*, which is a Python class (`StandIn`) that answers requests in place of the
  image's program.
"""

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
            with a `StandIn`; or `Image` objects. ``NAME=PATH`` gives another name to the image at a
            path, which must have exactly one.
        progress: called with a line of text before an image is unpacked.

    Raises:
        ImageError: a path has no images, they are damaged, or the cache cannot be written.
    """
    if isinstance(sources, Images):  # the result of an earlier call
        return sources
    if isinstance(sources, str | os.PathLike | Image):
        sources = (sources,)
    images: list[Image] = []
    for source in sources:
        images += _images_of(source, progress)
    return Images(images)


def _images_of(source: ImageSource, progress: Progress | None) -> list[Image]:
    """Return the images of one source, which may have the form ``NAME=PATH``."""
    if isinstance(source, Image):
        if not source.root:
            return [source]
        if not Path(source.root).is_dir():
            raise ImageError(
                f"the root of {', '.join(source.names)} is not a folder: {source.root}; set root "
                "to the folder with the image's files"
            )
        _record_input(source.root)
        return [attrs.evolve(source, root=str(Path(source.root).resolve()))]
    text = os.fspath(source)
    name, separator, path_text = text.partition("=")
    if not separator or os.path.lexists(text):  # The name of a file may contain "=", too.
        return _images_at(Path(text).expanduser(), progress)
    if problem := invalid_reference(name):
        raise ImageError(f"{name!r} in {text} is not the name of an image: {problem}")
    images = _images_at(Path(path_text).expanduser(), progress)
    if len(images) != 1:
        raise ImageError(
            f"{path_text} has {len(images)} images, and NAME=PATH can name only one: "
            f"leave out '{name}='"
        )
    return [attrs.evolve(images[0], names=(name,))]


def _record_input(path: str | Path) -> None:
    """Declare that the results of this process depend on a file or a folder.

    A search that is continued with ``--resume`` must have the same inputs as before.
    `kactors.search.inputs` learns of them from audit events. It would miss an image, whose own
    files this process may never open, for example if it is in the cache already.
    """
    sys.audit("kactors.input", path)


def _images_at(path: Path, progress: Progress | None) -> list[Image]:
    """Return the images in a file or a folder; its type and suffix decide how it is read."""
    if not os.path.exists(path):  # noqa: PTH110 - `Path.exists` raises for some names
        raise ImageError(f"cannot read images from {path}: there is no such file or folder")
    _record_input(path)
    if path.is_dir() and not is_layout(path):  # A layout is an archive in the form of a folder.
        return [_root_folder(path.resolve())]
    if path.suffix in {".yaml", ".yml", ".json"}:
        return list(_images_of_commands(path))
    if path.suffix == ".py":
        return [
            Image(names=(stand_in.image,), root="", stand_in=stand_in)
            for stand_in in read_stand_ins(path)
        ]
    images = images_in_archive(path, progress)
    if not images:
        raise ImageError(f"{path} has no images; {REMEDY}")
    return images


def _root_folder(root: Path) -> Image:
    """Return the image for a root file system, named after its folder."""
    if root == Path("/") or not any(root.iterdir()):
        raise ImageError(f"{root} cannot be an image: give a folder with a root file system in it")
    # A folder with nothing but archives would otherwise become an image without any program.
    archives = sorted((*root.glob("*.tar"), *root.glob("*.tar.*"), *root.glob("*.tgz")))
    if archives and not any(entry.is_dir() for entry in root.iterdir()):
        raise ImageError(f"{root} is a folder of archives: give each of them, as in {archives[0]}")
    size = 0  # decides how long the simulated pull takes
    for folder, _, names in os.walk(root):
        files = (os.lstat(f"{folder}/{name}") for name in names)
        size += sum(file.st_size for file in files if stat.S_ISREG(file.st_mode))
    return Image(names=(root.name.lower(),), root=str(root), size=size)


def _images_of_commands(path: Path) -> Iterator[Image]:
    """Yield the images of a file that maps their names to commands of this machine."""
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
