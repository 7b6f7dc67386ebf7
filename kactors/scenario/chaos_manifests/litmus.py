"""Converts the experiments of a Litmus ``ChaosEngine`` to faults.

Source: pkg/generic and chaoslib of litmuschaos/litmus-go, which read environment variables, and
the defaults of these in faults/kubernetes of litmuschaos/chaos-charts.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from math import ceil
from typing import Any, Final, TypeAlias

import attrs

from kactors.api.quantity import value as value_of
from kactors.cluster.pod_query import PodQuery
from kactors.faults import (
    At,
    Bounce,
    DeletePods,
    DiskFull,
    For,
    KillContainers,
    PodPartition,
    Reboot,
    SlowDisk,
)
from kactors.node.capacity import DEFAULT_CAPACITY
from kactors.scenario.chaos_manifests.chaos_mesh import (
    AT_ONCE_S,
    Result,
    Span,
    disk_hosts,
    network_chaos,
    pod_chaos,
)
from kactors.scenario.chaos_manifests.selection import ChaosTargets, Hosts
from kactors.scenario.chaos_manifests.values import (
    InvalidManifest,
    NoCounterpart,
    percentage,
    whole,
)
from kactors.scenario.omissions import Harmless

Values = Mapping[str, str]
_SIZE: Final = re.compile(r"(\d+)(kb|mb|gb|b)?", re.IGNORECASE)
_SIZES: Final = {"": 1, "b": 1, "kb": 2**10, "mb": 2**20, "gb": 2**30}
_SIDES: Final = {"egress": "to", "ingress": "from"}
_RANGE: Final = re.compile(r"\d+-\d+")
_SERVICE: Final = re.compile(r"([a-z0-9-]+)(?:\.([a-z0-9-]+)\.svc(?:\.cluster\.local)?\.?)?")


@attrs.frozen
class Experiment:
    """An experiment with its settings and targets.

    Attributes:
        name: such as ``pod-delete``.
        values: the values of its environment variables, with the defaults of its chart.
        targets: the other ends of the links that it strikes; None for all.
        left_out: the values without an effect here.
    """

    name: str
    values: Values
    selection: ChaosTargets
    targets: ChaosTargets | None = None
    left_out: tuple[str, ...] = ()

    @property
    def length_s(self) -> float:
        """The duration of the chaos, without ramp time."""
        return float(whole(self.values["TOTAL_CHAOS_DURATION"], "TOTAL_CHAOS_DURATION", 1))

    @property
    def ramp_s(self) -> float:
        """The pause before and after the chaos, in seconds."""
        return float(whole(self.values.get("RAMP_TIME") or 0, "RAMP_TIME"))

    def faults(self, span: Span) -> Iterator[Result]:
        """Yield the faults for a time span."""
        return _EXPERIMENTS[self.name][0](self, span)


def _network_translator(action: str, field: str, variable: str, unit: str = "") -> "Translator":
    def network_faults(experiment: Experiment, span: Span) -> Iterator[Result]:
        settings = {field: f"{experiment.values[variable]}{unit}"}
        if jitter := experiment.values.get("JITTER"):
            settings["jitter"] = f"{whole(jitter, 'JITTER')}ms"
        if limit := experiment.values.get("LIMIT"):
            settings["limit"] = str(_parse_size(limit))
        return network_chaos(
            {"action": action, action: settings}, experiment.selection, experiment.targets, span
        )

    return network_faults


def _partition_faults(experiment: Experiment, span: Span) -> Iterator[Result]:
    policy = experiment.values["POLICY_TYPES"].lower()
    if policy in _SIDES:
        yield Harmless(
            f"that POLICY_TYPES {policy} lets replies pass: here they are lost, which is harsher"
        )
    spec = {"action": "partition", "direction": _SIDES.get(policy, "both")}
    for fault in network_chaos(spec, experiment.selection, experiment.targets, span):
        # Litmus creates a NetworkPolicy, which never blocks the pod's own node.
        yield attrs.evolve(fault, spare_node=True) if isinstance(fault, PodPartition) else fault


def _pod_delete_faults(experiment: Experiment, span: Span) -> Iterator[Result]:
    grace = 0.0 if experiment.values["FORCE"].lower() in {"true", "t", "1"} else None
    return _in_rounds(
        experiment, span, lambda pods, start: DeletePods(pods, grace=grace, start=start)
    )


def _container_kill_faults(experiment: Experiment, span: Span) -> Iterator[Result]:
    container = experiment.values.get("TARGET_CONTAINER", "#0")
    return _in_rounds(
        experiment,
        span,
        lambda pods, start: KillContainers(pods, container, start=start, end=For(AT_ONCE_S)),
    )


def _in_rounds(
    experiment: Experiment, span: Span, make_fault: Callable[[str, At], Result]
) -> Iterator[Result]:
    """Yield the faults of a repeated action."""
    selection = experiment.selection
    interval = whole(experiment.values["CHAOS_INTERVAL"], "CHAOS_INTERVAL", 1)
    for offset_s in range(0, ceil(span.length_s), interval):
        start_s = round(span.start_s + offset_s, 6)
        yield from (make_fault(str(pods), At(start_s)) for pods in selection.pods)
        if not selection.pods:
            yield from pod_chaos({"action": "pod-kill"}, selection, None, Span(start_s, interval))
    if span.length_s > interval:
        yield Harmless(
            "the wait for the pods to recover after each round: here a round begins every "
            f"{interval} s, which is harsher if they need longer to start"
        )


def _disk_fill_faults(experiment: Experiment, span: Span) -> Iterator[Result]:
    disk = value_of(DEFAULT_CAPACITY["ephemeral-storage"])
    filled = disk * percentage(experiment.values["FILL_PERCENTAGE"], "FILL_PERCENTAGE") / 100
    if size := experiment.values.get("EPHEMERAL_STORAGE_MEBIBYTES"):
        filled = whole(size, "EPHEMERAL_STORAGE_MEBIBYTES") * 2**20
    for host in disk_hosts(experiment.selection):
        yield DiskFull(host, max(0, disk - int(filled)), **span.times)


def _io_stress_faults(experiment: Experiment, span: Span) -> Iterator[Result]:
    workers = whole(experiment.values["NUMBER_OF_WORKERS"], "NUMBER_OF_WORKERS", 1)
    for host in disk_hosts(experiment.selection):
        yield SlowDisk(host, workers + 1, **span.times)


def _node_down_faults(experiment: Experiment, span: Span) -> Iterator[Result]:
    fault = Bounce if experiment.name == "node-poweroff" else Reboot
    for host in experiment.selection.hosts:
        yield fault(host, **span.times)


Translator: TypeAlias = Callable[[Experiment, Span], Iterator[Result]]
_LASTS: Final = {"TOTAL_CHAOS_DURATION": "60"}
#: Experiment -> its faults, and the defaults of its chart.
_EXPERIMENTS: Final[Mapping[str, tuple[Translator, Values]]] = {
    "container-kill": (_container_kill_faults, {"TOTAL_CHAOS_DURATION": "20",
        "CHAOS_INTERVAL": "10"}),
    "disk-fill": (_disk_fill_faults, {**_LASTS, "FILL_PERCENTAGE": "80"}),
    "node-io-stress": (_io_stress_faults, {"TOTAL_CHAOS_DURATION": "120",
        "NUMBER_OF_WORKERS": "4"}),
    "node-poweroff": (_node_down_faults, _LASTS),
    "node-restart": (_node_down_faults, _LASTS),
    "pod-delete": (
        _pod_delete_faults, {"TOTAL_CHAOS_DURATION": "15", "CHAOS_INTERVAL": "5", "FORCE": "true"},
    ),
    "pod-io-stress": (_io_stress_faults, {"TOTAL_CHAOS_DURATION": "120", "NUMBER_OF_WORKERS": "4"}),
    "pod-network-corruption": (
        _network_translator("corrupt", "corrupt", "NETWORK_PACKET_CORRUPTION_PERCENTAGE"),
        {**_LASTS, "NETWORK_PACKET_CORRUPTION_PERCENTAGE": "100"},
    ),
    "pod-network-duplication": (
        _network_translator("duplicate", "duplicate", "NETWORK_PACKET_DUPLICATION_PERCENTAGE"),
        {**_LASTS, "NETWORK_PACKET_DUPLICATION_PERCENTAGE": "100"},
    ),
    "pod-network-latency": (
        _network_translator("delay", "latency", "NETWORK_LATENCY", "ms"),
        {**_LASTS, "NETWORK_LATENCY": "2000", "JITTER": "0"},
    ),
    "pod-network-loss": (
        _network_translator("loss", "loss", "NETWORK_PACKET_LOSS_PERCENTAGE"),
        {**_LASTS, "NETWORK_PACKET_LOSS_PERCENTAGE": "100"},
    ),
    "pod-network-partition": (_partition_faults, {**_LASTS, "POLICY_TYPES": "all"}),
    "pod-network-rate-limit": (
        _network_translator("bandwidth", "rate", "NETWORK_BANDWIDTH"),
        {**_LASTS, "NETWORK_BANDWIDTH": "1mbit", "LIMIT": "2mb"},
    ),
}  # fmt: skip
#: Why others have no counterpart, where there is something else to use.
_INSTEAD: Final = {
    "node-drain": "use the step Drain in a scenario's script",
    "node-taint": "use the step Patch in a scenario's script",
    "pod-autoscaler": "use the step Scale in a scenario's script",
}


def experiment(
    engine: Mapping[str, Any], name: str, values: Values, hosts: Hosts, namespace: str
) -> Experiment:
    """Return an experiment of a ``ChaosEngine``.

    Args:
        engine: the spec of the engine.
        values: the environment variables that are not empty.
        hosts: the available hosts.

    Raises:
        NoCounterpart: no fault has the same effect.
        InvalidManifest: the experiment selects no target.
    """
    if name not in _EXPERIMENTS:
        raise NoCounterpart(
            f"experiment {name}: {_INSTEAD.get(name, 'kactors has no equivalent fault')}"
        )
    variables = {**_EXPERIMENTS[name][1], **values}
    left_out: list[str] = []
    for variable, value in values.items():
        if ("_PERC" in variable or variable == "CHAOS_INTERVAL") and _RANGE.fullmatch(value):
            variables[variable] = value.partition("-")[2]
            left_out.append(
                Harmless(f"{variable} {value}: the upper limit is taken, not a random value")
            )
    if name.startswith("node-"):
        selection = _nodes(engine, variables, hosts, namespace)
    else:
        everywhere = name == "pod-network-partition"  # a NetworkPolicy is for all such pods
        selection = _pods(engine, variables, hosts, namespace, everywhere=everywhere)
    if "NODE_LABEL" in values and values.get("NODES_AFFECTED_PERC", "0") not in {"0", "100"}:
        left_out.append(
            Harmless("NODES_AFFECTED_PERC: with NODE_LABEL it is a share of the nodes' pods")
        )
    if "|" in values.get("DESTINATION_HOSTS", ""):
        left_out.append(
            Harmless("the ports in DESTINATION_HOSTS: traffic to all ports is affected")
        )
    if variables.get("TARGET_CONTAINER") and name != "container-kill":
        left_out.append(Harmless("TARGET_CONTAINER: all containers are affected"))
    if not name.startswith("node-") and not selection.pods:
        left_out += hosts.whole_hosts_note(selection)
    targets, unknown = _destinations(variables, hosts, namespace)
    if unknown:
        left_out.append(f"DESTINATION_HOSTS {', '.join(unknown)}: not a Service of the cluster")
    return Experiment(name, variables, selection, targets, tuple(left_out))


def _nodes(engine: Mapping[str, Any], values: Values, hosts: Hosts, namespace: str) -> ChaosTargets:
    """Return the selected nodes: by name, by label, or as the node of a pod."""
    names = _split_at_commas(values.get("TARGET_NODES") or values.get("TARGET_NODE") or "")
    label = values.get("NODE_LABEL", "")
    if not names and label.startswith("kubernetes.io/hostname="):
        names = (label.partition("=")[2],)
    if names:
        return ChaosTargets(tuple(map(hosts.known, names)))
    share = _percentage_condition(values.get("NODES_AFFECTED_PERC", ""))
    if label:
        query = PodQuery(namespaces=("*",), node_labels=label)
        return attrs.evolve(hosts.with_pods(attrs.evolve(query, **share)), pods=())
    info = engine.get("appinfo") or {}
    if "count" in share and (info.get("applabel") or engine.get("selectors")):
        return attrs.evolve(_pods(engine, values, hosts, namespace, everywhere=False), pods=())
    count = max(1, len(hosts.nodes) * int(share.get("percent_floor", 0)) // 100)
    return ChaosTargets(hosts.nodes[:count])


def _pods(
    engine: Mapping[str, Any],
    values: Values,
    hosts: Hosts,
    namespace: str,
    *,
    everywhere: bool,
) -> ChaosTargets:
    """Return the pods that an engine selects.

    Source: ``getTargets`` of the operator; ``GetTargetPods`` in litmus-go/pkg/utils/common/pods.go.
    """
    info = engine.get("appinfo") or {}
    selectors = engine.get("selectors") or {}
    own = str(info.get("appns") or namespace or "default")
    share = {} if everywhere else _percentage_condition(values.get("PODS_AFFECTED_PERC", ""))
    label = values.get("NODE_LABEL", "")
    if text := values.get("TARGET_PODS"):
        first, *_ = selectors.get("workloads") or selectors.get("pods") or [{}]
        return _named_pods(hosts, str(first.get("namespace") or own), text)
    if pods := selectors.get("pods"):
        named = [(str(pod.get("namespace") or own), pod.get("names")) for pod in pods]
        return _union_of([_named_pods(hosts, *pair) for pair in named])
    queries = []
    for workload in selectors.get("workloads") or ():
        kind = str(workload.get("kind") or "").lower()
        names = _split_at_commas(workload.get("names"))
        owners = tuple(f"{kind}/{name}" for name in names) or (kind,)
        labels = () if names else _split_at_commas(workload.get("labels"))
        workload_namespace = str(workload.get("namespace") or own)
        queries.append(PodQuery(namespaces=(workload_namespace,), owners=owners, any_labels=labels))
    if not queries:
        labels = _split_at_commas(info.get("applabel"))
        kind = str(info.get("appkind") or "").lower()
        query = PodQuery(namespaces=(own,), owners=(kind,) if kind and labels else ())
        if len(labels) == 1:
            query, labels = attrs.evolve(query, labels=labels[0]), ()
        queries = [attrs.evolve(query, any_labels=labels)]
    selections = [
        hosts.with_pods(attrs.evolve(query, node_labels=label, **share)) for query in queries
    ]
    return selections[0] if share.get("count") else _union_of(selections)


def _named_pods(hosts: Hosts, namespace: str, text: object) -> ChaosTargets:
    """Return the pods in a list of names; masters represent those of the control plane."""
    query = PodQuery(namespaces=(namespace,), names=_split_at_commas(text))
    masters = hosts.masters_of(query)
    return ChaosTargets(tuple(masters)) if masters else hosts.with_pods(query)


def _union_of(selections: Sequence[ChaosTargets]) -> ChaosTargets:
    """Return the union of several selections."""
    hosts = dict.fromkeys(host for selection in selections for host in selection.hosts)
    pods = (query for selection in selections for query in selection.pods)
    return ChaosTargets(tuple(hosts), tuple(pods))


def _percentage_condition(percent: str) -> dict[str, Any]:
    """Return the query condition for a percentage of pods."""
    if not percent.isdecimal() or not int(percent):  # what Go cannot read is 0, and 0 means one
        return {"count": "1"}
    return {"percent_floor": str(min(100, int(percent)))}


def _destinations(
    values: Values, hosts: Hosts, namespace: str
) -> tuple[ChaosTargets | None, list[str]]:
    """Return the pods of the Services to which traffic is affected, and unknown names.

    Without names, all traffic is affected: then the first value is None.
    """
    names = _split_at_commas(values.get("DESTINATION_HOSTS", ""))
    if not names:
        if values.get("DESTINATION_IPS"):
            raise NoCounterpart(
                "DESTINATION_IPS: addresses are those of another cluster: give DESTINATION_HOSTS"
            )
        return None, []
    services = {name: _SERVICE.fullmatch(name.partition("|")[0]) for name in names}
    queries = [
        PodQuery(namespaces=(match[2] or namespace or "default",), services=(match[1],))
        for match in services.values()
        if match is not None
    ]
    unknown = [name for name, match in services.items() if match is None]
    if not queries:
        raise NoCounterpart(f"DESTINATION_HOSTS {', '.join(unknown)}: not a Service of the cluster")
    return _union_of(list(map(hosts.with_pods, queries))), unknown


def _split_at_commas(text: Any) -> tuple[str, ...]:
    return tuple(word for part in str(text or "").split(",") if (word := part.strip()))


def _parse_size(text: str) -> int:
    match = _SIZE.fullmatch(text.strip())
    if match is None:
        raise InvalidManifest(f"LIMIT is {text!r}: give bytes, such as 2mb")
    return int(match[1]) * _SIZES[(match[2] or "").lower()]
