"""The default FlowSchemas and PriorityLevelConfigurations of a cluster.

Source: ``staging/src/k8s.io/apiserver/pkg/apis/flowcontrol/bootstrap/default.go`` of Kubernetes.
"""

from collections.abc import Callable, Sequence
from typing import Final

from kactors.api.errors import AlreadyExists, ApiError
from kactors.api.meta import name_of
from kactors.api.objects import Object, deep_copy
from kactors.apiserver.authentication.user import (
    AUTHENTICATED,
    KUBE_CONTROLLER_MANAGER,
    KUBE_SCHEDULER,
    LOOPBACK,
    NODES,
    SERVICE_ACCOUNTS,
    SYSTEM_PRIVILEGED,
    UNAUTHENTICATED,
)
from kactors.apiserver.registry.object_store import ObjectStore
from kactors.apiserver.registry.write import Write
from kactors.apiserver.storage import ETCD_ERRORS
from kactors.runtime import sleep

_VERSION: Final = "flowcontrol.apiserver.k8s.io/v1"
_ALL: Final = ["*"]
EXEMPT: Final = "exempt"
CATCH_ALL: Final = "catch-all"


#: The objects that exist in every cluster, with exactly these values.
MANDATORY: Final = (EXEMPT, CATCH_ALL)


#: Name: share of the server, percentage of it that others may use, queues, queues of each flow.
_LEVELS: Final = {
    "system": (30, 33, 64, 6),
    "node-high": (40, 25, 64, 6),
    "leader-election": (10, 0, 16, 4),
    "workload-high": (40, 50, 128, 6),
    "workload-low": (100, 90, 128, 6),
    "global-default": (20, 50, 128, 6),
    CATCH_ALL: (5, 0, 0, 0),
}
_QUEUE_LENGTH: Final = 50


def _group_subject(name: str) -> Object:
    return {"kind": "Group", "group": {"name": name}}


def _user_subject(name: str) -> Object:
    return {"kind": "User", "user": {"name": name}}


_KUBE_SYSTEM: Final[Object] = {
    "kind": "ServiceAccount",
    "serviceAccount": {"name": "*", "namespace": "kube-system"},
}
_EVERYBODY: Final = (_group_subject(UNAUTHENTICATED), _group_subject(AUTHENTICATED))
_ELECTION_VERBS: Final = ("get", "create", "update")


def _resource_rule(
    groups: Sequence[str] = _ALL,
    resources: Sequence[str] = _ALL,
    verbs: Sequence[str] = _ALL,
    namespaces: Sequence[str] = _ALL,
    *,
    cluster: bool = False,
) -> Object:
    rule: Object = {
        "verbs": list(verbs),
        "apiGroups": list(groups),
        "resources": list(resources),
        "namespaces": list(namespaces),
    }
    return {**rule, "clusterScope": True} if cluster else rule


def _elections(namespace: str) -> tuple[Object, Object]:
    """Return the rules for the objects that leader election in a namespace uses."""
    old = ("endpoints", "configmaps")
    return (
        _resource_rule([""], old, _ELECTION_VERBS, [namespace]),
        _resource_rule(["coordination.k8s.io"], ["leases"], _ELECTION_VERBS),
    )


#: Name, level, precedence, distinguisher, subjects, and the rules unless all requests match.
_SCHEMAS: Final[Sequence[tuple[str, str, int, str, Sequence[Object], Sequence[Object]]]] = (
    (EXEMPT, EXEMPT, 1, "", (_group_subject(SYSTEM_PRIVILEGED),), ()),
    ("system-leader-election", "leader-election", 100, "ByUser",
     (_user_subject(KUBE_CONTROLLER_MANAGER), _user_subject(KUBE_SCHEDULER), _KUBE_SYSTEM),
     _elections("kube-system")),
    ("workload-leader-election", "leader-election", 200, "ByUser", (_KUBE_SYSTEM,),
     _elections("*")),
    ("system-node-high", "node-high", 400, "ByUser", (_group_subject(NODES),),
     (_resource_rule([""], ["nodes", "nodes/status"], cluster=True),
      _resource_rule(["coordination.k8s.io"], ["leases"]))),
    ("system-nodes", "system", 500, "ByUser", (_group_subject(NODES),), ()),
    ("kube-controller-manager", "workload-high", 800, "ByNamespace",
     (_user_subject(KUBE_CONTROLLER_MANAGER),), ()),
    ("kube-scheduler", "workload-high", 800, "ByNamespace", (_user_subject(KUBE_SCHEDULER),), ()),
    ("kube-system-service-accounts", "workload-high", 900, "ByNamespace", (_KUBE_SYSTEM,), ()),
    ("service-accounts", "workload-low", 9000, "ByUser", (_group_subject(SERVICE_ACCOUNTS),), ()),
    ("global-default", "global-default", 9900, "ByUser", _EVERYBODY, ()),
    (CATCH_ALL, CATCH_ALL, 10_000, "ByUser", _EVERYBODY, ()),
)  # fmt: skip


