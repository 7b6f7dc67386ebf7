"""The manifests of image archives: ``docker save`` and the OCI layout, as a tar or a folder.

Source: https://github.com/moby/docker-image-spec/blob/main/spec.md,
https://github.com/opencontainers/image-spec/blob/main/image-layout.md.
"""

import hashlib
import json
import posixpath
import re
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import IO, Any, Final, TypeVar

import attrs

from kactors.images.errors import ImageError
from kactors.images.image import Image
from kactors.images.names import full_reference, invalid_reference

_T = TypeVar("_T")

_DIGEST: Final = re.compile(r"sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128}")
_PLATFORM: Final = "linux/amd64"
_DOCUMENT_BYTES: Final = 16 << 20
#: Bounds indexes within indexes, and links to links.
_DEPTH: Final = 4
_FULL_NAME: Final = "io.containerd.image.name"
_NAME_OR_TAG: Final = "org.opencontainers.image.ref.name"


@attrs.frozen
class Layer:
    """A layer in an archive.

    Attributes:
        file: its path in the archive.
        digest: the digest of its uncompressed bytes.
    """

    file: str
    digest: str


@attrs.frozen
class PackedImage:
    """An image in an archive, whose ``root`` is not set yet, and its layers from the lowest."""

    image: Image
    layers: tuple[Layer, ...]


def is_layout(folder: Path) -> bool:
    """Return whether a folder is an unpacked archive, as opposed to a root file system."""
    return (folder / "oci-layout").is_file() or (
        (folder / "manifest.json").is_file() and not (folder / "etc").exists()
    )


