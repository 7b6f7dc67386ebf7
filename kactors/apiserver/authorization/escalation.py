"""Privilege escalation check: refuses roles and bindings that grant more than their author has.

Exceptions are members of ``system:masters``, users with the verb ``escalate`` on the role, and
users with the verb ``bind`` on the role that a binding refers to. An update that changes finalizers
or owners alone is let through, so that the garbage collector can do its work.

Source: ``pkg/registry/rbac/{role,clusterrole,rolebinding,clusterrolebinding}/policybased`` and
``pkg/registry/rbac/{escalation_check,helpers}.go`` of Kubernetes;
``staging/src/k8s.io/component-helpers/auth/rbac/validation/policy_comparator.go``,
``pkg/registry/rbac/validation/policy_compact.go`` and ``pkg/apis/rbac/v1/helpers.go`` of
Kubernetes.
"""

import json
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final

from kactors.api.errors import Forbidden, NotFound
from kactors.api.objects import Object, field
from kactors.api.resource import Resource
from kactors.apiserver.authentication.user import SYSTEM_PRIVILEGED, User
from kactors.apiserver.authorization.attributes import Attributes
from kactors.apiserver.authorization.authorizer import Authorizer
from kactors.apiserver.registry.write import Write
from kactors.interpreter import classes

_GROUP: Final = "rbac.authorization.k8s.io"
_ROLES: Final[Mapping[str, str]] = {"Role": "roles", "ClusterRole": "clusterroles"}
_BINDINGS: Final = ("RoleBinding", "ClusterRoleBinding")
_FULL_AUTHORITY: Final[Sequence[Object]] = (
    {"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]},
    {"verbs": ["*"], "nonResourceURLs": ["*"]},
)


#: The metadata that the garbage collector changes, or that every write changes.
_COLLECTED: Final = ("finalizers", "ownerReferences", "managedFields", "resourceVersion")


@classes.frozen
class EscalationCheck:
    """The privilege escalation check of one replica.

    Attributes:
        authorizer: returns the rights of users.
        catch_up: waits until the authorizer's caches are as recent as etcd is at the call.
    """

    authorizer: Authorizer
    catch_up: Callable[[], Awaitable[None]]

    async def check(self, write: Write, new: Object, old: Object | None) -> None:
        """Refuse a role or binding that grants rights which its author lacks.

        Args:
            write: the author and the target of the request.
            new: the new state of the object.
            old: the present state of the object; None for a new one.

        Raises:
            Forbidden: the object grants rights that the user does not have.
            NotFound: the role that a binding refers to does not exist.
        """
        if write.resource.group != _GROUP or SYSTEM_PRIVILEGED in write.user.groups:
            return
        if old is not None and _changes_only_ownership(new, old):
            return
        try:
            self._check_write(write, new, old)
        except Forbidden, NotFound:
            # A role or a binding may have been written a moment ago, through another replica.
            await self.catch_up()
            self._check_write(write, new, old)

    def _check_write(self, write: Write, new: Object, old: Object | None) -> None:
        user, resource, namespace = write.user, write.resource, write.namespace
        if resource.kind in _ROLES:
            # The name in the path counts, and a POST has none.
            escalate = Attributes(user, "escalate", _GROUP, resource.plural, namespace, write.name)
            if not self.authorizer.allows(escalate):
                self._check_role(user, resource, namespace, new, old)
        elif resource.kind in _BINDINGS:
            self._check_binding(user, resource, namespace, new)

    def _check_role(
        self, user: User, resource: Resource, namespace: str, new: Object, old: Object | None
    ) -> None:
        name = field(new, "metadata", "name", default="")
        self._confirm(user, resource, namespace, name, new.get("rules") or ())
        if _has_aggregation_rule(new) or (old is not None and _has_aggregation_rule(old)):
            # It may gather any rule later on.
            held = self.authorizer.rbac.rules_for(user, namespace)
            if uncovered_rules(held, _FULL_AUTHORITY):
                why = "must have cluster-admin privileges to use the aggregationRule"
                raise Forbidden(resource.plural, name, why, group=_GROUP)

    def _check_binding(self, user: User, resource: Resource, namespace: str, new: Object) -> None:
        role = field(new, "roleRef", default={})
        kind, role_name = role.get("kind"), role.get("name") or ""
        if kind not in _ROLES:
            return  # the rules of the kind refuse it
        group = role.get("apiGroup") or _GROUP
        bind = Attributes(user, "bind", group, _ROLES[kind], namespace, role_name)
        if self.authorizer.allows(bind):
            return
        rules = self.authorizer.rbac.find_rules({"kind": kind, "name": role_name}, namespace)
        if rules is None:
            raise NotFound(resource.plural, role_name, group=_GROUP)
        name = field(new, "metadata", "name", default="")
        self._confirm(user, resource, namespace, name, rules)

    def _confirm(
        self, user: User, resource: Resource, namespace: str, name: str, granted: Sequence[Object]
    ) -> None:
        """Raise `Forbidden`, with the missing rights, unless the user has all granted ones."""
        missing = uncovered_rules(self.authorizer.rbac.rules_for(user, namespace), granted)
        if not missing:
            return
        groups = " ".join(f'"{group}"' for group in user.groups)
        lines = "\n".join(describe_rules(missing))
        why = (
            f'user "{user.name}" (groups=[{groups}]) is attempting to grant RBAC permissions not '
            f"currently held:\n{lines}"
        )
        raise Forbidden(resource.plural, name, why, group=_GROUP)


def _has_aggregation_rule(role: Object) -> bool:
    return bool(field(role, "aggregationRule", "clusterRoleSelectors"))


def _changes_only_ownership(new: Object, old: Object) -> bool:
    return _without_ownership(new) == _without_ownership(old)


def _without_ownership(obj: Object) -> Object:
    metadata = {key: item for key, item in obj["metadata"].items() if key not in _COLLECTED}
    return {**obj, "metadata": metadata}


_ALL: Final = "*"
_PARTS: Final = (
    ("APIGroups", "apiGroups"),
    ("Resources", "resources"),
    ("NonResourceURLs", "nonResourceURLs"),
    ("ResourceNames", "resourceNames"),
    ("Verbs", "verbs"),
)


def uncovered_rules(held: Sequence[Object], wanted: Iterable[Object]) -> list[Object]:
    """Return the rights in ``wanted`` that ``held`` does not cover, one rule for each."""
    return [
        single
        for rule in wanted
        for single in _broken_down(rule)
        if not any(_covers(owned, single) for owned in held)
    ]


def _broken_down(rule: Object) -> Iterator[Object]:
    """Split a rule into rules with a single verb and resource each."""
    verbs = rule.get("verbs") or ()
    for group in rule.get("apiGroups") or ():
        for resource in rule.get("resources") or ():
            for verb in verbs:
                single: Object = {"apiGroups": [group], "resources": [resource], "verbs": [verb]}
                names = rule.get("resourceNames")
                if not names:
                    yield single
                for name in names or ():
                    yield {**single, "resourceNames": [name]}
    for url in rule.get("nonResourceURLs") or ():
        for verb in verbs:
            yield {"nonResourceURLs": [url], "verbs": [verb]}


def _covers(owned: Object, single: Object) -> bool:
    """Return whether the rule ``owned`` covers the single right ``single``."""
    verbs = owned.get("verbs") or ()
    if _ALL not in verbs and single["verbs"][0] not in verbs:
        return False
    if "nonResourceURLs" in single:
        (url,) = single["nonResourceURLs"]
        return any(_covers_url(owned_url, url) for owned_url in owned.get("nonResourceURLs") or ())
    groups, names = owned.get("apiGroups") or (), owned.get("resourceNames")
    if _ALL not in groups and single["apiGroups"][0] not in groups:
        return False
    (resource,) = single["resources"]
    _, slash, subresource = resource.partition("/")
    covering = {_ALL, resource, f"{_ALL}/{subresource}"} if slash else {_ALL, resource}
    if covering.isdisjoint(owned.get("resources") or ()):
        return False
    return not names or single.get("resourceNames", [None])[0] in names


def _covers_url(owned: str, url: str) -> bool:
    return owned == url or (owned.endswith(_ALL) and url.startswith(owned.rstrip(_ALL)))


def describe_rules(rules: Iterable[Object]) -> list[str]:
    """Return a sorted text line for each resource in the rules, with all its verbs."""
    verbs: dict[str, tuple[Object, list[str]]] = {}
    for rule in rules:
        about = {key: item for key, item in rule.items() if key != "verbs"}
        # Only rules about a resource are put together.
        key = _rule_text(about if "resources" in rule else rule)
        known_verbs = verbs.setdefault(key, (about, []))[1]
        known_verbs += [verb for verb in rule["verbs"] if verb not in known_verbs]
    return sorted({_rule_text({**about, "verbs": listed}) for about, listed in verbs.values()})


def _rule_text(rule: Object) -> str:
    parts = (f"{label}:[{_quoted_list(rule[name])}]" for label, name in _PARTS if rule.get(name))
    return f"{{{', '.join(parts)}}}"


def _quoted_list(texts: Iterable[str]) -> str:
    return " ".join(json.dumps(text, ensure_ascii=False) for text in texts)
