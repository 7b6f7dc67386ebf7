"""Conversions between removed beta versions and today's, and the betas' more lenient rules.

Each function changes the given object. Those that convert to the stable version also set the
defaults that the beta version had.

Source: ``conversion.go`` and ``defaults.go`` in the ``v1beta1`` and ``v2beta1`` folders below
``pkg/apis`` of Kubernetes 1.21 and of k8s.io/apiextensions-apiserver.
"""

from collections.abc import Callable, Iterator
from typing import Any, Final, TypeAlias

import attrs

from kactors.api.defaults import fill, part
from kactors.api.field_errors import FieldError
from kactors.api.kinds.admission_registration import (
    MutatingWebhookConfigurationStrategy,
    WebhookConfigurationStrategy,
)
from kactors.api.kinds.autoscaling import (
    behavior_from_annotation,
    behavior_to_annotation,
    flat_metric,
    nested_metric,
)
from kactors.api.kinds.certificates import CertificateSigningRequestStrategy
from kactors.api.kinds.extensions import CustomResourceDefinitionStrategy
from kactors.api.objects import Object, deep_copy, field
from kactors.api.validation.certificates import validate_signing_request
from kactors.api.validation.webhooks import validate_webhooks_update
lazy from kactors.api.custom.definition_validation import validate_beta_definition

Change: TypeAlias = Callable[[Object], None]


def _rename_key(obj: Object, old: str, new: str) -> None:
    if old in obj:
        obj[new] = obj.pop(old)


# In the beta, the empty selector of a budget selects no pod; in the stable version, all pods.
_EMPTY_SELECTOR_KEY: Final = "pdb.kubernetes.io/deprecated-v1beta1-empty-selector-match"
_NO_POD: Final = {"matchExpressions": [{"key": _EMPTY_SELECTOR_KEY, "operator": "Exists"}]}
_ALL_PODS: Final = {"matchExpressions": [{"key": _EMPTY_SELECTOR_KEY, "operator": "DoesNotExist"}]}


def budget_to_stable(budget: Object) -> None:
    """Convert the selector of a PodDisruptionBudget."""
    _swap_empty_selector(budget, empty_becomes=_NO_POD, becomes_empty=_ALL_PODS)


def budget_from_stable(budget: Object) -> None:
    """Convert the selector of a PodDisruptionBudget."""
    _swap_empty_selector(budget, empty_becomes=_ALL_PODS, becomes_empty=_NO_POD)


def _swap_empty_selector(budget: Object, *, empty_becomes: Object, becomes_empty: Object) -> None:
    selector = field(budget, "spec", "selector")
    if selector == {}:
        budget["spec"]["selector"] = deep_copy(empty_becomes)
    elif selector == becomes_empty:
        budget["spec"]["selector"] = {}


def ingress_to_stable(ingress: Object) -> None:
    """Convert the backends of an Ingress, and set the type of its paths."""
    _rename_key(ingress.get("spec") or {}, "backend", "defaultBackend")
    for path in _paths_of(ingress):
        fill(path, pathType="ImplementationSpecific")
    for backend in _backends_of(ingress):
        name, port = backend.pop("serviceName", ""), backend.pop("servicePort", 0)
        if name or port:
            key = "name" if isinstance(port, str) else "number"
            backend["service"] = {"name": name, "port": {key: port} if port else {}}


def ingress_from_stable(ingress: Object) -> None:
    """Convert the backends of an Ingress."""
    for backend in _backends_of(ingress):
        if (service := backend.pop("service", None)) is not None:
            port = service.get("port") or {}
            backend["serviceName"] = service.get("name", "")
            backend["servicePort"] = port.get("name") or port.get("number", 0)
    _rename_key(ingress.get("spec") or {}, "defaultBackend", "backend")


def _paths_of(ingress: Object) -> Iterator[Object]:
    for rule in field(ingress, "spec", "rules") or ():
        yield from field(rule, "http", "paths") or ()


