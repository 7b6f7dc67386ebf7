"""Makes up the objects that a release expects to exist, or that operators would create for it."""

from collections.abc import Iterator, Sequence
from typing import Final

from kactors.api.meta import annotations_of, name_of, namespace_of
from kactors.api.names import is_dns1123_subdomain
from kactors.api.objects import Object, field
from kactors.api.pod_counts import initial_pods
from kactors.console.plain_text import listed
from kactors.resilience.inputs.custom_resources import CustomResources, title_of
from kactors.resilience.inputs.release import Identity, identity_of, template_of
from kactors.resilience.inputs.resource_table import matches
from kactors.scenario.manifest_files import keys_of
from kactors.scenario.stand_ins import (
    OWN_CLASSES,
    OWN_NAMESPACES,
    STAND_IN,
    references_in,
    stand_in,
)

BUILT_IN: Final = {
    *(("PriorityClass", "", name) for name in OWN_CLASSES),
    *(("Namespace", "", name) for name in OWN_NAMESPACES),
}


def missing_objects(objects: Sequence[Object], custom: CustomResources) -> list[Object]:
    """Return a stand-in for each object that the given ones name and do not contain."""
    present = {*map(identity_of, objects), *BUILT_IN}
    sets = [obj for obj in objects if obj["kind"] == "StatefulSet"]
    missing: dict[Identity, Object] = {}
    for obj in objects:
        namespaces = [stand_in("Namespace", namespace_of(obj))] if namespace_of(obj) else []
        for need in (*namespaces, *filter(has_valid_name, needs_of(obj))):
            if identity_of(need) not in present:
                known = missing.setdefault(identity_of(need), need)
                known.get("data", {}).update(need.get("data", {}))
    for identity, obj in missing.items():
        if "data" in obj and custom.named(*identity):
            obj["metadata"]["annotations"][STAND_IN] = "produced"
    return [need for need in missing.values() if not any(is_claim_of(o, need) for o in sets)]


def is_claim_of(obj: Object, need: Object) -> bool:
    """Return whether a StatefulSet creates a PVC itself, or adopts it if it exists."""
    stem, _, ordinal = name_of(need).rpartition("-")
    stems = [f"{name_of(c)}-{name_of(obj)}" for c in obj["spec"].get("volumeClaimTemplates") or ()]
    first = field(obj, "spec", "ordinals", "start", default=0)
    is_replica = ordinal.isdecimal() and 0 <= int(ordinal) - first < initial_pods(obj)
    is_near = identity_of(need)[:2] == ("PersistentVolumeClaim", namespace_of(obj))
    return is_near and is_replica and stem in stems


def has_valid_name(need: Object) -> bool:
    """Return whether an object can exist; the API server does not check the names in volumes."""
    return not is_dns1123_subdomain(name_of(need))


def produced_in(objects: Sequence[Object]) -> set[Identity]:
    """Return the stand-ins that an operator creates, also after an upgrade has deleted them."""
    return {identity_of(o) for o in objects if annotations_of(o).get(STAND_IN) == "produced"}


def autoscalers_for(custom: CustomResources) -> Iterator[Object]:
    """Yield a HorizontalPodAutoscaler for each custom resource that acts as one."""
    for scaler in custom.scalers:
        if spec := scaler.spec:
            obj = stand_in("HorizontalPodAutoscaler", scaler.name, namespace_of(scaler.owner))
            yield obj | {"apiVersion": "autoscaling/v2", "spec": spec}


def with_produced_keys(objects: Sequence[Object], custom: CustomResources) -> Iterator[Object]:
    """Yield objects with the keys that pods need, and that an operator merges into them."""
    for obj in objects:
        patterns = [key for product in custom.named(*identity_of(obj)) for key in product.keys]
        added = {
            key: value
            for user in (objects if patterns else ())
            for need in needs_of(user)
            if identity_of(need) == identity_of(obj)
            for key, value in need.get("data", {}).items()
            if matches(key, patterns) and key not in keys_of(obj)
        }
        yield obj | {"data": obj.get("data", {}) | added} if added else obj


def assumptions_about(missing: Sequence[Object], custom: CustomResources) -> Iterator[str]:
    """Yield sentences that name the stand-ins, for people."""
    lacking, produced = [], []
    for obj in missing:
        if products := custom.named(*identity_of(obj)):
            produced.append(f"{title_of(obj)} from {title_of(products[0].owner)}")
        elif obj["kind"] != "Namespace":
            lacking.append(title_of(obj))
    produced += [f"an autoscaler from {title_of(s.owner)}" for s in custom.scalers if s.spec]
    if lacking:
        yield f"These objects exist, though the manifests lack them: {listed(lacking)}."
    if produced:
        yield f"Operators have created these objects in time: {listed(produced)}."


def needs_of(obj: Object) -> Iterator[Object]:
    """Yield a stand-in for each object that the pods of an object need."""
    if (template := template_of(obj)) is None:
        return
    spec, namespace = template["spec"], namespace_of(obj)
    templates = list(map(name_of, obj["spec"].get("volumeClaimTemplates") or ()))
    account = spec.get("serviceAccountName") or spec.get("serviceAccount") or "default"
    if account != "default":
        yield stand_in("ServiceAccount", account, namespace)
    if name := spec.get("priorityClassName"):
        yield stand_in("PriorityClass", name, apiVersion="scheduling.k8s.io/v1", value=1000)
    if name := spec.get("runtimeClassName"):
        yield stand_in("RuntimeClass", name, apiVersion="node.k8s.io/v1", handler="runc")
    for volume in spec.get("volumes") or ():
        name = field(volume, "persistentVolumeClaim", "claimName")
        if name and volume["name"] not in templates:
            # Shared, because a finding must not rest on a property of a made-up object.
            claim = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1"}}}
            yield stand_in("PersistentVolumeClaim", name, namespace, spec=claim)
    for kind, name, keys in references_in(spec):
        yield stand_in(kind, name, namespace, data=dict.fromkeys(keys, "MQ=="))
