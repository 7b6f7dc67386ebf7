"""The CPU time and the memory that the work of a real control plane takes, in one table.

Simulated components charge these costs to their hosts (`kactors.runtime.hardware`), and
``kactors whatif --load`` calculates with them. Constants are in seconds and bytes. Objects are
measured by the size of their JSON on a real cluster: see `json_size`.

All figures are from the kernel's counters of each process, on one core of an AMD EPYC on which
Python adds 12.5 million integers a second, with one client, RBAC and no audit log. Those of version
1.34.3 are printed by ``tools/measure_costs.py``. Ratios carry over to other machines.
"""

from typing import Final, NamedTuple

_UNITS: Final = {"ms": 1e-3, "ms/KB": 1e-6, "KB": 1e3, "MB": 1e6}
#: Measured with kube-apiserver 1.36.2 and etcd 3.4.23.
_API: Final = "measured, 1.36.2"
#: Measured with the control plane of Kubernetes 1.34.3 and etcd 3.4.23.
_PLANE: Final = "measured, 1.34.3"
_ESTIMATED: Final = "estimated"


class Cost(NamedTuple):
    """A row of the table.

    Attributes:
        source: whether the figure was measured, and with which version of Kubernetes.
    """

    work: str
    amount: float
    unit: str
    source: str


TABLE: Final[list[Cost]] = []
"""All costs, in the order of this file."""


def _register_cost(work: str, amount: float, unit: str, source: str) -> float:
    TABLE.append(Cost(work, amount, unit, source))
    return amount * _UNITS[unit]


# kube-apiserver: requests for one object.
HANDSHAKE: Final = _register_cost("API server: accept a TLS connection", 2.9, "ms", _API)
REFUSAL: Final = _register_cost("API server: refuse a request", 0.3, "ms", _ESTIMATED)
HEALTH: Final = _register_cost("API server: answer a health check", 0.3, "ms", _ESTIMATED)
GET_CACHED: Final = _register_cost("API server: get from the cache", 0.4, "ms", _API)
GET_QUORUM: Final = _register_cost("API server: get from a quorum", 0.93, "ms", _API)
CREATE: Final = _register_cost("API server: create", 2.1, "ms", _API)
UPDATE: Final = _register_cost("API server: update or patch", 3.1, "ms", _API)
DELETE: Final = _register_cost("API server: delete", 2.2, "ms", _API)
WRITE_SMALL: Final = _register_cost("API server: write a Lease or an Event", 1.4, "ms", _API)
WRITE_CUSTOM: Final = _register_cost("API server: write a custom resource", 3.0, "ms", _API)
READ_BYTE: Final = _register_cost(
    "API server: send an object, beyond a pod's size", 0.0026, "ms/KB", _API
)
WRITE_BYTE: Final = _register_cost(
    "API server: write an object, beyond a pod's size", 0.04, "ms/KB", _API
)
WRITE_CUSTOM_BYTE: Final = _register_cost(
    "API server: the same for a custom resource", 0.15, "ms/KB", _PLANE
)

# kube-apiserver: lists and watches, for each object of a pod's size.
LIST: Final = _register_cost("API server: begin a list or a watch", 1.2, "ms", _API)
LIST_JSON: Final = _register_cost("API server: list a pod as JSON", 0.053, "ms", _API)
LIST_PROTOBUF: Final = _register_cost("API server: list a pod as protobuf", 0.027, "ms", _API)
LIST_CUSTOM: Final = _register_cost(
    "API server: list a custom resource of a pod's size", 0.18, "ms", _API
)
SCAN_CACHED: Final = _register_cost(
    "API server: test a selector on a cached pod", 0.001, "ms", _ESTIMATED
)
SCAN_QUORUM: Final = _register_cost("API server: decode a pod from a quorum", 0.033, "ms", _API)
SCAN_CUSTOM: Final = _register_cost(
    "API server: decode a custom resource of a pod's size", 0.7, "ms", _API
)
WATCH_EVENT: Final = _register_cost("API server: send an event to one watcher", 0.04, "ms", _API)
CACHE_EVENT: Final = _register_cost(
    "API server: take a change into the cache", 0.1, "ms", _ESTIMATED
)
IDLE: Final = _register_cost("API server: idle, for a second", 9, "ms", _API)
START: Final = _register_cost("API server: start", 3100, "ms", _PLANE)

# etcd.
ETCD_READ: Final = _register_cost("etcd: read from a quorum", 0.4, "ms", _API)
ETCD_KEY: Final = _register_cost("etcd: read a pod of a range", 0.007, "ms", _API)
ETCD_WRITE: Final = _register_cost("etcd: write, on each member", 0.5, "ms", _API)
ETCD_WRITE_BYTE: Final = _register_cost("etcd: write, by size", 0.011, "ms/KB", _API)

# The other components.
SCHEDULE: Final = _register_cost("scheduler: schedule a pod", 1.2, "ms", _PLANE)
SCORE_NODE: Final = _register_cost(
    "scheduler: filter and score a node for a pod", 0.009, "ms", _PLANE
)
RECONCILE: Final = _register_cost("controller manager: reconcile an object", 0.3, "ms", _PLANE)
SYNC_POD: Final = _register_cost("kubelet: synchronize a pod", 1.0, "ms", _ESTIMATED)

