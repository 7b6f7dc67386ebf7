"""One played cluster behind its door, for all tests that need a real one."""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import attrs
import pytest

from kactors.play.directory import PlayDirectory, command
from tests.kubectl.programs import unpacked
from tests.play.browser import wait

COMMAND = [sys.executable, "-m", "kactors.cli.main", "play"]


@attrs.frozen
class Door:
    """A played cluster that other processes use.

    Attributes:
        folder: where its commands are called.
        environment: of programs that use it.
        page: the address of the page.
    """

    folder: Path
    environment: dict[str, str]
    page: str

    def run(self, command: str, *, check: bool = True) -> str:
        """Run a command line as people type it; return what it prints, errors as well."""
        done = subprocess.run(
            ["bash", "-c", command],
            cwd=self.folder,
            env=self.environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=200,
            check=False,
        )
        assert not check or done.returncode == 0, f"{command}: {done.stdout}"
        return done.stdout


def variables(folder: Path) -> dict[str, str]:
    """Return the variables with which commands are found."""
    programs = unpacked()
    tools = folder / "bin"
    tools.mkdir(exist_ok=True)
    kactors = tools / "kactors"
    kactors.write_text(f'#!/bin/sh\nexec {sys.executable} -m kactors.cli.main "$@"\n')
    kactors.chmod(0o755)
    return {
        "HOME": str(folder),
        "PATH": f"{tools}:{programs / 'kubectl'}:{programs / 'helm'}:{os.environ['PATH']}",
        "KUBECONFIG": str(folder / "kactors-play" / "kubeconfig"),
    }


@pytest.fixture
def door(played: Door) -> Iterator[Door]:
    """Let the time of the played cluster go on for one test, without faults of other tests."""
    place = PlayDirectory(played.folder / "kactors-play")
    command(place, "heal")
    command(place, "forward", seconds=5.0)  # a leader that was cut off has heard of the next one
    command(place, "speed", speed=1.0)
    command(place, "go")
    yield played
    command(place, "stop")


@pytest.fixture(scope="package")
def played(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Door]:
    """Yield the cluster that tests share."""
    with playing(tmp_path_factory.mktemp("play")) as door:
        yield door


@contextmanager
def playing(folder: Path) -> Iterator[Door]:
    """Run ``kactors play`` with five nodes until the body ends."""
    log = folder / "log"
    with log.open("w") as output:
        process = subprocess.Popen(
            [*COMMAND, "--nodes", "5"], cwd=folder, stdout=output, stderr=output
        )
    try:
        ready = "page: "
        wait(lambda: ready in log.read_text() or process.poll() is not None, 200, "the start")
        assert process.poll() is None, log.read_text()
        page = (folder / "kactors-play" / "page").read_text()
        yield Door(folder, variables(folder), page)
    finally:
        process.terminate()
        assert process.wait(200) == 0, log.read_text()
    assert not (folder / "kactors-play" / "control.sock").exists()
