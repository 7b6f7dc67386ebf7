"""The levels of detail side by side: do they find the same, and how much faster is ``fast``?"""

import os
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import attrs
import click

from benchmarks.report import Report, Row, machine, show
from kactors.forks.forked_process import Death, in_copy
from kactors.operators.planted_bugs import perturb_planted
from kactors.scenario import Scenario
from kactors.scenario.campaigns.branches import Branches
from kactors.scenario.corpus.planted_bugs import Catch, Planted, catching, load_planted
from kactors.scenario.detail import with_detail
from kactors.scenario.loader import find_files, load
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run import Options

_HERE: Final = Path(__file__).parents[1]
#: As many as ``kactors corpus`` tries.
_BUG_SEEDS: Final = 20
_LEVELS: Final = ("fast", "exact")


def _cpu_s() -> float:
    return sum(os.times()[:4])


@attrs.frozen
class Verdicts:
    """The verdict of each seed of a scenario at one level, and the CPU time of all."""

    by_seed: dict[int, str]
    cpu_s: float


def _verdict(outcome: Outcome) -> str:
    return f"{outcome.verdict} {outcome.signature}".strip()


def verdicts_of(scenario: Scenario, seeds: Sequence[int], *, reference: bool) -> Verdicts:
    """Run seeds of a scenario as a hunt does, in copies of one started cluster."""
    began_s, by_seed = _cpu_s(), {}
    with Branches(Options(reference=reference)) as branches:
        for seed in seeds:
            verdict = branches.run(scenario, seed, _verdict)
            by_seed[seed] = f"died: {verdict.why}" if isinstance(verdict, Death) else verdict
    return Verdicts(by_seed, _cpu_s() - began_s)


def verdict_rows(paths: Sequence[Path], count: int, problems: list[str]) -> Iterator[Row]:
    """Yield the CPU time of each scenario at both levels; note the seeds whose verdicts differ."""
    for path in find_files(paths):
        loaded = load(path)
        name, fast = loaded.scenario.name, with_detail(loaded.scenario, "fast")
        seeds = [seed for seed in range(count) if not fast.drawn(seed).exact_because]
        if not seeds:
            click.echo(f"{name}: exact, because {fast.drawn(0).exact_because}", err=True)
            continue
        ours, exact = (
            verdicts_of(with_detail(fast, level), seeds, reference=loaded.reference)
            for level in _LEVELS
        )
        differing = [
            f"{name}, seed {seed}: {ours.by_seed[seed]} at fast, {exact.by_seed[seed]} at exact"
            for seed in seeds
            if ours.by_seed[seed] != exact.by_seed[seed]
        ]
        problems += differing
        held = sum(verdict == "held" for verdict in ours.by_seed.values())
        label = f"{name}: {len(seeds) - len(differing)} of {len(seeds)} verdicts equal, {held} held"
        times = f"{ours.cpu_s:.1f} and {exact.cpu_s:.1f} CPU s"
        click.echo("\n  ".join((f"{label}; {times}", *differing)), err=True)
        yield Row(label, ours.cpu_s, "CPU s", exact.cpu_s, "exact", exact.cpu_s / ours.cpu_s)


def search(bug: Planted, count: int, level: str) -> Catch:
    """Return the result of the search for a bug, without shrinking, from a copy of this process."""

    def first_result() -> Catch:
        with TemporaryDirectory() as folder:
            return next(
                catching(bug, range(count), Path(folder), perturb=perturb_planted, detail=level)
            )

    result = in_copy(first_result)
    if isinstance(result, Death):
        raise click.ClickException(f"the search for {bug.id} {result.why}")
    return result


def bug_rows(only: Sequence[str], count: int, problems: list[str]) -> Iterator[Row]:
    """Yield the CPU time that each level takes to find each bug; note those that `fast` misses."""
    sys.path.insert(0, str(_HERE))  # the bugs are defined beside the tests
    for bug in load_planted("tests.corpus"):
        if (bug.id not in only) if only else bug.id.startswith("etcd"):
            continue
        ours, exact = (search(bug, count, level) for level in _LEVELS)
        runs = " and ".join(
            "missed" if result.seed is None else f"{result.runs} runs" for result in (ours, exact)
        )
        label = f"{bug.id}: {runs}"
        if ours.detail == "exact":
            label += " (exact at both)"
        if ours.seed is None and exact.seed is not None:
            problems.append(f"{bug.id} is found only at exact")
        click.echo(f"{label}; {ours.cpu_s:.1f} and {exact.cpu_s:.1f} CPU s", err=True)
        yield Row(label, ours.cpu_s, "CPU s", exact.cpu_s, "exact", exact.cpu_s / ours.cpu_s)


@click.command(name="detail")
@click.option(
    "--scenario",
    "paths",
    type=click.Path(exists=True, path_type=Path),
    multiple=True,
    help="Compare only the verdicts of this file or directory; may be repeated.",
)
@click.option("--bug", "only", multiple=True, help="Search only for this bug; may be repeated.")
@click.option("--bugs", "all_bugs", is_flag=True, help="Search only for the planted bugs.")
@click.option(
    "--seeds", type=click.IntRange(1), default=10, show_default=True, help="Seeds of each scenario."
)
@click.option("--quick", is_flag=True, help="One bug: a smoke test.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON instead of a table.")
def main(
    *,
    paths: Sequence[Path],
    only: Sequence[str],
    all_bugs: bool,
    seeds: int,
    quick: bool,
    as_json: bool,
) -> None:
    """Compare the verdicts of the shipped scenarios, and the planted bugs, at fast and at exact.

    The bugs of etcd itself are left out. The exit status is 1 if a verdict differs, or if only
    exact finds a bug.
    """
    only = ("k8s#24597",) if quick else only
    rows: list[Row] = []
    problems: list[str] = []
    is_all = not (paths or only or all_bugs)
    if only or all_bugs or is_all:
        rows += bug_rows(only, _BUG_SEEDS, problems)
    if paths or is_all:
        rows += verdict_rows(paths or [_HERE / "scenarios"], seeds, problems)
    ours_s, exact_s = sum(row.ours for row in rows), sum(row.baseline or 0 for row in rows)
    if len(rows) > 1:
        rows.append(Row("all", ours_s, "CPU s", exact_s, "exact", exact_s / ours_s))
    show(Report("detail", machine(), rows), as_json=as_json)
    if problems:
        raise click.ClickException("\n".join(problems))


if __name__ == "__main__":
    main()
