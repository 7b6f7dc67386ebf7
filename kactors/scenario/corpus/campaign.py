"""The campaign of ``kactors corpus``: its jobs, its replay files, its table and its JSON."""

import re
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import attrs

from kactors.console.plain_text import counted
from kactors.console.terminal_text import shell_command
from kactors.scenario.campaigns.planted_marks import with_mark
from kactors.scenario.campaigns.shrink import RUNS_MAX
from kactors.scenario.corpus.planted_bugs import (
    REPLAYS,
    Catch,
    Limits,
    Perturb,
    Planted,
    catching,
    load_planted,
)
from kactors.scenario.errors import NothingPlanted
from kactors.search.failure_files import FailureFiles
from kactors.search.planted_bugs import BugHunt, Column
from kactors.search.run_summary import Run
from kactors.search.user_code import import_from

_COLUMNS: Final = (
    Column("bug", is_text=True, least=None),
    Column("scenario", is_text=True),
    Column("seed"),
    Column("runs"),
    Column("faults"),
    Column("shrunk"),
    Column("replayed"),
    Column("CPU s"),
    Column("violation", is_text=True, least=24),
)


def chosen_bugs(package: str, only: Sequence[str]) -> list[Planted]:
    """Return the named bugs of a corpus, or all.

    Raises:
        NothingPlanted: the corpus or one of the bugs does not exist.
    """
    import_from()
    known = {bug.id: bug for bug in load_planted(package)}
    for name in only:
        if name not in known:
            raise NothingPlanted(f"no bug is called {name!r}; there are {', '.join(known)}")
    return [known[name] for name in only or known]


def catch_bug(
    package: str,
    name: str,
    seeds: Sequence[int],
    shrink: bool,
    _: Sequence[int],
    *,
    perturb: Perturb,
    detail: str | None = None,
    limits: Limits | None = None,
) -> Iterator[Catch]:
    """Search for one bug; runs in a worker, perhaps on another machine."""
    (planted,) = chosen_bugs(package, (name,))
    with TemporaryDirectory() as folder:
        results = catching(
            planted,
            seeds,
            Path(folder),
            perturb=perturb,
            runs_max=RUNS_MAX if shrink else 1,
            detail=detail,
            limits=limits,
        )
        for result in results:
            source = result.source and with_mark(result.source, package, name)
            yield attrs.evolve(result, source=source)


def corpus_hunt(package: str, total: int, files: FailureFiles) -> BugHunt[Catch, Catch]:
    """Return the form of the results for some bugs of a corpus."""
    return BugHunt(
        kind=Catch,
        label="bugs caught",
        total=total,
        save=partial(_write_replay, files),
        rows=list,
        run_of=partial(_run_of, package),
        columns=_COLUMNS,
        cells=_table_cells,
        is_found=lambda catch: catch.caught,
        as_json=partial(as_json, of=total),
    )


def _write_replay(files: FailureFiles, result: Catch) -> str:
    if not result.source:
        return ""
    name = re.sub(r"\W", "_", f"{result.scenario}_{result.id}")
    file = files.write_text(f"{name}.py", result.source)
    return "" if file is None else shell_command("kactors", "replay", file)


def _run_of(package: str, result: Catch) -> Run:
    """Return the hunt for a bug as a run of a campaign, which fails if the bug was not caught."""
    missed = "" if result.caught else "not caught"
    return Run(
        scenario=result.id,
        seed=result.seed or 0,
        signature=missed,
        text=missed and f"not caught by {counted(result.runs, 'run')}: {result.breaks}",
        command=shell_command("kactors", "corpus", "--corpus", package, "--only", result.id),
        wall_s=result.cpu_s,
    )


def as_json(catches: Sequence[Catch], of: int) -> dict[str, Any]:
    """Return the JSON object of ``--json``; ``docs/reference/json.md`` describes it."""
    return {
        "bugs": [
            {**attrs.asdict(catch), "caught": catch.caught, "cpu_s": round(catch.cpu_s, 1)}
            for catch in catches
        ],
        "caught": sum(catch.caught for catch in catches),
        "of": of,
    }


def _table_cells(catch: Catch) -> tuple[str, ...]:
    return (
        catch.id,
        f"{catch.scenario}, {catch.component}" if catch.component else catch.scenario,
        _number_or_dash(catch.seed),
        str(catch.runs),
        _number_or_dash(catch.faults),
        _number_or_dash(catch.shrunk_faults),
        f"{catch.replayed}/{REPLAYS}" + ("" if catch.holds_without or catch.seed is None else "!"),
        f"{catch.cpu_s:.0f}",
        catch.signature or f"not found: {catch.breaks}",
    )


def _number_or_dash(number: int | None) -> str:
    return "-" if number is None else str(number)
