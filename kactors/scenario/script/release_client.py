"""Writes, deletes and awaits the objects of a release, for the models of Helm and Argo CD."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final, Literal

import attrs

from kactors.api.errors import AlreadyExists, ApiError, Invalid, NotFound, UnknownKind
from kactors.api.meta import generation_of, is_true, name_of, namespace_of, revision_of
from kactors.api.objects import Object, core_object, field
from kactors.api.registry import REGISTRY
from kactors.client.errors import Unavailable
from kactors.client.rest import Client
from kactors.client.watch import DELETED
from kactors.cluster.manifests import ensure_exists, located, patch_three_way
from kactors.interpreter import classes
from kactors.runtime import move_on_after, sleep
from kactors.scenario.manifest_files import keys_of, texts_in
from kactors.scenario.script.hooks import (
    has_sync_option,
    is_forced,
    is_kept,
    is_never_updated,
    is_synced,
    phases_of,
)

#: The kinds that are not ready as soon as they exist.
AWAITED: Final = (
    "PersistentVolumeClaim",
    "DaemonSet",
    "Pod",
    "ReplicaSet",
    "Deployment",
    "StatefulSet",
    "Job",
)
NAMED_BY_PODS: Final = (
    "ServiceAccount",
    "Secret",
    "ConfigMap",
    "PersistentVolumeClaim",
    "PriorityClass",
    "RuntimeClass",
)
_POLL_S: Final = 1.0


@classes.frozen
class Failure:
    """The reason for which Helm or Argo CD gives up at an object.

    Attributes:
        phase: the kind of hook, such as ``pre-install``, or else ``install``, ``upgrade`` or
            ``rollback``.
        fields: the fields that the API server refuses to change.
        old: the object in the installed release, if it is refused as a change.
        missing: the objects of the release whose names a failed hook has, and that did not exist.
        missing_keys: likewise the keys that a Secret or ConfigMap did not have yet, each with it.
        is_pod_refused: whether the API server has refused the pod of a failed hook.
    """

    reason: Literal["refused", "immutable", "exists", "hook", "not-ready"]
    phase: str
    obj: Object = attrs.field(repr=False)
    text: str
    fields: tuple[str, ...] = ()
    old: Object | None = attrs.field(default=None, repr=False)
    missing: tuple[Object, ...] = attrs.field(default=(), repr=False)
    missing_keys: tuple[tuple[str, Object], ...] = attrs.field(default=(), repr=False)
    is_pod_refused: bool = False


def key_of(obj: Object) -> tuple[str, str, str]:
    """Return the kind with its group, the namespace and the name of an object."""
    resource = REGISTRY.find_kind(version := obj.get("apiVersion", ""), obj["kind"])
    namespace = "" if resource and not resource.namespaced else namespace_of(obj) or "default"
    group = version.rpartition("/")[0]
    # Built-in kinds have moved between groups, as Ingress has, and remain the same objects.
    is_foreign = "." in group and not group.endswith(".k8s.io")
    kind = f"{obj['kind']}.{group}" if is_foreign else obj["kind"]
    return kind, namespace, name_of(obj)


@classes.define
class ReleaseClient:
    """A client that collects its failures instead of raising them.

    Attributes:
        manifests: the objects of the release, with its hooks.
        previous: those of the installed release, by their keys.
        action: ``install``, ``upgrade`` or ``rollback``.
        server_side, timeout_s, keep_going: as in `HelmUpgrade`.
    """

    client: Client
    manifests: Sequence[Object]
    previous: dict[tuple[str, str, str], Object]
    action: str
    server_side: bool
    timeout_s: float
    keep_going: bool
    failures: list[Failure] = attrs.field(factory=list)
    _created: dict[tuple[str, str, str], Object] = attrs.field(factory=dict, init=False)

    async def prepare(self) -> None:
        """Create the Namespaces and the CRDs, which any other object may need."""
        for name in dict.fromkeys(filter(None, map(namespace_of, self.manifests))):
            await ensure_exists(self.client, core_object("Namespace", name))
        for obj in self.manifests:
            if obj["kind"] == "CustomResourceDefinition" and not phases_of(obj):
                await self.write(obj, self.action)

    def dropped(self) -> list[Object]:
        """Return the ordinary objects of the installed release that are none in the new one."""
        keys = {key_of(obj) for obj in self.manifests if not phases_of(obj)}
        return [obj for key, obj in self.previous.items() if key not in keys and not phases_of(obj)]

    async def prune(self, obj: Object) -> None:
        """Delete an object that has left the release, unless an annotation keeps it."""
        # The stored object counts, which a hook of the same name may have replaced.
        if not is_kept(await self.stored(obj) or obj):
            await self.delete(obj)

    async def fail(self, failure: Failure) -> None:
        """Record a failure, with the objects and keys that its object names in vain."""
        names, missing = set(texts_in(failure.obj.get("spec"))), []
        keys: list[tuple[str, Object]] = []
        for obj in self.manifests:
            if obj["kind"] in NAMED_BY_PODS and name_of(obj) in names:
                if (stored := await self.stored(obj)) is None:
                    missing.append(obj)
                else:
                    keys += [(k, obj) for k in keys_of(obj) if k in names - {*keys_of(stored)}]
        self.failures.append(attrs.evolve(failure, missing=(*missing,), missing_keys=(*keys,)))

    async def write(self, obj: Object, phase: str, *, create: bool = False) -> bool:
        """Create or change an object; return whether the API server has accepted that.

        Args:
            create: whether an existing object is an error, unless it is applied on the server.
        """
        current = await self.stored(obj)
        if current and is_never_updated(obj):
            return True
        old = None if create else self.previous.get(key_of(obj))
        try:
            await self._send(obj, old, None if create else current)
        except UnknownKind as problem:
            failure = Failure("refused", phase, obj, str(problem))
        except AlreadyExists as problem:
            failure = Failure("exists", phase, obj, str(problem))
        except ApiError as problem:
            if problem.code in {429, 503, 504} or (problem.code == 409 and not self.server_side):
                raise  # the administrator tries again
            # Each version is valid by itself, so only the change can be invalid.
            is_change = isinstance(problem, Invalid) and None not in (old, current)
            if is_change and is_forced(obj) and await self.remove(obj):
                return await self.write(obj, phase, create=True)
            fields = tuple(cause.field for cause in problem.details.causes) if is_change else ()
            reason: Literal["immutable", "refused"] = "immutable" if fields else "refused"
            failure = Failure(reason, phase, obj, str(problem), fields, old)
        else:
            return True
        if phases_of(obj) or is_synced(obj):
            await self.fail(failure)
        else:
            self.failures.append(failure)
        return False

    async def _send(self, obj: Object, old: Object | None, current: Object | None) -> None:
        objects, wanted = await located(self.client, obj)
        if self.server_side:
            self._created[key_of(obj)] = await objects.apply(wanted, field_manager="helm")
        elif current is None:
            self._created[key_of(obj)] = await objects.create(wanted, field_manager="helm")
        elif has_sync_option(obj, "Replace=true"):
            version = {"resourceVersion": current["metadata"]["resourceVersion"]}
            wanted = wanted | {"metadata": wanted["metadata"] | version}
            await objects.update(wanted, field_manager="helm")
        else:
            original = (await located(self.client, old))[1] if old else {}
            await patch_three_way(objects, original, wanted, current, "helm", field_validation="")

    async def stored(self, obj: Object) -> Object | None:
        """Return an object as the cluster has it; None if it does not exist."""
        try:
            objects, wanted = await located(self.client, obj)
            return await objects.get(name_of(wanted), namespace_of(wanted))
        except NotFound, UnknownKind:
            return None

    async def has_failed(self, obj: Object) -> bool:
        """Return whether a Job or a pod has failed, even if it has been deleted since."""
        stored, created = await self.stored(obj), self._created.get(key_of(obj))
        if stored or not created:
            return _is_failed(stored or {})
        objects, _ = await located(self.client, obj)
        async with objects.watch(
            namespace_of(created),
            revision=revision_of(created),
            timeout_seconds=1,
            field_selector=f"metadata.name={name_of(obj)}",
        ) as events:
            async for event in events:
                if event.type == DELETED:
                    return _is_failed(event.object)
        return False

    async def delete(self, obj: Object) -> bool:
        """Delete an object, but never a CRD; return whether it existed."""
        if obj["kind"] != "CustomResourceDefinition":
            with suppress(NotFound, UnknownKind):
                objects, wanted = await located(self.client, obj)
                options = {"propagationPolicy": "Background"}
                await objects.delete(name_of(wanted), namespace_of(wanted), options=options)
                return True
        return False

    async def remove(self, obj: Object) -> bool:
        """Delete an object, and wait for that; return whether it has gone in time."""
        return not (await self.delete(obj) and await self.late([obj], lambda stored: not stored))

    async def late(
        self, objects: Sequence[Object], is_done: Callable[[Object | None], bool]
    ) -> list[Object]:
        """Wait for objects; return those that are not done in time."""
        waiting = list(reversed(objects))
        with move_on_after(self.timeout_s):
            while waiting:
                with suppress(ApiError, Unavailable):  # the tools' watches outlast an outage
                    if is_done(await self.stored(waiting[-1])):
                        waiting.pop()
                        continue
                await sleep(_POLL_S)
        return [obj for obj in reversed(waiting) if not is_done(await self.stored(obj))]


def _is_failed(obj: Object) -> bool:
    return is_true(obj, "Failed") or field(obj, "status", "phase") == "Failed"


def has_ended(obj: Object | None) -> bool:
    """Return whether a Job or a pod has succeeded or failed."""
    if obj is None:  # its time to live is over
        return True
    is_done = is_true(obj, "Complete") or field(obj, "status", "phase") == "Succeeded"
    return is_done or _is_failed(obj)


def is_ready(obj: Object | None) -> bool:
    """Return whether a PVC is bound, or a workload's pods are ready and as new as they will get."""
    if obj is None or "template" not in obj["spec"]:
        is_bound = field(obj or {}, "status", "phase") == "Bound"
        return has_ended(obj) or is_true(obj or {}, "Ready") or is_bound
    spec, status = obj["spec"], obj.get("status") or {}
    if status.get("observedGeneration", 0) < generation_of(obj):
        return False
    if spec.get("paused") or field(spec, "updateStrategy", "type") == "OnDelete":
        return True
    wanted = status.get("desiredNumberScheduled", spec.get("replicas", 1))
    ready = status.get("numberReady", status.get("readyReplicas", 0))
    updated = status.get("updatedNumberScheduled", status.get("updatedReplicas", 0))
    partition = field(spec, "updateStrategy", "rollingUpdate", "partition", default=0)
    is_new = updated >= wanted - partition or not {"strategy", "updateStrategy"} & spec.keys()
    return bool(is_new and ready >= wanted and status.get("replicas", 0) <= wanted)
