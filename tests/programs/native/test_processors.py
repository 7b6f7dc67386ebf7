"""Executables on each processor. `tox -e arm64` runs these tests on arm64."""

import os
import re
from pathlib import Path

import pytest

from kactors.programs import ProgramError
from kactors.programs.native import NativeUnavailable, calls, requirements
from kactors.system import platforms
from tests.programs.native.conftest import SOURCES

CHECKS = re.findall(r"^CHECK\((\w+)\)", (SOURCES / "processors.c").read_text(), re.MULTILINE)


@pytest.mark.slow
@pytest.mark.parametrize("name", CHECKS)
def test_a_check_passes_and_repeats(run, c_program, name):
    first, again = (run(f"{c_program('processors')} {name}") for _ in range(2))

    assert (first.output, first.exits[0].status, first.process.unheld) == ("", 0, [])
    assert again.process.calls == first.process.calls


@pytest.mark.slow
def test_go_gets_shortcuts_for_its_connections(run, go_program):
    """Without them it would still be right, but stop at each read and write."""
    assert run(str(go_program("shortcuts"))).output == "0009 true\n"


def test_a_host_has_the_processor_of_the_machine(run):
    assert run("uname -m").output == f"{platforms.processor()}\n"


def test_a_program_for_the_other_processor_is_refused(run, tmp_path):
    own = platforms.architecture()
    other, machine = ("arm64", 183) if own == "amd64" else ("amd64", 62)
    program = bytearray(Path("/bin/true").read_bytes())
    program[18] = machine
    (tmp_path / "foreign").write_bytes(program)
    (tmp_path / "foreign").chmod(0o755)

    with pytest.raises(ProgramError, match=f"is a program for linux/{other}.*GOARCH={own}"):
        run(str(tmp_path / "foreign"))


def test_large_pages_are_refused(monkeypatch):
    requirements.check_page_size()
    monkeypatch.setattr(os, "sysconf", lambda _: 16384)

    with pytest.raises(NativeUnavailable, match="pages of 4 KiB, and this one has pages of 16 KiB"):
        requirements.check_page_size()


def test_old_headers_of_arm64_give_the_names_of_calls(monkeypatch):
    if not Path("/usr/include/asm-generic/unistd.h").exists():
        pytest.skip("needs the kernel's headers")
    monkeypatch.setattr(platforms, "processor", lambda: "aarch64")
    monkeypatch.setitem(calls._HEADERS, "aarch64", calls._HEADERS["aarch64"][-1:])

    names = calls.names_of_calls.__wrapped__()

    assert [names[number] for number in (25, 56, 73, 222)] == ["fcntl", "openat", "ppoll", "mmap"]
