"""The input and the files of ``kactors run PATH``, around the check of a release.

The options are those of the command, by the names of its parameters.
"""

import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import IO, Any, Final, NamedTuple

import attrs

from kactors.console.git_ignore import make_ignored_folder
from kactors.console.plain_text import listed
from kactors.console.safe_output import (
    PRIVATE,
    NewFile,
    note_private,
    replace_files,
    reports_unwritten,
    warn_unwritten,
    write_baseline,
    write_text,
)
from kactors.console.terminal_text import say
from kactors.errors import KactorsError
from kactors.evidence.notice import Notice
from kactors.resilience.check import Check
from kactors.resilience.diagnosis.baseline import Baseline
from kactors.resilience.diagnosis.limits import untested_limits
from kactors.resilience.diagnosis.remarks import of_old_release
from kactors.resilience.fixes.application_values import ApplicationValueSearch
from kactors.resilience.fixes.value_search import ValueSearch
from kactors.resilience.inputs.lifecycle import (
    ROLLOUT,
    Lifecycle,
    cluster_objects,
    dump_at,
    lost_references,
    read_lifecycle,
)
from kactors.resilience.inputs.reading import Reading, read_release, unrendered, with_notes
from kactors.resilience.inputs.release import Identity
from kactors.resilience.inputs.resource_table import read_table
from kactors.resilience.patches import MARK
from kactors.resilience.report import page, text
from kactors.resilience.report.event_files import event_files
from kactors.resilience.report.result import Result
from kactors.resilience.report.sarif import sarif
from kactors.resilience.runs.events import ALL_EVENTS, CHANGES
from kactors.resilience.terms import Diagnosis
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.kustomizations import is_kustomization
from kactors.scenario.manifest_files import Source, chart_at, parse_source
from kactors.scenario.manifest_rendering import ChartOptions
from kactors.scenario.path_kinds import STDIN

#: The formats other than JSON, by the names of their options.
WRITERS: Final[Mapping[str, Callable[[Result], str]]] = {
    "report": page.draw,
    "junit": text.junit,
    "markdown": text.markdown,
    "sarif": sarif,
}


class BadOptions(KactorsError):
    """An option does not fit the release."""


class Earlier(NamedTuple):
    """What a release is compared with.

    Attributes:
        source: the old release, from which it is upgraded.
        baseline: the result of the old release; ``--baseline`` wins over it.
        warnings: why there is no old release.
        diagnoses: the references to what the change takes from other applications.
        of_peers: see `Lifecycle`.
    """

    source: Source | None = None
    baseline: Baseline | None = None
    warnings: tuple[Notice, ...] = ()
    diagnoses: tuple[Diagnosis, ...] = ()
    of_peers: Mapping[Identity, set[str]] = {}


@contextmanager
def scratch_folders() -> Iterator[Callable[[], Path]]:
    """Yield a function that makes a temporary folder, which lasts as long as the context."""
    with ExitStack() as stack:
        yield lambda: Path(stack.enter_context(TemporaryDirectory(prefix="kactors-")))


def refuse_contradictions(options: Mapping[str, Any]) -> None:
    """Raise `BadOptions` for options that fit no release."""
    _refuse_foreign_folder(options["patches"])
    if options["patches"] and not options["fixes"]:
        raise BadOptions("--patches writes the fixes, so it cannot be used with --no-fixes.")
    if (events := [e for e in options["events"] if e in CHANGES]) and not options["previous"]:
        raise BadOptions(f"--event {events[0]} needs the old release: give it with --from.")