def priority_levels() -> list[Object]:
    """Return the default PriorityLevelConfigurations."""
    levels = [_priority_level(EXEMPT, {"type": "Exempt", "exempt": {}})]
    for name, (shares, lendable, queues, hand) in _LEVELS.items():
        response: Object = {"type": "Reject"}
        if queues:
            queuing = {"queues": queues, "handSize": hand, "queueLengthLimit": _QUEUE_LENGTH}
            response = {"type": "Queue", "queuing": queuing}
        limited = {
            "nominalConcurrencyShares": shares,
            "lendablePercent": lendable,
            "limitResponse": response,
        }
        levels.append(_priority_level(name, {"type": "Limited", "limited": limited}))
    return levels


def _priority_level(name: str, spec: Object) -> Object:
    return {
        "apiVersion": _VERSION,
        "kind": "PriorityLevelConfiguration",
        "metadata": {"name": name},
        "spec": spec,
    }


def flow_schemas() -> list[Object]:
    """Return the default FlowSchemas."""
    return [_flow_schema(*row) for row in _SCHEMAS]


def _flow_schema(
    name: str,
    level: str,
    precedence: int,
    by: str,
    subjects: Sequence[Object],
    rules: Sequence[Object],
) -> Object:
    rule: Object = {"subjects": list(subjects)}
    rule["resourceRules"] = list(rules) or [_resource_rule(cluster=True)]
    if not rules:
        rule["nonResourceRules"] = [{"verbs": _ALL, "nonResourceURLs": _ALL}]
    spec: Object = {
        "priorityLevelConfiguration": {"name": level},
        "matchingPrecedence": precedence,
        "rules": [rule],
    }
    if by:
        spec["distinguisherMethod"] = {"type": by}
    return {
        "apiVersion": _VERSION,
        "kind": "FlowSchema",
        "metadata": {"name": name},
        "spec": spec,
    }


_INTERVAL_SECONDS: Final = 1.0


class FlowControlUpkeep:
    """Creates and restores the default objects in the background of a replica.

    The mandatory ones get their specs back when they are changed. The others are created at each
    start of a replica, if they are missing.

    Source: ``pkg/registry/flowcontrol/ensurer`` of Kubernetes.

    Args:
        store: writes the objects.
        log: called with each log message.
    """

    def __init__(self, store: ObjectStore, log: Callable[[str], None]) -> None:
        self._store = store
        self._log = log
        self._defaults = [*priority_levels(), *flow_schemas()]
        registry = store.backend.registry
        self._levels = registry.of_object(self._defaults[0])
        self._schemas = registry.of_object(self._defaults[-1])

    async def run(self) -> None:
        """Create the default objects, and restore the mandatory ones, until cancelled."""
        version = None
        created = False
        while True:
            backend = self._store.backend
            caches = backend.cache_of(self._levels), backend.cache_of(self._schemas)
            current = tuple(cache.version for cache in caches)
            if current != version:
                try:
                    for wanted in self._defaults:
                        if not created or name_of(wanted) in MANDATORY:
                            await self._create_or_update(wanted)
                    created = True
                    version = current
                except (ApiError, *ETCD_ERRORS) as problem:
                    self._log(f"flow control: the objects are not as they should be: {problem}")
            await sleep(_INTERVAL_SECONDS)

    async def _create_or_update(self, wanted: Object) -> None:
        resource = self._store.backend.registry.of_object(wanted)
        name = name_of(wanted)
        stored = self._store.backend.cached(resource, "", name)
        if stored is None:
            try:
                await self._store.create(Write(LOOPBACK, resource, name=name), deep_copy(wanted))
            except AlreadyExists:  # another replica was faster
                return
        elif name in MANDATORY:
            complete = deep_copy(wanted)
            resource.strategy.default(complete)
            if stored["spec"] != complete["spec"]:
                change = {"spec": complete["spec"]}
                write = Write(LOOPBACK, resource, name=name)
                await self._store.update(write, lambda old: {**deep_copy(old or {}), **change})
