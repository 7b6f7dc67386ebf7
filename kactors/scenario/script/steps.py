"""Steps of an administrator during a scenario.

To define a step, write a frozen attrs class below `Step` with one coroutine method. If its response
is lost, a step is executed again, which must be harmless.
"""

import copy
import shlex
from abc import ABC, abstractmethod
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final, Self

import attrs

from kactors.actors.errors import RequestError
from kactors.api.errors import Conflict, NotFound, TooManyRequests, UnknownKind
from kactors.api.kubelet_requests import Execute
from kactors.api.meta import (
    annotations_of,
    is_being_deleted,
    is_controlled_by,
    is_true,
    name_of,
    namespace_of,
    owner_of_controller,
    uid_of,
)
from kactors.api.objects import Object, field, without
from kactors.api.redaction import Redactor, redacted
from kactors.client.errors import Unavailable, WriteOutcomeUnknown
from kactors.client.resources import MERGE_PATCH, STRATEGIC_MERGE_PATCH
from kactors.cluster.addresses import KUBELET
from kactors.cluster.pod_query import PodQuery, workload_of
from kactors.faults.checks import as_call, name_tuple
from kactors.faults.fault import SYMBOL
from kactors.interpreter import classes
from kactors.runtime import current_time_ns, sleep
from kactors.scenario.errors import InvalidScenario, StepFailed
from kactors.scenario.workload import behaviour_annotations
from kactors.transport.envelope import Address
lazy from kactors.api.registry import REGISTRY
lazy from kactors.client.resource_client import ResourceClient
lazy from kactors.client.rest import Client
lazy from kactors.cluster.manifests import custom_resource, kubectl_apply
lazy from kactors.scenario.runner.view import View

_KUBECTL: Final = "kubectl"
_REVISION: Final = "deployment.kubernetes.io/revision"
#: As kubectl's: seconds between two tries to evict a pod that a budget protects, ...
_EVICT_AGAIN_S: Final = 5.0
#: ... and between two looks whether an evicted one is gone.
_LOOK_AGAIN_S: Final = 1.0
_DEFAULT_CONTAINER: Final = "kubectl.kubernetes.io/default-container"
#: The end of a command's output that is kept, in bytes, and the part that a failure shows.
_OUTPUT_MAX: Final = 1 << 16
_OUTPUT_SHOWN: Final = 300


@classes.frozen(repr=False, kw_only=True)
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
            raise InvalidScenario(
                f"a step begins at {value:g} s: scenario time begins at 0, so give 0 or more"
            )

    def __repr__(self) -> str:
        return as_call(self)

    @property
    def summary(self) -> str:
        """A short description for reports."""
        targets = (getattr(self, name, "") for name in ("name", "node", "host"))
        return f"{type(self).__name__} {next(filter(None, targets), '')}".strip()

    @property
    def host_field(self) -> str:
        """The field that names the step's host, or several; empty if it has none."""
        return ""

    def named_hosts(self) -> tuple[str, ...]:
        """Return the hosts, zones and roles that the step names."""
        return name_tuple(getattr(self, self.host_field, ()))

    def named_roles(self) -> tuple[str, ...]:
        """Return the roles that the step names, such as ``@leader``."""
        return tuple(name for name in self.named_hosts() if name.startswith(SYMBOL))

    def is_not_found(self, problem: str) -> bool:
        """Return whether the step's last error says that its role or query has selected nothing."""
        queries = [self.name] if isinstance(self, Exec) and "/" in self.name else []
        return any(
            problem.endswith(f'"{one}" not found') for one in (*self.named_roles(), *queries)
        )

    def with_hosts(self, resolve: Callable[[str], str]) -> Self:
        """Return the step with each of its hosts replaced by ``resolve(name)``."""
        hosts = tuple(map(resolve, self.named_hosts()))
        if hosts == self.named_hosts():
            return self
        changes: Any = {self.host_field: hosts if self.host_field == "nodes" else hosts[0]}
        return attrs.evolve(self, **changes)

    def unmatched(self, view: View) -> str:
        """Describe the targets of the step that never existed in the run; empty if all did."""
        del view
        return ""


@classes.frozen(repr=False, kw_only=True)
class Step(ScriptStep, ABC):
    """A step that uses the Kubernetes API."""

    @abstractmethod
    async def perform(self, client: Client) -> str | None:
        """Execute the step, and return its output if it has any. Raises the client's errors."""


def object_tuple(objects: Object | Iterable[Object]) -> tuple[Object, ...]:
    """Return one object or several as a tuple."""
    return (objects,) if isinstance(objects, dict) else tuple(objects)


