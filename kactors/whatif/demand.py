"""The work that a cluster asks of its control plane: guessed from a dump, or read from metrics.

Each part of the work has a rate, a cost from `kactors.api.costs`, and the sizes of the cluster to
which it is proportional. So the same parts give the load of a larger cluster.
"""

from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from typing import Final

import attrs

from kactors.api import costs
from kactors.api.dumps.dump import Dump
from kactors.api.meta import name_of
from kactors.api.objects import Object, field
from kactors.api.times import parse_time
from kactors.scheduler.algorithm import feasible_wanted
from kactors.whatif import metrics as names
from kactors.whatif.budgets import owner_kind
from kactors.whatif.metrics import Metrics, Series

_HOUR_S: Final = 3600
_DAY_S: Final = 24 * _HOUR_S
#: A kubelet renews its Lease every 10 s, and reports its status every five minutes.
_LEASE_S: Final = 10
_STATUS_S: Final = 300
#: The changes of a pod from its creation to its deletion, and the Events about it.
_POD_CHANGES: Final = 8
_POD_EVENTS: Final = 5
#: The other writes for a pod: its token, and twice its owner's status and its EndpointSlice.
_POD_OTHER_WRITES: Final = 5
_RECONCILES: Final = 8
#: The sizes of objects as JSON, where they are not that of a pod.
_SIZES: Final = {"events": 850, "leases": 550, "endpointslices": 20_000}
#: Resources whose objects are as many as nodes, or as pods.
_PER_NODE: Final = frozenset({"nodes", "leases", "csinodes"})
_PER_POD: Final = frozenset(
    {"pods", "events", "endpoints", "endpointslices", "replicasets", "serviceaccounts"}
)
#: What the answer does without a metric, which older releases and filtered scrapes lack.
_WITHOUT: Final = {
    names.CACHE_RETURNED: "the objects that lists return from the watch cache are guessed or left "
    "out (1.23 introduced it; in 1.37 it is apiserver_storage_list_returned_objects_total)",
    names.CACHE_READ: "the objects that lists scan in the watch cache are left out",
    names.ETCD_RETURNED: "the objects that lists return from etcd are guessed or left out",
    names.ETCD_READ: "the objects that lists scan in etcd are left out",
    names.EVENTS: "the work for watch events is left out",
    names.EVENT_BYTES: "watch events are assumed to be small",
    names.OBJECTS: "only the dump's pods and nodes are counted as objects",
    names.OPEN_REQUESTS: "the memory for watches and for informers that list at once is left out",
    names.CPU: "the calculated CPU time is not compared with the measured one",
}
_WRITES: Final = {
    "POST": "create", "CREATE": "create", "PUT": "update", "UPDATE": "update", "PATCH": "patch",
    "APPLY": "patch", "DELETE": "delete", "DELETECOLLECTION": "delete",
}  # fmt: skip


@attrs.frozen
class WorkPart:
    """A part of the work of the control plane.

    Attributes:
        per_second: how often it is done in the whole cluster.
        api_s: the CPU time of an API server for doing it once.
        others_s: that of all members of etcd, the scheduler and the controllers.
        grows_with: the sizes to which its total is proportional: nodes, pods, agents.
    """

    name: str
    per_second: float
    api_s: float
    others_s: float = 0.0
    grows_with: tuple[str, ...] = ()

    @property
    def cores(self) -> float:
        """The number of cores that it keeps busy."""
        return self.per_second * (self.api_s + self.others_s)


@attrs.frozen
class Demand:
    """The sizes of a cluster, and the work of its control plane.

    Attributes:
        agents: the pods of DaemonSets that have an account of their own for the API.
        watches: the open watches of the whole cluster.
        pod_informers: those among them that list all pods when they cannot resume.
        other_objects: the cached objects besides pods and nodes.
        notes: the assumptions, one sentence each.
    """

    nodes: int
    pods: int
    agents: int
    parts: tuple[WorkPart, ...]
    watches: float
    pod_informers: float
    other_objects: float = 0.0
    notes: tuple[str, ...] = ()


