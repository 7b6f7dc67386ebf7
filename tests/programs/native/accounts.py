"""Runs a function in a child process that is another kind of user, or has no namespaces."""

import codecs
import ctypes
import gc
import os
import pickle
import shutil
import tempfile
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from kactors.programs.native import NativeUnavailable, compiler, keeper

NOBODY = 65534
_CLONE_NEWNS, _MS_BIND, _MS_PRIVATE_TREE, _PR_SET_DUMPABLE = 0x20000, 0x1000, 0x44000, 4
_MS_NOEXEC = 8
_LIBC = ctypes.CDLL(None)


class Account(NamedTuple):
    """Who starts kactors, and what confines the programs."""

    boundary: str = "namespaces"
    ordinary: bool = False
    subordinate_users: bool = False
    as_in_docker: bool = False


ACCOUNTS = {
    "this user": Account(),
    "ordinary user": Account(ordinary=True),
    "ordinary user with subuid": Account(ordinary=True, subordinate_users=True),
    "root with the folders of Docker": Account(as_in_docker=True),
    "this user with Landlock": Account("landlock"),
    "ordinary user with Landlock": Account("landlock", ordinary=True),
}
every_account = pytest.mark.parametrize("account", ACCOUNTS.values(), ids=list(ACCOUNTS))


def run_as(account: Account, function: Callable[[Path], Any], *files: Path) -> Any:
    """Return the result of a function, which gets a new folder with copies of some files.

    The function has to have run before as this user: an ordinary one may not be able to read the
    modules that it imports.
    """
    if account.ordinary and os.getuid():
        pytest.skip("only root can become another user")
    if account.subordinate_users and not shutil.which("newuidmap"):
        pytest.skip("there is no newuidmap: apt-get install uidmap")
    reader, writer = os.pipe()
    with tempfile.TemporaryDirectory() as name:
        if not (child := os.fork()):
            gc.freeze()  # a collection would copy all memory of pytest's process
            try:
                os.write(writer, pickle.dumps(_outcome(account, function, Path(name), files)))
            finally:
                os._exit(0)
        os.close(writer)
        with os.fdopen(reader, "rb") as pipe:
            kind, result = pickle.loads(pipe.read())
        os.waitpid(child, 0)
    if kind == "skip":
        pytest.skip(result)
    assert kind == "result", result
    return result


def _outcome(
    account: Account, function: Callable[[Path], Any], folder: Path, files: tuple[Path, ...]
) -> tuple[str, Any]:
    try:
        for file in files:
            shutil.copy(file, folder)
        shutil.copy(compiler.tracer(), folder)  # or another user would compile it again
        compiler.tracer.cache_clear()
        compiler._cache_directory = lambda: folder
        compiler.tracer()  # find the copy now: the PATH below may have another compiler
        if account.subordinate_users and not _give_subordinate_users(folder):
            return "skip", "root cannot mount here"
        if account.as_in_docker and not _mount_as_docker(folder):
            return "skip", "this user cannot mount here"
        if account.ordinary:
            codecs.lookup("ascii")  # tarfile needs it, and that user may be unable to import it
            os.chown(folder, NOBODY, NOBODY)
            os.setgroups([])
            os.setgid(NOBODY)
            os.setuid(NOBODY)
            _LIBC.prctl(_PR_SET_DUMPABLE, 1, 0, 0, 0)
        os.environ["KACTORS_BOUNDARY"] = account.boundary
        os.environ["PATH"] = "/usr/sbin:/usr/bin:/sbin:/bin"
        os.chdir(folder)
        keeper._keepers.clear()
        try:
            keeper.check_available()
        except NativeUnavailable as reason:
            return "skip", str(reason)
        try:
            return "result", function(folder)
        finally:
            keeper.keeper().close()
    except BaseException:  # noqa: BLE001
        return "error", traceback.format_exc()


def _give_subordinate_users(folder: Path) -> bool:
    """Cover /etc/subuid and /etc/subgid, for this process alone."""
    ranges = folder / "ranges"
    ranges.write_text(f"{NOBODY}:3000000:65536\n")
    return _has_own_mounts() and not any(
        _LIBC.mount(bytes(ranges), target, None, _MS_BIND, None)
        for target in (b"/etc/subuid", b"/etc/subgid")
    )


def _mount_as_docker(folder: Path) -> bool:
    """Leave only a small /dev/shm without execution, and put a mount into the start folder."""
    (folder / "volume").mkdir()
    tempfile.tempdir = "/dev/shm"
    return _has_own_mounts() and not any(
        _LIBC.mount(b"shm", target, b"tmpfs", _MS_NOEXEC, b"size=64m")
        for target in (b"/dev/shm", bytes(folder / "volume"))
    )


def _has_own_mounts() -> bool:
    return not (
        _LIBC.unshare(_CLONE_NEWNS) or _LIBC.mount(None, b"/", None, _MS_PRIVATE_TREE, None)
    )
