"""``kactors run PATH`` for a chart, a kustomization or manifests."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any, Final, TypeVar

import click

from kactors import platforms
from kactors.cli.interrupts import interrupts
from kactors.cli.loading import loading_modules
from kactors.cli.options import kubernetes_option
from kactors.cli.output import OutputPath, echo, is_stdout, warns_unwritten, write_json, write_text
from kactors.cli.progress import StatusLine
from kactors.cli.scenarios import BROKEN, ScenarioFile
from kactors.errors import KactorsError
from kactors.safe_output import replace_file

if TYPE_CHECKING:
    from kactors.resilience.result import Result
    from kactors.scenario.manifest_files import Source

CommandT = TypeVar("CommandT", bound=Callable[..., Any])

_STDIN: Final = Path("-")
_FILE: Final = click.Path(exists=True, dir_okay=False, path_type=Path)
#: Those of `kactors.resilience.events`, which the help should not wait for.
EVENT_NAMES: Final = (
    "rollout", "bad-rollout", "drain", "upgrade", "node-loss", "zone-loss", "control-plane",
)  # fmt: skip
_OF_CHARTS: Final = ("values", "settings", "release")
#: The options that only manifests have, by the names of their parameters.
_OPTIONS: Final[dict[str, Callable[[Any], Any]]] = {
    "values": click.option(
        "-f", "--values", type=_FILE, multiple=True, help="Chart: a file with values."
    ),
    "settings": click.option(
        "--set", "settings", metavar="KEY=VALUE", multiple=True, help="Chart: one value."
    ),
    "release": click.option(
        "--release", metavar="NAME", help="Chart: the name of the release.  [default: release]"
    ),
    "namespace": click.option(
        "-n",
        "--namespace",
        metavar="NAME",
        help="Manifests: the namespace of objects without one.  [default: default]",
    ),
    "kubernetes": kubernetes_option,
    "cluster": click.option(
        "--cluster",
        type=_FILE,
        help="Manifests: use the nodes in this output of 'kubectl get nodes,pods,sc -A -o yaml'.  "
        "[default: a cluster that is sized to fit]",
    ),
    "events": click.option(
        "--event",
        "events",
        type=click.Choice(EVENT_NAMES),
        multiple=True,
        help="Manifests: run only this event. Can be repeated.  [default: all]",
    ),
    "assume": click.option(
        "--assume",
        metavar="[NAME.]KEY=VALUE",
        multiple=True,
        help="Manifests: a property of all workloads or of one: start=30s, stop=5s, db.quorum=2, "
        "web.needs=db or placement=scheduler. Can be repeated.",
    ),
    "max_outage": click.option(
        "--max-outage",
        metavar="[SCOPE=]DURATION",
        multiple=True,
        help="Manifests: accept an outage, such as 30s, zone-loss=5m, db=any or db:drain=1m. Can "
        "be repeated.  [default: 0s]",
    ),
    "max_lost": click.option(
        "--max-lost",
        metavar="[SCOPE=]PERCENT",
        multiple=True,
        help="Manifests: accept lost calls outside of outages, such as 1% or rollout=1%. Can be "
        "repeated.  [default: only those to a node that was just lost]",
    ),
    "baseline": click.option(
        "--baseline",
        type=_FILE,
        help="Manifests: fail only if something is worse than in this earlier result of --json.",
    ),
    "markdown": click.option(
        "--markdown",
        type=OutputPath(),
        metavar="FILE",
        help="Manifests: write a summary for a pull request to FILE.",
    ),
    "patches": click.option(
        "--patches",
        type=click.Path(file_okay=False, path_type=Path),
        metavar="DIR",
        help="Manifests: write a kustomization of the release with all patches to DIR.",
    ),
    "write_events": click.option(
        "--write-events",
        type=click.Path(dir_okay=False, path_type=Path),
        metavar="FILE",
        help="Manifests: write the events as scenarios in YAML, to start your own from.",
    ),
}
#: The options of ``kactors run`` that scenarios and manifests have in common.
_COMMON: Final = ("scenario", "seed", "images", "json_file", "report", "junit", "strict", "detail")


def release_options(command: CommandT) -> CommandT:
    """Add the options for manifests, which `run_if_release` takes from the context."""
    for option in reversed(_OPTIONS.values()):
        command = option(command)
    return command


class ScenarioOrRelease(ScenarioFile):
    """An argument type for what `ScenarioFile` accepts, and for standard input."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Path:
        """Return the path."""
        return _STDIN if value == "-" else super().convert(value, param, ctx)


def is_release(path: Path) -> bool:
    """Return whether a path stands for manifests, and not for a scenario."""
    if path.suffix == ".py":
        return path.is_dir()
    if path == _STDIN or path.is_dir() or path.is_fifo():
        return True
    from kactors.scenario.yaml_format import is_scenario_file

    if not path.is_file() or is_scenario_file(path):
        return False
    if path.suffix.lower() in {".yaml", ".yml", ".json", ".tgz"} or path.name == "Kustomization":
        return True
    return os.access(path, os.R_OK) and bool(re.search(rb"(?m)^kind: ", path.read_bytes()))


