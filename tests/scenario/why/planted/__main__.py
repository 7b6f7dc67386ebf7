"""The command that runs many cases and counts the right and the wrong explanations."""

import json
import os
from collections import Counter
from pathlib import Path
from tempfile import TemporaryDirectory

import click

import kactors
from tests.scenario.why.planted import judge
from tests.scenario.why.planted.cases import Case, Run, case_of, causes_of, run_case


def _count(case: Case, run: Run, counts: Counter[str]) -> list[str]:
    """Add a run to the counts, and return its misses."""
    misses = []
    if judge.fails_as_planted(case, run.document):
        counts["failing as planted"] += 1
    else:
        misses.append("does not fail as planted")
    for way, verdict in (
        ("text", judge.by_text(case, run.document)),
        ("place", judge.by_place(case, run.document)),
    ):
        if verdict.named:
            counts[f"named by {way}"] += 1
        else:
            misses.append(f"not named by {way}")
        if verdict.wrong:
            counts[f"wrong by {way}"] += 1
            misses.append(f"wrong by {way}: {verdict.wrong[0]}")
    if judge.has_unknown_reason(run.document):
        counts["with an unknown reason"] += 1
        misses.append("unknown reason")
    return misses


def _show(case: Case, run: Run) -> None:
    click.echo(run.output)
    for violation in run.document.get("violations", ()):
        if "explanation" in violation:
            click.echo(f"  explanation: {json.dumps(violation['explanation'])}")
    for spot in case.spots:
        lines = f"lines {spot.lines[0]}-{spot.lines[-1]}" if spot.lines else "absent"
        click.echo(f"  {spot.role.name.lower()}: {lines}: {spot.owner} {spot.field}")
    click.echo(f"  patterns: {case.patterns}\n")


@click.command()
@click.argument("half", type=click.Choice(("first", "second")))
@click.argument("first_seed", type=int)
@click.argument("last_seed", type=int)
@click.option("--twins", is_flag=True, help="Also run each case without its cause.")
@click.option("--keep", type=Path, metavar="DIR", help="Keep the files, by cause.")
@click.option("--cause", "name", metavar="NAME", help="Plant only this cause.")
@click.option("--show", is_flag=True, help="Print the explanation of each miss.")
def measure(
    half: str,
    first_seed: int,
    last_seed: int,
    keep: Path | None,
    name: str | None,
    *,
    twins: bool,
    show: bool,
) -> None:
    """Plant the causes of a half in turn, one for each seed up to and including the last."""
    causes = [cause for cause in causes_of(half) if name in {None, cause.name}]
    if not causes:
        raise click.UsageError(f"the {half} half has no cause {name!r}")
    seeds = range(first_seed, last_seed + 1)
    counts: Counter[str] = Counter()
    with TemporaryDirectory() as temporary:
        for seed in seeds:
            cause = causes[seed % len(causes)]
            case, folder = case_of(cause, seed), (keep or Path(temporary)) / cause.name
            run = run_case(case, folder)
            if misses := _count(case, run, counts):
                click.echo(f"{cause.name} {seed}: {'; '.join(misses)}")
                if show:
                    _show(case, run)
            if twins:
                twin = run_case(case, folder, twin=True)
                if judge.passes(twin.document):
                    counts["twins passing"] += 1
                else:
                    click.echo(f"{cause.name} {seed}: the twin does not pass")
                    if show:
                        click.echo(twin.output)
    rows = ["failing as planted", "twins passing"] if twins else ["failing as planted"]
    rows += [f"{word} by {way}" for way in ("text", "place") for word in ("named", "wrong")]
    click.echo(f"{len(seeds):5} cases, run by {Path(kactors.__file__).parent}")
    for row in (*rows, "with an unknown reason"):
        click.echo(f"{counts[row]:5} {row}")
    times = os.times()
    click.echo(f"{times.user + times.system:5.0f} CPU seconds")


if __name__ == "__main__":
    measure()
