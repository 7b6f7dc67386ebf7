"""Reads the processor of an executable, and the paths of its loader and its libraries."""

import struct
from pathlib import Path
from typing import BinaryIO, Final

_MAGIC: Final = b"\x7fELF\x02\x01"  # 64 bits, little-endian
_HEADER: Final = struct.Struct("<32xQ16xH")
_SEGMENT: Final = struct.Struct("<I4xQQ8xQ16x")
_ENTRY: Final = struct.Struct("<qQ")
_PT_LOAD, _PT_DYNAMIC, _PT_INTERP = 1, 2, 3
_DT_STRTAB, _DT_RPATH, _DT_RUNPATH = 5, 15, 29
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
    except (OSError, OverflowError, ValueError, struct.error):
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
    table, count = _HEADER.unpack(read_at(0, _HEADER.size))
    segments = list(_SEGMENT.iter_unpack(read_at(table, count * _SEGMENT.size)))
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
