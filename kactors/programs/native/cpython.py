"""Reads the running frames of a stopped CPython from the memory of its process (ADR 56)."""

from __future__ import annotations

import os
import re
import struct
from collections.abc import Iterator
from functools import lru_cache
from pathlib import Path
from typing import Final, NamedTuple

from kactors.programs.native.elf import exported_address


class Layout(NamedTuple):
    """The offsets of the fields that lead from ``_PyRuntime`` to a line, in one version.

    They are the same on x86-64 and arm64. A test compares them with the headers of each version.
    """

    first_interpreter: int
    next_interpreter: int
    first_thread: int
    thread_number: int
    #: The pointers to follow from the state of a thread to its innermost frame.
    innermost_frame: tuple[int, ...]
    frame_code: int
    frame_caller: int
    frame_owner: int
    first_line: int
    first_traceable: int
    instructions: int
    ascii_characters: int
    other_characters: int


LAYOUTS: Final = {
    (3, 11): Layout(40, 0, 16, 160, (56, 8), 32, 48, 69, 72, 168, 184, 48, 72),
    (3, 12): Layout(40, 0, 72, 144, (56, 0), 0, 8, 70, 68, 176, 192, 40, 56),
    (3, 13): Layout(632, 7264, 7344, 160, (72,), 0, 8, 70, 68, 184, 200, 40, 56),
    (3, 14): Layout(808, 7272, 7344, 160, (72,), 0, 8, 74, 68, 192, 208, 40, 56),
    (3, 15): Layout(936, 7264, 7336, 184, (72,), 0, 8, 74, 68, 192, 208, 40, 56),
}
# The offsets that all these versions share.
_TYPE, _LENGTH, _STRING_STATE, _BYTES_CONTENT = 8, 16, 32, 32
_NEXT_THREAD, _THREAD_INTERPRETER = 8, 16
_FRAME_INSTRUCTION = 56
_CODE_FILE, _CODE_NAME, _CODE_LINES = 112, 120, 136
_FREE_THREADED = 16  # in `_Py_DebugOffsets`, with which the runtime begins from 3.13 on

#: Frames with a higher owner only mark where C has called Python, or the base of a thread (3.15).
_OWNED_BY_GENERATOR, _OWNED_BY_FRAME_OBJECT = 1, 2
_REFERENCE_TAG = 1  # in a frame's reference to its code, from 3.14 on
_IS_COMPACT, _IS_ASCII = 1 << 5, 1 << 6
_CHARACTER_FORMATS: Final = {1: "B", 2: "H", 4: "I"}
_LARGEST_OBJECT: Final = 1 << 26
_POINTER: Final = struct.Struct("<Q")
_INTEGER: Final = struct.Struct("<i")
_FIRST_MAPPING: Final = re.compile(r"^(\w+)-\w+ r..p 0+ \S+ \d+ +(/.*)$", re.MULTILINE)
_PYTHON_FILE: Final = re.compile(r"/(lib)?(python|pypy)(\d[^/]*)?$")
_ANY_CODE: Final = compile("", "", "exec")


class UnreadableError(Exception):
    """The frames of a Python cannot be read; the message says why."""


class Memory:
    """The memory of another process, as a context manager."""

    def __init__(self, pid: int) -> None:
        self._file = os.open(f"/proc/{pid}/mem", os.O_RDONLY)

    def __enter__(self) -> Memory:
        return self

    def __exit__(self, *_: object) -> None:
        os.close(self._file)

    def read(self, address: int, size: int) -> bytes:
        """Return the bytes at an address. Raises: `OSError`."""
        is_possible = 0 <= address < 1 << 62 and 0 <= size <= _LARGEST_OBJECT
        if not is_possible or len(data := os.pread(self._file, size, address)) < size:
            raise OSError(f"there are no {size} bytes at {address:#x}")
        return data

    def pointer(self, address: int) -> int:
        """Return the pointer or the size at an address."""
        return _pointer_in(self.read(address, _POINTER.size), 0)

    def linked_list(self, first: int, link: int, size: int = 0) -> Iterator[tuple[int, bytes]]:
        """Yield the address and at least ``size`` bytes of each element of a list."""
        seen = set()
        address = first
        while address:
            if address in seen:
                raise UnreadableError("its memory has an unknown layout")
            seen.add(address)
            element = self.read(address, max(size, link + _POINTER.size))
            yield address, element
            address = _pointer_in(element, link)


class RunningCode(NamedTuple):
    """A frame, whose line and name are read only if its file is of interest.

    Attributes:
        code: the fixed part of its code object.
        offset: that of its present instruction, in bytes.
    """

    file: str
    code: bytes
    offset: int


