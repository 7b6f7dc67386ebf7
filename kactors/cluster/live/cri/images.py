"""Container images: the runtime's list, pulls, and archives that need no registry."""

import base64
import hashlib
import io
import json
import shutil
import subprocess
import tarfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Final

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.api.objects import Object
from kactors.cluster.live.cri.client import CriClient
from kactors.cluster.live.cri.node_filesystem import CommandFailed, NodeFilesystem
from kactors.cluster.live.errors import LiveClusterError
from kactors.etcd.grpc.messages import Message
from kactors.images.names import full_reference
from kactors.node.errors import ImagePullError
from kactors.system import platforms
from kactors.transport.grpc import GrpcError

_IMPORTED: Final = "imported.json"


#: Annotations of an index with the names of its images.
_NAMES: Final = ("io.containerd.image.name", "org.opencontainers.image.ref.name")


def names_in(archive: Path) -> set[str] | None:
    """Return the full names of the images in an archive; ``None`` if it contains no names."""
    with suppress(OSError, tarfile.TarError, ValueError, KeyError), tarfile.open(archive) as files:
        listed = files.getnames()
        if "manifest.json" in listed:
            names = [
                name
                for manifest in json.loads(_read_member(files, "manifest.json"))
                for name in manifest.get("RepoTags") or ()
            ]
        else:
            names = [
                manifest["annotations"][_NAMES[0]]
                for manifest in json.loads(_read_member(files, "index.json"))["manifests"]
            ]
        return set(map(full_reference, names)) or None
    return None


def _read_member(files: tarfile.TarFile, name: str) -> bytes:
    file = files.extractfile(name)
    assert file is not None, f"{name} is a file"
    return file.read()


@attrs.define
class ImageArchives:
    """The image archives for one runtime.

    They are imported in the background, and when a pod waits for one. Sources:
    https://github.com/moby/moby/blob/master/image/spec/spec.md,
    https://github.com/opencontainers/image-spec/blob/main/image-layout.md.

    Attributes:
        importing: whether the runtime can import any.
    """

    client: CriClient
    filesystem: NodeFilesystem
    importing: bool = True
    _known: dict[str, list[int]] | None = None  # time and size of what was imported, by name
    _locks: dict[str, trio.Lock] = attrs.field(factory=dict)
    _names: dict[str, set[str] | None] = attrs.field(factory=dict)

    def new(self) -> Iterator[Path]:
        """Yield new and changed archives."""
        if not self.importing:
            return
        if self._known is None:
            self._known = {}
            with suppress(OSError, ValueError):
                self._known = json.loads(self._import_record_path.read_text("utf-8"))
        for archive in sorted(self.filesystem.seen(self.filesystem.archives).glob("*.tar")):
            if self._known.get(archive.name) != _mtime_and_size(archive):
                yield archive

    async def have(self, image: str) -> list[str]:
        """Import the archives that contain an image; raises the same errors as `load`.

        Archives without readable names are tried too, but their errors are only returned.
        """
        wanted, errors = full_reference(image), []
        for archive in list(self.new()):
            key = f"{archive.name} {_mtime_and_size(archive)}"
            if key not in self._names:
                self._names[key] = await trio.to_thread.run_sync(names_in, archive)
            names = self._names[key]
            if names is None:
                try:
                    await self.load(archive)
                except CommandFailed as problem:
                    errors.append(f"{archive.name} cannot be imported: {problem}")
            elif wanted in names:
                await self.load(archive)
        return errors

    async def load(self, archive: Path) -> None:
        """Import an archive, or wait for another task that does so.

        Raises: `CommandFailed`, `OSError`.
        """
        async with self._locks.setdefault(archive.name, trio.Lock()):
            assert self._known is not None, "it was read with the list of archives"
            state = _mtime_and_size(archive)
            if self._known.get(archive.name) == state:
                return
            await self.order("import", f"{self.filesystem.archives}/{archive.name}")
            self._known[archive.name] = state
            self._import_record_path.write_text(json.dumps(self._known), "utf-8")

    async def order(self, *words: str) -> None:
        """Run a command of the runtime's own client for images. Raises: `CommandFailed`."""
        socket = self.client.socket.removeprefix(f"/proc/{self.filesystem.pid}/root")
        around = ("ctr", "--address", socket, "--namespace", "k8s.io", "images")
        await self.filesystem.run(*around, *words)

    @property
    def _import_record_path(self) -> Path:
        return self.filesystem.seen(f"{self.filesystem.base}/{_IMPORTED}")


def _mtime_and_size(archive: Path) -> list[int]:
    stat = archive.stat()
    return [stat.st_mtime_ns, stat.st_size]


_PULL_SECONDS: Final = 1800.0
_TYPES: Final = (".dockerconfigjson", ".dockercfg")


