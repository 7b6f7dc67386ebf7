"""Runs of scenario files for campaigns: neighbouring seeds share the start of their cluster."""

import json
import re
from collections.abc import Collection, Iterator, Sequence
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.console.terminal_text import printable
from kactors.evidence.acceptance import NOTHING_ACCEPTED, Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage
from kactors.scenario.detail import for_hunt, with_detail
from kactors.scenario.loader import LoadedScenario, load, located
from kactors.scenario.oracles.end_state import SameEnd
from kactors.scenario.replay import replay_source
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run import Options
from kactors.scenario.runner.run_environment import SHARED
from kactors.scenario.scenario import Scenario
from kactors.scenario.token import Token, with_fault_names
from kactors.search.campaign import Campaign
from kactors.search.run_summary import FurtherViolation, Run
lazy from kactors.forks.forked_process import Death
lazy from kactors.scenario.campaigns.branches import Branches
lazy from kactors.scenario.campaigns.futures import COPIES_MAX, run_with_futures
lazy from kactors.scenario.report.page import draw
lazy from kactors.scenario.storms.selection import with_only_faults

__all__ = ["of_file", "run_file", "run_of", "spread_seeds"]

#: Fewer seeds than these have a start of the cluster each.
_STARTS_LEAST: Final = 10
_FURTHER: Final = "Run with --keep-going to reach this failure: "


