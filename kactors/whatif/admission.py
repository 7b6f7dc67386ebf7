"""Admission of new pods and claims, by the policies in the dump.

The plugins are those of `kactors.apiserver.admission`, and read the objects of the dump.
"""

from collections import Counter
from collections.abc import Coroutine, Iterator, Sequence
from functools import partial
from types import SimpleNamespace
from typing import Any, Final, cast

from kactors.api.dumps.dump import Dump
from kactors.api.errors import ApiError
from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, deep_copy, field
from kactors.api.quantity import Quantity, parse_quantity
from kactors.api.quota_usage import in_scope, missing_resources, usage_of
from kactors.api.registry import REGISTRY
from kactors.api.resource import Resource
from kactors.apiserver.admission.defaults import DefaultStorageClass
from kactors.apiserver.admission.limit_ranger import LimitRanger
from kactors.apiserver.admission.plugin import AdmissionRequest, Operation, Plugin
from kactors.apiserver.admission.pods import RuntimeClass
from kactors.apiserver.authentication.user import User
from kactors.apiserver.backend import Backend
from kactors.apiserver.cache.watchers import Scope

_USER: Final = User("kactors")


class Admission:
    """Admits new pods and claims.

    Args:
        dump: the cluster, with the added objects.
        removed: the replaced pods, which no longer count towards quotas.
    """

    def __init__(self, dump: Dump, removed: Sequence[Object] = ()) -> None:
        backend = cast("Backend", _DumpedBackend(dump))
        self._plugins: dict[str, list[Plugin]] = {
            "Pod": [LimitRanger(backend)],
            "PersistentVolumeClaim": [DefaultStorageClass(backend), LimitRanger(backend)],
        }
        self._dump = dump
        self._missing: dict[str, None] = {}
        if dump.of("RuntimeClass"):
            self._plugins["Pod"].append(RuntimeClass(backend))
        self._quotas = [_Quota(quota, dump, removed) for quota in dump.of("ResourceQuota")]

    def admit(self, obj: Object) -> tuple[Object, str]:
        """Return an object after admission, and the reason if it is rejected.

        Args:
            obj: a pod or PersistentVolumeClaim; other objects are returned unchanged.
        """
        plugins = self._plugins.get(obj["kind"])
        if plugins is None:
            return obj, ""
        admitted: Object = deep_copy(obj)
        request = AdmissionRequest(
            Operation.CREATE,
            _USER,
            REGISTRY.of_kind("v1", obj["kind"]),
            namespace=namespace_of(obj),
            name=name_of(obj),
            object=admitted,
        )
        try:
            for plugin in plugins:
                _run_without_waiting(plugin.admit(request))
            for plugin in plugins:
                _run_without_waiting(plugin.validate(request))
        except ApiError as problem:
            return admitted, str(problem)
        name = field(admitted, "spec", "runtimeClassName")
        if name and not self._dump.of("RuntimeClass"):
            self._missing[f"the runtime class {name!r}, whose overhead is not counted"] = None
        if obj["kind"] != "Pod" and not self._dump.of("StorageClass"):
            self._missing["storage classes, so new claims only get existing volumes"] = None
        for quota in self._quotas:
            if refusal := quota.refusal(admitted):
                return admitted, refusal
        for quota in self._quotas:
            quota.used.update(quota.usage_of(admitted))
        return admitted, ""

    def notes(self) -> Iterator[str]:
        """Yield a sentence for each missing object."""
        return (f"not in the dump: {description}" for description in self._missing)


def _run_without_waiting(work: Coroutine[Any, Any, None]) -> None:
    """Run a coroutine that never suspends, because all objects are available."""
    try:
        work.send(None)
    except StopIteration:
        return
    raise AssertionError("a plugin waits for something that a dump does not have")


class _DumpedBackend:
    """The part of `Backend` that admission plugins use, backed by a dump."""

    registry = REGISTRY

    def __init__(self, dump: Dump) -> None:
        self._dump = dump
        self.caches = self

    def of(self, group: str, plural: str) -> SimpleNamespace:
        """Return the cache of a resource."""
        return SimpleNamespace(select=partial(self._select, REGISTRY.get(group, "v1", plural).kind))

    def _select(self, kind: str, scope: Scope) -> list[SimpleNamespace]:
        objects, wanted = self._dump.of(kind), scope.namespace
        return [SimpleNamespace(object=obj) for obj in objects if wanted in {"", namespace_of(obj)}]

    async def find(self, resource: Resource, namespace: str, name: str) -> Object | None:
        """Return an object; None if it does not exist."""
        for obj in self._dump.of(resource.kind):
            if name_of(obj) == name and namespace_of(obj) == namespace:
                return obj
        return None


class _Quota:
    """A ResourceQuota with its usage; amounts are in units of 10**-9."""

    def __init__(self, quota: Object, dump: Dump, removed: Sequence[Object]) -> None:
        self._quota = quota
        hard = field(quota, "spec", "hard", default={})
        self._hard = {name: parse_quantity(text) for name, text in hard.items()}
        used = field(quota, "status", "used", default={})
        self.used = Counter({name: parse_quantity(text).nanos for name, text in used.items()})
        for pod in removed if used else ():
            self.used.subtract(self.usage_of(pod))
        # A quota from a manifest has no status.
        for obj in () if used else (*dump.of("Pod"), *dump.of("PersistentVolumeClaim")):
            self.used.update(self.usage_of(obj))

    def usage_of(self, obj: Object) -> dict[str, int]:
        """Return the amounts of a pod or claim that the quota counts."""
        plural = f"{obj['kind'].lower()}s"
        if not self._covers(plural, obj):
            return {}
        usage = usage_of("", plural, obj)
        return {name: usage[name].nanos for name in usage if name in self._hard}

    def _covers(self, plural: str, obj: Object) -> bool:
        quota = self._quota
        return namespace_of(obj) == namespace_of(quota) and in_scope(quota, "", plural, obj)

    def refusal(self, obj: Object) -> str:
        """Return why the quota does not admit a new pod or claim; empty if it does."""
        lacking = obj["kind"] == "Pod" and missing_resources(obj, self._hard)
        if lacking and self._covers("pods", obj):
            return f"failed quota: {name_of(self._quota)}: must specify {lacking}"
        usage = self.usage_of(obj)
        over = [name for name in usage if self.used[name] + usage[name] > self._hard[name].nanos]
        if not over:
            return ""
        name = over[0]
        form = self._hard[name].format
        used, asked = Quantity(self.used[name], form), Quantity(usage[name], form)
        return (
            f"exceeded quota: {name_of(self._quota)}, requested: {name}={asked}, "
            f"used: {name}={used}, limited: {name}={self._hard[name]}"
        )
