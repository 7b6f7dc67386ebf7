"""The API versions that Kubernetes has removed since 1.16, with the releases that served them.

Objects are stored in today's version. The conversions are in `kactors.api.kinds.beta_conversions`.

Source: kubernetes staging/src/k8s.io/api/*/*/zz_generated.prerelease-lifecycle.go.
"""

from collections.abc import Callable
from typing import Final

import attrs

from kactors.api.kinds import beta_conversions as beta
from kactors.api.kinds.core import EVENT, EVENT_V1
from kactors.api.objects import Object, deep_copy
from kactors.api.registry import REGISTRY
from kactors.api.resource import Conversion, Resource
from kactors.api.strategy import Strategy

_FLOW_CONTROL: Final = "flowcontrol.apiserver.k8s.io"
#: Up to the release given, the warning for a version names another replacement than today's
#: version, which did not exist yet, or none.
_EARLIER_ADVICE: Final = {
    "autoscaling/v2beta1": (22, "autoscaling/v2beta2"),
    "events.k8s.io/v1beta1": (24, ""),
    f"{_FLOW_CONTROL}/v1beta1": (25, f"{_FLOW_CONTROL}/v1beta2"),
    f"{_FLOW_CONTROL}/v1beta2": (28, f"{_FLOW_CONTROL}/v1beta3"),
    "node.k8s.io/v1beta1": (24, ""),
}


@attrs.frozen
class RemovedVersion:
    """One resource in a version that is not served any more.

    Attributes:
        resource: the resource in that version.
        introduced, deprecated, removed: minor numbers of Kubernetes releases.
        replacement: the version to use instead today; empty if there is none.
    """

    resource: Resource
    introduced: int
    deprecated: int
    removed: int
    replacement: str = ""

    @property
    def warning(self) -> str:
        """Upstream's warning for clients of the version, in the last release that served it."""
        return self.warning_in(self.removed - 1)

    def warning_in(self, minor: int) -> str:
        """Return upstream's warning for clients of the version in a release."""
        kind, api_version = self.resource.kind, self.resource.api_version
        text = (
            f"{api_version} {kind} is deprecated in v1.{self.deprecated}+, "
            f"unavailable in v1.{self.removed}+"
        )
        last, earlier = _EARLIER_ADVICE.get(api_version, (0, ""))
        advice = earlier if minor <= last else self.replacement
        return f"{text}; use {advice} {kind}" if advice else text


def _version(
    api_version: str,
    name: str,
    releases: tuple[int, int, int],
    to_stable: beta.Change | None = None,
    from_stable: beta.Change | None = None,
    rules: Strategy | None = None,
) -> RemovedVersion:
    """Return a removed version of a resource.

    Args:
        name: the resource of today, such as ``ingresses.networking.k8s.io``.
        releases: the releases that introduced, deprecated and removed the version.
        to_stable, from_stable: change a copy of an object, if the versions have different fields
            or defaults.
        rules: the rules for writes, if they are more lenient than today's.
    """
    stable = REGISTRY.by_name(name)
    group, _, version = api_version.partition("/")
    conversion = Conversion(
        stable if rules is None else attrs.evolve(stable, strategy=rules),
        _version_converter(stable.api_version, to_stable),
        _version_converter(api_version, from_stable),
    )
    schema = f"{group.partition('.')[0]}.{version}.{stable.kind}"
    resource = attrs.evolve(
        stable, group=group, version=version, schema=schema, conversion=conversion
    )
    return RemovedVersion(resource, *releases, stable.api_version)


def _version_converter(api_version: str, change: beta.Change | None) -> Callable[[Object], Object]:
    def convert_object(obj: Object) -> Object:
        if change is not None:
            obj = deep_copy(obj)
            change(obj)
        return {**obj, "apiVersion": api_version}

    return convert_object


def _events() -> RemovedVersion:
    """Return ``events.k8s.io/v1beta1``: the fields of its ``v1``, and the rules of core Events."""
    stable = EVENT_V1.conversion
    assert stable is not None, "Events are stored in the core group"
    api_version = "events.k8s.io/v1beta1"
    conversion = attrs.evolve(
        stable,
        stored=EVENT,
        from_stored=lambda event: {**stable.from_stored(event), "apiVersion": api_version},
    )
    resource = attrs.evolve(
        EVENT_V1, version="v1beta1", schema="events.v1beta1.Event", conversion=conversion
    )
    return RemovedVersion(resource, 8, 22, 25, EVENT_V1.api_version)


class PodSecurityPolicyStrategy(Strategy):
    """The rules of PodSecurityPolicies, which are stored and not enforced.

    Upstream enforced them only with an admission plugin that was off by default.
    """

    namespaced = False
    has_status = False


