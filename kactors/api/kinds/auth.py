"""Roles and role bindings."""

from kactors.api.defaults import fill, part
from kactors.api.kinds.entry import served
from kactors.api.names import is_path_segment_name
from kactors.api.objects import Object
from kactors.api.strategy import Rules, Strategy
from kactors.api.validation.rbac import (
    validate_cluster_role,
    validate_cluster_role_binding,
    validate_cluster_role_binding_update,
    validate_cluster_role_update,
    validate_role,
    validate_role_binding,
    validate_role_binding_update,
)

_GROUP = "rbac.authorization.k8s.io"


class RoleStrategy(Strategy):
    """Roles: rights in a namespace."""

    rules = Rules(validate_role, name=is_path_segment_name, rechecked=("metadata", "change"))
    has_status = False
    allow_create_on_update = True


class ClusterRoleStrategy(RoleStrategy):
    """The rules of ClusterRoles, whose rights hold in all namespaces."""

    rules = Rules(
        validate_cluster_role,
        validate_cluster_role_update,
        name=is_path_segment_name,
        rechecked=("metadata", "change"),
    )
    namespaced = False


class RoleBindingStrategy(Strategy):
    """RoleBindings: the subjects that have a role's rights in a namespace."""

    rules = Rules(
        validate_role_binding,
        validate_role_binding_update,
        name=is_path_segment_name,
        rechecked=("metadata", "change"),
    )
    has_status = False
    allow_create_on_update = True

    def default(self, obj: Object) -> None:
        """Set the API groups of the role and of the subjects."""
        fill(part(obj, "roleRef"), apiGroup=_GROUP)
        for subject in obj.get("subjects") or ():
            if subject.get("kind") in {"User", "Group"}:
                fill(subject, apiGroup=_GROUP)


class ClusterRoleBindingStrategy(RoleBindingStrategy):
    """ClusterRoleBindings: the subjects that have a ClusterRole's rights anywhere."""

    rules = Rules(
        validate_cluster_role_binding,
        validate_cluster_role_binding_update,
        name=is_path_segment_name,
        rechecked=("metadata", "change"),
    )
    namespaced = False


CLUSTER_ROLE = served(f"{_GROUP}/v1 clusterroles", ClusterRoleStrategy())
CLUSTER_ROLE_BINDING = served(f"{_GROUP}/v1 clusterrolebindings", ClusterRoleBindingStrategy())
ROLE = served(f"{_GROUP}/v1 roles", RoleStrategy())
ROLE_BINDING = served(f"{_GROUP}/v1 rolebindings", RoleBindingStrategy())
