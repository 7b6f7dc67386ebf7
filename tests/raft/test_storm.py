"""Seeded storms: many small clusters, all kinds of trouble, the properties of Figure 3.

Found so far: a candidate locked out for ever by members that a change had made superfluous
(`election.learn_commit`).
"""

import os
import subprocess
import sys

import pytest

from tests.raft.storm import Storm
from tests.seeds import usually

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("first", range(0, usually(60, nightly=450), 30))
def test_storms_are_survived(first: int) -> None:
    committed = leaders = 0

    for seed in range(first, first + 30):
        storm = Storm(seed)
        try:
            storm.run(150)
            if not storm.wipes:
                storm.calm()
        except AssertionError as error:
            raise AssertionError(f"seed {seed}: {error}") from error
        committed += storm.highest
        leaders += len(storm.leaders)

    assert committed > 900, "the storms do not let anything happen"
    assert leaders > 60, "the storms do not change leaders"


_PROGRAM = """
from tests.raft.storm import Storm
for seed in range(12):
    storm = Storm(seed)
    storm.run(60)
    print([node.raft.status() for node in storm.nodes.values()])
"""


def test_a_storm_repeats_in_another_process() -> None:
    """The same seed leads to the same end, whatever strings and sets hash to."""
    ends = [
        subprocess.run(
            [sys.executable, "-c", _PROGRAM],
            env={**os.environ, "PYTHONHASHSEED": hash_seed},
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        for hash_seed in ("0", "4242")
    ]

    assert "role=" in ends[0]
    assert ends[0] == ends[1]
