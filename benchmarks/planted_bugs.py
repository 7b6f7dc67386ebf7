"""Benchmark of storms: the CPU seconds until they find planted bugs, beside another version.

Bugs are chosen by lot from `kactors mutants` and `kactors corpus`, or all are taken. Each is hunted
in turn by this tree and by the other one, with the same seed and budget, in processes of their own:

* a mutant with `kactors mutants`;
* a bug of a cluster with storms: in its scenario, a storm takes the place of faults that were
  written for the bug. A run counts if it breaks the promise of the bug, and does not without it.

The other tree is a checkout, whose ``.venv`` is used if it has one. Finished tries are kept in a
file, so that a measurement that was ended goes on from it.
"""

import json
import statistics
import sys
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import attrs
import click

from benchmarks.scale import Checkout
from kactors.runtime.random import stream
from kactors.scenario.corpus.planted_bugs import load_planted
from kactors.testing.mutants.corpus import load_corpus

_HERE: Final = Path(__file__).parents[1]
_TRY: Final = Path(__file__).with_name("planted_bug_try.py")


@attrs.frozen
class Try:
    """One hunt: which bug, by which tree, and how it ended."""

    kind: str
    bug: str
    tree: str
    seed: int
    found: bool
    runs: int
    cpu_s: float


@attrs.frozen
class Lot:
    """What is hunted: the names of bugs, the seeds, and the budget of each try in CPU seconds."""

    kind: str
    bugs: tuple[str, ...]
    seeds: tuple[int, ...]
    budget_s: float


def drawn(kind: str, count: int, lot: int, seeds: tuple[int, ...], budget_s: float) -> Lot:
    """Choose bugs by lot; the same number chooses the same ones."""
    if kind == "mutants":
        names = [mutant.name for mutant in load_corpus("tests.mutants").mutants]
    else:
        names = [planted.id for planted in load_planted("tests.corpus")]
    chosen = stream(lot, "planted bugs", kind).sample(sorted(names), min(count, len(names)))
    return Lot(kind, tuple(sorted(chosen)), seeds, budget_s)


@attrs.frozen
class Tree:
    """A tree that is measured, and how many futures its runs of clusters have."""

    path: Path
    futures: int = 0


def hunt(kind: str, bug: str, tree: Tree, seed: int, budget_s: float) -> tuple[bool, int, float]:
    """Hunt a bug in a tree; return whether it was found, the runs and the CPU seconds."""
    with TemporaryDirectory() as replays:
        if kind == "mutants":
            options = f"--seed {seed} --cpu-time-per-try {budget_s} --tries 1 --no-shrink"
            options += " --jobs 1 --json -"
            command = ["-m", "kactors", "mutants", "--only", bug, "--replays", replays]
            command += options.split()
        else:
            command = [str(_TRY), bug, str(seed), str(budget_s), str(tree.futures)]
        with Checkout.at(tree.path).start(*command) as process:
            output, _ = process.communicate()
    if process.returncode not in (0, 1) or not output:
        raise click.ClickException(f"{' '.join(process.args)} ended with {process.returncode}")
    answer: dict[str, Any] = json.loads(output)
    if kind == "mutants":
        (answer,) = answer["mutants"]
        return answer["found"], int(answer["schedules_median"]), answer["cpu_s_median"]
    return answer["found"], answer["runs"], answer["cpu_s"]


def hunts(lot: Lot, trees: dict[str, Tree], results: Path) -> Iterator[Try]:
    """Yield all tries of a lot, the trees in turn; those that a file has are not made again."""
    lines = results.read_text().splitlines() if results.exists() else []
    known = {
        (attempt.kind, attempt.bug, attempt.tree, attempt.seed): attempt
        for attempt in map(_read, lines)
    }
    for seed in lot.seeds:
        for bug in lot.bugs:
            for name, tree in trees.items():
                if tree.futures and lot.kind == "mutants":
                    continue  # their runs have none
                done = known.get((lot.kind, bug, name, seed))
                if done is None:
                    figures = hunt(lot.kind, bug, tree, seed, lot.budget_s)
                    done = Try(lot.kind, bug, name, seed, *figures)
                    with results.open("a") as file:
                        file.write(json.dumps(attrs.asdict(done)) + "\n")
                yield done


