"""FlowSchema and PriorityLevelConfiguration.

Source: kubernetes pkg/registry/flowcontrol/*/strategy.go, pkg/apis/flowcontrol/v1/defaults.go.
"""

from kactors.api.defaults import fill, part
from kactors.api.objects import Object
from kactors.api.strategy import Rules, Strategy
from kactors.api.validation.flow_control import (
    validate_flow_schema,
    validate_flow_schema_status,
    validate_priority_level,
)


class _FlowControlStrategy(Strategy):
    def prepare_for_status_update(self, new: Object, old: Object) -> None:
        """Undo changes of the metadata, except for ``managedFields``."""
        super().prepare_for_status_update(new, old)
        managers = (new.get("metadata") or {}).get("managedFields")
        new["metadata"] = {**(old.get("metadata") or {}), "managedFields": managers}
        if managers is None:
            del new["metadata"]["managedFields"]


class FlowSchemaStrategy(_FlowControlStrategy):
    """The rules of FlowSchemas, which assign requests to priority levels."""

    rules = Rules(validate_flow_schema, None, validate_flow_schema_status, rechecked=("metadata",))
    namespaced = False
    has_generation = True

    def default(self, obj: Object) -> None:
        """Set the matching precedence."""
        spec = part(obj, "spec")
        spec["matchingPrecedence"] = spec.get("matchingPrecedence") or 1000


class PriorityLevelConfigurationStrategy(_FlowControlStrategy):
    """The rules of PriorityLevelConfigurations, which limit concurrent requests."""

    rules = Rules(
        validate_priority_level,
        None,
        validate_flow_schema_status,
        rechecked=("metadata",),
    )
    namespaced = False
    has_generation = True

    def default(self, obj: Object) -> None:
        """Set the shares and the queues."""
        spec = part(obj, "spec")
        if spec.get("type") == "Exempt" or spec.get("exempt") is not None:
            fill(part(spec, "exempt"), nominalConcurrencyShares=0, lendablePercent=0)
        if (limited := spec.get("limited")) is not None:
            fill(limited, nominalConcurrencyShares=30, lendablePercent=0)
            if (queuing := (limited.get("limitResponse") or {}).get("queuing")) is not None:
                for name, value in (("queues", 64), ("handSize", 8), ("queueLengthLimit", 50)):
                    queuing[name] = queuing.get(name) or value
