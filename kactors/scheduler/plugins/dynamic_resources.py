"""DynamicResources: allocates devices for a pod's ResourceClaims.

Source: kubernetes pkg/scheduler/framework/plugins/dynamicresources/dynamicresources.go.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

import attrs
import msgpack

from kactors.api.features import enabled
from kactors.api.meta import is_being_deleted, name_of, namespace_of
from kactors.api.objects import Object, field, replaced
from kactors.api.placement import NodeSelector
from kactors.api.times import duration_or_none
from kactors.interpreter import classes
from kactors.scheduler.devices.claims import (
    RESERVED_MAX,
    allocated,
    binding_state,
    claim_names,
    deallocated,
    extended_claim,
    extended_claim_name,
    extended_claim_status,
    extended_classes,
    extended_requests,
    is_reserved_for,
    reserved,
    user_of,
)
from kactors.scheduler.devices.device import SelectorError
from kactors.scheduler.devices.inventory import Inventory
from kactors.scheduler.effects import AwaitDevices, Effect, PatchPodStatus, PodName, WriteObject
from kactors.scheduler.framework.cluster_event import (
    Action,
    ClusterEvent,
    EventResource,
    Hint,
    PluginEvent,
)
from kactors.scheduler.framework.cycle_state import CycleState, Handle
from kactors.scheduler.framework.plugin import (
    Code,
    FilterPlugin,
    NodeStatuses,
    PostFilterPlugin,
    PostFilterResult,
    PreBindPlugin,
    PreEnqueuePlugin,
    PreFilterPlugin,
    PreScorePlugin,
    ReservePlugin,
    ScorePlugin,
    Status,
)
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.plugins.node_affinity import normalised
from kactors.scheduler.pod_info import PodInfo, not_owner
lazy from kactors.scheduler.devices.allocator import AllocationError, Allocator, Chosen

_SKIP = Status(Code.SKIP)
_KIND: Final = "ResourceClaim"
_FINAL: Final = Code.UNSCHEDULABLE_AND_UNRESOLVABLE
#: The most alternatives of a request; the first one gets this score.
_ALTERNATIVES_MAX: Final = 8
_OPTIONAL_FIELDS: Final = (
    ". consider using CEL optional chaining (.? followed by orValue()) or guarding the check with "
    "has() for optional fields"
)


@classes.define(eq=False)
class DeviceClaims:
    """The state of DynamicResources during one scheduling cycle.

    Attributes:
        places: for each of them, the nodes that reach it; None for all.
        waiting: claims that need devices.
        extended: extended resources that are devices, with their classes, sorted.
        kind: the content of claims and classes, which is equal for pods with the same requirements.
        claims: the waiting claims and that for extended resources, by which of these it is for.
        writes: claims as they must be written before the pod is bound.
        pod_status: the write that names the claim for extended resources, if there is one.
        unavailable: claims in `ready` that some node does not reach.
    """

    ready: tuple[Object, ...] = ()
    places: tuple[NodeSelector | None, ...] = ()
    waiting: tuple[Object, ...] = ()
    extended: Mapping[str, str] = attrs.field(factory=dict)
    kind: bytes = b""
    claims: dict[tuple[str, ...], tuple[Object, ...]] = attrs.field(factory=dict)
    writes: tuple[WriteObject, ...] = ()
    pod_status: tuple[PatchPodStatus, ...] = ()
    unavailable: dict[str, None] = attrs.field(factory=dict)

    def clone(self) -> "DeviceClaims":
        """Return this object, which does not depend on the pods on nodes."""
        return self

    def missing_on(self, node: NodeInfo) -> tuple[str, ...]:
        """Return the extended resources that a node has only as devices, if at all."""
        there = node.known.allocatable.scalars
        return tuple(name for name in self.extended if not there.get(name))


class DynamicResources(
    PreEnqueuePlugin,
    PreFilterPlugin,
    FilterPlugin,
    PostFilterPlugin,
    PreScorePlugin,
    ScorePlugin,
    ReservePlugin,
    PreBindPlugin,
):
    """Rejects nodes that lack the requested devices, and allocates devices.

    Attributes:
        inventory: the existing devices, and those in use.
    """

    name = "DynamicResources"
    needs_state = True

    # Preemption does not help: its trial removes pods from nodes, not claims from devices.
    ELSEWHERE: Final = Status(_FINAL, ("resourceclaim not available on the node",), name)
    NONE_LEFT: Final = Status(_FINAL, ("cannot allocate all claims",), name)

    def __init__(self, handle: Handle, args: Object | None = None) -> None:
        self._timeout_ns = duration_or_none((args or {}).get("bindingTimeout") or "10m") or 0
        self.inventory = Inventory(handle.view)
        self._handle = handle
        self._newest_messages = enabled("SchedulerDeviceMessages", handle.minor)

    def class_of(self, name: str) -> Object | None:
        """Return a device class."""
        return self._handle.view.get("DeviceClass", "", name)

    # -- before nodes ----------------------------------------------------------------------

    def pre_enqueue(self, pod: PodInfo, /) -> Status | None:
        """Reject a pod until all of its ResourceClaims exist."""
        if not pod.counted.get("resourceClaims"):
            return None
        result = self._claims_of(pod)
        return result if isinstance(result, Status) else None

    def _claims_of(self, pod: PodInfo) -> list[Object] | Status:
        claims = []
        for _, name in claim_names(pod):
            claim = self._handle.view.get(_KIND, pod.namespace, name) if name else None
            if name is None:
                text = f'pod "{pod.key}": ResourceClaim not created yet'
            elif not name:
                continue
            elif claim is None:
                text = f'resourceclaim.resource.k8s.io "{name}" not found'
            elif is_being_deleted(claim):
                text = f'resourceclaim "{name}" is being deleted'
            else:
                claims.append(claim)
                continue
            return Status(_FINAL, (text,), self.name)
        return claims

    def pre_filter(
        self, state: CycleState, pod: PodInfo, _nodes: Sequence[NodeInfo], /
    ) -> Status | None:
        """Find the claims and their device classes; return Skip if there are none."""
        extended = extended_classes(pod, self._handle.view) if pod.needs.requests.scalars else {}
        if not pod.counted.get("resourceClaims") and not extended:
            return _SKIP
        claims = self._claims_of(pod)
        if isinstance(claims, Status):
            return claims
        earlier = self._handle.view.get(_KIND, pod.namespace, extended_claim_name(pod))
        if extended and earlier is not None and not not_owner(pod.pod, earlier):
            claims, extended = [*claims, earlier], {}  # left by an attempt whose binding failed
        if not claims and not extended:
            return _SKIP
        self.inventory.refresh()
        ready, waiting = [], []
        for claim in claims:
            if field(claim, "status", "allocation") is None:
                waiting.append(claim)
                text = self._missing_class_message(claim)
            else:
                ready.append(claim)
                users = field(claim, "status", "reservedFor", default=())
                full = len(users) >= RESERVED_MAX and not self._may_use(pod, claim)
                text = "resourceclaim in use" if full else ""
            if text:
                return Status(_FINAL, (text,), self.name)
        selectors = (field(claim, "status", "allocation", "nodeSelector") for claim in ready)
        places = tuple(
            None if selector is None else NodeSelector.from_object(selector)
            for selector in selectors
        )
        asked: Any = [claim["spec"] for claim in waiting]
        for name, of_class in extended.items():
            selectors = (self.class_of(of_class) or {"spec": {}})["spec"].get("selectors")
            asked.append([extended_requests(pod, name)[0], selectors])
        kind = msgpack.packb(asked) if asked else b""
        device_claims = DeviceClaims(tuple(ready), places, tuple(waiting), extended, kind)
        state.write(self.name, device_claims)
        return None

    def _may_use(self, pod: PodInfo, claim: Object) -> bool:
        return is_reserved_for(claim, user_of(claim, pod, self._handle.view))

    def _missing_class_message(self, claim: Object) -> str:
        for request in field(claim, "spec", "devices", "requests", default=()):
            for alternative in (
                request.get("exactly") or {},
                *(request.get("firstAvailable") or ()),
            ):
                name = alternative.get("deviceClassName")
                if name and self.class_of(name) is None:
                    path = "/".join(filter(None, (request["name"], alternative.get("name"))))
                    return f"request {path}: device class {name} does not exist"
        return ""

    # -- nodes -----------------------------------------------------------------------------

    def filter(self, state: CycleState, pod: PodInfo, node: NodeInfo, /) -> Status | None:
        """Reject the node if allocated devices are not accessible, or no suitable ones are free."""
        device_claims = state.read(self.name, DeviceClaims)
        facts = node.known
        for claim, selector in zip(device_claims.ready, device_claims.places, strict=True):
            if selector is not None and not selector.matches(facts.labels, facts.name):
                device_claims.unavailable[name_of(claim)] = None
                return self.ELSEWHERE
        answer = self.allocate(device_claims, pod, node)
        return answer if isinstance(answer, Status) else None

    def allocate(
        self, device_claims: DeviceClaims, pod: PodInfo, node: NodeInfo
    ) -> "tuple[Sequence[Object], list[list[Chosen]]] | Status":
        """Return the unallocated claims with their new devices on a node, or a rejection."""
        facts = node.known
        missing = device_claims.missing_on(node) if device_claims.extended else ()
        if not device_claims.waiting and not missing:
            return (), []
        claims = device_claims.claims.get(missing)
        if claims is None:
            claims = device_claims.waiting
            if missing:
                classes = {name: device_claims.extended[name] for name in missing}
                claims = (*claims, extended_claim(pod, classes))
            device_claims.claims[missing] = claims
        name, places = self.inventory.reach(facts)
        answers = self.inventory.answers.setdefault(name, {})
        is_missing = tuple(name in missing for name in device_claims.extended)
        key = (device_claims.kind, is_missing, places)
        answer = answers.get(key)
        if answer is None:
            answer = self._search_devices(claims, node)
            if isinstance(answer, Status) and answer is not self.NONE_LEFT:
                return answer  # it names the pod's claim
            if len(answers) >= self.inventory.ANSWERS_MAX:
                answers.clear()
            answers[key] = answer
        return answer if isinstance(answer, Status) else (claims, answer)

    def _search_devices(
        self, claims: Sequence[Object], node: NodeInfo
    ) -> "list[list[Chosen]] | Status":
        inventory, facts = self.inventory, node.known
        pools = inventory.pools_for(facts)
        search = Allocator(
            inventory, pools, self.class_of, lambda device: device.place.reaches(facts)
        )
        try:
            devices = search.allocate(claims)
        except (AllocationError, SelectorError) as problem:
            # Something is wrong with a claim or a class: another node would not help.
            hint = self._newest_messages and "no such key" in str(problem)
            return Status(Code.ERROR, (f"{problem}{_OPTIONAL_FIELDS if hint else ''}",), self.name)
        return self.NONE_LEFT if devices is None else devices

    def post_filter(
        self, state: CycleState, pod: PodInfo, _statuses: NodeStatuses, /
    ) -> PostFilterResult | Status:
        """Deallocate an unused claim whose devices are not accessible from suitable nodes."""
        device_claims = state.find(self.name, DeviceClaims)
        for claim in () if device_claims is None else device_claims.ready:
            users = field(claim, "status", "reservedFor", default=())
            others = any(user.get("uid") != pod.uid for user in users)
            if (
                device_claims is not None
                and name_of(claim) in device_claims.unavailable
                and not others
            ):
                write = WriteObject("resourceclaims", _KIND, deallocated(claim), "status")
                text = "deallocation of ResourceClaim completed"
                return PostFilterResult(None, (write,), text)
        reasons = () if self._newest_messages else ("no new claims to deallocate",)
        return Status(Code.UNSCHEDULABLE, reasons, self.name)

    # -- scores ----------------------------------------------------------------------------

    def count_devices(self, resource: str, node: NodeInfo) -> tuple[int, int]:
        """Return how many devices of an extended resource a node has, and how many are in use."""
        device_class = self.class_of(self._handle.view.class_of_resource(resource)) or {}
        selectors = tuple(
            (resource, field(selector, "cel", "expression", default=""))
            for selector in field(device_class, "spec", "selectors", default=())
        )
        self.inventory.refresh()
        try:
            return self.inventory.count(node.known, selectors)
        except SelectorError:
            return 0, 0  # as upstream: the resource then has no part in the score

    def has_scores(self, state: CycleState) -> bool:
        """Return whether nodes may differ in which alternative of a request they satisfy."""
        device_claims = state.find(self.name, DeviceClaims)
        return device_claims is not None and any(
            len(request.get("firstAvailable") or ()) > 1
            for claim in device_claims.waiting
            for request in field(claim, "spec", "devices", "requests", default=())
        )

    def pre_score(
        self, state: CycleState, _pod: PodInfo, _nodes: Sequence[NodeInfo], /
    ) -> Status | None:
        """Return Skip unless a request has alternatives."""
        return None if self.has_scores(state) else _SKIP

    def score(self, state: CycleState, pod: PodInfo, node: NodeInfo, /) -> int:
        """Return more for a node that satisfies earlier alternatives of ``firstAvailable``."""
        device_claims = state.find(self.name, DeviceClaims)
        answer = (
            self.NONE_LEFT if device_claims is None else self.allocate(device_claims, pod, node)
        )
        if isinstance(answer, Status):
            return 0
        return sum(
            _ALTERNATIVES_MAX - place
            for claim, devices in zip(*answer, strict=True)
            for request in field(claim, "spec", "devices", "requests", default=())
            for place, option in enumerate(request.get("firstAvailable") or ())
            if any(chosen.request == f"{request['name']}/{option['name']}" for chosen in devices)
        )

    def normalize_scores(
        self, _state: CycleState, _pod: PodInfo, _nodes: Sequence[NodeInfo], scores: list[int], /
    ) -> list[int]:
        """Scale the scores so that the best node has 100."""
        return normalised(scores)

    # -- keeping the devices ---------------------------------------------------------------

    def reserve(self, state: CycleState, pod: PodInfo, node: str, /) -> Status | None:
        """Assume that the claims are allocated and reserved for this pod."""
        device_claims = state.find(self.name, DeviceClaims)
        if device_claims is None:
            return None
        there = self._handle.snapshot.get(node)
        answer = self.NONE_LEFT if there is None else self.allocate(device_claims, pod, there)
        if isinstance(answer, Status):
            return answer
        writes = []
        for claim, devices in zip(*answer, strict=True):
            user = user_of(claim, pod, self._handle.view)
            ready = reserved(allocated(claim, devices, self.class_of, node), user)
            self._handle.view.assume(_KIND, ready)
            if "uid" not in claim["metadata"] or _finalizers_differ(claim, ready):
                writes.append(WriteObject("resourceclaims", _KIND, ready))
            writes.append(WriteObject("resourceclaims", _KIND, ready, "status"))
        for claim in device_claims.ready:
            if not self._may_use(pod, claim):
                ready = reserved(claim, user_of(claim, pod, self._handle.view))
                self._handle.view.assume(_KIND, ready)
                writes.append(WriteObject("resourceclaims", _KIND, ready, "status"))
        device_claims.writes = tuple(writes)
        if there is not None and (missing := device_claims.missing_on(there)):
            name, status = (
                PodName(pod.namespace, pod.name, pod.uid),
                extended_claim_status(pod, missing),
            )
            device_claims.pod_status = (PatchPodStatus(name, "", "", extended_claim=status),)
        return None

    def unreserve(self, state: CycleState, _pod: PodInfo, _node: str, /) -> None:
        """Release the devices that were reserved for the pod."""
        device_claims = state.find(self.name, DeviceClaims)
        if device_claims is None:
            return
        view, shared = self._handle.view, [name_of(claim) for claim in device_claims.ready]
        for write in device_claims.writes:
            namespace, name = namespace_of(write.obj), name_of(write.obj)
            if name not in shared:
                view.restore(_KIND, namespace, name)
            elif claim := view.get(_KIND, namespace, name):
                # Only this user leaves, since another pod may have yet to write the allocation.
                users = field(claim, "status", "reservedFor", default=())
                others = [user for user in users if user != write.obj["status"]["reservedFor"][-1]]
                if len(others) < len(users):
                    view.assume(_KIND, replaced(claim, others, "status", "reservedFor"))

    def pre_bind(self, state: CycleState, pod: PodInfo, _node: str, /) -> Sequence[Effect]:
        """Write the allocated claims, and wait for their binding conditions."""
        device_claims = state.find(self.name, DeviceClaims)
        if device_claims is None:
            return ()
        # The pod's status comes first, so that it is there if a later attempt finds the claim.
        effects: list[Effect] = [*device_claims.pod_status, *device_claims.writes]
        claims = (*device_claims.ready, *(write.obj for write in device_claims.writes))
        unready = {name_of(claim): None for claim in claims if binding_state(claim) != "ready"}
        if unready:
            name = PodName(pod.namespace, pod.name, pod.uid)
            effects.append(AwaitDevices(name, tuple(unready), self._timeout_ns))
        return effects

    # -- hints -----------------------------------------------------------------------------

    def events_to_register(self) -> Sequence[PluginEvent]:
        """Subscribe to changes of claims, device classes and ResourceSlices, and to new nodes."""
        changed = Action.ADD | Action.UPDATE
        nodes = Action.ADD | Action.UPDATE_NODE_LABEL | Action.UPDATE_NODE_ALLOCATABLE
        pods = ClusterEvent(EventResource.POD, Action.UPDATE_POD_GENERATED_RESOURCE_CLAIM)
        claims = ClusterEvent(EventResource.RESOURCE_CLAIM, changed | Action.DELETE)
        return (
            PluginEvent(claims, self._after_claim),
            PluginEvent(ClusterEvent(EventResource.RESOURCE_SLICE, changed)),
            PluginEvent(ClusterEvent(EventResource.DEVICE_CLASS, changed)),
            PluginEvent(
                ClusterEvent(EventResource.DEVICE_TAINT_RULE, Action.UPDATE | Action.DELETE)
            ),
            PluginEvent(ClusterEvent(EventResource.NODE, nodes)),
            PluginEvent(pods, self._after_pod),
        )

    def _after_claim(self, pod: PodInfo, old: object, new: object) -> Hint:
        """Queue the pod if one of its claims has changed, or another claim has released devices."""
        before = old if isinstance(old, dict) else None
        had = before is not None and field(before, "status", "allocation") is not None
        if not isinstance(new, dict):  # A new list can skip the deallocation before a deletion.
            return Hint.QUEUE if had else Hint.SKIP
        if isinstance(self._claims_of(pod), Status):
            return Hint.SKIP  # while one of its claims is missing nothing helps
        if had and field(new, "status", "allocation") is None:
            return Hint.QUEUE
        is_own_claim = new["metadata"].get("namespace", "") == pod.namespace and any(
            name == name_of(new) for _, name in claim_names(pod)
        )
        same = before is not None and (before.get("status") or {}) == (new.get("status") or {})
        return Hint.QUEUE if is_own_claim and not same else Hint.SKIP

    def _after_pod(self, pod: PodInfo, _old: object, new: object) -> Hint:
        """Queue the pod if all of its claims were created."""
        if not isinstance(new, PodInfo) or new.uid != pod.uid:
            return Hint.SKIP
        return Hint.SKIP if isinstance(self._claims_of(new), Status) else Hint.QUEUE


def _finalizers_differ(before: Object, after: Object) -> bool:
    return bool(before["metadata"].get("finalizers") != after["metadata"].get("finalizers"))
