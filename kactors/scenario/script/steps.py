"""Steps of an administrator during a scenario.

To define a step, write a frozen attrs class below `Step` with one coroutine method. If its response
is lost, a step is executed again, which must be harmless.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import attrs

from kactors.api.errors import Conflict, NotFound, TooManyRequests, UnknownKind
from kactors.api.meta import (
    annotations_of,
    is_being_deleted,
    is_controlled_by,
    name_of,
    namespace_of,
    owner_of_controller,
    uid_of,
)
from kactors.api.objects import Object, field, without
from kactors.client.errors import OutcomeUnknown, Unavailable
from kactors.client.resource_client import ResourceClient
from kactors.client.resources import MERGE_PATCH, STRATEGIC_MERGE_PATCH
from kactors.client.rest import Client
from kactors.cluster.manifests import custom_resource, kubectl_apply
from kactors.faults.checks import as_call
from kactors.runtime import sleep
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.workload import behaviour_annotations

_KUBECTL: Final = "kubectl"
_REVISION: Final = "deployment.kubernetes.io/revision"
#: As kubectl's: seconds between two tries to evict a pod that a budget protects, ...
_EVICT_AGAIN_S: Final = 5.0
#: ... and between two looks whether an evicted one is gone.
_LOOK_AGAIN_S: Final = 1.0


@attrs.frozen(repr=False, kw_only=True)
class ScriptStep:
    """The time and the patience of a step; `Step` and `EtcdStep` define its action.

    Attributes:
        at_s: when it is begun, in seconds of scenario time.
        patience_s: the time for retries if there is no response.
        may_fail: whether the step may fail; otherwise a failure is a violation.
    """

    at_s: float = attrs.field()
    patience_s: float = 120.0
    may_fail: bool = False

    @at_s.validator
    def _check_start(self, attribute: object, value: float) -> None:
        del attribute
        if value < 0:
            raise InvalidScenario(f"a step begins at {value:g} s: scenario time begins at 0")

    def __repr__(self) -> str:
        return as_call(self)

    @property
    def summary(self) -> str:
        """A short description for reports."""
        targets = (getattr(self, name, "") for name in ("name", "node", "host"))
        return f"{type(self).__name__} {next(filter(None, targets), '')}".strip()


@attrs.frozen(repr=False, kw_only=True)
class Step(ScriptStep, ABC):
    """A step that uses the Kubernetes API."""

    @abstractmethod
    async def perform(self, client: Client) -> None:
        """Execute the step. Raises the client's errors."""


def _object_tuple(objects: Object | Iterable[Object]) -> tuple[Object, ...]:
    return (objects,) if isinstance(objects, dict) else tuple(objects)


@attrs.frozen(repr=False)
class Apply(Step):
    """``kubectl apply``: create or update objects; fields that were applied before are removed.

    Attributes:
        manifests: the objects.
        server_side: whether to use ``--server-side``, which fails on fields of other managers.
    """

    manifests: tuple[Object, ...] = attrs.field(converter=_object_tuple)
    server_side: bool = attrs.field(default=False, kw_only=True)

    @property
    def summary(self) -> str:
        """The kinds and names of the objects."""
        names = [f"{manifest.get('kind')} {name_of(manifest)}" for manifest in self.manifests]
        return f"Apply {', '.join(names[:3])}" + (
            f" and {len(names) - 3} more" if names[3:] else ""
        )

    async def perform(self, client: Client) -> None:
        """Apply the objects in order."""
        for manifest in self.manifests:
            await kubectl_apply(client, manifest, server_side=self.server_side)


@attrs.frozen(repr=False)
class _OfObject(Step):
    """A step that changes one object.

    Attributes:
        name: the name of the object.
        kind: plural name of its kind; that of a custom one with its group, as in
            ``crontabs.stable.example.com``.
        namespace: the namespace of the object.
    """

    name: str
    kind: str = attrs.field(default="deployments", kw_only=True)
    namespace: str = attrs.field(default="default", kw_only=True)

    async def _client_and_namespace(self, client: Client) -> tuple[ResourceClient, str]:
        """Return the client of the object's kind, and the object's namespace, if it has one."""
        try:
            return client.resource(self.kind), self.namespace
        except UnknownKind as problem:
            custom = await custom_resource(client, self.kind)
            if custom is None:
                raise problem from None
            return client.resource(custom[0]), self.namespace if custom[1] else ""


@attrs.frozen(repr=False)
class Delete(_OfObject):
    """``kubectl delete``.

    Attributes:
        propagation: the propagation policy; by default ``Background``, for Jobs too.
    """

    propagation: str = attrs.field(default="", kw_only=True)

    async def perform(self, client: Client) -> None:
        """Delete the object; no error if it does not exist."""
        options = {"propagationPolicy": self.propagation or "Background"}
        objects, namespace = await self._client_and_namespace(client)
        try:
            await objects.delete(self.name, namespace, options=options)
        except NotFound:
            return


@attrs.frozen(repr=False)
class Patch(_OfObject):
    """``kubectl patch``.

    Attributes:
        patch: the changes; a list of operations if it is a JSON patch.
        content_type: the type of the patch; by default a strategic merge patch.
        subresource: the changed subresource, such as ``status``; empty for the object itself.
    """

    patch: Object | Sequence[Object] = attrs.field(kw_only=True)
    content_type: str = attrs.field(default=STRATEGIC_MERGE_PATCH, kw_only=True)
    subresource: str = attrs.field(default="", kw_only=True)

    async def perform(self, client: Client) -> None:
        """Patch the object."""
        objects, namespace = await self._client_and_namespace(client)
        await objects.patch(
            self.name,
            self.patch,
            namespace,
            content_type=self.content_type,
            subresource=self.subresource,
            field_manager="kubectl-patch",
        )


