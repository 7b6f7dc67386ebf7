"""Copies the images of ``--images`` to the directory from which all nodes import archives."""

import hashlib
import os
import shutil
import tarfile
from collections.abc import Iterable
from pathlib import Path

from kactors.images import ImageError, load_images, write_archive


def add_archives(directory: Path, sources: Iterable[str]) -> None:
    """Put an archive for each source into the directory of a cluster's images.

    An uncompressed archive is imported as it is. Other sources, which ``ctr`` cannot import, are
    written as ``docker save`` does.

    Args:
        sources: paths as for `kactors.images.load_images`.

    Raises:
        ImageError: a source has no images, or only commands of this machine.
    """
    directory.mkdir(parents=True, exist_ok=True)
    for source in sources:
        path = Path(source)
        key = hashlib.sha256(os.fsencode(path.absolute())).hexdigest()[:12]
        archive = directory / f"given-{key}.tar"
        if _is_plain_tar(path):
            _copy_if_changed(path, archive)
            continue
        images = load_images(source)
        if any(image.stand_in for image in images):
            raise ImageError(f"{source} has stand-ins, which only simulated clusters can use")
        if not all(image.root for image in images):
            raise ImageError(f"{source} maps images to commands: use it with --runtime process")
        write_archive(archive, images)


def _is_plain_tar(path: Path) -> bool:
    try:
        with tarfile.open(path, "r:") as files:
            return "manifest.json" in files.getnames()
    except OSError, tarfile.TarError:
        return False


def _copy_if_changed(source: Path, archive: Path) -> None:
    """Copy a file unless the copy is up to date: nodes import every changed archive again."""
    wanted, present = source.stat(), archive.stat() if archive.exists() else None
    if present and (present.st_size, present.st_mtime_ns) == (wanted.st_size, wanted.st_mtime_ns):
        return
    fresh = archive.with_suffix(".new")
    shutil.copy2(source, fresh)
    fresh.replace(archive)
