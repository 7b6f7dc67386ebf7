"""Validation of roles and role bindings.

Source: kubernetes pkg/apis/rbac/validation/validation.go.
"""

from typing import Final

from kactors.api.features import validated_with
from kactors.api.field_errors import NULL, FieldError, invalid
from kactors.api.objects import Object, field
from kactors.api.schema.types import as_internal
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import LABEL_SELECTOR, validate_label_selector

_GROUP = "rbac.authorization.k8s.io"


def _check_role_selector(selector: Object, path: str, any_label_value: bool) -> list[FieldError]:
    errors = LABEL_SELECTOR(selector, path, any_label_value=any_label_value)
    return [*errors, invalid(path, NULL, "invalid label selector.")] if errors else []


def _check_only_urls(rule: Object, path: str) -> list[FieldError]:
    if not any(map(rule.get, ("apiGroups", "resources", "resourceNames"))):
        return []
    detail = "rules cannot apply to both regular resources and non-resource URLs"
    return [invalid(f"{path}.nonResourceURLs", rule["nonResourceURLs"], detail)]


_VERBS: Final = k8s.generated(k8s.required("verbs", detail="verbs must contain at least one value"))
_RESOURCES: Final = k8s.table(
    k8s.required("apiGroups", detail="resource rules must supply at least one api group"),
    k8s.required("resources", detail="resource rules must supply at least one resource"),
)
_RESOURCES_OR_URLS: Final = k8s.when("nonResourceURLs", "", _RESOURCES, otherwise=_check_only_urls)
_NO_URLS: Final = k8s.optional(
    "nonResourceURLs", k8s.rejected("namespaced rules cannot apply to non-resource URLs")
)
_AGGREGATION: Final = k8s.required(
    "clusterRoleSelectors",
    k8s.items(k8s.using(_check_role_selector, "any_label_value")),
    detail="at least one clusterRoleSelector required if aggregationRule is non-nil",
)
validate_role: Final = k8s.items_of("rules", _VERBS, _NO_URLS, _RESOURCES_OR_URLS)
validate_cluster_role: Final = k8s.table(
    k8s.items_of("rules", _VERBS, _RESOURCES_OR_URLS),
    k8s.pointer("aggregationRule", _AGGREGATION),
)


def validate_cluster_role_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in a change of a ClusterRole."""
    selectors = field(old, "aggregationRule", "clusterRoleSelectors", default=())
    return validate_cluster_role(new, any_label_value=any(map(validate_label_selector, selectors)))


def _binding(*kinds: str, account: k8s.Rule) -> k8s.Rule:
    """Return the rules of a binding to roles of these kinds, given those of a ServiceAccount."""
    in_group = k8s.text("apiGroup", k8s.enum(_GROUP))
    subjects = k8s.items(
        k8s.required("name"),
        k8s.text("kind", k8s.enum("ServiceAccount", "User", "Group")),
        k8s.when("kind", "ServiceAccount", account),
        k8s.when("kind", ("User", "Group"), in_group),
    )
    role = (in_group, k8s.text("kind", k8s.enum(*kinds)), k8s.required("name", k8s.PATH_SEGMENT))
    return k8s.table(k8s.struct("roleRef", *role), k8s.optional("subjects", subjects))


def _check_role_unchanged(new: Object, old: Object) -> list[FieldError]:
    if new.get("roleRef") == old.get("roleRef"):
        return []
    shown = as_internal("rbac.RoleRef", new.get("roleRef") or {})
    detail = (
        "field is immutable" if validated_with("DeclarativeMessages") else "cannot change roleRef"
    )
    return [invalid("roleRef", shown, detail)]


_ACCOUNT: Final = k8s.table(
    k8s.optional("name", k8s.DNS_SUBDOMAIN), k8s.optional("apiGroup", k8s.enum(""))
)
validate_role_binding: Final = _binding("Role", "ClusterRole", account=_ACCOUNT)
validate_cluster_role_binding: Final = _binding(
    "ClusterRole", account=k8s.table(_ACCOUNT, k8s.required("namespace"))
)
validate_role_binding_update: Final = k8s.update(
    validate_role_binding, k8s.compared(_check_role_unchanged)
)
validate_cluster_role_binding_update: Final = k8s.update(
    validate_cluster_role_binding, k8s.compared(_check_role_unchanged)
)
