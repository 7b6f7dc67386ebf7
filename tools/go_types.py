"""Reads the types of a Go program out of its executable.

Go keeps the description of every type that a program may reflect on, the tags of fields included.
Only 64-bit little-endian ELF files that are linked to fixed addresses are understood.

Source: ``src/internal/abi/type.go`` and ``src/runtime/symtab.go`` of Go.
"""

import struct
from collections.abc import Iterator
from functools import cached_property
from pathlib import Path
from typing import Final, NamedTuple

SLICE: Final = 23
POINTER: Final = 22
MAP: Final = 21
STRUCT: Final = 25
_ARRAY: Final = 17
_UNCOMMON, _EXTRA_STAR = 1, 2
_HAS_TAG, _EMBEDDED = 2, 8
#: The place of ``types`` among the words of the structure that describes a module.
_TYPES_WORD: Final = 37


class Field(NamedTuple):
    """One field of a struct."""

    name: str
    tag: str
    embedded: bool
    type: "Type"


class Type:
    """One type, at its address."""

    def __init__(self, program: "Program", address: int) -> None:
        self.program = program
        self.address = address
        self._flags = program.number(address + 20, "B")
        self.kind = program.number(address + 23, "B") & 31

    @property
    def name(self) -> str:
        """The name with that of its package: ``v1.PodSpec``."""
        texts = self.program.text(self.program.types + self.program.number(self.address + 40, "i"))
        return texts[0][1:] if self._flags & _EXTRA_STAR else texts[0]

    @property
    def elements(self) -> list["Type"]:
        """What a pointer, list or map is made of."""
        count = {POINTER: 1, SLICE: 1, _ARRAY: 1, MAP: 2}.get(self.kind, 0)
        return [self._at(48 + 8 * index) for index in range(count)]

    @property
    def package(self) -> str:
        """Of a named struct: the path of its package."""
        if not self._flags & _UNCOMMON:
            return ""
        offset = self.program.number(self.address + 80, "i")
        return self.program.text(self.program.types + offset)[0]

    @property
    def fields(self) -> Iterator[Field]:
        """Of a struct: its fields."""
        first, count = (self.program.number(self.address + 56 + 8 * word, "Q") for word in (0, 1))
        for address in range(first, first + 24 * count, 24):
            name, tag, flags = self.program.text(self.program.number(address, "Q"))
            field_type = Type(self.program, self.program.number(address + 8, "Q"))
            yield Field(name, tag, bool(flags & _EMBEDDED), field_type)

    def _at(self, offset: int) -> "Type":
        return Type(self.program, self.program.number(self.address + offset, "Q"))


class Program:
    """An executable."""

    def __init__(self, path: Path) -> None:
        self._data = path.read_bytes()
        self._sections = dict(self._read_sections())
        module = self._sections[".go.module"]
        self.types: int = struct.unpack_from("<Q", self._data, module[1] + 8 * _TYPES_WORD)[0]

    def _read_sections(self) -> Iterator[tuple[str, tuple[int, int, int]]]:
        """Yield each section's name, and its (address, place in the file, size)."""
        (table,) = struct.unpack_from("<Q", self._data, 40)
        size, count, names = struct.unpack_from("<HHH", self._data, 58)
        rows = [
            struct.unpack_from("<IIQQQQ", self._data, table + size * index)
            for index in range(count)
        ]
        for name, _, _, address, offset, length in rows:
            start = rows[names][4] + name
            yield (
                self._data[start : self._data.index(b"\0", start)].decode(),
                (
                    address,
                    offset,
                    length,
                ),
            )

    @cached_property
    def _mapped(self) -> list[tuple[int, int, int]]:
        return [section for section in self._sections.values() if section[0]]

    def _place(self, address: int) -> int:
        for start, offset, size in self._mapped:
            if start <= address < start + size:
                return address - start + offset
        raise ValueError(f"nothing of the file is at {address:#x}")

    def number(self, address: int, form: str) -> int:
        """Return a number of the ``struct`` module's form."""
        number: int = struct.unpack_from(f"<{form}", self._data, self._place(address))[0]
        return number

    def text(self, address: int) -> tuple[str, str, int]:
        """Return a name, its tag and its flags."""
        offset = self._place(address)
        flags = self._data[offset]
        name, offset = self._counted(offset + 1)
        tag = self._counted(offset)[0] if flags & _HAS_TAG else ""
        return name, tag, flags

    def _counted(self, offset: int) -> tuple[str, int]:
        length = shift = 0
        while True:
            byte = self._data[offset]
            offset += 1
            length |= (byte & 127) << shift
            shift += 7
            if byte < 128:
                return self._data[offset : offset + length].decode(), offset + length

    def structs(self) -> Iterator[Type]:
        """Yield every struct that can be reached by reflection, each once."""
        waiting = [Type(self, address) for address in self._first()]
        seen = set()
        while waiting:
            go_type = waiting.pop()
            if go_type.address in seen:
                continue
            seen.add(go_type.address)
            waiting += go_type.elements
            if go_type.kind == STRUCT:
                waiting += [field.type for field in go_type.fields]
                yield go_type

    def _first(self) -> Iterator[int]:
        """Yield the addresses of types from which all others can be reached."""
        if ".typelink" in self._sections:
            _, section_offset, size = self._sections[".typelink"]
            offsets = struct.unpack_from(f"<{size // 4}i", self._data, section_offset)
            yield from (self.types + offset for offset in offsets)
            return
        # From Go 1.27 on there is no list: what looks like a struct is one.
        start, section_offset, size = self._sections[".go.type"]
        for offset in range(0, size - 80, 8):
            if self._data[section_offset + offset + 23] & 31 != STRUCT:
                continue
            first, count, room = struct.unpack_from(
                "<QQQ", self._data, section_offset + offset + 56
            )
            if start <= first < start + size and 0 < count == room < 500:
                yield start + offset
