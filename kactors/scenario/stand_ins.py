"""Objects that are made up because manifests name them, and neither they nor a cluster has them."""

from collections.abc import Iterator
from typing import Any, Final

from kactors.api.meta import annotations_of, labels_of
from kactors.api.objects import Object
from kactors.node.pods.volumes import as_mounted
from kactors.scenario.manifest_files import leaves_of

#: The annotation of an object that was made up.
STAND_IN: Final = "kactors.dev/stand-in"
#: Every cluster has these, so they need no stand-ins.
OWN_NAMESPACES: Final = ("default", "kube-node-lease", "kube-public", "kube-system")
OWN_CLASSES: Final = ("system-cluster-critical", "system-node-critical")
#: The fields of a pod spec that name a ConfigMap or a Secret.
_REFERENCES: Final = {
    "configMap": "ConfigMap", "configMapRef": "ConfigMap", "configMapKeyRef": "ConfigMap",
    "secret": "Secret", "secretRef": "Secret", "secretKeyRef": "Secret",
}  # fmt: skip


def stand_in(kind: str, name: str, namespace: str = "", **fields: Any) -> Object:
    """Return an object that is marked as made up, by default of the API version ``v1``."""
    metadata: Object = {"name": name, "annotations": {STAND_IN: "true"}}
    metadata |= {"namespace": namespace} if namespace else {}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, **fields}


def is_stand_in(obj: Object) -> bool:
    """Return whether an object was made up; saved replay files may say so with a label."""
    return STAND_IN in annotations_of(obj) or "kactors.dev/placeholder" in labels_of(obj)


def references_in(spec: Object, *, optional: bool = False) -> Iterator[tuple[str, str, list[str]]]:
    """Yield the kind, the name and the keys of each ConfigMap and Secret that a pod spec needs.

    Args:
        optional: whether to yield instead those that it uses if they exist.
    """
    for path, source in leaves_of(as_mounted({"spec": spec})["spec"]):
        kind = _REFERENCES.get(str(path[-1]))
        if kind and isinstance(source, dict) and bool(source.get("optional")) == optional:
            name = source.get("name") or source.get("secretName")
            keys = [item["key"] for item in (source, *source.get("items", ())) if "key" in item]
            if name and name != "kube-root-ca.crt":
                yield kind, name, keys
