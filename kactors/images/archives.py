"""Finds the images in an archive, and reads their configurations and their lists of layers.

`Archive.images` is the entry point. Nothing is unpacked here; `kactors.images.unpacking` does that
with the result. An archive is a tar file or a folder, in one of three formats:

* ``docker save``: ``manifest.json`` is a list with an entry for each image. Docker 25 and later
  also write an OCI index beside it.
* The OCI layout: ``index.json`` lists the images.
* skopeo's ``dir:``: ``manifest.json`` is the manifest of a single image.

The terms are those of the OCI specification. A *blob* is a file that is named by its digest, and a
*descriptor* is a JSON object that refers to a blob. A *manifest* has the descriptors of one image's
configuration and layers. An *index* has descriptors of manifests or of further indexes, usually one
for each platform. Only images for this machine's platform are returned.

Archives come from users and may be damaged, so each JSON value is read through `_typed`. The
messages of errors call the archive "it", because the caller puts its path in front of them.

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
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO, Any, Final

import attrs

from kactors.images.errors import ImageError
from kactors.images.image import Image
from kactors.images.names import full_reference, invalid_reference
from kactors.system import platforms

_DIGEST: Final = re.compile(r"sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128}")
_DOCUMENT_BYTES_MAX: Final = 16 << 20
#: The limit for indexes within indexes, and for links to links, which could form a cycle.
_DEPTH_MAX: Final = 4
#: The annotations in which an index names an image.
_FULL_NAME: Final = "io.containerd.image.name"
_NAME_OR_TAG: Final = "org.opencontainers.image.ref.name"
#: Annotations of signatures and attestations, with the digest of the image that they are about.
_SUBJECT_ANNOTATIONS: Final = frozenset(
    {"io.containerd.manifest.subject", "vnd.docker.reference.digest"}
)
#: The media types of the parts of images. Each pattern begins with an empty alternative, so that
#: it also accepts a descriptor without a type.
_MANIFEST_TYPE: Final = re.compile(
    r"|application/vnd\.(oci\.image\.(manifest|index)\.v1|docker\.distribution\.manifest\..*)\+json"
)
_CONFIG_TYPE: Final = re.compile(
    r"|application/(octet-stream|vnd\.(oci\.image\.config|docker\.container\.image)\.v1\+json)"
)
_LAYER_TYPE: Final = re.compile(r"|application/vnd\.(oci\.image\.layer|docker\.image\.rootfs)\..*")
#: Other spellings of Go's names of architectures.
_ARCHITECTURES: Final = {"x86_64": "amd64", "x86-64": "amd64", "aarch64": "arm64"}


def _own_platform() -> str:
    """Return this machine's platform; kactors runs programs natively, and cannot emulate others."""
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
    """An image that is still in its archive.

    Attributes:
        image: its names and configuration; ``root`` is empty until it is unpacked.
        layers: its layers, the lowest first.
    """

    image: Image
    layers: tuple[Layer, ...]

    @property
    def identifier(self) -> str:
        """The digest of the image's configuration."""
        return self.image.digests[0]


def is_layout(folder: Path) -> bool:
    """Return whether a folder is an unpacked archive, as opposed to a root file system."""
    if (folder / "oci-layout").is_file():
        return True
    # A root file system may have a file manifest.json, too, but an archive has no /etc.
    return (folder / "manifest.json").is_file() and not (folder / "etc").exists()


