"""One try of `benchmarks.planted_bugs`: hunts a planted bug of a cluster with storms.

It is run as a file, in the directory of the tree that is measured and with that tree's interpreter,
so it uses only what other versions of kactors have, too. It prints one line of JSON.
"""

import json
import os
import sys
from collections.abc import Iterator
from itertools import count
from typing import Any

import attrs

from kactors.scenario import Scenario, Storm
from kactors.scenario.campaigns.branches import Branches
from kactors.scenario.corpus.planted_bugs import Planted, load_planted
from kactors.scenario.loader import load
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run import Options


def cpu_s() -> float:
    """Return the CPU time of this process and of its children that have ended."""
    times = os.times()
    return times.user + times.system + times.children_user + times.children_system


def hunt(planted: Planted, seed: int, budget_s: float, futures: int) -> dict[str, object]:
    """Run a bug's scenario in storms until one shows the bug, or the budget is spent."""
    began = cpu_s()
    is_found, runs = _hunt(planted, seed, began + budget_s, futures)
    return {"found": is_found, "runs": runs, "cpu_s": cpu_s() - began}


def _hunt(planted: Planted, seed: int, until_s: float, futures: int) -> tuple[bool, int]:
    scenario = load(planted.scenario).scenario
    if not isinstance(scenario.faults, Storm):
        scenario = attrs.evolve(scenario, faults=Storm(most=12, knobs=False))
    options = Options(reference=planted.reference)
    copies = {"copies_max": 6} if futures else {}
    number = 0
    with Branches(options, **copies) as mutated, Branches(options) as sound:
        for run_seed in count(seed):
            runs = _runs(mutated, scenario, run_seed, futures)
            while True:
                with planted.apply():
                    run, signature = next(runs, (None, ""))
                if run is None:
                    break
                number += 1
                if signature.startswith(planted.breaks):
                    without: Any = sound.run(run, run_seed, _kept)
                    if signature != without[1]:
                        return True, number
                if cpu_s() > until_s:
                    return False, number
    raise AssertionError("seeds do not end")


def _runs(branches: Branches, scenario: Scenario, seed: int, futures: int) -> Iterator[Any]:
    """Yield the scenario and the signature of a seed's run, and of its futures."""
    if not futures:
        yield branches.run(scenario, seed, _kept)
        return
    from kactors.scenario.campaigns.futures import run_with_futures

    yield from run_with_futures(branches, scenario, seed, _kept, futures)


def _kept(outcome: Outcome) -> tuple[Scenario, str]:
    return outcome.scenario, outcome.signature


if __name__ == "__main__":
    _, name, first, budget, count_of_futures = sys.argv
    (chosen,) = (bug for bug in load_planted("tests.corpus") if bug.id == name)
    print(json.dumps(hunt(chosen, int(first), float(budget), int(count_of_futures))))
