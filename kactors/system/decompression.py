"""Opens users' files that are compressed with gzip, bzip2, xz or zstd."""

from collections.abc import Callable, Iterator
from compression import bz2, gzip, lzma, zlib, zstd
from contextlib import contextmanager
from functools import partial
from typing import IO, Any, Final

#: The number of bytes by which `decompressed` recognizes a format.
MAGIC_BYTES: Final = 6

#: By default zstd refuses windows above 128 MiB, which ``zstd --long`` uses for large files.
_WINDOW: Final = zstd.DecompressionParameter.window_log_max
_open_zstd: Final = partial(zstd.open, options={_WINDOW: _WINDOW.bounds()[1]})
_OPENERS: Final[dict[bytes, Callable[[Any], Any]]] = {
    b"\x1f\x8b": gzip.open,
    b"BZh": bz2.open,
    b"\xfd7zXZ\0": lzma.open,
    b"\x28\xb5\x2f\xfd": _open_zstd,
    b"\x50\x2a\x4d\x18": _open_zstd,  # a skippable frame, with which pzstd begins
}


class DamagedData(ValueError):
    """Compressed data is damaged or cut off. The caller adds the file's name and a remedy."""


@contextmanager
def decompressed(stream: IO[bytes], head: bytes) -> Iterator[IO[bytes]]:
    """Yield the content of a stream, or the stream itself if it is not compressed.

    The content is unpacked as it is read, so that a small file cannot fill the memory by itself.

    Args:
        head: at least the first `MAGIC_BYTES` of the stream, which must still be at its start.

    Raises:
        DamagedData: reading in the context has met damaged data.
    """
    opener = next((opener for magic, opener in _OPENERS.items() if head.startswith(magic)), None)
    if opener is None:
        yield stream
        return
    try:
        with opener(stream) as content:
            yield content
    except (EOFError, OSError, lzma.LZMAError, zlib.error, zstd.ZstdError) as problem:
        # gzip and bzip2 report damage as an OSError, but only the system's errors have a number.
        if isinstance(problem, OSError) and problem.errno is not None:
            raise
        raise DamagedData(str(problem)) from problem
