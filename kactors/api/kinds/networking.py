"""Ingress, IngressClass, NetworkPolicy, ServiceCIDR and IPAddress.

Source: kubernetes pkg/registry/networking/*/strategy.go, pkg/apis/networking/v1/defaults.go.
"""

from kactors.api.defaults import fill
from kactors.api.objects import Object
from kactors.api.strategy import Rules, Strategy
from kactors.api.validation.ingress import (
    ingress_status_warnings,
    ingress_warnings,
    validate_ingress,
    validate_ingress_class,
    validate_ingress_class_update,
    validate_ingress_status,
    validate_ingress_update,
)
from kactors.api.validation.networking import (
    is_canonical_address,
    network_policy_warnings,
    validate_ip_address,
    validate_ip_address_update,
    validate_network_policy,
    validate_network_policy_update,
    validate_service_cidr,
    validate_service_cidr_update,
)


class IngressStrategy(Strategy):
    """The rules of Ingresses."""

    rules = Rules(
        validate_ingress,
        validate_ingress_update,
        validate_ingress_status,
        rechecked=("change", "metadata"),
        warnings=ingress_warnings,
    )
    has_generation = True

    def status_warnings(self, new: Object) -> list[str]:
        """Return warnings about the addresses."""
        return ingress_status_warnings(new)


class IngressClassStrategy(Strategy):
    """The rules of IngressClasses, which name the controller of Ingresses."""

    rules = Rules(
        validate_ingress_class,
        validate_ingress_class_update,
        rechecked=("change", "metadata"),
    )
    namespaced = False
    has_status = False
    has_generation = True

    def default(self, obj: Object) -> None:
        """Set the scope of the parameters."""
        parameters = (obj.get("spec") or {}).get("parameters")
        if parameters is not None:
            fill(parameters, scope="Cluster")


class NetworkPolicyStrategy(Strategy):
    """The rules of NetworkPolicies."""

    rules = Rules(
        validate_network_policy,
        validate_network_policy_update,
        warnings=network_policy_warnings,
    )
    has_status = False
    has_generation = True

    def default(self, obj: Object) -> None:
        """Set the pod selector, the policy types and the protocols."""
        spec = obj.setdefault("spec", {})
        spec.setdefault("podSelector", {})
        if not spec.get("policyTypes"):
            spec["policyTypes"] = ["Ingress", "Egress"] if spec.get("egress") else ["Ingress"]
        for rule in (*(spec.get("ingress") or ()), *(spec.get("egress") or ())):
            for port in rule.get("ports") or ():
                if port.get("protocol") is None:
                    port["protocol"] = "TCP"


class ServiceCIDRStrategy(Strategy):
    """The rules of ServiceCIDRs, the address ranges for Services."""

    rules = Rules(validate_service_cidr, validate_service_cidr_update)
    status_leaves_metadata = True
    namespaced = False


class IPAddressStrategy(Strategy):
    """The rules of IPAddresses, each of which reserves one address."""

    rules = Rules(
        validate_ip_address,
        validate_ip_address_update,
        name=is_canonical_address,
        rechecked=("metadata", "change"),
    )
    namespaced = False
    has_status = False
