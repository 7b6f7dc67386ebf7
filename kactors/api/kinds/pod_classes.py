"""PriorityClass.

Source: kubernetes pkg/registry/scheduling/priorityclass/strategy.go.
"""

from kactors.api.defaults import fill
from kactors.api.kinds.entry import served
from kactors.api.objects import Object
from kactors.api.strategy import Rules, Strategy
from kactors.api.validation.core import (
    validate_priority_class,
    validate_priority_class_update,
)


class PriorityClassStrategy(Strategy):
    """The rules of PriorityClasses."""

    rules = Rules(validate_priority_class, validate_priority_class_update)
    namespaced = False
    has_status = False
    has_generation = True
    spec_fields = ()

    def default(self, obj: Object) -> None:
        """Allow preemption by pods of this class."""
        fill(obj, preemptionPolicy="PreemptLowerPriority")
        obj.setdefault("value", 0)


PRIORITY_CLASS = served(
    "scheduling.k8s.io/v1 priorityclasses", PriorityClassStrategy(), short_names=("pc",)
)
