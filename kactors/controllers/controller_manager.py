"""The controller manager, which runs all controllers while it is the leader.

A cluster may have several managers, which compete for one Lease. `ControllerManager` is an actor.
When it wins the election, it starts each controller of the table `CONTROLLERS` as a child actor. To
add a controller, add a row to that table.

The controllers share the informers of the manager, but each writes under its own service account.
They exist only for one *term*, which is the time from winning the Lease until losing it, because
their state would be outdated afterwards. A controller may be in the middle of a write when the term
ends. So each has a *guard*, a function that its client calls before a write, and that raises an
error once the Lease has expired.

In Kubernetes, the process exits when it loses the Lease, and competes again after its restart. Here
it does so with `ManagerConfig.exits`; otherwise the same actor competes again.

Source: kubernetes cmd/kube-controller-manager/app/controllermanager.go, and core.go beside it for
the rate limits.
"""

from collections.abc import Callable, Mapping
from functools import partial
from typing import Final

import attrs

from kactors.actors import Actor, serves
from kactors.actors.request import Request
from kactors.api import costs
from kactors.api.features import MINOR
from kactors.api.timing import Duration, Timing
from kactors.client.config import ClientConfig
from kactors.client.controller import Controller, ControllerContext
from kactors.client.events import EventRecorder
from kactors.client.informer import SharedInformerFactory
from kactors.client.leader_election import LeaderElectionConfig, LeaderElector
from kactors.client.rest import Client
from kactors.controllers.bootstrap import BootstrapSigner, TokenCleaner
from kactors.controllers.certificates.controllers import (
    ApprovingController,
    CleanerController,
    PodCertificateRequestCleaner,
    SigningController,
)
from kactors.controllers.clusterrole_aggregation import ClusterRoleAggregationController
from kactors.controllers.cronjob.controller import CronJobController
from kactors.controllers.daemonset.controller import DaemonSetController
from kactors.controllers.deployment.controller import DeploymentController
from kactors.controllers.device_taint_eviction import DeviceTaintEvictionController
from kactors.controllers.disruption import DisruptionController
from kactors.controllers.endpoints import EndpointsController
from kactors.controllers.endpointslice.controller import EndpointSliceController
from kactors.controllers.endpointslice.mirroring import EndpointSliceMirroringController
from kactors.controllers.garbage_collector.controller import GarbageCollector
from kactors.controllers.job.controller import JobController
from kactors.controllers.namespace import NamespaceController
from kactors.controllers.node_lifecycle.controller import NodeLifecycleController
from kactors.controllers.persistentvolume.attach_detach import (
    AttachDetachController,
    SimulatedAttacher,
)
from kactors.controllers.persistentvolume.controller import PersistentVolumeBinder
from kactors.controllers.persistentvolume.ephemeral import EphemeralVolumeController
from kactors.controllers.persistentvolume.expander import (
    PersistentVolumeExpander,
    SimulatedResizer,
)
from kactors.controllers.persistentvolume.protection import (
    AttributesClassProtectionController,
    ClaimProtectionController,
    VolumeProtectionController,
)
from kactors.controllers.persistentvolume.provisioner import SimulatedProvisioner
from kactors.controllers.pod_garbage_collector import PodGarbageCollector
from kactors.controllers.podautoscaler.controller import HorizontalPodAutoscalerController
from kactors.controllers.replicaset.controller import (
    ReplicaSetController,
    ReplicationControllerController,
)
from kactors.controllers.resourceclaim import ResourceClaimController
from kactors.controllers.resourcequota import ResourceQuotaController
from kactors.controllers.root_ca_publisher import RootCACertPublisher, TrustBundlePublisher
from kactors.controllers.service_account_tokens import TokensController
from kactors.controllers.serviceaccount import ServiceAccountController
from kactors.controllers.servicecidrs import ServiceCIDRController
from kactors.controllers.statefulset.controller import StatefulSetController
from kactors.controllers.storage_version_migrator import StorageVersionMigrator
from kactors.controllers.taint_eviction import TaintEvictionController
from kactors.controllers.ttl import TTLController
from kactors.controllers.ttl_after_finished import TTLAfterFinishedController
from kactors.controllers.validating_admission_policy_status import (
    ValidatingAdmissionPolicyStatusController,
)
from kactors.interpreter import classes
from kactors.runtime import sleep, sleep_forever
from kactors.runtime.probes import declare, sometimes
from kactors.wire import message

