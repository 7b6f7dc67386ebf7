"""The Services to which Ingresses, routes and the API server send calls."""

import re
from collections.abc import Iterable, Iterator
from typing import Final

import attrs

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.resilience.inputs.custom_resources import CustomResources, is_custom
from kactors.resilience.inputs.resource_table import Rule, expanded, scopes_of, values_at
from kactors.scenario.manifest_files import leaves_of

INGRESS_PATHS: Final = ("spec.defaultBackend.service", "spec.rules.http.paths.backend.service")
_PATHS: Final = {
    "Ingress": INGRESS_PATHS,
    "APIService": ("spec.service",),
    "CustomResourceDefinition": ("spec.conversion.webhook.clientConfig.service",),
    "MutatingWebhookConfiguration": ("webhooks.clientConfig.service",),
    "ValidatingWebhookConfiguration": ("webhooks.clientConfig.service",),
}
#: The name of a Service, or its host name in the cluster.
_HOST: Final = re.compile(r"(?P<name>[a-z0-9-]+)(\.(?P<namespace>[a-z0-9-]+)\.svc(\..*)?)?")


@attrs.frozen(eq=False)
class Backend:
    """A Service that an object sends calls to.

    Attributes:
        port: the number or the name of its port; empty for any.
        by_target: whether the port may also be that of the pods.
        is_guess: whether only the name of a field in an unknown kind says so.
    """

    caller: Object
    namespace: str
    name: str
    port: str = ""
    by_target: bool = False
    is_guess: bool = False

    def names(self, service: Object) -> bool:
        """Return whether it is a given Service."""
        return (self.namespace, self.name) == (namespace_of(service), name_of(service))

    def fits(self, port: Object) -> bool:
        """Return whether the calls would go to a port of a Service."""
        keys = ["port", "name"]
        if self.by_target:
            keys.append("targetPort")
        return not self.port or any(self.port == str(port.get(key)) for key in keys)


def backends_of(objects: Iterable[Object], custom: CustomResources) -> Iterator[Backend]:
    """Yield the backends of built-in objects, and those of custom resources."""
    for obj in objects:
        for named in values_at(obj, *_PATHS.get(obj["kind"], ())):
            if field(named, "name") and not is_custom(obj):
                namespace = named.get("namespace") or namespace_of(obj)
                yield Backend(obj, namespace, named["name"], port_in(named))
    for obj, entry in custom.entries:
        for rule in entry.calls if entry else ():
            yield from _of_rule(obj, rule)
        for path, name in () if entry else leaves_of(obj.get("spec")):
            if isinstance(name, str) and re.search("(?i)service(?!Acc)|backend", str(path[-3:])):
                yield Backend(obj, namespace_of(obj), name, is_guess=True)


def port_in(named: Object) -> str:
    """Return the port in a built-in object's reference to a Service."""
    port = named.get("port") or 443
    return str(field(named, "port", "name") or field(named, "port", "number") or port)


def _of_rule(obj: Object, rule: Rule) -> Iterator[Backend]:
    for scope in scopes_of(obj, rule):
        kind, namespace, port, target = (
            next(iter(expanded(scope, rule[key])), "").strip("*")
            for key in ("kind", "namespace", "port", "targetPort")
        )
        for host in map(_HOST.fullmatch, expanded(scope, rule["name"])):
            if host and kind in {"", "Service"}:
                home = host["namespace"] or namespace or namespace_of(obj)
                yield Backend(obj, home, host["name"], port or target, by_target=bool(target))
