"""Values for the fields of a CRD's schema, chosen by their types and by Kubernetes' conventions.

Where it can, a value contains a marker: a text or number that occurs nowhere else, so that it can
be traced into the objects that the operator writes.
"""

import json
import re
from collections.abc import Iterator
from typing import Any, Final

import attrs

from kactors.api.objects import Object
from kactors.api.redaction import redacted
from kactors.console.redaction.passwords import REDACTED

#: Finds markers, also in the data of Secrets.
MARKER: Final = re.compile(r"probe\d{4}")
SWITCH: Final = re.compile(r"enabled?|create")
#: Finds the fields that name a Secret or a ConfigMap.
REFERENCE: Final = re.compile(r"(?i)secret|configmap")
#: More CPUs than any node has, and a number that is unlikely to occur elsewhere.
HUGE_CPU: Final = "7919"
_VERSION: Final = re.compile(r"(v?\d+\.\d+\.)(\d+)(.*)")
_COUNT: Final = re.compile(r"replicas|size|count|instances|members")
QUANTITY: Final = re.compile(r"(\d+)([MGT]i?)")
_VOLUME: Final = re.compile(r"(?i)(storage|size|capacity)$")
_TEXTS: Final = {"type": "object", "additionalProperties": {"type": "string"}}
_LIST: Final = {"type": "array", "items": {"type": "object"}}
_POD_TEMPLATE: Final[Object] = {
    "metadata": {"type": "object", "properties": {"annotations": _TEXTS, "labels": _TEXTS}},
    "spec": {
        "type": "object",
        "properties": {
            "affinity": {"type": "object"},
            "nodeSelector": _TEXTS,
            "priorityClassName": {"type": "string"},
            "tolerations": _LIST,
        },
    },
}
_WORKLOAD_SPEC: Final[Object] = {
    "replicas": {"type": "integer"},
    "template": {"type": "object", "properties": _POD_TEMPLATE},
}
#: Fields that parts with pods often have. They are tried where the CRD does not list the fields.
_USUAL_FOR_PODS: Final[Object] = {
    **dict.fromkeys(
        ("annotations", "labels", "nodeSelector", "podAnnotations", "podLabels"), _TEXTS
    ),
    **dict.fromkeys(("env", "imagePullSecrets", "tolerations"), _LIST),
    **{key: {"type": "object"} for key in ("affinity", "resources")},
    "priorityClassName": {"type": "string"},
}
_POD_SIGNS: Final = ("image", "replicas", "resources", "size")
_AFFINITIES: Final = frozenset(("nodeAffinity", "podAffinity", "podAntiAffinity"))
#: Enumerations of Kubernetes that generated schemas declare as plain strings.
_CHOICES: Final = {
    "pullpolicy": ("Always", "IfNotPresent"),
    "servicetype": ("NodePort", "LoadBalancer", "ClusterIP"),
    "exposetype": ("NodePort", "LoadBalancer", "ClusterIP"),
    "externaltrafficpolicy": ("Local", "Cluster"),
    "podmanagementpolicy": ("Parallel", "OrderedReady"),
    "dnspolicy": ("ClusterFirstWithHostNet", "ClusterFirst"),
    "schedule": ("0 3 * * *",),
}
#: Texts that are tried in turn for a field with a pattern or a format.
_SHAPES: Final = ("2Gi", "10s", "1.2.3", "7", "https://example.com", "2030-01-01T00:00:00Z")

FieldPath = tuple[str | int, ...]


@attrs.frozen
class KnownValue:
    """A value for a field whose type is one of Kubernetes' own, such as ``tolerations``.

    Attributes:
        marker: a text that shows where the value has arrived.
        is_safe: whether pods still start with it, wherever the operator puts it.
        bad: values that the schema accepts, but with which no pod can run.
    """

    value: Any
    marker: str
    is_safe: bool = True
    bad: tuple[Any, ...] = ()


def marker_for(number: int) -> str:
    """Return the marker with a number, which is valid as a name, a label and a variable."""
    return f"probe{number % 10_000:04}"


def properties_of(path: FieldPath, schema: Object, present: Any) -> Object:
    """Return the schemas of an object's fields.

    Many CRDs leave out the schema of embedded pod templates, and old ones have none at all. Then
    it follows from the object's name and from the fields that the sample has.
    """
    fields = present if isinstance(present, dict) else {}
    if declared := schema.get("properties"):
        return {
            **{key: _schema_of(value) for key, value in fields.items()},
            **{key: _with_type(field, fields.get(key)) for key, field in declared.items()},
        }
    names = [str(key).lower() for key in path[-2:]]
    implied: Object = {}
    if names and names[-1] in {"podtemplate", "podtemplatespec"}:
        implied = _POD_TEMPLATE
    elif names[1:] == ["spec"] and names[0].endswith(("statefulset", "deployment", "daemonset")):
        implied = _WORKLOAD_SPEC
    others = schema.get("additionalProperties")
    return {
        **{key: others if isinstance(others, dict) else _schema_of(fields[key]) for key in fields},
        **implied,
    }


