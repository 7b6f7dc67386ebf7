"""Refuses scenarios that would run for hours or days, usually because of a misplaced zero.

Only what a run would reach counts: ``maxReplicas``, ``completions`` and timeouts may be any size.
"""

from collections.abc import Iterator
from typing import Any, Final

from kactors.api.errors import MalformedQuantity
from kactors.api.objects import Object
from kactors.api.pod_counts import PODS_MAX, initial_pods
from kactors.api.quantity import value as quantity_value
from kactors.cluster.topology import Topology
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.script.steps import Patch, Scale
lazy from kactors.scenario.scenario import Scenario

#: Pods beyond those for which the nodes have room. The scheduler tries each again and again.
_PENDING_MAX: Final = 5_000
_PODS_PER_NODE: Final = 110
_OBJECTS_MAX: Final = 20_000
_OBJECTS_PER_NODE: Final = 20
_DAYS_MAX: Final = 31
_CLIENTS_MAX: Final = 1_000
_CALL_PERIOD_MIN_S: Final = 0.001
_CALLS_MAX: Final = 20_000_000
#: The kinds whose ``spec.replicas`` and ``spec.parallelism`` steps may change, in lowercase.
_SCALED: Final = ("deploy", "replica", "stateful", "sts", "rs", "rc", "job")


def check_sizes(scenario: "Scenario", objects: list[Object]) -> None:
    """Raise `InvalidScenario` with the limit and a remedy if a scenario is too large."""
    for name in ("chaos_s", "setup_s"):
        if (seconds := getattr(scenario, name)) > _DAYS_MAX * 86_400:
            raise InvalidScenario(
                f"{name} is {seconds / 86_400:,.0f} days, and the limit is {_DAYS_MAX}: give a "
                "shorter time, and run more seeds instead"
            )
    most = _OBJECTS_MAX + _OBJECTS_PER_NODE * scenario.topology.nodes
    if len(objects) > most:
        raise InvalidScenario(
            f"there are {len(objects):,} objects, and the limit for this cluster is {most:,}: "
            "leave out those that the test does not need"
        )
    _check_pods(scenario, objects)
    _check_clients(scenario)


def _check_pods(scenario: "Scenario", objects: list[Object]) -> None:
    pods = {("kube-system", "CoreDNS"): scenario.topology.dns_servers}
    for namespace, name, count in _requests_for_pods(scenario, objects):
        pods[namespace, name] = max(count, pods.get((namespace, name), 0))
    most = min(PODS_MAX, _room_for_pods(scenario.topology) + _PENDING_MAX)
    # A quota keeps the pods from being created, which is a thing that people test.
    limited = {_namespace_of(obj) for obj in objects if _pod_quota(obj) <= most}
    pods = {key: count for key, count in pods.items() if key[0] not in limited}
    if (total := sum(pods.values())) > most:
        (_, name), count = max(pods.items(), key=lambda entry: entry[1])
        remedy = "give fewer replicas"
        if total <= PODS_MAX:
            remedy += ", or more nodes"
        raise InvalidScenario(
            f"the workloads ask for {total:,} pods ({name} for {count:,}), and the limit for this "
            f"cluster is {most:,}: {remedy}",
            literal=name,
        )


def _requests_for_pods(
    scenario: "Scenario", objects: list[Object]
) -> Iterator[tuple[str, str, int]]:
    """Yield the namespace and name of a workload, with a number of pods that it has some time."""
    specs: dict[tuple[str, str], Object] = {}
    for obj in objects:
        if count := initial_pods(obj, scenario.topology.nodes):
            spec = _member(obj, "spec")
            name = _member(spec, "scaleTargetRef").get("name") or _name_of(obj)
            specs[_namespace_of(obj), _name_of(obj)] = spec
            yield _namespace_of(obj), str(name), count
    for step in scenario.script:
        if not isinstance(step, Scale | Patch):
            continue
        kind = step.kind.lower()
        change = {"replicas": step.replicas} if isinstance(step, Scale) else _new_fields(step.patch)
        if kind.startswith(("horizontal", "hpa")):
            change = {"replicas": change.get("minReplicas", 0)}
        elif not kind.startswith(_SCALED):
            continue
        spec = specs.get((step.namespace, step.name), {}) | change
        patched = {"kind": "Job" if kind.startswith("job") else "Deployment", "spec": spec}
        yield step.namespace, step.name, initial_pods(patched)


def _new_fields(patch: Any) -> Object:
    """Return the fields of ``spec`` that a merge patch or a JSON patch sets."""
    if not isinstance(patch, list | tuple):
        return _member(patch, "spec")
    return {
        str(operation.get("path")).removeprefix("/spec/"): operation.get("value")
        for operation in patch
        if isinstance(operation, dict) and operation.get("op") in ("add", "replace")
    }


def _room_for_pods(topology: Topology) -> int:
    return sum(
        max(pool.count, pool.most) * _amount(dict(pool.capacity).get("pods"), _PODS_PER_NODE)
        for pool in topology.pools
    )


def _pod_quota(obj: Object) -> int:
    hard = _member(_member(obj, "spec"), "hard") if obj.get("kind") == "ResourceQuota" else {}
    return _amount(hard.get("pods", hard.get("count/pods")), PODS_MAX + 1)


def _amount(quantity: Any, default: int) -> int:
    try:
        return default if quantity is None else quantity_value(str(quantity))
    except MalformedQuantity:
        return default


def _member(holder: Any, key: str) -> Object:
    """Return a map inside an object that has not been validated; empty if it is something else."""
    member = holder.get(key) if isinstance(holder, dict) else None
    return member if isinstance(member, dict) else {}


def _name_of(obj: Object) -> str:
    return str(_member(obj, "metadata").get("name"))


def _namespace_of(obj: Object) -> str:
    return str(_member(obj, "metadata").get("namespace") or "default")


def _check_clients(scenario: "Scenario") -> None:
    count = max(scenario.api_clients.count, sum(clients.count for clients in scenario.clients))
    if max(count, scenario.api_clients.keys) > _CLIENTS_MAX:
        noun = "clients" if count > _CLIENTS_MAX else "keys"
        raise InvalidScenario(
            f"there are more {noun} than the limit of {_CLIENTS_MAX:,}: give fewer; many clients "
            "of the API are cheaper as 'load'",
            literal="count" if count > _CLIENTS_MAX else "keys",
        )
    period_s = min([scenario.api_clients.period_s, *(calls.period_s for calls in scenario.calls)])
    if period_s < _CALL_PERIOD_MIN_S:
        raise InvalidScenario(
            f"a client calls every {period_s:g} s, and the limit is {_CALL_PERIOD_MIN_S:g} s: give "
            "a longer period_s"
        )
    nodes = scenario.topology.nodes
    rate = sum((len(calls.hosts) or nodes) / calls.period_s for calls in scenario.calls)
    if (total := rate * scenario.chaos_s) > _CALLS_MAX:
        raise InvalidScenario(
            f"the clients would make {total:,.0f} calls, and the limit is {_CALLS_MAX:,}: give a "
            "longer period_s, fewer hosts, or a shorter chaos_s"
        )
