"""Admission webhooks and admission policies, with their bindings.

Source: kubernetes pkg/registry/admissionregistration/*/strategy.go,
pkg/apis/admissionregistration/v1/defaults.go.
"""

from kactors.api.defaults import fill, part
from kactors.api.objects import Object
from kactors.api.strategy import Rules, Strategy
from kactors.api.validation.admission_policies import (
    validate_mutating_policy,
    validate_mutating_policy_binding,
    validate_policy_status,
    validate_validating_policy,
    validate_validating_policy_binding,
)
from kactors.api.validation.webhooks import (
    static_name_warnings,
    validate_webhooks,
    validate_webhooks_update,
)


def _default_match(match: Object) -> None:
    """Set the defaults of the match rules of a policy or webhook."""
    match.setdefault("namespaceSelector", {})
    match.setdefault("objectSelector", {})
    fill(match, matchPolicy="Equivalent")
    for name in ("rules", "resourceRules", "excludeResourceRules"):
        for rule in match.get(name) or ():
            fill(rule, scope="*")


class WebhookConfigurationStrategy(Strategy):
    """Rules of webhook configurations."""

    rules = Rules(
        validate_webhooks,
        validate_webhooks_update,
        warnings=static_name_warnings,
        finalizers=False,
        rechecked=("metadata",),
    )
    namespaced = False
    has_status = False
    has_generation = True
    allow_unconditional_update = False
    spec_fields = ("webhooks",)

    def default(self, obj: Object) -> None:
        """Set the defaults of policies, selectors, timeouts and ports."""
        for webhook in obj.get("webhooks") or ():
            _default_match(webhook)
            fill(webhook, failurePolicy="Fail", timeoutSeconds=10)
            service = (webhook.get("clientConfig") or {}).get("service")
            if service is not None:
                fill(service, port=443)


class MutatingWebhookConfigurationStrategy(WebhookConfigurationStrategy):
    """Rules of MutatingWebhookConfiguration."""

    def default(self, obj: Object) -> None:
        """Set the defaults, and disable reinvocation."""
        super().default(obj)
        for webhook in obj.get("webhooks") or ():
            fill(webhook, reinvocationPolicy="Never")


class MutatingAdmissionPolicyStrategy(Strategy):
    """Rules of MutatingAdmissionPolicy."""

    rules = Rules(
        validate_mutating_policy,
        validate_mutating_policy,
        warnings=static_name_warnings,
        finalizers=False,
        rechecked=("metadata",),
    )
    namespaced = False
    has_status = False
    has_generation = True
    allow_unconditional_update = False

    def default(self, obj: Object) -> None:
        """Set the failure policy, and the defaults of the match rules."""
        spec = part(obj, "spec")
        fill(spec, failurePolicy="Fail")
        if (match := spec.get("matchConstraints")) is not None:
            _default_match(match)


class ValidatingAdmissionPolicyStrategy(MutatingAdmissionPolicyStrategy):
    """Rules of ValidatingAdmissionPolicy."""

    rules = Rules(
        validate_validating_policy,
        validate_validating_policy,
        validate_policy_status,
        warnings=static_name_warnings,
        finalizers=False,
        rechecked=("metadata",),
        status_rechecked=(),
    )
    has_status = True
    status_leaves_metadata = True


class AdmissionPolicyBindingStrategy(Strategy):
    """Rules of the bindings of both kinds of policies."""

    rules = Rules(
        validate_validating_policy_binding,
        warnings=static_name_warnings,
        finalizers=False,
        rechecked=("metadata",),
    )
    namespaced = False
    has_status = False
    has_generation = True
    allow_unconditional_update = False

    def default(self, obj: Object) -> None:
        """Set the defaults of the resources that are matched."""
        if (match := (obj.get("spec") or {}).get("matchResources")) is not None:
            _default_match(match)


class MutatingAdmissionPolicyBindingStrategy(AdmissionPolicyBindingStrategy):
    """Rules of MutatingAdmissionPolicyBinding."""

    rules = Rules(
        validate_mutating_policy_binding,
        warnings=static_name_warnings,
        finalizers=False,
        rechecked=("metadata",),
    )
