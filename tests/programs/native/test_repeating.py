"""Runs that differ are compared down to the first system call."""

import errno
import shutil
import signal
import sys
from pathlib import Path

import pytest

from kactors.actors import World
from kactors.evidence.compare import first_difference
from kactors.evidence.digest import Digest, DigestEvent
from tests.programs.native.conftest import Compile, Run, needs_namespaces
from tests.programs.native.repeats import differing, digests


def events(line: str) -> list[DigestEvent]:
    digest = Digest(keep=(0, 1_000_000))
    with World(seed=1, digest=digest) as world:
        program = world.add_host("a").run_program(line, name="program")
        world.run_until(lambda: bool(program.exits), timeout=100.0)
    return digest.kept


@needs_namespaces
def test_the_first_system_call_that_differs_is_shown() -> None:
    first, again, other = events("sleep 3"), events("sleep 3"), events("sleep 4")

    assert first_difference(first, again) is None
    shown = str(first_difference(first, other))
    assert "thread 2 at 3.000" in shown
    assert "close(" in shown


def test_signals_that_the_caller_ignores_still_end_programs(run: Run) -> None:
    before = signal.signal(signal.SIGINT, signal.SIG_IGN)
    try:
        program = run("sh -c 'kill -INT $$; echo ignored'")
    finally:
        signal.signal(signal.SIGINT, before)

    assert program.exits
    assert program.output == ""


@pytest.mark.filterwarnings("ignore:.*kcmp:kactors.faults.UntestedWarning")
def test_what_is_not_virtual_is_named(run: Run, c_program: Compile) -> None:
    program = run(str(c_program("unheld")))

    assert program.process.unheld == ["a system call: kcmp"]


def test_a_call_with_a_negative_descriptor_fails_and_is_not_named(run: Run) -> None:
    """Netty finds out in this way whether the kernel has sendmmsg."""
    code = "from ctypes import *; CDLL(None, use_errno=1).sendmmsg(-1, 0, 0, 0); exit(get_errno())"
    program = run(f"env {sys.executable} -c '{code}'")

    assert (program.exits[0].status, program.process.unheld) == (errno.EBADF, [])


@pytest.mark.nightly
@pytest.mark.skipif(shutil.which("etcd") is None, reason="apt-get install etcd-server")
def test_etcd_repeats_in_other_folders_and_processes(tmp_path: Path) -> None:
    found = digests("etcd", [1], [tmp_path / "a", tmp_path / "another folder" / "b"])

    assert differing([1], found) == []
    assert differing([1], [found[0], ["another digest"]]) == [1]
