"""Runs pods of six real images under storms, each seed twice, and compares the digests.

``python -m tests.node.programs.repeats --seeds 10``. The second run of a seed has another process,
another working folder and another copy of the images; see `benchmarks.containers` for these.
"""

import os
import subprocess
import tempfile
from functools import partial
from pathlib import Path

import attrs
import click

from benchmarks.containers import deployment, lay_out
from kactors.cluster import SimulatedCluster
from kactors.cluster.topology import Topology
from kactors.forks.forked_process import in_copy
from kactors.scenario import Storm
from kactors.scenario.storms.fault_patterns import POD_PATTERNS

SECONDS = 40.0
NODE_PATTERNS = ("bounce", "reboot", "pause", "isolate", "clock-jump", "slow-disk", "lose-disk")


def outcome(images, folder, seed, replicas):
    """Return the digest of a run, its number of faults, and that of its containers' restarts."""
    os.chdir(folder)
    topology = Topology.of(3, 3)
    storm = Storm((*NODE_PATTERNS, *POD_PATTERNS), knobs=False)
    plan = storm.draw(seed, "repeats", topology, SECONDS, unlimited=False).plan
    with SimulatedCluster(topology, seed=seed, images=images) as cluster:
        cluster.wait_until_ready()
        for image in images:
            manifest = deployment(image.names[0], replicas)
            (container,) = manifest["spec"]["template"]["spec"]["containers"]
            container["resources"] = {"limits": {"memory": "256Mi"}}
            cluster.apply(manifest)
        cluster.world.run_for(10)
        injector = cluster.world.inject(plan)
        cluster.world.run_for(SECONDS)
        injector.heal()
        cluster.world.run_for(20)
        pods = cluster.observer.objects("pods", "default")
        statuses = [status for pod in pods for status in pod["status"].get("containerStatuses", ())]
        restarts = sum(status["restartCount"] for status in statuses)
        return cluster.world.digest, len(plan.faults), restarts


def compare(images, folder, seeds, replicas):
    """Return the number of seeds whose runs differ."""
    copies = [attrs.evolve(image, root=folder / f"copy-of-{image.names[0]}") for image in images]
    for image, copy in zip(images, copies, strict=True):
        subprocess.run(["cp", "-a", image.root, copy.root], check=True)
    differing = 0
    for seed in seeds:
        first = in_copy(partial(outcome, images, Path.cwd(), seed, replicas))
        second = in_copy(partial(outcome, copies, folder, seed, replicas))
        click.echo(f"seed {seed}: {first}" + ("" if first == second else f" differs: {second}"))
        differing += first != second
    return differing


@click.command(help=__doc__)
@click.option("--seeds", default=10, help="Number of seeds.")
@click.option("--replicas", default=5, help="Number of pods of each image.")
def main(seeds, replicas):
    with tempfile.TemporaryDirectory() as folder:
        raise SystemExit(compare(list(lay_out(Path(folder))), Path(folder), range(seeds), replicas))


if __name__ == "__main__":
    main()
