"""The subresource ``finalize`` of namespaces, which removes their finalizers.

Source: ``pkg/registry/core/namespace/strategy.go`` of Kubernetes, `namespaceFinalizeStrategy`.
"""

from kactors.api.codec import decode
from kactors.api.errors import Invalid
from kactors.api.objects import Object, deep_copy, field, take_field
from kactors.api.rest import before_update
from kactors.api.validation.metadata import FINALIZERS
from kactors.apiserver.admission.plugin import Operation
from kactors.apiserver.registry.guaranteed_update import WriteDecision, Written
from kactors.apiserver.registry.object_store import ObjectStore
from kactors.apiserver.registry.preconditions import check_uid, check_version
from kactors.apiserver.registry.write import Write
from kactors.apiserver.storage import Stored


async def finalize(store: ObjectStore, write: Write, namespace: Object) -> Written:
    """Set a namespace's metadata and ``spec.finalizers``; delete it if nothing delays that now.

    Raises:
        NotFound: the namespace does not exist.
        Invalid: the metadata or the name of a finalizer is malformed.
        Conflict: the namespace has another version than requested.
    """

    async def attempt(current: Stored | None) -> WriteDecision:
        """Decide the update of the finalizers for the current stored object."""
        if current is None:
            raise write.not_found()
        old = decode(current.body, current.revision)
        check_uid(write, namespace, old)
        check_version(write, namespace, old)
        new = deep_copy(namespace)
        for kept in ("resourceVersion", "managedFields"):
            take_field(new["metadata"], old["metadata"], kept)
        write.resource.strategy.default(new)
        before_update(write.resource, new, old)
        finalizers = field(namespace, "spec", "finalizers", default=[])
        if faults := FINALIZERS(finalizers, "spec.finalizers"):
            raise Invalid("Namespace", write.name, faults)
        if finalizers:
            new["spec"]["finalizers"] = finalizers
        else:
            new["spec"].pop("finalizers", None)
        request = write.admission(Operation.UPDATE, new, old)
        await store.admission.admit(request)
        await store.admission.validate(request)
        return await store.outcome(write, new, old)

    return await store.guaranteed(write, attempt)
