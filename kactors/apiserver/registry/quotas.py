"""ResourceQuotas: refuses writes that would exceed a quota of the namespace.

The usage of an object is added to ``status.used`` in the same transaction that writes the object.
So replicas that write concurrently cannot exceed a quota together. All other updates are made by
the quota controller: it fills the status of a new quota, which has no effect until then, and
subtracts the usage of deleted and completed objects.

Source: ``pkg/admission/plugin/resourcequota/controller.go`` of k8s.io/apiserver (`CheckRequest`);
upstream updates the quota's status in a separate write, before that of the object.
"""

from collections.abc import Container, Iterable, Mapping, Sequence

from kactors.api.codec import decode, encode
from kactors.api.errors import ApiError, Forbidden
from kactors.api.meta import name_of
from kactors.api.objects import Object, field, replaced
from kactors.api.quantity import Quantity, parse_quantity
from kactors.api.quota_usage import (
    IGNORED,
    Usage,
    counted_names,
    in_scope,
    is_terminating,
    matching_scopes,
    missing_resources,
    scopes_of,
    usage_of,
)
from kactors.api.resource import Resource
from kactors.apiserver.backend import Backend
from kactors.apiserver.cache.watchers import Scope
from kactors.apiserver.storage import Stored
from kactors.interpreter import classes


@classes.frozen(kw_only=True)
class LimitedResource:
    """A resource that can be used only if a quota covers it.

    The fields are those of upstream's ``ResourceQuotaConfiguration``.

    Attributes:
        resource: the plural name.
        match_contains: substrings of the usage names to limit, such as
            ``.storageclass.storage.k8s.io/requests.storage``.
        match_scopes: scope selectors as in the spec of a quota; they apply to objects of all
            resources.
    """

    api_group: str = ""
    resource: str
    match_contains: tuple[str, ...] = ()
    match_scopes: tuple[Object, ...] = ()


@classes.frozen
class QuotaChange:
    """A write of one object, for which quotas are checked.

    Attributes:
        before: the present state; None for a new object.
        after: the new state; None for a deletion.
        subresource: the subresource that is written; empty for the object itself.
    """

    resource: Resource
    namespace: str
    before: Object | None
    after: Object | None
    subresource: str = ""

    @property
    def kind(self) -> tuple[str, str]:
        """The API group and the plural name of the resource."""
        return self.resource.group, self.resource.plural

    def may_use_more(self) -> bool:
        """Return whether the write can increase the usage of a quota.

        Source: ``Handles`` of each evaluator.
        """
        before, after, part = self.before, self.after, self.subresource
        if after is None:
            return False
        match self.kind:
            case ("", "pods"):
                if part or before is None:
                    return part in {"", "resize"}
                return is_terminating(before) != is_terminating(after)
            case ("", "persistentvolumeclaims"):
                return part in {"", "status"}
            case ("", "services") | ("resource.k8s.io", "resourceclaims"):
                return not part
        return before is None and not part


