"""The violations that a further run of a plan goes past, because their findings are accepted."""

from typing import Final

import attrs

from kactors.evidence.acceptance import NOTHING_ACCEPTED, Acceptance, Rule
from kactors.operators.runs.logs import panic_places, without_panics
from kactors.operators.runs.stage import Trial
from kactors.scenario.oracles.end_state import SameEnd


@attrs.frozen
class PassedViolations:
    """What the earlier runs of a plan have shown.

    The first run cannot go on by itself: the ids of a finding exist only after its run, and
    would change with the damage at the run's end.

    Attributes:
        acceptance: has the ids that the violations have in a scenario, as in ``kactors replay``.
        panics: the places of the panics in those runs.
    """

    acceptance: Acceptance = NOTHING_ACCEPTED
    panics: frozenset[str] = frozenset()

    def plus(self, trial: Trial) -> "PassedViolations":
        """Add the violation of a run, and a differing end, whose damage is in the same ids."""
        first, *others = trial.outcome.new_violations
        reported = (first, *(one for one in others if one.by == SameEnd.name))
        rules = (Rule(trial.outcome.finding_of(one).id) for one in reported)
        panics = self.panics | panic_places(trial.observed.log)
        return PassedViolations(self.acceptance.plus(rules), panics)

    def remainder_of(self, trial: Trial) -> Trial:
        """Return a run whose first violation, damage and panics are not those of earlier runs."""
        outcome = trial.outcome
        new = outcome.new_violations
        passed = [one for one in outcome.violations if one not in new]
        if not passed:
            return trial
        is_end_known = any(one.by == SameEnd.name for one in passed)
        log = without_panics(trial.observed.log, self.panics)
        return attrs.evolve(
            trial,
            outcome=attrs.evolve(outcome, violations=(*new, *passed)),
            observed=attrs.evolve(trial.observed, log=log),
            differences=() if is_end_known else trial.differences,
        )


NOTHING_PASSED: Final = PassedViolations()


def ends_before_its_checks(trial: Trial) -> bool:
    """Return whether the first new violation of a run may be in the way of another."""
    first, *others = trial.outcome.new_violations
    # Only the goals that are still open are judged after the end state.
    return first.by != SameEnd.name or bool(others or trial.outcome.scenario.goals)


def has_made_its_checks(remainder: Trial) -> bool:
    """Return whether a run without a new violation shows that the passed ones hide nothing."""
    # A scenario knows a panic by its message, so it also passes an equal one in another place.
    has_passed_panic = any(one.by == "program" for one in remainder.outcome.violations)
    return remainder.was_compared and not (
        has_passed_panic and panic_places(remainder.observed.log)
    )
