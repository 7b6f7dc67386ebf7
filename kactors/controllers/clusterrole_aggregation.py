"""ClusterRole aggregation controller: fills ClusterRoles with the rules of others.

Source: kubernetes pkg/controller/clusterroleaggregation/clusterroleaggregation_controller.go.
"""

from collections.abc import Iterable

from kactors.api.labels import LabelSelector
from kactors.api.meta import key_of, labels_of, name_of
from kactors.api.objects import Object, field, replaced
from kactors.controllers.object_controller import ObjectController


def aggregated_rules(role: Object, roles: Iterable[Object]) -> list[Object]:
    """Return the rules of all roles that the ``aggregationRule`` of a role selects.

    They are sorted by the order of the selectors, then by the roles' names, without duplicates.
    """
    by_name = sorted(roles, key=name_of)
    rules: list[Object] = []
    for role_selector in field(role, "aggregationRule", "clusterRoleSelectors", default=()):
        selector = LabelSelector.from_object(role_selector)
        for other in by_name:
            if name_of(other) != name_of(role) and selector.matches(labels_of(other)):
                for rule in other.get("rules") or ():
                    if rule not in rules:
                        rules.append(rule)
    return rules


class ClusterRoleAggregationController(ObjectController):
    """Writes the rules of ClusterRoles that have an ``aggregationRule``."""

    def setup(self) -> None:
        """Watch ClusterRoles; each may contribute to any aggregated one."""
        self.roles = self.observes("clusterroles", self._aggregating_role_keys).lister

    def _aggregating_role_keys(self, _: Object) -> list[str]:
        return [key_of(role) for role in self.roles.list() if role.get("aggregationRule")]

    async def reconcile(self, key: str) -> float | None:
        """Update the rules of one aggregated role."""
        role = self.roles.get_by_key(key)
        if role is None or not role.get("aggregationRule"):
            return None
        rules = aggregated_rules(role, self.roles.list())
        if rules != (role.get("rules") or []):
            await self.client.resource("clusterroles").update(replaced(role, rules, "rules"))
        return None