class Quotas:
    """The quotas of all namespaces, as one replica sees them.

    Args:
        backend: provides the watch caches.
        limited: the resources that can be used only if a quota covers them.
    """

    def __init__(self, backend: Backend, limited: Sequence[LimitedResource] = ()) -> None:
        self._backend = backend
        self._limited = limited

    def count(self, resource: Resource, namespace: str) -> bool:
        """Return whether any quota in a namespace may apply to a resource."""
        cache = self._backend.caches.of("", "resourcequotas")
        ignored = (resource.group, resource.plural) in IGNORED
        return bool(namespace) and not ignored and (bool(self._limited) or not cache.empty)

    async def charge(self, change: QuotaChange, *, again: bool) -> tuple[Stored, ...]:
        """Return the quotas with the usage of a changed object added.

        Args:
            change: the write of the object.
            again: whether this is a retry after a conflict, so that the cache may be outdated.

        Raises:
            Forbidden: a quota would be exceeded, or the object does not specify its usage.
        """
        if not change.may_use_more():
            return ()
        quotas: list[tuple[Stored, Object]] = []
        cache = self._backend.caches.of("", "resourcequotas")
        for entry in tuple(cache.select(Scope(change.namespace))):
            if not again:
                stored = Stored(entry.key, entry.body, entry.revision, entry.lease)
                quotas.append((stored, entry.object))
            elif (latest := await self._backend.storage.get(entry.key)) is not None:
                quotas.append((latest, decode(latest.body, latest.revision)))
        try:
            return self._charged(quotas, change)
        except Forbidden:
            if again:
                raise
            # The controller may have given something back a moment ago.
            return await self.charge(change, again=True)

    def _charged(
        self, quotas: list[tuple[Stored, Object]], change: QuotaChange
    ) -> tuple[Stored, ...]:
        """Return the quotas whose usage grows, with the new usage.

        Source: ``CheckRequest``.
        """
        after = change.after
        assert after is not None, "what goes uses nothing"
        concerned = [
            (stored, quota, names)
            for stored, quota in quotas
            if (names := counted_names(*change.kind, field(quota, "status", "hard", default={})))
            and in_scope(quota, *change.kind, after)
        ]
        for _, quota, names in concerned:
            if change.kind == ("", "pods") and (lacking := missing_resources(after, names)):
                why = f"failed quota: {name_of(quota)}: must specify {lacking}"
                raise _forbidden_error(change, why)
            if any(name not in field(quota, "status", "used", default={}) for name in names):
                listed = ",".join(sorted(names))
                why = f"status unknown for quota: {name_of(quota)}, resources: {listed}"
                raise _forbidden_error(change, why)
        now_ns = self._backend.wall_ns()
        usage = usage_of(*change.kind, after, now_ns=now_ns)
        if self._limited:
            covered = {name for *_, counted in concerned for name in counted}
            self._check_covered(change, usage, covered, [quota for _, quota in quotas])
        if concerned and (below := sorted(name for name in usage if usage[name].nanos < 0)):
            why = f"quota usage is negative for resource(s): {','.join(below)}"
            raise _forbidden_error(change, why)
        charged = []
        for stored, quota, _ in concerned:
            more = dict(usage)
            if change.before is not None and in_scope(quota, *change.kind, change.before):
                less = usage_of(*change.kind, change.before, now_ns=now_ns)
                more = {
                    name: amount - less[name] if name in less else amount
                    for name, amount in usage.items()
                }
            used = _with(quota, change, more)
            if used is not None:
                charged.append(
                    stored._replace(body=encode(replaced(quota, used, "status", "used")))
                )
        return tuple(charged)

    def _check_covered(
        self, change: QuotaChange, usage: Usage, covered: Container[str], quotas: Iterable[Object]
    ) -> None:
        """Refuse the use of a limited resource that no quota covers.

        Args:
            change: the write of the object.
            covered: the usage names that quotas count for the object.
            quotas: all quotas of the namespace.
        """
        after = change.after
        if after is None or not _grows(change, usage, self._backend.wall_ns()):
            return
        parts = [
            part
            for limited in self._limited
            if (limited.api_group, limited.resource) == change.kind
            for part in limited.match_contains
        ]
        lacking = [
            name
            for name in sorted(usage)
            if usage[name].nanos > 0 and name not in covered and any(part in name for part in parts)
        ]
        if lacking:
            raise _forbidden_error(change, f"insufficient quota to consume: {','.join(lacking)}")
        wanted = [scope for limited in self._limited for scope in limited.match_scopes]
        scopes = [scope for quota in quotas for scope in scopes_of(quota)]
        known = {scope["scopeName"] for scope in matching_scopes(scopes, *change.kind, after)}
        bare = [
            scope
            for scope in matching_scopes(wanted, *change.kind, after)
            if scope["scopeName"] not in known
        ]
        if bare:
            texts = [
                f"{{{scope['scopeName']} {scope['operator']} "
                f"[{' '.join(scope.get('values') or ())}]}}"
                for scope in bare
            ]
            raise ApiError(f"insufficient quota to match these scopes: [{' '.join(texts)}]")


def _grows(change: QuotaChange, usage: Usage, now_ns: int) -> bool:
    """Return whether a write uses more of any resource than the previous state."""
    before = {} if change.before is None else usage_of(*change.kind, change.before, now_ns=now_ns)
    return any(
        amount.nanos > (before[name].nanos if name in before else 0)
        for name, amount in usage.items()
    )


def _with(quota: Object, change: QuotaChange, more: Usage) -> Mapping[str, str] | None:
    """Return a quota's usage including that of a write; None if the write adds nothing.

    Raises:
        Forbidden: the quota would be exceeded.
    """
    hard: Mapping[str, str] = quota["status"]["hard"]
    before: Mapping[str, str] = quota["status"]["used"]
    asked = {name: more[name] for name in sorted(hard) if name in more and more[name].nanos > 0}
    if not asked:
        return None
    used = {name: parse_quantity(before[name]) + amount for name, amount in asked.items()}
    over = [name for name, amount in used.items() if parse_quantity(hard[name]) < amount]
    if over and change.subresource != "status":
        raise _forbidden_error(
            change,
            f"exceeded quota: {name_of(quota)}, requested: {_amounts_text(over, asked)}, "
            f"used: {_amounts_text(over, before)}, limited: {_amounts_text(over, hard)}",
        )
    # Upstream sends the sums as text, and one without a binary suffix is read as decimal.
    return {**before, **{name: str(parse_quantity(str(amount))) for name, amount in used.items()}}


def _forbidden_error(change: QuotaChange, why: str) -> Forbidden:
    group, plural = change.kind
    return Forbidden(plural, name_of(change.after or {}), why, group=group)


def _amounts_text(names: list[str], amounts: Mapping[str, Quantity] | Mapping[str, str]) -> str:
    return ",".join(f"{name}={amounts[name]}" for name in names)
