"""Checks the behaviour annotations in a scenario for mistakes."""

from collections.abc import Iterable, Iterator, Mapping

from kactors.api.behaviour_annotations import (
    POD_KEYS,
    PREFIX,
    annotation_problems,
    is_known_pod_key,
    pod_settings,
)
from kactors.api.errors import UnknownKind
from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.evidence.notice import Notice
from kactors.node.errors import MalformedBehaviour
from kactors.node.runtime.behaviour import parse_setting
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.script.etcd_steps import AnyStep
from kactors.scenario.script.steps import Patch, SetImage
from kactors.scenario.workload import behaviour_annotations


def check_behaviours(objects: Iterable[Object], script: Iterable[AnyStep]) -> None:
    """Raise an error for invalid behaviour annotations.

    Raises:
        InvalidScenario: a pod has an unknown key, or a value with which it could not start.
    """
    for obj, source, is_patch in _annotated(objects, script):
        for name, text in annotation_problems(obj, patch=is_patch):
            is_of_pod = obj.get("kind") == "Pod" or not text.startswith("metadata.")
            if is_of_pod and not is_known_pod_key(name):
                raise InvalidScenario(f"{text} ({source})", literal=name.removeprefix(PREFIX))
        for name, value in pod_settings(obj):
            _check_value(name.removeprefix(PREFIX), value, source)


def ignored_behaviours(objects: Iterable[Object], script: Iterable[AnyStep]) -> Iterator[Notice]:
    """Yield a gap for each behaviour annotation that has no effect."""
    for obj, source, is_patch in _annotated(objects, script):
        for name, text in annotation_problems(obj, patch=is_patch):
            yield Notice("ignored-input", f"{text} ({source})", input=name, of=source)


def _check_value(name: str, value: object, source: str) -> None:
    key = name.partition(".")[0]
    # None removes an annotation, and the default of one key is empty.
    if key in POD_KEYS and value not in (None, POD_KEYS[key][0]):
        try:
            parse_setting(key, str(value))
        except MalformedBehaviour as error:
            text = f"the behaviour {name} of {source} is invalid: {error}"
            raise InvalidScenario(text, literal=str(value)) from None


def _annotated(
    objects: Iterable[Object], script: Iterable[AnyStep]
) -> Iterator[tuple[Object, str, bool]]:
    """Yield each object and patch, its name in messages, and whether it is a patch."""
    for obj in objects:
        yield obj, f"{obj.get('kind', '')} {(obj.get('metadata') or {}).get('name', '')}", False
    for step in script:
        if isinstance(step, Patch) and isinstance(step.patch, Mapping):
            yield {**step.patch, "kind": _kind_named(step.kind)}, step.summary, True
        if isinstance(step, SetImage):
            metadata = {"annotations": behaviour_annotations(step.behaviour)}
            yield {"kind": "Pod", "metadata": metadata}, step.summary, True


def _kind_named(word: str) -> str:
    try:
        return REGISTRY.by_name(word).kind
    except UnknownKind:
        return word