@attrs.frozen(repr=False)
class Scale(_OfObject):
    """``kubectl scale``.

    Attributes:
        replicas: the new number of replicas.
    """

    replicas: int = attrs.field(kw_only=True)

    @property
    def summary(self) -> str:
        """The workload and its new number of replicas."""
        return f"Scale {self.name} to {self.replicas}"

    async def perform(self, client: Client) -> None:
        """Patch the subresource ``scale``."""
        objects, namespace = await self._client_and_namespace(client)
        await objects.patch(
            self.name,
            {"spec": {"replicas": self.replicas}},
            namespace,
            content_type=MERGE_PATCH,
            subresource="scale",
            field_manager=_KUBECTL,
        )


@attrs.frozen(repr=False)
class SetImage(_OfObject):
    """``kubectl set image``: begins a rollout.

    Attributes:
        image: the new image of the pods' first container.
        behaviour: the behaviour of the new version, such as ``{"ready-seconds": "never"}``;
            unchanged by default.
    """

    image: str = attrs.field(kw_only=True)
    behaviour: Mapping[str, object] = attrs.field(factory=dict, kw_only=True)

    async def perform(self, client: Client) -> None:
        """Change the image in the pod template."""
        objects = client.resource(self.kind)
        workload = await objects.get(self.name, self.namespace)
        container = field(workload, "spec", "template", "spec", "containers")[0]
        change = {"containers": [{"name": container["name"], "image": self.image}]}
        template: Object = {"spec": change}
        if self.behaviour:
            template["metadata"] = {"annotations": behaviour_annotations(self.behaviour)}
        patch = {"spec": {"template": template}}
        await objects.patch(self.name, patch, self.namespace, field_manager="kubectl-set")


@attrs.frozen(repr=False)
class RollBack(Step):
    """``kubectl rollout undo`` of a Deployment: back to the template before the latest."""

    name: str
    namespace: str = attrs.field(default="default", kw_only=True)

    async def perform(self, client: Client) -> None:
        """Restore the template of the previous ReplicaSet."""
        deployments = client.resource("deployments")
        deployment = await deployments.get(self.name, self.namespace)
        listed = await client.resource("replicasets").list(self.namespace)
        owned = [
            replica_set for replica_set in listed.items if is_controlled_by(replica_set, deployment)
        ]
        owned.sort(key=lambda replica_set: int(annotations_of(replica_set).get(_REVISION, "0")))
        if len(owned) < 2:
            raise NotFound("controllerrevisions", self.name, group="apps")
        template = without(owned[-2]["spec"]["template"], "metadata", "labels", "pod-template-hash")
        # From here on only this template is wanted: undoing twice would undo nothing.
        while True:
            try:
                now = await deployments.get(self.name, self.namespace)
                if field(now, "spec", "template") == template:
                    return
                undone = {**now, "spec": {**now["spec"], "template": template}}
                await deployments.update(undone, field_manager=_KUBECTL)
            except (Conflict, OutcomeUnknown, Unavailable):
                await sleep(_LOOK_AGAIN_S)


async def _set_unschedulable(client: Client, node: str, *, unschedulable: bool) -> None:
    patch = {"spec": {"unschedulable": unschedulable or None}}
    await client.resource("nodes").patch(node, patch, field_manager=_KUBECTL)


@attrs.frozen(repr=False)
class Cordon(Step):
    """``kubectl cordon``: no further pods on a node."""

    node: str

    async def perform(self, client: Client) -> None:
        """Mark the node as unschedulable."""
        await _set_unschedulable(client, self.node, unschedulable=True)


@attrs.frozen(repr=False)
class Uncordon(Step):
    """``kubectl uncordon``: pods may come again."""

    node: str

    async def perform(self, client: Client) -> None:
        """Mark the node as schedulable."""
        await _set_unschedulable(client, self.node, unschedulable=False)


@attrs.frozen(repr=False)
class Drain(Step):
    """``kubectl drain --ignore-daemonsets``: cordon a node, evict its pods, wait until they go."""

    node: str

    async def perform(self, client: Client) -> None:
        """Cordon the node, and evict all pods except for static ones and those of DaemonSets."""
        await _set_unschedulable(client, self.node, unschedulable=True)
        pods = client.resource("pods")
        while True:
            listed = await pods.list(field_selector=f"spec.nodeName={self.node}")
            left = [pod for pod in listed.items if not _stays_on_node(pod)]
            if not left:
                return
            refused = False
            for pod in left:
                if not is_being_deleted(pod):
                    refused |= not await self._evict(client, pod)
            await sleep(_EVICT_AGAIN_S if refused else _LOOK_AGAIN_S)

    async def _evict(self, client: Client, pod: Object) -> bool:
        """Evict a pod; return whether it is being deleted."""
        options = {"preconditions": {"uid": uid_of(pod)}}
        try:
            await client.resource("pods").evict(name_of(pod), namespace_of(pod), options=options)
        except (NotFound, Conflict):
            return True  # another is there by now, if any: the next look will show it
        except TooManyRequests:
            return False
        return True


def _stays_on_node(pod: Object) -> bool:
    owner = owner_of_controller(pod)
    is_of_daemon_set = owner is not None and owner.get("kind") == "DaemonSet"
    return is_of_daemon_set or "kubernetes.io/config.mirror" in annotations_of(pod)
