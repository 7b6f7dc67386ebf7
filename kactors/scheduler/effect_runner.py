"""Carries out the scheduler's effects by requests to the apiservers."""

from collections.abc import Mapping
from itertools import count
from typing import Final, Self

from kactors.api.errors import ApiError, Conflict, NotFound
from kactors.api.features import MINOR, enabled
from kactors.api.meta import annotations_of, get_condition, key_of, labels_of, name_of, revision_of
from kactors.api.objects import Object, field, replaced
from kactors.api.times import format_time
from kactors.api.volume_binding import SELECTED_NODE, is_fully_bound
from kactors.client.errors import ClientError, ShutDown, WriteOutcomeUnknown
from kactors.client.events import EventRecorder
from kactors.client.indexer import Lister
from kactors.client.rest import Client, retry_on_conflict
from kactors.runtime import Event, Semaphore, current_host, current_time_ns, sleep
from kactors.runtime.probes import declare, sometimes
from kactors.scheduler.devices.claims import binding_state, deallocated, is_reserved_for, reserved
from kactors.scheduler.effects import (
    AskExtender,
    AwaitDevices,
    AwaitVolumes,
    BindPod,
    Effect,
    EvictPod,
    PatchPodStatus,
    PodName,
    RecordEvent,
    WriteObject,
)
from kactors.scheduler.errors import NotReady, VolumesNotBound
from kactors.scheduler.extenders import ExtenderClient, ExtenderFailed, fields_of
from kactors.scheduler.plugins.volume_binding import affinity_of

#: Attempts without a pause for a binding of unknown outcome; each has its own timeout.
_TRIES_AT_ONCE: Final = 3
_PAUSE_SECONDS: Final = 1.0
_DEVICE_POLL_SECONDS: Final = 5.0
#: The pauses before a binding is repeated that failed with 500: client-go's ``DefaultBackoff``.
_RETRY_SECONDS: Final = (0.01, 0.05, 0.25)
_INTERNAL_ERROR: Final = 500
#: The revisions of the objects that a binding has written, by kind and key.
_Versions = dict[tuple[str, str], int]

_FOUND_OUT = "scheduler: a binding of unknown outcome had happened"
declare(_FOUND_OUT)


