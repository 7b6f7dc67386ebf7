"""Compressed files are recognized by their first bytes, and damage is never taken for an end."""

import errno
import io
from compression import bz2, gzip, lzma, zstd

import pytest

from kactors.system.decompression import MAGIC_BYTES, DamagedData, decompressed

DATA = b"name,cpu\n" + b"".join(b"%d,2\n" % number for number in range(500))
COMPRESSORS = pytest.mark.parametrize("module", [gzip, bz2, lzma, zstd], ids=lambda m: m.__name__)


def read(data):
    with decompressed(io.BytesIO(data), data[:MAGIC_BYTES]) as content:
        return content.read()


def test_a_plain_file_is_read_as_it_is():
    assert read(DATA) == DATA


@COMPRESSORS
def test_joined_files_are_read_to_the_end(module):
    assert read(module.compress(DATA) + module.compress(b"end")) == DATA + b"end"


@COMPRESSORS
def test_a_file_that_is_cut_off_or_damaged_is_refused(module):
    data = module.compress(DATA)

    for broken in (data[:-9], data[:MAGIC_BYTES] + b"\xff" * 100):
        with pytest.raises(DamagedData):
            read(broken)


def test_zstd_may_have_the_largest_window():
    options = {zstd.CompressionParameter.window_log: 20}
    compressor = zstd.ZstdCompressor(options=options)
    data = bytearray(compressor.compress(DATA) + compressor.flush())
    data[5] = (31 - 10) << 3  # the header now asks for 2**31 bytes, as with `zstd --long=31`

    assert read(bytes(data)) == DATA


def test_an_error_of_the_system_is_not_taken_for_damage():
    data = gzip.compress(DATA)

    with pytest.raises(OSError, match="full"), decompressed(io.BytesIO(data), data):
        raise OSError(errno.ENOSPC, "full")
