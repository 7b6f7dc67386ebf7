"""The oracle for garbage collection: exactly the objects without an owner are deleted."""

from collections import OrderedDict, deque
from typing import ClassVar, Final

from kactors.actors import Actor
from kactors.api.meta import is_being_deleted, namespace_of, owners_of, uid_of
from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.api.requests import ApiRequest, ApiResponse
from kactors.apiserver.authentication.user import User, service_account_user
from kactors.evidence.notice import Notice
from kactors.runtime.clock import NANOSECONDS
from kactors.scenario.oracle import Oracle, Scene
from kactors.scenario.runner.ground_truth import Change
lazy from kactors.apiserver.server import ApiServer
lazy from kactors.controllers.garbage_collector.controller import IGNORED
lazy from kactors.scenario.why.objects import thing

_COLLECTOR: Final = service_account_user("kube-system", "generic-garbage-collector").name
_REMEMBERED: Final = 10_000
#: So many deletions within this time show a backlog of the collector, whose rate is limited.
_BUSY_DELETIONS: Final = 10
_BUSY_NS: Final = 5 * NANOSECONDS
_STILL_BUSY: Final = (
    "the garbage collector was still at work when the run ended, so orphans were not checked: "
    "give the scenario more converge_s"
)


class GarbageCollection(Oracle):
    """The garbage collector deletes all objects whose owners are gone, and no others.

    The user of each deletion is known from the apiservers' audit log. Catches k8s#88097 and #65200
    (dependents processed before their owners are in the graph) and k8s#109748 (orphans that remain
    because their owner was deleted while no collector watched).
    """

    name: ClassVar[str] = "garbage collection"

    def __init__(self, scene: Scene) -> None:
        super().__init__(scene)
        #: uid -> the object, for all that exist and have been seen to change.
        self._living: dict[str, Object] = {}
        self._deleted: OrderedDict[tuple[str, str, str], Object] = OrderedDict()
        self._deletions_ns: deque[int] = deque(maxlen=_BUSY_DELETIONS)
        scene.truth.on_change.append(self._on_change)
        scene.cluster.observer.on_made.append(self._on_actor_created)

    def _on_change(self, change: Change) -> None:
        if change.before is not None:
            self._living.pop(uid_of(change.before), None)
        if change.after is not None:
            self._living[uid_of(change.after)] = change.after
        elif change.before is not None:
            key = (change.resource, change.namespace, change.name)
            self._deleted[key] = change.before
            self._deleted.move_to_end(key)
            if len(self._deleted) > _REMEMBERED:
                self._deleted.popitem(last=False)

    def _on_actor_created(self, host: str, actor: Actor) -> None:
        del host
        if isinstance(actor, ApiServer):
            actor.audit.append(self._check_delete_request)

    def _check_delete_request(self, user: User, request: ApiRequest, response: ApiResponse) -> None:
        if request.verb != "delete" or response.code >= 300 or user.name != _COLLECTOR:
            return
        self._deletions_ns.append(self.scene.now_ns)
        qualified = f"{request.resource}.{request.group}"  # if two groups have that plural
        resource = qualified if qualified in self.scene.truth.names() else request.resource
        key = (resource, request.namespace, request.name)
        gone = self.scene.truth.get(*key) or self._deleted.get(key)
        for reference in owners_of(gone) if gone is not None else ():
            owner = self._living.get(reference["uid"])
            if owner is not None and not is_being_deleted(owner):
                rule = "still exists; it may only delete objects whose owners are all gone"
                if (elsewhere := namespace_of(owner)) not in ("", request.namespace):
                    rule = f"is in namespace {elsewhere}; an owner in another namespace is ignored"
                self.object_to(
                    "the collector deletes what is owned",
                    f"The garbage collector deleted {thing(*key)}, though its owner "
                    f"{reference['kind']} {reference['name']} {rule}",
                )
                return

    def waits(self) -> bool:
        """Return whether an orphan is left: the collector needs time for many dependents."""
        return bool(self._orphan_text())

    def finish(self, *, converged: bool) -> None:
        """Check for objects whose owners are gone, and whose deletion has not begun."""
        if not converged or not (text := self._orphan_text()):
            return
        since_ns = self.scene.now_ns - _BUSY_NS
        if sum(at_ns > since_ns for at_ns in self._deletions_ns) == _BUSY_DELETIONS:
            self.scene.limits_met.append(Notice("check-incomplete", _STILL_BUSY, check=self.name))
        else:
            self.object_to("an orphan is left", text[0].upper() + text[1:])

    def _orphan_text(self) -> str:
        for resource in (name for name in self.scene.truth.names() if name not in IGNORED):
            for (namespace, name), obj in self.scene.truth.objects(resource).items():
                owners = owners_of(obj)
                if not owners or any(owner["uid"] in self._living for owner in owners):
                    continue
                scopes = [self._is_namespaced(owner) for owner in owners]
                if is_being_deleted(obj) or None in scopes:
                    continue
                rule = "the garbage collector should have deleted it"
                if any(scopes) and not namespace:
                    rule = "a cluster-scoped object with a namespaced owner is never collected"
                return (
                    f"{thing(resource, namespace, name, obj)} still exists, though its owner "
                    f"{owners[0]['kind']} {owners[0]['name']} is gone; {rule}"
                )
        return ""

    def _is_namespaced(self, owner: Object) -> bool | None:
        """Return None for a kind that is not served: no collector can tell that it is gone."""
        group = owner["apiVersion"].rpartition("/")[0]
        for definition in self.scene.truth.objects("customresourcedefinitions").values():
            spec = definition["spec"]
            if (spec["group"], spec["names"]["kind"]) == (group, owner["kind"]):
                return bool(spec["scope"] == "Namespaced")
        resource = REGISTRY.find_kind(owner["apiVersion"], owner["kind"])
        return None if resource is None else resource.namespaced
