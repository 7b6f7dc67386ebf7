"""Opens the files of traces as streams, however they are compressed and encoded."""

import bz2
import codecs
import gzip
import io
import lzma
import sys
import tarfile
import zipfile
import zlib
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, Final

import zstandard

from kactors.bench.traces.events import TraceError

#: The number of bytes by which a file is recognized.
HEAD_BYTES: Final = 65536
_DAMAGED: Final = (
    EOFError,
    lzma.LZMAError,
    tarfile.TarError,
    zipfile.BadZipFile,
    zlib.error,
    zstandard.ZstdError,
)
#: zstd is unpacked in pieces of this size, each of which may grow 30,000 times.
_PACKED_BYTES: Final = 1024


class _ZstdFile(io.RawIOBase):
    """Unpacks zstd. The library's own reader takes a file that is cut off for a shorter one."""

    def __init__(self, packed: io.RawIOBase) -> None:
        self._packed = packed
        self._frame = zstandard.ZstdDecompressor().decompressobj()
        self._unread = io.BytesIO()

    def readinto(self, buffer: Any) -> int:
        while not (count := self._unread.readinto(buffer)):
            data = self._frame.unused_data or self._packed.read(_PACKED_BYTES)
            if not data:
                if self._frame.eof:
                    break
                raise EOFError
            if self._frame.eof:
                self._frame = zstandard.ZstdDecompressor().decompressobj()
            self._unread = io.BytesIO(self._frame.decompress(data))
        return count


_UNPACKERS: Final[dict[bytes, Any]] = {
    b"\x1f\x8b": gzip.open,
    b"BZh": bz2.open,
    b"\xfd7zXZ": lzma.open,
    b"\x28\xb5\x2f\xfd": _ZstdFile,
    b"\x50\x2a\x4d\x18": _ZstdFile,  # a skippable frame, with which pzstd begins
}


class Source(io.RawIOBase):
    """A stream whose beginning can be looked at before it is read, even if it is a pipe.

    Attributes:
        head: its first `HEAD_BYTES` bytes.
    """

    def __init__(self, stream: Any) -> None:
        self._stream = stream
        self.head = b""
        while len(self.head) < HEAD_BYTES and (more := stream.read(HEAD_BYTES - len(self.head))):
            self.head += more
        self._unread = io.BytesIO(self.head)

    def readable(self) -> bool:
        """Return True."""
        return True

    def readinto(self, buffer: Any) -> int:
        """Fill a buffer with the next bytes, and return their number."""
        data = self._unread.read(len(buffer)) or self._stream.read(len(buffer))
        buffer[: len(data)] = data
        return len(data)

    @property
    def encoding(self) -> str:
        """The encoding of text: UTF-8, UTF-16 as PowerShell writes it, or that of Windows."""
        head = self.head
        if head.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
            return "utf-16"
        if head[:4].count(0) == 2:
            return "utf-16-le" if head[0] else "utf-16-be"
        try:
            codecs.getincrementaldecoder("utf-8")().decode(head)
        except UnicodeDecodeError:
            return "cp1252"
        return "utf-8-sig"

    def text(self) -> io.TextIOWrapper:
        """Return the stream as text, in which every kind of line end is a newline."""
        return io.TextIOWrapper(io.BufferedReader(self), self.encoding, errors="replace")


@contextmanager
def open_source(file: Path) -> Iterator[Source]:
    """Yield the unpacked content of a file; ``-`` is standard input.

    Raises:
        TraceError: the file cannot be read, also later in the context.
    """
    try:
        with ExitStack() as stack:
            stream = sys.stdin.buffer if str(file) == "-" else stack.enter_context(file.open("rb"))
            source = Source(stream)
            if source.head.startswith(b"PK\x03\x04"):
                whole = stream if stream.seekable() else io.BytesIO(source.readall())
                source = Source(_zip_member(stack.enter_context(zipfile.ZipFile(whole)), file))
            for magic, unpack in _UNPACKERS.items():
                if source.head.startswith(magic):
                    source = Source(stack.enter_context(unpack(source)))
            if source.head[257:262] != b"ustar":
                yield source
                return
            archive = stack.enter_context(tarfile.open(fileobj=source, mode="r|"))
            members = (member for member in archive if member.isfile() and _is_data(member.name))
            first = next(members, None)
            several = f"{file}: this archive has several files: unpack it first"
            try:
                yield Source(io.BytesIO() if first is None else archive.extractfile(first))
            except TraceError:  # the first file may be a README
                if not any(members):
                    raise
                raise TraceError(several) from None
            if any(members):
                raise TraceError(several)
            source.readall()  # the checksum comes after the padding
    except _DAMAGED as problem:
        raise TraceError(
            f"{file}: the compressed file is damaged or cut off: download or compress it again"
        ) from problem
    except OSError as problem:
        raise TraceError(f"{file}: {problem.strerror or problem}") from problem


def _is_data(name: str) -> bool:
    """Return whether a file in an archive is more than the attributes that macOS adds."""
    return not name.endswith("/") and not Path(name).name.startswith(".")


def _zip_member(archive: zipfile.ZipFile, file: Path) -> Any:
    names = [name for name in archive.namelist() if _is_data(name)]
    if "[Content_Types].xml" in names or "mimetype" in names:
        raise TraceError(f"{file}: this is a workbook: save its sheet as CSV")
    if len(names) != 1:
        raise TraceError(f"{file}: this archive has {len(names)} files: unpack it first")
    try:
        return archive.open(names[0])
    except (RuntimeError, NotImplementedError) as problem:  # a password, or another compression
        raise TraceError(f"{file}: this archive cannot be read: unpack it first") from problem
