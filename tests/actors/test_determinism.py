"""One seed, one run: in this process and in any other. What differs is named."""

import json
import os
import subprocess
import sys
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from kactors.evidence.compare import first_difference
from kactors.evidence.digest import Digest, DigestEvent
from kactors.wire import encode
from tests.actors.cast import Note
from tests.actors.determinism_program import PLANTED_AT, run
from tests.seeds import usually

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
HASH_SEEDS = usually(("0", "4242"), nightly=("0", "1", "4242"))


@cache
def in_this_process(seed: int) -> Digest:
    """Return the digest of a run without the planted set."""
    digest = Digest(every=500)
    run(seed, digest)
    return digest


def in_another_process(hash_seed: str, *arguments: str) -> Any:
    """Return what the program has printed in an interpreter with this ``PYTHONHASHSEED``."""
    done = subprocess.run(
        [sys.executable, "-m", "tests.actors.determinism_program", *arguments],
        env={**os.environ, "PYTHONHASHSEED": hash_seed},
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=True,
    )
    return json.loads(done.stdout)


def kept(found: Any) -> list[DigestEvent]:
    """Read the events that the program has kept."""
    return [
        DigestEvent(time_ns, sequence, tuple(source), tuple(target), bytes.fromhex(payload))
        for time_ns, sequence, source, target, payload in found["kept"]
    ]


@pytest.mark.parametrize("hash_seed", usually(["4242"], nightly=HASH_SEEDS))
def test_another_process_gives_the_same_digest(hash_seed: str) -> None:
    """Although its strings hash differently: thousands of messages, crashes, restarts."""
    digest = in_this_process(7)

    found = in_another_process(hash_seed, "7", "CLEAN")

    assert digest.events > 2000
    assert (found["digest"], found["events"]) == (digest.hexdigest(), digest.events)


def test_another_seed_gives_another_run() -> None:
    assert in_this_process(7).hexdigest() != in_this_process(1).hexdigest()


def test_two_runs_of_a_process_do_not_differ() -> None:
    first, second = Digest(), Digest()

    run(3, first)
    run(3, second)

    assert (first.hexdigest(), first.events) == (second.hexdigest(), second.events)


def test_a_set_that_an_actor_iterates_over_is_caught() -> None:
    """The runs agree until it does so; then they do not, and the first event is named."""
    summaries = [in_another_process(seed, "7", "PLANTED", "0", "1000000") for seed in HASH_SEEDS]
    assert len({found["digest"] for found in summaries}) == len(HASH_SEEDS)

    one, other = summaries[:2]
    same = sum(
        mine == theirs
        for mine, theirs in zip(one["checkpoints"], other["checkpoints"], strict=False)
    )
    window = slice(500 * same, 500 * (same + 1))
    difference = first_difference(kept(one)[window], kept(other)[window], first=window.start)

    assert difference is not None
    assert difference.left is not None
    assert difference.right is not None
    assert difference.fields == ("payload",)
    when, _, what = difference.left.partition(" s, sequence ")
    assert float(when) > PLANTED_AT
    assert "/member -> " in what
    assert encode(Note(0))[1:11].hex() in what  # the tag of what was sent in the set's order
    assert len(difference.before) == 3


def test_within_one_process_the_planted_set_is_not_seen() -> None:
    """The other tests, in several processes, are needed for that reason."""
    digests = [Digest(), Digest()]
    for digest in digests:
        run(7, digest, planted=True)

    assert digests[0].hexdigest() == digests[1].hexdigest()
