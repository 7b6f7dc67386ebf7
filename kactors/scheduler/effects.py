"""The scheduler's writes to the cluster, as data.

The algorithm, the queue and the plugins return effects instead of using I/O. The calling code (the
actor, a benchmark, a test) executes them and reports the results.
"""

from kactors.api.objects import Object
from kactors.scheduler.record import record
lazy from kactors.scheduler.extenders import ExtenderRequest


@record
class PodName:
    """The name of a pod; the uid distinguishes it from a later one of the same name."""

    namespace: str
    name: str
    uid: str


@record
class BindPod:
    """Bind a pod to a node, by a request to the API server."""

    pod: PodName
    node: str


@record(eq=False)
class AskExtender:
    """Request an extender to bind a pod.

    Attributes:
        question: a question about the pod and its node.
        otherwise: the effects that bind the pod if an ignorable extender fails.
    """

    question: "ExtenderRequest"
    otherwise: "tuple[Effect, ...]" = ()


@record
class EvictPod:
    """Delete a victim of preemption, after writing its ``DisruptionTarget`` condition.

    From 1.35 on, nothing is written for a victim that is terminating already.

    Attributes:
        for_pod: uid of the pod that needs the room.
    """

    pod: PodName
    message: str
    for_pod: str


@record
class PatchPodStatus:
    """PATCH ``pods/status`` of a pod that is not bound.

    Attributes:
        reason: the reason of the condition ``PodScheduled=False``: Unschedulable, SchedulerError;
            empty leaves the condition as it is.
        message: the message of that condition.
        nominated_node: the nominated node for ``status.nominatedNodeName``; None leaves it as it
            is.
        extended_claim: the pod's ``status.extendedResourceClaimStatus``; None leaves it as it is.
    """

    pod: PodName
    reason: str
    message: str
    nominated_node: str | None = None
    extended_claim: Object | None = None


@record
class RecordEvent:
    """Record an Event about a pod.

    Attributes:
        type: Normal or Warning.
        reason: Scheduled, FailedScheduling, Preempted.
        action: Binding, Scheduling, Preempting.
        message: the human-readable message.
    """

    pod: PodName
    type: str
    reason: str
    action: str
    message: str


@record(eq=False)
class WriteObject:
    """Update an object; the update fails if the object has changed in the meantime.

    Attributes:
        resource: the resource in plural, such as ``persistentvolumes``.
        kind: such as ``PersistentVolume``.
        obj: the whole object.
        subresource: ``status``, or empty.
    """

    resource: str
    kind: str
    obj: Object
    subresource: str = ""


@record
class AwaitVolumes:
    """Wait until claims are bound to volumes.

    Attributes:
        pod: the pod that uses them.
        node: the node that was chosen for it.
        claims: their names, in the pod's namespace.
        timeout_ns: afterwards the pod is scheduled again.
    """

    pod: PodName
    node: str
    claims: tuple[str, ...]
    timeout_ns: int


@record
class AwaitDevices:
    """Wait until drivers report the binding conditions of allocated devices.

    Attributes:
        pod: the pod that uses them.
        claims: the names of their ResourceClaims, in the pod's namespace.
        timeout_ns: afterwards the devices are released, and the pod is scheduled again.
    """

    pod: PodName
    claims: tuple[str, ...]
    timeout_ns: int


Effect = (
    AskExtender
    | AwaitDevices
    | AwaitVolumes
    | BindPod
    | EvictPod
    | PatchPodStatus
    | RecordEvent
    | WriteObject
)
