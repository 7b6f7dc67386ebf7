"""Functions that commands for scenarios have in common."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any

import attrs
import click

from kactors.cli.loading import loading_modules
from kactors.cli.output import echo, warns_unwritten, write_text
from kactors.evidence.verdict import EXIT_STATUS
from kactors.safe_output import printable, replace_file

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from kactors.checking.availability import Availability
    from kactors.faults.injector import Counts
    from kactors.scenario.loader import LoadedScenario
    from kactors.scenario.runner.outcome import Outcome
    from kactors.scenario.why.pods import Explanation

#: Exit statuses: something did not hold, the command was interrupted before it knew, ...
VIOLATED, INCONCLUSIVE = EXIT_STATUS["violated"], EXIT_STATUS["inconclusive"]
#: ... and a file is broken, or the command was not used as it is meant.
BROKEN = 2


class ScenarioFile(click.Path):
    """An option type for scenarios: a file, or a name of a built-in one or in ``scenarios``."""

    def __init__(self) -> None:
        super().__init__(path_type=Path)

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Path:
        """Return the file; end the command if it does not exist."""
        with loading_modules():  # the first import of all parts of a cluster
            from kactors.scenario.errors import BrokenFile
            from kactors.scenario.shipped import find_scenario

        del param, ctx
        try:
            return find_scenario(Path(value))
        except BrokenFile as problem:
            click.echo(f"Error: {problem}", err=True)
            raise click.exceptions.Exit(BROKEN) from None


reference_option = click.option(
    "--reference",
    is_flag=True,
    help="Also compare the final state with that of a run without faults (takes twice as long).",
)

keep_going_option = click.option(
    "--keep-going",
    is_flag=True,
    help="Continue after the first violation, to see whether the cluster recovers.",
)


logs_option = click.option(
    "--logs",
    type=click.Path(file_okay=False, path_type=Path),
    metavar="DIR",
    help="Write the log of each container and program to a file in this directory.",
)

why_option = click.option(
    "--why",
    "pods",
    metavar="POD",
    multiple=True,
    help="Also explain the history of a pod; a Deployment's name stands for its pods.",
)


def _unpack_images(
    context: click.Context, parameter: click.Parameter, paths: tuple[str, ...]
) -> tuple[str, ...]:
    """Check and unpack the images once, with progress, before any worker needs them."""
    if paths:
        from kactors.images import ImageError, load_images

        try:
            load_images(paths, lambda line: click.echo(line, err=True))
        except ImageError as problem:
            raise click.BadParameter(str(problem), context, parameter) from problem
    return paths


#: ``images``: paths that replace those of the scenario; empty to keep them.
images_option = click.option(
    "--images",
    metavar="[NAME=]PATH",
    multiple=True,
    callback=_unpack_images,
    help="Run the containers of these images as real programs: an archive of 'docker save', or a "
    "folder. A Python file has stand-ins that answer HTTP instead. Can be repeated."
    "  [default: the images of the scenario]",
)


def warn_of_other_images(loaded: LoadedScenario) -> None:
    """Print a warning if a replay file was written with other images.

    Raises:
        BrokenFile: the images cannot be read.
    """
    from kactors.scenario.loader import located
    from kactors.scenario.replay import images_digest

    with located(loaded.path, loaded.source):
        if loaded.images_digest and loaded.images_digest != images_digest(loaded.scenario):
            paths = ", ".join(loaded.scenario.image_paths) or "the scenario"
            click.echo(
                f"warning: the images in {paths} are not those with which {loaded.path} was "
                "written: the run may differ, though its faults are the same",
                err=True,
            )


@contextmanager
def broken_files_end(context: click.Context) -> Iterator[None]:
    """Convert errors in scenario files to exit status 2 with a message that names the line."""
    from kactors.scenario.errors import BrokenFile, ScenarioError

    try:
        yield
    except BrokenFile as problem:
        echo(f"Error: {problem}", err=True)
        context.exit(BROKEN)
    except ScenarioError as problem:
        raise click.UsageError(printable(str(problem)), context) from None


def show(outcome: Outcome) -> None:
    """Print the outcome of a run: the answer, the tables, the findings, and how to repeat it."""
    from kactors.scenario.report.answer import answer_of

    judgement = outcome.judgement
    verdict = "INTERRUPTED" if outcome.verdict == "interrupted" else judgement.headline
    echo(f"{outcome.scenario.name}, seed {outcome.seed}: {verdict}")
    for line in judgement.warning_lines():
        echo(line)
    echo(f"  {answer_of(outcome)}")
    if outcome.summary:
        echo(f"  {outcome.summary}")
    for line in (*_table_lines(outcome), *_finding_lines(outcome)):
        echo(f"  {line}".rstrip())
    echo(f"  {fault_line(outcome.faults)}")
    if outcome.scenario.images:
        echo(f"  real containers: {', '.join(outcome.real_images) or 'none'}")
        if outcome.simulated_images:
            echo(f"  simulated containers: {', '.join(outcome.simulated_images)}")
    if outcome.real_time:
        echo(f"  {outcome.wall_s:.0f} s in real time")
        echo(f"  simulated: {outcome.again}")
        return
    echo(
        f"  {outcome.virtual_s:.0f} virtual s in {outcome.wall_s:.1f} s, {outcome.ratio:.0f} times "
        f"as fast; {outcome.events} messages, digest {outcome.digest}"
    )
    echo(f"  {outcome.detail_text}")
    echo(f"  replay: {outcome.again}")
    show_explanations(outcome.explanations, indent=2)


def _table_lines(outcome: Outcome) -> Iterator[str]:
    """Yield the tables of availability and of goals."""
    from kactors.scenario.report.answer import disturbances_of, goal_timing

    rows = outcome.timeline.availability
    yield from availability_lines([attrs.evolve(row, problems={}) for row in rows])
    disturbances = disturbances_of(outcome.timeline)
    width = max((len(goal.name) for goal in outcome.goals if goal.at_s is not None), default=0)
    for goal in outcome.goals:
        yield f"{goal.standing:>10}  {goal.name:<{width}}  {goal_timing(goal, disturbances)}"
    for step in outcome.timeline.steps:
        if step.may_fail and not step.done:
            yield f"{'failed':>10}  {step.summary}, as it may: {step.problem}"


def _finding_lines(outcome: Outcome) -> Iterator[str]:
    """Yield the violations by their cause, and why calls were not served."""
    from kactors.scenario.report.answer import findings_of

    groups = findings_of(outcome)
    for group in groups:
        if len(group.violations) > 1 and len(groups) > 1:  # a single one is the first sentence
            yield group.headline
        shown: list[list[str]] = []
        for violation in group.violations:
            yield f"{violation.at_s:8.1f} s  {violation.text}"
            if (details := violation.details()) not in shown:
                shown.append(details)
                yield from (" " * 11 + line for line in details)
    for row in outcome.timeline.availability:
        for problem, count in row.problems.items():
            yield f"{row.service}: {count} not served: {problem}"


def show_explanations(explanations: Iterable[Explanation], *, indent: int = 0) -> None:
    """Print explanations of pods with their causes."""
    for explanation in explanations:
        for line in explanation.lines():
            echo(" " * indent + line)


def fault_line(faults: dict[str, Counts]) -> str:
    """Return the number of faults of each kind, as one line."""
    counts = ", ".join(
        f"{kind} {count.felt}/{count.fired}/{count.armed}" for kind, count in sorted(faults.items())
    )
    return f"faults with effect/started/planned: {counts}" if counts else "faults: none"


def availability_lines(rows: Sequence[Availability], names: Sequence[str] = ()) -> Iterable[str]:
    """Return the availability table as lines; empty without clients.

    Args:
        rows: the rows of one run or of many.
        names: the name of each row; by default that of the service.
    """
    if not rows:
        return
    table = [("clients of", "calls", "served", "longest gap", "not served")]
    labels = list(names) or [row.service for row in rows]
    for name, row in zip(labels, rows, strict=True):
        table.append((name, str(row.calls), row.percent, row.gap, row.losers or "-"))
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    for name, calls, served, gap, lost in table:
        yield (
            f"{name:<{widths[0]}}  {calls:>{widths[1]}}  {served:>{widths[2]}}  "
            f"{gap:<{widths[3]}}  {lost}"
        ).rstrip()
    for name, row in zip(labels, rows, strict=True):
        for problem, count in row.problems.items():
            yield f"{name}: {count} not served: {problem}"


def dump(value: Any, file: IO[str]) -> None:
    """Write JSON with a final newline."""
    write_text(json.dumps(value, indent=2) + "\n", file)


def write_report(outcome: Outcome, file: IO[str] | None) -> None:
    """Write the HTML report of a run, if it was requested."""
    from kactors.scenario.report import draw

    if file is not None:
        write_text(draw(outcome), file)


def write_logs(outcome: Outcome, folder: Path | None) -> None:
    """Write a file for each log of a run, if that was requested."""
    if folder is None:
        return
    with warns_unwritten(folder):
        folder.mkdir(parents=True, exist_ok=True)
        for log in outcome.logs:
            dropped = [f"({log.dropped:,} earlier lines were dropped)\n"] if log.dropped else []
            lines = (f"{line.at_s:10.3f}  {printable(line.text)}\n" for line in log.lines())
            replace_file(folder / f"{log.name.replace('/', '_')}.log", "".join((*dropped, *lines)))
    if not outcome.logs:
        where = "a live run keeps none" if outcome.real_time else "nothing printed a line"
        click.echo(f"Warning: there are no logs in {str(folder)!r}: {where}", err=True)
