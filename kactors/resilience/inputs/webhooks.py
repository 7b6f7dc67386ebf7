"""The admission webhooks of a release: which pods serve them, and which requests they block."""

from collections.abc import Iterator

import attrs

from kactors.api.labels import LabelSelector
from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.resilience.inputs.release import Release, Workload

KINDS = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")


@attrs.frozen(eq=False)
class Webhook:
    """A webhook with its configuration.

    Attributes:
        service: the Service that it names; None if it has a URL, or the release lacks it.
        servers: the workloads behind that Service.
    """

    configuration: Object
    spec: Object
    service: Object | None
    servers: tuple[Workload, ...]

    @property
    def has_port(self) -> bool:
        """Whether its Service has the port that the API server calls."""
        ports = self.service["spec"].get("ports", ()) if self.service else ()
        wanted = self.spec["clientConfig"].get("service", {}).get("port", 443)
        return any(port["port"] == wanted for port in ports)

    def must_admit(self, release: Release, workload: Workload) -> bool:
        """Return whether no pod of a workload can be created while this webhook is down."""
        wanted = {"apiGroups": "", "resources": "pods", "operations": "CREATE"}
        labels = release.namespace_labels(workload.namespace)
        return (
            self.spec.get("failurePolicy") != "Ignore"
            and any(
                all({"*", "*/*", n, f"{n}/*"} & {*rule.get(key, ())} for key, n in wanted.items())
                and rule.get("scope") != "Cluster"
                for rule in self.spec.get("rules") or ()
            )
            and workload.is_selected_by(self.spec.get("objectSelector") or {})
            and LabelSelector.from_object(self.spec.get("namespaceSelector") or {}).matches(labels)
        )


def webhooks_of(release: Release, configuration: Object) -> Iterator[Webhook]:
    """Yield the webhooks of a configuration."""
    for spec in configuration.get("webhooks") or ():
        named = spec["clientConfig"].get("service") or {}
        services = release.of_kind("Service", named.get("namespace", ""))
        service = next((s for s in services if name_of(s) == named.get("name")), None)
        yield Webhook(configuration, spec, service, release.behind(service) if service else ())


def all_webhooks(release: Release) -> Iterator[Webhook]:
    """Yield the webhooks of all configurations."""
    for configuration in release.objects:
        if configuration["kind"] in KINDS:
            yield from webhooks_of(release, configuration)
