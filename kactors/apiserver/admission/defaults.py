"""Admission plugins that set default classes, default tolerations and the taint of new nodes."""

from typing import Final

from kactors.api.meta import annotations_of, creation_time_of, name_of
from kactors.api.objects import Object
from kactors.api.volume_binding import default_storage_class, names_storage_class
from kactors.apiserver.admission.plugin import AdmissionRequest, Operation, Plugin
from kactors.apiserver.cache.watchers import EVERYTHING

_GROUP: Final = "networking.k8s.io"
_DEFAULT: Final = "ingressclass.kubernetes.io/is-default-class"
_OLD: Final = "kubernetes.io/ingress.class"


class DefaultIngressClass(Plugin):
    """Sets the default IngressClass in an Ingress without a class.

    Source: ``plugin/pkg/admission/network/defaultingressclass`` of Kubernetes.
    """

    resources = frozenset({"ingresses.networking.k8s.io"})

    async def admit(self, request: AdmissionRequest) -> None:
        """Set the default class; if there are several, the newest."""
        spec = request.new.setdefault("spec", {})
        if spec.get("ingressClassName") is not None or _OLD in annotations_of(request.new):
            return
        cache = self.backend.caches.of(_GROUP, "ingressclasses")
        classes = [entry.object for entry in cache.select(EVERYTHING)]
        defaults = [
            candidate for candidate in classes if annotations_of(candidate).get(_DEFAULT) == "true"
        ]
        if defaults:
            newest = min(
                defaults, key=lambda candidate: (-creation_time_of(candidate), name_of(candidate))
            )
            spec["ingressClassName"] = name_of(newest)


class DefaultStorageClass(Plugin):
    """Sets the default StorageClass in a PersistentVolumeClaim without a class.

    Source: ``plugin/pkg/admission/storage/storageclass/setdefault`` of Kubernetes.
    """

    resources = frozenset({"persistentvolumeclaims"})

    async def admit(self, request: AdmissionRequest) -> None:
        """Set the default class; if there are several, the newest."""
        if names_storage_class(request.new):
            return
        cache = self.backend.caches.of("storage.k8s.io", "storageclasses")
        name = default_storage_class(entry.object for entry in cache.select(EVERYTHING))
        if name is not None:
            request.new.setdefault("spec", {})["storageClassName"] = name


SECONDS: Final = 300
_KEYS: Final = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")


class DefaultTolerationSeconds(Plugin):
    """Adds five-minute tolerations for nodes that are not ready or unreachable.

    Source: ``plugin/pkg/admission/defaulttolerationseconds`` of Kubernetes.
    """

    operations = (Operation.CREATE, Operation.UPDATE)
    resources = frozenset({"pods"})

    async def admit(self, request: AdmissionRequest) -> None:
        """Add the default tolerations that a pod does not set itself."""
        spec = request.new.setdefault("spec", {})
        present = spec.get("tolerations") or []
        missing = [
            key
            for key in _KEYS
            if not any(_tolerates_no_execute(toleration, key) for toleration in present)
        ]
        if missing:
            spec["tolerations"] = [*present, *map(_default_toleration, missing)]


def _tolerates_no_execute(toleration: Object, key: str) -> bool:
    return toleration.get("key") in {key, "", None} and toleration.get("effect") in {
        "NoExecute",
        "",
        None,
    }


def _default_toleration(key: str) -> Object:
    return {
        "key": key,
        "operator": "Exists",
        "effect": "NoExecute",
        "tolerationSeconds": SECONDS,
    }


_TAINT = {"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}


class TaintNodesByCondition(Plugin):
    """Adds the taint ``not-ready`` to new nodes, until their conditions are known.

    Source: ``plugin/pkg/admission/nodetaint`` of Kubernetes.
    """

    resources = frozenset({"nodes"})

    async def admit(self, request: AdmissionRequest) -> None:
        """Add the taint to a new node unless it is already present."""
        spec = request.new.setdefault("spec", {})
        taints = spec.get("taints") or []
        same = [(taint.get("key"), taint.get("effect")) for taint in taints]
        if (_TAINT["key"], _TAINT["effect"]) not in same:
            spec["taints"] = [*taints, dict(_TAINT)]
