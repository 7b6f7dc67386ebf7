"""Publishes the cluster's root certificates, so that pods can verify apiservers.

Source: kubernetes pkg/controller/certificates/rootcacertpublisher/publisher.go,
pkg/controller/certificates/clustertrustbundlepublisher/publisher.go.
"""

from contextlib import suppress
from hashlib import sha256
from typing import ClassVar

from kactors.api.errors import AlreadyExists, ApiError, Conflict, NotFound
from kactors.api.meta import (
    annotations_of,
    is_being_deleted,
    name_of,
    namespace_of,
)
from kactors.api.objects import Object, replaced
from kactors.controllers.object_controller import ObjectController

CONFIG_MAP = "kube-root-ca.crt"
SERVING_SIGNER = "kubernetes.io/kube-apiserver-serving"
_BUNDLES = "clustertrustbundles"
_ANNOTATION = "kubernetes.io/description"
_DESCRIPTION = (
    "Contains a CA bundle that can be used to verify the kube-apiserver when using internal "
    "endpoints such as the internal service IP or kubernetes.default.svc. No other usage is "
    "guaranteed across distributions of Kubernetes clusters."
)


class RootCACertPublisher(ObjectController):
    """Writes the ConfigMap ``kube-root-ca.crt`` in each namespace.

    Attributes:
        root_ca: certificates, as PEM.
    """

    workers: ClassVar[int] = 1
    root_ca: ClassVar[str] = ""

    def setup(self) -> None:
        """Watch namespaces, and these ConfigMaps."""
        self.namespaces = self.reconciles("namespaces").lister
        self.config_maps = self.observes(
            "configmaps", lambda obj: (namespace_of(obj),) if name_of(obj) == CONFIG_MAP else ()
        ).lister

    async def reconcile(self, key: str) -> float | None:
        """Create or correct the ConfigMap of one namespace."""
        namespace = self.namespaces.get_by_key(key)
        if namespace is None or is_being_deleted(namespace):
            return None
        data: Object = {"ca.crt": self.root_ca}
        config_map = self.config_maps.get(CONFIG_MAP, key)
        client = self.client.resource("configmaps")
        try:
            if config_map is None:
                await client.create(_config_map(key, data))
            elif config_map.get("data") != data or not annotations_of(config_map).get(_ANNOTATION):
                noted = replaced(config_map, _DESCRIPTION, "metadata", "annotations", _ANNOTATION)
                await client.update(replaced(noted, data, "data"))
        except AlreadyExists, Conflict, NotFound:
            return None  # what was faster is seen soon
        except ApiError as problem:
            if not problem.has_cause("NamespaceTerminating"):
                raise
        return None


def _config_map(namespace: str, data: Object) -> Object:
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {
            "name": CONFIG_MAP,
            "namespace": namespace,
            "annotations": {_ANNOTATION: _DESCRIPTION},
        },
        "data": data,
    }


class TrustBundlePublisher(ObjectController):
    """Keeps exactly one ClusterTrustBundle for the signer of the apiservers' certificates.

    Attributes:
        root_ca: certificates, as PEM.
    """

    workers: ClassVar[int] = 1
    root_ca: ClassVar[str] = ""

    def setup(self) -> None:
        """Watch the ClusterTrustBundles."""
        self.bundles = self.observes(_BUNDLES, lambda _: (SERVING_SIGNER,)).lister

    def on_leading(self) -> None:
        """Queue the signer even if it has no bundle."""
        self.queue.add(SERVING_SIGNER)

    async def reconcile(self, key: str) -> float | None:
        """Create or correct the bundle, and delete those of earlier certificates."""
        if not self.root_ca:
            return None
        name = f"{key.replace('/', ':')}:{sha256(self.root_ca.encode()).hexdigest()[:24]}"
        spec = {"signerName": key, "trustBundle": self.root_ca}
        bundle, client = self.bundles.get(name), self.client.resource(_BUNDLES)
        with suppress(AlreadyExists, NotFound):  # the event of that change follows
            if bundle is None:
                await client.create({"metadata": {"name": name}, "spec": spec})
            elif bundle["spec"] != spec:
                await client.update(replaced(bundle, spec, "spec"))
            for other in self.bundles.list():
                if other["spec"].get("signerName") == key and name_of(other) != name:
                    await client.delete(name_of(other))
        return None
