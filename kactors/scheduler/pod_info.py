"""The pods as the scheduler stores them.

Source: kubernetes pkg/scheduler/framework/types.go (``PodInfo``); kubernetes
staging/src/k8s.io/component-helpers/storage/ephemeral/ephemeral.go.
"""

from collections.abc import Mapping
from typing import Final, Self

import attrs

from kactors.api.meta import key_of, owner_of_controller, uid_of
from kactors.api.objects import Object, field
from kactors.api.placement import with_label_keys
from kactors.api.pods import all_containers, is_pod_level, is_terminal, total_quantities
from kactors.api.times import parse_time
from kactors.scheduler.record import record
from kactors.scheduler.requirements import Requirements, requirements_of


def counted_spec(pod: Object) -> Object:
    """Return a pod's spec with the requests that are in effect, even during a resize."""
    spec: Object = pod["spec"]
    if spec.get("affinity"):
        spec = with_label_keys(spec, pod["metadata"].get("labels") or {})
    status = pod.get("status")
    if status and "containerStatuses" in status:
        spec = _with_resize(spec, status)
    return spec


def _with_resize(spec: Object, status: Object) -> Object:
    """Return a spec whose requests for the whole pod cover a resize in progress, if there is one.

    The largest total counts, not the largest request of each container: a resize that moves CPU
    from one container to another needs no more room (kubernetes/kubernetes#140047).

    Source: kubernetes staging/src/k8s.io/component-helpers/resource/helpers.go
    (``AggregateContainerRequests``).
    """
    wanted = {
        container["name"]: field(container, "resources", "requests", default={})
        for container in all_containers({"spec": spec})
    }
    if all(
        requests in (None, wanted.get(container["name"]))
        for part in ("containerStatuses", "initContainerStatuses")
        for container in status.get(part) or ()
        for requests in (
            field(container, "resources", "requests"),
            container.get("allocatedResources"),
        )
    ):
        return spec
    totals = total_quantities({"spec": {**spec, "overhead": None}, "status": status}, "requests")
    requests = {name: str(total) for name, total in totals.items() if is_pod_level(name)}
    return {**spec, "resources": {"requests": requests}}


_DISKS: Final = (
    "awsElasticBlockStore",
    "azureDisk",
    "cinder",
    "gcePersistentDisk",
    "iscsi",
    "rbd",
    "portworxVolume",
)


@record
class ClaimUse:
    """The use of a PersistentVolumeClaim by a pod.

    Attributes:
        name: the name of the claim, in the pod's namespace.
        ephemeral: whether it is created for this pod, which must own it.
    """

    name: str
    ephemeral: bool = False


@record
class PodVolumes:
    """The volumes of one pod.

    Attributes:
        claims: the claims in the order of the spec.
        disks: volumes that name a disk themselves.
    """

    claims: tuple[ClaimUse, ...]
    disks: tuple[Object, ...]


def volumes_of(spec: Object, name: str) -> PodVolumes | None:
    """Return the volumes that influence scheduling; None if there are none."""
    claims: list[ClaimUse] = []
    disks: list[Object] = []
    for volume in spec.get("volumes") or ():
        if (claim := volume.get("persistentVolumeClaim")) is not None:
            claims.append(ClaimUse(claim.get("claimName") or ""))
        elif volume.get("ephemeral") is not None:
            claims.append(ClaimUse(f"{name}-{volume['name']}", ephemeral=True))
        elif any(kind in _DISKS and volume[kind] is not None for kind in volume):
            disks.append(volume)
    return PodVolumes(tuple(claims), tuple(disks)) if claims or disks else None


def not_owner(pod: Object, claim: Object) -> str:
    """Return why a claim does not belong to a pod's ephemeral volume; empty if it does."""
    owner = owner_of_controller(claim)
    if owner is not None and owner.get("uid") == uid_of(pod):
        return ""
    return f"PVC {key_of(claim)} was not created for pod {key_of(pod)} (pod is not owner)"


