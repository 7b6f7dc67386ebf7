"""``kactors run PATH`` for a chart, a kustomization, manifests or a GitOps application."""

from __future__ import annotations

import os
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any, Final

import attrs
import click

from kactors.cli.chaos.run_repository import run_repository
from kactors.cli.common.options import kubernetes_option
from kactors.cli.common.output import OutputPath, echo
from kactors.cli.common.progress import StatusLine
from kactors.cli.common.scenarios import BROKEN, ScenarioFile
from kactors.cli.common.searching import end_without_result
from kactors.cli.common.shared_options import refuse_given, shared_option
from kactors.console.safe_output import is_stdout
from kactors.console.search_options import JOBS
from kactors.errors import KactorsError
from kactors.evidence.notice import Notice
from kactors.resilience import DUMP_COMMAND
from kactors.search.limits import Limits, TimeUp
from kactors.system import platforms
from kactors.system.signals import interrupts
lazy from kactors.evidence.acceptance import Acceptance
lazy from kactors.resilience.command import WRITERS, BadOptions, Earlier, check_release, write_files
lazy from kactors.resilience.inputs.reading import Reading
lazy from kactors.resilience.report.result import Result
lazy from kactors.resilience.report.text import finding_lines, table_lines
lazy from kactors.resilience.repository.old_release import at_revision
lazy from kactors.scenario.manifest_rendering import RenderingLost
lazy from kactors.scenario.path_kinds import is_release
lazy from kactors.search.overruns import killed_if_stuck

_FILE: Final = click.Path(exists=True, dir_okay=False, path_type=Path)
#: Those of `kactors.resilience.runs.events`, which the help should not wait for.
EVENT_NAMES: Final = (
    "rollout",
    "bad-rollout",
    "drain",
    "drain-all",
    "node-loss",
    "zone-loss",
    "control-plane",
    "helm-upgrade",
    "helm-rollback",
)


class _PathOrRevision(click.Path):
    """An existing path, or else the text of a Git revision, which is looked up later."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        if not value:
            self.fail("give a path or a Git revision.", param, ctx)
        if os.path.exists(value):  # noqa: PTH110 - Path's raises for long names
            return super().convert(value, param, ctx)
        return str(value)


#: The options that only manifests have, by the names of their parameters.
_OPTIONS: Final[dict[str, Callable[[Any], Any]]] = {
    "is_repository": click.option(
        "--all",
        "is_repository",
        is_flag=True,
        help="Check every application below PATH, or with --from each that has changed.",
    ),
    "values": click.option(
        "-f", "--values", type=_FILE, multiple=True, help="A values file of the chart, as for helm."
    ),
    "settings": click.option(
        "--set",
        "settings",
        metavar="KEY=VALUE",
        multiple=True,
        help="Set one value of the chart, as for helm.",
    ),
    "previous": click.option(
        "--from",
        "previous",
        metavar="OLD",
        type=_PathOrRevision(exists=True, path_type=Path),
        help="Also upgrade from this chart, folder, file or Git revision, and roll back to it. A "
        "revision is also the baseline.",
    ),
    "previous_values": click.option(
        "--from-values",
        "previous_values",
        type=_FILE,
        multiple=True,
        help="A values file for --from.  [default: those of --values and --set]",
    ),
    "previous_settings": click.option(
        "--from-set",
        "previous_settings",
        metavar="KEY=VALUE",
        multiple=True,
        help="Set one value for --from.",
    ),
    "release": click.option(
        "--release",
        metavar="NAME",
        help="The name of the Helm release, or of one of several applications of Argo CD or Flux.  "
        "[default: release]",
    ),
    "charts": click.option(
        "--charts",
        type=click.Path(exists=True, file_okay=False, path_type=Path),
        metavar="DIR",
        help="Take remote charts from DIR, and download nothing.  [default: helm pull]",
    ),
    "namespace": click.option(
        "-n",
        "--namespace",
        metavar="NAME",
        help="The namespace of objects without one.  [default: default]",
    ),
    "kubernetes": kubernetes_option,
    "cluster": click.option(
        "--cluster",
        type=_FILE,
        help=f"Use the nodes and classes in this output of `{DUMP_COMMAND}`.  "
        "[default: a cluster that is sized to fit]",
    ),
    "custom_resources": click.option(
        "--custom-resources",
        type=_FILE,
        multiple=True,
        help="A YAML file that says what further kinds of custom resources produce. Can be "
        "repeated.",
    ),
    "events": click.option(
        "--event",
        "events",
        type=click.Choice(EVENT_NAMES),
        multiple=True,
        help="Run only this event. Can be repeated.  [default: all]",
    ),
    "assume": click.option(
        "--assume",
        metavar="[NAME.]KEY=VALUE",
        multiple=True,
        help="A property of all workloads or of one: start=30s, stop=5s, db.quorum=2, "
        "web.needs=db or placement=scheduler. Can be repeated.",
    ),
    "max_outage": click.option(
        "--max-outage",
        metavar="[SCOPE=]DURATION",
        multiple=True,
        help="Accept an outage, such as 30s, zone-loss=5m, db=any or db:drain=1m. Can be "
        "repeated.  [default: 0s]",
    ),
    "max_lost": click.option(
        "--max-lost",
        metavar="[SCOPE=]PERCENT",
        multiple=True,
        help="Accept lost calls outside of outages, such as 1% or rollout=1%. Can be "
        "repeated.  [default: only those to a node that was just lost]",
    ),
    "fail_on": click.option(
        "--fail-on",
        type=click.Choice(("mistake", "broken", "outage", "advice")),
        help="Fail only on mistakes and on regressions against --baseline, or only on findings of "
        "this severity or a worse one.  [default: advice]",
    ),
    "fixes": click.option(
        "--fixes/--no-fixes",
        default=True,
        help="Search for a fix of each finding, and verify it.  [default: fixes]",
    ),
    "jobs": shared_option(
        JOBS, "-j", default=platforms.usable_cores, default_text="one for each core"
    ),
    "baseline": click.option(
        "--baseline",
        type=_FILE,
        help="Fail only if something is worse than in this earlier result of --json.",
    ),
    "markdown": click.option(
        "--markdown",
        type=OutputPath(),
        metavar="FILE",
        help="Write a summary for a pull request to FILE.",
    ),
    "sarif": click.option(
        "--sarif",
        type=OutputPath(),
        metavar="FILE",
        help="Write the findings with their files and lines to FILE, for code scanning.",
    ),
    "patches": click.option(
        "--patches",
        type=click.Path(file_okay=False, path_type=Path),
        metavar="DIR",
        help="Write all fixes to DIR, as a kustomization and a chart's values.yaml.",
    ),
    "write_events": click.option(
        "--write-events",
        type=click.Path(dir_okay=False, writable=True, path_type=Path),
        metavar="FILE",
        help="Write the events as YAML scenarios, as a starting point for your own.",
    ),
}
#: The options of ``kactors run`` that scenarios and manifests have in common.
_COMMON: Final = (
    "scenario",
    "seed",
    "images",
    "json_file",
    "report",
    "junit",
    "strict",
    "detail",
    "accept",
    "accept_file",
    "max_time",
)


def release_options[CommandT: Callable[..., Any]](command: CommandT) -> CommandT:
    """Add the options for manifests, which `run_if_release` takes from the context."""
    for option in reversed(_OPTIONS.values()):
        command = option(command)
    return command


class RunCommand(click.Command):
    """A command whose help shows the options for charts and manifests under their own heading."""

    def option_groups(self, ctx: click.Context) -> dict[str, list[tuple[str, str]]]:
        """Return the names and the description of each option, by heading."""
        general: list[tuple[str, str]] = []
        for_releases: list[tuple[str, str]] = []
        for parameter in self.get_params(ctx):
            if isinstance(parameter, click.Option) and (record := parameter.get_help_record(ctx)):
                (for_releases if parameter.name in _OPTIONS else general).append(record)
        return {"Options": general, "Options for charts and manifests": for_releases}

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write each group of options."""
        for heading, records in self.option_groups(ctx).items():
            with formatter.section(heading):
                formatter.write_dl(records)


