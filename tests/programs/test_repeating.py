"""One seed, one run, whatever library a program uses: no real time or order of memory leaks in."""

import json
import os
import subprocess
import sys
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from kactors.evidence.compare import Difference, first_difference
from kactors.evidence.digest import DigestEvent
from tests.seeds import usually

ROOT = Path(__file__).parents[2]
HASH_SEEDS = ("1", "4242")


#: The last two are built on aiohttp, and need a cluster.
LIBRARIES = ("aiohttp", "httpx", *usually((), nightly=("kubernetes_asyncio", "kopf")))


@cache
def runs(first: int, end: int, *names: str) -> dict[str, list[Any]]:
    """Return what two runs in each of two interpreters have left, which hash differently."""
    command = [sys.executable, "-m", "tests.programs.supported", str(first), str(end), *names]
    started = [
        subprocess.Popen(
            command,
            cwd=ROOT,
            env={**os.environ, "PYTHONHASHSEED": hash_seed},
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        for hash_seed in HASH_SEEDS
    ]
    found: dict[str, list[Any]] = {name: [] for name in names}
    for process in started:
        output, errors = process.communicate()
        assert process.returncode == 0, errors
        for name, left in json.loads(output).items():
            found[name] += left
    return found


def difference(found: list[Any], name: str) -> Difference | None:
    """Return the first event in which the runs with a library differ, if they do."""
    if len({report["digest"] for report in found}) == 1:
        return None
    events = max(report["events"] for report in found)
    if len(found[0]["kept"]) < found[0]["events"]:
        found = runs(0, events, name)[name]
    first, *others = (kept(run) for run in found)
    return next(filter(None, (first_difference(first, other) for other in others)))


def kept(found: Any) -> list[DigestEvent]:
    """Read the events that were kept."""
    return [
        DigestEvent(time_ns, sequence, tuple(source), tuple(target), bytes.fromhex(payload))
        for time_ns, sequence, source, target, payload in found["kept"]
    ]


@pytest.mark.slow
@pytest.mark.parametrize("library", LIBRARIES)
def test_a_run_with_a_supported_library_repeats(library: str) -> None:
    """Twice in a process, and in another one where strings hash differently."""
    found = runs(0, 100, *LIBRARIES, "planted")[library]
    assert str(difference(found, library) or "the same") == "the same"


@pytest.mark.slow
def test_a_set_that_a_program_goes_through_is_caught() -> None:
    found = difference(runs(0, 100, *LIBRARIES, "planted")["planted"], "planted")
    assert found is not None
    assert found.fields == ("payload",)
    assert "b/tcp -> a/tcp" in str(found.left)