# Memory.
APISERVER_BYTES: Final = _register_cost("API server: memory at the start", 284, "MB", _API)
CACHED_POD_BYTES: Final = _register_cost("API server: memory for a cached pod", 48, "KB", _API)
LISTED_POD_BYTES: Final = _register_cost(
    "API server: memory for a pod of a list being sent", 5, "KB", _API
)
WATCH_BYTES: Final = _register_cost("API server: memory for a watch", 60, "KB", _ESTIMATED)
ETCD_BYTES: Final = _register_cost("etcd: memory besides its database", 41, "MB", _PLANE)
SCHEDULER_BYTES: Final = _register_cost("scheduler: memory at the start", 58, "MB", _PLANE)
SCHEDULER_POD_BYTES: Final = _register_cost("scheduler: memory for a pod", 30, "KB", _PLANE)
MANAGER_BYTES: Final = _register_cost("controller manager: memory", 100, "MB", _PLANE)

#: The size of the pods with which lists were measured, as JSON.
POD_SIZE: Final = 3900
#: The stored size of a running pod in a simulated cluster: msgpack, without managed fields.
_STORED_POD_SIZE: Final = 2500
#: Resources whose writes skip most of admission and validation.
SMALL_RESOURCES: Final = frozenset({"leases", "events"})
#: kube-apiserver has no watch cache for these, so every list of them reads etcd.
UNCACHED_RESOURCES: Final = frozenset({"events"})
_VERBS: Final = {"create": CREATE, "update": UPDATE, "patch": UPDATE}


def json_size(stored_size: float) -> float:
    """Return the size that an object of a simulated cluster would have as JSON on a real one.

    Example:
        >>> json_size(2500), json_size(500_000)
        (3900.0, 501400.0)
    """
    growth = POD_SIZE / _STORED_POD_SIZE - 1
    return round(stored_size + growth * min(stored_size, _STORED_POD_SIZE), 6)


def write_seconds(verb: str, resource: str, *, custom: bool) -> float:
    """Return the API server's CPU time for a write of an object up to a pod's size."""
    if custom:
        return WRITE_CUSTOM
    return WRITE_SMALL if resource in SMALL_RESOURCES else _VERBS.get(verb, DELETE)


def event_seconds(size: float) -> float:
    """Return the API server's CPU time to send an object of this size to one watcher."""
    return WATCH_EVENT + READ_BYTE * max(0.0, size - POD_SIZE)


def cache_bytes(objects: float, size: float) -> float:
    """Return the memory of a watch cache with objects of this average size."""
    return objects * _by_size(size, CACHED_POD_BYTES, 2.0)


def _by_size(size: float, of_pod: float, of_byte: float) -> float:
    """Return the cost of one object, given that of a pod and that of each further byte.

    Small objects consist of many fields, which are costly. Large ones consist mostly of long
    strings: a ConfigMap of 500 KB is sent in the time of 25 pods, not of 128.
    """
    return of_pod * min(1.0, size / POD_SIZE) + of_byte * max(0.0, size - POD_SIZE)


class ListCost(NamedTuple):
    """The cost of one list.

    Attributes:
        seconds, etcd_seconds: the CPU time of the API server, and of etcd.
        memory_bytes: the memory that the API server needs until the response is sent.
    """

    seconds: float
    etcd_seconds: float
    memory_bytes: float


def list_cost(
    returned: float,
    size: float = POD_SIZE,
    *,
    scanned: float = 0.0,
    quorum: bool = False,
    protobuf: bool = False,
    custom: bool = False,
    page: int = 0,
) -> ListCost:
    """Return the cost of a list.

    Args:
        returned: the number of objects in the response.
        size: their average size as JSON.
        scanned: the number of objects that are read, if selectors reject some.
        quorum: whether the objects are read from etcd, and not from the watch cache.
        protobuf: whether the response is protobuf; custom resources are always JSON.
        custom: whether the objects are custom resources.
        page: the number of objects in each of several responses; 0 for one response.

    Example:
        >>> cost = list_cost(5000)
        >>> round(cost.seconds * 1000), round(cost.memory_bytes / 1e6)
        (266, 25)
    """
    scanned = max(scanned, returned)
    encode = LIST_CUSTOM if custom else LIST_PROTOBUF if protobuf else LIST_JSON
    pages = max(1.0, returned / page) if page else 1.0
    seconds = pages * LIST + returned * _by_size(size, encode, READ_BYTE)
    etcd_seconds = 0.0
    if quorum:
        seconds += scanned * _by_size(size, SCAN_CUSTOM if custom else SCAN_QUORUM, READ_BYTE)
        etcd_seconds = scanned * _by_size(size, ETCD_KEY, READ_BYTE)
    else:
        seconds += (scanned - returned) * SCAN_CACHED
    held = returned / pages
    return ListCost(seconds, etcd_seconds, held * size * LISTED_POD_BYTES / POD_SIZE)
