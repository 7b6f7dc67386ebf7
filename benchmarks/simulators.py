"""The CPU time of plain asyncio programs on kactors, beside simloop, simloom and detangle.

A figure is the mean of whole runs for 16 seeds, with each simulator's default settings. Each has a
process of its own, because simulators patch the standard library. The others are left out if they
are not installed.

Run with ``python -m benchmarks.simulators [--quick] [--json]``.
"""

import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from typing import Final

import click

from benchmarks import simulator_runs
from benchmarks.report import Measure, Row, alone, command, compare
from benchmarks.simulator_runs import PROGRAMS, SIMULATORS

UNSUPPORTED: Final = {("detangle", "aiohttp")}
"""detangle refuses ``sock_connect``."""


@contextmanager
def _process(simulator: str) -> Iterator[Callable[[str, int], float]]:
    """Yield a function that measures a program for some seeds, in a new process."""

    def measure(program: str, seeds: int) -> float:
        assert process.stdout is not None
        print(program, seeds, file=process.stdin, flush=True)
        if not (answer := process.stdout.readline()):
            raise click.ClickException(f"{simulator} has failed in {program}: see its error above")
        return float(answer)

    arguments = sys.executable, "-m", simulator_runs.__name__, simulator
    with subprocess.Popen(  # noqa: S603 - runs what is written here
        arguments,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        cwd=Path(__file__).parents[1],
    ) as process:
        yield measure


def _first_run(simulator: str) -> float:
    with _process(simulator) as measure:
        return measure("empty", 1)


def _compared(label: str, measures: dict[str, Measure], rounds: int) -> Iterator[Row]:
    """Yield a row for each other simulator, or one for kactors alone."""
    for measure in measures.values():
        measure()  # imports and compiles
    ours = measures.pop("kactors")
    if not measures:
        yield alone(label, ours, unit="ms", rounds=rounds)
    for name, theirs in measures.items():
        yield compare(label, ours, theirs, unit="ms", baseline_name=name, rounds=rounds)


def _is_installed(package: str) -> bool:
    if find_spec(package) is None:
        click.echo(f"{package} is not installed, and is left out", err=True)
        return False
    return True


def rows(quick: bool) -> Iterator[Row]:
    """Measure each program on every simulator that is installed."""
    rounds, seeds = (1, 1) if quick else (7, 16)
    names = list(filter(_is_installed, SIMULATORS))
    first_runs: dict[str, Measure] = {name: partial(_first_run, name) for name in names}
    yield from _compared("the import and a first run", first_runs, rounds)
    with ExitStack() as stack:
        processes = {name: stack.enter_context(_process(name)) for name in names}
        for key, program in PROGRAMS.items():
            if key == "aiohttp" and not _is_installed(key):
                continue
            measures: dict[str, Measure] = {}
            for name, measure in processes.items():
                if (name, key) in UNSUPPORTED:
                    click.echo(f"{name} cannot run {key}, and is left out there", err=True)
                else:
                    measures[name] = partial(measure, key, seeds)
            yield from _compared(program.label, measures, rounds)


main = command("simulators", rows, about=__doc__)

if __name__ == "__main__":
    main()
