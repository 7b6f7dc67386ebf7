"""A plugin of pytest that fails the test or the fixture that leaves something open.

Python warns of an unclosed object only when it collects it, which may be many tests later. A full
collection after each test would take hours, so only young garbage is collected. Sockets and files
of any age are found by their descriptors. Other objects, such as a coroutine or a temporary
directory, can still warn in a later test if they have survived a collection.
"""

import gc
import io
import os
import stat
import sys
import threading  # noqa: TID251 - live tests start threads
import time  # noqa: TID251 - those threads run in real time
from contextlib import suppress

import pytest

THREAD_SECONDS = 20

_of_shared_fixtures = set()
_kept_alive = []


def _of_keepers():
    """Return the sockets to keepers of executables, which stay open from first use until exit."""
    module = sys.modules.get("kactors.programs.native.keeper")
    return {keeper._socket.fileno() for keeper in module._keepers.values()} if module else set()


def _of_programs():
    """Return the sockets of running programs: the copy for a seed ends with its world open."""
    module = sys.modules.get("kactors.programs.network.sockets")
    known = module._DESCRIPTORS if module else {}
    return {number for number, one in known.items() if not one.socket.table.process.dead}


def _descriptors():
    """Return the number, inode and type of each; a number alone could have been used again."""
    found = set()
    numbers = set(map(int, os.listdir("/dev/fd")))  # noqa: PTH208 - runs twice for each test
    for number in numbers - _of_keepers() - _of_programs():
        with suppress(OSError):
            status = os.fstat(number)
            found.add((number, status.st_ino, stat.S_IFMT(status.st_mode)))
    return found - _of_shared_fixtures


def _open_files():
    """Return the description of each open file object, by its descriptor."""
    files = {}
    for file in (o for o in gc.get_objects() if type(o) is io.FileIO):
        with suppress(ValueError):  # It is closed.
            files[file.fileno()] = str(file)
    return files


def _check_closed(owner, descriptors):
    if not descriptors or descriptors.isdisjoint(_descriptors()):
        return
    gc.unfreeze()
    files = _open_files()
    # Other descriptors may stay open: libraries keep some for good, as the fork server does.
    leaks = {one for one in descriptors if one[0] in files or stat.S_ISSOCK(one[2])}
    # The owner of a file or a folder, such as `os.scandir`, may still warn when it is collected.
    may_warn = any(kind in {stat.S_IFREG, stat.S_IFDIR} for _, _, kind in descriptors)
    if not leaks and not may_warn:
        return  # A full collection would take seconds.
    gc.collect()
    # A thread may be about to close them. It cannot be joined, because that of a pool never ends.
    deadline = time.monotonic() + THREAD_SECONDS
    while leaks & _descriptors() and threading.active_count() > 1 and time.monotonic() < deadline:
        time.sleep(0.01)
    if leaks := sorted(leaks & _descriptors()):
        _kept_alive[:] = gc.get_objects()  # Or whatever owns them would warn in a later test, too.
        names = (files.get(number, f"the socket with descriptor {number}") for number, *_ in leaks)
        pytest.fail(f"{owner} has not closed {', '.join(names)}.", pytrace=False)


@pytest.fixture(autouse=True)
def _nothing_leaks(request):
    """Check a test after all fixtures of its own have ended."""
    descriptors = _descriptors()
    yield
    if request.node.funcargs:  # None after an interrupt
        request.node.funcargs.clear()  # pytest would keep their values until after this collection
    gc.collect(1)
    _check_closed("This test", _descriptors() - descriptors)


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef, request):
    """Let a fixture that tests share keep what it opens until its own end."""
    if fixturedef.scope == "function":
        return (yield)
    descriptors, opened = _descriptors(), set()

    def check():
        _of_shared_fixtures.difference_update(opened)
        _check_closed(f"The fixture {fixturedef.argname}", opened)

    request.addfinalizer(check)  # The first finalizer runs last.
    try:
        return (yield)
    finally:
        opened.update(_descriptors() - descriptors)
        _of_shared_fixtures.update(opened)
