"""Stories of a CustomResourceDefinition and its objects, which are compared in answers."""

from collections.abc import Mapping
from typing import Any, Final

from kactors.api.objects import Object
from tools.stories.actions import (
    APP,
    Steps,
    action,
    apply,
    create,
    delete,
    patch,
    rival_apply,
    scale,
)
from tools.stories.dice import Dice
from tools.stories.story import Action

_DEFINITIONS: Final = "customresourcedefinitions"
_GROUP: Final = "$NS.example.com"
_NAME: Final = f"widgets.{_GROUP}"
_TEXT: Final = {"type": "string"}
_NUMBER: Final = {"type": "integer"}
_PORT: Final = {
    "type": "object",
    "required": ["name"],
    "properties": {"name": _TEXT, "port": {**_NUMBER, "default": 80}},
}
_PORTS: Final = [{"name": "b", "port": 90}, {"name": "a", "port": 81}]
_IMMUTABLE: Final = {"rule": "self == oldSelf", "message": "is immutable"}
_RULES: Final = (
    "!has(self.replicas) || self.replicas != 3 || has(self.image)",
    "self.?mode.orValue('a') == 'a'",
    "!has(self.ratio) || [self.ratio].filter(r, r > 0.7).sum() + 0.5 < 1.0",
)
#: For each field: its schema, additions to that, ordinary values, and a doubtful value.
_FIELDS: Final[Mapping[str, tuple[Object, list[Object], list[Any], Any]]] = {
    "replicas": (_NUMBER, [{"default": 1}, {"minimum": 0, "maximum": 3}], [0, 2, 3], 7),
    "mode": (_TEXT, [{"enum": ["a", "b"]}, {"default": "a"}, {"nullable": True}], ["a", None], "c"),
    "image": (_TEXT, [{"pattern": "^web"}, {"maxLength": 5}], ["web:1", "web:2"], "database"),
    "class": (_TEXT, [{"x-kubernetes-validations": [_IMMUTABLE]}], ["ssd"], "hdd"),
    "since": (_TEXT, [{"format": "date-time"}], ["2024-01-01T00:00:00Z"], "today"),
    "ratio": ({"type": "number"}, [{"maximum": 1}], [0.5, 1], "1"),
    "limit": ({"x-kubernetes-int-or-string": True}, [{"default": "10%"}], [1, "50%"], True),
    "tags": (
        {"type": "array", "items": _TEXT},
        [{"x-kubernetes-list-type": "set"}, {"maxItems": 2}],
        [[], ["a"], ["c", "b"]],
        ["a", "b", "a"],
    ),
    "ports": (
        {"type": "array", "items": _PORT},
        [{"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"]}],
        [[{"name": "a"}], _PORTS, _PORTS[::-1]],
        [{"port": 80}],
    ),
    "labels": (
        {"type": "object", "additionalProperties": _TEXT},
        [{"x-kubernetes-map-type": "atomic"}],
        [{}, {"a": "1"}, {"b": "2"}],
        {"a": 1},
    ),
    "free": ({"x-kubernetes-preserve-unknown-fields": True}, [], [1, False, "a"], [None]),
    "config": (
        {"type": "object", "properties": {"level": {**_NUMBER, "default": 3}}},
        [{"x-kubernetes-preserve-unknown-fields": True}, {"default": {}}],
        [{}, {"level": 1}],
        {"more": {"a": [1]}},
    ),
}


def _definition(dice: Dice, subresources: Object) -> Action:
    properties = {}
    for name, (schema, additions, _, _) in _FIELDS.items():
        for addition in additions:
            schema = schema | dice.one(addition, {})
        properties[name] = schema
    rule = {"rule": dice.one(*_RULES)}
    spec = {"type": "object", **dice.some(0.6, **{"x-kubernetes-validations": [rule]})}
    status = {"type": "object", "properties": {"replicas": _NUMBER, "phase": _TEXT}}
    stored, versions = dice.one("v1", "v1", "v2"), []
    for name in ("v1", "v2"):
        # A rule on an undeclared field would make the definition invalid.
        declared = dice.some(1 if "x-kubernetes-validations" in spec else 0.98, **properties)
        parts = {"spec": spec | {"properties": declared}, "status": status}
        version = {
            "name": name,
            "served": True,
            "storage": name == stored,
            "schema": {"openAPIV3Schema": {"type": "object", "properties": parts}},
            "subresources": subresources,
        }
        versions.append(version | dice.some(0.15, deprecated=True))
    names = {"plural": "widgets", "kind": "Widget", **dice.some(shortNames=["wd"])}
    definition = {"group": _GROUP, "scope": "Namespaced", "names": names, "versions": versions}
    return apply(_DEFINITIONS, metadata={"name": _NAME}, spec=definition)


def _request(dice: Dice, name: str, *, is_first: bool = False) -> Any:
    api = f"{_GROUP}/{dice.one('v1', 'v1', 'v2')}"
    spec = dice.some(**{key: dice.one(*entry[2]) for key, entry in _FIELDS.items()})
    if not is_first and dice.chance(0.3):  # only one, since errors come in the order of a Go map
        spec |= dice.one({"unknown": 1}, *({key: entry[3]} for key, entry in _FIELDS.items()))
    status = {"replicas": dice.one(1, 2), **dice.some(phase="Ready")}
    body = {"apiVersion": api, "kind": "Widget", "spec": spec, **dice.some(0.2, status=status)}
    metadata = {"name": name, **dice.some(0.25, labels=APP, finalizers=["example.com/hold"])}
    applied = rival_apply(dice, "widgets", metadata=metadata, **body)
    created = create("widgets", name, metadata, **body)
    size: Object = {"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": {"name": name}}
    size["spec"] = dice.some(0.8, replicas=2)
    validation = {"fieldValidation": dice.one("Strict", "Warn", "Ignore")}
    later = dice.weighted(
        (6, applied),
        (1, created),
        (4, patch("widgets", name, spec=spec) | dice.some(query=validation)),
        (2, patch("widgets", name, sub=dice.one("status", "status", ""), status=status)),
        (1, patch("widgets", name, metadata={"finalizers": None})),
        (1.5, scale("widgets", dice.one(0, 2, 7), name)),
        (1, action("update", "widgets", name, sub="scale", body=size)),
        (2, action("get", "widgets", name)),
        (1, delete("widgets", name)),
    )
    return (dice.one(applied, created) if is_first else later) | {"api": api}


def custom_resource(dice: Dice) -> Steps:
    """Objects are written in two versions while their definition changes, until it is deleted."""
    paths = {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
    subresources = dice.some(0.8, status={}, scale=paths)
    while True:
        yield _definition(dice, subresources)
        yield []  # the API server delays creations in the first five seconds of a definition
        yield [_request(dice, name, is_first=True) for name in "ab"]
        for _ in range(dice.one(7, 9)):
            requests = [_request(dice, name) for name in "ab"]
            yield dice.weighted((6, requests), (1, _definition(dice, subresources)))
        # With finalizers, the end of the deletion would depend on a poll every five seconds.
        released = {"finalizers": None}
        yield [patch("widgets", name, metadata=released) | {"api": f"{_GROUP}/v1"} for name in "ab"]
        yield delete(_DEFINITIONS, _NAME)
