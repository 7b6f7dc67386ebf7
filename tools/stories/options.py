"""Draws options from the API's schema. Most values are valid; the refusals are compared, too."""

import re
from collections.abc import Mapping
from typing import Any, Final

from kactors.api.objects import Object
from tools.stories.actions import LONG, ZONE
from tools.stories.dice import Dice

#: What a feature gate guards differs between the real release and the one that kactors follows.
_GATED: Final = re.compile(r"(?i)\balpha\b(?!-?numeric)|feature.?(gate|flag)")
#: Fields that are not options, and those by which stories would compete for an address or a port.
_LEFT_OUT: Final = re.compile(
    r"apiVersion|kind|metadata|status|clusterIPs?|.*[nN]odePort|ephemeralContainers"
)
#: The types of such fields whose descriptions do not mention their gates.
_GATED_TYPES: Final = re.compile(r"ImageVolumeSource|ContainerRestartRule|PodCertificateProjection")
#: Values that fit a type or a format, and then those for a type and the end of a field's name.
_VALUES: Final[Mapping[str, tuple[Any, ...]]] = {
    "boolean .*": (True, True, False),
    "byte .*": ("d2Vi",),
    "date-time .*": ("2024-01-01T00:00:00Z",),
    "Quantity .*": ("1", "0.5", "1024Mi", "2G"),
    "int-or-string .*port": (8080, "http"),
    "int-or-string .*": (0, 1, "50%"),
    "int.*seconds": (LONG,),
    "int.*port": (8080, 9090),
    "int.*": (0, 1, 1, 2, 3),
    "string .*(mountpath|devicepath|dir)": ("/data",),
    "string fieldpath": ("metadata.name", "status.podIP"),
    "string path": ("/data", "data"),
    "string (.*ips?|nameservers|addresses)": ("192.0.2.7",),
    "string (cidr|except|.*ranges)": ("192.0.2.0/24",),
    "string operator": ("In", "Exists", "DoesNotExist"),
    "string topologykey": (ZONE,),
    "string priorityclassname": ("low", "high"),
    "string serviceaccount.*": ("default",),
    "string resource": ("limits.cpu",),
    "string resourcename": ("cpu", "memory"),
    "string restartpolicy": ("Always", "NotRequired"),
    "string timezone": ("Etc/UTC",),
    ".*": ("web", "data"),
}


def definition_of(obj: Object, schema: Mapping[str, Object]) -> str | None:
    """Return the name of an object's definition; None if the schema lacks its kind."""
    group, _, version = obj["apiVersion"].rpartition("/")
    kind = {"group": group, "version": version, "kind": obj["kind"]}
    key = "x-kubernetes-group-version-kind"
    return next((name for name, entry in schema.items() if kind in entry.get(key, ())), None)


def with_option(dice: Dice, definition: str | None, obj: Object) -> Object:
    """Return an object with one more field, or another value for one, at any depth."""
    if definition not in dice.sources.schema:
        return obj
    return dict(_drawn(dice, "", {"$ref": definition}, obj))


def _drawn(dice: Dice, name: str, schema: Object, present: Any) -> Any:
    if reference := schema.get("$ref", "").rpartition("/")[2]:
        schema = dice.sources.schema[reference]
    if "enum" in schema:
        return dice.one(*schema["enum"])
    if "items" in schema:
        first, *others = present if present and isinstance(present, list) else [None]
        return [_drawn(dice, name, schema["items"], first), *others]
    fields = dict(present) if isinstance(present, dict) else {}
    if values := schema.get("additionalProperties"):
        key = dice.one("cpu", "memory") if "Quantity" in values.get("$ref", "") else "tier"
        return fields | {key: _drawn(dice, key, values, None)}
    if schema.get("type", "object") == "object":
        return _with_field(dice, schema, fields)
    kind = "Quantity" if reference.endswith("Quantity") else schema.get("format", schema["type"])
    fitting = (pattern for pattern in _VALUES if re.fullmatch(pattern, f"{kind} {name.lower()}"))
    return dice.one(*_VALUES[next(fitting)])


def _with_field(dice: Dice, schema: Object, fields: Object) -> Object:
    properties = schema.get("properties", {})
    # Most options lie below the parts that an object has already, such as its containers.
    choices = [
        (6 if isinstance(fields.get(name), dict | list) and name != "selector" else 1, name)
        for name, entry in properties.items()
        if not _LEFT_OUT.fullmatch(name)
        and not _GATED.search(entry.get("description", ""))
        and not _GATED_TYPES.search(entry.get("items", entry).get("$ref", ""))
        and not (name == "name" and name in fields)
    ]
    names = [name for name in schema.get("required", ()) if name not in fields]
    if "name" in properties and "name" not in fields:  # references declare it as optional
        names.append("name")
    if choices:
        names.append(dice.weighted(*choices))
    return fields | {name: _drawn(dice, name, properties[name], fields.get(name)) for name in names}