def run_if_release(context: click.Context, path: Path) -> None:
    """Check a release and end the command; return at once if the path is a scenario."""
    release = is_release(path)
    _refuse_other_options(context, release=release)
    if release:
        context.exit(_run_release(context, path))


def _refuse_other_options(context: click.Context, *, release: bool) -> None:
    """End the command if an option was given that does not apply to its subject."""
    for parameter in context.command.params:
        name = parameter.name or ""
        is_given = context.get_parameter_source(name) is click.core.ParameterSource.COMMANDLINE
        if is_given and name not in _COMMON and (name in _OPTIONS) != release:
            path, option = context.params["scenario"], parameter.opts[-1]
            raise click.UsageError(
                f"{option} is for scenarios, and {path} has manifests. --write-events turns the "
                "events into scenarios."
                if release
                else f"{option} is for charts and manifests, and {path} is a scenario."
            )


def _run_release(context: click.Context, path: Path) -> int:
    """Check a release with the options of the command; return the exit status."""
    options = context.params
    try:
        result = _check(path, options)
    except KactorsError as problem:
        echo(f"Error: {problem}", err=True)
        return BROKEN
    _write_files(result, options)
    if not is_stdout(options["json_file"]) and not is_stdout(options["markdown"]):
        from kactors.resilience.text import terminal_lines

        for line in terminal_lines(result):
            echo(line)
    return result.judgement.exit_status


def _check(path: Path, options: Mapping[str, Any]) -> Result:
    with loading_modules():
        import attrs

        from kactors.resilience.check import Check
        from kactors.resilience.limits import Baseline
        from kactors.whatif.dump import read_dump

    _refuse_foreign_folder(options["patches"])
    source, baseline = _read(path, options), options["baseline"]
    chosen = {
        key: options[key]
        for key in ("namespace", "kubernetes", "seed", "detail", "events")
        if options.get(key)
    }
    check = Check(
        name="standard input" if path == _STDIN else str(path),
        dump=options["cluster"] and read_dump(options["cluster"]),
        images=options["images"],
        assume=options["assume"],
        max_outage=options["max_outage"],
        max_lost=options["max_lost"],
        baseline=baseline and Baseline.parse(baseline.read_bytes(), str(baseline)),
        processes=platforms.usable_cores(),
        ignored=source.ignored,
        **chosen,
    )
    with interrupts() as interrupted, StatusLine() as line:

        def look(activity: str) -> bool:
            """Display the progress; return whether the command was interrupted."""
            line.show(f"{check.name}, {activity}")
            return interrupted()

        return attrs.evolve(check.run(source.objects, look), strict=options["strict"])


def _refuse_foreign_folder(folder: Path | None) -> None:
    """End the command if the patches would replace files of the user's."""
    from kactors.resilience.patches import MARK

    if folder is None or not any(folder.glob("*.yaml")):
        return
    index = folder / "kustomization.yaml"
    if not index.is_file() or not index.read_bytes().startswith(MARK.encode()):
        raise click.UsageError(f"--patches: {folder} has YAML files of yours; give a new folder.")


def _read(path: Path, options: Mapping[str, Any]) -> Source:
    from kactors.scenario.manifest_files import parse_source, read_source
    from kactors.scenario.manifest_rendering import ChartOptions, is_chart

    if any(options[key] for key in _OF_CHARTS) and not (
        is_chart(path) or path.name == "Chart.yaml"
    ):
        raise click.UsageError(f"--values, --set and --release are for charts, and {path} is none.")
    if path == _STDIN or path.is_fifo():
        data = sys.stdin.buffer.read() if path == _STDIN else path.read_bytes()
        return parse_source(data, "standard input" if path == _STDIN else str(path))
    chosen = {key: options[key] for key in (*_OF_CHARTS, "namespace", "kubernetes") if options[key]}
    return read_source(path, ChartOptions(**chosen))


def _write_files(result: Result, options: Mapping[str, Any]) -> None:
    from kactors.resilience import page, text
    from kactors.resilience.event_files import event_files

    writers: Mapping[str, Callable[[Result], str]] = {
        "report": page.draw, "junit": text.junit, "markdown": text.markdown,
    }  # fmt: skip
    for name, writer in writers.items():
        file: IO[str] | None = options[name]
        if file is not None:
            write_text(writer(result), file)
    write_json(result.as_json(), options["json_file"])
    files: dict[Path, str] = {}
    if folder := options["patches"]:
        files |= {folder / name: content for name, content in result.patched_files().items()}
    if options["write_events"] and result.trial.runs:
        files |= event_files(result.trial, options["write_events"])
    for file_path, content in files.items():
        with warns_unwritten(file_path):
            file_path.parent.mkdir(parents=True, exist_ok=True)
            replace_file(file_path, content)
