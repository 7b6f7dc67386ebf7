"""Resource metrics of pods and nodes, requested from the kubelets on demand.

Nothing is collected in advance: a list costs one request for each node that runs one of its pods.

The annotation `LOAD` of a Service declares the CPU load, in millicores, that its clients cause. It
is distributed over the ready endpoints. So users can simulate traffic and change it, without
another pod template.

Source: metrics-server pkg/api/pod.go, node.go; https://github.com/kubernetes-sigs/metrics-server.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

from kactors.actors.errors import RequestError
from kactors.actors.requester import Requester
from kactors.api.codec import encode
from kactors.api.errors import NotFound
from kactors.api.kinds.metrics import GROUP
from kactors.api.kubelet_requests import ContainerUsage, GetUsage
from kactors.api.meta import annotations_of, labels_of, name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.registry import REGISTRY
from kactors.api.requests import ApiRequest, ApiResponse, StoredObject
from kactors.api.resource import Resource
from kactors.apiserver.backend import Backend
from kactors.apiserver.cache.watch_cache import select
from kactors.apiserver.errors import UnknownMethod
from kactors.apiserver.options import ListOptions
from kactors.interpreter import classes
from kactors.runtime import open_nursery
from kactors.transport.envelope import Address

LOAD: Final = "behaviour.kactors.dev/load-milli"
_SERVICE_NAME: Final = "kubernetes.io/service-name"
_KUBELET: Final = "kubelet"
#: Less than clients wait for a read, or one dead node would make the whole list time out.
_SECONDS: Final = 3.0
_WINDOW: Final = "15s"

Containers = dict[str, list[ContainerUsage]]


@classes.frozen
class ResourceMetrics:
    """Handles requests for ``pods`` and ``nodes`` in the group ``metrics.k8s.io``.

    Attributes:
        backend: provides the pods, nodes, Services and endpoints.
        requester: sends requests to the kubelets.
    """

    backend: Backend
    requester: Requester

    async def answer(self, request: ApiRequest) -> ApiResponse | None:
        """Handle a request for resource metrics; return ``None`` for other requests.

        Raises:
            NotFound: the object does not exist, or has no metrics.
            BadRequest: a selector is malformed.
            UnknownMethod: the request is not a read.
        """
        if request.group != GROUP:
            return None
        resource = REGISTRY.find(request.group, request.version, request.resource)
        if resource is None:
            return None
        if request.verb not in resource.verbs or request.subresource:
            raise UnknownMethod
        make = self._pod_metrics if resource.namespaced else self._node_metrics
        metrics = await make(resource, self._selected(request))
        if request.verb == "list":
            items = tuple(StoredObject(encode(obj), 0) for obj in metrics)
            return ApiResponse(200, revision=self.backend.reflector.revision, items=items)
        if not metrics:
            raise NotFound(resource.plural, request.name, group=GROUP)
        return ApiResponse(200, encode(metrics[0]))

    def _selected(self, request: ApiRequest) -> list[Object]:
        """Return the pods or nodes that a request selects."""
        resource = _core(request.resource)
        if request.name:
            obj = self.backend.cached(resource, request.namespace, request.name)
            return [] if obj is None else [obj]
        options = ListOptions.parse(request.query)
        wanted = select(resource, request.namespace, options.labels, options.fields)
        cache = self.backend.cache_of(resource)
        return [entry.object for entry in cache.select(wanted.scope, wanted.matches)]

    async def _usage(self, nodes: Iterable[str]) -> tuple[Containers, list[str]]:
        """Return the usage of containers by pod UID, and the nodes that have responded."""
        answers: dict[str, Sequence[ContainerUsage]] = {}

        async def ask(node: str) -> None:
            """Request the usage of one node."""
            try:
                kubelet = Address(node, _KUBELET)
                answer = await self.requester.request(kubelet, GetUsage(), timeout=_SECONDS)
            except RequestError:
                return
            answers[node] = answer.containers

        names = sorted({name for name in nodes if name})
        async with open_nursery() as nursery:
            for name in names:
                nursery.start_soon(ask, name)
        by_pod: Containers = {}
        for name in names:
            for usage in answers.get(name, ()):
                by_pod.setdefault(usage.pod_uid, []).append(usage)
        return by_pod, sorted(answers)

    async def _pod_metrics(self, resource: Resource, pods: list[Object]) -> list[Object]:
        used, _ = await self._usage(field(pod, "spec", "nodeName", default="") for pod in pods)
        shares = self._shares({namespace_of(pod) for pod in pods})
        metrics = []
        for pod in pods:
            if containers := used.get(uid_of(pod)):
                extra = shares.get(uid_of(pod), 0)
                listed = [
                    _container_metrics(container, extra if index == 0 else 0)
                    for index, container in enumerate(containers)
                ]
                metrics.append(self._metrics_object(resource, pod, containers=listed))
        return metrics

    async def _node_metrics(self, resource: Resource, nodes: list[Object]) -> list[Object]:
        names = {name_of(node): node for node in nodes}
        used, responding = await self._usage(names)
        by_node: dict[str, list[Object]] = {name: [] for name in names}
        for pod in self._cached_objects("pods", ""):
            node = field(pod, "spec", "nodeName", default="")
            if node in by_node and uid_of(pod) in used:
                by_node[node].append(pod)
        shares = self._shares(
            {namespace_of(pod) for node_pods in by_node.values() for pod in node_pods}
        )
        metrics = []
        for name in responding:
            cpu = memory = 0
            for pod in by_node[name]:
                cpu += shares.get(uid_of(pod), 0)
                for usage in used[uid_of(pod)]:
                    cpu += usage.cpu_milli
                    memory += usage.memory_bytes
            metrics.append(
                self._metrics_object(resource, names[name], usage=_usage_quantities(cpu, memory))
            )
        return metrics

    def _metrics_object(self, resource: Resource, obj: Object, **more: object) -> Object:
        now = self.backend.now()
        metadata: Object = {"name": name_of(obj), "creationTimestamp": now}
        if resource.namespaced:
            metadata["namespace"] = namespace_of(obj)
        if labels := labels_of(obj):
            metadata["labels"] = dict(labels)
        return {
            "kind": resource.kind,
            "apiVersion": resource.api_version,
            "metadata": metadata,
            "timestamp": now,
            "window": _WINDOW,
            **more,
        }

    # -- loads of Services -----------------------------------------------------------------

    def _shares(self, namespaces: Iterable[str]) -> Mapping[str, int]:
        """Return the CPU load that Services cause, in millicores by pod UID."""
        shares: dict[str, int] = {}
        for namespace in sorted(namespaces):
            loads = {
                name_of(service): load
                for service in self._cached_objects("services", namespace)
                if (load := _annotated_load(service))
            }
            if not loads:
                continue
            ready: dict[str, dict[str, None]] = {name: {} for name in loads}
            for endpoint_slice in self._cached_objects("endpointslices", namespace):
                service = labels_of(endpoint_slice).get(_SERVICE_NAME, "")
                if service in ready:
                    ready[service].update(dict.fromkeys(_ready_pod_uids(endpoint_slice)))
            for service, uids in ready.items():
                for uid in uids:
                    shares[uid] = shares.get(uid, 0) + loads[service] // len(uids)
        return shares

    def _cached_objects(self, plural: str, namespace: str) -> Iterable[Object]:
        resource = _core(plural)
        scope = select(resource, namespace, _ALL.labels, _ALL.fields).scope
        return (entry.object for entry in self.backend.cache_of(resource).select(scope))


_ALL: Final = ListOptions()
_core: Final[Callable[[str], Resource]] = REGISTRY.by_name


def _annotated_load(service: Object) -> int:
    text = annotations_of(service).get(LOAD, "")
    return int(text) if text.isdecimal() else 0


def _ready_pod_uids(endpoint_slice: Object) -> Iterable[str]:
    for endpoint in endpoint_slice.get("endpoints") or ():
        if field(endpoint, "conditions", "ready", default=True) is not False:
            uid = field(endpoint, "targetRef", "uid", default="")
            if uid:
                yield uid


def _usage_quantities(cpu_milli: int, memory_bytes: int) -> Object:
    return {"cpu": f"{cpu_milli}m", "memory": f"{memory_bytes // 1024}Ki"}


def _container_metrics(used: ContainerUsage, extra_milli: int) -> Object:
    usage = _usage_quantities(used.cpu_milli + extra_milli, used.memory_bytes)
    return {"name": used.container, "usage": usage}
