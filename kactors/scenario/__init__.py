"""Chaos tests: a `Scenario` combines a cluster, a workload, faults, steps and assertions.

Everything that a printed scenario mentions can be imported from here, so
``eval(repr(scenario), vars(kactors.scenario)) == scenario``.
"""

from typing import TYPE_CHECKING

from kactors import faults
from kactors.cluster.builtin_manifests import zonal_disks as zonal_disks
from kactors.cluster.custom_components import CustomPlugin as CustomPlugin
from kactors.cluster.custom_components import CustomProgram as CustomProgram
from kactors.cluster.custom_controllers import CustomController as CustomController
from kactors.cluster.topology import CloudOptions as CloudOptions
from kactors.cluster.topology import Machine as Machine
from kactors.cluster.topology import NodePool as NodePool
from kactors.cluster.topology import Topology as Topology
from kactors.interpreter.exports import declare_exports
from kactors.scenario.application_clients import Clients as Clients
from kactors.scenario.application_clients import History as History
from kactors.scenario.assertions.absence import Gone as Gone
from kactors.scenario.assertions.absence import NoTwoLead as NoTwoLead
from kactors.scenario.assertions.client_predicates import ApiAnswers as ApiAnswers
from kactors.scenario.assertions.client_predicates import FasterThan as FasterThan
from kactors.scenario.assertions.client_predicates import NoWriteAcknowledged as NoWriteAcknowledged
from kactors.scenario.assertions.client_predicates import Served as Served
from kactors.scenario.assertions.cluster_predicates import Completed as Completed
from kactors.scenario.assertions.cluster_predicates import Leads as Leads
from kactors.scenario.assertions.cluster_predicates import NodesReady as NodesReady
from kactors.scenario.assertions.cluster_predicates import NoPodsDeleted as NoPodsDeleted
from kactors.scenario.assertions.cluster_predicates import NothingWritten as NothingWritten
from kactors.scenario.assertions.cluster_predicates import OnePodEach as OnePodEach
from kactors.scenario.assertions.cluster_predicates import Pending as Pending
from kactors.scenario.assertions.cluster_predicates import Ready as Ready
from kactors.scenario.assertions.cluster_predicates import RolloutFailed as RolloutFailed
from kactors.scenario.assertions.cluster_predicates import Running as Running
from kactors.scenario.assertions.cluster_predicates import Waiting as Waiting
from kactors.scenario.assertions.container_predicates import Logged as Logged
from kactors.scenario.assertions.container_predicates import Restarts as Restarts
from kactors.scenario.assertions.goals import Always as Always
from kactors.scenario.assertions.goals import Eventually as Eventually
from kactors.scenario.assertions.load_predicates import ApiFasterThan as ApiFasterThan
from kactors.scenario.assertions.load_predicates import LoadServed as LoadServed
from kactors.scenario.assertions.load_predicates import NoOutOfMemory as NoOutOfMemory
from kactors.scenario.assertions.predicates import AllOf as AllOf
from kactors.scenario.assertions.predicates import AnyOf as AnyOf
from kactors.scenario.assertions.predicates import Not as Not
from kactors.scenario.assertions.predicates import Predicate as Predicate
from kactors.scenario.assertions.predicates import Undecided as Undecided
from kactors.scenario.clients import ApiClients as ApiClients
from kactors.scenario.clients import Calls as Calls
from kactors.scenario.fault_groups import cut_zone as cut_zone
from kactors.scenario.fault_groups import expired_certificate as expired_certificate
from kactors.scenario.load.kinds import Listers as Listers
from kactors.scenario.load.kinds import Watchers as Watchers
from kactors.scenario.load.kinds import Writers as Writers
from kactors.scenario.manifest_files import manifests as manifests
from kactors.scenario.scenario import Scenario as Scenario
from kactors.scenario.script.etcd_steps import AddMember as AddMember
from kactors.scenario.script.etcd_steps import CompactHistory as CompactHistory
from kactors.scenario.script.etcd_steps import Defragment as Defragment
from kactors.scenario.script.etcd_steps import DisarmAlarms as DisarmAlarms
from kactors.scenario.script.etcd_steps import EtcdStep as EtcdStep
from kactors.scenario.script.etcd_steps import PromoteMember as PromoteMember
from kactors.scenario.script.etcd_steps import RemoveMember as RemoveMember
from kactors.scenario.script.helm import HelmUpgrade as HelmUpgrade
from kactors.scenario.script.node_steps import DrainInTurn as DrainInTurn
from kactors.scenario.script.steps import Apply as Apply
from kactors.scenario.script.steps import Cordon as Cordon
from kactors.scenario.script.steps import Delete as Delete
from kactors.scenario.script.steps import Drain as Drain
from kactors.scenario.script.steps import Exec as Exec
from kactors.scenario.script.steps import Patch as Patch
from kactors.scenario.script.steps import RollBack as RollBack
from kactors.scenario.script.steps import Scale as Scale
from kactors.scenario.script.steps import SetImage as SetImage
from kactors.scenario.script.steps import Step as Step
from kactors.scenario.script.steps import Uncordon as Uncordon
from kactors.scenario.storms.storm import Storm as Storm
from kactors.scenario.workload import autoscaler as autoscaler
from kactors.scenario.workload import daemon_set as daemon_set
from kactors.scenario.workload import deployment as deployment
from kactors.scenario.workload import disruption_budget as disruption_budget
from kactors.scenario.workload import job as job
from kactors.scenario.workload import pod_template as pod_template
from kactors.scenario.workload import service as service
from kactors.scenario.workload import stateful_set as stateful_set
lazy from kactors.scenario.chaos_manifests import read_chaos_manifests as read_chaos_manifests
lazy from kactors.scenario.client_noise import noisy_client as noisy_client
lazy from kactors.scenario.loader import load_scenario as load_scenario
lazy from kactors.scenario.oracles import ORACLES as ORACLES
lazy from kactors.scenario.runner.view import View as View
lazy from kactors.scenario.yaml_format import scenarios_to_yaml as scenarios_to_yaml

if TYPE_CHECKING:
    from kactors.faults import *  # noqa: F403 - every fault, trigger and time

declare_exports(globals(), like=faults)