class Archive:
    """The files of an archive, and the images in them.

    Args:
        path: the tar file or the folder. An image without a name is named after it.
        tar: the opened tar file; None for a folder.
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
        for _ in range(_DEPTH_MAX):
            name = posixpath.normpath(name)
            if name.startswith(("/", "../")) or not self.has(name):
                break
            if self._tar is None:
                return (self._path / name).open("rb")
            member = self._members[name]
            if member.isreg() and (file := self._tar.extractfile(member)):
                return file
            # Docker saves a layer that occurs twice as a link to the first.
            if member.issym():
                name = posixpath.join(posixpath.dirname(name), member.linkname)
            else:  # The target of a hard link is relative to the top of the archive.
                name = member.linkname
        raise ImageError(f"the file {name!r} is missing in it")

    def images(self) -> list[PackedImage]:
        """Return all images for this machine. Raises: `ImageError`, `OSError`."""
        manifest = self._read_json("manifest.json") if self.has("manifest.json") else None
        platform_errors: list[_OtherPlatform] = []
        if isinstance(manifest, list):  # docker save
            images = []
            for entry in manifest:
                try:
                    images.append(self._image_of_docker_entry(_typed(entry, dict, "a manifest")))
                except _OtherPlatform as problem:
                    platform_errors.append(problem)
            if self.has("index.json"):
                images = self._merge_with_index(images)
        elif self.has("index.json"):  # the OCI layout
            images = []
            for descriptor in self._top_descriptors():
                try:
                    images += self._images_of_descriptor(descriptor)
                except _OtherPlatform as problem:
                    platform_errors.append(problem)
        elif self.has("manifest.json"):  # skopeo's "dir:" has one manifest, and blobs beside it
            images = list(self._images_of_manifest(manifest, names=(), digests=(), depth=0))
        else:
            raise ImageError("it has neither manifest.json nor index.json")
        # An image for another platform is no error if the archive also has it for this one.
        names = {name for packed in images for name in packed.image.names}
        for error in platform_errors:
            if not images or not names.issuperset(error.names):
                raise error
        return images

    def _read_bytes(self, name: str) -> bytes:
        with self.open(name) as file:
            data = file.read(_DOCUMENT_BYTES_MAX + 1)
        if len(data) > _DOCUMENT_BYTES_MAX:
            raise ImageError(f"{name} is larger than {_DOCUMENT_BYTES_MAX >> 20} MiB")
        return data

    def _read_json(self, name: str) -> Any:
        try:
            return json.loads(self._read_bytes(name))
        except (ValueError, RecursionError) as problem:
            raise ImageError(f"{name} is not JSON ({problem})") from problem

    def _blob_path(self, descriptor: Any) -> str:
        """Return the path of the file that a descriptor refers to."""
        digest = _require_digest(_typed(descriptor, dict, "a descriptor").get("digest"))
        algorithm, _, digits = digest.partition(":")
        # skopeo's "dir:" has its blobs at the top, and the OCI layout has them in folders.
        file = digits if self.has(digits) else f"blobs/{algorithm}/{digits}"
        if not self.has(file) and (data := _typed(descriptor.get("data"), str, "data")):
            self._embedded[file] = base64.b64decode(data)
        return file

    def _image_of_docker_entry(self, entry: dict[str, Any]) -> PackedImage:
        """Return the image of an entry in the manifest of ``docker save``."""
        config = _typed(entry.get("Config"), str, "Config")
        return self._packed_image(
            config, _string_list(entry, "Layers"), _string_list(entry, "RepoTags"), ()
        )

    def _merge_with_index(self, saved: list[PackedImage]) -> list[PackedImage]:
        """Add the digests and further images of the index that Docker 25 and later also write.

        The manifest has only the platform of the machine that saved it; the index has all.
        """
        indexed: list[PackedImage] = []
        with suppress(ImageError):  # A damaged index is ignored; the manifest is enough.
            for descriptor in self._top_descriptors():
                with suppress(ImageError):
                    indexed += self._images_of_descriptor(descriptor)
        images = []
        for packed in saved:
            digests = list(packed.image.digests)
            for other in indexed:
                if other.identifier == packed.identifier:
                    digests += other.image.digests
            image = attrs.evolve(packed.image, digests=tuple(dict.fromkeys(digests)))
            images.append(attrs.evolve(packed, image=image))
        identifiers = {packed.identifier for packed in saved}
        return [packed for packed in indexed if packed.identifier not in identifiers] + images

    def _top_descriptors(self) -> list[dict[str, Any]]:
        """Return the entries of ``index.json`` for this machine, with one CPU variant per name."""
        index = _typed(self._read_json("index.json"), dict, "index.json")
        chosen_variants: dict[str, str] = {}  # by the image's name
        descriptors = []
        for descriptor in _for_this_machine(index.get("manifests"), ()):
            name, variant = self._name_of(descriptor), _variant_of(descriptor)
            chosen_variants.setdefault(name, variant)  # The lowest variant comes first.
            if variant == chosen_variants[name]:
                descriptors.append(descriptor)
        return descriptors

    def _name_of(self, descriptor: dict[str, Any]) -> str:
        """Return the name of the image in an entry of the layout's index; empty if it has none."""
        annotations = _typed(descriptor.get("annotations"), dict, "annotations")
        name = _typed(annotations.get(_FULL_NAME) or annotations.get(_NAME_OR_TAG), str, "a name")
        is_only_tag = _FULL_NAME not in annotations and ":" not in name and "/" not in name
        if name and is_only_tag:
            name = f"{self._name_without_suffix}:{name}"
            # A file name need not be a valid image name. That is no error, because the user can
            # name the image with NAME=PATH.
            if invalid_reference(name):
                return ""
        return name

    def _images_of_descriptor(self, descriptor: dict[str, Any]) -> Iterator[PackedImage]:
        """Yield the image in an entry of the layout's index, unless it is something else."""
        name, file = self._name_of(descriptor), self._blob_path(descriptor)
        # A layout need not have all blobs that it lists, so only a named image must be present.
        if name or self.has(file):
            names = (name,) if name else ()
            yield from self._images_of_manifest(
                self._read_json(file), names, (descriptor["digest"],), depth=0
            )

    def _images_of_manifest(
        self, manifest: Any, names: tuple[str, ...], digests: tuple[str, ...], depth: int
    ) -> Iterator[PackedImage]:
        """Yield the image of a manifest, or the one for this machine in an index of platforms.

        Signatures, attestations, charts and other artifacts yield nothing.

        Args:
            manifest: the parsed manifest or index.
            names: the names of the image.
            digests: the digests of the indexes that have led to it, and its own. A pod can name the
                image by any of them.
            depth: the number of these indexes, without ``index.json``.
        """
        manifest = _typed(manifest, dict, "a manifest")
        if "manifests" in manifest:
            if depth == _DEPTH_MAX:
                raise ImageError(f"its indexes are nested more than {_DEPTH_MAX} deep")
            descriptors = _for_this_machine(manifest["manifests"], names)
            yield from self._first_complete_image(descriptors, names, digests, depth)
            return
        if manifest.get("schemaVersion") == 1:
            raise ImageError("it has a manifest of schema 1, which containerd no longer runs")
        blobs = _typed(manifest.get("layers"), list, "layers")
        layers = [blob or {} for blob in blobs if _has_type(blob, _LAYER_TYPE)]
        if not _has_type(manifest.get("config"), _CONFIG_TYPE) or (blobs and not layers):
            return  # It is not an image.
        if any(str(layer.get("mediaType")).endswith("+encrypted") for layer in layers):
            raise ImageError("its layers are encrypted")
        config, *files = map(self._blob_path, (manifest.get("config"), *layers))
        # An index of platforms may list manifests whose layers were never pulled.
        if depth > 0 and not all(map(self.has, (config, *files))):
            raise _no_files_error(names)
        yield self._packed_image(config, files, names, digests)

    def _first_complete_image(
        self,
        descriptors: list[dict[str, Any]],
        names: tuple[str, ...],
        digests: tuple[str, ...],
        depth: int,
    ) -> list[PackedImage]:
        """Return the first image of an index; it may list more than the archive has files for."""
        errors = []
        for descriptor in descriptors:
            try:
                if not self.has(file := self._blob_path(descriptor)):
                    raise _no_files_error(names)
                manifest = self._read_json(file)
                all_digests = (*digests, descriptor["digest"])
                images = list(self._images_of_manifest(manifest, names, all_digests, depth + 1))
                if images:
                    return images
            except _OtherPlatform as problem:
                errors.append(problem)
        if errors:
            raise errors[0]
        return []

    @property
    def _name_without_suffix(self) -> str:
        return re.sub(r"(\.tar)?(\.(t?gz|bz2|xz|zst))?$", "", self._path.name).lower()

    def _packed_image(
        self,
        config_file: str,
        files: Sequence[str],
        names: tuple[str, ...],
        digests: tuple[str, ...],
    ) -> PackedImage:
        """Read and check the configuration of an image whose layers are in ``files``."""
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
        layer_digests = _string_list(_typed(config.get("rootfs"), dict, "rootfs"), "diff_ids")
        if len(layer_digests) != len(files):
            raise ImageError(
                f"{config_file} has {len(layer_digests)} layers, its manifest {len(files)}"
            )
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
        layers = [
            Layer(file, _require_digest(digest))
            for file, digest in zip(files, layer_digests, strict=True)
        ]
        return PackedImage(image, tuple(layers))

    def _member_size(self, name: str) -> int:
        with self.open(name) as file:
            return file.seek(0, io.SEEK_END)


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
    """Return the CPU variant, such as ``v3`` of amd64; the lowest one runs on most machines."""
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
            and _SUBJECT_ANNOTATIONS.isdisjoint(
                _typed(descriptor.get("annotations"), dict, "annotations")
            )
        ):
            platform = _platform_of(_typed(descriptor.get("platform"), dict, "platform"))
            by_platform.setdefault(platform, []).append(descriptor)
    by_platform.pop("unknown/unknown", None)  # attestations
    if by_platform and _own_platform() not in by_platform:
        raise _OtherPlatform(
            f"{names[0] if names else 'it'} is for {', '.join(by_platform)}", names
        )
    return sorted(by_platform.get(_own_platform(), []), key=_variant_of)


def _typed[T](value: Any, kind: type[T], name: str) -> T:
    """Return a JSON value after checking its type; null gives the empty value of that type."""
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