def _backends_of(ingress: Object) -> list[Object]:
    backends = [path.get("backend") for path in _paths_of(ingress)]
    return [backend for backend in (field(ingress, "spec", "defaultBackend"), *backends) if backend]


_ZONE: Final = "topology.kubernetes.io/zone"
_HOSTNAME: Final = "kubernetes.io/hostname"


def endpoint_slice_to_stable(endpoint_slice: Object) -> None:
    """Move the zone and the node out of the topology of endpoints."""
    for endpoint in endpoint_slice.get("endpoints") or ():
        topology = endpoint.pop("topology", None) or {}
        if _ZONE in topology:
            endpoint["zone"] = topology.pop(_ZONE)
        if _HOSTNAME in topology and topology[_HOSTNAME] == endpoint.get("nodeName"):
            del topology[_HOSTNAME]
        if topology:
            endpoint["deprecatedTopology"] = topology


def endpoint_slice_from_stable(endpoint_slice: Object) -> None:
    """Put the zone and the node into the topology of endpoints."""
    for endpoint in endpoint_slice.get("endpoints") or ():
        topology = endpoint.pop("deprecatedTopology", None) or {}
        if "zone" in endpoint:
            topology[_ZONE] = endpoint.pop("zone")
        if "nodeName" in endpoint:
            topology.setdefault(_HOSTNAME, endpoint["nodeName"])
        if topology:
            endpoint["topology"] = topology


def autoscaler_to_stable(autoscaler: Object) -> None:
    """Convert the flat metrics of ``autoscaling/v2beta1``; its behaviour is in an annotation."""
    _convert_metrics(autoscaler, nested_metric)
    annotations = field(autoscaler, "metadata", "annotations") or {}
    if behavior := behavior_from_annotation(annotations):
        part(autoscaler, "spec")["behavior"] = behavior


def autoscaler_from_stable(autoscaler: Object) -> None:
    """Convert to the flat metrics of ``autoscaling/v2beta1``."""
    _convert_metrics(autoscaler, flat_metric)
    if behavior := part(autoscaler, "spec").pop("behavior", None):
        part(autoscaler["metadata"], "annotations").update(behavior_to_annotation(behavior))


def _convert_metrics(autoscaler: Object, convert: Callable[[Object, str], Object]) -> None:
    for section, name, amount in (
        ("spec", "metrics", "target"),
        ("status", "currentMetrics", "current"),
    ):
        if metrics := field(autoscaler, section, name):
            autoscaler[section][name] = [convert(metric, amount) for metric in metrics]


def access_review_to_stable(review: Object) -> None:
    """Rename the groups of a SubjectAccessReview, which the beta misspelt."""
    _rename_key(review.get("spec") or {}, "group", "groups")


def access_review_from_stable(review: Object) -> None:
    """Rename the groups of a SubjectAccessReview."""
    _rename_key(review.get("spec") or {}, "groups", "group")


def priority_level_to_stable(level: Object) -> None:
    """Rename the shares of a PriorityLevelConfiguration."""
    limited = field(level, "spec", "limited") or {}
    _rename_key(limited, "assuredConcurrencyShares", "nominalConcurrencyShares")


def priority_level_from_stable(level: Object) -> None:
    """Rename the shares of a PriorityLevelConfiguration."""
    limited = field(level, "spec", "limited") or {}
    _rename_key(limited, "nominalConcurrencyShares", "assuredConcurrencyShares")


def signing_request_to_stable(request: Object) -> None:
    """Set the signer, the usages and the status of conditions, which were optional."""
    fill(
        part(request, "spec"),
        signerName="kubernetes.io/legacy-unknown",
        usages=["digital signature", "key encipherment"],
    )
    for condition in field(request, "status", "conditions") or ():
        fill(condition, status="True")


def webhooks_to_stable(configuration: Object) -> None:
    """Set the defaults of webhooks; the beta ignored failures, and waited for 30 seconds."""
    for webhook in configuration.get("webhooks") or ():
        fill(
            webhook,
            failurePolicy="Ignore",
            matchPolicy="Exact",
            sideEffects="Unknown",
            timeoutSeconds=30,
            admissionReviewVersions=["v1beta1"],
        )


