"""The fields of objects that are causes: their places, and the steps that have written them."""

from typing import Any, Final

import attrs

from kactors.api.behaviour_annotations import PREFIX
from kactors.api.meta import annotations_of, kind_of, name_of, namespace_of, uid_of
from kactors.api.objects import Object
from kactors.api.pods import all_containers, container_requests
from kactors.scenario.places import Keys, Position
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.why.explanation import Cause, Edit
from kactors.scenario.why.objects import key_of, of_object, workload_of, write
from kactors.scenario.why.records import Records

_TEMPLATES: Final[dict[str, Keys]] = {
    "Pod": (),
    "CronJob": ("spec", "jobTemplate", "spec", "template"),
}


def by_field(
    records: Records, cause: Cause, obj: Object, path: Keys, at_s: float, advice: str = ""
) -> Cause:
    """Return a cause with the field that has decided it.

    Args:
        cause: if it has no cause of its own, that becomes the step that has written the field.
        obj: for a pod, the field is that in the template of its workload.
        advice: how to change the field; without it, no change is proposed.
    """
    if kind_of(obj) == "Pod" and (workload := workload_of(records, obj, at_s)) is not obj:
        creations = (one for one in records.past(*key_of(obj), at_s) if one.before is None)
        at_s = next((records.seconds(one.at_ns) for one in creations), at_s)
        obj, path = workload, (*_TEMPLATES.get(kind_of(workload), ("spec", "template")), *path)
    change = _last_write(records, obj, path, at_s)
    author = change and records.author(change)
    step = author.origin if author else None
    position = _position(records, step, obj, path)
    edits = (Edit(advice, of_object(obj), path_text(path), *position),) if advice else ()
    if change is not None and step is not None:
        written = (
            write(records, change, about=path) if change.before else records.beginning_of(step)
        )
        cause = attrs.evolve(cause, cause=cause.cause or written)
    if cause.file is None:
        cause = attrs.evolve(cause, file=position.file, line=position.line)
    return attrs.evolve(cause, edits=(*cause.edits, *edits))


def _last_write(records: Records, obj: Object, path: Keys, at_s: float) -> Change | None:
    """Return the change that has given a field its value, or else the object's creation."""
    for change in records.past(*key_of(obj), at_s):
        if change.after is None or uid_of(change.after) != uid_of(obj):
            continue
        if change.before is None or _value(change.before, path) != _value(change.after, path):
            return change
    return None


def _value(value: Any, path: Keys) -> Any:
    for key in path:
        try:
            value = value[key]
        except LookupError, TypeError:
            return None
    return value


def _position(records: Records, step: Any, obj: Object, path: Keys) -> Position:
    """Return the position of a field in the step that has written it, or else in the workload."""
    manifests = records.manifests if step is None else getattr(step, "manifests", ())
    for manifest in reversed(manifests):
        is_named = (kind_of(manifest), name_of(manifest)) == (kind_of(obj), name_of(obj))
        is_same = is_named and namespace_of(manifest) in {"", namespace_of(obj)}
        if is_same and (definition := records.places.find(manifest)) is not None:
            return definition.position(path)
    return Position() if step is None else records.places.position(step, path)


def path_text(path: Keys) -> str:
    """Return the path of a field as Kubernetes writes it, such as ``spec.containers[0].image``."""
    parts = (f".{key}" if str(key).isidentifier() else f"[{key}]" for key in path)
    return "".join(parts).removeprefix(".")


def container_path(pod: Object, name: str) -> Keys:
    """Return the path of a container of a pod; that of the first one if there is no such name."""
    for part in ("containers", "initContainers"):
        for index, container in enumerate(pod["spec"].get(part) or ()):
            if container["name"] == name:
                return "spec", part, index
    return "spec", "containers", 0


def largest_container(pod: Object, resource: str) -> Keys:
    """Return the path of the container of a pod that requests the most of a resource."""
    containers = (*pod["spec"]["containers"], *all_containers(pod))  # the first, if all are equal
    largest = max(containers, key=lambda one: container_requests(one).get(resource, 0))
    return container_path(pod, largest["name"])


def behaviour(
    records: Records, pod: Object, container: str, key: str, at_s: float, advice: str = ""
) -> Cause | None:
    """Return a behaviour annotation of a container as a cause; None if it has the default."""
    annotations = annotations_of(pod)
    for name in (f"{PREFIX}{key}.{container}", f"{PREFIX}{key}"):
        if name in annotations:
            text = f"container {container} has the behaviour {key}: {annotations[name]}"
            cause, path = Cause(None, text, "field"), ("metadata", "annotations", name)
            return by_field(records, cause, pod, path, at_s, advice)
    return None