class Archive:
    """The files of an archive.

    Args:
        path: the archive; its name is that of images that have only a tag.
        tar: its contents, unless it is a folder.
    """

    def __init__(self, path: Path, tar: tarfile.TarFile | None) -> None:
        self._path = path
        self._tar = tar
        self._members = {posixpath.normpath(member.name): member for member in tar or ()}

    def has(self, name: str) -> bool:
        """Return whether the archive has a file."""
        return name in self._members if self._tar else (self._path / name).is_file()

    def open(self, name: str) -> IO[bytes]:
        """Open a file of the archive. Raises: `ImageError`, `OSError`."""
        for _ in range(_DEPTH):
            name = posixpath.normpath(name)
            if name.startswith(("/", "../")) or not self.has(name):
                break
            if self._tar is None:
                return (self._path / name).open("rb")
            member = self._members[name]
            if member.isreg() and (file := self._tar.extractfile(member)):
                return file
            # Docker saves a layer that occurs twice as a link to the first.
            name = posixpath.join(
                posixpath.dirname(name) if member.issym() else "", member.linkname
            )
        raise ImageError(f"the file {name!r} is missing in it")

    def images(self) -> list[PackedImage]:
        """Return all images for this machine. Raises: `ImageError`, `OSError`."""
        if self.has("manifest.json") and isinstance(
            listed := self._read_json("manifest.json"), list
        ):
            images = [self._saved(_typed(entry, dict, "a manifest")) for entry in listed]
            return self._with_digests(images) if self.has("index.json") else images
        if self.has("index.json"):
            return list(self._indexed())
        if self.has("manifest.json"):  # skopeo's "dir:" has one manifest, and blobs beside it
            return list(self._described(self._read_json("manifest.json"), (), (), 0))
        raise ImageError("it has neither manifest.json nor index.json")

    def _read_bytes(self, name: str) -> bytes:
        with self.open(name) as file:
            data = file.read(_DOCUMENT_BYTES + 1)
        if len(data) > _DOCUMENT_BYTES:
            raise ImageError(f"{name} is larger than {_DOCUMENT_BYTES >> 20} MiB")
        return data

    def _read_json(self, name: str) -> Any:
        try:
            return json.loads(self._read_bytes(name))
        except (ValueError, RecursionError) as problem:
            raise ImageError(f"{name} is not JSON ({problem})") from problem

    def _blob(self, descriptor: Any) -> str:
        """Return the path of the file that a descriptor refers to."""
        kind, _, digits = _require_digest(
            _typed(descriptor, dict, "a descriptor").get("digest")
        ).partition(":")
        return digits if self.has(digits) else f"blobs/{kind}/{digits}"

    def _saved(self, entry: dict[str, Any]) -> PackedImage:
        """Return the image of an entry in the manifest of ``docker save``."""
        config = _typed(entry.get("Config"), str, "Config")
        return self._packed_image(
            config, _string_list(entry, "Layers"), _string_list(entry, "RepoTags"), ()
        )

    def _with_digests(self, images: list[PackedImage]) -> list[PackedImage]:
        """Add the digests of the index, which Docker 25 and later write beside their manifest."""
        try:
            digests = {packed.image.digests[0]: packed.image.digests for packed in self._indexed()}
        except ImageError:  # the manifest is enough
            return images
        return [
            attrs.evolve(packed, image=attrs.evolve(packed.image, digests=digests[identifier]))
            if (identifier := packed.image.digests[0]) in digests
            else packed
            for packed in images
        ]

    def _indexed(self) -> Iterator[PackedImage]:
        """Yield the images of the OCI layout."""
        index = _typed(self._read_json("index.json"), dict, "index.json")
        descriptors = _typed(index.get("manifests"), list, "manifests")
        for descriptor in _for_this_machine(descriptors):
            notes = _typed(descriptor.get("annotations"), dict, "annotations")
            name = _typed(notes.get(_FULL_NAME) or notes.get(_NAME_OR_TAG), str, "a name")
            if name and _FULL_NAME not in notes and not {":", "/"} & {*name}:
                name = f"{self._name_without_suffix}:{name}"
            manifest = self._read_json(self._blob(descriptor))
            yield from self._described(
                manifest, (name,) if name else (), (descriptor["digest"],), 0
            )

    def _described(
        self, manifest: Any, names: tuple[str, ...], digests: tuple[str, ...], depth: int
    ) -> Iterator[PackedImage]:
        """Yield the image of a manifest, or the one for this machine in an index of platforms."""
        manifest = _typed(manifest, dict, "a manifest")
        if "manifests" not in manifest:
            layers = [self._blob(layer) for layer in _typed(manifest.get("layers"), list, "layers")]
            yield self._packed_image(self._blob(manifest.get("config")), layers, names, digests)
            return
        if depth == _DEPTH:
            raise ImageError(f"its indexes are nested more than {_DEPTH} deep")
        descriptors = _for_this_machine(_typed(manifest["manifests"], list, "manifests"))
        # An archive may list all platforms, and have the files of only some.
        present = [descriptor for descriptor in descriptors if self.has(self._blob(descriptor))]
        if not present:
            raise ImageError(f"it has no files for {_PLATFORM}: pull with --platform {_PLATFORM}")
        inner = self._read_json(self._blob(present[0]))
        yield from self._described(inner, names, (*digests, present[0]["digest"]), depth + 1)

    @property
    def _name_without_suffix(self) -> str:
        return re.sub(r"(\.tar)?(\.(t?gz|bz2|xz|zst))?$", "", self._path.name).lower()

    def _packed_image(
        self, config_file: str, files: Any, names: tuple[str, ...], digests: tuple[str, ...]
    ) -> PackedImage:
        config = _typed(self._read_json(config_file), dict, "a configuration")
        identifier = f"sha256:{hashlib.sha256(self._read_bytes(config_file)).hexdigest()}"
        claimed = posixpath.basename(config_file).removesuffix(".json")
        if _DIGEST.fullmatch(f"sha256:{claimed}") and f"sha256:{claimed}" != identifier:
            raise ImageError(f"{config_file} does not have the digest in its name")
        platform = f"{config.get('os') or 'linux'}/{config.get('architecture') or 'amd64'}"
        if platform != _PLATFORM:
            raise ImageError(
                f"{names[0] if names else 'an image'} is for {platform}: "
                f"build or pull it with --platform {_PLATFORM}"
            )
        for name in names:
            if problem := invalid_reference(name):
                raise ImageError(f"{name!r} is not the name of an image ({problem})")
        unpacked = _string_list(_typed(config.get("rootfs"), dict, "rootfs"), "diff_ids")
        if len(unpacked) != len(files):
            raise ImageError(f"{config_file} has {len(unpacked)} layers, its manifest {len(files)}")
        settings = _typed(config.get("config"), dict, "config")
        variables = (variable.partition("=") for variable in _string_list(settings, "Env"))
        image = Image(
            names=tuple(map(full_reference, names)) or (self._name_without_suffix,),
            root="",
            entrypoint=_string_list(settings, "Entrypoint"),
            command=_string_list(settings, "Cmd"),
            environment={name: text for name, _, text in variables},
            directory=_typed(settings.get("WorkingDir"), str, "WorkingDir"),
            user=_typed(settings.get("User"), str, "User"),
            stop_signal=_typed(settings.get("StopSignal"), str, "StopSignal"),
            volumes=tuple(sorted(_typed(settings.get("Volumes"), dict, "Volumes"))),
            digests=(identifier, *digests),
            size=sum(map(self._member_size, files)),
        )
        return PackedImage(image, tuple(map(Layer, files, map(_require_digest, unpacked))))

    def _member_size(self, name: str) -> int:
        with self.open(name) as file:
            return file.seek(0, 2)


def _for_this_machine(descriptors: list[Any]) -> list[dict[str, Any]]:
    """Return the descriptors that have no platform or this machine's; attestations have another."""
    by_platform: dict[str, list[dict[str, Any]]] = {}
    for descriptor in descriptors:
        descriptor = _typed(descriptor, dict, "a descriptor")
        declared = _typed(descriptor.get("platform"), dict, "platform")
        platform = f"{declared.get('os')}/{declared.get('architecture')}" if declared else _PLATFORM
        by_platform.setdefault(platform, []).append(descriptor)
    if by_platform and _PLATFORM not in by_platform:
        raise ImageError(
            f"it is for {', '.join(by_platform)}: build or pull it with --platform {_PLATFORM}"
        )
    return by_platform.get(_PLATFORM, [])


def _typed(value: Any, kind: type[_T], name: str) -> _T:
    """Return a value of a document, which must have a type; null is the empty value."""
    if value is None:
        return kind()
    if not isinstance(value, kind):
        raise ImageError(f"{name} has the wrong type: {json.dumps(value)[:60]}")
    return value


def _string_list(document: dict[str, Any], key: str) -> tuple[str, ...]:
    return tuple(_typed(text, str, key) for text in _typed(document.get(key), list, key))


def _require_digest(value: Any) -> str:
    if not isinstance(value, str) or not _DIGEST.fullmatch(value):
        raise ImageError(f"{json.dumps(value)[:80]} is not a digest")
    return value