def guessed_properties(schema: Object, present: Any) -> Object:
    """Return the schemas of fields that an object may have although nothing says so."""
    is_open = not (schema.get("properties") or isinstance(schema.get("additionalProperties"), dict))
    has_pods = isinstance(present, dict) and any(key in present for key in _POD_SIGNS)
    is_claim = has_pods and "storage" in str(present.get("resources"))
    return _USUAL_FOR_PODS if is_open and has_pods and not is_claim else {}


def _with_type(schema: Object, present: Any) -> Object:
    """Return a schema with a type; CRDs of the version v1beta1 often leave it out."""
    if "type" in schema or schema.get("x-kubernetes-int-or-string") or "anyOf" in schema:
        return schema
    return {**schema, **_schema_of({} if "properties" in schema else present)}


def _schema_of(value: Any) -> Object:
    types = {bool: "boolean", int: "integer", str: "string", list: "array", dict: "object"}
    return {"type": types.get(type(value), "")}


def known_value(path: FieldPath, schema: Object, present: Any, number: int) -> KnownValue | None:
    """Return a value that extends the present one; None if the type is not one of Kubernetes."""
    key, kind, marker = str(path[-1]).lower(), schema.get("type"), marker_for(number)
    if kind == "array":
        item = schema.get("items") or {}
        known = _known_item(key, item, marker) if item.get("type") in {"object", None} else None
        if known is None:
            return None
        members = present if isinstance(present, list) else []
        bad = tuple([*members, value] for value in known.bad)
        return attrs.evolve(known, value=[*members, known.value], bad=bad)
    if kind == "object":
        return _known_object(key, schema, present if isinstance(present, dict) else {}, number)
    if kind == "string" and key.endswith("priorityclassname"):
        return KnownValue("system-cluster-critical", "system-cluster-critical")
    return None


def _known_item(key: str, schema: Object, marker: str) -> KnownValue | None:
    fields = schema.get("properties") or {}
    if key.endswith("tolerations"):
        return KnownValue({"key": marker, "operator": "Exists", "effect": "NoSchedule"}, marker)
    if key.endswith("pullsecrets"):
        return KnownValue({"name": marker}, marker)
    if key.endswith("topologyspreadconstraints"):
        constraint = {"maxSkew": 1, "topologyKey": marker, "whenUnsatisfiable": "ScheduleAnyway"}
        return KnownValue(constraint, marker, bad=({**constraint, "whenUnsatisfiable": marker},))
    if key == "env" or {"name", "valueFrom"} <= fields.keys():
        return KnownValue({"name": marker, "value": marker}, marker)
    if {"hostnames", "ip"} <= fields.keys():
        return KnownValue({"ip": "192.0.2.1", "hostnames": [marker]}, marker)
    if {"hosts", "secretName"} == fields.keys():
        return KnownValue({"hosts": [f"{marker}.example.com"], "secretName": marker}, marker)
    if {"name", "image"} <= fields.keys() and key.endswith(("containers", "sidecars")):
        return KnownValue({"name": marker, "image": "busybox:1.36"}, marker, is_safe=False)
    if {"name", "emptyDir", "hostPath"} <= fields.keys():
        return KnownValue({"name": marker, "emptyDir": {}}, marker, is_safe=False)
    return None


def _known_object(key: str, schema: Object, present: Object, number: int) -> KnownValue | None:
    fields, marker = schema.get("properties") or {}, marker_for(number)
    if not fields and key.endswith(("annotations", "labels")) and key != "matchlabels":
        return KnownValue({**present, marker: marker}, marker)
    if not fields and key.endswith("nodeselector"):
        selector = {**present, "kubernetes.io/os": "linux"}
        return KnownValue(selector, "kubernetes.io/os", bad=({**present, marker: marker},))
    if "nodeAffinity" in fields or (
        key == "affinity" and not fields and set(present) <= _AFFINITIES
    ):
        wanted, required = _node_affinities(marker)
        bad = ({**present, "nodeAffinity": required},)
        return KnownValue({**present, "nodeAffinity": wanted}, marker, bad=bad)
    if key == "nodeaffinity":
        wanted, required = _node_affinities(marker)
        return KnownValue(wanted, marker, bad=(required,))
    is_usual = set(present) <= {"limits", "requests"}
    has_requests = "requests" in fields and fields["requests"].get("type", "object") == "object"
    if has_requests or (key == "resources" and not fields and is_usual):
        requests = present.get("requests") or {}
        if "storage" in requests:
            return None
        cpu = f"{11 + number % 39}m"  # below any usual limit
        huge = {"requests": {**requests, "cpu": HUGE_CPU}}
        huge["limits"] = {**(present.get("limits") or {}), "cpu": HUGE_CPU}
        return KnownValue({**present, "requests": {**requests, "cpu": cpu}}, cpu, bad=(huge,))
    if "runAsUser" in fields:
        return KnownValue({**present, "runAsUser": 70_000 + number}, str(70_000 + number))
    if {"failureThreshold", "periodSeconds"} <= fields.keys():
        has_handler = present.keys() & {"exec", "grpc", "httpGet", "tcpSocket"}
        handler = {"exec": {"command": ["true"]}} if "exec" in fields and not has_handler else {}
        probe = {**present, **handler, "failureThreshold": 700 + number}
        return KnownValue(probe, str(700 + number), is_safe=False)
    return None


