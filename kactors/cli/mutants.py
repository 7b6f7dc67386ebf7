"""``kactors mutants``: measures how soon the Raft and etcd storms find planted bugs."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any, Final

import click

from kactors.cli.failure_files import FailureFiles
from kactors.cli.hunting import Group, Hunting, hunting_options
from kactors.cli.options import import_from_here, markdown_option, replays_option, seed_option
from kactors.cli.planted_bugs import BugHunt, Column, check_all, corpus_option, only_option

if TYPE_CHECKING:
    from kactors.search.campaign import Run
    from kactors.testing.mutants.grading import Grade, Try
    from kactors.testing.mutants.mutant import Mutant


@click.command()
@click.option(
    "--budget",
    type=click.FloatRange(min=0.1),
    default=300.0,
    show_default=True,
    help="CPU time for each try in seconds.",
)
@click.option(
    "--tries",
    type=click.IntRange(min=1),
    default=3,
    show_default=True,
    help="Number of tries for each bug, with successive seeds.",
)
@seed_option
@only_option
@corpus_option("tests.mutants")
@click.option(
    "--shrink/--no-shrink",
    default=True,
    show_default=True,
    help="Shrink the schedule that finds a bug, in the first try of each.",
)
@replays_option
@markdown_option
@hunting_options(strict=False)
@click.pass_context
def mutants(
    context: click.Context,
    budget: float,
    tries: int,
    seed: int,
    only: tuple[str, ...],
    package: str,
    replays: Path,
    markdown: IO[str] | None,
    hunting: Hunting,
    *,
    shrink: bool,
) -> None:
    """Measure how soon random faults reveal planted bugs.

    Known bugs of Raft implementations are planted in the code of kactors one at a time, and hunted
    with random schedules. A bug counts as found if at least half of its tries find it. The
    schedule that finds a bug is written to a file before it is shrunk; the files of --json and
    --markdown are updated after each try.

    Run it from the root of a checkout: the bugs are defined beside the tests.

    Examples:
      kactors mutants --only vote-given-twice --tries 5
      kactors mutants --budget 60 --tries 1 --no-shrink --json mutants.json

    Exit status:
      0  all bugs were found
      1  a bug was not found, or the campaign was interrupted
      2  usage error, or a bug that does not fit the code
    """
    from kactors.testing.mutants.corpus import load_corpus
    from kactors.testing.mutants.grading import Try, try_mutant
    from kactors.testing.mutants.mutant import MutantError

    import_from_here()
    try:
        corpus = load_corpus(package)
        chosen = [corpus.named(name) for name in only] or list(corpus.mutants)
        check_all(chosen)
    except MutantError as problem:
        raise click.UsageError(str(problem), context) from None
    files = FailureFiles(replays)
    bugs: BugHunt[Try, Grade] = BugHunt(
        kind=Try,
        save=partial(_write_schedule, files=files, package=package),
        rows=partial(_grades, chosen),
        run_of=partial(_run_of, package),
        columns=_COLUMNS,
        cells=_table_cells,
        is_found=is_found,
        as_json=partial(as_json, of=len(chosen)),
        markdown=markdown,
    )
    groups = [
        Group(mutant.name, (package, mutant.name, budget, shrink and count == 0), (seed + count,))
        # Every bug gets its first try before any gets a second, in case of an interruption.
        for count in range(tries)
        for mutant in chosen
    ]
    all_found = bugs.run(hunting, try_mutant, groups, len(chosen), "mutants found")
    context.exit(0 if all_found else 1)


def _grades(chosen: Sequence[Mutant], results: list[Try]) -> list[Grade]:
    """Return the grades of all mutants with at least one finished hunt."""
    from kactors.testing.mutants.grading import grade

    tries: dict[str, list[Try]] = defaultdict(list)
    for result in results:
        tries[result.mutant].append(result)
    return [grade(mutant, tries[mutant.name]) for mutant in chosen if tries[mutant.name]]


def _rerun_command(result: Try, package: str) -> str:
    return (
        f"kactors mutants --corpus {package} --only {result.mutant} --seed {result.seed} --tries 1"
    )


def _run_of(package: str, result: Try) -> Run:
    """Return a try as a run of a campaign, which fails if it has not found the bug."""
    from kactors.search.campaign import Run

    missed = "" if result.found is not None else "not found"
    return Run(
        scenario=result.mutant,
        seed=result.seed,
        signature=missed,
        text=missed and f"not found by {result.trials} schedules",
        command=_rerun_command(result, package),
        wall_s=result.cpu_s,
    )


def _write_schedule(result: Try, files: FailureFiles, package: str) -> None:
    """Write the schedule that revealed a bug, and print the command that repeats it."""
    if result.found is None:
        return
    failure = result.found
    text = (
        f"{result.mutant}: {failure.text}\n"
        f"Found by schedule {result.trials - 1} of seed {result.seed}; to find it again:\n"
        f"{_rerun_command(result, package)}\n\n"
        f"{result.shrunk or failure.schedule}\n"
    )
    files.write_text(f"mutant_{result.mutant}_{result.seed}.txt", text)


_COLUMNS: Final = (
    Column("row"),
    Column("mutant", is_text=True, least=None, is_code=True),
    Column("found"),
    Column("schedules"),
    Column("p95"),
    Column("CPU s"),
    Column("p95"),
    Column("faults"),
    Column("violation", is_text=True),
)


def is_found(result: Grade) -> bool:
    """Return whether a mutant was found in at least half of its hunts."""
    return 2 * result.found >= result.tries


def as_json(grades: Sequence[Grade], of: int) -> dict[str, Any]:
    """Return the JSON object of ``--json``; ``docs/json.md`` describes it."""
    return {
        "mutants": [
            {
                "name": grade.name,
                "number": grade.number,
                "found": is_found(grade),
                "tries": grade.tries,
                "tries_found": grade.found,
                "schedules_median": grade.schedules_median,
                "schedules_p95": grade.schedules_p95,
                "cpu_s_median": round(grade.cpu_s_median, 3),
                "cpu_s_p95": round(grade.cpu_s_p95, 3),
                "shrunk_faults": grade.shrunk_faults,
                "shrunk": grade.shrunk,
                "invariants": list(grade.invariants),
                "source": grade.source,
            }
            for grade in grades
        ],
        "found": sum(map(is_found, grades)),
        "of": of,
    }


def _table_cells(grade: Grade) -> tuple[str, ...]:
    return (
        str(grade.number),
        grade.name,
        f"{grade.found}/{grade.tries}",
        f"{grade.schedules_median:.0f}",
        f"{grade.schedules_p95:.0f}",
        f"{grade.cpu_s_median:.1f}",
        f"{grade.cpu_s_p95:.1f}",
        "-" if grade.shrunk_faults is None else str(grade.shrunk_faults),
        "; ".join(dict.fromkeys(text.partition(":")[0] for text in grade.invariants)) or "-",
    )
