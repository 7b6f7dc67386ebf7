"""The standard cluster in virtual time: how much faster than real time it runs.

It has 3 masters, 10 nodes and 60 pods, and lives for five virtual minutes, in a process of its own.
Ratios are virtual seconds in a second of processor time. Large clusters are in `benchmarks.scale`.
"""

import multiprocessing
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ProcessPoolExecutor
from typing import Final

from benchmarks.cluster_life import SEED, Phase, Stopwatch, deploy, deployment, roll_out
from benchmarks.report import Row, command
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import Topology
from kactors.faults import At, Bounce, Cut, Fault, FaultPlan, For, Loss, Pause, SlowDisk
from kactors.faults.injector import Injector
from kactors.faults.worlds import SimTarget

FIVE_MINUTES: Final = 300.0


def five_minutes(nodes: int, pods: int, faults: bool) -> list[Phase]:
    """Live for five virtual minutes: start, deploy, roll over, and then idle; or suffer meanwhile.

    Returns:
        The busy beginning, and the rest.
    """
    with SimulatedCluster(Topology.of(3, nodes), seed=SEED) as cluster:
        watch = Stopwatch(cluster)
        cluster.wait_until_ready()
        deploy(cluster, [deployment("web", pods, "web:1")])
        if faults:
            Injector(SimTarget(cluster.world), trouble(nodes)).start()
        roll_out(cluster, deployment("web", pods, "web:2"))
        beginning = watch.ended("start, deployment and rolling update")
        cluster.world.run_for(FIVE_MINUTES - cluster.world.time)
        return [beginning, watch.ended("the rest")]


def together(phases: Sequence[Phase]) -> Phase:
    """Return one phase that is all of them."""
    return Phase(
        "the whole",
        sum(phase.virtual_s for phase in phases),
        sum(phase.cpu_s for phase in phases),
        sum(phase.wall_s for phase in phases),
        sum(phase.events for phase in phases),
        phases[-1].memory_mb,
    )


def trouble(nodes: int) -> FaultPlan:
    """Return faults from the first to the last of the five minutes, none beyond repair."""
    faults: list[Fault] = [Loss("*", "*", probability=0.01, start=At(5), end=For(250))]
    for turn in range(4):
        begin = 10.0 + 60.0 * turn
        master, node = f"m{turn % 3 + 1}", f"n{turn % nodes + 1}"
        faults += [
            Bounce("@leader", start=At(begin), end=For(10)),
            Cut(master, node, start=At(begin + 15), end=For(20)),
            SlowDisk(master, start=At(begin + 20), end=For(15)),
            Pause(node, start=At(begin + 30), end=For(12)),
        ]
    return FaultPlan(tuple(faults))


def rows(quick: bool) -> Iterable[Row]:
    """Measure with and without faults; a tiny cluster if ``quick``."""
    nodes, pods = (2, 4) if quick else (10, 60)
    for faults in (False, True):
        phases = apart(five_minutes, nodes, pods, faults)
        label = f"five virtual minutes of 3 masters, {nodes} nodes, {pods} pods"
        label = f"{label}, with faults" if faults else label
        yield from phase_rows(label, together(phases))
        for phase in phases:
            yield phase_row(f"{label}: {phase.name}", phase)


def apart(function: Callable[..., list[Phase]], *args: object) -> list[Phase]:
    """Call ``function(*args)`` in a process of its own."""
    context = multiprocessing.get_context("spawn")
    with ProcessPoolExecutor(1, mp_context=context) as executor:
        return executor.submit(function, *args).result()


def phase_rows(label: str, phase: Phase) -> Iterable[Row]:
    """Return everything that is told of one phase."""
    virtual_s = phase.virtual_s
    yield phase_row(label, phase)
    yield Row(
        f"{label}, on the wall",
        phase.wall_s,
        "s",
        virtual_s,
        "real time",
        virtual_s / phase.wall_s,
    )
    yield Row(f"{label}, events", phase.events, "events")
    yield Row(f"{label}, memory", phase.memory_mb, "MB")


def phase_row(label: str, phase: Phase) -> Row:
    """Return the most important row of a phase."""
    ratio = phase.virtual_s / phase.cpu_s
    return Row(label, phase.cpu_s, "CPU s", phase.virtual_s, "real time", ratio)


main = command("cluster", rows, about="Measure the standard cluster in virtual time.")

if __name__ == "__main__":
    main()
