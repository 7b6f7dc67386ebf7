"""Opens the files of traces as streams, however they are compressed or archived."""

import io
import sys
import tarfile
import zipfile
from collections.abc import Iterator
from compression import lzma, zlib, zstd
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import IO, Any, Final, cast

from kactors.bench.traces.events import TraceError
from kactors.system.decoding import NotText
from kactors.system.decompression import DamagedData, decompressed

#: The number of bytes by which a file is recognized.
HEAD_BYTES: Final = 65536
#: A zip archive unpacks its members itself, and passes on the errors of the compressors.
_DAMAGED: Final = (
    DamagedData,
    EOFError,
    lzma.LZMAError,
    tarfile.TarError,
    zipfile.BadZipFile,
    zlib.error,
    zstd.ZstdError,
)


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
            content = stack.enter_context(decompressed(cast("IO[bytes]", source), source.head))
            source = Source(content)
            if source.head[257:262] != b"ustar":
                yield source
                return
            archive = stack.enter_context(tarfile.open(fileobj=source, mode="r|"))
            members = (member for member in archive if member.isfile() and _is_data(member.name))
            first = next(members, None)
            several = f"{file}: this archive has several files: unpack it first"
            try:
                yield Source(io.BytesIO() if first is None else archive.extractfile(first))
            except TraceError, NotText:  # the first file may be a README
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
    except NotText as problem:
        raise TraceError(f"{file}:{problem.line}: {problem}") from None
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
