"""``kactors compare``: a scenario with the built-in controllers, and with other programs."""

from __future__ import annotations

import json
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any, Final

import click

from kactors.cli.detail import at_detail, detail_option
from kactors.cli.interrupts import interrupts
from kactors.cli.options import json_option, replay_seed_option
from kactors.cli.output import echo, is_stdout, write_json
from kactors.cli.progress import StatusLine, say_interrupted
from kactors.cli.scenarios import VIOLATED, ScenarioFile, broken_files_end

if TYPE_CHECKING:
    from kactors.scenario.comparison import Comparison
    from kactors.scenario.runner.run_environment import RunEnvironment

#: Maximum objects named for one difference, and maximum characters of a value.
_NAMED: Final = 3
_LONG: Final = 200


@click.command()
@click.argument("scenario", type=ScenarioFile())
@click.option(
    "--controllers",
    metavar="COMMAND",
    default="",
    help="Program to run as the controller manager, such as ./kube-controller-manager.",
)
@click.option(
    "--scheduler",
    metavar="COMMAND",
    default="",
    help="Program to run as the scheduler, such as ./kube-scheduler.",
)
@replay_seed_option
@detail_option
@click.option(
    "--kind",
    "kinds",
    metavar="RESOURCE",
    multiple=True,
    help="Compare only these objects, such as pods; can be repeated.  [default: all]",
)
@json_option
@click.pass_context
def compare(
    context: click.Context,
    scenario: Path,
    controllers: str,
    scheduler: str,
    seed: int | None,
    detail: str | None,
    kinds: tuple[str, ...],
    json_file: IO[str] | None,
) -> None:
    """Compare the built-in controllers with those of a program.

    SCENARIO is a file, or a name that `kactors list` shows. It is run twice with the same seed and
    faults: with the built-in components, and with the given programs in their place, such as
    those of a Kubernetes release. Then the ends are compared: goals, objects, and the reasons of
    Events. Names that are made up, addresses and times do not count, nor do warnings if there are
    faults.

    Ctrl-C ends the command with what is known by then.

    Examples:
      kactors compare rolling-update --controllers ./kube-controller-manager
      kactors compare my_scenario.py --scheduler ./kube-scheduler --seed 7 --json

    Exit status:
      0  both ends are alike
      1  they differ, or the command was interrupted
      2  usage error, a broken file, or a program that cannot take the place
    """
    from kactors.cluster.errors import ClusterError
    from kactors.programs.errors import ProgramError
    from kactors.scenario.comparison import compare as compare_runs
    from kactors.scenario.loader import load, located

    if not controllers and not scheduler:
        raise click.UsageError("give --controllers COMMAND, --scheduler COMMAND, or both", context)
    with broken_files_end(context):
        loaded = at_detail(load(scenario), detail, None)
        comparison: Comparison | str
        chosen = seed if seed is not None else loaded.seed or 0
        with interrupts() as interrupted, StatusLine() as line:

            def look(environment: RunEnvironment) -> bool:
                """Display the progress; return whether the run was interrupted."""
                programs = environment.scenario.topology.replaced.values()
                variant = (
                    f"with {' and '.join(programs)}" if programs else "with built-in components"
                )
                line.show(f"{loaded.scenario.name} {variant}: {environment.progress}")
                return interrupted()

            with located(loaded.path, loaded.source):
                try:
                    comparison = compare_runs(
                        loaded.scenario,
                        chosen,
                        controller_manager=controllers,
                        scheduler=scheduler,
                        kinds=kinds,
                        each_second=look,
                    )
                except (ClusterError, ProgramError) as problem:
                    comparison = str(problem)
    if isinstance(comparison, str):
        raise click.UsageError(comparison, context)
    if not comparison.complete:
        say_interrupted()
    write_json(comparison.as_json(), json_file)
    if not is_stdout(json_file):
        _show(comparison)
    context.exit(0 if comparison.alike else VIOLATED)


def _show(comparison: Comparison) -> None:
    """Print a comparison; equal differences of several objects are grouped."""
    verdict = (
        "INTERRUPTED" if not comparison.complete else "alike" if comparison.alike else "DIFFERENT"
    )
    echo(f"{comparison.scenario}, seed {comparison.seed}: {verdict}")
    for name, outcome in (("built-in", comparison.ours), ("programs", comparison.theirs)):
        if outcome is not None:
            times = f"{outcome.virtual_s:.0f} virtual s in {outcome.wall_s:.1f} s"
            echo(f"  {name}: {outcome.verdict}, {times}; {outcome.detail_text}")
    objects: dict[tuple[str, str, str], list[str]] = {}
    for difference in comparison.differences:
        key = (difference.field, _value_text(difference.ours), _value_text(difference.theirs))
        objects.setdefault(key, []).append(difference.what)
    for (field, ours, theirs), names in objects.items():
        more = f" and {len(names) - _NAMED} more" if len(names) > _NAMED else ""
        echo(f"  {', '.join(names[:_NAMED])}{more}")
        echo(f"    {field or 'number'}: built-in {ours}, programs {theirs}")


def _value_text(value: Any) -> str:
    """Return a value as text, which may be long."""
    text = "none" if value is None else value if isinstance(value, str) else json.dumps(value)
    return text if len(text) <= _LONG else f"{text[:_LONG]}..."
