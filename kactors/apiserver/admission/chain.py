"""The chain of admission plugins, in upstream's order.

Source: ``pkg/kubeapiserver/options/plugins.go`` of Kubernetes, `AllOrderedPlugins`.
"""

from collections.abc import Awaitable, Callable, Sequence
from functools import lru_cache, partial
from typing import Final, NamedTuple

from kactors.api.resource import Resource
from kactors.apiserver.admission.certificates import (
    CertificateApproval,
    CertificateSigning,
    CertificateSubjectRestriction,
    ClusterTrustBundleAttest,
    PodCertificateSigning,
)
from kactors.apiserver.admission.defaults import (
    DefaultIngressClass,
    DefaultStorageClass,
    DefaultTolerationSeconds,
    TaintNodesByCondition,
)
from kactors.apiserver.admission.lifecycle import CustomResourceLifecycle, NamespaceLifecycle
from kactors.apiserver.admission.limit_ranger import LimitRanger
from kactors.apiserver.admission.mutating_admission_policy import MutatingAdmissionPolicy
from kactors.apiserver.admission.node_restriction import NodeRestriction
from kactors.apiserver.admission.plugin import AdmissionRequest, Operation, Plugin
from kactors.apiserver.admission.pod_security import PodSecurity
from kactors.apiserver.admission.pods import (
    PodResizeValidator,
    PodTopologyLabels,
    Priority,
    RuntimeClass,
)
from kactors.apiserver.admission.service_account import ServiceAccount
from kactors.apiserver.admission.storage import (
    PersistentVolumeClaimResize,
    StorageObjectInUseProtection,
)
from kactors.apiserver.admission.validating_admission_policy import ValidatingAdmissionPolicy
from kactors.apiserver.admission.webhooks import (
    MutatingAdmissionWebhook,
    ValidatingAdmissionWebhook,
)
from kactors.apiserver.backend import Backend
from kactors.apiserver.cache.watch_cache import WatchCache

PLUGINS: Final[Sequence[type[Plugin]]] = (
    CustomResourceLifecycle,
    NamespaceLifecycle,
    LimitRanger,
    ServiceAccount,
    NodeRestriction,
    TaintNodesByCondition,
    PodSecurity,
    Priority,
    DefaultTolerationSeconds,
    DefaultStorageClass,
    StorageObjectInUseProtection,
    PersistentVolumeClaimResize,
    RuntimeClass,
    CertificateApproval,
    CertificateSigning,
    ClusterTrustBundleAttest,
    PodCertificateSigning,
    CertificateSubjectRestriction,
    DefaultIngressClass,
    PodTopologyLabels,
    PodResizeValidator,
    MutatingAdmissionPolicy,
    MutatingAdmissionWebhook,
    ValidatingAdmissionPolicy,
    ValidatingAdmissionWebhook,
)

Step = Callable[[AdmissionRequest], Awaitable[None]]
"""One plugin's `Plugin.admit` or `Plugin.validate`."""

#: Size of the cache: more than the number of resources, unless custom ones keep changing.
_REMEMBERED: Final = 1024


class _Steps(NamedTuple):
    """The admission steps of one resource or subresource, in the order of the plugins.

    Each step has the cache of the objects that configure its plugin, if there are any. The step is
    skipped while that cache is empty.
    """

    create: Sequence[tuple[WatchCache | None, Step]]
    update: Sequence[tuple[WatchCache | None, Step]]
    delete: Sequence[tuple[WatchCache | None, Step]]
    connect: Sequence[tuple[WatchCache | None, Step]]

    async def take(self, request: AdmissionRequest) -> None:
        """Call the admission steps with a request."""
        match request.operation:
            case Operation.CREATE:
                steps = self.create
            case Operation.UPDATE:
                steps = self.update
            case Operation.DELETE:
                steps = self.delete
            case Operation.CONNECT:
                steps = self.connect
        for configuration, step in steps:
            if configuration is None or not configuration.empty:
                await step(request)


class AdmissionChain:
    """Calls the admission plugins that apply to a request, one after the other.

    Args:
        backend: gives the plugins access to other objects.
        plugins: the plugin classes, in their order.
    """

    def __init__(self, backend: Backend, plugins: Sequence[type[Plugin]] = PLUGINS) -> None:
        self._caches = backend.caches
        self._plugins = [plugin(backend) for plugin in plugins]
        self._admitting = lru_cache(_REMEMBERED)(partial(self._steps, "admit"))
        self._validating = lru_cache(_REMEMBERED)(partial(self._steps, "validate"))

    async def admit(self, request: AdmissionRequest) -> None:
        """Call the mutating plugins.

        Raises:
            ApiError: a plugin refuses the request.
        """
        steps = self._admitting(request.resource, request.subresource)
        await steps.take(request)
        if request.begin_again():
            await steps.take(request)

    async def validate(self, request: AdmissionRequest) -> None:
        """Call the validating plugins with the final object.

        Raises:
            ApiError: a plugin refuses the request.
        """
        await self._validating(request.resource, request.subresource).take(request)

    def _steps(self, method: str, resource: Resource, subresource: str) -> _Steps:
        """Return the admission steps for a resource.

        Most plugins override one method only, and apply to a few resources; all others are left
        out.
        """
        name = resource.qualified_name
        name = f"{name}/{subresource}" if subresource else name
        steps: dict[Operation, list[tuple[WatchCache | None, Step]]] = {
            operation: [] for operation in Operation
        }
        for plugin in self._plugins:
            overridden = getattr(type(plugin), method) is not getattr(Plugin, method)
            if overridden and (not plugin.resources or name in plugin.resources):
                configured = plugin.configured_by
                cache = None if configured is None else self._caches.of(*configured)
                for operation in plugin.operations:
                    steps[operation].append((cache, getattr(plugin, method)))
        return _Steps(*(steps[operation] for operation in Operation))
