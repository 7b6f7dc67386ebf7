"""The cost of a pod in instructions: the same on any machine, however busy it is.

Callgrind counts them in two runs of the scheduler's benchmark that differ in nothing but the number
of pods. Their difference is what one more pod costs, without the start and the nodes. So commits
can be compared that were measured on different machines.

Run with ``python -m benchmarks.instructions [--quick] [--json]``; Valgrind must be installed.
"""

import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from shutil import which
from typing import Final

import click

from benchmarks.report import Row, command
from kactors.bench.meters.algorithm import AlgorithmRun
from kactors.bench.meters.end_to_end import EndToEndRun
from kactors.bench.results.record import WorkloadRecord
from kactors.bench.workloads.cases import workload_of
from kactors.interpreter.garbage import frozen_heap
from kactors.interpreter.preloading import preload

NODES: Final = 100
#: Without the plain form, which `kactors.bench.run_workload` measures before the algorithm.
METERS: Final = {"algorithm": AlgorithmRun, "end-to-end": EndToEndRun}


def rows(quick: bool) -> Iterator[Row]:
    """Count for both meters; the algorithm alone is what the way through the cluster is held to."""
    if which("valgrind") is None:
        raise click.ClickException("Valgrind counts the instructions: install it, then try again")
    few, many = (20, 60) if quick else (100, 500)
    algorithm, end_to_end = (per_pod(meter, few, many) for meter in METERS)
    yield Row("a pod, the algorithm", algorithm, "instructions")
    yield Row(
        "a pod, end to end",
        end_to_end,
        "instructions",
        algorithm,
        "the algorithm",
        algorithm / end_to_end,
    )


def schedule(meter: str, pods: int) -> int:
    """Give so many pods nodes, after a tenth of them that the case has before; return the sum."""
    record = WorkloadRecord(workload_of("basic", NODES, pods), meter)
    preload()
    with frozen_heap():
        METERS[meter](record, lambda _: None).run()
    return len(record.pods)


def per_pod(meter: str, few: int, many: int) -> float:
    """Return the instructions of one more pod."""
    with tempfile.TemporaryDirectory(prefix="kactors-instructions-") as directory:
        _run(meter, few, Path(directory))  # compiles every module, which is not counted
        (less, before), (more, after) = (
            _counted(meter, pods, Path(directory)) for pods in (few, many)
        )
    return (more - less) / (after - before)


def _counted(meter: str, pods: int, directory: Path) -> tuple[int, int]:
    """Return how many instructions a run took, and how many pods it had."""
    output = directory / "callgrind.out"
    under = ("valgrind", "--tool=callgrind", f"--callgrind-out-file={output}")
    scheduled = _run(meter, pods, directory, under)
    (total,) = re.findall(r"^totals: (\d+)$", output.read_text(), re.MULTILINE)
    return int(total), scheduled


def _run(meter: str, pods: int, directory: Path, under: tuple[str, ...] = ()) -> int:
    """Call `schedule` in an interpreter that is like the others as far as it can be."""
    environment = {**os.environ, "PYTHONHASHSEED": "0", "OPENBLAS_NUM_THREADS": "1"}
    environment["PYTHONPYCACHEPREFIX"] = str(directory / "bytecode")
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    program = f"from benchmarks.instructions import schedule; print(schedule({meter!r}, {pods}))"
    done = subprocess.run(  # noqa: S603 - runs what is written here, no input from outside
        (*under, sys.executable, "-c", program),
        env=environment,
        check=True,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
    )
    return int(done.stdout)


main = command("instructions", rows, about="Count the instructions that a pod costs.")

if __name__ == "__main__":
    main()
