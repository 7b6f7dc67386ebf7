"""Kubernetes clusters for tests: describe one with `Topology`, run it with `SimulatedCluster`.

In the order of reading: `topology` (what a cluster consists of), `knobs` (settings of components),
`plan` (which actors run on which hosts, the same in both worlds), `components`, `cloud` and `dns`
(how each component is created), `custom_controllers` and `custom_components` (those of users),
`simulated` (a cluster in virtual time), `observer` (its true state), `traffic` (clients that call
its Services).

Users can import all they need from this package, which loads modules on demand.
"""

from typing import TYPE_CHECKING

from kactors.interpreter.exports import export_on_demand

if TYPE_CHECKING:
    from kactors.cluster.custom_components import CustomPlugin as CustomPlugin
    from kactors.cluster.custom_controllers import CustomController as CustomController
    from kactors.cluster.errors import ClusterError as ClusterError
    from kactors.cluster.errors import InvalidTopology as InvalidTopology
    from kactors.cluster.errors import NotReady as NotReady
    from kactors.cluster.knobs import KNOBS as KNOBS
    from kactors.cluster.live.access import connect_to_cluster as connect_to_cluster
    from kactors.cluster.live.cri.images import write_image as write_image
    from kactors.cluster.live.data_directory import DataDirectory as DataDirectory
    from kactors.cluster.live.kubectl.manifests import read_manifests as read_manifests
    from kactors.cluster.simulated import ADMIN_HOST as ADMIN_HOST
    from kactors.cluster.simulated import SimulatedCluster as SimulatedCluster
    from kactors.cluster.topology import CloudOptions as CloudOptions
    from kactors.cluster.topology import Machine as Machine
    from kactors.cluster.topology import NodePool as NodePool
    from kactors.cluster.topology import Topology as Topology
    from kactors.cluster.traffic import CallOutcome as CallOutcome
    from kactors.cluster.traffic import Traffic as Traffic
    from kactors.cluster.traffic import TrafficTarget as TrafficTarget
    from kactors.etcd.client import EtcdClient as EtcdClient
    from kactors.images import HttpCall as HttpCall
    from kactors.images import Image as Image
    from kactors.images import StandIn as StandIn
    from kactors.images import write_archive as write_archive
    from kactors.scheduler.framework.plugin import Code as Code
    from kactors.scheduler.framework.plugin import FilterPlugin as FilterPlugin
    from kactors.scheduler.framework.plugin import QueueSortPlugin as QueueSortPlugin
    from kactors.scheduler.framework.plugin import ReservePlugin as ReservePlugin
    from kactors.scheduler.framework.plugin import ScorePlugin as ScorePlugin
    from kactors.scheduler.framework.plugin import Status as Status
    from kactors.scheduler.node_info import NodeInfo as NodeInfo
    from kactors.scheduler.pod_info import PodInfo as PodInfo
    from kactors.scheduler.queue.nominator import QueuedPod as QueuedPod
    from kactors.scheduler.vector.plugin import NodeArrays as NodeArrays
    from kactors.scheduler.vector.plugin import VectorFilterPlugin as VectorFilterPlugin
    from kactors.scheduler.vector.plugin import VectorScorePlugin as VectorScorePlugin
else:
    export_on_demand(__name__)
