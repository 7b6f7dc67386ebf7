"""Runs of a sweep in a CPU minute, against an older checkout.

The services are those of the guides, and each run has one power failure. The time is that of all
processes, without the first run and its preparation, which has a row of its own. It needs Linux.
"""

import json
import shutil
import statistics
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import click

from benchmarks.report import Report, Row, machine, show
from benchmarks.scale import Checkout

_HERE: Final = Path(__file__).parents[1]
#: The number of runs of each case.
_CASES: Final = {"services:wallet": 30, "services:tickets": 30, "orders": 4}


def seconds_of(checkout: Checkout, case: str, runs: int) -> tuple[float, float]:
    """Return the CPU time of the preparation with a first run, and that of each later run."""
    with checkout.start(_HERE / "benchmarks" / "service_runs.py", case, runs) as process:
        output, _ = process.communicate()
    if process.returncode:
        raise click.ClickException(f"{case} has failed in {checkout.name}: see above")
    first_s, later_s = json.loads(output)
    return first_s, later_s


def rows_of(case: str, ours: Checkout, old: Checkout, rounds: int) -> Iterator[Row]:
    """Yield the rows of one case, measured alternately with its baseline."""
    mine, theirs = [], []
    for _ in range(rounds):
        mine.append(seconds_of(ours, case, _CASES[case]))
        theirs.append(seconds_of(old, case, _CASES[case])[1])
    first, later = zip(*mine, strict=True)
    ratio = statistics.median(old_s / our_s for our_s, old_s in zip(later, theirs, strict=True))
    rate, old_rate = (60 / statistics.median(values) for values in (later, theirs))
    yield Row(case, rate, "runs/CPU minute", old_rate, old.name, ratio)
    yield Row(f"{case}, the preparation", statistics.median(first), "CPU s")


@click.command(name="services", help=__doc__)
@click.argument("older", type=click.Path(exists=True, file_okay=False, path_type=Path))
@click.option("--rounds", type=click.IntRange(1), default=3, help="Measurements of each case.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON instead of a table.")
def main(*, older: Path, rounds: int, as_json: bool) -> None:
    """Measure all cases that this machine can run, and print their rows."""
    ours, old = Checkout("this checkout", _HERE, Path(sys.executable)), Checkout.at(older)
    has_postgres = any(Path("/usr/lib/postgresql").glob("*/bin"))
    rows: list[Row] = []
    for case in _CASES:
        if case.startswith("orders") and not (has_postgres and shutil.which("redis-server")):
            click.echo(f"{case} is left out: it needs Debian's PostgreSQL and Redis", err=True)
        else:
            rows += rows_of(case, ours, old, rounds)
    show(Report("services", machine(), rows), as_json=as_json)


if __name__ == "__main__":
    main()
