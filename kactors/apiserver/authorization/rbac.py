"""Role-based access control (RBAC): authorizes requests by roles and their bindings.

Theory of operation
===================

Bindings and roles are read from the watch caches. The rules of each user in a namespace are cached.
So is the result for each verb, group and resource: the names of the objects that are allowed, which
may be all or none. Both caches are cleared whenever a role or binding changes, which is rare in a
running cluster.

Source: ``plugin/pkg/auth/authorizer/rbac/rbac.go`` and ``pkg/registry/rbac/validation/rule.go`` of
Kubernetes.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final

from kactors.api.meta import name_of
from kactors.api.objects import Object, field
from kactors.apiserver.authentication.user import User, account_of, service_account_name
from kactors.apiserver.authorization.attributes import Attributes
from kactors.apiserver.cache.watch_cache import WatchCache
from kactors.apiserver.cache.watchers import EVERYTHING, Scope
from kactors.interpreter import classes

_ALL: Final = "*"
#: Answers that are remembered: clients choose the questions, so there must be an end to them.
_REMEMBERED: Final = 65_536
_Subject = tuple[str, str]
#: None: nothing is allowed; an empty set: everything; otherwise these names.
_Names = frozenset[str] | None


@classes.frozen
class RbacCaches:
    """The watch caches of the four kinds of objects that RBAC reads."""

    roles: WatchCache
    role_bindings: WatchCache
    cluster_roles: WatchCache
    cluster_role_bindings: WatchCache

    def version(self) -> tuple[int, int, int, int]:
        """Return a value that changes whenever one of the objects does."""
        return (
            self.roles.version,
            self.role_bindings.version,
            self.cluster_roles.version,
            self.cluster_role_bindings.version,
        )


class RbacAuthorizer:
    """Authorizes requests by roles and bindings."""

    def __init__(self, caches: RbacCaches) -> None:
        self._caches = caches
        self._version: tuple[int, int, int, int] | None = None
        #: namespace ("" for the cluster) -> subject -> bindings
        self._bindings: dict[str, dict[_Subject, list[Object]]] = {}
        self._rules: dict[tuple[User, str], list[Object]] = {}
        self._answers: dict[tuple[User, str, str, str, str], _Names] = {}

    def allows(self, asked: Attributes) -> bool:
        """Return whether a role allows a request."""
        self._refresh_bindings()
        question = (asked.user, asked.namespace, asked.verb, asked.group, asked.full_resource)
        try:
            names = self._answers[question]
        except KeyError:
            if len(self._answers) >= _REMEMBERED:
                self._answers.clear()
                self._rules.clear()
            rules = self.rules_for(asked.user, asked.namespace)
            names = self._answers[question] = _names(rules, asked)
        return names is not None and (not names or asked.name in names)

    def allows_all(self, user: User, namespace: str, verb: str, group: str, resource: str) -> bool:
        """Return whether a cached decision allows the verb for objects of every name."""
        self._refresh_bindings()
        return self._answers.get((user, namespace, verb, group, resource)) == frozenset()

    def allows_path(self, user: User, verb: str, path: str) -> bool:
        """Return whether a role allows a verb on a non-resource path."""
        return any(rule_covers_path(rule, verb, path) for rule in self.rules_for(user, ""))

    def rules_for(self, user: User, namespace: str) -> Sequence[Object]:
        """Return the rules that apply to a user in a namespace, including cluster-wide ones."""
        self._refresh_bindings()
        rules = self._rules.get((user, namespace))
        if rules is None:
            rules = self._rules[user, namespace] = list(self._collect_rules(user, namespace))
        return rules

    def _collect_rules(self, user: User, namespace: str) -> Iterator[Object]:
        for binding_namespace, _, binding in self._bound(user, namespace):
            yield from self.rules_of(binding["roleRef"], binding_namespace)

    def _bound(self, user: User, namespace: str) -> Iterator[tuple[str, _Subject, Object]]:
        """Yield a user's bindings, each with its namespace and the matching subject."""
        subjects = [("User", user.name), *(("Group", group) for group in user.groups)]
        for binding_namespace in ("", namespace) if namespace else ("",):
            bindings = self._bindings.get(binding_namespace, {})
            for subject in subjects:
                for binding in bindings.get(subject, ()):
                    yield binding_namespace, subject, binding

    def reason(self, asked: Attributes) -> str:
        """Return a description of the binding that allows a request; empty if none does."""
        return self._allow_reason(
            asked.user, asked.namespace, lambda rule: rule_allows(rule, asked)
        )

    def reason_for_path(self, user: User, verb: str, path: str) -> str:
        """Return a description of the binding that allows a non-resource request, or ``""``."""
        return self._allow_reason(user, "", lambda rule: rule_covers_path(rule, verb, path))

    def _allow_reason(self, user: User, namespace: str, allows: Callable[[Object], bool]) -> str:
        self._refresh_bindings()
        for binding_namespace, (kind, name), binding in self._bound(user, namespace):
            role = binding["roleRef"]
            if any(allows(rule) for rule in self.rules_of(role, binding_namespace)):
                own = name_of(binding)
                bound = (
                    f'RoleBinding "{own}/{binding_namespace}"'
                    if binding_namespace
                    else f'ClusterRoleBinding "{own}"'
                )
                of = f'{role["kind"]} "{role["name"]}"'
                subject = f'{kind} "{name}"'
                account = account_of(name)
                if account and all(listed["name"] != name for listed in binding["subjects"]):
                    subject = f'ServiceAccount "{account[1]}/{account[0]}"'
                return f"RBAC: allowed by {bound} of {of} to {subject}"
        return ""

    def missing_roles(self, user: User, namespace: str) -> str:
        """Return a text that names the user's bound roles that do not exist; empty if all do."""
        self._refresh_bindings()
        missing: dict[str, None] = {}
        for binding_namespace, _, binding in self._bound(user, namespace):
            role = binding["roleRef"]
            if self.find_rules(role, binding_namespace) is None:
                kind = f"{role['kind'].lower()}.rbac.authorization.k8s.io"
                missing[f'{kind} "{role["name"]}" not found'] = None
        text = ", ".join(missing)
        return f"RBAC: [{text}]" if len(missing) > 1 else text and f"RBAC: {text}"

    def rules_of(self, role_ref: Object, namespace: str) -> Sequence[Object]:
        """Return the rules of the role that a binding in ``namespace`` refers to."""
        return self.find_rules(role_ref, namespace) or ()

    def find_rules(self, role_ref: Object, namespace: str) -> Sequence[Object] | None:
        """Return the rules of a role as `rules_of` does; None if the role does not exist."""
        name = role_ref["name"]
        if role_ref["kind"] == "ClusterRole":
            role = self._caches.cluster_roles.get("", name)
        else:
            role = self._caches.roles.get(namespace, name)
        return None if role is None else role.object.get("rules") or ()

    def _refresh_bindings(self) -> None:
        version = self._caches.version()
        if version == self._version:
            return
        self._version = version
        self._rules.clear()
        self._answers.clear()
        self._bindings.clear()
        caches = self._caches
        for entry in caches.cluster_role_bindings.select(EVERYTHING):
            self._index_binding("", entry.object)
        for entry in caches.role_bindings.select(Scope()):
            self._index_binding(entry.namespace, entry.object)

    def _index_binding(self, namespace: str, binding: Object) -> None:
        bindings = self._bindings.setdefault(namespace, {})
        for subject in binding.get("subjects") or ():
            kind, name = subject["kind"], subject["name"]
            if kind == "ServiceAccount":
                kind = "User"
                name = service_account_name(subject.get("namespace") or namespace, name)
            bindings.setdefault((kind, name), []).append(binding)