class CPython(NamedTuple):
    """The interpreter of a process: the addresses of ``_PyRuntime`` and ``PyCode_Type``."""

    layout: Layout
    runtime: int
    code_type: int

    @staticmethod
    def find(pid: int, memory: Memory) -> CPython | None:
        """Return the interpreter of a process; None if that is not Python.

        Raises:
            UnreadableError: it is a Python with an unknown layout.
        """
        executable = str(Path(f"/proc/{pid}/exe").readlink())
        mappings = _FIRST_MAPPING.findall(os.fsdecode(Path(f"/proc/{pid}/maps").read_bytes()))
        files = [
            (int(at, 16), f) for at, f in mappings if f == executable or _PYTHON_FILE.search(f)
        ]

        def address_of(name: str) -> int:
            return next(
                filter(None, (exported_address(memory.read, at, name) for at, _ in files)), 0
            )

        runtime = address_of("_PyRuntime")
        if not runtime and not any(_PYTHON_FILE.search(file) for _, file in files):
            return None
        version_at = runtime and address_of("Py_Version")  # new in 3.11
        version = divmod(memory.pointer(version_at) >> 16, 256) if version_at else (0, 0)
        if version not in LAYOUTS:
            raise UnreadableError(
                "it is not CPython {}.{} to {}.{}".format(*min(LAYOUTS), *max(LAYOUTS))
            )
        if version >= (3, 13) and memory.pointer(runtime + _FREE_THREADED):
            raise UnreadableError("it is a free-threaded build")
        return CPython(LAYOUTS[version], runtime, address_of("PyCode_Type"))

    def frames(self, memory: Memory, thread: int) -> Iterator[RunningCode]:
        """Yield the frames of a thread, which has its number on the host, from the innermost."""
        layout = self.layout
        # Only for this stop: later, other objects may have the same addresses.
        files: dict[int, str] = {}
        for innermost in self._innermost_frames(memory, thread):
            for _, frame in memory.linked_list(
                innermost, layout.frame_caller, layout.frame_owner + 1
            ):
                if (owner := frame[layout.frame_owner]) > _OWNED_BY_FRAME_OBJECT:
                    continue
                address = _pointer_in(frame, layout.frame_code) & ~_REFERENCE_TAG
                code = memory.read(address, layout.instructions)
                if _pointer_in(code, _TYPE) != self.code_type:
                    raise UnreadableError("its memory has an unknown layout")
                offset = _pointer_in(frame, _FRAME_INSTRUCTION) - address - layout.instructions
                (first_traceable,) = _INTEGER.unpack_from(code, layout.first_traceable)
                # Python itself hides a frame until it has been set up.
                if offset >= 2 * first_traceable or owner == _OWNED_BY_GENERATOR:
                    if (file_at := _pointer_in(code, _CODE_FILE)) not in files:
                        files[file_at] = self._string(memory, file_at)
                    yield RunningCode(files[file_at], code, offset)

    def line_of(self, memory: Memory, frame: RunningCode) -> int | None:
        """Return the line at which a frame is; None for an instruction that has none."""
        address = _pointer_in(frame.code, _CODE_LINES)
        table = memory.read(address + _BYTES_CONTENT, memory.pointer(address + _LENGTH))
        (first_line,) = _INTEGER.unpack_from(frame.code, self.layout.first_line)
        return _line_at(table, first_line, frame.offset)

    def function_of(self, memory: Memory, frame: RunningCode) -> str:
        """Return the name of a frame's function."""
        return self._string(memory, _pointer_in(frame.code, _CODE_NAME))

    def _innermost_frames(self, memory: Memory, thread: int) -> Iterator[int]:
        """Yield the thread's innermost frame in each interpreter, from the newest one."""
        layout = self.layout
        first = memory.pointer(self.runtime + layout.first_interpreter)
        for interpreter, _ in memory.linked_list(first, layout.next_interpreter):
            first_state = memory.pointer(interpreter + layout.first_thread)
            size = layout.thread_number + _POINTER.size
            for address, state in memory.linked_list(first_state, _NEXT_THREAD, size):
                if _pointer_in(state, _THREAD_INTERPRETER) != interpreter:
                    raise UnreadableError("its memory has an unknown layout")
                if _pointer_in(state, layout.thread_number) == thread:
                    frame = address
                    for offset in layout.innermost_frame:
                        frame = memory.pointer(frame + offset)
                    yield frame

    def _string(self, memory: Memory, address: int) -> str:
        header = memory.read(address, self.layout.ascii_characters)
        length, state = _pointer_in(header, _LENGTH), header[_STRING_STATE]
        if state & _IS_COMPACT and state & _IS_ASCII:
            return memory.read(address + len(header), length).decode("latin-1")
        begin = address + self.layout.other_characters
        if not state & _IS_COMPACT:  # an instance of a subclass
            begin = memory.pointer(begin)
        if (width := state >> 2 & 7) not in _CHARACTER_FORMATS:
            raise UnreadableError("its memory has an unknown layout")
        data = memory.read(begin, length * width)
        return "".join(map(chr, struct.unpack(f"<{length}{_CHARACTER_FORMATS[width]}", data)))


def _pointer_in(data: bytes, offset: int) -> int:
    pointer: int = _POINTER.unpack_from(data, offset)[0]
    return pointer


@lru_cache(maxsize=1024)
def _line_at(table: bytes, first_line: int, offset: int) -> int | None:
    """Look up an instruction; our own Python can, since the format is the same from 3.11 on."""
    ranges = _ANY_CODE.replace(co_linetable=table, co_firstlineno=first_line).co_lines()
    return next((line for begin, end, line in ranges if begin <= offset < end), None)