def replacement(nodes: int, masters: int, agents: float) -> Iterator[WorkPart]:
    """Yield the work to replace one pod a second, with that for the watchers on nodes."""
    api_s = (_POD_CHANGES + _POD_OTHER_WRITES) * costs.UPDATE + _POD_EVENTS * costs.WRITE_SMALL
    writes = _POD_CHANGES + _POD_OTHER_WRITES + _POD_EVENTS
    others_s = writes * masters * costs.ETCD_WRITE + _RECONCILES * costs.RECONCILE
    others_s += costs.SCHEDULE + feasible_wanted(nodes, 0) * costs.SCORE_NODE
    yield WorkPart("pods that are replaced", 1.0, api_s, others_s, ("pods",))
    event_s = costs.event_seconds(_SIZES["endpointslices"])
    yield WorkPart("EndpointSlices sent to kube-proxies", 2 * nodes, event_s, 0, ("nodes", "pods"))
    sent = _POD_CHANGES * agents
    yield WorkPart("changes of pods sent to agents", sent, costs.WATCH_EVENT, 0, ("agents", "pods"))


def _is_agent(pod: Object) -> bool:
    """Return whether a pod belongs to a DaemonSet whose account reads more than Services."""
    spec = pod["spec"]
    return (
        owner_kind(pod) == "DaemonSet"
        and spec.get("serviceAccountName", "default") not in {"", "default"}
        and spec.get("automountServiceAccountToken") is not False
        and not name_of(pod).startswith("kube-proxy")
    )


def _pods_per_second(pods: list[Object]) -> tuple[float, str]:
    """Return how often pods are replaced, and the note that says how that was guessed."""
    created = []
    for pod in pods:
        with suppress(ValueError, TypeError):
            created.append(parse_time(field(pod, "metadata", "creationTimestamp", default="")))
    newest_ns = max(created, default=0)
    young = sum(newest_ns - time_ns < _HOUR_S * 10**9 for time_ns in created)
    if young / _HOUR_S > len(pods) / _DAY_S:
        return young / _HOUR_S, f"{young:,} pods are replaced an hour, as in the dump's last hour"
    return len(pods) / _DAY_S, "each pod is replaced once a day"


def guessed_demand(dump: Dump, masters: int) -> Demand:
    """Estimate the load of a cluster like the dumped one. Raises: `BadDump` without nodes."""
    nodes, pods = len(dump.nodes), dump.of("Pod")
    agents = sum(map(_is_agent, pods))
    rate, method = _pods_per_second(pods)
    per_pod = replacement(nodes, masters, agents)
    stored_s = masters * costs.ETCD_WRITE
    parts = (
        WorkPart("idle servers", masters, costs.IDLE),
        WorkPart("Leases of kubelets", nodes / _LEASE_S, costs.WRITE_SMALL, stored_s, ("nodes",)),
        WorkPart("status of nodes", nodes / _STATUS_S, costs.UPDATE, stored_s, ("nodes",)),
        *(attrs.evolve(part, per_second=rate * part.per_second) for part in per_pod),
    )
    notes = (
        f"rates are guessed, and operators are left out; --metrics gives real ones: {method}",
        f"{agents:,} pods of DaemonSets have service accounts: each is assumed to watch all pods",
    )
    # A kubelet watches pods, its node, Services and more, and a kube-proxy three resources.
    watches = 8 * nodes + len(pods) + agents
    return Demand(nodes, len(pods), agents, parts, watches, agents, notes=notes)


def measured_demand(dump: Dump, masters: int, metrics: Metrics) -> Demand:
    """Return the load from one API server's metrics, assuming the same for the others.

    Raises:
        BadDump: the dump has no nodes.
    """
    nodes, pods = len(dump.nodes), dump.of("Pod")
    objects = metrics.by_resource(names.OBJECTS)
    objects["pods"], objects["nodes"] = objects["pods"] or len(pods), objects["nodes"] or nodes
    parts = [
        WorkPart("idle servers", 1, costs.IDLE),
        *_request_demand(metrics, masters),
        *_list_demand(metrics, objects),
        *_event_demand(metrics),
    ]
    watches = [pair for pair in metrics.of(names.OPEN_REQUESTS) if pair[0].verb == "WATCH"]
    of_pods = sum(
        n for series, n in watches if (series.resource, series.scope) == ("pods", "cluster")
    )
    uncounted = {"pods", "nodes", *costs.UNCACHED_RESOURCES}
    notes = (
        f"rates are averages over {metrics.seconds:,.0f} s, and equal on all API servers",
        "metrics do not name clients: all lists and watches are assumed to grow with the agents",
        *(
            f"the metrics lack {metric}, so {consequence}"
            for metric, consequence in _WITHOUT.items()
            if not metrics.has(metric)
        ),
    )
    return Demand(
        nodes,
        round(objects["pods"]),
        sum(map(_is_agent, pods)),
        tuple(attrs.evolve(part, per_second=part.per_second * masters) for part in parts),
        watches=masters * sum(count for _, count in watches),
        pod_informers=max(0.0, masters * of_pods - nodes),  # kubelets watch only their own pods
        other_objects=sum(count for name, count in objects.items() if name not in uncounted),
        notes=notes,
    )