NAME: Final = "kube-controller-manager"

#: The seconds from a takeover until the controllers work. Kubernetes sets them up one after
#: another, but they all begin together, because the shared informers start last. Source: ``Run``.
_CONTROLLERS_START: Final = Duration(median=1.1, spread=0.1)

_STOP_POLL_SECONDS: Final = 0.05

#: A coverage probe: `sometimes` counts it, and a search reports it if no run has reached it.
_TAKEN_OVER: Final = "controller manager: a standby has taken over"
declare(_TAKEN_OVER)


@classes.frozen
class Kind:
    """A row of `CONTROLLERS`: a controller that the manager can run (not a kind of the API).

    Attributes:
        factory: creates the controller.
        account: its service account in ``kube-system``, as in RBAC's bootstrap policy; empty if it
            writes under the manager's own identity.
        qps_factor, burst_factor: multiply the rate limit of its client.
        feature: the feature of `kactors.api.features` that it requires. The code that builds a
            `ManagerConfig` leaves the controller out in releases without that feature.
    """

    factory: Callable[[ControllerContext], Controller]
    account: str = ""
    qps_factor: int = attrs.field(default=1, kw_only=True)
    burst_factor: int = attrs.field(default=1, kw_only=True)
    feature: str = attrs.field(default="", kw_only=True)


