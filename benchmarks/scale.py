"""Large clusters in virtual time: their start, the cost of a pod, a rollout, the loss of a zone.

Each size runs in a process of its own (`benchmarks.cluster_life`). Another checkout runs the same
at the same time, so that both meet the same load of the machine.
"""

import json
import os
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final

import attrs
import click

from benchmarks import cluster_life, cpu_time
from benchmarks.cluster_life import PODS_PER_NODE, Phase
from benchmarks.report import Report, Row, machine, show

_HERE: Final = Path(__file__).parents[1]
_PHASES: Final = 5
_START_PHASES: Final = 2


@attrs.frozen
class Checkout:
    """A tree of kactors, with an interpreter that has its dependencies.

    Attributes:
        level: further arguments of `cluster_life.main`, which older checkouts do not know.
    """

    name: str
    root: Path
    python: Path
    level: tuple[int, ...] = ()

    @classmethod
    def at(cls, root: Path) -> "Checkout":
        """Return a checkout with its environment in ``.venv``, or else with this interpreter."""
        root = root.resolve()
        if not (root / "kactors" / "__init__.py").exists():
            raise click.BadParameter(f"{root} is no checkout of kactors", param_hint="--against")
        python = root / ".venv" / "bin" / "python"
        return cls(root.name, root, python if python.exists() else Path(sys.executable))

    def start(self, *words: object) -> "subprocess.Popen[bytes]":
        """Start its interpreter with arguments, and with a pipe for the output."""
        # With -P a program's own folder hides no module, as benchmarks/requests.py would.
        command = (str(self.python), "-P", *map(str, words))
        environment = {**os.environ, "PYTHONPATH": str(self.root)}
        # The command is the Python of the checkout, with words that this benchmark chooses.
        return subprocess.Popen(command, stdout=subprocess.PIPE, cwd=self.root, env=environment)  # noqa: S603

    def command_seconds(self, *words: object) -> float:
        """Return the CPU time of a command of kactors, with that of its workers."""
        with self.start(cpu_time.__file__, self.python, "-m", "kactors", *words) as process:
            output, _ = process.communicate()
        if process.returncode:
            raise click.ClickException(f"kactors {words[0]} has failed in {self.name}")
        return float(output)

    def life(self, nodes: int, *settings: int) -> list[Phase]:
        """Return the phases of a cluster, with the further arguments of `cluster_life.main`."""
        phases = []
        with self.start(cluster_life.__file__, nodes, *settings, *self.level) as process:
            for line in process.stdout or ():
                phase = Phase(**json.loads(line))
                phases.append(phase)
                progress = f"{self.name}, {nodes:,} nodes: {phase.name}, {phase.cpu_s:.1f} CPU s"
                click.echo(progress, err=True)
        if process.returncode:
            raise click.ClickException(f"the cluster of {self.name} has failed: see above")
        return phases

    def scenario_seconds(self) -> float:
        """Return the CPU time of ``kactors run master-loss --seed 7``, with its start."""
        return self.command_seconds("run", "scenarios/master_loss.py", "--seed", 7)


Figures = Mapping[tuple[str, str], float]
"""Measured values by their description and unit."""


def figures_of(nodes: int, phases: Sequence[Phase]) -> Figures:
    """Return what is reported about the life of one cluster."""
    pods = nodes * PODS_PER_NODE
    size = f"{nodes:,} nodes, {pods:,} pods"
    joining, starting, *later = phases
    figures = {
        (f"{size}: from nothing to ready", "CPU s"): joining.cpu_s + starting.cpu_s,
        (f"{size}: from nothing to ready, events", "events"): joining.events + starting.events,
        (f"{size}: memory when all are ready", "MB"): starting.memory_mb,
        (f"{size}: a node", "CPU ms"): 1000 * joining.cpu_s / nodes,
        (f"{size}: a pod", "CPU ms"): 1000 * starting.cpu_s / pods,
    }
    for phase in later:
        figures[f"{size}: {phase.name} ({phase.virtual_s:.0f} virtual s)", "CPU s"] = phase.cpu_s
    return figures


