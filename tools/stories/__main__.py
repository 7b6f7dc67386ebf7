"""The commands that record, compare, show and shrink stories."""

import json
import os
import signal
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Final

import click

from tools.real_cluster.programs import Programs
from tools.stories import comparison, report, shrinking
from tools.stories.comparison import SIMULATIONS, Result
from tools.stories.dice import Sources
from tools.stories.families import FAMILIES, STEPS, family_of, generate, name_of
from tools.stories.families.objects import read_manifests
from tools.stories.pictures import pictures_of
from tools.stories.progress import Progress
from tools.stories.recordings import RECORDINGS, Recording, recorded_names
from tools.stories.sandbox import Sandboxes
from tools.stories.simulated import simulate
from tools.stories.story import Story, Trace

_FOLDER: Final = click.Path(file_okay=False, resolve_path=True, path_type=Path)
_COUNT: Final = click.IntRange(1, 9999)
_NUMBER: Final = click.IntRange(0)
_names = click.argument("names", nargs=-1, metavar="[STORY|FAMILY]...")
_name = click.argument("name", metavar="STORY")
_seeds = click.option(
    "--seeds",
    type=(_NUMBER, _NUMBER),
    metavar="FROM BELOW",
    help="Take the stories of these seeds.",
)
_recordings = click.option(
    "--recordings",
    "folder",
    type=_FOLDER,
    default=RECORDINGS,
    show_default="those of the tests",
    help="The folder of the recordings.",
)
_programs = click.option(
    "--programs", type=_FOLDER, required=True, help="Where to unpack the real programs."
)
_group = click.option(
    "--group", type=_COUNT, default=100, help="How many stories share a real control plane."
)
_jobs = click.option(
    "--jobs", type=_COUNT, default=3, help="How many real control planes run at once."
)
_simulations = click.option(
    "--simulations",
    type=_COUNT,
    default=SIMULATIONS,
    help="How often to simulate a story that differs.",
)
_json = click.option("--json", "as_json", is_flag=True, help="Print JSON.")


@click.group(
    context_settings={"show_default": True}, epilog=f"The families: {', '.join(FAMILIES)}."
)
def main() -> None:
    """Play generated stories on a real control plane and on kactors, and compare their objects.

    A story is named after its family and its seed, as in job3. Only record and shrink start real
    programs, for which they need Linux and root.
    """


def _chosen(names: Sequence[str], seeds: tuple[int, int] | None, folder: Path) -> list[str]:
    """Return the named stories, and those of the named families among the seeds or recordings."""
    pool = map(name_of, range(*seeds)) if seeds else recorded_names(folder)
    chosen = [name for name in names if name not in FAMILIES]
    if chosen and seeds and len(chosen) == len(names):
        raise click.UsageError(f"--seeds goes with families, which are {', '.join(FAMILIES)}")
    chosen += [name for name in pool if not names or family_of(name) in names]
    if not chosen:
        raise click.UsageError("no story is chosen: check the names, --seeds and --recordings")
    return list(dict.fromkeys(chosen))


def _sandboxes(folder: Path, group: int, jobs: int) -> Sandboxes:
    if sys.platform != "linux" or os.geteuid():
        raise click.UsageError("real control planes need namespaces: run this as root on Linux")
    for number in (signal.SIGTERM, signal.SIGHUP):  # these, too, must end the control planes
        if signal.getsignal(number) is not signal.SIG_IGN:
            signal.signal(number, signal.default_int_handler)
    Programs(folder).fetch()
    return Sandboxes(Programs(folder), group, jobs)


def _compared(names: Sequence[str], folder: Path, simulations: int) -> dict[str, Result]:
    results, progress = {}, Progress("Compared", len(names))
    for name in names:
        results[name] = comparison.compare(Recording.read(folder, name), simulations)
        progress.advance()
    return results


def _finish(results: Sequence[Result], missing: Sequence[str] = (), *, as_json: bool) -> None:
    if as_json:
        click.echo(json.dumps(report.summary(results, missing), indent=2))
    else:
        click.echo("\n".join(report.batch_lines(results, missing)))
    sys.exit(1 if missing or not all(result.agrees for result in results) else 0)


@main.command()
@_names
@_seeds
@_recordings
@_programs
@click.option(
    "--manifests",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="A folder of manifests for the family manifest, whose recordings will contain them.",
)
@click.option("--steps", type=_COUNT, default=STEPS, help="The length of a new story.")
@click.option("--runs", type=_COUNT, default=2, help="The real runs of a story that differs.")
@_simulations
@_group
@_jobs
@_json
def record(
    *,
    names: Sequence[str],
    seeds: tuple[int, int] | None,
    folder: Path,
    programs: Path,
    manifests: Path | None,
    steps: int,
    runs: int,
    simulations: int,
    group: int,
    jobs: int,
    as_json: bool,
) -> None:
    """Record the stories that have no file yet, play those that differ again, and report.

    Each group is saved when it has finished, so the same command continues after Ctrl-C. The exit
    status is that of compare.
    """
    chosen, recorded = _chosen(names, seeds, folder), set(recorded_names(folder))
    new = [name for name in chosen if name not in recorded]
    if unknown := [name for name in new if not family_of(name)]:
        raise click.UsageError(f"{unknown[0]} is no story: give a family and a seed, as in job3")
    if manifests and folder == RECORDINGS.resolve():
        raise click.UsageError("others' manifests must stay out of the tests: give --recordings")
    sandboxes = _sandboxes(programs, group, jobs)
    schema = sandboxes.schema()
    sources = Sources(schema, read_manifests(manifests, schema) if manifests else ())
    due = {name: Recording(name, generate(name, sources, steps)) for name in new}

    def keep(name: str, trace: Trace) -> None:
        recording = due.pop(name)
        recording.traces.append(trace)
        recording.write(folder)

    results: dict[str, Result] = {}
    while chosen:
        chores = [partial(comparison.simulate_ahead, recording) for recording in due.values()]
        sandboxes.play({name: recording.story for name, recording in due.items()}, keep, chores)
        results |= _compared(chosen, folder, simulations)
        differing = (Recording.read(folder, name) for name in chosen if results[name].differences)
        due.update(
            {recording.name: recording for recording in differing if len(recording.traces) < runs}
        )
        chosen = list(due)
    _finish(list(results.values()), as_json=as_json)


