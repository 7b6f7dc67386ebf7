"""Unpacks the layers of an image into one folder, which no path and no link can leave.

`tarfile.TarFile.extractall` does not fit: it knows no deletions, and its filters refuse absolute
links, which every image has and which are relative to the image's root.

Source: https://github.com/opencontainers/image-spec/blob/main/layer.md.
"""

import hashlib
import os
import posixpath
import shutil
import stat
import struct
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, Final, cast

from kactors.images.errors import ImageError
from kactors.images.paths import inside
from kactors.system.decompression import MAGIC_BYTES, DamagedData, decompressed

_DELETED: Final = ".wh."
_OPAQUE: Final = ".wh..wh..opq"
_CHUNK: Final = 1 << 20
#: Containers have these user and group numbers; the kernel shows any other as the last but one.
_NUMBERS: Final = range(65_536)
_NOBODY: Final = 65_534
_CAPABILITIES: Final = "SCHILY.xattr.security.capability"
#: ``struct vfs_cap_data``: flags, and the low and high half of the permitted capabilities.
_CAPABILITY_DATA: Final = struct.Struct("<II4xI4x")
_EFFECTIVE: Final = 1
_REVISION_2: Final = 0x0200_0000
#: Like containerd, times that Linux cannot store become 0.
_TIMES: Final = range(2**63 // 10**9)


@contextmanager
def uncompressed(file: IO[bytes]) -> Iterator[IO[bytes]]:
    """Yield the bytes of a file that may be compressed; the file itself if it is not.

    Raises:
        ImageError: the compressed data is damaged.
    """
    head = file.read(MAGIC_BYTES)
    file.seek(0)
    try:
        with decompressed(file, head) as content:
            yield content
    except DamagedData as problem:
        raise ImageError(f"compressed data is damaged ({problem})") from problem


class _Hashed:
    """A stream that computes the digest of what is read from it."""

    def __init__(self, stream: IO[bytes], algorithm: str) -> None:
        self._stream = stream
        self.hash = hashlib.new(algorithm)

    def read(self, size: int) -> bytes:
        data = self._stream.read(size)
        self.hash.update(data)
        return data


class Unpacker:
    """Applies layers to a folder, from the lowest.

    Owners are set only if this process may do so; all files are its own otherwise.
    """

    def __init__(self, root: Path) -> None:
        self._root = root
        self._sets_owners = os.geteuid() == 0
        # Folders get modes and times last: a mode may forbid writing, and writing changes times.
        self._folders: dict[Path, tarfile.TarInfo] = {}
        self._written: set[Path] = set()  # by the present layer, with their parents
        self._parents: dict[str, Path] = {}  # resolved, until something is deleted
        self._capabilities: dict[Path, int] = {}

    def apply(self, file: IO[bytes], digest: str) -> None:
        """Apply one layer, whose uncompressed bytes must have a digest.

        Raises: `ImageError`, `OSError`, `tarfile.TarError`.
        """
        algorithm, _, digits = digest.partition(":")
        self._written.clear()
        with uncompressed(file) as stream:
            hashed = _Hashed(stream, algorithm)
            if digits != hashed.hash.hexdigest():  # a layer may have no bytes at all
                with tarfile.open(fileobj=cast("IO[bytes]", hashed), mode="r|") as layer:
                    for member in layer:
                        self._apply_member(layer, member)
            while hashed.read(_CHUNK):
                pass
        if hashed.hash.hexdigest() != digits:
            raise ImageError(f"the layer {digest[:19]} does not have that digest")

    def finish(self) -> None:
        """Give all folders their owners, modes and times."""
        plain = tarfile.TarInfo()
        plain.mode = 0o755
        for folder, _, _ in os.walk(self._root, topdown=False):
            self._set_metadata(Path(folder), self._folders.get(Path(folder), plain))

    def file_capabilities(self) -> dict[str, int]:
        """Return the masks of the capabilities without which Linux refuses to execute files.

        They are not set on the files: Linux would give such programs random addresses.
        """
        return {
            f"/{path.relative_to(self._root)}": mask
            for path, mask in self._capabilities.items()
            if mask and os.path.lexists(path)
        }

    def _apply_member(self, layer: tarfile.TarFile, member: tarfile.TarInfo) -> None:
        folder, name = posixpath.split(posixpath.normpath(f"/{member.name.lstrip('/')}"))
        if not name:
            if member.isdir():
                self._folders[self._root] = member
            return
        if f"/{_DELETED}" in folder:  # the bookkeeping of AUFS
            return
        try:
            parent = self._parent(folder)
        except FileExistsError, NotADirectoryError:
            if name.startswith(_DELETED):  # a file has replaced the folder with all that was in it
                return
            raise
        if name == _OPAQUE:
            self._delete_lower(parent)
        elif name.startswith(_DELETED):
            deleted = name.removeprefix(_DELETED)
            if deleted not in {"", ".", ".."} and parent / deleted not in self._written:
                self._delete_path(parent / deleted)
        else:
            self._create_entry(layer, member, parent / name)

    def _parent(self, folder: str) -> Path:
        """Return the real path of a folder in the image, which is created if it is missing."""
        if folder not in self._parents:
            real = inside(self._root, folder)
            real.mkdir(parents=True, exist_ok=True)
            self._parents[folder] = real
        real = self._parents[folder]
        if real not in self._written:
            self._written.update((real, *real.parents))
        return real

    def _create_entry(self, layer: tarfile.TarFile, member: tarfile.TarInfo, path: Path) -> None:
        self._written.add(path)
        self._capabilities.pop(path, None)
        if member.isdir():
            if not _is_folder(path):
                self._delete_path(path)
                path.mkdir()
            self._folders[path] = member
            return
        if member.islnk():
            folder, name = posixpath.split(posixpath.normpath(f"/{member.linkname.lstrip('/')}"))
            original = inside(self._root, folder) / name
            if original != path:
                self._delete_path(path)
                os.link(original, path, follow_symlinks=False)
            return
        self._delete_path(path)
        if member.issym():
            path.symlink_to(member.linkname)
            self._parents.clear()
        elif member.isfifo():
            os.mkfifo(path)
        elif member.isreg() and (content := layer.extractfile(member)):
            with path.open("xb") as file:
                shutil.copyfileobj(content, file, _CHUNK)
            if _CAPABILITIES in member.pax_headers:
                self._capabilities[path] = _required_capabilities(member.pax_headers[_CAPABILITIES])
        else:  # a device: containers get a /dev of their own
            return
        self._set_metadata(path, member)

    def _set_metadata(self, path: Path, member: tarfile.TarInfo) -> None:
        """Set the owner, then the mode, from which a change of owner removes bits, and the time."""
        if self._sets_owners:
            user, group = (n if n in _NUMBERS else _NOBODY for n in (member.uid, member.gid))
            with suppress(OSError):  # root in a user namespace may have no other numbers
                os.chown(path, user, group, follow_symlinks=False)
        if not member.issym():
            path.chmod(member.mode & 0o7777)
        modified = int(member.mtime) if int(member.mtime) in _TIMES else 0
        os.utime(path, (modified, modified), follow_symlinks=False)

    def _delete_path(self, path: Path) -> None:
        if not os.path.lexists(path):
            return
        self._parents.clear()
        if _is_folder(path):
            for folder, _, _ in os.walk(path):
                self._folders.pop(Path(folder), None)
            shutil.rmtree(path)
        else:
            path.unlink()

    def _delete_lower(self, folder: Path) -> None:
        """Delete what lower layers have put into a folder."""
        for path in list(folder.iterdir()):
            if path not in self._written:
                self._delete_path(path)
            elif _is_folder(path):
                self._delete_lower(path)


def capability_headers(mask: int) -> dict[str, str]:
    """Return the headers for a file in a layer that requires these capabilities."""
    data = _CAPABILITY_DATA.pack(_REVISION_2 | _EFFECTIVE, mask & 0xFFFF_FFFF, mask >> 32)
    return {_CAPABILITIES: data.decode(errors="surrogateescape")}


def _required_capabilities(attribute: str) -> int:
    """Return the mask of a ``security.capability`` attribute, if it has the effective flag."""
    data = attribute.encode(errors="surrogateescape").ljust(_CAPABILITY_DATA.size, b"\0")
    flags, low, high = _CAPABILITY_DATA.unpack_from(data)
    return int(high << 32 | low) if flags & _EFFECTIVE else 0


def _is_folder(path: Path) -> bool:
    """Return whether a path is a folder, and not a link to one."""
    try:
        return stat.S_ISDIR(path.lstat().st_mode)
    except FileNotFoundError:
        return False
