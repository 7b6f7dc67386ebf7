"""Shrinking of a scenario file, for `kactors shrink` and for the workers of `kactors hunt`."""

from collections.abc import Callable, Iterator, Sequence
from math import inf
from pathlib import Path
from time import monotonic, time  # noqa: TID251 - a time limit is real time, which no run sees
from typing import Any, Final

import attrs

from kactors.api.redaction import redacted
from kactors.evidence.acceptance import NOTHING_ACCEPTED, Acceptance
from kactors.forks.forked_process import Death
from kactors.scenario.campaigns.branches import Branches
from kactors.scenario.campaigns.planted_marks import planted_for
from kactors.scenario.campaigns.seed_runs import further_mark, further_signature, of_file
from kactors.scenario.campaigns.shrink import RUNS_MAX, shrink
from kactors.scenario.errors import ScenarioError
from kactors.scenario.loader import LoadedScenario, load, located
from kactors.scenario.replay import check_importable, replay_source
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run import Options
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.scenario import Scenario
from kactors.scenario.script.steps import step_text
from kactors.scenario.token import Token
from kactors.search.limits import Limits
from kactors.search.saved_runs import Smaller

#: Less than a hunt allows its workers, so that the smallest run so far still arrives.
_GRACE_S: Final = 1.0


def shrink_file(
    path: str,
    seed: int | None = None,
    runs_max: int = RUNS_MAX,
    *,
    reference: bool = False,
    token: str = "",
    images: Sequence[str] = (),
    on_smaller: Callable[[Smaller], None] | None = None,
    progress: Callable[[str], None] | None = None,
    until: float = inf,
    on_smallest: Callable[[Outcome], object] | None = None,
    further: str = "",
    acceptance: Acceptance = NOTHING_ACCEPTED,
) -> Smaller | None:
    """Shrink a scenario that fails with a seed; return None if it does not fail.

    Args:
        seed: the seed; by default that of the replay file, or 0.
        runs_max: the maximum number of runs.
        reference: whether to compare the end states with that of the run without faults.
        token: that of the run, which has its later seeds and its level of detail.
        images: paths of images that replace those of the scenario.
        on_smaller: called with each simpler failing run, beginning with the original one.
        progress: called with a text after each second of virtual time, perhaps in a copy of this
            process.
        until: the time since 1970 at which the shrinking ends; workers share no other clock.
        on_smallest: called with the outcome of the result.
        further: the id or the signature of the violation to keep, if it is not the first of the
            run; by default the one that the replay file names.
        acceptance: the known violations, behind which the one to keep may lie.

    Raises:
        BrokenFile: the scenario cannot be run.
    """
    loaded = load(Path(path), images)
    loaded = attrs.evolve(loaded, reference=reference or loaded.reference)
    chosen = seed if seed is not None else loaded.seed or 0
    further = further or further_signature(loaded.source)

    smallest_yet: list[Smaller] = []

    def told(outcome: Outcome, runs: int) -> None:
        """Record the smallest failing case so far."""
        smallest_yet[:] = [_shrunk_case(loaded, chosen, outcome, runs, further)]
        if on_smaller is not None:
            on_smaller(smallest_yet[-1])

    def show_progress(environment: RunEnvironment) -> bool:
        if progress is not None:
            so_far = "running the full scenario"
            if smallest_yet:
                so_far = f"{smallest_yet[-1].runs} runs, {smallest_yet[-1].faults} faults left"
            progress(f"{so_far}; {environment.progress}")
        return False

    options = Options(
        reference=loaded.reference,
        keep_going=bool(further),
        acceptance=acceptance,
        each_second=show_progress,
    )
    with (
        located(loaded.path, loaded.source),
        planted_for(loaded.source),
        Branches(options) as branches,
    ):

        def attempt(scenario: Scenario, seed: int) -> Outcome:
            # Until the failure has happened again, there is nothing to return.
            end = monotonic() + until - time() if smallest_yet else inf
            with Limits(until=end, grace_s=_GRACE_S).enforced():
                outcome = branches.run(scenario, seed, lambda whole: whole)
            if isinstance(outcome, Death):
                raise ScenarioError(f"the process of the run {outcome.why}")
            return outcome.beginning_with(further)

        scenario = loaded.scenario
        check_importable(scenario)
        if token:
            scenario = Token.parse(token).applied_to(scenario)
        shrunk = shrink(
            scenario,
            chosen,
            runs_max=runs_max,
            attempt=attempt,
            on_smaller=told,
            has_time=lambda: time() < until,
        )
    if shrunk is None:
        return None
    if on_smallest is not None:
        on_smallest(of_file(shrunk.outcome, loaded))
    smallest = _shrunk_case(loaded, chosen, shrunk.outcome, shrunk.runs, further)
    return attrs.evolve(smallest, complete=shrunk.complete)


def shrink_failure(
    path: str, token: str, further: str, seeds: Sequence[int], **options: Any
) -> Iterator[Smaller | Death]:
    """Shrink runs of a scenario file in a worker; for the arguments see `shrink_file`."""
    for seed in seeds:
        shrunk = shrink_file(path, seed, token=token, further=further, **options)
        yield shrunk or Death("did not fail again")


def _shrunk_case(
    loaded: LoadedScenario, chosen: int, outcome: Outcome, runs: int, further: str
) -> Smaller:
    text = outcome.violations[0].text
    why = f"{further_mark(outcome.signature)}\n{text}" if further else text
    return Smaller(
        signature=outcome.signature,
        text=text,
        source=replay_source(loaded, outcome.scenario, chosen, why=why),
        replay=outcome.replay,
        faults=len(outcome.scenario.plan),
        runs=runs,
        has_secrets=_has_secrets(loaded.scenario),
    )


def _has_secrets(scenario: Scenario) -> bool:
    objects = (*scenario.workload, *scenario.setup, *(program.pod for program in scenario.programs))
    return redacted(objects) != objects or any(
        step_text(step) != repr(step) for step in scenario.script
    )