def _read(line: str) -> Try:
    return Try(**json.loads(line))


def table(tries: list[Try], names: list[str]) -> str:
    """Return the Markdown table of all tries, with a last row for each kind."""
    lines = [f"| bug | {' | '.join(names)} |", f"|---|{'--:|' * len(names)}"]
    for kind in dict.fromkeys(attempt.kind for attempt in tries):
        mine = [attempt for attempt in tries if attempt.kind == kind]
        for bug in dict.fromkeys(attempt.bug for attempt in mine):
            cells = [
                ", ".join(
                    f"{'' if attempt.found else '> '}{attempt.cpu_s:.1f}"
                    for attempt in mine
                    if (attempt.bug, attempt.tree) == (bug, name)
                )
                or "-"
                for name in names
            ]
            lines.append(f"| {bug} | {' | '.join(cells)} |")
        sums = [[attempt for attempt in mine if attempt.tree == name] for name in names]
        cells = [
            f"{sum(attempt.found for attempt in own)} of {len(own)}, "
            f"median {statistics.median(attempt.cpu_s for attempt in own):.1f}"
            if own
            else "-"
            for own in sums
        ]
        lines.append(f"| **all {kind}** | {' | '.join(cells)} |")
    return "\n".join(lines) + "\n"


@click.command()
@click.option("--against", type=click.Path(exists=True, path_type=Path), help="The other tree.")
@click.option("--mutants", default=12, show_default=True, help="Number of mutants.")
@click.option("--corpus", default=12, show_default=True, help="Number of bugs of clusters.")
@click.option("--bug", "named", multiple=True, help="Hunt this bug of a cluster, and no lot.")
@click.option("--futures", default=0, help="Measure runs with so many futures, too.")
@click.option("--lot", default=0, show_default=True, help="Seed of the lot that chooses them.")
@click.option("--seeds", "count", default=1, show_default=True, help="Number of tries of each.")
@click.option("--seed", default=1000, show_default=True, help="First seed; the next is 1000 more.")
@click.option("--budget", default=10.0, show_default=True, help="CPU seconds for a mutant.")
@click.option("--cluster-budget", default=30.0, show_default=True, help="The same for a cluster.")
@click.option(
    "--results",
    default="planted_bugs.jsonl",
    show_default=True,
    type=click.Path(path_type=Path),
    help="File of finished tries.",
)
def main(
    against: Path | None,
    mutants: int,
    corpus: int,
    named: tuple[str, ...],
    futures: int,
    lot: int,
    count: int,
    seed: int,
    budget: float,
    cluster_budget: float,
    results: Path,
) -> None:
    """Hunt planted bugs by lot, and print a Markdown table of the CPU seconds that it took."""
    trees = {"this tree": Tree(_HERE)}
    if futures:
        trees[f"with {futures} futures"] = Tree(_HERE, futures)
    if against is not None:
        trees[against.name] = Tree(against.resolve())
    seeds = tuple(seed + 1000 * number for number in range(count))
    lots = (
        drawn("mutants", mutants, lot, seeds, budget),
        drawn("corpus", corpus, lot, seeds, cluster_budget),
    )
    if named:
        lots = (Lot("corpus", named, seeds, cluster_budget),)
    tries = []
    for attempt in (
        done for chosen in lots if chosen.bugs for done in hunts(chosen, trees, results)
    ):
        tries.append(attempt)
        verdict = f"{attempt.bug}, {attempt.tree}: {'found' if attempt.found else 'not found'}"
        click.echo(f"{verdict} in {attempt.runs} runs, {attempt.cpu_s:.1f} CPU s", err=True)
    click.echo(table(tries, list(trees)), nl=False)


if __name__ == "__main__":
    sys.exit(main())
