"""Checks the behaviour annotations in a scenario for mistakes."""

import warnings
from collections.abc import Iterable, Iterator, Mapping

from kactors.api.behaviour_annotations import (
    PREFIX,
    annotation_problems,
    is_known_pod_key,
    unknown_pod_key,
)
from kactors.api.errors import UnknownKind
from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.script.etcd_steps import AnyStep
from kactors.scenario.script.steps import Patch, SetImage


def check_behaviours(objects: Iterable[Object], script: Iterable[AnyStep]) -> None:
    """Raise an error for invalid behaviour annotations; warn of those without effect.

    Raises:
        InvalidScenario: a pod has an unknown key.
    """
    for name, kind, text in _problems(objects, script):
        if not is_known_pod_key(name) and (kind == "Pod" or not text.startswith("metadata.")):
            raise InvalidScenario(text, literal=name.removeprefix(PREFIX))
        warnings.warn(text, UserWarning, stacklevel=5)


def _problems(
    objects: Iterable[Object], script: Iterable[AnyStep]
) -> Iterator[tuple[str, str, str]]:
    """Yield the name of each faulty annotation, the kind of its object, and the error."""
    for obj in objects:
        kind, name = obj.get("kind", ""), (obj.get("metadata") or {}).get("name", "")
        for annotation, text in annotation_problems(obj):
            yield annotation, kind, f"{text} ({kind} {name})"
    for step in script:
        if isinstance(step, Patch) and isinstance(step.patch, Mapping):
            patch = {**step.patch, "kind": _kind_named(step.kind)}
            for annotation, text in annotation_problems(patch, patch=True):
                yield annotation, patch["kind"], f"{text} ({step.summary})"
        if isinstance(step, SetImage):
            for key in step.behaviour:
                if not is_known_pod_key(key):
                    yield key, "Pod", f"{unknown_pod_key(key)} ({step.summary})"


def _kind_named(word: str) -> str:
    try:
        return REGISTRY.by_name(word).kind
    except UnknownKind:
        return word
