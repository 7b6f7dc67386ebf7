"""Metrics of pods and nodes: what they use, computed for each request and never stored.

Source: kubernetes staging/src/k8s.io/metrics/pkg/apis/metrics/{v1,v1beta1}/types.go.
"""

from typing import Final

import attrs

from kactors.api.custom.schema import CustomStructure
from kactors.api.objects import Object
from kactors.api.resource import Resource
from kactors.api.strategy import Strategy

GROUP: Final = "metrics.k8s.io"


class PodMetricsStrategy(Strategy):
    """The rules of PodMetrics, which are computed, not stored."""

    has_status = False


class NodeMetricsStrategy(Strategy):
    """The rules of NodeMetrics, which are computed, not stored."""

    namespaced = False
    has_status = False


_TEXT: Final[Object] = {"type": "string"}
_USAGE: Final[Object] = {
    "type": "object",
    "additionalProperties": {
        "anyOf": [{"type": "integer"}, {"type": "string"}],
        "x-kubernetes-int-or-string": True,
    },
}
_TIMES: Final[Object] = {"timestamp": {"type": "string", "format": "date-time"}, "window": _TEXT}


def _metrics_resource(kind: str, plural: str, strategy: Strategy, **properties: Object) -> Resource:
    schema = {"type": "object", "properties": {**_TIMES, **properties}}
    return Resource(
        kind,
        GROUP,
        "v1beta1",
        plural,
        strategy,
        storage_prefix="",
        verbs=("get", "list"),
        structure=CustomStructure(schema),
    )


_CONTAINER: Final[Object] = {"type": "object", "properties": {"name": _TEXT, "usage": _USAGE}}
NODE_METRICS = _metrics_resource("NodeMetrics", "nodes", NodeMetricsStrategy(), usage=_USAGE)
POD_METRICS = _metrics_resource(
    "PodMetrics", "pods", PodMetricsStrategy(), containers={"type": "array", "items": _CONTAINER}
)
STABLE_METRICS = tuple(attrs.evolve(beta, version="v1") for beta in (NODE_METRICS, POD_METRICS))
"""The same kinds in ``v1``, which has the same fields."""