def rows_of(ours: Figures, theirs: Figures | None, name: str) -> Iterator[Row]:
    """Return our figures, beside those of another checkout if there is one; less is better."""
    baselines = [None] * len(ours) if theirs is None else list(theirs.values())
    for ((label, unit), value), baseline in zip(ours.items(), baselines, strict=True):
        if baseline is None:
            yield Row(label, value, unit)
        else:
            yield Row(label, value, unit, baseline, name, baseline / value)


def measure(
    checkouts: Sequence[Checkout], sizes: Sequence[int], settings: Sequence[int], *, scenario: bool
) -> Iterator[Row]:
    """Yield the rows of the first checkout, with the second as their baseline."""

    def rows(figures: Sequence[Figures]) -> Iterator[Row]:
        return rows_of(figures[0], figures[1] if len(figures) > 1 else None, checkouts[-1].name)

    with ThreadPoolExecutor(len(checkouts)) as threads:
        pod_seconds: dict[int, list[float]] = {}
        for nodes in sizes:
            running = [threads.submit(checkout.life, nodes, *settings) for checkout in checkouts]
            lives = [life.result() for life in running]
            pod_seconds[nodes] = [phases[1].cpu_s / nodes for phases in lives]
            yield from rows([figures_of(nodes, phases) for phases in lives])
        if len(pod_seconds) > 1:
            few, many = min(sizes), max(sizes)
            growth = (f"a pod with {many:,} nodes against {few:,}", "times")
            pairs = zip(pod_seconds[few], pod_seconds[many], strict=True)
            yield from rows([{growth: large / small} for small, large in pairs])
        if scenario:
            seconds = threads.map(Checkout.scenario_seconds, checkouts)
            yield from rows([{("run master-loss --seed 7", "CPU s"): cpu_s} for cpu_s in seconds])


@click.command(name="scale")
@click.option(
    "--nodes",
    "sizes",
    type=click.IntRange(min=3),
    multiple=True,
    default=(100, 1000),
    show_default=True,
    help="Number of nodes of a cluster; may be repeated.",
)
@click.option(
    "--masters", type=click.IntRange(1, 7), default=3, show_default=True, help="Number of masters."
)
@click.option(
    "--qps",
    type=click.IntRange(min=0),
    default=0,
    help="Requests a second that each client may send.  [default: upstream's limits]",
)
@click.option("--detail", type=click.Choice(("exact", "fast")), default="exact", help="The level.")
@click.option("--lean", is_flag=True, help="Store no Events and no brief statuses.")
@click.option("--start-only", is_flag=True, help="Stop when all pods are ready.")
@click.option(
    "--against",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="Another checkout to compare with, which runs at exact.",
)
@click.option("--quick", is_flag=True, help="One cluster of three nodes: a smoke test.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON instead of a table.")
def main(
    *,
    sizes: Sequence[int],
    masters: int,
    qps: int,
    detail: str,
    lean: bool,
    start_only: bool,
    against: Path | None,
    quick: bool,
    as_json: bool,
) -> None:
    """Measure large clusters with ten pods a node in virtual time."""
    level = (int(detail == "fast"), int(lean))
    checkouts = [Checkout("this checkout", _HERE, Path(sys.executable), level)]
    if against is not None:
        checkouts.append(Checkout.at(against))
    settings = (masters, qps, _START_PHASES if start_only else _PHASES)
    rows: list[Row] = []
    try:
        scenario = not (quick or start_only)
        for row in measure(checkouts, (3,) if quick else sizes, settings, scenario=scenario):
            rows.append(row)  # noqa: PERF402 - those before an interruption are kept
    except KeyboardInterrupt:
        click.echo("Interrupted: these are the clusters that were complete.", err=True)
    show(Report("scale", machine(), rows), as_json=as_json)


if __name__ == "__main__":
    main()
