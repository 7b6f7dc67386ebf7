"""Admission plugins that forbid creation in a namespace or of a custom kind being deleted."""

from typing import Final

import attrs

from kactors.api.errors import Cause, NotFound
from kactors.api.kinds.core import NAMESPACE
from kactors.api.meta import is_being_deleted
from kactors.api.objects import field
from kactors.apiserver.admission.plugin import AdmissionRequest, Operation, Plugin
from kactors.apiserver.backend import Backend

#: Namespaces that cannot be deleted, because the cluster needs them.
IMMORTAL: Final = ("default", "kube-system", "kube-public")


#: The reason of a refusal that controllers look for.
TERMINATING: Final = "NamespaceTerminating"


class NamespaceLifecycle(Plugin):
    """Refuses new objects in namespaces that do not exist or are being deleted.

    Source: ``staging/src/k8s.io/apiserver/pkg/admission/plugin/namespace/lifecycle`` of Kubernetes.
    """

    operations = (Operation.CREATE, Operation.DELETE)

    def __init__(self, backend: Backend) -> None:
        super().__init__(backend)
        self._namespaces = backend.cache_of(NAMESPACE)
        # Those in which objects may be created, as long as no namespace has changed.
        self._open: set[str] = set()
        self._version = 0

    async def admit(self, request: AdmissionRequest) -> None:
        """Check the namespace of a request.

        Raises:
            NotFound: the namespace does not exist.
            Forbidden: the namespace is being deleted, or the request would delete a protected one.
        """
        name, operation = request.namespace, request.operation
        if request.is_on("", "namespaces"):
            if operation is Operation.DELETE and request.name in IMMORTAL:
                raise request.refusal("this namespace may not be deleted")
            return
        # An object may outlive its namespace, and its finalizers must still be removable.
        if not name or operation is not Operation.CREATE:
            return
        if self._version != self._namespaces.version:
            self._version = self._namespaces.version
            self._open.clear()
        elif name in self._open and self.backend.reflector.ready:
            return  # as a rule: every write comes by
        cached = self.backend.cached(NAMESPACE, "", name)
        namespace = cached or await self.backend.find(NAMESPACE, "", name)
        if namespace is None:
            raise NotFound("namespaces", name)
        if is_being_deleted(namespace) or field(namespace, "status", "phase") == "Terminating":
            refusal = request.refusal(
                f"unable to create new content in namespace {name} because it is being terminated"
            )
            cause = Cause(
                TERMINATING, f"namespace {name} is being terminated", "metadata.namespace"
            )
            refusal.details = attrs.evolve(refusal.details, causes=(cause,))
            raise refusal
        if cached is not None:
            self._open.add(name)


_DEFINITIONS: Final = ("apiextensions.k8s.io", "customresourcedefinitions")


class CustomResourceLifecycle(Plugin):
    """Refuses new custom objects whose definition is being deleted.

    Source: `forbidCreateAdmission` in ``customresource_handler.go``,
    k8s.io/apiextensions-apiserver.
    """

    configured_by = _DEFINITIONS

    async def admit(self, request: AdmissionRequest) -> None:
        """Check the definition of a new custom object.

        Raises:
            Forbidden: the definition is being deleted.
        """
        if request.resource.structure is None:
            return
        definitions = self.backend.caches.of(*_DEFINITIONS)
        definition = definitions.get("", request.resource.qualified_name)
        if definition is not None and is_being_deleted(definition.object):
            raise request.refusal(
                "create not allowed while custom resource definition is terminating"
            )