#: Fields that the beta has once for all versions of a definition, with their names in a version.
_OF_ALL_VERSIONS: Final = {
    "validation": "schema",
    "subresources": "subresources",
    "additionalPrinterColumns": "additionalPrinterColumns",
}


def definition_to_stable(definition: Object) -> None:
    """Give each version of a CustomResourceDefinition its schema, subresources and columns."""
    spec = part(definition, "spec")
    fill(spec, scope="Namespaced")
    if spec.pop("preserveUnknownFields", True):
        spec["preserveUnknownFields"] = True
    only_version = spec.pop("version", "")
    if only_version and not spec.get("versions"):
        spec["versions"] = [{"name": only_version, "served": True, "storage": True}]
    for spec_name, version_name in _OF_ALL_VERSIONS.items():
        if (common := spec.pop(spec_name, None)) is not None:
            for version in spec.get("versions") or ():
                version[version_name] = deep_copy(common)
    for column in _columns_of(spec):
        _rename_key(column, "JSONPath", "jsonPath")
    conversion = spec.get("conversion") or {}
    client = conversion.pop("webhookClientConfig", None)
    reviews = conversion.pop("conversionReviewVersions", None)
    if client is not None:
        reviews = reviews or ["v1beta1"]
        conversion["webhook"] = {"clientConfig": client, "conversionReviewVersions": reviews}


def definition_from_stable(definition: Object) -> None:
    """Move the fields that all versions of a CustomResourceDefinition share to its spec."""
    spec = definition["spec"]
    versions = spec["versions"]
    spec["version"] = versions[0]["name"]
    spec.setdefault("preserveUnknownFields", False)
    for column in _columns_of(spec):
        _rename_key(column, "jsonPath", "JSONPath")
    for spec_name, version_name in _OF_ALL_VERSIONS.items():
        common = versions[0].get(version_name)
        if common is not None and all(version.get(version_name) == common for version in versions):
            spec[spec_name] = common
            for version in versions:
                del version[version_name]
    conversion = spec.get("conversion") or {}
    conversion.update(conversion.pop("webhook", None) or {})
    _rename_key(conversion, "clientConfig", "webhookClientConfig")


def _columns_of(spec: Object) -> Iterator[Object]:
    for version in spec.get("versions") or ():
        yield from version.get("additionalPrinterColumns") or ()


def _as_unchanged(validate_update: Callable[[Object, Object], list[FieldError]]) -> dict[str, Any]:
    """Return rules that accept in every write the errors that others accept only if unchanged.

    Those exceptions exist for objects that were created through the beta version.
    """
    return {
        "create": lambda obj: validate_update(obj, obj),
        "update": lambda new, _old: validate_update(new, new),
    }


class ValidatingWebhooksBetaStrategy(WebhookConfigurationStrategy):
    """Rules that accept webhooks with side effects, and with equal names."""

    rules = attrs.evolve(
        WebhookConfigurationStrategy.rules, **_as_unchanged(validate_webhooks_update)
    )


class MutatingWebhooksBetaStrategy(MutatingWebhookConfigurationStrategy):
    """Rules that accept webhooks with side effects, and with equal names."""

    rules = ValidatingWebhooksBetaStrategy.rules


class SigningRequestBetaStrategy(CertificateSigningRequestStrategy):
    """Rules that accept the legacy signer."""

    rules = attrs.evolve(
        CertificateSigningRequestStrategy.rules,
        create=_as_unchanged(validate_signing_request)["create"],
    )


class DefinitionBetaStrategy(CustomResourceDefinitionStrategy):
    """Rules that accept definitions without a structural schema, or without any."""

    def validate_object(self, obj: Object) -> list[FieldError]:
        """Return the errors in names, versions and schemas."""
        return validate_beta_definition(obj, None)

    def validate_object_update(self, new: Object, old: Object) -> list[FieldError]:
        """Return the errors in an updated definition."""
        return validate_beta_definition(new, old)
