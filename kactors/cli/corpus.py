"""``kactors corpus``: checks that scenarios reveal planted bugs of Kubernetes and etcd."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import IO, TYPE_CHECKING, Any, Final

import attrs
import click

from kactors.cli.detail import detail_option
from kactors.cli.failure_files import FailureFiles
from kactors.cli.hunting import Group, Hunting, hunting_options
from kactors.cli.options import import_from_here, markdown_option, replays_option, seeds_option
from kactors.cli.planted_bugs import BugHunt, Column, check_all, corpus_option, only_option
from kactors.cli.scenarios import VIOLATED, broken_files_end

if TYPE_CHECKING:
    from kactors.scenario.campaigns.planted_bugs import Catch, Planted
    from kactors.search.campaign import Run


@click.command()
@only_option
@seeds_option("0:20")
@click.option(
    "--shrink/--no-shrink",
    default=True,
    show_default=True,
    help="Shrink the run that reveals a bug.",
)
@corpus_option("tests.corpus")
@detail_option
@replays_option
@markdown_option
@hunting_options(strict=False)
@click.pass_context
def corpus(
    context: click.Context,
    only: tuple[str, ...],
    seeds: Sequence[int],
    shrink: bool,
    package: str,
    detail: str | None,
    replays: Path,
    markdown: IO[str] | None,
    hunting: Hunting,
) -> None:
    """Check that scenarios reveal planted bugs of Kubernetes and etcd.

    Each bug was found in a real cluster. It is planted in the code of kactors, and its scenario is
    run with one seed after the other until the bug shows. That run is written to a replay file,
    shrunk, replayed three times, and run once more without the bug, which must pass.

    Run it from the root of a checkout: the bugs are defined beside the tests.

    Examples:
      kactors corpus --only k8s#24597
      kactors corpus --seeds 0:100 --json corpus.json
      kactors corpus --no-shrink

    Exit status:
      0  all bugs were revealed
      1  a bug was not revealed, or the campaign was interrupted
      2  usage error, or a bug that does not fit the code
    """
    from kactors.scenario.campaigns.planted_bugs import Catch

    with broken_files_end(context):
        chosen = _chosen(package, only)
        check_all(chosen)
        bugs: BugHunt[Catch, Catch] = BugHunt(
            kind=Catch,
            save=partial(_write_replay, FailureFiles(replays)),
            rows=list,
            run_of=partial(_run_of, package),
            columns=_COLUMNS,
            cells=_table_cells,
            is_found=lambda catch: catch.caught,
            as_json=partial(as_json, of=len(chosen)),
            markdown=markdown,
        )
        groups = [Group(bug.id, (package, bug.id, tuple(seeds), shrink), (0,)) for bug in chosen]
        all_caught = bugs.run(
            hunting, partial(_catch, detail=detail), groups, len(chosen), "bugs caught"
        )
    context.exit(0 if all_caught else VIOLATED)


def _write_replay(files: FailureFiles, result: Catch) -> None:
    if result.source:
        name = re.sub(r"\W", "_", f"{result.scenario}_{result.id}")
        files.write_text(f"{name}.py", result.source)


def _run_of(package: str, result: Catch) -> Run:
    """Return the hunt for a bug as a run of a campaign, which fails if the bug was not caught."""
    from kactors.search.campaign import Run

    missed = "" if result.caught else "not caught"
    return Run(
        scenario=result.id,
        seed=result.seed or 0,
        signature=missed,
        text=missed and f"not caught by {result.runs} runs: {result.breaks}",
        command=f"kactors corpus --corpus {package} --only {result.id}",
        wall_s=result.cpu_s,
    )


def _chosen(package: str, only: Sequence[str]) -> list[Planted]:
    """Return the selected bugs of a corpus."""
    from kactors.scenario.campaigns.planted_bugs import load_planted
    from kactors.scenario.errors import NothingPlanted

    import_from_here()
    known = {bug.id: bug for bug in load_planted(package)}
    for name in only:
        if name not in known:
            raise NothingPlanted(f"no bug is called {name!r}; there are {', '.join(known)}")
    return [known[name] for name in only or known]


def _catch(
    package: str,
    name: str,
    seeds: Sequence[int],
    shrink: bool,
    _: Sequence[int],
    detail: str | None = None,
) -> Iterator[Catch]:
    """Search for one bug; runs in a worker, perhaps on another machine."""
    from kactors.scenario.campaigns.planted_bugs import catching
    from kactors.scenario.campaigns.shrink import RUNS_MAX
    from kactors.search.delta_debugging import ddmin

    (planted,) = _chosen(package, (name,))
    with TemporaryDirectory() as folder:
        runs_max = RUNS_MAX if shrink else 1
        yield from catching(planted, seeds, ddmin, Path(folder), runs_max=runs_max, detail=detail)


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


def as_json(catches: Sequence[Catch], of: int) -> dict[str, Any]:
    """Return the JSON object of ``--json``; ``docs/json.md`` describes it."""
    return {
        "bugs": [
            {**attrs.asdict(catch), "caught": catch.caught, "cpu_s": round(catch.cpu_s, 1)}
            for catch in catches
        ],
        "caught": sum(catch.caught for catch in catches),
        "of": of,
    }


def _table_cells(catch: Catch) -> tuple[str, ...]:
    from kactors.scenario.campaigns.planted_bugs import REPLAYS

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