CONTROLLERS: Final[Mapping[str, Kind]] = {
    "replicaset-controller": Kind(ReplicaSetController, "replicaset-controller"),
    "replicationcontroller-controller": Kind(
        ReplicationControllerController, "replication-controller"
    ),
    "deployment-controller": Kind(DeploymentController, "deployment-controller"),
    "statefulset-controller": Kind(StatefulSetController, "statefulset-controller"),
    "daemonset-controller": Kind(DaemonSetController, "daemon-set-controller"),
    "job-controller": Kind(JobController, "job-controller"),
    "cronjob-controller": Kind(CronJobController, "cronjob-controller"),
    "node-lifecycle-controller": Kind(NodeLifecycleController, "node-controller"),
    "taint-eviction-controller": Kind(TaintEvictionController, "node-controller"),
    "endpointslice-controller": Kind(EndpointSliceController, "endpointslice-controller"),
    "endpointslice-mirroring-controller": Kind(
        EndpointSliceMirroringController, "endpointslicemirroring-controller"
    ),
    "endpoints-controller": Kind(EndpointsController, "endpoint-controller"),
    "garbage-collector-controller": Kind(
        GarbageCollector, "generic-garbage-collector", qps_factor=2
    ),
    "pod-garbage-collector-controller": Kind(PodGarbageCollector, "pod-garbage-collector"),
    "namespace-controller": Kind(
        NamespaceController, "namespace-controller", qps_factor=20, burst_factor=100
    ),
    "resourcequota-controller": Kind(ResourceQuotaController, "resourcequota-controller"),
    "serviceaccount-controller": Kind(ServiceAccountController, "service-account-controller"),
    "serviceaccount-token-controller": Kind(TokensController),
    "disruption-controller": Kind(DisruptionController, "disruption-controller"),
    "ttl-after-finished-controller": Kind(
        TTLAfterFinishedController, "ttl-after-finished-controller"
    ),
    "clusterrole-aggregation-controller": Kind(
        ClusterRoleAggregationController, "clusterrole-aggregation-controller"
    ),
    "persistentvolume-binder-controller": Kind(PersistentVolumeBinder, "persistent-volume-binder"),
    "persistentvolumeclaim-protection-controller": Kind(
        ClaimProtectionController, "pvc-protection-controller"
    ),
    "persistentvolume-protection-controller": Kind(
        VolumeProtectionController, "pv-protection-controller"
    ),
    "horizontal-pod-autoscaler-controller": Kind(
        HorizontalPodAutoscalerController, "horizontal-pod-autoscaler"
    ),
    "ttl-controller": Kind(TTLController, "ttl-controller"),
    "persistentvolume-attach-detach-controller": Kind(
        AttachDetachController, "attachdetach-controller"
    ),
    "persistentvolume-expander-controller": Kind(PersistentVolumeExpander, "expand-controller"),
    "ephemeral-volume-controller": Kind(EphemeralVolumeController, "ephemeral-volume-controller"),
    "resourceclaim-controller": Kind(ResourceClaimController, "resource-claim-controller"),
    "certificatesigningrequest-signing-controller": Kind(
        SigningController, "certificate-controller"
    ),
    "certificatesigningrequest-approving-controller": Kind(
        ApprovingController, "certificate-controller"
    ),
    "certificatesigningrequest-cleaner-controller": Kind(
        CleanerController, "certificate-controller"
    ),
    "bootstrap-signer-controller": Kind(BootstrapSigner, "bootstrap-signer"),
    "token-cleaner-controller": Kind(TokenCleaner, "token-cleaner"),
    "service-cidr-controller": Kind(ServiceCIDRController, "service-cidrs-controller"),
    "simulated-volume-attacher": Kind(SimulatedAttacher, "simulated-volume-attacher"),
    "simulated-volume-resizer": Kind(SimulatedResizer, "persistent-volume-binder"),
    "volumeattributesclass-protection-controller": Kind(
        AttributesClassProtectionController, "volumeattributesclass-protection-controller"
    ),
    "device-taint-eviction-controller": Kind(
        DeviceTaintEvictionController, "device-taint-eviction-controller"
    ),
    "validatingadmissionpolicy-status-controller": Kind(
        ValidatingAdmissionPolicyStatusController, "validatingadmissionpolicy-status-controller"
    ),
    "simulated-volume-provisioner": Kind(SimulatedProvisioner, "persistent-volume-binder"),
    "root-ca-certificate-publisher-controller": Kind(RootCACertPublisher, "root-ca-cert-publisher"),
    "kube-apiserver-serving-clustertrustbundle-publisher-controller": Kind(
        TrustBundlePublisher,
        "kube-apiserver-serving-clustertrustbundle-publisher",
        feature="ClusterTrustBundle",
    ),
    "podcertificaterequest-cleaner-controller": Kind(
        PodCertificateRequestCleaner,
        "podcertificaterequestcleaner",
        feature="PodCertificateRequest",
    ),
    "storage-version-migrator-controller": Kind(
        StorageVersionMigrator,
        "storage-version-migrator-controller",
        feature="StorageVersionMigrator",
    ),
}
"""The controllers, by their names in kube-controller-manager's ``--controllers``.

Those named ``simulated-*`` are not part of Kubernetes. They stand in for a CSI driver.
"""


def _default_election() -> LeaderElectionConfig:
    # A manager that stops does not release the Lease, so its successor waits until it expires.
    return LeaderElectionConfig(name=NAME, release_on_cancel=False)


@classes.frozen(kw_only=True)
class ManagerConfig:
    """The configuration of a manager.

    Attributes:
        client: the addresses of the API servers, and the manager's own identity, which may read all
            objects.
        as_account: returns the client configuration for a service account of ``kube-system``, given
            the account's name.
        controllers: the enabled controllers, by name.
        election: the settings of the leader election.
        minor: the minor version of Kubernetes, such as 34 for 1.34.
        exits: whether the manager stops when it loses its Lease, to be restarted by its supervisor.
        timing: scales the delay of the controllers after a takeover; ``quick`` omits it.
    """

    client: ClientConfig
    as_account: Callable[[str], ClientConfig]
    controllers: Mapping[str, Kind] = CONTROLLERS
    election: LeaderElectionConfig = attrs.field(factory=_default_election)
    minor: int = MINOR
    exits: bool = False
    timing: Timing = attrs.field(factory=lambda: Timing(quick=True))

    def config_of(self, kind: Kind) -> ClientConfig:
        """Return the client configuration of a controller."""
        config = self.as_account(kind.account) if kind.account else self.client
        return attrs.evolve(
            config, qps=config.qps * kind.qps_factor, burst=config.burst * kind.burst_factor
        )


