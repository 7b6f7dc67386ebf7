"""The status conditions that the apiserver itself maintains.

| kind | condition | meaning |
|---|---|---|
| FlowSchema | `Dangling` | its priority level does not exist |
| APIService | `Available` | requests for its version of the group are served |
| ServiceCIDR `kubernetes` | `Ready` | Services can get its addresses; set once |

Source: ``staging/src/k8s.io/apiserver/pkg/util/flowcontrol/apf_controller.go`` of Kubernetes,
`syncFlowSchemaStatuses`; ``pkg/controlplane/controller/defaultservicecidr``; kube-aggregator
``pkg/controllers/status/remote/remote_available_controller.go``.
"""

from collections.abc import Callable, Mapping
from typing import Final

from kactors.api.errors import ApiError, NotFound
from kactors.api.meta import get_condition, name_of, with_condition
from kactors.api.objects import Object, field, replaced
from kactors.apiserver.authentication.user import LOOPBACK
from kactors.apiserver.cache.watchers import EVERYTHING
from kactors.apiserver.registry.object_store import ObjectStore
from kactors.apiserver.registry.write import Write
from kactors.apiserver.service_cidrs import DEFAULT_NAME
from kactors.apiserver.storage import ETCD_ERRORS
from kactors.runtime import Event, sleep

_FLOW_CONTROL: Final = "flowcontrol.apiserver.k8s.io"
_NETWORKING: Final = "networking.k8s.io"
_REGISTRATION: Final = "apiregistration.k8s.io"
#: The resources whose changes can change a condition.
FOLLOWED: Final = (
    (_FLOW_CONTROL, "flowschemas"),
    (_FLOW_CONTROL, "prioritylevelconfigurations"),
    (_NETWORKING, "servicecidrs"),
    (_REGISTRATION, "apiservices"),
)
_PAUSE_SECONDS: Final = 0.5
Decision = Callable[[ObjectStore, Object], Object | None]
"""Returns the condition that an object should have; None if that is not the apiserver's concern."""


def _dangling_condition(store: ObjectStore, schema: Object) -> Object:
    name = field(schema, "spec", "priorityLevelConfiguration", "name", default="")
    levels = store.backend.caches.of(_FLOW_CONTROL, "prioritylevelconfigurations")
    missing = levels.get("", name) is None
    refers = f'This FlowSchema references the PriorityLevelConfiguration object named "{name}"'
    return {
        "type": "Dangling",
        "status": "True" if missing else "False",
        "lastTransitionTime": store.backend.now(),
        "reason": "NotFound" if missing else "Found",
        "message": f"{refers} but there is no such object"
        if missing
        else f"{refers} and it exists",
    }


def _ready_condition(store: ObjectStore, cidr: Object) -> Object | None:
    if name_of(cidr) != DEFAULT_NAME or get_condition(cidr, "Ready") is not None:
        return None  # the controller manager looks after it
    return {
        "type": "Ready",
        "status": "True",
        "lastTransitionTime": store.backend.now(),
        "reason": "",
        "message": "Kubernetes default Service CIDR is ready",
    }


def _available_condition(store: ObjectStore, api: Object) -> Object | None:
    spec = api["spec"]
    service = spec.get("service")
    if not service:
        return None  # it has been available since its creation
    status, reason, message = "True", "Passed", "all checks passed"
    if not store.backend.registry.has_version(spec["group"], spec["version"]):
        problem = store.backend.extension_problems.get(name_of(api))
        if problem is None:
            return None  # this replica has not checked its server yet
        if problem:
            status, reason, message = "False", "FailedDiscoveryCheck", problem
    return {
        "type": "Available",
        "status": status,
        "lastTransitionTime": store.backend.now(),
        "reason": reason,
        "message": message,
    }


_DECISIONS: Final[Mapping[tuple[str, str], Decision]] = {
    (_FLOW_CONTROL, "flowschemas"): _dangling_condition,
    (_NETWORKING, "servicecidrs"): _ready_condition,
    (_REGISTRATION, "apiservices"): _available_condition,
}


class ConditionKeeper:
    """Updates the status conditions that the apiserver maintains."""

    def __init__(self) -> None:
        self._news = Event()

    def changed(self) -> None:
        """Signal that the objects have changed."""
        self._news.set()

    async def run(self, store: ObjectStore) -> None:
        """Write missing or outdated conditions until cancelled."""
        reported = None
        while True:
            await self._news.wait()
            self._news = Event()
            # Each check of the extension servers is reported once. Replicas with different results
            # would otherwise overwrite each other as fast as etcd can write.
            checked = store.backend.extension_problems
            try:
                for (group, plural), decide in _DECISIONS.items():
                    for entry in tuple(store.backend.caches.of(group, plural).select(EVERYTHING)):
                        if group == _REGISTRATION and checked is reported and entry.name in checked:
                            continue
                        await self._update_condition(store, (group, plural), entry.object, decide)
                reported = checked
            except (ApiError, *ETCD_ERRORS):
                await sleep(_PAUSE_SECONDS)
                self._news.set()

    async def _update_condition(
        self, store: ObjectStore, kind: tuple[str, str], obj: Object, decide: Decision
    ) -> None:
        wanted = decide(store, obj)
        if wanted is None or _has_condition(obj, wanted):
            return
        resource = store.backend.registry.get(kind[0], "v1", kind[1])
        write = Write(LOOPBACK, resource, "", name_of(obj), "status", is_patch=True)

        def change(old: Object | None) -> Object:
            """Return the object with the new condition."""
            if old is None:
                raise write.not_found()
            conditions = field(old, "status", "conditions", default=())
            return replaced(old, with_condition(conditions, wanted), "status", "conditions")

        try:
            await store.update(write, change)
        except NotFound:
            return


def _has_condition(obj: Object, wanted: Object) -> bool:
    condition = get_condition(obj, wanted["type"]) or {}
    return all(condition.get(name) == wanted[name] for name in ("status", "reason", "message"))
