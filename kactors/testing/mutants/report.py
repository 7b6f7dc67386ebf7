"""The results of ``kactors mutants``: its table, its JSON and its files."""

from collections import defaultdict
from collections.abc import Sequence
from functools import partial
from typing import Any, Final

from kactors.console.plain_text import counted
from kactors.console.terminal_text import shell_command
from kactors.search.failure_files import FailureFiles
from kactors.search.planted_bugs import BugHunt, Column
from kactors.search.run_summary import Run
from kactors.testing.mutants.grading import Grade, Try, grade
from kactors.testing.mutants.mutant import Mutant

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


def mutant_hunt(package: str, chosen: Sequence[Mutant], files: FailureFiles) -> BugHunt[Try, Grade]:
    """Return the form of the results for some mutants of a corpus."""
    return BugHunt(
        kind=Try,
        label="mutants found",
        total=len(chosen),
        save=partial(_write_schedule, files=files, package=package),
        rows=partial(_grades, chosen),
        run_of=partial(_run_of, package),
        columns=_COLUMNS,
        cells=_table_cells,
        is_found=is_found,
        as_json=partial(as_json, of=len(chosen)),
    )


def _grades(chosen: Sequence[Mutant], results: list[Try]) -> list[Grade]:
    """Return the grades of all mutants with at least one finished hunt."""
    tries: dict[str, list[Try]] = defaultdict(list)
    for result in results:
        tries[result.mutant].append(result)
    return [grade(mutant, tries[mutant.name]) for mutant in chosen if tries[mutant.name]]


def _rerun_command(result: Try, package: str) -> str:
    options = ("--corpus", package, "--only", result.mutant, "--seed", result.seed, "--tries", 1)
    faults = ("--fault", ",".join(result.faults)) if result.faults else ()
    return shell_command("kactors", "mutants", *options, *faults)


def _run_of(package: str, result: Try) -> Run:
    """Return a try as a run of a campaign, which fails if it has not found the bug."""
    missed = "" if result.found is not None else "not found"
    return Run(
        scenario=result.mutant,
        seed=result.seed,
        signature=missed,
        text=missed and f"not found by {counted(result.trials, 'schedule')}",
        command=_rerun_command(result, package),
        wall_s=result.cpu_s,
    )


def _write_schedule(result: Try, files: FailureFiles, package: str) -> str:
    """Write the schedule that revealed a bug; return the command that replays it, if any."""
    if result.found is None:
        return ""
    failure = result.found
    text = (
        f"{result.mutant}: {failure.text}\n"
        f"Found by schedule {result.trials - 1} of seed {result.seed}; to find it again:\n"
        f"{_rerun_command(result, package)}\n\n"
        f"{result.shrunk or failure.schedule}\n"
    )
    name = f"mutant_{result.mutant}_{result.seed}"
    files.write_text(f"{name}.txt", text)
    file = files.write_text(f"{name}.json", result.replay_text) if result.replay_text else None
    return "" if file is None else shell_command("kactors", "replay", file)


def is_found(result: Grade) -> bool:
    """Return whether a mutant was found in at least half of its hunts."""
    return 2 * result.found >= result.tries


def as_json(grades: Sequence[Grade], of: int) -> dict[str, Any]:
    """Return the JSON object of ``--json``; ``docs/reference/json.md`` describes it."""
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