@classes.frozen(repr=False)
class Apply(Step):
    """``kubectl apply``: create or update objects; fields that were applied before are removed.

    The objects are applied in order, and the step does not wait for their pods. Without a response
    it is retried. After ``patience_s`` it is cancelled, which is a violation, and the objects that
    were applied until then stay. If the apiservers refuse an object as invalid, `Scenario.run`
    raises `InvalidScenario`. With ``may_fail``, the run goes on in both cases.

    Attributes:
        manifests: the objects.
        server_side: whether to use ``--server-side``, which fails on fields of other managers.

    Raises:
        InvalidScenario: ``at_s`` is negative.

    Example:
        >>> from kactors.scenario import Apply, deployment, service
        >>> Apply([deployment("web", 3), service("web")], at_s=5).summary
        'Apply Deployment web, Service web'
    """

    manifests: tuple[Object, ...] = attrs.field(converter=object_tuple)
    server_side: bool = attrs.field(default=False, kw_only=True)

    @property
    def summary(self) -> str:
        """The kinds and names of the objects."""
        names = [f"{manifest.get('kind')} {name_of(manifest)}" for manifest in self.manifests]
        more = f" and {len(names) - 3} more" if names[3:] else ""
        return f"Apply {', '.join(names[:3])}{more}"

    @property
    def applied(self) -> tuple[Object, ...]:
        """The objects whose files explanations name after the summary."""
        return self.manifests

    async def perform(self, client: Client) -> None:
        """Apply the objects in order."""
        for manifest in self.manifests:
            await kubectl_apply(client, manifest, server_side=self.server_side)


@classes.frozen(repr=False)
class _OfObject(Step):
    """A step that changes one object.

    Attributes:
        name: the name of the object.
        kind: plural name of its kind; that of a custom one with its group, as in
            ``crontabs.stable.example.com``.
        namespace: the namespace of the object; ignored for cluster-scoped kinds.
    """

    name: str
    kind: str = attrs.field(default="deployments", kw_only=True)
    namespace: str = attrs.field(default="default", kw_only=True)

    def unmatched(self, view: View) -> str:
        """Describe an object that has never existed."""
        if self.named_roles():
            return ""
        plural = self.kind
        with suppress(UnknownKind):  # a custom kind
            plural = REGISTRY.by_name(self.kind).plural
        return view.known.never_existed(plural, self.namespace, self.name)

    @property
    def host_field(self) -> str:
        """The field ``name`` if the object is a node."""
        return "name" if self.kind in {"nodes", "node"} else ""

    async def _client_and_namespace(self, client: Client) -> tuple[ResourceClient, str]:
        """Return the client of the object's kind, and the object's namespace, if it has one."""
        try:
            is_namespaced = REGISTRY.by_name(self.kind).namespaced
            return client.resource(self.kind), self.namespace if is_namespaced else ""
        except UnknownKind as problem:
            custom = await custom_resource(client, self.kind)
            if custom is None:
                raise problem from None
            return client.resource(custom[0]), self.namespace if custom[1] else ""


@classes.frozen(repr=False)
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
        with suppress(NotFound):
            await objects.delete(self.name, namespace, options=options)


@classes.frozen(repr=False)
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


def step_text(step: ScriptStep, redactor: Redactor | None = None) -> str:
    """Return a step as reports show it; unlike its repr, that has no sensitive values.

    Args:
        redactor: learns the values in the step.
    """
    shown = copy.copy(step)
    path = "Secret" if isinstance(step, Patch) and "secret" in step.kind.lower() else ""
    for name, value in attrs.asdict(step, recurse=False).items():
        if isinstance(value, Mapping | list | tuple):
            object.__setattr__(shown, name, redacted(value, path))
            if redactor is not None:
                redactor.add(value, path)
    return repr(shown)


@classes.frozen(repr=False)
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


@classes.frozen(repr=False)
class SetImage(_OfObject):
    """``kubectl set image``: begins a rollout.

    The step ends when the workload is changed, and does not wait for the rollout: add a goal with
    `Ready` for the new image.

    Attributes:
        image: the new image of the pods' first container.
        behaviour: the behaviour of the new version, such as ``{"ready-seconds": "never"}``;
            unchanged by default.

    Raises:
        InvalidScenario: ``at_s`` is negative.

    Example:
        A rollout of a version whose pods never become ready:

        >>> from kactors.scenario import SetImage
        >>> step = SetImage("web", image="web:2", behaviour={"ready-seconds": "never"}, at_s=5)
    """

    image: str = attrs.field(kw_only=True)
    behaviour: Mapping[str, object] = attrs.field(factory=dict, kw_only=True)

    async def perform(self, client: Client) -> None:
        """Change the image in the pod template."""
        objects = client.resource(self.kind)
        workload = await objects.get(self.name, self.namespace)
        if not (path := REGISTRY.by_name(self.kind).strategy.pod_spec):
            raise StepFailed(f"{self.name} has no containers: give the kind of a workload")
        name = field(workload, *path, "containers")[0]["name"]
        patch: Object = {"spec": {"containers": [{"name": name, "image": self.image}]}}
        if self.behaviour:
            patch["metadata"] = {"annotations": behaviour_annotations(self.behaviour)}
        for key in reversed(path[:-1]):
            patch = {key: patch}
        await objects.patch(self.name, patch, self.namespace, field_manager="kubectl-set")


