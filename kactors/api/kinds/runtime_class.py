"""RuntimeClass."""

from kactors.api.strategy import Rules, Strategy
from kactors.api.validation.volume_warnings import runtime_class_warnings
from kactors.api.validation.webhooks import validate_runtime_class, validate_runtime_class_update


class RuntimeClassStrategy(Strategy):
    """The rules of RuntimeClasses, which select a container runtime.

    Source: kubernetes pkg/registry/node/runtimeclass/strategy.go.
    """

    rules = Rules(
        validate_runtime_class,
        validate_runtime_class_update,
        finalizers=False,
        rechecked=("metadata", "change"),
        warnings=runtime_class_warnings,
    )
    namespaced = False
    has_status = False
    allow_create_on_update = True
    allow_unconditional_update = False
