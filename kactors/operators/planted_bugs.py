"""The search of ``kactors corpus`` for those planted bugs that ``perturb`` has to reveal."""

from collections.abc import Iterable

from kactors.operators import PATTERNS, perturb
from kactors.scenario.corpus.planted_bugs import Limits, Planted
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.scenario import Scenario


def perturb_planted(
    planted: Planted, limits: Limits, scenario: Scenario, seeds: Iterable[int]
) -> tuple[int, Outcome | None]:
    """Perturb a bug's component; return the number of runs, and the first that shows the bug."""
    runs = 0
    patterns = [name for name in limits.faults or PATTERNS if name in PATTERNS]
    for seed in seeds:
        if not patterns or runs == limits.runs:
            break
        with planted.apply():
            result = perturb(
                scenario,
                planted.component,
                seed=seed,
                patterns=patterns,
                runs_max=limits.runs and limits.runs - runs,
                until=planted.is_shown_by,
            )
        runs += result.runs
        for finding in result.found:
            if planted.is_shown_by(finding.outcome):
                return runs, finding.outcome
    return runs, None
