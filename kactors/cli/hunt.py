"""``kactors hunt``: runs scenarios with many seeds on all cores."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from functools import partial
from itertools import groupby, takewhile
from math import inf
from pathlib import Path
from time import monotonic, time  # noqa: TID251 - a time limit is real time, which no run sees
from typing import TYPE_CHECKING, Any, Final

import attrs
import click
from click.core import ParameterSource

from kactors.cli.detail import detail_options
from kactors.cli.hunting import Group, Hunting, hunting_options
from kactors.cli.options import replays_option, seeds_option
from kactors.cli.output import echo
from kactors.cli.scenarios import (
    ScenarioFile,
    availability_lines,
    broken_files_end,
    fault_line,
    images_option,
    keep_going_option,
    reference_option,
)

if TYPE_CHECKING:
    from kactors.cli.failure_files import FailureFiles
    from kactors.cli.shrinking import Smaller
    from kactors.evidence.verdict import Judgement
    from kactors.search.campaign import Campaign, Run

#: Seeds of a hunt that ends with its time limit.
_SEEDS_OF_A_TIME_LIMIT = 10_000
#: The part of a time limit that is kept for shrinking as soon as there is a failure.
_FOR_SHRINKING: Final = 1 / 3
#: The modules that are imported once for all workers.
_PRELOAD: Final = ("kactors.cli.shrinking",)
#: Maximum missed probes that are named; a short hunt misses most.
_PROBES_SHOWN = 5


@click.command()
@click.argument("paths", nargs=-1, required=True, type=ScenarioFile())
@seeds_option("20")
@images_option
@detail_options
@replays_option
@click.option(
    "--shrink",
    is_flag=True,
    help="Shrink one run of each kind of failure after the search; in the last third of a time "
    "limit.",
)
@reference_option
@keep_going_option
@click.option(
    "--futures",
    type=click.IntRange(0),
    default=0,
    show_default=True,
    help="Number of continuations of a run that held: from its new states, with other faults.",
)
@hunting_options("--time-limit", "--budget")
@click.pass_context
def hunt(
    context: click.Context,
    paths: tuple[Path, ...],
    seeds: Sequence[int],
    images: tuple[str, ...],
    replays: Path,
    hunting: Hunting,
    *,
    shrink: bool,
    reference: bool,
    keep_going: bool,
    futures: int,
    detail: str | None,
    lean: bool | None,
) -> None:
    """Run scenarios with many seeds to find failures.

    PATHS are files, directories, or names that `kactors list` shows. With a time limit the default
    of --seeds is 10000.

    Up to ten neighbouring seeds, such as 0 to 9, share the start of their cluster. --seeds 20 takes
    two each of ten starts; a range takes all of its seeds. The result is counted by runs and by
    starts. At --detail fast, one seed in twenty is still exact.

    Runs that fail in the same way are reported as one failure. Its replay file and an HTML page
    are written as soon as it is found. Ctrl-C ends the hunt and reports the runs so far.

    Examples:
      kactors hunt scenarios/ --seeds 0:100 --report hunt.html
      kactors hunt storm --time-limit 10m --shrink

    Exit status:
      0  every run held
      1  a run failed
      2  usage error, or a broken file
      3  inconclusive: nothing was tested, runs are missing, or the hunt was interrupted
    """
    from kactors.cli.failure_files import FailureFiles
    from kactors.scenario.campaigns.seed_runs import run_file, spread_seeds
    from kactors.scenario.loader import find_files, load
    from kactors.scenario.runner.run_environment import SHARED
    from kactors.search.campaign import Campaign, Run

    is_default = context.get_parameter_source("seeds") is ParameterSource.DEFAULT
    if is_open_ended := hunting.until < inf and is_default:
        seeds = spread_seeds(_SEEDS_OF_A_TIME_LIMIT)
    # Runs that share a start are also counted by starts: 20 failures of 30 runs may have one cause.
    campaign = Campaign(alike=SHARED)
    failures = FailureFiles(replays)

    until = hunting.until
    settings: dict[str, Any] = {"reference": reference, "keep_going": keep_going}
    settings |= {"futures": futures, "images": images, "detail": detail, "lean": lean}

    def at_once(group: Group, run: Run) -> None:
        if failures.add(run):
            if shrink and hunting.until == until < inf:
                hunting.until -= _FOR_SHRINKING * (hunting.wall_s + until - monotonic())
            _announce_failure(run, Path(group.name), failures, images)

    def add_run(run: Run) -> None:
        failure = campaign.add(run)
        if failure is not None:  # the first of several that fail alike is kept
            failure.file = failures.keep(run)

    with broken_files_end(context):
        files = find_files(paths)
        scenarios = {path: load(path).scenario for path in files}  # a broken one is found now
        names = {scenario.name: path for path, scenario in scenarios.items()}
        fast = {path for path in files if (detail or scenarios[path].topology.detail) == "fast"}
        hunting.wanted = None if is_open_ended else len(seeds) * len(files)
        hunting.make_runs(
            partial(run_file, **settings),
            _groups(files, fast, seeds, hunting.group_size(len(seeds) * len(files), SHARED)),
            add_run,
            kind=Run,
            what="running scenarios",
            total=len(seeds) * len(files),
            options=_journal_options(settings),
            preload=_PRELOAD,
            at_once=at_once,
        )
        if shrink and not hunting.interrupted:
            hunting.until = until
            _shrink(campaign, names, hunting, failures, images, reference=reference)
    campaign.complete = hunting.complete
    wall_s = hunting.wall_s
    unrun = [name for name in names if name not in campaign.coverage] if campaign.runs else []
    judgement = hunting.judge(campaign, [f"{name} was not run at all" for name in unrun])
    show_summary = partial(_show_summary, campaign, wall_s, judgement)
    hunting.write(campaign, campaign.as_json(wall_s), show_summary, judgement)
    context.exit(judgement.exit_status)


def _journal_options(settings: dict[str, Any]) -> str:
    """Return the settings as a journal identifies them; unused ones are left out."""
    given = [name for name in ("futures", "images", "detail") if settings[name]]
    given += ["lean"] * (settings["lean"] is not None)
    first = f"reference={settings['reference']}" + ", keep_going" * bool(settings["keep_going"])
    return first + "".join(f", {name}={settings[name]}" for name in given)


def _groups(
    files: Sequence[Path], fast: Collection[Path], seeds: Sequence[int], size: int
) -> Iterator[Group]:
    """Yield neighbouring seeds, which begin alike, of each file.

    Args:
        fast: the files that run at ``fast``. Their exact seed comes last in its group, so that the
            others need only one start.
    """
    from kactors.scenario.detail import is_exact_seed
    from kactors.scenario.runner.run_environment import beginning_of

    for _, group in groupby(seeds, beginning_of):
        alike = tuple(group)
        exact_last = tuple(sorted(alike, key=is_exact_seed))
        for first in range(0, len(alike), size):
            for path in files:
                ordered = exact_last if path in fast else alike
                yield Group(str(path), (str(path),), ordered[first : first + size])


def _announce_failure(run: Run, path: Path, files: FailureFiles, images: Sequence[str]) -> None:
    """Print that a new failure was found, and how to repeat it."""
    from kactors.scenario.shipped import replay_command

    file = files.found[run.scenario, run.signature][1]
    saved = "" if file is None else f"  saved: {file}\n"
    again = replay_command(run.replay, run.scenario, path, images)
    headline = f"violated by {run.scenario}, seed {run.seed}: {run.text}"
    echo(f"{headline}\n{saved}  {again}", err=True)


def _shrink(
    campaign: Campaign,
    files: dict[str, Path],
    hunting: Hunting,
    replays: FailureFiles,
    images: Sequence[str],
    *,
    reference: bool,
) -> None:
    """Shrink one run of each failure, and update its replay file."""
    from kactors.cli.shrinking import Smaller, shrink_seeds

    groups = {
        Group(
            signature, (str(files[name]), reference, failure.run.replay), (failure.run.seed,)
        ): failure
        for (name, signature), failure in campaign.failures.items()
    }

    def replace_with_smaller(group: Group, smaller: Smaller) -> None:
        failure = groups[group]
        failure.run = smaller.of(failure.run)
        failure.shrunk_faults = smaller.faults
        failure.file = replays.write(failure.run)

    # The workers watch the time themselves, so that each returns its smallest run so far.
    until = time() + hunting.until - monotonic()
    shrinking = attrs.evolve(hunting, resume=None, until=inf, lost=[])
    shrinking.make_runs(
        partial(shrink_seeds, images=images, until=until),
        takewhile(lambda _: time() < until, groups), lambda _: None,
        kind=Smaller, what="shrinking failures", total=len(groups), preload=_PRELOAD,
        at_once=replace_with_smaller,
    )  # fmt: skip
    hunting.interrupted = shrinking.interrupted
    if groups and time() >= until:
        click.echo("The time limit has ended the shrinking: kactors shrink FILE goes on.", err=True)


def _show_summary(campaign: Campaign, wall_s: float, judgement: Judgement) -> None:
    failed = campaign.runs - campaign.held
    counts = f"{campaign.runs} runs: {campaign.held} held, {failed} violated"
    if judgement.verdict == "inconclusive":
        counts = f"{judgement.headline} ({campaign.runs} runs, none violated)"
    echo("\n".join((counts, *judgement.warning_lines())))
    if campaign.starts:
        echo(campaign.starts_text)
    for line in campaign.detail_lines():
        echo(line)
    for failure in campaign.failures.values():
        run = failure.run
        runs = f"{failure.count} runs after {len(failure.starts)} cluster starts"
        echo(f"  {run.scenario}, seed {run.seed}, {runs}: {run.signature}")
        echo(f"    {run.text}")
        for line in run.why.splitlines():
            echo(f"      {line}")
        echo(f"    {failure.again}")
    rows = sorted(campaign.availability.items())
    names = [f"{scenario}: {service}" for (scenario, service), _ in rows]
    for line in availability_lines([row for _, row in rows], names):
        echo(line)
    echo(fault_line(campaign.faults))
    missed = campaign.probes_never_hit
    echo(f"probes never hit: {len(missed) or 'none'}")
    for probe in missed[:_PROBES_SHOWN]:
        echo(f"  {probe}")
    if len(missed) > _PROBES_SHOWN:
        echo("  ... (all of them with --report or --json)")
    ratio = campaign.virtual_s / wall_s if wall_s else 0.0
    echo(f"{campaign.virtual_s:.0f} virtual s in {wall_s:.0f} s: {ratio:.1f} times as fast")
