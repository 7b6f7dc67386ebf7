"""Annotations that tell a simulated cluster how its containers, volumes and Services behave.

All of them begin with ``behaviour.kactors.dev/``. `POD_KEYS` and `POD_TEXTS` belong on pods, and so
in the template of a Deployment or a Job. `annotation_problems` finds annotations that would have no
effect, because they are misspelt or on the wrong object.
"""

from collections.abc import Iterator, Mapping
from difflib import get_close_matches
from typing import Any, Final

from kactors.api.errors import MalformedQuantity
from kactors.api.objects import Object
from kactors.api.quantity import parse_quantity
from kactors.console.durations import DURATION_EXAMPLES, parse_seconds

PREFIX: Final = "behaviour.kactors.dev/"

POD_KEYS: Final[Mapping[str, tuple[str, str]]] = {
    "pull-seconds": ("", "how long pulling its image takes, if it is missing; 0: nodes have it"),
    "pull-failure": ("0", "probability that one pull fails"),
    "up-seconds": ("uniform(0.1,0.5)", "time from its start until it listens on its ports"),
    "ready-seconds": ("0", "time from then until readiness probes succeed; never: they fail"),
    "run-seconds": ("never", "time from its start until it exits by itself"),
    "exit-code": ("0", "exit code when it exits by itself"),
    "stop-seconds": ("uniform(0.05,0.3)", "time from SIGTERM until it exits; never: it is killed"),
    "term-exit-code": ("0", "exit code after SIGTERM"),
    "hang-seconds": ("never", "time from its start until it hangs; then only TCP probes succeed"),
    "liveness-failure": ("0", "probability that one liveness or startup probe fails"),
    "readiness-failure": ("0", "probability that one readiness probe fails"),
    "cpu-milli": ("50", "CPU usage in millicores"),
    "memory-bytes": ("20000000", "memory usage; above its limit it is OOMKilled after 1 s"),
    "disk-bytes": ("0", "bytes that it writes to its node's disk"),
}
"""Keys whose values are distributions, with their default and their meaning; times in seconds."""

POD_TEXTS: Final[Mapping[str, tuple[str, str]]] = {
    "image-tags": ("", "tags that its image has in the registry, such as '1.0 1.1'; default: any"),
    "log": ("{container} started", "what it prints at its start"),
    "log-seconds": ("never", "interval at which it prints that again; a number"),
    "answer": ("{pod}", "body of its responses to HTTP requests"),
}
"""Keys whose values are texts, with their default and their meaning."""

SIMULATED_WEBHOOKS: Final = f"{PREFIX}simulated-webhooks"
"""On a webhook configuration: the names of those webhooks that simulated containers serve.

Such a webhook admits every request unchanged, as long as a pod behind its Service answers.
"""

#: Keys of other kinds of objects.
_OTHER_KEYS: Final[Mapping[str, tuple[str, ...]]] = {
    "StorageClass": ("provision-seconds", "attach-seconds", "zonal"),
    "Service": ("load-milli",),
    "MutatingWebhookConfiguration": ("simulated-webhooks",),
    "ValidatingWebhookConfiguration": ("simulated-webhooks",),
}
#: Keys that only probes notice, and the fields with these.
_NEEDS_PROBE: Final[Mapping[str, tuple[str, ...]]] = {
    "ready-seconds": ("readinessProbe",),
    "readiness-failure": ("readinessProbe",),
    "liveness-failure": ("livenessProbe", "startupProbe"),
}
#: Keys with a single duration, for which the default applies if it is malformed.
_DURATIONS: Final = ("provision-seconds", "attach-seconds", "log-seconds")
#: Any object may declare metrics for autoscalers: ``metric.NAME``.
_METRIC: Final = "metric."
_TEMPLATES: Final = (
    ("spec", "template"),
    ("template",),
    ("spec", "jobTemplate", "spec", "template"),
)


def nearest_key(key: str) -> str:
    """Return the valid pod annotation that is most similar to a misspelt one; empty if none is."""
    known = (*POD_KEYS, *POD_TEXTS)
    longer = [name for name in known if key and name.startswith(key)]  # "cpu" for "cpu-milli"
    return next(iter(get_close_matches(key, known, n=1) or longer), "")


def unknown_pod_key(key: str) -> str:
    """Return the error message for a behaviour annotation that pods do not have."""
    near = nearest_key(key)
    hint = f"did you mean {near!r}?" if near else f"use {', '.join((*POD_KEYS, *POD_TEXTS))}"
    return f"unknown key {key!r}: {hint}"


def annotation_problems(obj: Object, *, patch: bool = False) -> list[tuple[str, str]]:
    """Return the behaviour annotations of an object that have no effect, and why.

    Args:
        obj: an object, or a patch of one with the object's ``kind``.
        patch: whether ``obj`` is a patch, so that missing fields may be present in the object.

    Returns:
        Pairs of an annotation's name and a message that begins with its path.
    """
    return list(_annotation_problems(obj, patch=patch))