class EffectRunner:
    """Sends the scheduler's writes to the apiservers.

    Args:
        client: the client, guarded so that only the leader writes.
        pods: the known pods, to skip writes without a change.
        storage: the known claims and volumes, by kind; may be added later.
        extenders: the client for extenders that bind pods.
        minor: the second number of the cluster's release.
        nodes: the known nodes, for pods that wait for volumes.
    """

    def __init__(
        self,
        client: Client,
        recorder: EventRecorder,
        pods: Lister,
        storage: Mapping[str, Lister] | None = None,
        extenders: ExtenderClient | None = None,
        minor: int = MINOR,
        nodes: Lister | None = None,
    ) -> None:
        self._nodes = nodes
        self._retry_seconds = _RETRY_SECONDS if enabled("BindingRetries", minor) else ()
        self._skips_terminating = enabled("SkipTerminatingVictims", minor)
        self._extenders = extenders
        self._client = client
        self._storage = {} if storage is None else storage
        self._pods = client.resource("pods")
        self._recorder = recorder
        self._known = pods

    async def bind(self, effects: tuple[Effect, ...], slots: Semaphore | None = None) -> None:
        """Execute the effects that bind a pod, in order.

        Args:
            slots: limits concurrent writes; not occupied while waiting for volumes or devices.

        Raises:
            ApiError, ClientError: the pod was not bound, or the outcome is unknown.
            NotReady: the volumes of the pod are not bound, or its devices are not prepared.
        """
        versions: _Versions = {}
        for effect in effects:
            if isinstance(effect, AwaitDevices | AwaitVolumes):
                await self._run(effect, versions)
                continue
            async with slots or Semaphore(1):
                if isinstance(effect, WriteObject):
                    await self._write(effect, versions)
                elif isinstance(effect, PatchPodStatus) and effect.nominated_node:
                    await self.attempt((effect,))  # only a hint, so the binding goes on without it
                else:
                    await self._run(effect)

    async def attempt(self, effects: tuple[Effect, ...]) -> list[Effect]:
        """Execute the effects of a failed attempt; return those that failed.

        The scheduler retries the pod in any case, which produces the missing effects again.
        """
        failed: list[Effect] = []
        spared: set[PodName] = set()
        for effect in effects:
            try:
                if isinstance(effect, EvictPod):
                    spared.add(effect.pod)
                    # After one failure the room is not made, so no further victim has to go.
                    given_up = any(isinstance(other, EvictPod) for other in failed)
                    if not given_up and await self._evict(effect):
                        spared.remove(effect.pod)
                elif not (isinstance(effect, RecordEvent) and effect.pod in spared):
                    await self._run(effect)
            except ApiError, ClientError:
                failed.append(effect)
        return failed

    async def _run(self, effect: Effect, versions: _Versions | None = None) -> None:
        """Perform one effect through the API."""
        match effect:
            case BindPod():
                await self._bind(effect)
            case PatchPodStatus():
                await self._patch(effect)
            case AskExtender():
                await self._bind_by_extender(effect)
            case WriteObject():
                await self._write(effect, {})
            case AwaitVolumes():
                await self._await_volumes(effect, versions or {})
            case AwaitDevices():
                await self._await_devices(effect)
            case RecordEvent(pod, kind, reason, _, text):
                self._recorder.event(_pod_reference(pod), kind, reason, text)

    async def _bind_by_extender(self, effect: AskExtender) -> None:
        assert self._extenders is not None, "an extender binds, and there is no client for it"
        try:
            fields_of(effect.question.extender, await self._extenders.ask(effect.question))
        except ExtenderFailed:
            if not effect.otherwise:
                raise
            await self.bind(effect.otherwise)

    async def _write(self, effect: WriteObject, versions: _Versions) -> None:
        """Write an object; ``versions`` contains the versions of objects written just before."""
        obj, resource = effect.obj, self._client.resource(effect.resource)
        key = (effect.kind, key_of(obj))
        if key in versions:
            obj = replaced(obj, str(versions[key]), "metadata", "resourceVersion")
        if effect.subresource and len(field(obj, "status", "reservedFor") or ()) > 1:
            written = await retry_on_conflict(lambda: self._join_claim(obj))
        elif revision_of(obj):
            written = await resource.update(obj, subresource=effect.subresource)
        else:
            written = await resource.create(obj)
        versions[key] = revision_of(written)

    async def _join_claim(self, claim: Object) -> Object:
        """Add the newest user to a shared claim, whose allocation only the first user writes."""
        claims, user = self._client.resource("resourceclaims"), claim["status"]["reservedFor"][-1]
        latest = await claims.get(name_of(claim), claim["metadata"]["namespace"])
        if field(latest, "status", "allocation") != claim["status"]["allocation"]:
            raise Conflict("resourceclaims", name_of(claim), "it lacks the expected devices")
        if is_reserved_for(latest, user):
            return latest
        return await claims.update(reserved(latest, user), subresource="status")

    async def _await_volumes(self, effect: AwaitVolumes, versions: _Versions) -> None:
        """Wait until the controllers have bound all claims.

        Source: kubernetes pkg/scheduler/framework/plugins/volumebinding/binder.go
        (``checkBindings``), which looks once a second.
        """
        until_ns, pause = current_time_ns() + effect.timeout_ns, 0.05
        left = list(effect.claims)
        while left := [name for name in left if not self._is_claim_bound(effect, name, versions)]:
            self._check_static_volumes(versions)
            if current_time_ns() >= until_ns:
                names = ", ".join(left)
                raise VolumesNotBound(f"binding volumes: timed out waiting for the claims {names}")
            await sleep(pause)
            pause = min(2 * pause, _PAUSE_SECONDS)

    def _check_static_volumes(self, versions: _Versions) -> None:
        """Raise `VolumesNotBound` if a volume that was given to a claim is gone or free again."""
        for (kind, name), written in versions.items():
            if kind != "PersistentVolume":
                continue
            if (volume := self._storage[kind].get(name)) is None:
                raise VolumesNotBound(f'failed to check binding: pv "{name}" is gone')
            if written <= revision_of(volume) and not field(volume, "spec", "claimRef", "uid"):
                raise VolumesNotBound(f'ClaimRef got reset for pv "{name}"')

    async def _await_devices(self, effect: AwaitDevices) -> None:
        """Wait for the binding conditions of all claims; release the devices of one that fails.

        The claims are read from an apiserver, since the informer may not have their allocation yet.
        """
        pod, claims = effect.pod, self._client.resource("resourceclaims")
        until_ns = current_time_ns() + effect.timeout_ns
        while True:
            latest = [await claims.get(name, pod.namespace) for name in effect.claims]
            states = [binding_state(claim) for claim in latest]
            if not all(field(claim, "status", "allocation") for claim in latest):
                raise NotReady("a claim has lost its devices")
            if all(state == "ready" for state in states):
                return
            if self._known.get(pod.name, pod.namespace) is None:
                raise NotReady(f"pod does not exist any more: {pod.namespace}/{pod.name}")
            if "failed" in states or current_time_ns() >= until_ns:
                break
            await sleep(_DEVICE_POLL_SECONDS)
        cause = "failed" if "failed" in states else "waiting"
        for claim, state in zip(latest, states, strict=True):
            users = field(claim, "status", "reservedFor", default=())
            others = [user for user in users if user.get("uid") != pod.uid]
            if state == cause:
                shared = replaced(claim, others, "status", "reservedFor")
                await claims.update(shared if others else deallocated(claim), subresource="status")
        raise NotReady("device binding failed" if cause == "failed" else "device binding timeout")

    def _is_claim_bound(self, effect: AwaitVolumes, name: str, versions: _Versions) -> bool:
        pod = effect.pod
        if self._known.get(pod.name, pod.namespace) is None:
            raise VolumesNotBound(f"pod does not exist any more: {pod.namespace}/{pod.name}")
        if self._nodes is None or (node := self._nodes.get(effect.node)) is None:
            raise VolumesNotBound(f'failed to get node "{effect.node}"')
        claims = self._storage.get("PersistentVolumeClaim")
        claim = None if claims is None else claims.get(name, pod.namespace)
        if claim is None:
            raise VolumesNotBound(f"the claim {pod.namespace}/{name} is gone")
        # A provisioner asks for another node by removing the annotation that was written here.
        written = versions.get(("PersistentVolumeClaim", key_of(claim)), 0)
        selected = annotations_of(claim).get(SELECTED_NODE)
        if 0 < written <= revision_of(claim) and selected != effect.node:
            raise VolumesNotBound(f'provisioning failed for PVC "{name}"')
        bound_to = claim["spec"].get("volumeName") or ""
        if (volume := self._storage["PersistentVolume"].get(bound_to)) is None:
            return False
        if (affinity := affinity_of(volume)) and not affinity.matches(labels_of(node), effect.node):
            text = f'pv "{bound_to}" node affinity doesn\'t match node "{effect.node}"'
            raise VolumesNotBound(text)
        return is_fully_bound(claim)

    async def _bind(self, effect: BindPod) -> None:
        """Bind a pod; if the response is lost, check whether it is bound.

        As long as the outcome is unknown the pod must count on its node: if it were removed there
        and bound after all, another pod might have got the same resources. So the binding is
        retried until an apiserver reports the outcome, however late the first request may arrive.
        Upstream forgets the pod when one request fails, and relies on the kubelet to reject pods
        that do not fit.
        """
        unknown, retries = False, iter(self._retry_seconds)
        for number in count(1):
            try:
                await self._pods.bind(_pod_reference(effect.pod), effect.node)
            except WriteOutcomeUnknown:
                unknown = True
            except Conflict:
                bound = await self._is_bound(effect) if unknown else False
                if bound is False:
                    raise
                if bound:
                    sometimes(_FOUND_OUT)
                    return
            except NotFound, ShutDown:
                raise  # not for NotLeading: after a pause, the term may go on
            except (ApiError, ClientError) as problem:
                if not unknown:
                    # Upstream also retries 503 and refused connections, as our client does itself.
                    is_internal = isinstance(problem, ApiError) and problem.code == _INTERNAL_ERROR
                    if not is_internal or (pause := next(retries, None)) is None:
                        raise
                    await sleep(pause)
                    continue
            else:
                return
            if number >= _TRIES_AT_ONCE:
                await sleep(_PAUSE_SECONDS)

    async def _is_bound(self, effect: BindPod) -> bool | None:
        """Return whether the pod is on the chosen node; None if no apiserver answers."""
        pod = effect.pod
        try:
            stored = await self._pods.get(pod.name, pod.namespace)
        except NotFound:
            return False
        except ApiError, ClientError:
            return None
        known: tuple[str, str] = (stored["metadata"]["uid"], stored["spec"].get("nodeName") or "")
        return known == (pod.uid, effect.node)

    async def _patch(self, effect: PatchPodStatus) -> None:
        """Write the result of an attempt to the pod's status, if it has changed."""
        pod = effect.pod
        known = self._known.get(pod.name, pod.namespace)
        if known is None or known["metadata"].get("uid") != pod.uid:
            return
        status: Object = {}
        if effect.reason:
            condition = _condition(known, "PodScheduled", "False", effect.reason, effect.message)
            if _condition_differs(get_condition(known, "PodScheduled"), condition):
                status["conditions"] = [condition]
        nominated = effect.nominated_node
        before = (known.get("status") or {}).get("nominatedNodeName") or ""
        if nominated is not None and nominated != before:
            status["nominatedNodeName"] = nominated or None
        if effect.extended_claim is not None:
            status["extendedResourceClaimStatus"] = effect.extended_claim
        if status:
            patch = {"metadata": {"uid": pod.uid}, "status": status}
            await self._pods.patch(pod.name, patch, pod.namespace, subresource="status")

    async def _evict(self, effect: EvictPod) -> bool:
        """Set the victim's condition and delete it; return False if it is gone or going anyway."""
        pod = effect.pod
        known = self._known.get(pod.name, pod.namespace) or {}
        if self._skips_terminating and field(known, "metadata", "deletionTimestamp"):
            return False
        reason = "PreemptionByScheduler"
        condition = _condition(known, "DisruptionTarget", "True", reason, effect.message)
        patch = {"metadata": {"uid": pod.uid}, "status": {"conditions": [condition]}}
        try:
            if _condition_differs(get_condition(known, "DisruptionTarget"), condition):
                await self._pods.patch(pod.name, patch, pod.namespace, subresource="status")
            options = {"preconditions": {"uid": pod.uid}}
            await self._pods.delete(pod.name, pod.namespace, options=options)
        except NotFound:
            return False
        return True