def _names(rules: Iterable[Object], asked: Attributes) -> _Names:
    """Return the object names for which rules allow a request: empty for all, ``None`` for none."""
    names: set[str] = set()
    for rule in rules:
        if rule_covers(rule, asked):
            allowed = rule.get("resourceNames")
            if not allowed:
                return frozenset()
            names.update(allowed)
    return frozenset(names) or None


def rule_covers(rule: Object, asked: Attributes) -> bool:
    """Return whether a rule contains the verb and the resource; names are ignored.

    Source: ``pkg/apis/rbac/v1/evaluation_helpers.go``, `VerbMatches` and the like.
    """
    verbs, groups = rule["verbs"], rule.get("apiGroups") or ()
    if _ALL not in verbs and asked.verb not in verbs:
        return False
    if _ALL not in groups and asked.group not in groups:
        return False
    for resource in rule.get("resources") or ():
        if resource in {_ALL, asked.full_resource}:
            return True
        # "*/scale" is that subresource of every resource.
        if asked.subresource and resource == f"{_ALL}/{asked.subresource}":
            return True
    return False


def rule_covers_path(rule: Object, verb: str, path: str) -> bool:
    """Return whether a rule contains the verb and the non-resource path.

    Source: ``pkg/apis/rbac/v1/evaluation_helpers.go``, `NonResourceURLMatches`.
    """
    if _ALL not in rule["verbs"] and verb not in rule["verbs"]:
        return False
    return any(
        url in {_ALL, path} or (url.endswith(_ALL) and path.startswith(url.rstrip(_ALL)))
        for url in rule.get("nonResourceURLs") or ()
    )


def rule_allows(rule: Object, asked: Attributes) -> bool:
    """Return whether a rule allows a request."""
    names = field(rule, "resourceNames", default=())
    return rule_covers(rule, asked) and (not names or asked.name in names)
