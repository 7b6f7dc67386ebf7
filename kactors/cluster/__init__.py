"""Kubernetes clusters for tests: describe one with `Topology`, run it with `SimulatedCluster`.

In the order of reading: `topology` (what a cluster consists of), `knobs` (settings of components),
`plan` (which actors run on which hosts, the same in both worlds), `components`, `cloud` and `dns`
(how each component is created), `custom_controllers` and `custom_components` (those of users),
`simulated` (a cluster in virtual time), `observer` (its true state), `traffic` (clients that call
its Services).

Users can import all they need from this package, which loads modules on demand.
"""

from kactors.interpreter.exports import declare_exports
lazy from kactors.cluster.addresses import ADMIN_HOST as ADMIN_HOST
lazy from kactors.cluster.custom_components import CustomPlugin as CustomPlugin
lazy from kactors.cluster.custom_controllers import CustomController as CustomController
lazy from kactors.cluster.errors import ClusterError as ClusterError
lazy from kactors.cluster.errors import InvalidTopology as InvalidTopology
lazy from kactors.cluster.errors import NotReady as NotReady
lazy from kactors.cluster.knobs import KNOBS as KNOBS
lazy from kactors.cluster.live.access import connect_to_cluster as connect_to_cluster
lazy from kactors.cluster.live.cri.images import write_image as write_image
lazy from kactors.cluster.live.data_directory import DataDirectory as DataDirectory
lazy from kactors.cluster.live.kubectl.manifests import read_manifests as read_manifests
lazy from kactors.cluster.simulated import SimulatedCluster as SimulatedCluster
lazy from kactors.cluster.topology import CloudOptions as CloudOptions
lazy from kactors.cluster.topology import Machine as Machine
lazy from kactors.cluster.topology import NodePool as NodePool
lazy from kactors.cluster.topology import Topology as Topology
lazy from kactors.cluster.traffic import CallOutcome as CallOutcome
lazy from kactors.cluster.traffic import Traffic as Traffic
lazy from kactors.cluster.traffic import TrafficTarget as TrafficTarget
lazy from kactors.etcd.client import EtcdClient as EtcdClient
lazy from kactors.images import HttpCall as HttpCall
lazy from kactors.images import Image as Image
lazy from kactors.images import StandIn as StandIn
lazy from kactors.images import write_archive as write_archive
lazy from kactors.scheduler.framework.plugin import Code as Code
lazy from kactors.scheduler.framework.plugin import FilterPlugin as FilterPlugin
lazy from kactors.scheduler.framework.plugin import QueueSortPlugin as QueueSortPlugin
lazy from kactors.scheduler.framework.plugin import ReservePlugin as ReservePlugin
lazy from kactors.scheduler.framework.plugin import ScorePlugin as ScorePlugin
lazy from kactors.scheduler.framework.plugin import Status as Status
lazy from kactors.scheduler.node_info import NodeInfo as NodeInfo
lazy from kactors.scheduler.pod_info import PodInfo as PodInfo
lazy from kactors.scheduler.queue.nominator import QueuedPod as QueuedPod
lazy from kactors.scheduler.vector.plugin import NodeArrays as NodeArrays
lazy from kactors.scheduler.vector.plugin import VectorFilterPlugin as VectorFilterPlugin
lazy from kactors.scheduler.vector.plugin import VectorScorePlugin as VectorScorePlugin

declare_exports(globals())
