"""The command of the benchmark: it generates changes, has them judged, and counts the errors."""

import json
import sys
from collections.abc import Sequence
from fnmatch import fnmatchcase
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import attrs
import click

from benchmarks.gate.changes import APPLICATIONS, HALVES, Change, generate, manifests, operators
from benchmarks.gate.judge import Gate, Result

_GOAL_PERCENT: Final = 95


def summary(results: Sequence[Result]) -> dict[str, int]:
    """Count the changes by their labels and outcomes."""
    harmful = [result.right for result in results if result.harmful]
    harmless = [result.right for result in results if not result.harmful]
    return {
        "harmful": len(harmful),
        "caught": sum(harmful),
        "harmless": len(harmless),
        "false_alarms": harmless.count(False),
    }


def meets_goal(results: Sequence[Result]) -> bool:
    """Tell whether enough harmful changes fail, and no harmless one does."""
    counts = summary(results)
    enough = 100 * counts["caught"] >= _GOAL_PERCENT * counts["harmful"]
    return enough and not counts["false_alarms"]


def table(results: Sequence[Result]) -> str:
    """Return a line for each operator, and the totals."""
    lines = [f"{'operator':36}{'right':7}wrong"]
    for operator in sorted({result.operator for result in results}):
        own = [result for result in results if result.operator == operator]
        wrong = [f"{result.application} {result.outcome}" for result in own if not result.right]
        share = f"{len(own) - len(wrong)}/{len(own)}"
        lines.append(f"{operator:36}{share:7}{', '.join(wrong)}".rstrip())
    totals = "caught: {caught} of {harmful}; false alarms: {false_alarms} of {harmless}"
    return "\n".join([*lines, totals.format_map(summary(results))])


def measure(changes: Sequence[Change], folder: Path) -> list[Result]:
    """Judge the changes in turn, and show the progress on standard error."""
    gate = Gate(folder)
    results = []
    for number, change in enumerate(changes, 1):
        results.append(result := gate.judge(change))
        line = f"[{number}/{len(changes)}] {result.application} {result.operator}: {result.outcome}"
        click.echo(line if result.right else f"{line} (wrong)", err=True)
    return results


@click.command()
@click.argument("paths", nargs=-1, type=click.Path(exists=True, path_type=Path))
@click.option(
    "--operators",
    "half",
    type=click.Choice(list(HALVES)),
    default="first",
    show_default=True,
    help="The half of the operators. The second is for testing rules written with the first.",
)
@click.option(
    "--only",
    metavar="PATTERN",
    multiple=True,
    help="Use only the operators that match, as in 'harmless_*'. May be repeated.",
)
@click.option("--seed", default=0, show_default=True, help="Chooses workloads, typos and order.")
@click.option("--count", type=click.IntRange(1), help="Judge at most so many changes.")
@click.option(
    "--keep",
    metavar="DIR",
    type=click.Path(file_okay=False, path_type=Path),
    help="Keep each change's manifest, result and output in this folder.",
)
@click.option("--list", "listing", is_flag=True, help="List the changes, and judge none.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON instead of a table.")
def main(
    paths: tuple[Path, ...],
    half: str,
    only: tuple[str, ...],
    seed: int,
    count: int | None,
    keep: Path | None,
    listing: bool,
    as_json: bool,
) -> None:
    """Measure how well `kactors run --from` tells harmful changes from harmless ones.

    PATHS are manifests of working applications, one file for each, or folders of them. The default
    is two small examples. Each operator changes each application that suits it once, and each
    change costs a whole check. Set PYTHONPATH to measure another version of kactors.

    The exit status is 0 if at least 95% of the harmful changes fail and no harmless one does. A
    refused manifest counts as a failure. A crash or an inconclusive result is always wrong.
    """
    files = manifests(*paths or [APPLICATIONS])
    if len({file.stem for file in files}) < len(files):
        raise click.UsageError("Results are named after the files, so their names must differ.")
    chosen = {
        name: operator
        for name, operator in operators(half).items()
        if not only or any(fnmatchcase(name, pattern) for pattern in only)
    }
    try:
        changes = generate(files, chosen, seed)[:count]
    except ValueError as error:
        raise click.UsageError(str(error)) from error
    if not changes:
        raise click.UsageError("No chosen operator suits any of these applications.")
    if listing:
        pairs = [
            {"application": change.old.stem, "operator": change.operator} for change in changes
        ]
        lines = "\n".join(" ".join(pair.values()) for pair in pairs)
        click.echo(json.dumps(pairs, indent=2) if as_json else lines)
        return
    with TemporaryDirectory() as temporary:
        folder = keep or Path(temporary)
        folder.mkdir(parents=True, exist_ok=True)
        results = measure(changes, folder)
    rows = [attrs.asdict(result) | {"right": result.right} for result in results]
    report = {"benchmark": "gate", "seed": seed, **summary(results), "rows": rows}
    click.echo(json.dumps(report, indent=2) if as_json else table(results))
    sys.exit(0 if meets_goal(results) else 1)


if __name__ == "__main__":
    main()