@classes.frozen(repr=False)
class RollBack(Step):
    """``kubectl rollout undo`` of a Deployment: return to the previous pod template."""

    name: str
    namespace: str = attrs.field(default="default", kw_only=True)

    def unmatched(self, view: View) -> str:
        """Describe a Deployment that has never existed."""
        return view.known.never_existed("deployments", self.namespace, self.name)

    async def perform(self, client: Client) -> None:
        """Restore the template of the previous ReplicaSet."""
        deployments = client.resource("deployments")
        deployment = await deployments.get(self.name, self.namespace)
        listed = await client.resource("replicasets").list(self.namespace)
        owned = [obj for obj in listed.items if is_controlled_by(obj, deployment)]
        owned.sort(key=lambda replica_set: int(annotations_of(replica_set).get(_REVISION, "0")))
        if len(owned) < 2:
            raise NotFound("previous revision of Deployment", self.name)
        template = without(owned[-2]["spec"]["template"], "metadata", "labels", "pod-template-hash")
        # From here on only this template is wanted: undoing twice would undo nothing.
        while True:
            try:
                now = await deployments.get(self.name, self.namespace)
                if field(now, "spec", "template") == template:
                    return
                undone = {**now, "spec": {**now["spec"], "template": template}}
                await deployments.update(undone, field_manager=_KUBECTL)
            except Conflict, WriteOutcomeUnknown, Unavailable:
                await sleep(_LOOK_AGAIN_S)


async def _set_unschedulable(client: Client, node: str, *, unschedulable: bool) -> None:
    patch = {"spec": {"unschedulable": unschedulable or None}}
    await client.resource("nodes").patch(node, patch, field_manager=_KUBECTL)


@classes.frozen(repr=False)
class _OfNode(Step):
    """A step for one node."""

    node: str
    host_field = "node"

    def unmatched(self, view: View) -> str:
        """Describe a node that has never existed."""
        return "" if self.named_roles() else view.known.never_existed("nodes", "", self.node)


@classes.frozen(repr=False)
class Cordon(_OfNode):
    """``kubectl cordon``: mark a node as unschedulable."""

    async def perform(self, client: Client) -> None:
        """Mark the node as unschedulable."""
        await _set_unschedulable(client, self.node, unschedulable=True)


@classes.frozen(repr=False)
class Uncordon(_OfNode):
    """``kubectl uncordon``: make a node schedulable again."""

    async def perform(self, client: Client) -> None:
        """Mark the node as schedulable."""
        await _set_unschedulable(client, self.node, unschedulable=False)


@classes.frozen(repr=False)
class Drain(_OfNode):
    """``kubectl drain --ignore-daemonsets``: cordon a node, evict its pods, and wait for them.

    An eviction that a PodDisruptionBudget forbids is retried. After ``patience_s`` the step is
    cancelled, which is a violation unless it has ``may_fail``. Even then, the node stays cordoned
    until an `Uncordon`.

    Raises:
        InvalidScenario: ``at_s`` is negative.

    Example:
        >>> from kactors.scenario import Drain, Uncordon
        >>> maintenance = [Drain("n1", at_s=5, patience_s=50), Uncordon("n1", at_s=60)]
    """

    async def perform(self, client: Client) -> None:
        """Cordon the node, and evict its pods except for static ones and those of DaemonSets.

        As with kubectl, only the pods of the first list count. One that tolerates the cordon and
        arrives later stays on the node.
        """
        await _set_unschedulable(client, self.node, unschedulable=True)
        await evict_pods(client, self.node)


