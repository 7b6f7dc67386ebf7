"""The life of one simulated cluster, phase by phase; `benchmarks.scale` runs it as a program.

It uses only released interfaces and no other benchmark, so that other checkouts can run it too:
``python cluster_life.py NODES MASTERS QPS PHASES [FAST LEAN]`` prints JSON for each phase.
"""

import json
import resource
import sys
import time  # noqa: TID251 - a benchmark measures the machine, not the simulated world
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Any, Final

import attrs

from kactors.api.meta import is_true
from kactors.api.objects import Object
from kactors.client.rest import Client
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import Topology

PODS_PER_NODE: Final = 10
SEED: Final = 7
#: Virtual seconds after which a cluster that has not come up, or rolled over, never will.
PATIENCE: Final = 3600.0
#: Virtual seconds after the loss of a zone: its nodes and pods are not ready, and not yet evicted.
ZONE_LOSS_SECONDS: Final = 120.0


@attrs.frozen
class Phase:
    """The cost of one part of a cluster's life.

    Attributes:
        name: of the phase.
        virtual_s: how much time passed in the cluster.
        cpu_s: processor time.
        wall_s: time on the wall; others may have had the processor meanwhile.
        events: what the kernel did: steps of tasks, timers, deliveries.
        memory_mb: the most that the process has ever held, at the end of the phase.
    """

    name: str
    virtual_s: float
    cpu_s: float
    wall_s: float
    events: int
    memory_mb: float


class Stopwatch:
    """Measures the phases of a cluster's life one after the other."""

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster
        self._before = self._now()

    def _now(self) -> tuple[float, float, float, int]:
        world = self._cluster.world
        events = world.simulation.kernel.work_done()
        return world.time, time.process_time(), time.perf_counter(), events

    def ended(self, name: str) -> Phase:
        """Return the phase that has ended, and begin another."""
        now = self._now()
        virtual_s, cpu_s, wall_s, events = (b - a for a, b in zip(self._before, now, strict=True))
        # Linux counts it in units of 1024 bytes.
        memory_mb = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024
        self._before = now
        return Phase(name, virtual_s, cpu_s, wall_s, int(events), memory_mb)


def life(topology: Topology) -> Iterator[Phase]:
    """Run a cluster with ten Deployments of as many pods as it has nodes, and yield each phase.

    Raises:
        TimeoutError: a phase has not had its effect.
    """
    replicas = topology.nodes
    with SimulatedCluster(topology, seed=SEED) as cluster:
        watch = Stopwatch(cluster)
        cluster.wait_until_ready(PATIENCE)
        yield watch.ended("nodes join")
        deploy(cluster, [deployment(f"web-{n}", replicas, "web:1") for n in range(PODS_PER_NODE)])
        yield watch.ended("pods start")
        cluster.world.run_for(60)
        yield watch.ended("idle minute")
        roll_out(cluster, deployment("web-0", replicas, "web:2"))
        yield watch.ended("rolling update")
        _lose_zone(cluster)
        yield watch.ended("loss of a zone")


def deployment(name: str, replicas: int, image: str) -> Object:
    """Return a Deployment whose pods have one container."""
    labels = {"app": name}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels},
                "spec": {"containers": [{"name": "web", "image": image}]},
            },
        },
    }


def deploy(cluster: SimulatedCluster, deployments: Sequence[Object]) -> None:
    """Create Deployments, and wait until their pods are available."""

    async def create(client: Client) -> None:
        for wanted in deployments:
            await client.resource("deployments").create(wanted)

    # The default service account is there a moment after the first apiserver.
    cluster.world.run_for(5)
    cluster.call(create)
    _wait_for_deployments(cluster)


def roll_out(cluster: SimulatedCluster, wanted: Object) -> None:
    """Change the spec of a Deployment, and wait until all of its pods are replaced."""
    name, patch = wanted["metadata"]["name"], {"spec": wanted["spec"]}
    cluster.call(lambda client: client.resource("deployments").patch(name, patch, "default"))
    _wait_for_deployments(cluster)


def _lose_zone(cluster: SimulatedCluster) -> None:
    topology = cluster.topology
    hosts = topology.hosts_in(topology.zones[-1])
    for host in hosts:
        cluster.world.crash(host)
    cluster.world.run_for(ZONE_LOSS_SECONDS)
    nodes = cluster.call(lambda client: client.resource("nodes").list_shared()).items
    unready = {node["metadata"]["name"] for node in nodes if not is_true(node, "Ready")}
    if unready != set(hosts) - set(topology.master_names):
        raise TimeoutError(f"{len(unready)} nodes are not ready, and not those of the lost zone")


def _wait_for_deployments(cluster: SimulatedCluster) -> None:
    async def are_complete(client: Client) -> bool:
        return all(map(_is_complete, (await client.resource("deployments").list("default")).items))

    until = cluster.world.time + PATIENCE
    while not cluster.call(are_complete):
        if cluster.world.time > until:
            raise TimeoutError(f"the Deployments are not complete after {PATIENCE:g} s")
        cluster.world.run_for(1)


def _is_complete(stored: Object) -> bool:
    """Return whether all pods of a Deployment are of its latest template and available."""
    status = stored.get("status", {})
    counts = (status.get(key, 0) for key in ("replicas", "updatedReplicas", "availableReplicas"))
    return (
        status.get("observedGeneration") == stored["metadata"]["generation"]
        and all(count == stored["spec"]["replicas"] for count in counts)
        and is_true(stored, "Available")
    )


def main(nodes: int, masters: int, qps: int, phases: int, fast: int = 0, lean: int = 0) -> None:
    """Print the first phases of a cluster's life; ``qps`` is 0 for upstream's limits."""
    knobs = {"client.qps": qps, "client.burst": 2 * qps} if qps else {}
    # Given only if they are asked for, because older checkouts do not have these fields.
    level: dict[str, Any] = ({"detail": "fast"} if fast else {}) | ({"lean": True} if lean else {})
    for phase in islice(life(Topology.of(masters, nodes, knobs=knobs, **level)), phases):
        print(json.dumps(attrs.asdict(phase)), flush=True)


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