@main.command()
@_names
@_seeds
@_recordings
@_simulations
@_json
def compare(
    *,
    names: Sequence[str],
    seeds: tuple[int, int] | None,
    folder: Path,
    simulations: int,
    as_json: bool,
) -> None:
    """Compare recordings with the current code, and group the differences by signature.

    The exit status is 1 unless every chosen story is recorded, and the same or different by chance.
    """
    chosen, recorded = _chosen(names, seeds, folder), set(recorded_names(folder))
    results = _compared([name for name in chosen if name in recorded], folder, simulations)
    missing = [name for name in chosen if name not in recorded]
    _finish(list(results.values()), missing, as_json=as_json)


@main.command()
@_name
@_recordings
@click.option(
    "--whole",
    multiple=True,
    metavar="KEY",
    help="Show all fields of such objects, as in pods/web-0.",
)
@click.option("--json", "as_json", is_flag=True, help="Print both unmasked traces as JSON.")
def show(*, name: str, folder: Path, whole: Sequence[str], as_json: bool) -> None:
    """Show a story's steps, and both sides' objects around its first difference.

    STORY@STEP, as in job3@7, shows another step.
    """
    recording, step = _recording_at(name, folder)
    result = comparison.compare(recording)
    real = recording.traces[result.run]
    if step is None:
        step = result.differences[0].step if result.differences else len(real) - 1
    if not 0 <= step < len(real):
        raise click.UsageError(f"the real run has only {len(real)} steps: give an earlier one")
    story = recording.story[: step + 1]
    simulated = simulate(recording.story, recording.kubernetes, result.seed, step + 1)
    if as_json:
        click.echo(json.dumps({"story": story, "real": real[: step + 1], "kactors": simulated}))
        return
    click.echo(f"{recording.name}: {result.verdict} (real run {result.run}, seed {result.seed})")
    objects = report.object_lines(step, pictures_of(real), pictures_of(simulated), whole)
    click.echo("\n".join((*report.step_lines(story), *objects)))


def _recording_at(place: str, folder: Path) -> tuple[Recording, int | None]:
    name, _, step = place.removesuffix("?").partition("@")
    return Recording.read(folder, name), _NUMBER(step) if step else None


@main.command()
@_name
@_recordings
@_programs
@click.option("--fields", is_flag=True, help="Also remove fields, which takes more candidates.")
@_group
@_jobs
@_json
def shrink(
    *, name: str, folder: Path, programs: Path, fields: bool, group: int, jobs: int, as_json: bool
) -> None:
    """Remove the actions that a story's first difference does not need; save it as STORY-shrunk.

    STORY@STEP, as in job3@7, takes the difference of that step. Ctrl-C keeps the smallest story
    so far.
    """
    recording, step = _recording_at(name, folder)
    found = comparison.compare(recording).differences
    if not (
        target := next(
            (difference for difference in found if step in {None, difference.step}), None
        )
    ):
        raise click.UsageError(f"{name} does not differ: take a place that compare reports")
    click.echo(f"Shrinking for {target.signature}.", err=True)
    sandboxes, end = _sandboxes(programs, group, jobs), target.step + 1
    traces = [trace[:end] for trace in recording.traces]
    smallest = Recording(f"{recording.name}-shrunk", recording.story[:end], traces)

    def check(stories: Sequence[Story]) -> list[bool]:
        nonlocal smallest
        # Each candidate is played twice, or a difference by chance could take the target's place.
        candidates = [Recording(smallest.name, story) for story in stories]
        twice = {str(number): stories[number // 2] for number in range(2 * len(stories))}
        sandboxes.play(
            twice, lambda number, trace: candidates[int(number) // 2].traces.append(trace)
        )
        results, progress = [], Progress("Compared", len(candidates))
        for candidate in candidates:
            results.append(comparison.compare(candidate, simulations=2))
            progress.advance()
        passed = [
            any(difference.signature == target.signature for difference in result.confirmed)
            for result in results
        ]
        passing = (
            candidate for candidate, passes in zip(candidates, passed, strict=True) if passes
        )
        smallest = min((smallest, *passing), key=lambda candidate: len(str(candidate.story)))
        smallest.write(folder)
        return passed

    shrinking.shrink(smallest.story, check, with_fields=fields)
    click.echo(f"Saved as {smallest.name}.", err=True)
    click.echo(
        json.dumps(smallest.story) if as_json else "\n".join(report.step_lines(smallest.story))
    )


if __name__ == "__main__":
    main()