class ScenarioOrRelease(ScenarioFile):
    """An argument type for what `ScenarioFile` accepts, and for standard input."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Path:
        """Return the path."""
        return Path(value) if value == "-" else super().convert(value, param, ctx)


def run_if_release(context: click.Context, path: Path, *, acceptance: Acceptance) -> None:
    """Check a release and end the command; return at once if the path is a scenario."""
    if not is_release(path):
        refuse_given(_OPTIONS, f"is for charts and manifests, and {path} is a scenario.")
        return
    refuse_given(
        context.params.keys() - {*_COMMON, *_OPTIONS},
        f"is for scenarios, and {path} has manifests. --write-events turns the events into "
        "scenarios.",
    )
    run = run_repository if context.params["is_repository"] else _run_release
    context.exit(run(context, path, acceptance))


def _reader_of_revision(
    path: Path, options: dict[str, Any], look: Callable[[str], bool]
) -> Callable[[Reading], Earlier] | None:
    if not isinstance(options["previous"], str):
        return None
    return partial(at_revision, path, options, look)


def _run_release(context: click.Context, path: Path, acceptance: Acceptance) -> int:
    """Check a release with the options of the command; return the exit status."""
    limits = Limits()
    limits.limit(context.params["max_time"])
    options: dict[str, Any] = context.params | {"acceptance": acceptance}
    headlines = []
    is_quiet = any(is_stdout(options[name]) for name in ("json_file", *WRITERS))
    result: Result | None = None
    try:
        with (
            killed_if_stuck(limits),
            interrupts() as interrupted,
            StatusLine() as line,
            limits.enforced(),
        ):

            def look(progress: str) -> bool:
                """Display the progress; return whether the check has to end."""
                line.show(progress)
                return interrupted() or limits.is_late()

            def show_table(early: Result) -> None:
                """Print what is known before the search for fixes."""
                nonlocal result
                result = attrs.evolve(early, interrupted=True)  # in case no later one comes
                headlines.append(early.judgement.headline)
                if not is_quiet:
                    line.clear()
                    echo("\n".join(table_lines(early)))

            find_earlier = _reader_of_revision(path, options, look)
            result = check_release(path, options, look, show_table, find_earlier)
    except (TimeUp, RenderingLost) as problem:
        if result is None:
            end_without_result(context, problem, "the rendering or the installation of the release")
    except KeyboardInterrupt:
        if result is None and limits.is_late():
            end_without_result(context, TimeUp(), "the check of the old release")
        if result is None:
            raise
    except BadOptions as problem:
        raise click.UsageError(str(problem)) from None
    except KactorsError as problem:
        echo(f"Error: {problem}", err=True)
        return BROKEN
    assert result is not None, "every other end has returned"
    if result.interrupted and limits.is_late():
        warning = Notice("cut-off", "the time limit ended the check: raise --max-time")
        result = attrs.evolve(result, out_of_time=True, untested=(warning, *result.untested))
    with interrupts():  # the verdict stands, so its reports are finished
        write_files(result, options)
        if not is_quiet:
            echo("\n".join(finding_lines(result, suggests_patches=not options["patches"])))
            if result.judgement.headline not in headlines:  # the search was interrupted
                echo(f"{result.name}: {result.judgement.headline}")
    return result.judgement.exit_status
