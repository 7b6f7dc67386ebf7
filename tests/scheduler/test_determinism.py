"""The seed decides everything."""

import os
import subprocess
import sys
from functools import cache

import pytest

from tests.seeds import usually

pytestmark = pytest.mark.slow

PROGRAM = """
from hashlib import blake2b
from kactors.runtime.random import stream
from kactors.scheduler.core import SchedulerCore
from tests.scheduler.vector.shapes import some_node, some_pod

chance, core, digest = stream({seed}, "shapes"), SchedulerCore(seed={seed}), blake2b()
for number in range(40):
    core.node_changed(None, some_node(f"n{{number}}", chance), 0)
for number in range(150):
    core.pod_changed(None, some_pod(f"p{{number}}", chance), number)
    while (attempt := core.schedule_one(number)) is not None:
        binding = attempt.binding
        digest.update(repr((binding and binding.effects, attempt.effects)).encode())
        if binding:
            core.cycles.bound(binding)
print(digest.hexdigest())
"""


@cache
def digest(seed: int, hash_seed: str) -> str:
    """Return a digest over all effects of a run in an interpreter of its own."""
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM.format(seed=seed)],
        env={**os.environ, "PYTHONHASHSEED": hash_seed, "PYTHONPATH": os.pathsep.join(sys.path)},
        capture_output=True,
        text=True,
        check=True,
    )
    return done.stdout


def test_hash_randomisation_does_not_leak() -> None:
    """Interpreters that order sets differently place the same pods on the same nodes."""
    hash_seeds = usually(("0", "4242"), nightly=("0", "1", "4242"))

    assert len({digest(1, hash_seed) for hash_seed in hash_seeds}) == 1


def test_another_seed_is_another_run() -> None:
    """The digest is one of what happens."""
    assert digest(1, "0") != digest(2, "0")
