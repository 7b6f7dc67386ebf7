"""Redirects the calls that loaded libraries make to functions in C, on Linux.

A library calls another's function through a slot in its global offset table, so a new address in
that slot reaches only this library's calls. The structures are those of elf(5) and <link.h>.
"""

import ctypes
import mmap
import os
import struct
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from ctypes import c_char_p, c_int, c_size_t, c_void_p
from functools import cache
from itertools import count, takewhile
from typing import Final, NamedTuple

from kactors.system import platforms

_CODE_BYTES: Final = 0x10000  # the largest size of a page
_GATE_CODE: Final = {
    "x86_64": (
        "644c8b1c2500000000"  # mov r11, fs:0
        "4c3b1df0ff0000"  # cmp r11, [owner]
        "740d"  # je own
        "4c891dffff0000"  # mov [passed], r11
        "ff25f1ff0000"  # on: jmp [original]
        "575652514150415150"  # own: push rdi, rsi, rdx, rcx, r8, r9, rax
        "ff15daff0000"  # call [handler]
        "5841594158595a5e5f"  # pop them
        "31c0"  # xor eax, eax
        "488705e0ff0000"  # xchg [answer], rax
        "4885c0"  # test rax, rax
        "74d4"  # jz on
        "4883e802"  # sub rax, 2
        "c3"  # ret
    ),
    "aarch64": (
        "50d03bd5"  # mrs x16, tpidr_el0
        "f1ff0758"  # ldr x17, owner
        "1f0211eb"  # cmp x16, x17
        "a0000054"  # b.eq own
        "51000810"  # adr x17, passed
        "300200f9"  # str x16, [x17]
        "d1ff0758"  # on: ldr x17, original
        "20021fd6"  # br x17
        "fd7bbca9e00701a9e20f02a9e41703a9"  # own: push x29, x30, and x0 to x5
        "d1fe0758"  # ldr x17, handler
        "20023fd6"  # blr x17
        "e00741a9e20f42a9e41743a9fd7bc4a8"  # pop them
        "d1fe0710"  # adr x17, answer
        "300240f9"  # ldr x16, [x17]
        "50feffb4"  # cbz x16, on
        "3f0200f9"  # str xzr, [x17]
        "000a00d1"  # sub x0, x16, 2
        "c0035fd6"  # ret
    ),
}.get(platforms.processor())
IS_AVAILABLE: Final = platforms.IS_LINUX and _GATE_CODE is not None and struct.calcsize("P") == 8

_DT_STRTAB, _DT_SYMTAB, _DT_RELACOUNT = 5, 6, 0x6FFFFFF9
_DT_RELA, _DT_RELASZ, _DT_JMPREL, _DT_PLTRELSZ = 7, 8, 23, 2
_SLOT_KINDS: Final = {6, 7, 1025, 1026}  # GLOB_DAT and JUMP_SLOT of both processors
_RELOCATION: Final = struct.Struct("<QII8x")
_SYMBOL: Final = struct.Struct("<I2xH16x")

_libc: Final = ctypes.CDLL(None, use_errno=True)
_Handler: Final = ctypes.CFUNCTYPE(None, *[c_size_t] * 6, use_errno=True)
_open: Final = ctypes.CFUNCTYPE(c_void_p, c_char_p, c_int)(("dlopen", _libc))
_close: Final = ctypes.CFUNCTYPE(c_int, c_void_p)(("dlclose", _libc))
_look_up: Final = ctypes.CFUNCTYPE(c_void_p, c_void_p, c_char_p)(("dlsym", _libc))


class _Words(ctypes.Structure):
    _fields_ = tuple(
        (one, c_size_t) for one in ("owner", "handler", "original", "passed", "answer")
    )


class Gate:
    """A function in C that leads to ``original``, but in one thread asks ``handler`` first.

    It is machine code, because a callback would wait for the GIL in a library's own thread, which
    never ends if the library's caller holds the GIL and waits for that thread. Also, the result of
    a callback is undefined if it raises, as any does after Ctrl-C.

    Args:
        handler: gets six arguments, and returns a result other than -2, or None for the original's.

    Attributes:
        words: its variables: ``owner`` is that one thread, and ``passed`` the last other caller.
    """

    def __init__(self, original: int, handler: Callable[..., int | None]) -> None:
        self._handler, self._callback = handler, _Handler(self._ask)
        memory = mmap.mmap(-1, 2 * _CODE_BYTES, mmap.MAP_PRIVATE)
        memory.write(bytes.fromhex(_GATE_CODE or ""))
        self.words = _Words.from_buffer(memory, _CODE_BYTES)
        self.words.handler = ctypes.cast(self._callback, c_void_p).value
        self.words.original = original
        self.address = ctypes.addressof(self.words) - _CODE_BYTES
        _protect(self.address, mmap.PROT_READ | mmap.PROT_EXEC)
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(self))  # libraries outlive every module

    def _ask(self, *arguments: int) -> None:
        if (result := self._handler(*arguments)) is not None:
            self.words.answer = result + 2  # 0 stands for none

    def is_in(self, slot: int) -> bool:
        """Return whether a slot of a library leads to this function."""
        return c_size_t.from_address(slot).value == self.address

    def put_into(self, slot: int) -> None:
        """Make a slot of a library lead to this function."""
        _protect(slot, mmap.PROT_READ | mmap.PROT_WRITE)
        c_size_t.from_address(slot).value = self.address


def address_of(name: bytes, handle: int = _libc._handle) -> int:
    """Return what ``dlsym`` finds in a library; by default, in those of the executable."""
    return _look_up(handle, name) or 0


def _protect(address: int, rights: int) -> None:
    if _libc.mprotect(c_void_p(address - address % mmap.PAGESIZE), c_size_t(1), rights):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


@cache
def _probe() -> Gate:
    return Gate(address_of(b"getpid"), int)


def this_thread() -> int:
    """Return the number by which gates know the calling thread."""
    ctypes.CFUNCTYPE(c_int)(_probe().address)()
    return int(_probe().words.passed)


class _Link(ctypes.Structure):
    _fields_ = (("base", c_size_t), ("path", c_char_p), ("dynamic", c_size_t), ("next", c_size_t))


class Library(NamedTuple):
    """A loaded file, whose path is empty for the executable."""

    path: bytes
    base: int
    dynamic: int

    @contextmanager
    def held(self) -> Iterator[bool]:
        """Wait until it is fully loaded, and keep it so; yield False if it is gone."""
        handle = _open(self.path or None, os.RTLD_LAZY | os.RTLD_NOLOAD)
        try:
            yield bool(handle) and _Link.from_address(handle).dynamic == self.dynamic != 0
        finally:
            if handle:
                _close(handle)

    def slots(self) -> Iterator[tuple[str, int]]:
        """Yield the names of the symbols that it takes from other files, each with its slot."""
        entries = (tuple((c_size_t * 2).from_address(at)) for at in count(self.dynamic, 16))
        in_use = takewhile(lambda entry: entry[0], entries)
        tags = {tag: value for tag, value in in_use}  # noqa: C416 - mypy cannot see the pairs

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
                    yield os.fsdecode(ctypes.string_at(names + name)), self.base + offset


def libraries() -> list[Library]:
    """Return all files that are loaded, or that another thread is loading."""
    loaded, address = [], _libc._handle  # the loader's entry for the executable is the first
    while address:
        link = _Link.from_buffer_copy(_Link.from_address(address))
        loaded.append(Library(link.path or b"", link.base, link.dynamic))
        address = link.next
    return loaded
