"""The audit policy: selects the requests to record, and the level of detail.

Source: ``staging/src/k8s.io/apiserver/pkg/audit/policy`` of Kubernetes, ``reader.go`` and
``checker.go``.
"""

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from kactors.api.names import is_dns1123_subdomain
from kactors.apiserver.errors import BadServerConfig
from kactors.interpreter import classes
from kactors.wire.documents import MalformedDocument, read_documents

NONE, METADATA, REQUEST, REQUEST_RESPONSE = range(4)
#: The audit levels, from the least detailed to the most.
LEVELS: Final = ("None", "Metadata", "Request", "RequestResponse")
STAGES: Final = ("RequestReceived", "ResponseStarted", "ResponseComplete", "Panic")

_KIND: Final = ("audit.k8s.io/v1", "Policy")
_LISTS: Final[Mapping[str, str]] = {
    "users": "users",
    "userGroups": "groups",
    "verbs": "verbs",
    "namespaces": "namespaces",
    "nonResourceURLs": "paths",
    "omitStages": "omit_stages",
}


class BadAuditPolicy(BadServerConfig):
    """An audit policy is invalid; the message contains the position and the reason."""


@classes.frozen(kw_only=True)
class AuditedRequest:
    """The attributes of a request that audit rules match.

    Attributes:
        groups: the groups of the user.
        verb: the verb, as used in authorization.
        group, resource, subresource, namespace, name: the requested object.
        path: the path of a non-resource request; empty for others.
    """

    user: str
    groups: tuple[str, ...]
    verb: str
    group: str = ""
    resource: str = ""
    subresource: str = ""
    namespace: str = ""
    name: str = ""
    path: str = ""


@classes.frozen(kw_only=True)
class Rule:
    """A policy rule: the audit level for the requests that match all its conditions.

    Attributes:
        level: an index of `LEVELS`.
        users, groups, verbs, namespaces, paths: empty for any.
        resources: groups with their resources and names; empty for any.
        omit_stages: stages that are not recorded.
        omit_managed_fields: whether bodies are recorded without them; None for the policy's.
    """

    level: int
    users: Sequence[str] = ()
    groups: Sequence[str] = ()
    verbs: Sequence[str] = ()
    namespaces: Sequence[str] = ()
    paths: Sequence[str] = ()
    resources: Sequence[tuple[str, Sequence[str], Sequence[str]]] = ()
    omit_stages: Sequence[str] = ()
    omit_managed_fields: bool | None = None

    def matches(self, action: AuditedRequest) -> bool:
        """Return whether the rule applies to a request."""
        if self.users and action.user not in self.users:
            return False
        if self.groups and not set(self.groups).intersection(action.groups):
            return False
        if self.verbs and action.verb not in self.verbs:
            return False
        if self.resources or self.namespaces:
            return not action.path and self._matches_resource(action)
        return not self.paths or any(_is_under(action.path, prefix) for prefix in self.paths)

    def _matches_resource(self, action: AuditedRequest) -> bool:
        if self.namespaces and action.namespace not in self.namespaces:
            return False
        if not self.resources:
            return True
        meant = {"*", f"{action.resource}/*"}
        if action.subresource:
            meant |= {f"{action.resource}/{action.subresource}", f"*/{action.subresource}"}
        else:
            meant.add(action.resource)
        for group, resources, names in self.resources:
            if group not in {"*", action.group}:
                continue
            if not resources:
                return True
            if (not names or action.name in names) and meant.intersection(resources):
                return True
        return False


def _is_under(path: str, wanted: str) -> bool:
    if not path:
        return False
    return wanted in {"*", path} or (wanted.endswith("*") and path.startswith(wanted[:-1]))


_UNMATCHED: Final = Rule(level=NONE)


@classes.frozen(kw_only=True)
class Policy:
    """An audit policy; the first rule that matches a request applies.

    Attributes:
        rules: the rules in order; a request that matches none is not recorded.
        omit_stages: stages that are never recorded.
        omit_managed_fields: whether to remove ``managedFields`` from recorded bodies.
    """

    rules: Sequence[Rule]
    omit_stages: Sequence[str] = ()
    omit_managed_fields: bool = False

    def rule_for(self, action: AuditedRequest) -> Rule:
        """Return the first rule that matches a request."""
        for rule in self.rules:
            if rule.matches(action):
                return rule
        return _UNMATCHED


