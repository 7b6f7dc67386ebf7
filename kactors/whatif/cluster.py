"""The Python interface of ``kactors whatif``, which answers questions about a real cluster.

A *dump* is the output of ``kubectl get nodes,pods,... -A -o yaml``. `load` reads it and returns a
`DumpedCluster`, which has one method for each question. The real cluster is never contacted, and
no question changes the dump.

Questions about placement run kactors' port of kube-scheduler on the dump's objects. `lose` and
`drain` also need controllers and time, so they simulate the whole cluster if they can. The methods
only delegate to the other modules of this package. They return a report or a `Table`, which is a
list of dicts; both print as text.

Example:
    prod = load("prod.yaml")
    print(prod.explain("shop/web-7"))
    print(prod.drain("node-3"))
"""

from pathlib import Path
from typing import BinaryIO, Final

import attrs

from kactors.api.dumps.dump import Dump, read_dump
from kactors.api.objects import Object
from kactors.scheduler.config import SchedulerConfig
from kactors.scheduler.framework.framework import Registry
from kactors.whatif.comparison import Arrangement, arrangement_of, compared, rearranged
from kactors.whatif.explanation import explained
from kactors.whatif.reports import DrainReport, EvictionReport, FitReport, LoadReport, OutageReport
from kactors.whatif.selection import find_pod
from kactors.whatif.table import Table
lazy from kactors.whatif.capacity import load_report
lazy from kactors.whatif.fitting import added, count_fitting
lazy from kactors.whatif.metrics import read_metrics
lazy from kactors.whatif.removal import drained, evicted, lost, removable_nodes
lazy from kactors.whatif.simulation import Progress

#: For a cluster with more nodes or pods than these, `lose` and `drain` only estimate the times.
_NODES_MAX: Final = 200
_PODS_MAX: Final = 2_000


def load(*places: str | Path | BinaryIO) -> "DumpedCluster":
    """Return the cluster in files written by ``kubectl get ... -o yaml`` or ``-o json``.

    Args:
        places: paths or open files, whose objects together form the dump.

    Raises:
        BadDump: a file is not a dump.
        OSError: the file cannot be read.
    """
    return DumpedCluster(read_dump(*places))


@attrs.frozen(eq=False)
class DumpedCluster:
    """A cluster at one moment; questions do not change it.

    Attributes:
        dump: the cluster's objects.
        config: the scheduler's configuration; the default one if None.
        registry: the scheduler's plugins; the default ones if None.
        seed: the seed of all random choices.
    """

    dump: Dump
    config: SchedulerConfig | None = None
    registry: Registry | None = None
    seed: int = 0

    def add(self, *manifests: str | Path | Object, namespace: str = "") -> Table:
        """Return where the pods of additional objects would be scheduled, or why they would not.

        New Nodes among the objects can take pods. A workload replaces an existing one of the same
        name. The table has a row for each new pod. Further rows show the pods of the dump that are
        preempted and recreated, or that were pending and now find a node.

        Args:
            manifests: files, or objects: pods, Deployments, Jobs, Nodes, ...
            namespace: the namespace for objects without one; ``default`` if empty.

        Raises:
            WhatIfError: the API server would refuse an object.
        """
        return added(self, manifests, namespace)

    def explain(self, pod: str, namespace: str = "") -> Table:
        """Return how the scheduler rates each node for a pod, as if the pod were new.

        A node's row has the score of each plugin, or the filter that rejects the pod.

        Args:
            pod: a pod of the dump, as ``web-7``, ``pod/web-7`` or ``shop/web-7``.
            namespace: the namespace for a name without one; any if empty.

        Raises:
            UnknownObject: there is no such pod, or there are several.
        """
        return explained(self, find_pod(self.dump, pod, namespace))

    def fit(self, pod: str | Path | Object, namespace: str = "") -> FitReport:
        """Return how many copies of a pod would fit, and what the next one lacks.

        Args:
            pod: a pod of the dump, as for `explain`, or a manifest with one pod or workload.
            namespace: the namespace for a name without one; any if empty.

        Raises:
            WhatIfError: there is no such pod, or there are several.
        """
        return count_fitting(self, pod, namespace)

    def removable(self) -> Table:
        """Return the nodes that could be removed together, and the obstacles for the others."""
        return removable_nodes(self)

    def evict(self, *pods: str, namespace: str = "") -> EvictionReport:
        """Return where pods would be scheduled if a descheduler evicted them.

        Args:
            pods: pods of the dump, as for `explain`; all by default.
            namespace: the namespace for names without one, or of all pods; any if empty.

        Raises:
            UnknownObject: there is no such pod, or there are several.
        """
        return evicted(self, pods, namespace)

    def compare(self, config: SchedulerConfig, against: SchedulerConfig | None = None) -> Table:
        """Return a comparison of the cluster as two scheduler configurations would fill it.

        Args:
            config: the configuration with which all pods are scheduled again.
            against: the other configuration; None to compare with the placement in the dump.
        """
        return compared(self.arrange(config), self.arrange(against))

    def arrange(self, config: SchedulerConfig | None = None) -> Arrangement:
        """Return the node of each pod, with figures such as utilization and fragmentation.

        Args:
            config: the configuration with which all pods are scheduled again; None to leave them
                where they are in the dump.
        """
        if config is None:
            return arrangement_of(self.dump)
        return rearranged(self.dump, config, registry=self.registry, seed=self.seed)

    def control_plane_load(
        self,
        *metrics: str | Path,
        period_s: float | None = None,
        masters: int | None = None,
        cores: float | None = None,
        memory_gib: float | None = None,
    ) -> LoadReport:
        """Estimate the load on the control plane: its sources, and how far the cluster can grow.

        Args:
            metrics: an API server's metrics in Prometheus' text format: one file, or an earlier and
                a later one. Without them, rates are guessed.
            period_s: the seconds that the counters in the metrics cover, if the files lack that.
            masters, cores, memory_gib: the number of control plane nodes and the size of each; by
                default as in the dump.

        Raises:
            WhatIfError: the metrics cannot be used, or a size is impossible.
            OSError: a file cannot be read.
        """
        rates = read_metrics(*metrics, seconds=period_s) if metrics else None
        return load_report(self.dump, rates, masters=masters, cores=cores, memory_gib=memory_gib)

    @property
    def is_large(self) -> bool:
        """True if the cluster is too large for simulations, so that times are only estimated."""
        return len(self.dump.of("Node")) > _NODES_MAX or len(self.dump.of("Pod")) > _PODS_MAX

    def lose(
        self, nodes: str, seconds: float, *, on_progress: Progress | None = None
    ) -> OutageReport:
        """Return what happens to the workloads if nodes lose power.

        Args:
            nodes: the name of a node or a zone, or a node label as ``key=value``.
            seconds: the duration of the failure.
            on_progress: called at intervals during the simulation.

        Raises:
            WhatIfError: there are no such nodes, or the dump cannot be run.
        """
        return lost(self, nodes, seconds, on_progress)

    def drain(
        self, node: str, *, patience_s: float = 600.0, on_progress: Progress | None = None
    ) -> DrainReport:
        """Return the course of ``kubectl drain --ignore-daemonsets``, and what blocks it.

        Args:
            node: a node, or several as for `lose`, which are then drained at once.
            patience_s: the virtual seconds after which the drain is given up.
            on_progress: called at intervals during the simulation.

        Raises:
            WhatIfError: there is no such node, or the dump cannot be run.
        """
        return drained(self, node, patience_s, on_progress)
