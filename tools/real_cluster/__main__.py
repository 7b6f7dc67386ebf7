"""The commands of the comparison with a real cluster."""

import sys
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path
from statistics import mean
from typing import Final

import click

from kactors.cluster.topology import DETAILS, EXACT
from tools.real_cluster import sandbox
from tools.real_cluster.cgroups import Cgroups
from tools.real_cluster.comparison import RECORDINGS, SEEDS, Comparison, recorded_runs
from tools.real_cluster.milestones import Run
from tools.real_cluster.picture import picture
from tools.real_cluster.programs import Programs
from tools.real_cluster.scenarios import SCENARIOS, scenario_named
from tools.real_cluster.simulation import simulate
from tools.real_cluster.timeline import Row, read

#: The share of intervals that has to agree.
_AGREEMENT: Final = 0.9
_TOTALS: Final = """
Intervals that agree: {agreeing} of {intervals}
  of those that last more than 2 s on either side: {long_agreeing} of {long}
Intervals that are off by both 5 s and a factor of two in all runs: {far}
Intervals of single runs that agree, real with simulated: {mixed_agreeing} of {mixed}
  real with real: {real_agreeing} of {real}
Final states that differ: {wrong_ends}, with {runs} real runs
Outages that are missing or invented: {wrong_outages}, with {outages} real ones
One run of each scenario: {real_s:.0f} s on real clusters, {simulated_s:.0f} CPU s simulated"""
_FOLDER: Final = click.Path(file_okay=False, resolve_path=True, path_type=Path)
_NAME: Final = click.types.FuncParamType(lambda name: scenario_named(name).name)
_names: Callable[..., Callable[..., None]] = click.argument(
    "names", nargs=-1, type=_NAME, metavar="[SCENARIO]..."
)
_recordings = click.option(
    "--recordings", type=_FOLDER, default=RECORDINGS, help="The folder of the real timelines."
)
_detail = click.option("--detail", type=click.Choice(DETAILS), default=EXACT, show_default=True)


@click.group()
def main() -> None:
    """Record scenarios on a real Kubernetes cluster, and compare the simulation with them.

    A SCENARIO is a name from scenarios.py, or generated-SEED for any number.
    """


@main.command()
@_names
@_recordings
@click.option("--programs", type=_FOLDER, required=True, help="Where to unpack the packages.")
@click.option("--runs", default=3, show_default=True, help="The runs of each scenario.")
@click.option("--hosts", default=4, show_default=True, help="How many hosts may run at once.")
def record(names: tuple[str, ...], recordings: Path, programs: Path, runs: int, hosts: int) -> None:
    """Record the runs that have no file yet. This needs root and an otherwise idle machine."""
    Cgroups.below_own("")  # refuses an unsuitable machine before the download
    wanted = [
        (scenario_named(name), file)
        for number in range(1, runs + 1)
        for name in names or SCENARIOS
        if not (file := recordings / f"{name}.{number}.jsonl").exists()
    ]
    print(f"{len(wanted)} runs are missing in {recordings}", flush=True)
    if not wanted:
        return
    recordings.mkdir(parents=True, exist_ok=True)
    Programs(programs).fetch()
    sys.exit(not sandbox.record(wanted, Programs(programs), hosts))


@main.command()
@_names
@_recordings
@_detail
@click.option("--all", "shows_all", is_flag=True, help="Also show the intervals that agree.")
def compare(names: tuple[str, ...], recordings: Path, detail: str, *, shows_all: bool) -> None:
    """Simulate scenarios with five seeds, and show where they differ from the recordings."""
    totals = defaultdict[str, float](int)
    for name in names or SCENARIOS:
        if not (real := recorded_runs(name, recordings)):
            print(f"{name}: not compared, because it has no recording")
            totals["missing"] += 1
            continue
        simulated = [Run(simulate(scenario_named(name), seed, detail)) for seed in SEEDS]
        counts = _report(Comparison(scenario_named(name), real, simulated), shows_all=shows_all)
        for key, count in counts.items():
            totals[key] += count
    print(_TOTALS.format_map(totals))
    is_close = totals["agreeing"] >= _AGREEMENT * totals["intervals"] > 0
    mistakes = ("far", "wrong_ends", "wrong_outages", "missing")
    sys.exit(not is_close or any(totals[key] for key in mistakes))


def _report(comparison: Comparison, *, shows_all: bool) -> dict[str, float]:
    """Print the comparison of one scenario; return its counts."""
    intervals = comparison.intervals
    agreeing = sum(interval.agrees for interval in intervals)
    ends, outages = list(comparison.wrong_final_states()), list(comparison.wrong_outages())
    print(f"{comparison.scenario.name}: {agreeing} of {len(intervals)} intervals agree")
    for interval in intervals:
        if interval.is_far:
            print(f"  FAR     {interval}")
        elif shows_all or not interval.agrees:
            word = "agrees" if interval.agrees else "APART" if interval.is_apart else "differs"
            print(f"  {word:7} {interval}")
    for sentence in (*ends, *outages):
        print(f"  differs {sentence}")
    if comparison.missing_events:
        print(f"  Events of the real cluster alone: {', '.join(comparison.missing_events)}")
    sys.stdout.flush()
    long = [interval for interval in intervals if interval.is_long]
    mixed, real = (list(comparison.single_runs(simulated=side)) for side in (True, False))
    return {
        "mixed": len(mixed),
        "mixed_agreeing": sum(interval.agrees for interval in mixed),
        "real": len(real),
        "real_agreeing": sum(interval.agrees for interval in real),
        "far": sum(interval.is_far for interval in intervals),
        "intervals": len(intervals),
        "agreeing": agreeing,
        "long": len(long),
        "long_agreeing": sum(interval.agrees for interval in long),
        "runs": len(comparison.real),
        "wrong_ends": len(ends),
        "outages": len(comparison.outages[0]),
        "wrong_outages": len(outages),
        "real_s": comparison.scenario.chaos_s
        + mean(run.header["start_seconds"] for run in comparison.real),
        "simulated_s": mean(run.header["cpu_seconds"] for run in comparison.simulated),
    }


@main.command()
@click.argument("name", type=_NAME, metavar="SCENARIO")
@_recordings
@_detail
@click.option("--run", default=1, show_default=True, help="The number of the real run.")
@click.option("--seed", type=int, help="Show this simulated run instead.")
def show(name: str, recordings: Path, detail: str, run: int, seed: int | None) -> None:
    """Print a timeline."""
    rows: list[Row] = (
        read(recordings / f"{name}.{run}.jsonl")
        if seed is None
        else simulate(scenario_named(name), seed, detail)
    )
    for row in rows:
        words = f"{row.pop('t', 0):7.2f}", row.pop("kind"), row.pop("name", "")
        print(*words, *(f"{key}={value}" for key, value in row.items()))


@main.command()
@click.argument("name", type=_NAME, metavar="SCENARIO")
@_recordings
@_detail
@click.option("--seed", default=0, show_default=True)
def draw(name: str, recordings: Path, detail: str, seed: int) -> None:
    """Print an SVG picture of the first real run above a simulated one."""
    real, simulated = (
        read(recordings / f"{name}.1.jsonl"),
        simulate(scenario_named(name), seed, detail),
    )
    timelines = {f"Kubernetes {real[0]['kubernetes']}": real, f"kactors, seed {seed}": simulated}
    print(picture(scenario_named(name), timelines), end="")


if __name__ == "__main__":
    main()