async def evict_pods(client: Client, node: str, spared: Container[str] = ()) -> None:
    """Carry out the part of a `Drain` that follows the cordon; see `Administrator.spared`."""
    pods, on_node = client.resource("pods"), f"spec.nodeName={node}"
    listed = await pods.list(field_selector=on_node)
    uids = {uid_of(pod) for pod in listed.items if not _stays_on_node(pod)}
    while left := [p for p in listed.items if uid_of(p) in uids and uid_of(p) not in spared]:
        evicted = [await _evict(client, pod) for pod in left if not is_being_deleted(pod)]
        await sleep(_LOOK_AGAIN_S if all(evicted) else _EVICT_AGAIN_S)
        listed = await pods.list(field_selector=on_node)


async def _evict(client: Client, pod: Object) -> bool:
    """Evict a pod; return whether it is being deleted."""
    options = {"preconditions": {"uid": uid_of(pod)}}
    try:
        await client.resource("pods").evict(name_of(pod), namespace_of(pod), options=options)
    except NotFound, Conflict:
        return True  # it is gone, or has been replaced
    except TooManyRequests:
        return False
    return True


def _stays_on_node(pod: Object) -> bool:
    owner = owner_of_controller(pod)
    is_of_daemon_set = owner is not None and owner.get("kind") == "DaemonSet"
    return is_of_daemon_set or "kubernetes.io/config.mirror" in annotations_of(pod)


def _command_words(command: str | Iterable[str]) -> tuple[str, ...]:
    try:
        words = tuple(shlex.split(command) if isinstance(command, str) else map(str, command))
    except (TypeError, ValueError) as problem:
        raise InvalidScenario(f"{command!r} is not a command line: {problem}") from None
    if not words:
        raise InvalidScenario("the command is empty: give one, such as 'redis-cli flushall'")
    return words


@classes.frozen(repr=False)
class Exec(Step):
    """``kubectl exec``: run a command in a container; the step fails if its exit status is not 0.

    The step waits for a running pod. Once the command was sent it is not repeated, since that may
    not be harmless.

    Attributes:
        name: the name of a pod, or a workload or a query, of which a ready pod is taken.
        command: a command line, or its words. No shell reads it; use ``sh -c`` for one.
        container: the name of the container; by default the pod's first.
    """

    name: str
    command: tuple[str, ...] = attrs.field(converter=_command_words)
    container: str = attrs.field(default="", kw_only=True)
    namespace: str = attrs.field(default="default", kw_only=True)

    @property
    def summary(self) -> str:
        """The pod and the program."""
        return f"Exec {self.command[0]} in {self.name}"

    def unmatched(self, view: View) -> str:
        """Describe a name that no pod has had."""
        return "" if "/" in self.name else view.known.no_pod_named(self.namespace, self.name)

    async def perform(self, client: Client) -> str:
        """Run the command, and return the end of its output.

        Raises:
            StepFailed: the command has failed, or its result is unknown.
        """
        pod = await self._running_pod(client)
        names = [container["name"] for container in pod["spec"]["containers"]]
        container = self.container or annotations_of(pod).get(_DEFAULT_CONTAINER) or names[0]
        session = f"step-{current_time_ns()}-{self.at_s}-{shlex.join(self.command)}"
        request = Execute(session, uid_of(pod), container, self.command, stdin=False)
        kubelet = Address(pod["spec"]["nodeName"], KUBELET)
        output, status, problem = b"", None, ""
        try:
            async with client.session.requester.open_stream(kubelet, request) as events:
                async for event in events:
                    output = (output + event.data)[-_OUTPUT_MAX:]
                    status, problem = event.status, event.problem or problem
        except RequestError as error:
            problem = f"the connection to the kubelet was lost, so the result is unknown: {error}"
        text = output.decode(errors="replace")
        if status != 0:
            problem = problem or f"exit status {status}: {text.strip()[-_OUTPUT_SHOWN:]}"
            raise StepFailed(f"in pod {name_of(pod)}: {problem.rstrip(': ')}")
        return text

    async def _running_pod(self, client: Client) -> Object:
        """Return the pod with the name, or else a pod of the workload, preferably a ready one."""
        if "/" in self.name:
            kinds = ("pods", "nodes", "services")
            objects = {kind: (await client.resource(kind).list("")).items for kind in kinds}
            named = PodQuery.parse(self.name).pods_of(objects.__getitem__)
        else:
            pods = (await client.resource("pods").list(self.namespace)).items
            named = (
                [pod for pod in pods if name_of(pod) == self.name]
                or [pod for pod in pods if workload_of(pod).endswith(f"/{self.name}")]
                or [pod for pod in pods if name_of(pod).startswith(f"{self.name}-")]
            )
        running = [pod for pod in named if field(pod, "status", "phase") == "Running"]
        if not running:
            raise NotFound("running pods", self.name)
        return min(running, key=lambda pod: (is_being_deleted(pod), not is_true(pod, "Ready")))
