"""A plugin of pytest that fails the test or the fixture that leaves something open.

Python warns of an unclosed object only when it collects it, which may be many tests later. A full
collection after each test would take hours, so only young garbage is collected. Sockets and files
of any age are found by their descriptors.
"""

import gc
import io
import os
import stat
import threading  # noqa: TID251 - live tests start threads
from contextlib import suppress

import pytest

THREAD_SECONDS = 20

_of_shared_fixtures = set()
_kept_alive = []


def _descriptors():
    """Return the number, inode and type of each; a number alone could have been used again."""
    found = set()
    for number in map(int, os.listdir("/dev/fd")):  # noqa: PTH208 - runs twice for each test
        with suppress(OSError):
            status = os.fstat(number)
            found.add((number, status.st_ino, stat.S_IFMT(status.st_mode)))
    return found - _of_shared_fixtures


def _check_closed(owner, descriptors, older_threads):
    for thread in set(threading.enumerate()) - older_threads:
        if any(stat.S_ISSOCK(kind) for *_, kind in descriptors & _descriptors()):
            thread.join(THREAD_SECONDS)  # It may be about to close its connection.
    if not descriptors or descriptors.isdisjoint(_descriptors()):
        return
    gc.unfreeze()
    gc.collect()
    objects = gc.get_objects()
    files = {o.fileno(): o for o in objects if type(o) is io.FileIO and not o.closed}
    # Other descriptors never warn, and libraries keep some for good, as the fork server does.
    leaks = [
        str(files.get(number, f"the socket with descriptor {number}"))
        for number, _inode, kind in sorted(descriptors & _descriptors())
        if number in files or stat.S_ISSOCK(kind)
    ]
    if leaks:
        _kept_alive[:] = objects  # Or whatever owns them would warn in a later test, too.
        pytest.fail(f"{owner} has not closed {', '.join(leaks)}.", pytrace=False)


@pytest.fixture(autouse=True)
def _nothing_leaks(request):
    """Check a test after all fixtures of its own have ended."""
    descriptors, threads = _descriptors(), set(threading.enumerate())
    yield
    request.node.funcargs.clear()  # pytest would keep their values until after this collection
    gc.collect(1)
    _check_closed("This test", _descriptors() - descriptors, threads)


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef, request):
    """Let a fixture that tests share keep what it opens until its own end."""
    if fixturedef.scope == "function":
        return (yield)
    descriptors, threads, opened = _descriptors(), set(threading.enumerate()), set()

    def check():
        _of_shared_fixtures.difference_update(opened)
        _check_closed(f"The fixture {fixturedef.argname}", opened, threads)

    request.addfinalizer(check)  # The first finalizer runs last.
    try:
        return (yield)
    finally:
        opened.update(_descriptors() - descriptors)
        _of_shared_fixtures.update(opened)