def _node_affinities(marker: str) -> tuple[Object, Object]:
    """Return a preference and a requirement for a label that no node has."""
    term = {"matchExpressions": [{"key": marker, "operator": "Exists"}]}
    return (
        {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "preference": term}]},
        {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}},
    )


def minimal_value(key: str, schema: Object, marker: str, *, working: bool = False) -> Any:
    """Return a value with only the required fields.

    Args:
        working: whether an object is also switched on, and has one member if it has a count.
    """
    kind = schema.get("type")
    if "default" in schema and kind != "object":
        return schema["default"]
    if schema.get("enum"):
        return schema["enum"][0]
    if kind == "array":
        item = minimal_value(key, schema.get("items") or {}, marker, working=working)
        return [item] * schema.get("minItems", 0)
    if kind == "boolean":
        return True
    if kind in {"integer", "number"} or schema.get("x-kubernetes-int-or-string"):
        return max(1, int(schema.get("minimum", 1)))
    if kind == "string":
        return next(other_texts((key,), schema, None, marker), marker)
    fields = schema.get("properties") or {}
    value = {
        name: minimal_value(name, fields.get(name) or {}, marker, working=working)
        for name in schema.get("required") or ()
    }
    for name, field_schema in fields.items() if working else ():
        if field_schema.get("type") == "boolean" and SWITCH.fullmatch(name):
            value[name] = True
        elif field_schema.get("type") == "integer" and _COUNT.fullmatch(name):
            value[name] = minimal_value(name, field_schema, marker)
    return value


def references_in(schema: Object, marker: str, depth: int = 2) -> Object:
    """Return values for the fields of an object, and of its parts, that name other objects."""
    values: Object = {}
    for key, field in (schema.get("properties") or {}).items():
        inner = field.get("properties") or {}
        names = [name for name in ("name", "secretName", "key") if name in inner]
        if REFERENCE.search(key) and field.get("type") == "string":
            values[key] = marker
        elif REFERENCE.search(key) and names:
            values[key] = dict.fromkeys(names, marker)
        elif depth > 1 and (nested := references_in(field, marker, depth - 1)):
            values[key] = {**minimal_value(key, field, marker), **nested}
    return values


def other_texts(path: FieldPath, schema: Object, present: Any, marker: str) -> Iterator[str]:
    """Yield texts for a field, the most ordinary one first."""
    name = "".join(map(str, path[-2:])).lower()
    text = present if isinstance(present, str) else ""
    choices = next((values for end, values in _CHOICES.items() if name.endswith(end)), ())
    if choices := schema.get("enum") or choices:
        yield from (choice for choice in choices if choice != present)
    elif size := QUANTITY.fullmatch(text):
        yield f"{2 * int(size[1])}{size[2]}"
    elif name.endswith(("image", "imagename")):
        repository, _, tag = text.partition("@")[0].rpartition("/")[2].partition(":")
        yield f"{marker}.example.com/{repository or 'image'}:{tag or '1.2.3'}"
        yield f"{marker}.example.com/{repository or 'image'}"
    elif "version" in name and (version := _VERSION.fullmatch(text)):
        yield f"{version[1]}{int(version[2]) + 1}{version[3]}"
        yield marker
    elif pattern := schema.get("pattern"):
        try:
            yield from [shape for shape in (marker, *_SHAPES) if re.search(pattern, shape)][:1]
        except re.error:  # Go's syntax differs in details; the API server has the last word
            yield marker
    elif _VOLUME.search(name):
        yield "2Gi"
    else:
        yield marker


def other_numbers(key: str, schema: Object, present: Any, number: int) -> Iterator[int]:
    """Yield an ordinary other number for a field, and then zero."""
    if key.lower().endswith("port"):
        yield 31_000 + number % 1000  # valid as a node port, too
    else:
        yield int(present) + 1 if isinstance(present, int | float) else 2  # 1 is often the default
    if present != 0 and (present is not None or schema.get("default")):
        yield 0


def shown_json(value: Any, path: str = "") -> str:
    """Return a patch or a part of a spec for reports; of sensitive values, only markers remain."""

    def marker_only(_path: str, _name: str, leaf: Any) -> Any:
        return leaf if MARKER.fullmatch(str(leaf)) else REDACTED

    return json.dumps(redacted(value, path, marker_only))