def check_release(
    path: Path,
    options: Mapping[str, Any],
    look: Callable[[str], bool],
    on_table: Callable[[Result], None],
    find_earlier: Callable[[Reading], Earlier] | None = None,
) -> Result:
    """Read a release and check it.

    Args:
        look: takes the progress; returns True to end the check early.
        on_table: takes the result before the search for fixes.
        find_earlier: returns the old release if ``--from`` is no path.

    Raises:
        KactorsError: the release or an option is invalid.
    """
    refuse_contradictions(options)
    with scratch_folders() as scratch:  # the search for fixes renders downloaded charts again
        new = read_path(path, options, scratch)
        is_unknown = options["release"] and not new.has_used_name
        if is_unknown and new.has_used_values:
            raise BadOptions(f"--release: {path} has no application {options['release']}.")
        if (is_unknown or options["values"] or options["settings"]) and not new.has_used_values:
            raise BadOptions(
                f"--values, --set and --release are for charts, and {path} is not one."
            )
        if options["charts"] and not (new.in_repository or options["previous"]):
            say(f"warning: --charts has no effect, because {path} refers to no chart")
        unused = None
        if options["namespace"] and options["namespace"] != new.namespace:
            unused = Notice(
                "ignored-input",
                f"--namespace has no effect, because {path} deploys to {new.namespace}: change "
                "the namespace there, or remove the option",
                input="--namespace",
            )
        earlier = find_earlier(new) if find_earlier else Earlier(_read_previous(options, scratch))
        check = check_of(path, new, earlier, options)
        if unused:
            check = attrs.evolve(check, ignored=(*check.ignored, unused))
        try:
            return check.run(
                new.source.objects, lambda step: look(f"{check.name}, {step}"), on_table
            )
        except InvalidScenario as problem:
            if not new.in_repository:
                raise
            raise with_notes(problem, new.source.ignored) from None


def check_of(path: Path, new: Reading, earlier: Earlier, options: Mapping[str, Any]) -> Check:
    """Return the settings with which the options check a release that was read."""
    source, old, search = new.source, earlier.source, None
    file = options["baseline"]
    baseline = Baseline.parse(file.read_bytes(), str(file)) if file else earlier.baseline
    lifecycle = Lifecycle(deployer=new.options.deployer, previous=old.objects if old else None)
    origins, locate = source.origins, new.in_repository
    if locate:
        origins = {key: locate(origin) for key, origin in origins.items()}
    if source.chart:
        parts = source.chart, new.options, source
        search = (
            ApplicationValueSearch(*parts, in_repository=locate) if locate else ValueSearch(*parts)
        )
        lifecycle = read_lifecycle(source.chart, new.options, source, old)
    diagnoses = [*lost_references(source, old), *earlier.diagnoses, *lifecycle.diagnoses]
    lifecycle = attrs.evolve(lifecycle, diagnoses=diagnoses, of_peers=earlier.of_peers)
    asked = options["events"] or ALL_EVENTS
    idle_limits = [
        *untested_limits("--max-outage", options["max_outage"], asked),
        *untested_limits("--max-lost", options["max_lost"], asked),
    ]
    options = {**options, "namespace": new.namespace}
    if old is None:  # in a revision that lacks it, a release can only be upgraded to itself
        events = (ROLLOUT if event in CHANGES else event for event in options["events"])
        options["events"] = tuple(dict.fromkeys(events))
    chosen = {
        key: options[key]
        for key in ("namespace", "kubernetes", "seed", "detail", "events", "fail_on")
        if options.get(key)
    }
    name = f"{path} --release {new.application}" if new.application else str(path)
    unread = [] if new.in_repository else unrendered(source.objects)
    of_old = of_old_release(old.ignored, source.ignored) if old else earlier.warnings
    return Check(
        name="standard input" if path == STDIN else name,
        dump=dump_at(options["cluster"]),
        table=read_table(options["custom_resources"]),
        images=options["images"],
        assume=options["assume"],
        max_outage=options["max_outage"],
        max_lost=options["max_lost"],
        baseline=baseline,
        acceptance=options["acceptance"],
        fixes=options["fixes"],
        strict=options["strict"],
        processes=options["jobs"],
        origins=origins,
        old_origins=old.origins if old else {},
        chart=search,
        ignored=(*source.ignored, *unread, *of_old, *lifecycle.warnings, *idle_limits),
        lifecycle=lifecycle,
        **chosen,
    )


def _refuse_foreign_folder(folder: Path | None) -> None:
    """Refuse a folder in which the patches would replace files of the user's."""
    if folder is None or not any(folder.glob("*.yaml")):
        return
    index = folder / "kustomization.yaml"
    if not index.is_file() or not index.read_bytes().startswith(MARK.encode()):
        raise BadOptions(
            f"--patches: {folder} contains YAML files that kactors did not write; give a new "
            "folder."
        )


