"""The manifests of image archives: ``docker save`` and the OCI layout, as a tar or a folder.

Source: https://github.com/moby/docker-image-spec/blob/main/spec.md,
https://github.com/opencontainers/image-spec/blob/main/image-layout.md.
"""

import base64
import hashlib
import io
import json
import posixpath
import re
import tarfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import IO, Any, Final, TypeVar

import attrs

from kactors.images.errors import ImageError
from kactors.images.image import Image
from kactors.images.names import full_reference, invalid_reference
from kactors.system import platforms

_T = TypeVar("_T")

_DIGEST: Final = re.compile(r"sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128}")
_DOCUMENT_BYTES: Final = 16 << 20
#: Bounds indexes within indexes, and links to links.
_DEPTH: Final = 4
_FULL_NAME: Final = "io.containerd.image.name"
_NAME_OR_TAG: Final = "org.opencontainers.image.ref.name"
#: Annotations of signatures and attestations, with the digest of the image that they are about.
_SUBJECTS: Final = frozenset({"io.containerd.manifest.subject", "vnd.docker.reference.digest"})
#: The media types of the parts of images; a descriptor without a type is taken to be one, too.
_MANIFEST_TYPE: Final = re.compile(
    r"|application/vnd\.(oci\.image\.(manifest|index)\.v1|docker\.distribution\.manifest\..*)\+json"
)
_CONFIG_TYPE: Final = re.compile(
    r"|application/(octet-stream|vnd\.(oci\.image\.config|docker\.container\.image)\.v1\+json)"
)
_LAYER_TYPE: Final = re.compile(r"|application/vnd\.(oci\.image\.layer|docker\.image\.rootfs)\..*")
_ARCHITECTURES: Final = {"x86_64": "amd64", "x86-64": "amd64", "aarch64": "arm64"}


def _own_platform() -> str:
    """Return the platform of the images that run here: they cannot be emulated under the tracer."""
    return f"linux/{platforms.architecture()}"


class _OtherPlatform(ImageError):
    """An image is not for this machine, or the archive lacks its files for this machine."""

    def __init__(self, problem: str, names: tuple[str, ...]) -> None:
        super().__init__(f"{problem}: build or pull it with --platform {_own_platform()}")
        self.names = tuple(map(full_reference, names))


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

    @property
    def identifier(self) -> str:
        """The digest of the image's configuration."""
        return self.image.digests[0]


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
        self._embedded: dict[str, bytes] = {}  # blobs that are in their descriptors

    def has(self, name: str) -> bool:
        """Return whether the archive has a file."""
        if name in self._embedded:
            return True
        return name in self._members if self._tar else (self._path / name).is_file()

    def open(self, name: str) -> IO[bytes]:
        """Open a file of the archive. Raises: `ImageError`, `OSError`."""
        if name in self._embedded:
            return io.BytesIO(self._embedded[name])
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
        listed = self._read_json("manifest.json") if self.has("manifest.json") else None
        foreign: list[_OtherPlatform] = []
        if isinstance(listed, list):
            images = []
            for entry in listed:
                try:
                    images.append(self._saved(_typed(entry, dict, "a manifest")))
                except _OtherPlatform as problem:
                    foreign.append(problem)
            images = self._with_index(images) if self.has("index.json") else images
        elif self.has("index.json"):
            images = []
            for descriptor in self._top_descriptors():
                try:
                    images += self._indexed(descriptor)
                except _OtherPlatform as problem:
                    foreign.append(problem)
        elif self.has("manifest.json"):  # skopeo's "dir:" has one manifest, and blobs beside it
            images = list(self._described(listed, (), (), 0))
        else:
            raise ImageError("it has neither manifest.json nor index.json")
        # An image for another platform is no error if the archive also has it for this one.
        names = {name for packed in images for name in packed.image.names}
        for error in foreign:
            if not images or not names.issuperset(error.names):
                raise error
        return images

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
        file = digits if self.has(digits) else f"blobs/{kind}/{digits}"
        if not self.has(file) and (data := _typed(descriptor.get("data"), str, "data")):
            self._embedded[file] = base64.b64decode(data)
        return file

    def _saved(self, entry: dict[str, Any]) -> PackedImage:
        """Return the image of an entry in the manifest of ``docker save``."""
        config = _typed(entry.get("Config"), str, "Config")
        return self._packed_image(
            config, _string_list(entry, "Layers"), _string_list(entry, "RepoTags"), ()
        )

    def _with_index(self, saved: list[PackedImage]) -> list[PackedImage]:
        """Add the digests and further images of the index that Docker 25 and later also write.

        The manifest has only the platform of the machine that saved it; the index has all.
        """
        indexed: list[PackedImage] = []
        with suppress(ImageError):  # the manifest is enough
            for descriptor in self._top_descriptors():
                with suppress(ImageError):
                    indexed += self._indexed(descriptor)
        images = []
        for packed in saved:
            same = [other for other in indexed if other.identifier == packed.identifier]
            digests = (digest for other in (packed, *same) for digest in other.image.digests)
            image = attrs.evolve(packed.image, digests=tuple(dict.fromkeys(digests)))
            images.append(attrs.evolve(packed, image=image))
        identifiers = {packed.identifier for packed in saved}
        return [packed for packed in indexed if packed.identifier not in identifiers] + images

    def _top_descriptors(self) -> list[dict[str, Any]]:
        """Return the entries of the OCI layout's index; of an image's variants, the most basic."""
        index = _typed(self._read_json("index.json"), dict, "index.json")
        variants: dict[str, str] = {}  # by name
        return [
            descriptor
            for descriptor in _for_this_machine(index.get("manifests"), ())
            if variants.setdefault(self._name_of(descriptor), _variant_of(descriptor))
            == _variant_of(descriptor)
        ]

    def _name_of(self, descriptor: dict[str, Any]) -> str:
        """Return the name of the image in an entry of the layout's index; empty if it has none."""
        notes = _typed(descriptor.get("annotations"), dict, "annotations")
        name = _typed(notes.get(_FULL_NAME) or notes.get(_NAME_OR_TAG), str, "a name")
        if name and _FULL_NAME not in notes and not {":", "/"} & {*name}:
            name = f"{self._name_without_suffix}:{name}"
            return "" if invalid_reference(name) else name  # any folder can be given a NAME=
        return name

    def _indexed(self, descriptor: dict[str, Any]) -> Iterator[PackedImage]:
        """Yield the image in an entry of the layout's index, unless it is something else."""
        name, file = self._name_of(descriptor), self._blob(descriptor)
        if name or self.has(file):  # a layout need not have all that it lists
            names = (name,) if name else ()
            yield from self._described(self._read_json(file), names, (descriptor["digest"],), 0)

    def _described(
        self, manifest: Any, names: tuple[str, ...], digests: tuple[str, ...], depth: int
    ) -> Iterator[PackedImage]:
        """Yield the image of a manifest, or the one for this machine in an index of platforms.

        Signatures, attestations, charts and other artifacts yield nothing.
        """
        manifest = _typed(manifest, dict, "a manifest")
        if "manifests" in manifest:
            if depth == _DEPTH:
                raise ImageError(f"its indexes are nested more than {_DEPTH} deep")
            descriptors = _for_this_machine(manifest["manifests"], names)
            yield from self._first_present(descriptors, names, digests, depth)
            return
        if manifest.get("schemaVersion") == 1:
            raise ImageError("it has a manifest of schema 1, which containerd no longer runs")
        blobs = _typed(manifest.get("layers"), list, "layers")
        layers = [blob or {} for blob in blobs if _has_type(blob, _LAYER_TYPE)]
        if not _has_type(manifest.get("config"), _CONFIG_TYPE) or (blobs and not layers):
            return
        if any(str(layer.get("mediaType")).endswith("+encrypted") for layer in layers):
            raise ImageError("its layers are encrypted")
        config, *files = map(self._blob, (manifest.get("config"), *layers))
        if depth and not all(map(self.has, (config, *files))):
            raise _no_files_error(names)
        yield self._packed_image(config, files, names, digests)

    def _first_present(
        self,
        descriptors: list[dict[str, Any]],
        names: tuple[str, ...],
        digests: tuple[str, ...],
        depth: int,
    ) -> list[PackedImage]:
        """Return the first image of an index; it may list more than the archive has files for."""
        error = None
        for descriptor in descriptors:
            try:
                if not self.has(file := self._blob(descriptor)):
                    raise _no_files_error(names)
                path = (*digests, descriptor["digest"])
                if images := list(self._described(self._read_json(file), names, path, depth + 1)):
                    return images
            except _OtherPlatform as problem:
                error = error or problem
        if error is not None:
            raise error
        return []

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
        if (platform := _platform_of(config)) != _own_platform():
            raise _OtherPlatform(f"{names[0] if names else 'an image'} is for {platform}", names)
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
            environment={name: text for name, equals, text in variables if equals},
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


