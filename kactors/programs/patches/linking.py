"""Redirects the calls that loaded libraries make to functions in C, on Linux.

A library calls another's function through a slot in its global offset table, so a new address in
that slot reaches only this library's calls. The structures are those of elf(5) and <link.h>.
"""

import ctypes
import mmap
import os
import struct
from collections.abc import Callable, Iterator
from ctypes import c_char_p, c_int, c_size_t, c_void_p
from functools import cache
from itertools import count, takewhile
from typing import Any, Final, NamedTuple

from kactors import platforms

_CODE_BYTES: Final = 0x10000  # the largest size of a page
_GATE_CODE: Final = {
    "x86_64": (
        "644c8b1c2500000000"  # mov r11, fs:0
        "4c3b1df0ff0000"  # cmp r11, [owner]
        "7506"  # jne over the next one
        "ff25f0ff0000"  # jmp [handler]
        "4c891df9ff0000"  # mov [passed], r11
        "ff25ebff0000"  # jmp [original]
    ),
    "aarch64": (
        "50d03bd5"  # mrs x16, tpidr_el0
        "f1ff0758"  # ldr x17, owner
        "1f0211eb"  # cmp x16, x17
        "f1ff0758"  # ldr x17, handler
        "80000054"  # b.eq to the last one
        "31000810"  # adr x17, passed
        "300200f9"  # str x16, [x17]
        "b1ff0758"  # ldr x17, original
        "20021fd6"  # br x17
    ),
}.get(platforms.processor())
IS_AVAILABLE: Final = platforms.IS_LINUX and _GATE_CODE is not None and struct.calcsize("P") == 8

_DT_STRTAB, _DT_SYMTAB, _DT_RELACOUNT = 5, 6, 0x6FFFFFF9
_DT_RELA, _DT_RELASZ, _DT_JMPREL, _DT_PLTRELSZ = 7, 8, 23, 2
_SLOT_KINDS: Final = {6, 7, 1025, 1026}  # GLOB_DAT and JUMP_SLOT of both processors
_RELOCATION: Final = struct.Struct("<QII8x")
_SYMBOL: Final = struct.Struct("<I2xH16x")

_libc: Final = ctypes.CDLL(None, use_errno=True)


class _Words(ctypes.Structure):
    _fields_ = tuple((name, c_size_t) for name in ("owner", "handler", "original", "passed"))


class Gate:
    """A function in C that calls ``handler`` in one thread, and ``original`` in all others.

    It is machine code, because a callback would wait for the GIL in a library's own thread, which
    never ends if the library's caller holds the GIL and waits for that thread.

    Attributes:
        words: its variables: ``owner`` is that one thread, and ``passed`` the last other caller.
    """

    def __init__(self, original: int, handler: Callable[..., int], arguments: int) -> None:
        kind = ctypes.CFUNCTYPE(c_size_t, *[c_size_t] * arguments, use_errno=True)
        self.original = kind(original)
        self._handler = kind(handler)
        memory = mmap.mmap(-1, 2 * _CODE_BYTES, mmap.MAP_PRIVATE)
        memory.write(bytes.fromhex(_GATE_CODE or ""))
        self.words = _Words.from_buffer(memory, _CODE_BYTES)
        self.words.handler, self.words.original = address_of(self._handler), original
        self.address = ctypes.addressof(self.words) - _CODE_BYTES
        _protect(self.address, mmap.PROT_READ | mmap.PROT_EXEC)
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(self))  # libraries outlive every module

    def put_into(self, slot: int) -> None:
        """Make a slot of a library lead to this function."""
        if (target := c_size_t.from_address(slot)).value != self.address:
            _protect(slot, mmap.PROT_READ | mmap.PROT_WRITE)
            target.value = self.address


def address_of(function: Any) -> int:
    """Return the address of a function of `ctypes`."""
    return ctypes.cast(function, c_void_p).value or 0


def _protect(address: int, rights: int) -> None:
    if _libc.mprotect(c_void_p(address - address % mmap.PAGESIZE), c_size_t(1), rights):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


@cache
def _probe() -> Gate:
    return Gate(address_of(_libc.getpid), int, 0)


def this_thread() -> int:
    """Return the number by which gates know the calling thread."""
    ctypes.CFUNCTYPE(c_int)(_probe().address)()
    return int(_probe().words.passed)


class _Link(ctypes.Structure):
    _fields_ = (("base", c_size_t), ("path", c_char_p), ("dynamic", c_size_t), ("next", c_size_t))


class Library(NamedTuple):
    """A loaded file, whose path is empty for the executable."""

    path: str
    base: int
    dynamic: int

    def slots(self) -> Iterator[tuple[bytes, int]]:
        """Yield the names of the symbols that it takes from other files, each with its slot."""
        entries = (tuple((c_size_t * 2).from_address(at)) for at in count(self.dynamic, 16))
        tags = {tag: value for tag, value in takewhile(lambda entry: entry[0], entries)}  # noqa: C416

        def table(tag: int) -> int:  # glibc has added the base, and musl has not
            return int(tags.get(tag, 0) + (self.base if tags.get(tag, 0) < self.base else 0))

        unnamed = tags.get(_DT_RELACOUNT, 0) * _RELOCATION.size  # most are, and they come first
        relocations = ctypes.string_at(table(_DT_RELA) + unnamed, tags.get(_DT_RELASZ, 0) - unnamed)
        relocations += ctypes.string_at(table(_DT_JMPREL), tags.get(_DT_PLTRELSZ, 0))
        symbols, names = table(_DT_SYMTAB), table(_DT_STRTAB)
        for offset, kind, number in _RELOCATION.iter_unpack(relocations):
            if kind in _SLOT_KINDS:
                symbol = ctypes.string_at(symbols + number * _SYMBOL.size, _SYMBOL.size)
                name, section = _SYMBOL.unpack(symbol)
                if not section:
                    yield ctypes.string_at(names + name), self.base + offset


def libraries() -> Iterator[Library]:
    """Yield all files that are loaded."""
    address = _libc._handle  # the loader's entry for the executable, which is the first
    while address:
        link = _Link.from_address(address)
        if link.dynamic:
            yield Library((link.path or b"").decode(errors="replace"), link.base, link.dynamic)
        address = link.next
