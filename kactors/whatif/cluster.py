"""A dumped cluster, with a method for each question."""

from pathlib import Path
from typing import BinaryIO, Final

import attrs

from kactors.api.dumps.dump import Dump, read_dump
from kactors.api.objects import Object
from kactors.scheduler.config import SchedulerConfig
from kactors.scheduler.framework.framework import Registry
from kactors.whatif.comparison import Arrangement, arrangement_of, compared, rearranged
from kactors.whatif.explanation import explained
from kactors.whatif.fitting import added, count_fitting
from kactors.whatif.removal import drained, evicted, lost, removable_nodes
from kactors.whatif.reports import DrainReport, EvictionReport, FitReport, LoadReport, OutageReport
from kactors.whatif.selection import find_pod
from kactors.whatif.simulation import Progress
from kactors.whatif.table import Table


def load(*places: str | Path | BinaryIO) -> "DumpedCluster":
    """Return the cluster in files written by ``kubectl get ... -o yaml`` or ``-o json``.

    Raises:
        BadDump: a file is not a dump.
        OSError: the file cannot be read.
    """
    return DumpedCluster(read_dump(*places))


@attrs.frozen(eq=False)
class DumpedCluster:
    """A cluster at one moment; questions do not change it.

    Attributes:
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

        Nodes among the new objects are used. An existing workload of the same name is removed
        first. Pods of the dump that were pending or are evicted, and find a node, are listed after
        the new ones.

        Args:
            manifests: files, or objects: pods, Deployments, Jobs, Nodes, ...
            namespace: the namespace for objects without one; ``default`` if empty.

        Raises:
            WhatIfError: an object is none that the apiserver would accept.
        """
        return added(self, manifests, namespace)

    def explain(self, pod: str, namespace: str = "") -> Table:
        """Return every node with its scores by plugin, or with the filter that rejects the pod.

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
            config: the configuration that schedules all pods again.
            against: the other configuration; the present state of the cluster if None.
        """
        return compared(self.arrange(config), self.arrange(against))

    def arrange(self, config: SchedulerConfig | None = None) -> Arrangement:
        """Return the placement of all pods: by a scheduler with ``config``, or the present one."""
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
        """Return the control plane's consumers, its headroom, and the effects of growth.

        Args:
            metrics: an API server's metrics in Prometheus' text format: one file, or an earlier and
                a later one. Without them, rates are guessed.
            period_s: the time over which their counters have increased, if they do not tell it.
            masters, cores, memory_gib: the number of masters and the size of each; by default as
                in the dump.

        Raises:
            WhatIfError: the metrics cannot be used, or a size is impossible.
            OSError: a file cannot be read.
        """
        from kactors.whatif.capacity import load_report
        from kactors.whatif.metrics import read_metrics

        rates = read_metrics(*metrics, seconds=period_s) if metrics else None
        return load_report(self.dump, rates, masters=masters, cores=cores, memory_gib=memory_gib)

    @property
    def is_large(self) -> bool:
        """True if the cluster is too large for simulations, so that times are only estimated."""
        return len(self.dump.of("Node")) > _NODES_MAX or len(self.dump.of("Pod")) > _PODS_MAX

    def lose(
        self, nodes: str, seconds: float, *, on_progress: Progress | None = None
    ) -> OutageReport:
        """Simulate a power failure of nodes for some seconds, and return its effects on workloads.

        Raises:
            WhatIfError: there are no such nodes, or the dump cannot be run.
        """
        return lost(self, nodes, seconds, on_progress)

    def drain(
        self, node: str, *, patience_s: float = 600.0, on_progress: Progress | None = None
    ) -> DrainReport:
        """Simulate ``kubectl drain --ignore-daemonsets``, and return its progress over time.

        Args:
            node: a node, or several, such as a zone, which are drained at once.
            patience_s: the time limit of the drain. The report names the pods that are left then.

        Raises:
            WhatIfError: there is no such node, or the dump cannot be run.
        """
        return drained(self, node, patience_s, on_progress)


#: A cluster with more nodes or pods than these is not simulated.
_NODES_MAX: Final = 200
_PODS_MAX: Final = 2_000