def _no_files_error(names: tuple[str, ...]) -> _OtherPlatform:
    return _OtherPlatform(
        f"{names[0] if names else 'it'} has no files for {_own_platform()}", names
    )


def _has_type(descriptor: Any, media_type: re.Pattern[str], key: str = "mediaType") -> bool:
    declared = _typed(_typed(descriptor, dict, "a descriptor").get(key), str, key)
    return media_type.fullmatch(declared) is not None


def _platform_of(declared: dict[str, Any]) -> str:
    """Return the platform in an image's configuration, or in a descriptor's ``platform``."""
    architecture = str(declared.get("architecture") or platforms.architecture()).lower()
    system = str(declared.get("os") or "linux").lower()
    return f"{system}/{_ARCHITECTURES.get(architecture, architecture)}"


def _variant_of(descriptor: dict[str, Any]) -> str:
    return str(_typed(descriptor.get("platform"), dict, "platform").get("variant") or "v1")


def _for_this_machine(descriptors: Any, names: tuple[str, ...]) -> list[dict[str, Any]]:
    """Return the entries of an index that can be images for this machine, basic variants first.

    Raises:
        ImageError: it has images, but only for other platforms.
    """
    by_platform: dict[str, list[dict[str, Any]]] = {}
    for descriptor in _typed(descriptors, list, "manifests"):
        descriptor = _typed(descriptor, dict, "a descriptor")
        if (
            _has_type(descriptor, _MANIFEST_TYPE)
            and _has_type(descriptor, _CONFIG_TYPE, "artifactType")
            and _SUBJECTS.isdisjoint(_typed(descriptor.get("annotations"), dict, "annotations"))
        ):
            platform = _platform_of(_typed(descriptor.get("platform"), dict, "platform"))
            by_platform.setdefault(platform, []).append(descriptor)
    by_platform.pop("unknown/unknown", None)  # attestations
    if by_platform and _own_platform() not in by_platform:
        raise _OtherPlatform(
            f"{names[0] if names else 'it'} is for {', '.join(by_platform)}", names
        )
    return sorted(by_platform.get(_own_platform(), []), key=_variant_of)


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