def spread_seeds(count: int) -> tuple[int, ...]:
    """Return a number of sorted seeds that cover many different cluster starts.

    Up to ten seeds have a start each. With more than twenty, two seeds share each start: compared
    with ten seeds for each start, this takes a sixth more time, and tests five times as many
    starts.

    Example:
        >>> spread_seeds(3), spread_seeds(12)
        ((0, 10, 20), (0, 1, 10, 11, 20, 30, 40, 50, 60, 70, 80, 90))
    """
    starts = max(min(count, _STARTS_LEAST), -(-count // 2))
    return tuple(sorted(SHARED * (index % starts) + index // starts for index in range(count)))


def run_file(
    path: str,
    seeds: Sequence[int],
    *,
    reference: bool = False,
    keep_going: bool = False,
    acceptance: Acceptance = NOTHING_ACCEPTED,
    futures: int = 0,
    images: Sequence[str] = (),
    detail: str | None = None,
    lean: bool | None = None,
    faults: tuple[str, ...] = (),
    in_worker: bool = False,
) -> "Iterator[Run | Death]":
    """Run a scenario file with several seeds, each in a copy of this process.

    Args:
        seeds: the seeds; neighbouring ones share the start of the cluster, whose time counts for
            the first.
        reference: whether to compare the end states with those of runs without faults.
        keep_going: whether to continue after the first violation of a run.
        acceptance: the violations after which a run continues in any case.
        futures: how many futures of its states are run after a run that held; they count as one
            run with it.
        images: paths of images that replace those of the scenario.
        detail, lean: replace those of the scenario's topology. At ``fast``, some seeds are exact;
            see `kactors.scenario.detail.is_exact_seed`.
        faults: the names of random faults that replace those of the scenario.
        in_worker: whether this process ends afterwards, so that the last seed needs no copy.

    Raises:
        BrokenFile: it cannot be run.
    """
    loaded = load(Path(path), images)
    chosen = with_detail(with_only_faults(loaded.scenario, faults), detail, lean)
    drawn: list[tuple[str, tuple[int, ...]]] = []
    options = Options(
        reference=reference or loaded.reference, keep_going=keep_going, acceptance=acceptance
    )
    copies = COPIES_MAX if futures else 0
    with located(loaded.path, loaded.source), Branches(options, copies) as branches:
        for seed in seeds:
            keep = partial(_run_with_page, loaded, drawn, faults)
            scenario = for_hunt(chosen, seed)
            branches.is_last = in_worker and seed == seeds[-1] and not futures
            with closing(run_with_futures(branches, scenario, seed, keep, futures)) as runs:
                run = _combine_results(runs, acceptance)
            if isinstance(run, Run):
                drawn.extend((failed.finding.id, run.size) for failed in run.by_failure())
            yield run


def run_group(path: str, *arguments: Any, **settings: Any) -> "Iterator[Run | Death]":
    """Call `run_file` in a worker; an argument before the seeds replaces the scenario's name."""
    *label, seeds = arguments
    for run in run_file(path, seeds, in_worker=True, **settings):
        yield attrs.evolve(run, scenario=label[0]) if label and isinstance(run, Run) else run


def _combine_results(runs: "Iterator[Run | Death]", acceptance: Acceptance) -> "Run | Death":
    """Return the first failed run, or else the first run, with the totals so far."""
    first = next(runs)
    if isinstance(first, Death):
        return first
    whole = Campaign()
    whole.add(first)
    shown = first
    while not shown.fails(acceptance) and (following := next(runs, None)) is not None:
        if isinstance(following, Death):
            return following
        whole.add(following)
        shown = following if following.signature else shown
    return attrs.evolve(
        shown,
        virtual_s=whole.virtual_s,
        wall_s=sum(result.wall_s for result in whole.results),
        accepted=tuple(filter(acceptance.accepts, whole.findings)),
        faults=whole.faults,
        probes=dict(whole.probes),
        coverage=attrs.evolve(whole.coverage[first.scenario], runs=1),
    )


def _run_with_page(
    loaded: LoadedScenario,
    drawn: Collection[tuple[str, tuple[int, ...]]],
    faults: tuple[str, ...],
    outcome: Outcome,
) -> Run:
    """Return the result for a campaign, with an HTML page if it is the smallest of its cause."""
    outcome = attrs.evolve(outcome, replay=with_fault_names(outcome.replay, faults))
    outcome = of_file(outcome, loaded)
    run = run_of(loaded, outcome)
    has_page = {cause for cause, size in drawn if size <= run.size}
    if all(failed.finding.id in has_page for failed in run.by_failure()):
        return run
    return attrs.evolve(run, page=draw(outcome))


def of_file(outcome: Outcome, loaded: LoadedScenario) -> Outcome:
    """Return an outcome with what its file adds, and with a token that repeats its failure."""
    if any(violation.by == SameEnd.name for violation in outcome.violations):
        token = attrs.evolve(Token.parse(outcome.replay), reference=True)
        outcome = attrs.evolve(outcome, replay=str(token))
    # A replay file may be about a failure of the start, which needs neither a goal nor a fault.
    has_passed = not (outcome.new_violations or outcome.interrupted)
    if has_passed and not loaded.scenario.is_saved and _only_starts(loaded.scenario, outcome):
        text = (
            "the scenario has no goal, fault or step, so it shows only that its workload starts: "
            "add `goals`, `faults` or a `script`"
        )
        outcome = outcome.with_warnings(
            [Notice("scenario-empty", text, scenario=loaded.scenario.name)]
        )
    return attrs.evolve(outcome, file=loaded.path, about=loaded.about)


def _only_starts(scenario: Scenario, outcome: Outcome) -> bool:
    parts = (scenario.goals, scenario.script, scenario.load, scenario.clients, scenario.programs)
    return not (outcome.coverage.faults_listed or scenario.api_clients.count or any(parts))


def further_mark(signature: str) -> str:
    """Return the comment of a replay file whose failure is not the first violation of its run."""
    return f"{_FURTHER}{json.dumps(signature)}"


def further_signature(source: str) -> str:
    """Return the signature in a replay file's `further_mark`; empty if it has none."""
    mark = re.search(rf'^# {_FURTHER}(".*")$', source, re.MULTILINE)
    with suppress(ValueError):  # the file may have been edited
        return str(json.loads(mark[1])) if mark else ""
    return ""


def _coverage_for_hunt(outcome: Outcome) -> Coverage:
    """Return the coverage of a run with what one seed may lack, but not all seeds of a hunt."""
    untested = {
        key: notice.in_case("") if notice and notice.code == "step-unfinished" else notice
        for key, notice in outcome.coverage.untested.items()
    }
    return attrs.evolve(outcome.coverage, untested=untested).requiring(*outcome.fault_evidence)


def run_of(loaded: LoadedScenario, outcome: Outcome) -> Run:
    """Return the part of an outcome that a campaign keeps."""
    violations: dict[str, FurtherViolation] = {}
    for violation in outcome.violations:
        finding = outcome.finding_of(violation)
        if finding.id in violations:
            continue
        why = "\n".join(violation.details())
        description = f"{violation.text}\n{why}".rstrip()
        if violations:
            description = f"{further_mark(violation.signature)}\n{description}"
        compared = violation.by == SameEnd.name
        source = replay_source(
            loaded, outcome.scenario, outcome.seed, printable(description), reference=compared
        )
        violations[finding.id] = FurtherViolation(violation.signature, finding, why, source)
    first, *further = violations.values() or [FurtherViolation("", "")]
    return Run(
        scenario=outcome.scenario.name,
        seed=outcome.seed,
        signature=outcome.signature,
        text=first.text,
        further=tuple(further),
        replay=outcome.replay,
        source=first.source,
        digest=outcome.digest,
        virtual_s=outcome.virtual_s,
        wall_s=outcome.wall_s,
        faults=outcome.faults,
        probes=outcome.probes,
        availability=tuple(outcome.timeline.availability),
        why=first.why,
        coverage=_coverage_for_hunt(outcome),
        size=(len(outcome.scenario.plan),),
        detail=f"{outcome.detail}, lean" if outcome.lean else outcome.detail,
        exact_because=outcome.scenario.exact_because,
    )