def _beta(group: str, plurals: str, releases: tuple[int, int, int]) -> list[RemovedVersion]:
    """Return resources whose ``v1beta1`` had the fields of their ``v1``."""
    return [_version(f"{group}/v1beta1", f"{name}.{group}", releases) for name in plurals.split()]


_ADMISSION: Final = "admissionregistration.k8s.io/v1beta1"
_INGRESS: Final = (beta.ingress_to_stable, beta.ingress_from_stable)
_ACCESS_REVIEW: Final = (beta.access_review_to_stable, beta.access_review_from_stable)
_SHARES: Final = (beta.priority_level_to_stable, beta.priority_level_from_stable)

REMOVED_VERSIONS: Final = (
    _version(_ADMISSION, "mutatingwebhookconfigurations", (9, 16, 22),
             beta.webhooks_to_stable, rules=beta.MutatingWebhooksBetaStrategy()),
    _version(_ADMISSION, "validatingwebhookconfigurations", (9, 16, 22),
             beta.webhooks_to_stable, rules=beta.ValidatingWebhooksBetaStrategy()),
    _version("apiextensions.k8s.io/v1beta1", "customresourcedefinitions", (7, 16, 22),
             beta.definition_to_stable, beta.definition_from_stable, beta.DefinitionBetaStrategy()),
    *_beta("apiregistration.k8s.io", "apiservices", (7, 19, 22)),
    *_beta("authentication.k8s.io", "tokenreviews", (4, 19, 22)),
    *_beta("authorization.k8s.io", "selfsubjectaccessreviews selfsubjectrulesreviews", (8, 19, 22)),
    _version("authorization.k8s.io/v1beta1", "subjectaccessreviews", (2, 19, 22), *_ACCESS_REVIEW),
    _version("authorization.k8s.io/v1beta1", "localsubjectaccessreviews", (2, 19, 22),
             *_ACCESS_REVIEW),
    _version("autoscaling/v2beta1", "horizontalpodautoscalers", (8, 22, 25),
             beta.autoscaler_to_stable, beta.autoscaler_from_stable),
    _version("autoscaling/v2beta2", "horizontalpodautoscalers", (12, 23, 26)),
    *_beta("batch", "cronjobs", (8, 21, 25)),
    _version("certificates.k8s.io/v1beta1", "certificatesigningrequests", (12, 19, 22),
             beta.signing_request_to_stable, rules=beta.SigningRequestBetaStrategy()),
    *_beta("coordination.k8s.io", "leases", (12, 19, 22)),
    _version("discovery.k8s.io/v1beta1", "endpointslices", (17, 21, 25),
             beta.endpoint_slice_to_stable, beta.endpoint_slice_from_stable),
    _events(),
    _version("extensions/v1beta1", "ingresses", (1, 14, 22), *_INGRESS),
    _version(f"{_FLOW_CONTROL}/v1beta1", "flowschemas", (20, 23, 26)),
    _version(f"{_FLOW_CONTROL}/v1beta2", "flowschemas", (23, 26, 29)),
    _version(f"{_FLOW_CONTROL}/v1beta3", "flowschemas", (26, 29, 32)),
    _version(f"{_FLOW_CONTROL}/v1beta1", "prioritylevelconfigurations", (20, 23, 26), *_SHARES),
    _version(f"{_FLOW_CONTROL}/v1beta2", "prioritylevelconfigurations", (23, 26, 29), *_SHARES),
    _version(f"{_FLOW_CONTROL}/v1beta3", "prioritylevelconfigurations", (26, 29, 32)),
    _version("networking.k8s.io/v1beta1", "ingresses", (14, 19, 22), *_INGRESS),
    *_beta("networking.k8s.io", "ingressclasses", (18, 19, 22)),
    *_beta("node.k8s.io", "runtimeclasses", (13, 22, 25)),
    _version("policy/v1beta1", "poddisruptionbudgets", (5, 21, 25),
             beta.budget_to_stable, beta.budget_from_stable),
    RemovedVersion(
        Resource("PodSecurityPolicy", "policy", "v1beta1", "podsecuritypolicies",
                 PodSecurityPolicyStrategy(), short_names=("psp",)),
        10, 21, 25,
    ),
    *_beta("rbac.authorization.k8s.io", "clusterrolebindings clusterroles rolebindings roles",
           (6, 17, 22)),
    *_beta("scheduling.k8s.io", "priorityclasses", (11, 14, 22)),
    *_beta("storage.k8s.io", "csidrivers storageclasses volumeattachments", (14, 19, 22)),
    *_beta("storage.k8s.io", "csinodes", (14, 17, 22)),
    *_beta("storage.k8s.io", "csistoragecapacities", (21, 24, 27)),
)  # fmt: skip