def is_known_pod_key(annotation: str) -> bool:
    """Return whether an annotation is one of the behaviour annotations for pods."""
    key = annotation.removeprefix(PREFIX)
    name = key.partition(".")[0]
    return name in POD_KEYS or name in POD_TEXTS or key.startswith(_METRIC)


def pod_settings(obj: Object) -> Iterator[tuple[str, Any]]:
    """Yield the name and value of each behaviour annotation of a pod, or of a pod template."""
    templates = [_object_at(obj, path) for path in _TEMPLATES]
    for pod in [obj] if obj.get("kind") == "Pod" else templates:
        for name in _behaviours(pod):
            yield name, pod["metadata"]["annotations"][name]


def _annotation_problems(obj: Object, *, patch: bool) -> Iterator[tuple[str, str]]:
    kind = obj.get("kind", "")
    for name in _behaviours(obj):
        key = name.removeprefix(PREFIX)
        why = (
            _pod_problem(obj, key, patch=patch) if kind == "Pod" else _other_problem(obj, kind, key)
        )
        if why := why or _value_problem(obj, name):
            yield name, f"metadata.annotations[{name}]: {why}"
    for path in _TEMPLATES:
        template = _object_at(obj, path)
        for name in _behaviours(template):
            why = _pod_problem(template, name.removeprefix(PREFIX), patch=patch)
            if why := why or _value_problem(template, name):
                yield name, f"{'.'.join(path)}.metadata.annotations[{name}]: {why}"


def _value_problem(obj: Object, name: str) -> str:
    """Return the error in an annotation that is ignored if malformed; empty if there is none."""
    key, text = name.removeprefix(PREFIX).partition(".")[0], obj["metadata"]["annotations"][name]
    if text is None or (key, text) == ("log-seconds", "never"):
        return ""
    if key in _DURATIONS and parse_seconds(str(text)) is None:
        return f"no effect: give a duration, such as {DURATION_EXAMPLES}"
    if key == "load-milli" and not str(text).isdecimal():
        return "no effect: give a whole number of millicores, such as 500"
    if key == "zonal" and text not in ("true", "false"):
        return 'no effect: give "true" or "false"'
    if name.startswith(PREFIX + _METRIC):
        try:
            parse_quantity(str(text))
        except MalformedQuantity:
            return "no effect: give a quantity, such as 20, 500m or 1k"
    return ""


def _pod_problem(pod: Object, key: str, *, patch: bool) -> str:
    """Return the error in a behaviour annotation of a pod or template; empty if there is none."""
    if key.startswith(_METRIC):
        return ""
    name, dot, container = key.partition(".")
    if name not in POD_KEYS and name not in POD_TEXTS:
        return unknown_pod_key(name)
    containers = list(_containers_of(pod))
    names = [container.get("name") for container in containers]
    probes = _NEEDS_PROBE.get(name, ())
    if patch or not containers:
        return ""
    if probes and not any(container.get(probe) for container in containers for probe in probes):
        return f"no effect without a {probes[0]}: add one to the container"
    if dot and container not in names:
        return f"no container is named {container!r}: use one of {', '.join(map(str, names))}"
    return ""


def _other_problem(obj: Object, kind: str, key: str) -> str:
    """Return the error in a behaviour annotation of another object; empty if there is none."""
    own = _OTHER_KEYS.get(kind, ())
    if key in own or key.startswith(_METRIC):
        return ""
    name = key.partition(".")[0]
    if name not in POD_KEYS and name not in POD_TEXTS:
        if near := get_close_matches(key, own, n=1):
            return f"unknown key {key!r}: did you mean {near[0]!r}?"
        owner = next((owner for owner, keys in _OTHER_KEYS.items() if name in keys), "")
        return f"no effect here: set it on a {owner}" if owner else unknown_pod_key(name)
    template = next((path for path in _TEMPLATES if _object_at(obj, path)), None)
    location = f"in {'.'.join(template)}.metadata.annotations" if template else "on a Pod"
    return f"no effect on a {kind or 'object of this kind'}: set it {location}"


def _behaviours(obj: Any) -> Iterator[str]:
    """Yield the names of an object's behaviour annotations."""
    metadata = obj.get("metadata") if isinstance(obj, dict) else None
    annotations = metadata.get("annotations") if isinstance(metadata, dict) else None
    for name in annotations if isinstance(annotations, dict) else ():
        if name.startswith(PREFIX):
            yield name


def _containers_of(pod: Object) -> Iterator[Object]:
    spec = pod.get("spec")
    for part in ("initContainers", "containers", "ephemeralContainers"):
        listed = spec.get(part) if isinstance(spec, dict) else None
        yield from (container for container in listed or () if isinstance(container, dict))


def _object_at(obj: Any, path: tuple[str, ...]) -> Any:
    for name in path:
        obj = obj.get(name) if isinstance(obj, dict) else None
    return obj if isinstance(obj, dict) else {}
