"""Describes the nodes of a real cluster's dump as pools of a topology."""

from collections.abc import Sequence
from typing import Final

from kactors.api.meta import labels_of
from kactors.api.objects import Object, field
from kactors.cluster.topology import NodePool
from kactors.scheduler.resources import Resources, resources_of

HOSTNAME: Final = "kubernetes.io/hostname"
#: Resources that the simulated kubelet offers.
_CAPACITY: Final = ("cpu", "memory", "ephemeral-storage", "pods")


def pool_for_node(node: Object, static: Sequence[Resources]) -> NodePool:
    """Return a pool of one node like that of a dump, less the room of pods that do not run here."""
    status = node.get("status") or {}
    room = dict(status.get("allocatable") or status.get("capacity") or {})
    if static and room:
        left = resources_of(room)
        room |= {
            "cpu": f"{max(0, left.cpu_milli - sum(requests.cpu_milli for requests in static))}m",
            "memory": str(
                max(0, left.memory_bytes - sum(requests.memory_bytes for requests in static))
            ),
            "pods": str(max(0, left.pods - len(static))),
        }
    taints: Sequence[Object] = field(node, "spec", "taints", default=())
    own_taints = [
        taint for taint in taints if not str(taint.get("key")).startswith("node.kubernetes.io/")
    ]
    return NodePool(
        name="pool",
        count=1,
        capacity={name: str(room[name]) for name in _CAPACITY if name in room},
        labels={key: value for key, value in labels_of(node).items() if key != HOSTNAME},
        taints=tuple(
            (taint["key"], taint.get("value") or "", taint["effect"]) for taint in own_taints
        ),
    )
