"""This checkout against an older one: a run, a hunt, real pods and a large cluster.

Run it on an idle machine. The two checkouts run at the same time, on a core each. Real pods run one
after the other, because what they cost depends on whether a core is free.
"""

import json
import statistics
import sys
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import attrs
import click

from benchmarks.cluster_life import PODS_PER_NODE
from benchmarks.report import Report, Row, machine, show
from benchmarks.scale import Checkout

_HERE: Final = Path(__file__).parents[1]
_RUN_ROUNDS: Final = 3
#: At ``fast`` one of so many seeds is exact, so a shorter hunt would look better than it is.
_HUNT_SEEDS: Final = 20


def _together[T](*measures: Callable[[], T]) -> list[T]:
    with ThreadPoolExecutor(len(measures)) as threads:
        return list(threads.map(lambda measure: measure(), measures))


def run_rows(ours: Checkout, old: Checkout) -> Iterator[Row]:
    """Yield the CPU time of one command, after a first round that compiles the modules."""
    rounds = [
        _together(ours.scenario_seconds, old.scenario_seconds) for _ in range(1 + _RUN_ROUNDS)
    ]
    ours_s, old_s = map(statistics.median, zip(*rounds[1:], strict=True))
    yield Row("run master-loss --seed 7, exact", ours_s, "CPU s", old_s, old.name, old_s / ours_s)
    words = ("run", "scenarios/master_loss.py", "--seed", 7, "--detail=fast")
    fast_s = statistics.median(_together(*[lambda: ours.command_seconds(*words)] * 2))
    yield Row("run master-loss --seed 7, fast", fast_s, "CPU s", old_s, old.name, old_s / fast_s)


def hunt_rows(ours: Checkout, old: Checkout) -> Iterator[Row]:
    """Yield the seeds that a hunt gets through in a CPU minute."""
    with TemporaryDirectory() as folder:
        words = ("hunt", "scenarios/master_loss.py", f"--seeds=0:{_HUNT_SEEDS}", "--jobs=1")
        ours_s, old_s = _together(
            lambda: ours.command_seconds(*words, f"--replays={folder}", "--detail=fast"),
            lambda: old.command_seconds(*words, f"--replays={folder}"),
        )
    rate, old_rate = (60 * _HUNT_SEEDS / seconds for seconds in (ours_s, old_s))
    label = "hunt of master-loss, fast"
    yield Row(label, rate, "seeds/CPU minute", old_rate, old.name, rate / old_rate)


def pod_rows(ours: Checkout, old: Checkout) -> Iterator[Row]:
    """Yield the CPU time of an idle virtual minute of real pods; see `benchmarks.containers`."""

    def minutes(checkout: Checkout, detail: str) -> dict[str, float]:
        program = _HERE / "benchmarks" / "containers.py"
        with checkout.start(program, "--json", f"--detail={detail}") as process:
            output, _ = process.communicate()
        if process.returncode:
            raise click.ClickException(f"the pods of {checkout.name} have failed: see above")
        rows = json.loads(output)["rows"]
        return {row["what"]: row["ours"] for row in rows if "minute" in row["what"]}

    baselines = minutes(old, "exact")
    for detail in ("exact", "fast"):
        for label, seconds in minutes(ours, detail).items():
            old_s = baselines[label]
            yield Row(f"{label}, {detail}", seconds, "CPU s", old_s, old.name, old_s / seconds)


def large_rows(checkouts: dict[str, Checkout], nodes: int) -> Iterator[Row]:
    """Yield the CPU time from nothing until the pods of a large cluster are ready."""
    lives = _together(*(partial(tree.life, nodes, 3, 0, 2) for tree in checkouts.values()))
    for name, phases in zip(checkouts, lives, strict=True):
        label = f"{nodes:,} nodes and {nodes * PODS_PER_NODE:,} pods, {name}"
        yield Row(label, sum(phase.cpu_s for phase in phases), "CPU s")
        yield from (Row(f"  of which {phase.name}", phase.cpu_s, "CPU s") for phase in phases)
        yield Row("  memory", phases[-1].memory_mb, "MB")


_PARTS: Final = ("run", "hunt", "pods", "large", "large-exact")


@click.command(name="speed", help=__doc__)
@click.argument("older", type=click.Path(exists=True, file_okay=False, path_type=Path))
@click.option(
    "--part",
    "parts",
    type=click.Choice(_PARTS),
    multiple=True,
    default=_PARTS,
    help="Measure only this; may be repeated. 'large' is fast with and without --lean, and "
    "'large-exact' is both checkouts at exact.",
)
@click.option("--nodes", type=click.IntRange(3), default=1000, help="Size of the large cluster.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON instead of a table.")
def main(*, older: Path, parts: Sequence[str], nodes: int, as_json: bool) -> None:
    """Measure the parts, and print their rows."""
    ours, old = Checkout("this checkout", _HERE, Path(sys.executable)), Checkout.at(older)
    fast, lean = (attrs.evolve(ours, level=(1, is_lean)) for is_lean in (0, 1))
    measures = {
        "run": run_rows(ours, old),
        "hunt": hunt_rows(ours, old),
        "pods": pod_rows(ours, old),
        "large": large_rows({"fast and lean": lean, "fast": fast}, nodes),
        "large-exact": large_rows({"exact": ours, old.name: old}, nodes),
    }
    rows = []
    for part in parts:
        for row in measures[part]:
            click.echo(f"{row.what}: {row.ours:.3g} {row.unit}", err=True)
            rows.append(row)
    show(Report("speed", machine(), rows), as_json=as_json)


if __name__ == "__main__":
    main()
