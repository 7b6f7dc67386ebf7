"""Reads the processor of an executable, the paths of its loader and libraries, and its symbols."""

import struct
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import BinaryIO, Final

_MAGIC: Final = b"\x7fELF\x02\x01"  # 64 bits, little-endian
_HEADER: Final = struct.Struct("<32xQ16xH")
_SEGMENT: Final = struct.Struct("<I4xQQ8xQ16x")
_ENTRY: Final = struct.Struct("<qQ")
_SYMBOL: Final = struct.Struct("<I4xQ8x")
_HASH_TABLE: Final = struct.Struct("<III4x")
_PT_LOAD, _PT_DYNAMIC, _PT_INTERP = 1, 2, 3
_DT_STRTAB, _DT_RPATH, _DT_RUNPATH = 5, 15, 29
_DT_SYMTAB, _DT_GNU_HASH = 6, 0x6FFFFEF5
_MOST_BYTES: Final = 16_384
_ARCHITECTURES: Final = {62: "amd64", 183: "arm64"}  # by e_machine


def architecture_of(file: Path) -> str:
    """Return "amd64" or "arm64" for an executable of these processors; empty for other files."""
    try:
        with file.open("rb") as stream:
            header = stream.read(20)
    except OSError:
        return ""
    machine = int.from_bytes(header[18:], "little")
    return _ARCHITECTURES.get(machine, "") if header.startswith(_MAGIC) else ""


def loader_paths(file: Path) -> list[str]:
    """Return the loader of an executable and the folders of its RUNPATH; none for other files."""
    try:
        with file.open("rb") as stream:
            return _named_paths(stream)
    except OSError, OverflowError, ValueError, struct.error:
        return []


def _named_paths(stream: BinaryIO) -> list[str]:
    """Return the paths that an ELF file names: its interpreter and library folders."""

    def read_at(offset: int, size: int) -> bytes:
        stream.seek(offset)
        return stream.read(min(size, _MOST_BYTES))

    def text_at(offset: int) -> str:
        return read_at(offset, _MOST_BYTES).partition(b"\0")[0].decode(errors="surrogateescape")

    if read_at(0, len(_MAGIC)) != _MAGIC:
        return []
    table, number = _HEADER.unpack(read_at(0, _HEADER.size))
    segments = list(_SEGMENT.iter_unpack(read_at(table, number * _SEGMENT.size)))
    paths: list[str] = []
    entries: dict[int, int] = {}
    for kind, offset, _, size in segments:
        if kind == _PT_INTERP:
            paths.append(text_at(offset))
        elif kind == _PT_DYNAMIC:
            entries = dict(_ENTRY.iter_unpack(read_at(offset, size)))
    strings = entries.get(_DT_STRTAB, -1)
    search = entries.get(_DT_RUNPATH, entries.get(_DT_RPATH))
    for kind, offset, address, size in segments:
        if kind == _PT_LOAD and address <= strings < address + size and search is not None:
            paths += text_at(offset + strings - address + search).split(":")
    return paths


def exported_address(read: Callable[[int, int], bytes], base: int, name: str) -> int:
    """Return the address of a symbol that a loaded file exports; 0 if it does not.

    Args:
        read: returns a number of bytes at an address of the process.
        base: the address at which the file begins.
        name: the name of the symbol.
    """
    if read(base, len(_MAGIC)) != _MAGIC:
        return 0
    table, number = _HEADER.unpack(read(base, _HEADER.size))
    segments = list(_SEGMENT.iter_unpack(read(base + table, number * _SEGMENT.size)))
    shift = base - min(address for kind, _, address, _ in segments if kind == _PT_LOAD)
    entries: dict[int, int] = {}
    for kind, _, address, size in segments:
        if kind == _PT_DYNAMIC:
            entries = dict(_ENTRY.iter_unpack(read(shift + address, size)))
    if _DT_GNU_HASH not in entries:
        return 0
    # The loader of glibc has shifted these addresses already, and that of musl has not.
    hashes, symbols, strings = (
        entries[tag] + (shift if entries[tag] < base else 0)
        for tag in (_DT_GNU_HASH, _DT_SYMTAB, _DT_STRTAB)
    )
    wanted = name.encode()
    for index in _symbols_with_hash_of(wanted, read, hashes):
        name_at, address = _SYMBOL.unpack(read(symbols + index * _SYMBOL.size, _SYMBOL.size))
        if read(strings + name_at, len(wanted) + 1) == wanted + b"\0":
            return int(shift + address)
    return 0


def _symbols_with_hash_of(
    name: bytes, read: Callable[[int, int], bytes], table: int
) -> Iterator[int]:
    """Yield the indices of the symbols that a table of the type DT_GNU_HASH has for a name."""

    def word_at(address: int) -> int:
        return int.from_bytes(read(address, 4), "little")

    wanted = 5381
    for byte in name:
        wanted = (wanted * 33 + byte) & 0xFFFF_FFFF
    bucket_count, first_index, filter_words = _HASH_TABLE.unpack(read(table, _HASH_TABLE.size))
    buckets = table + _HASH_TABLE.size + 8 * filter_words
    index = word_at(buckets + 4 * (wanted % bucket_count)) if bucket_count else 0
    while index:
        symbol_hash = word_at(buckets + 4 * (bucket_count + index - first_index))
        if symbol_hash | 1 == wanted | 1:
            yield index
        index = 0 if symbol_hash & 1 else index + 1  # the lowest bit marks the last of a bucket