def _is_custom(series: Series) -> bool:
    return "." in series.group and not series.group.endswith(".k8s.io")


def _is_refused(series: Series) -> bool:
    return series.code in {"401", "403", "429"}


def _grows_with(resource: str) -> tuple[str, ...]:
    return ("nodes",) if resource in _PER_NODE else ("pods",) if resource in _PER_POD else ()


def _request_demand(metrics: Metrics, masters: int) -> Iterator[WorkPart]:
    """Yield a part for each series of requests, without the objects of lists and watches."""
    for series, rate in metrics.of(names.REQUESTS):
        resource, grows_with = series.resource, _grows_with(series.resource)
        if _is_refused(series):
            yield WorkPart("refused requests", rate, costs.REFUSAL)
        elif not resource:
            yield WorkPart("health checks and discovery", rate, costs.HEALTH)
        elif verb := _WRITES.get(series.verb):
            api_s = costs.write_seconds(verb, resource, custom=_is_custom(series))
            # Reviews of tokens and of access are answered without a write.
            if resource.endswith("reviews"):
                yield WorkPart(f"{verb} {resource}", rate, costs.GET_QUORUM, 0.0, ("nodes",))
            else:
                yield WorkPart(
                    f"{verb} {resource}", rate, api_s, masters * costs.ETCD_WRITE, grows_with
                )
        elif series.verb == "WATCH":
            yield WorkPart("new watches", rate, costs.LIST, 0.0, ("nodes",))
        elif series.verb != "LIST":
            yield WorkPart(f"get {resource}", rate, costs.GET_QUORUM, costs.ETCD_READ, grows_with)


def _list_demand(metrics: Metrics, objects: defaultdict[str, float]) -> Iterator[WorkPart]:
    """Yield a part for the lists of each resource.

    If the metrics do not count the objects of lists, one across namespaces is taken to return all
    objects from the cache, and one in a namespace its share of them.
    """
    counted = {
        quorum: (metrics.by_resource(read), metrics.by_resource(returned))
        for quorum, read, returned in (
            (False, names.CACHE_READ, names.CACHE_RETURNED),
            (True, names.ETCD_READ, names.ETCD_RETURNED),
        )
    }
    known = {key.resource for key in metrics.values if key.metric.endswith("_objects_total")}
    lists: dict[str, list[tuple[Series, float]]] = {}
    for series, rate in metrics.of(names.REQUESTS):
        if series.verb == "LIST" and series.resource and not _is_refused(series):
            lists.setdefault(series.resource, []).append((series, rate))
    shares = {"namespace": 1 / max(1, objects["namespaces"]), "resource": 0.0}
    for resource, rates in lists.items():
        if resource in known:
            sources = [
                (key, read[resource], sent[resource]) for key, (read, sent) in counted.items()
            ]
        else:
            whole = sum(rate * shares.get(series.scope, 1.0) for series, rate in rates)
            sources = [(resource in costs.UNCACHED_RESOURCES, 0.0, whole * objects[resource])]
        size, custom = _SIZES.get(resource, costs.POD_SIZE), _is_custom(rates[0][0])
        totals = [
            costs.list_cost(returned, size, scanned=read, quorum=quorum, custom=custom)
            for quorum, read, returned in sources
        ]
        rate = sum(rate for _, rate in rates)
        api_s = costs.LIST + sum(total.seconds - costs.LIST for total in totals) / rate
        etcd_s = sum(total.etcd_seconds for total in totals) / rate
        yield WorkPart(f"list {resource}", rate, api_s, etcd_s, ("agents", *_grows_with(resource)))


def _event_demand(metrics: Metrics) -> Iterator[WorkPart]:
    """Yield a part for the events that the watchers of each resource receive."""
    sent_bytes = metrics.by_resource(names.EVENT_BYTES)
    for resource, rate in metrics.by_resource(names.EVENTS).items():
        seconds = costs.event_seconds(sent_bytes[resource] / rate)
        yield WorkPart(f"watch {resource}", rate, seconds, 0.0, ("agents", *_grows_with(resource)))