def credentials_for(image: str, secrets: Iterable[Object]) -> Iterator[dict[str, str]]:
    """Yield the credentials for an image's registry from Secrets."""
    host, _, path = full_reference(image).partition("/")
    for secret in secrets:
        for kind in _TYPES:
            text = (secret.get("data") or {}).get(kind)
            if text is None:
                continue
            with suppress(AttributeError, TypeError, ValueError):  # it is malformed
                config = json.loads(base64.b64decode(text))
                # The longest first, as the most specific.
                for registry, login in sorted(
                    (config.get("auths", config) or {}).items(), reverse=True
                ):
                    if _covers(registry, host, path):
                        yield _registry_credentials(login)


def _covers(pattern: str, host: str, path: str) -> bool:
    """Return whether credentials for a place such as ``*.example.org/team`` apply to an image.

    A ``*`` matches a part of a name between dots; the path may be longer.

    Source: ``URLsMatch``.
    """
    wanted = pattern.removeprefix("https://").removeprefix("http://").rstrip("/")
    wanted = wanted.removesuffix("/v1").removesuffix("/v2")
    registry, _, below = wanted.partition("/")
    if registry == "index.docker.io":
        registry = "docker.io"
    name, _, port = registry.partition(":")
    own_name, _, own_port = host.partition(":")
    parts, own_parts = name.split("."), own_name.split(".")
    return (
        port == own_port
        and len(parts) == len(own_parts)
        and all(fnmatchcase(own, part) for own, part in zip(own_parts, parts, strict=True))
        and path.startswith(below)
    )


def _registry_credentials(entry: Mapping[str, str]) -> dict[str, str]:
    user, password = entry.get("username") or "", entry.get("password") or ""
    if not user and entry.get("auth"):
        user, _, password = base64.b64decode(entry["auth"], validate=True).decode().partition(":")
    return {"username": user, "password": password}


@attrs.define
class ImageTable:
    """The images of one runtime.

    Attributes:
        archives: the archives with images that are in no registry.
        sizes: bytes of each image, under the name that a pod has used, or its own.
        pinned: images that are never removed.
    """

    client: CriClient
    archives: ImageArchives
    pinned: tuple[str, ...] = ()
    sizes: dict[str, int] = attrs.field(factory=dict)
    _used: dict[str, str] = attrs.field(factory=dict)  # names in pods, by the full ones

    async def refresh(self) -> None:
        """Read the list of images. Raises: `GrpcError`."""
        sizes: dict[str, int] = {}
        for image in (await self.client.call("ListImages")).images:
            for name in (*image.repo_tags, *image.repo_digests[: not image.repo_tags]):
                if name not in self.pinned:
                    sizes[self._used.get(name, name)] = image.size
        self.sizes = sizes

    async def mount(self, image: str, path: str) -> None:
        """Mount an image as a directory, unless it is mounted already. Raises: `CommandFailed`.

        Its files stay available while it is mounted, even if the image is removed.
        """
        if path in self.archives.filesystem.mounted(path):
            return
        if not self.archives.importing:
            raise CommandFailed("the runtime has no images as volumes")
        await self.archives.order("mount", full_reference(image), path)

    async def find(self, image: str) -> Message | None:
        """Return the runtime's description of an image, or None. Raises: `GrpcError`."""
        answer = await self.client.call("ImageStatus", image={"image": image})
        return answer.image if answer.image.id else None

    async def have(self, image: str, policy: str, secrets: Sequence[Object]) -> None:
        """Ensure that an image is present, and pull it if the policy demands that.

        Args:
            secrets: the Secrets with credentials.

        Raises:
            ImagePullError: the image cannot be pulled.
        """
        errors: list[str] = []
        try:
            if not self.sizes.get(image):
                errors = await self.archives.have(image)
            if policy == "Always" or await self.find(image) is None:
                if policy == "Never":
                    text = f'Container image "{image}" is not present with pull policy of Never'
                    raise ImagePullError("; ".join((text, *errors)))
                await self._pull(image, secrets)
        except (CommandFailed, OSError) as problem:
            raise ImagePullError(f"an archive cannot be imported: {problem}") from problem
        except GrpcError as problem:
            raise ImagePullError("; ".join((_grpc_error_text(problem), *errors))) from problem
        self._used[full_reference(image)] = image
        with suppress(GrpcError):
            await self.refresh()

    async def _pull(self, image: str, secrets: Sequence[Object]) -> None:
        """Pull an image, trying all credentials; without credentials, pull it anonymously."""
        failure: GrpcError | None = None
        logins = [{"auth": login} for login in credentials_for(image, secrets)]
        for auth in logins or [{}]:
            try:
                await self.client.call(
                    "PullImage", image={"image": image}, seconds=_PULL_SECONDS, **auth
                )
            except GrpcError as problem:
                failure = problem
            else:
                return
        assert failure is not None, "there was a try at least"
        raise failure

    async def remove_all_but(self, in_use: Iterable[str]) -> None:
        """Remove all images but ``in_use``. Raises: `GrpcError`."""
        names = {full_reference(reference) for reference in (*in_use, *self.pinned)}
        for image in [
            reference for reference in self.sizes if full_reference(reference) not in names
        ]:
            await self.client.call("RemoveImage", image={"image": image})
            self.sizes.pop(image, None)