def _pod_reference(pod: PodName) -> Object:
    metadata = {"name": pod.name, "namespace": pod.namespace, "uid": pod.uid}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata}


def _condition(pod: Object, kind: str, status: str, reason: str, text: str) -> Object:
    """Return a condition of a pod, which began when its status last changed.

    Source: kubernetes pkg/api/v1/pod/util.go (``UpdatePodCondition``,
    ``CalculatePodConditionObservedGeneration``).
    """
    before, generation = get_condition(pod, kind) or {}, field(pod, "metadata", "generation")
    since = before.get("lastTransitionTime") if before.get("status") == status else None
    return {
        "type": kind,
        "status": status,
        "reason": reason,
        "message": text,
        "lastProbeTime": None,
        "lastTransitionTime": since or format_time(current_host().clock.wall_ns()),
        **({"observedGeneration": generation} if generation else {}),
    }


def _condition_differs(known: Mapping[str, object] | None, condition: Mapping[str, object]) -> bool:
    return known is None or any(
        known.get(name) != condition[name] for name in ("status", "reason", "message")
    )


class Turns:
    """Serialises work by key: turns of one key follow each other, others are concurrent.

    A pod that fits nowhere may fit a moment later: were the two written side by side, the word that
    it cannot be scheduled could come after its binding, and stay.

    Source: kubernetes pkg/scheduler/backend/api_dispatcher, which keeps calls for one object in
    order.
    """

    def __init__(self) -> None:
        self._last: dict[str, Event] = {}

    def __len__(self) -> int:
        """Return the number of keys with a turn."""
        return len(self._last)

    def take(self, key: str) -> "Turn":
        """Return the next turn for a key, which the caller must use."""
        before, mine = self._last.get(key), Event()
        self._last[key] = mine
        return Turn(self, key, before, mine)

    def end(self, key: str, mine: Event) -> None:
        """End a turn; see `Turn`."""
        mine.set()
        if self._last.get(key) is mine:
            del self._last[key]


class Turn:
    """One turn of a key, for ``async with``, which waits for all earlier turns."""

    def __init__(self, turns: Turns, key: str, before: Event | None, mine: Event) -> None:
        self._turns = turns
        self._key = key
        self._before = before
        self._mine = mine

    async def __aenter__(self) -> Self:
        try:
            if self._before is not None:
                await self._before.wait()
        except BaseException:
            self._turns.end(self._key, self._mine)
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        self._turns.end(self._key, self._mine)
