"""Writes image archives from folders, without Docker or a registry."""

import hashlib
import io
import json
import os
import tarfile
import tempfile
from collections.abc import Iterable, Mapping
from functools import partial
from pathlib import Path
from typing import IO, Any

from kactors.images.errors import ImageError
from kactors.images.image import Image
from kactors.images.layers import capability_headers
from kactors.images.names import full_reference
from kactors.system import platforms


def write_archive(archive: str | os.PathLike[str], images: Iterable[Image]) -> None:
    """Write images as ``docker save`` does, each with its ``root`` as the only layer.

    Files of the present user belong to root in the image; others keep their owners. Equal folders
    give equal bytes.

    Raises:
        ImageError: the root of an image is not a folder.
    """
    fresh = Path(f"{os.fspath(archive)}.new")
    manifest = []
    layers: dict[str, str] = {}  # digests by root
    try:
        with tarfile.open(fresh, "w") as whole:
            for image in images:
                if image.root not in layers:
                    layers[image.root] = _add_layer(whole, image.root, image.file_capabilities)
                digest = layers[image.root]
                config = json.dumps(_image_configuration(image, digest)).encode()
                config_file = f"{hashlib.sha256(config).hexdigest()}.json"
                _add_tar_member(whole, config_file, io.BytesIO(config))
                names = list(map(full_reference, image.names))
                manifest.append(
                    {"Config": config_file, "RepoTags": names, "Layers": [f"{digest}/layer.tar"]}
                )
            _add_tar_member(whole, "manifest.json", io.BytesIO(json.dumps(manifest).encode()))
        fresh.replace(archive)
    finally:
        fresh.unlink(missing_ok=True)


def _add_tar_member(whole: tarfile.TarFile, name: str, file: IO[bytes]) -> None:
    member = tarfile.TarInfo(name)
    member.size = file.seek(0, os.SEEK_END)
    file.seek(0)
    whole.addfile(member, file)


def _add_layer(whole: tarfile.TarFile, root: str, capabilities: Mapping[str, int]) -> str:
    """Add the layer with the files of a folder; return its SHA-256."""
    if not root or not Path(root).is_dir():
        raise ImageError(f"cannot write an image from {root!r}: it is not a folder")
    with tempfile.TemporaryFile() as file:
        with tarfile.open(fileobj=file, mode="w") as layer:
            for path in sorted(Path(root).iterdir()):
                layer.add(path, path.name, filter=partial(_portable, capabilities))
        file.seek(0)
        digest = hashlib.file_digest(file, "sha256").hexdigest()
        _add_tar_member(whole, f"{digest}/layer.tar", file)
    return digest


def _portable(capabilities: Mapping[str, int], member: tarfile.TarInfo) -> tarfile.TarInfo:
    """Remove machine-specific metadata; times stay, as compiled Python files refer to them."""
    member.uid = 0 if member.uid == os.getuid() else member.uid
    member.gid = 0 if member.gid == os.getgid() else member.gid
    member.uname = member.gname = ""
    member.mtime = int(member.mtime)
    if mask := capabilities.get(f"/{member.name}"):
        member.pax_headers = capability_headers(mask)
    return member


def _image_configuration(image: Image, layer: str) -> dict[str, Any]:
    variables = {
        "PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        **image.environment,
    }
    settings = {
        "Entrypoint": image.entrypoint,
        "Cmd": image.command,
        "Env": [f"{name}={text}" for name, text in variables.items()],
        "User": image.user,
        "WorkingDir": image.directory,
        "StopSignal": image.stop_signal,
        "Volumes": {path: {} for path in image.volumes},
    }
    return {
        "architecture": platforms.architecture(),
        "os": "linux",
        "config": {key: value for key, value in settings.items() if value},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{layer}"]},
        "history": [{"created_by": "kactors"}],
    }