def _grpc_error_text(problem: GrpcError) -> str:
    """Return the message of a gRPC error in the format of Go clients."""
    code = "".join(part.capitalize() for part in problem.code.name.split("_"))
    return f"rpc error: code = {code} desc = {problem}"


_DIRECTORIES: Final = ("tmp", "etc", "var", "var/run", "proc", "sys", "dev", "root", "home")
_EXECUTABLE: Final = 0o755
_PLAIN: Final = 0o644
_STICKY: Final = 0o1777
_USERS: Final = b"root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/false\n"
_GROUPS: Final = b"root:x:0:\nnogroup:x:65534:\n"


def _build_layer(files: Mapping[str, Path | bytes], links: Mapping[str, str]) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as layer:
        parents = {str(parent) for name in (*files, *links) for parent in Path(name).parents}
        for name in sorted({*_DIRECTORIES, *parents} - {"."}):
            entry = tarfile.TarInfo(name)
            entry.type, entry.mode = tarfile.DIRTYPE, _STICKY if name == "tmp" else _EXECUTABLE
            layer.addfile(entry)
        for name, content in sorted(files.items()):
            data = content if isinstance(content, bytes) else content.read_bytes()
            entry = tarfile.TarInfo(name)
            entry.size = len(data)
            entry.mode = _PLAIN if isinstance(content, bytes) else content.stat().st_mode & 0o7777
            layer.addfile(entry, io.BytesIO(data))
        for name, target in sorted(links.items()):
            entry = tarfile.TarInfo(name)
            entry.type, entry.linkname = tarfile.SYMTYPE, target
            layer.addfile(entry)
    return buffer.getvalue()


def write_image(
    archive: Path,
    names: Sequence[str],
    files: Mapping[str, Path | bytes],
    *,
    links: Mapping[str, str] | None = None,
    entrypoint: Sequence[str] = (),
    command: Sequence[str] = (),
    environment: Mapping[str, str] | None = None,
    user: str = "",
    directory: str = "",
) -> None:
    """Write an image archive with one layer.

    Every container runtime can import it: a tar with a manifest, a configuration and one layer.

    Source: https://github.com/moby/moby/blob/master/image/spec/spec.md.

    Args:
        names: the names of the image, with tags.
        files: the files by path without a leading slash, each with its contents or the path of a
            file to copy, and its mode.
        links: the symbolic links by path.
        entrypoint: the program, as in a Dockerfile.
        command: the default arguments.
        environment: the environment variables.
        user: the user of the processes.
        directory: the working directory.
    """
    layer = _build_layer(files, links or {})
    digest = hashlib.sha256(layer).hexdigest()
    variables = {"PATH": "/usr/local/bin:/usr/bin:/bin", **(environment or {})}
    settings = {
        "Entrypoint": list(entrypoint) or None,
        "Cmd": list(command) or None,
        "Env": [f"{name}={text}" for name, text in variables.items()],
        "User": user,
        "WorkingDir": directory,
    }
    config = json.dumps(
        {
            "architecture": platforms.architecture(),
            "os": "linux",
            "config": settings,
            "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]},
            "history": [{"created_by": "kactors"}],
        }
    ).encode()
    config_name = f"{hashlib.sha256(config).hexdigest()}.json"
    layer_name = f"{digest}/layer.tar"
    manifest = [{"Config": config_name, "RepoTags": list(names), "Layers": [layer_name]}]
    fresh = archive.with_name(f"{archive.name}.new")
    with tarfile.open(fresh, "w") as whole:
        for name, data in (
            ("manifest.json", json.dumps(manifest).encode()),
            (config_name, config),
            (layer_name, layer),
        ):
            entry = tarfile.TarInfo(name)
            entry.size = len(data)
            whole.addfile(entry, io.BytesIO(data))
    fresh.replace(archive)


def busybox_image(
    archive: Path,
    name: str | Sequence[str],
    command: Sequence[str] = ("sh",),
    files: Mapping[str, Path | bytes] | None = None,
) -> None:
    """Write an image archive with the machine's busybox, which must be statically linked.

    Raises:
        LiveClusterError: busybox is not installed.
    """
    program = shutil.which("busybox")
    if program is None:
        raise LiveClusterError("there is no busybox: install busybox-static")
    listed = subprocess.run(  # noqa: S603 - its own arguments
        [program, "--list"], capture_output=True, text=True, check=True
    ).stdout.split()
    links = {f"bin/{applet}": "busybox" for applet in listed if applet != "busybox"}
    whole = {
        "bin/busybox": Path(program),
        "etc/passwd": _USERS,
        "etc/group": _GROUPS,
        **(files or {}),
    }
    names = [name] if isinstance(name, str) else name
    write_image(archive, names, whole, links=links, command=command)