def _read_previous(options: Mapping[str, Any], scratch: Callable[[], Path]) -> Source | None:
    """Read the release of ``--from``, with the values of the new one unless it has its own."""
    path = options["previous"]
    own = {key: options[f"previous_{key}"] for key in ("values", "settings")}
    old = path and read_path(path, {**options, **own} if any(own.values()) else options, scratch)
    if any(own.values()) and not (old and old.has_used_values):
        raise BadOptions("--from-values and --from-set need --from with a chart.")
    if path is None:
        return None
    source: Source = old.source
    if not source.objects:
        raise BadOptions(f"--from: {path} has no objects.")
    return source


def read_path(path: Path, options: Mapping[str, Any], scratch: Callable[[], Path]) -> Reading:
    """Read the release at a path, or from standard input."""
    chart_options = chart_options_of(options)
    if path == STDIN or path.is_fifo():
        data = sys.stdin.buffer.read() if path == STDIN else path.read_bytes()
        source = parse_source(data, "standard input" if path == STDIN else str(path))
        return Reading(source, chart_options, chart_options.namespace)
    choice = options["release"] or ""
    try:
        return read_release(path, chart_options, choice, options["charts"], scratch)
    except InvalidScenario as problem:
        # Templates and values are not manifests, so an error about their syntax would mislead.
        if advice := _chart_part_advice(path):
            raise InvalidScenario(advice) from problem
        raise


def _chart_part_advice(path: Path) -> str:
    """Return what to give in place of a chart's templates or values; empty for other paths."""
    if not path.exists() or chart_at(path) or is_kustomization(path):
        return ""
    # The path as typed gives the shorter message, but the working directory may be in the chart.
    absolute = path.resolve()
    for folder in (path, *path.parents, absolute, *absolute.parents):
        if folder.name == "templates" and chart_at(folder.parent):
            return (
                f"{path} is only a part of a Helm chart: give the chart's folder, {folder.parent}"
            )
    if path.is_file() and "values" in path.name and chart_at(path.parent):
        return (
            f"{path} has the values of a Helm chart: give the chart's folder, {path.parent}, and "
            "any further values files with --values"
        )
    return ""


def chart_options_of(options: Mapping[str, Any]) -> ChartOptions:
    """Return the options that are passed on to helm."""
    keys = ("values", "settings", "release", "namespace", "kubernetes")
    cluster = cluster_objects(dump_at(options["cluster"]))
    return ChartOptions(cluster=cluster, **{key: options[key] for key in keys if options[key]})


def write_files(result: Result, options: Mapping[str, Any]) -> None:
    """Write every file that the options ask for."""
    for name, writer in WRITERS.items():
        file: IO[str] | None = options[name]
        if file is not None:
            write_text(writer(result), file)
    write_baseline(
        result.as_json(),
        options["json_file"],
        options["baseline"],
        lack=result.why_incomplete,
    )
    if (folder := options["patches"]) and not result.given:
        warn_unwritten(folder, "the chart does not install")
    elif folder:
        patches = {folder / name: content for name, content in result.patched_files().items()}
        _write_manifests(result, folder, patches)
    if path := options["write_events"]:
        if result.trial.runs:
            _write_manifests(result, path, event_files(result.trial, path))
        else:
            warn_unwritten(path, "no event was run")


def _write_manifests(result: Result, option: Path, files: Mapping[Path, str]) -> None:
    """Write the files of one option, which contain the objects of the release."""
    # Reports show what was found until an interruption, but inputs of later commands must be whole.
    if result.interrupted and any(map(Path.exists, files)):
        warn_unwritten(option, f"{result.why_incomplete}, so the earlier result is kept")
        return
    folder = next(iter(files)).parent
    with reports_unwritten(option):
        make_ignored_folder(folder)
        replace_files(NewFile(path, text, PRIVATE) for path, text in files.items())
        note_private(f"the files in {folder}" if option == folder else listed(files))