@message("controllers.manager-report")
class ManagerReport:
    """The state of a manager, as the answer to `InspectManager`.

    Attributes:
        leading: whether it holds the Lease.
        leader: the identity of the leader, as last read from the Lease.
        terms: the number of times that it became the leader.
        unsynced: the resources whose informers have not synced yet, each with its last error.
    """

    leading: bool
    leader: str
    terms: int
    unsynced: dict[str, str]


@message("controllers.inspect-manager")
class InspectManager(Request[ManagerReport]):
    """Asks a controller manager for its state."""


class ControllerManager(Actor):
    """Takes part in the leader election, and runs the controllers as its children while it leads.

    Attributes:
        leading: whether it is in a term of leadership.
        informers: the informers that all controllers share. They outlast a term.
    """

    informers: SharedInformerFactory

    def __init__(self, config: ManagerConfig) -> None:
        self.leading = False
        self._config = config
        self._terms = 0
        self._has_seen_other_leader = False

    async def on_start(self) -> None:
        """Start the leader election, without waiting for it."""
        # Account for the manager's memory on the simulated host.
        process = self.host.hardware.start_process(self.name)
        process.resize(costs.MANAGER_BYTES, "the program")
        client = Client.connect(self, self._config.client)
        # The identity differs after each reboot of the host and each restart of this actor, so that
        # a new manager does not take the Lease of its predecessor for its own.
        identity = f"{self.host.name}_{self.host.incarnation}.{self.life.number}"
        self.informers = SharedInformerFactory(client, self.start_soon)
        recorder = EventRecorder(client, self._config.election.name)
        self._elector = LeaderElector(
            client,
            self._config.election,
            identity,
            recorder=recorder,
            on_new_leader=self._on_new_leader,
        )
        self.start_soon(recorder.run, name="events")
        self.start_soon(self._run, name="manager")

    @property
    def awaits_renewal(self) -> bool:
        """True if the guard refuses writes although no renewal has failed, as after a pause."""
        return self._elector.awaits_renewal(self.life.system.now())

    def _on_new_leader(self, leader: str) -> None:
        if leader and leader != self._elector.identity:
            self._has_seen_other_leader = True

    async def _run(self) -> None:
        """Take part in leader elections, and run the controllers while leading."""
        while True:
            await self._elector.run(self._lead)  # returns when the Lease is lost
            if self._config.exits:
                self.stop()
                return
            await self._wait_for_controllers_to_stop()

    async def _lead(self) -> None:
        """Run the controllers for one term of leadership."""
        sometimes(_TAKEN_OVER, self._has_seen_other_leader)
        self._terms += 1
        self.leading = True
        try:
            # Only a takeover is delayed, not the first start of a cluster.
            if self._has_seen_other_leader and not self._config.timing.quick:
                await sleep(_CONTROLLERS_START.draw(self.random("start"), self._config.timing))
            for name, kind in self._config.controllers.items():
                context = ControllerContext(
                    config=self._config.config_of(kind),
                    informers=self.informers,
                    guard=self._elector.remaining,
                    minor=self._config.minor,
                )
                self.spawn(partial(kind.factory, context), name)
            await sleep_forever()  # The elector cancels this task when the term ends.
        finally:
            self.leading = False
            for name in self._config.controllers:
                self.stop_child(name)

    async def _wait_for_controllers_to_stop(self) -> None:
        """Wait until the controllers of the last term are gone, so their names can be reused."""
        names = [f"{self.name}/{name}" for name in self._config.controllers]
        running_actors = self.life.system.cells
        while any(name in running_actors for name in names):
            await sleep(_STOP_POLL_SECONDS)

    @serves
    def inspect(self, request: InspectManager) -> ManagerReport:
        """Return the manager's state."""
        del request
        return ManagerReport(
            leading=self._elector.leading,
            leader=self._elector.leader,
            terms=self._terms,
            unsynced=self.informers.unsynced(),
        )
