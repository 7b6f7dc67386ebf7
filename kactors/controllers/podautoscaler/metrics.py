"""The metrics that autoscalers read.

The resource usage of pods comes from ``metrics.k8s.io``. For other metrics upstream requests an
adapter; here their values are annotations, named `METRIC` and the metric's name, of a pod, of a
Service (whose value is divided among its ready pods), of the described object, or, for external
metrics, of the namespace. They can be changed at any time.

Source: kubernetes pkg/controller/podautoscaler/metrics/client.go.
"""

import re
from collections.abc import Mapping
from typing import Final

from kactors.api.errors import ApiError, MalformedQuantity, qualified
from kactors.api.fields import FieldSelector
from kactors.api.labels import LabelSelector
from kactors.api.meta import annotations_of, labels_of, name_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.quantity import milli_value
from kactors.api.times import parse_time
from kactors.client.errors import ClientError
from kactors.client.indexer import Lister
from kactors.client.informer import SharedInformerFactory
from kactors.client.rest import Client
from kactors.controllers.kinds import Kinds
from kactors.controllers.podautoscaler.replica_calculator import (
    MetricsError,
    PodMetric,
)
from kactors.controllers.pods import SECOND

METRIC: Final = "behaviour.kactors.dev/metric."
_SERVICE_NAME: Final = "kubernetes.io/service-name"
#: Names of metrics may have characters, such as ``|`` and ``:``, that those of annotations may not.
_NOT_IN_KEYS: Final = re.compile(r"[^A-Za-z0-9._-]")
_WINDOW_SECONDS: Final = 15
_MISSING: Final = "the server could not find the requested resource (get {})"


class Metrics:
    """Reads metrics.

    Args:
        client: a client with the autoscaler's permissions, for resource metrics.
        informers: informers with the manager's permissions, for simulated custom metrics.
        pods: the informer of all pods.
        kinds: finds the resources that metrics refer to.
    """

    def __init__(
        self, client: Client, informers: SharedInformerFactory, pods: Lister, kinds: Kinds
    ) -> None:
        self._client = client
        self._reader = informers.client
        self._pods = pods
        self._kinds = kinds
        self._services = informers.informer("services").lister
        self._slices = informers.informer("endpointslices").lister
        self._namespaces = informers.informer("namespaces").lister

    async def used(
        self, resource: str, namespace: str, selector: LabelSelector, container: str
    ) -> dict[str, PodMetric]:
        """Return the resource usage of pods, or of one container in each, by pod name.

        Raises:
            MetricsError: the usage of all pods is unknown.
        """
        context = "unable to fetch metrics from resource metrics API"
        try:
            listed = await self._client.resource("pods.metrics.k8s.io").list(
                namespace, label_selector=selector
            )
        except (ApiError, ClientError) as problem:
            raise MetricsError(f"{context}: {problem}") from problem
        if not listed.items:
            raise MetricsError("no metrics returned from resource metrics API")
        metrics = {}
        for item in listed.items:
            used = pod_usage(item, resource, container)
            if used is not None:
                taken_ns, window_ns = parse_time(item["timestamp"]), _WINDOW_SECONDS * SECOND
                metrics[name_of(item)] = PodMetric(used, taken_ns, window_ns)
        return metrics

    def of_pods(self, metric: str, namespace: str, selector: LabelSelector) -> dict[str, PodMetric]:
        """Return the simulated values of a custom metric, by pod name.

        Raises:
            MetricsError: no pod has the metric.
        """
        shares = self._shares_by_pod(metric, namespace)
        by_pod = {}
        for pod in self._pods.list(namespace, selector):
            number = _annotated_metric(pod, metric)
            if number is None:
                number = shares.get(uid_of(pod))
            if number is not None:
                by_pod[name_of(pod)] = PodMetric(number)
        if not by_pod:
            missing = _MISSING.format("pods.custom.metrics.k8s.io *")
            raise MetricsError(f"unable to fetch metrics from custom metrics API: {missing}")
        return by_pod

    def _shares_by_pod(self, metric: str, namespace: str) -> Mapping[str, int]:
        shares: dict[str, int] = {}
        for service in self._services.list(namespace):
            number = _annotated_metric(service, metric)
            if number is None:
                continue
            ready = {
                field(endpoint, "targetRef", "uid", default=""): None
                for endpoint_slice in self._slices.list(namespace)
                if labels_of(endpoint_slice).get(_SERVICE_NAME) == name_of(service)
                for endpoint in endpoint_slice.get("endpoints") or ()
                if field(endpoint, "conditions", "ready", default=True)
            }
            for uid in ready:
                shares[uid] = shares.get(uid, 0) + number // len(ready)
        return shares

    async def of_object(self, metric: str, namespace: str, reference: Object) -> int:
        """Return the simulated value of an object metric, in thousandths.

        Raises:
            MetricsError: the object does not have the metric.
        """
        context = "unable to fetch metrics from custom metrics API"
        resource = self._kinds.find(reference.get("apiVersion") or "v1", reference["kind"])
        if resource is None:
            raise MetricsError(f'{context}: no matches for kind "{reference["kind"]}"')
        if reference["kind"] == "Namespace" and not resource.names.group:
            reference = {**reference, "name": namespace}  # an autoscaler sees only its own
        client = self._reader.resource(resource.names)
        try:
            # A list, because the manager may list all kinds, but get only a few.
            listed = await client.list(
                namespace if resource.namespaced else "",
                field_selector=FieldSelector.of("metadata.name", reference["name"]),
                revision=0,
            )
        except (ApiError, ClientError) as problem:
            raise MetricsError(f"{context}: {problem}") from problem
        number = _annotated_metric(listed.items[0], metric) if listed.items else None
        if number is None:
            name = qualified(resource.names.resource, resource.names.group)
            missing = _MISSING.format(f"{name}.custom.metrics.k8s.io {reference['name']}")
            raise MetricsError(f"{context}: {missing}")
        return number

    def external(self, metric: str, namespace: str) -> int:
        """Return the simulated value of an external metric, in thousandths.

        Raises:
            MetricsError: the namespace does not have the metric.
        """
        namespace_object = self._namespaces.get(namespace)
        number = None if namespace_object is None else _annotated_metric(namespace_object, metric)
        if number is None:
            missing = _MISSING.format(f"{metric}.external.metrics.k8s.io")
            raise MetricsError(f"unable to fetch metrics from external metrics API: {missing}")
        return number


def pod_usage(metrics: Object, resource: str, container: str) -> int | None:
    """Return the total usage of a pod's containers; ``None`` if one is missing.

    The result is ``None`` if a container has no measurement, or if the pod has no matching
    container: the pod then counts as not measured.
    """
    measured = [
        container_metrics["usage"].get(resource)
        for container_metrics in metrics["containers"]
        if container in {"", container_metrics["name"]}
    ]
    if not measured or None in measured:
        return None
    return sum(map(milli_value, measured))


def _annotated_metric(obj: Object, metric: str) -> int | None:
    text = annotations_of(obj).get(METRIC + _NOT_IN_KEYS.sub("_", metric))
    if text is None:
        return None
    try:
        return milli_value(text)
    except MalformedQuantity:
        return None