@record(eq=False, kw_only=True)
class PodInfo:
    """The fields of a pod that the scheduler needs, parsed once.

    Attributes:
        pod: the object itself.
        uid, namespace, name: from its metadata.
        labels: the labels from its metadata.
        needs: the requirements in its spec; shared by all pods with equal ones.
        node_name: the node on which it runs or is assumed to run; may be empty. The object's
            ``spec.nodeName`` is not set before the pod is bound.
        nominated_node_name: the node on which a preemption has made room for it.
        terminating: whether it is being deleted.
        started_ns: ``status.startTime`` since the epoch; None if it has not started.
        counted: the result of `counted_spec`.
        volumes: those that decide where the pod may run; None if it has none.
    """

    pod: Object
    uid: str
    namespace: str
    name: str
    labels: Mapping[str, str]
    needs: Requirements
    node_name: str = ""
    nominated_node_name: str = ""
    terminating: bool = False
    started_ns: int | None = None
    counted: Object = attrs.field(factory=dict)
    volumes: PodVolumes | None = None

    @classmethod
    def of(cls, pod: Object, known: "PodInfo | None" = None) -> Self:
        """Parse a pod object.

        Args:
            known: the previous state of the pod, whose parsed requirements are reused if they are
                the same.
        """
        metadata, spec, status = pod["metadata"], pod["spec"], pod.get("status")
        nominated, started = "", None
        if status:
            nominated, started = status.get("nominatedNodeName") or "", status.get("startTime")
        if "affinity" in spec or (status and "containerStatuses" in status):
            spec = counted_spec(pod)
        namespace = metadata.get("namespace", "")
        return cls(
            pod=pod,
            uid=metadata.get("uid") or f"{namespace}/{metadata['name']}",
            namespace=namespace,
            name=metadata["name"],
            labels=metadata.get("labels") or {},
            needs=(
                requirements_of(spec, namespace)
                if known is None or not _asks_the_same(known.counted, spec)
                else known.needs
            ),
            node_name=spec.get("nodeName") or "",
            nominated_node_name=nominated,
            terminating=metadata.get("deletionTimestamp") is not None,
            started_ns=None if started is None else parse_time(started),
            counted=spec,
            volumes=volumes_of(spec, metadata["name"]) if "volumes" in spec else None,
        )

    @property
    def key(self) -> str:
        """The name for messages: ``namespace/name``."""
        return f"{self.namespace}/{self.name}"

    @property
    def has_place(self) -> bool:
        """Return whether the pod uses resources of a node: it runs there, or is nominated to it."""
        return bool(self.node_name or self.nominated_node_name)

    @property
    def priority(self) -> int:
        """The priority; higher values are more important."""
        return self.needs.priority

    @property
    def ended(self) -> bool:
        """Return whether the pod has terminated, so that it uses no resources."""
        return is_terminal(self.pod)

    def assigned_to(self, node_name: str) -> "PodInfo":
        """Return a copy of the pod that is assigned to a node."""
        return PodInfo(
            pod=self.pod,
            uid=self.uid,
            namespace=self.namespace,
            name=self.name,
            labels=self.labels,
            needs=self.needs,
            node_name=node_name,
            nominated_node_name=self.nominated_node_name,
            terminating=self.terminating,
            started_ns=self.started_ns,
            counted=self.counted,
            volumes=self.volumes,
        )


def _asks_the_same(before: Object, after: Object) -> bool:
    """Return whether two specs of one pod are equal, except for the node."""
    if len(after) == len(before) + 1:  # it was bound
        return "nodeName" not in before and "nodeName" in after and before.items() <= after.items()
    return before == after or (
        len(after) == len(before)
        and after.get("nodeName") != before.get("nodeName")
        and {**before, "nodeName": ""} == {**after, "nodeName": ""}
    )
