"""The identity of a StatefulSet's pods: ordinal, name and volume claims.

Source: kubernetes pkg/controller/statefulset/stateful_set_utils.go.
"""

import re
from collections.abc import Sequence
from typing import Final

from kactors.api.meta import (
    controller_ref,
    labels_of,
    name_of,
    namespace_of,
)
from kactors.api.objects import Object, deep_copy, field, replaced
from kactors.controllers.history import HASH_LABEL, template_of

POD_NAME: Final = "statefulset.kubernetes.io/pod-name"
POD_INDEX: Final = "apps.kubernetes.io/pod-index"


_NAME: Final = re.compile(r"(.*)-([0-9]+)", re.ASCII)


def first_ordinal(stateful_set: Object) -> int:
    """Return the lowest ordinal."""
    start: int = field(stateful_set, "spec", "ordinals", "start", default=0)
    return start


def pod_name(stateful_set: Object, ordinal: int) -> str:
    """Return the name of a pod."""
    return f"{name_of(stateful_set)}-{ordinal}"


def ordinal_of(stateful_set: Object, pod: Object) -> int | None:
    """Return the ordinal of a pod by its name; ``None`` if it does not belong to the set."""
    match = _NAME.fullmatch(name_of(pod))
    if match is None or match[1] != name_of(stateful_set):
        return None
    return int(match[2])


def is_pod_of(stateful_set: Object, pod: Object) -> bool:
    """Return whether a pod has the name of one of the set's pods."""
    return ordinal_of(stateful_set, pod) is not None


def with_identity(pod: Object) -> Object | None:
    """Return a pod with the identity labels; ``None`` if they are correct.

    Source: ``identityMatches``, ``updateIdentity``.
    """
    if labels_of(pod).get(POD_NAME) == name_of(pod):
        return None
    labels = {**labels_of(pod), POD_NAME: name_of(pod), POD_INDEX: name_of(pod).rpartition("-")[2]}
    return replaced(pod, labels, "metadata", "labels")


def claims_of(stateful_set: Object, ordinal: int) -> list[Object]:
    """Return the volume claims of a pod, which its replacements use as well."""
    claims = []
    for template in _claim_templates(stateful_set):
        claim = deep_copy(template)
        claim.pop("status", None)
        labels = field(stateful_set, "spec", "selector", "matchLabels", default={})
        metadata = {
            **(claim.get("metadata") or {}),
            "name": _claim_name(stateful_set, template, ordinal),
            "namespace": namespace_of(stateful_set),
        }
        metadata["labels"] = {**(metadata.get("labels") or {}), **labels}
        claims.append(
            {**claim, "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata}
        )
    return claims


def _claim_templates(stateful_set: Object) -> Sequence[Object]:
    templates: Sequence[Object] = field(stateful_set, "spec", "volumeClaimTemplates", default=())
    return templates


def _claim_name(stateful_set: Object, template: Object, ordinal: int) -> str:
    return f"{name_of(template)}-{pod_name(stateful_set, ordinal)}"


def new_pod(stateful_set: Object, revision: Object, ordinal: int) -> Object:
    """Return a new pod from the template of a revision."""
    template = deep_copy(template_of(revision))
    name = pod_name(stateful_set, ordinal)
    labels = {
        **labels_of(template),
        POD_NAME: name,
        POD_INDEX: str(ordinal),
        HASH_LABEL: name_of(revision),
    }
    metadata: Object = {
        "name": name,
        "generateName": f"{name_of(stateful_set)}-",
        "namespace": namespace_of(stateful_set),
        "labels": labels,
        "ownerReferences": [controller_ref(stateful_set)],
    }
    for key in ("annotations", "finalizers"):
        if values := field(template, "metadata", key):
            metadata[key] = values
    spec: Object = template.get("spec") or {}
    spec["hostname"] = name
    if service := field(stateful_set, "spec", "serviceName"):
        spec["subdomain"] = service
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
    return with_storage(stateful_set, pod, ordinal) or pod


def with_storage(stateful_set: Object, pod: Object, ordinal: int) -> Object | None:
    """Return a pod with the volumes of its claims; ``None`` if it has them.

    Source: ``storageMatches``, ``updateStorage``.
    """
    claims = {
        name_of(template): _claim_name(stateful_set, template, ordinal)
        for template in _claim_templates(stateful_set)
    }
    volumes = field(pod, "spec", "volumes", default=())
    used = {
        volume["name"]: field(volume, "persistentVolumeClaim", "claimName") for volume in volumes
    }
    if claims.items() <= used.items():
        return None
    own = [{"name": name, "persistentVolumeClaim": {"claimName": claims[name]}} for name in claims]
    others = [volume for volume in volumes if volume["name"] not in claims]
    return replaced(pod, [*own, *others], "spec", "volumes")