def read_policy(text: bytes, where: str = "the audit policy") -> Policy:
    """Parse an audit policy in YAML or JSON.

    Raises:
        BadAuditPolicy: the policy is invalid.
    """

    def bad(why: str) -> BadAuditPolicy:
        """Return the error for an invalid policy."""
        return BadAuditPolicy(f"{where}: {why}")

    try:
        documents = [document.value for document in read_documents(text)]
    except MalformedDocument as problem:
        raise bad(f"the policy cannot be parsed: {problem}") from problem
    if len(documents) != 1 or not isinstance(documents[0], dict):
        raise bad("the file must contain exactly one object, of the kind Policy")
    policy: dict[str, Any] = documents[0]
    if (policy.get("apiVersion"), policy.get("kind")) != _KIND:
        raise bad(f"its apiVersion must be {_KIND[0]}, its kind {_KIND[1]}")
    _check_names(
        policy,
        {"apiVersion", "kind", "metadata", "rules", "omitStages", "omitManagedFields"},
        bad,
        "",
    )
    rules = policy.get("rules")
    if not isinstance(rules, list) or not rules:
        raise bad("rules must have at least one rule")
    return Policy(
        rules=tuple(_parse_rule(rule, f"rules[{index}]", bad) for index, rule in enumerate(rules)),
        omit_stages=_parse_stages(policy.get("omitStages"), "omitStages", bad),
        omit_managed_fields=bool(policy.get("omitManagedFields")),
    )


def load_policy(path: Path) -> Policy:
    """Read an audit policy from a file.

    Raises:
        BadAuditPolicy: the file cannot be read, or the policy is invalid.
    """
    try:
        text = path.read_bytes()
    except OSError as problem:
        raise BadAuditPolicy(f"{path} cannot be read: {problem.strerror}") from problem
    return read_policy(text, str(path))


_Bad = Callable[[str], BadAuditPolicy]


def _check_names(value: Mapping[str, Any], known: set[str], bad: _Bad, path: str) -> None:
    for name in value:
        if name not in known:
            field_path = f"{path}.{name}" if path else name
            raise bad(f"{field_path} is unknown: use one of {', '.join(sorted(known))}")


def _parse_strings(value: Any, path: str, bad: _Bad) -> tuple[str, ...]:
    if value is None:
        return ()
    if not isinstance(value, list) or not all(isinstance(item, str) for item in value):
        raise bad(f"{path} must be a list of texts")
    return tuple(value)


def _parse_stages(value: Any, path: str, bad: _Bad) -> tuple[str, ...]:
    stages = _parse_strings(value, path, bad)
    for stage in stages:
        if stage not in STAGES:
            raise bad(f"{path}: {stage!r} is no stage: use one of {', '.join(STAGES)}")
    return stages


def _parse_rule(value: Any, rule_path: str, bad: _Bad) -> Rule:
    if not isinstance(value, dict):
        raise bad(f"{rule_path} must be an object")
    _check_names(value, {"level", "resources", "omitManagedFields", *_LISTS}, bad, rule_path)
    level = value.get("level")
    if level not in LEVELS:
        raise bad(f"{rule_path}.level is {level!r}: use one of {', '.join(LEVELS)}")
    lists = {
        ours: _parse_strings(value.get(name), f"{rule_path}.{name}", bad)
        for name, ours in _LISTS.items()
    }
    _parse_stages(value.get("omitStages"), f"{rule_path}.omitStages", bad)
    resources = _parse_resources(value.get("resources"), f"{rule_path}.resources", bad)
    for index, path in enumerate(lists["paths"]):
        url_path = f"{rule_path}.nonResourceURLs[{index}]"
        if path != "*" and not path.startswith("/"):
            raise bad(f"{url_path} is {path!r}: begin with /, or use *")
        if "*" in path[:-1]:
            raise bad(f"{url_path} is {path!r}: put the only * at the end")
    if lists["paths"] and (resources or lists["namespaces"]):
        raise bad(f"{rule_path}: give a rule either resources or nonResourceURLs, not both")
    return Rule(
        level=LEVELS.index(level),
        resources=resources,
        omit_managed_fields=value.get("omitManagedFields"),
        **lists,
    )


def _parse_resources(
    value: Any, path: str, bad: _Bad
) -> tuple[tuple[str, tuple[str, ...], tuple[str, ...]], ...]:
    if value is None:
        return ()
    if not isinstance(value, list):
        raise bad(f"{path} must be a list")
    groups = []
    for index, entry in enumerate(value):
        entry_path = f"{path}[{index}]"
        if not isinstance(entry, dict):
            raise bad(f"{entry_path} must be an object")
        _check_names(entry, {"group", "resources", "resourceNames"}, bad, entry_path)
        resources = _parse_strings(entry.get("resources"), f"{entry_path}.resources", bad)
        names = _parse_strings(entry.get("resourceNames"), f"{entry_path}.resourceNames", bad)
        if names and not resources:
            raise bad(f"{entry_path}.resourceNames needs resources beside it")
        group = str(entry.get("group") or "")
        if group not in {"", "*"} and (faults := is_dns1123_subdomain(group)):
            raise bad(f"{entry_path}.group is {group!r}: {faults[0]}")
        groups.append((group, resources, names))
    return tuple(groups)
