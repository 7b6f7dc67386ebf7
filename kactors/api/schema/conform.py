"""The conversion of objects from clients to the form in which they are stored.

This corresponds to upstream's decoders: unknown fields are removed and reported; ``null``, and
empty lists and maps where they are optional, count as missing; quantities and times get their
canonical form; a value of the wrong type is an error.
"""

import base64
import re
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from typing import Any, Final

from msgpack import unpackb

from kactors.api.codec import Memo
from kactors.api.errors import BadRequest, MalformedQuantity, MalformedTime
from kactors.api.features import MINOR
from kactors.api.objects import Object, deep_copy
from kactors.api.quantity import canonical
from kactors.api.schema.types import Field, definition
from kactors.api.times import format_micro_time, format_time, parse_time
from kactors.interpreter import classes

# Faults of texts that are no times, in the words of Go's reader.
#
# Source: ``parse`` in Go's ``src/time/format.go``.


_SECONDS: Final = "2006-01-02T15:04:05Z07:00"
_MICROSECONDS: Final = "2006-01-02T15:04:05.000000Z07:00"


#: The parts of a time: name in the layout, pattern, maximum value, and name in errors.
_PARTS: Final = (
    ("2006", re.compile(r"\d{4}"), 9999, "year"),
    ("-", re.compile("-"), 0, ""),
    ("01", re.compile(r"\d\d"), 12, "month"),
    ("-", re.compile("-"), 0, ""),
    ("02", re.compile(r"\d\d"), 31, "day"),
    ("T", re.compile("T"), 0, ""),
    ("15", re.compile(r"\d\d?"), 23, "hour"),
    (":", re.compile(":"), 0, ""),
    ("04", re.compile(r"\d\d"), 59, "minute"),
    (":", re.compile(":"), 0, ""),
    ("05", re.compile(r"\d\d"), 59, "second"),
)
_FROM_ONE: Final = ("month", "day")
_FRACTION: Final = re.compile(r"[.,]\d+")
_OFFSET: Final = re.compile(r"Z|[+-](\d\d):(\d\d)")


def time_fault(text: str, *, micro: bool = False) -> str:
    """Return the error message for a text that is not a valid time.

    Args:
        micro: whether it must have microseconds.

    Example:
        >>> time_fault("2020-13-01T00:00:00Z")
        'parsing time "2020-13-01T00:00:00Z": month out of range'
    """
    begin = f'parsing time "{text}"'
    layout, left = _MICROSECONDS if micro else _SECONDS, text
    for part, form, most, name in _PARTS:
        match = form.match(left)
        if match is None:
            return f'{begin} as "{layout}": cannot parse "{left}" as "{part}"'
        left = left[match.end() :]
        if name and not (name in _FROM_ONE) <= int(match[0]) <= most:
            return f"{begin}: {name} out of range"
    fraction = _FRACTION.match(left)
    if micro and (fraction is None or fraction.end() != 7):
        return f'{begin} as "{layout}": cannot parse "{left}" as ".000000"'
    left = left[fraction.end() :] if fraction else left
    offset = _OFFSET.match(left)
    if offset is None:
        return f'{begin} as "{layout}": cannot parse "{left}" as "Z07:00"'
    if offset[1] and int(offset[1]) > 24:
        return f"{begin}: time zone offset hour out of range"
    if offset[2] and int(offset[2]) > 60:
        return f"{begin}: time zone offset minute out of range"
    if extra := left[offset.end() :]:
        return f'{begin}: extra text: "{extra}"'
    return f"{begin}: day out of range"


@classes.define
class Conformed:
    """The result of `conform`: an object, and the errors and unknown fields that were found.

    Attributes:
        obj: the object; it shares no mutable parts with the given one.
        unknown: the paths of fields that were left out.
    """

    obj: Object
    unknown: tuple[str, ...] = ()


def conform(name: str, obj: Object, minor: int = MINOR) -> Conformed:
    """Return ``obj`` as a valid value of a definition, such as ``core.v1.Pod``, in a release.

    Raises:
        BadRequest: a value has the wrong type; the message is upstream's.
        UnknownKind: the definition does not exist.
    """
    unknown: list[str] = []
    try:
        conformed = _checker(f"@{name}", minor)(obj, None, unknown)
    except _Mistyped as error:
        raise _unmarshal_error(error, name) from None
    return Conformed(conformed, tuple(unknown))


# Where a value is: the place of what holds it, and the name or index in there. Made into text only
# when there is something to say.
# The key of a map is in a tuple, to tell it from the name of a field.
Place = tuple["Place | None", str | int | tuple[str]]
Checker = Callable[[Any, "Place | None", list[str]], Any]


def _path_text(location: "Place | None", *, indices: bool = True) -> str:
    parts: list[str] = []
    while location is not None:
        location, name = location
        if isinstance(name, int):
            if indices:
                parts.append(f"[{name}]")
        elif isinstance(name, tuple):
            if indices:
                parts.append(f".{name[0]}")
        else:
            parts.append(f".{name}")
    return "".join(reversed(parts)).removeprefix(".")


class _Mistyped(Exception):
    """A value does not have the type of its field."""

    def __init__(self, actual: str, wanted: str, location: "Place | None") -> None:
        super().__init__(actual, wanted)
        self.actual = actual
        self.wanted = wanted
        self.place = location


_WANTED = {
    "s": "string",
    "i": "int32",
    "l": "int64",
    "f": "float64",
    "b": "bool",
    "y": "[]uint8",
    "q": "resource.Quantity",
    "t": "v1.Time",
    "u": "v1.MicroTime",
    "x": "int32",
}


def _go_type(kind: str) -> str:
    if kind[0] == "[":
        return "[]" + _go_type(kind[1:])
    if kind[0] == "{":
        return "map[string]" + _go_type(kind[1:])
    return "v1." + kind.rpartition(".")[2] if kind[0] == "@" else _WANTED.get(kind, "interface {}")


def json_type(value: Any) -> str:
    """Return the type of a value as Go's JSON decoder names it."""
    if isinstance(value, bool):
        return "bool"
    if isinstance(value, int | float):
        return f"number {value}" if isinstance(value, float) else "number"
    return "string" if isinstance(value, str) else "array" if isinstance(value, list) else "object"


def _check_str(value: Any, location: Place | None, _: list[str]) -> Any:
    if value.__class__ is not str:
        raise _Mistyped(json_type(value), "string", location)
    return value


def _check_bool(value: Any, location: Place | None, _: list[str]) -> Any:
    if value.__class__ is not bool:
        raise _Mistyped(json_type(value), "bool", location)
    return value


def _int_checker(bits: int) -> Checker:
    low, high = -(2 ** (bits - 1)), 2 ** (bits - 1) - 1

    def check_integer(value: Any, location: Place | None, _: list[str]) -> Any:
        if value.__class__ is not int:
            raise _Mistyped(json_type(value), f"int{bits}", location)
        if not low <= value <= high:
            raise _Mistyped(f"number {value}", f"int{bits}", location)
        return value

    return check_integer


def _check_float(value: Any, location: Place | None, _: list[str]) -> Any:
    if value.__class__ is not int and value.__class__ is not float:
        raise _Mistyped(json_type(value), "float64", location)
    return value


def _check_bytes(value: Any, location: Place | None, _: list[str]) -> Any:
    if value.__class__ is not str:
        raise _Mistyped(json_type(value), "[]uint8", location)
    # Go's decoder skips line breaks, which a block of text in YAML always has.
    joined = value.replace("\n", "").replace("\r", "")
    with suppress(ValueError):
        # Python tolerates padding after a complete group.
        if (len(base64.b64decode(joined, validate=True)) + 2) // 3 * 4 == len(joined):
            return joined
    raise BadRequest(f"illegal base64 data at input byte {_first_illegal(value)}")


def _first_illegal(text: str) -> int:
    """Return the position of the first character that upstream's base64 decoder rejects."""
    digits = re.split(r"[^A-Za-z0-9+/\r\n]", text, maxsplit=1)[0]
    in_last_group, rest = len("".join(digits.split())) % 4, text[len(digits) :]
    if not rest:
        return len(text) - in_last_group
    padding = "=" * (4 - in_last_group)
    if in_last_group >= 2 and padding.startswith(rest[: len(padding)]):
        return len(text) - len(rest[len(padding) :].lstrip("\r\n"))
    return len(digits)


def _check_quantity(value: Any, location: Place | None, _: list[str]) -> Any:
    if value.__class__ not in {str, int, float}:
        raise _Mistyped(json_type(value), "resource.Quantity", location)
    try:
        return canonical(value)
    except MalformedQuantity as error:
        raise BadRequest(str(error).rpartition("; ")[2]) from None


def _time_checker(write: Callable[[int], str], wanted: str) -> Checker:
    micro = wanted == "v1.MicroTime"

    def check_time(value: Any, location: Place | None, _: list[str]) -> Any:
        if value.__class__ is not str:
            raise _Mistyped(json_type(value), wanted, location)
        try:
            written = write(parse_time(value))
        except MalformedTime:
            raise BadRequest(time_fault(value, micro=micro)) from None
        if micro and written != value and not re.search(r"[.,]\d{6}\D", value):
            raise BadRequest(time_fault(value, micro=True))
        return written

    return check_time


def _int_or_string(value: Any, location: Place | None, unknown: list[str]) -> Any:
    return value if value.__class__ is str else _SCALARS["i"](value, location, unknown)


def _unchecked(value: Any, _place: Place | None, _: list[str]) -> Any:
    return deep_copy(value)


_SCALARS: dict[str, Checker] = {
    "s": _check_str, "i": _int_checker(32), "l": _int_checker(64), "f": _check_float,
    "b": _check_bool, "y": _check_bytes,
    "q": _check_quantity, "t": _time_checker(format_time, "v1.Time"),
    "u": _time_checker(format_micro_time, "v1.MicroTime"), "x": _int_or_string, "*": _unchecked,
}  # fmt: skip
_ZEROES: dict[str, Any] = {"s": "", "i": 0, "l": 0, "f": 0, "b": False, "q": "0", "y": "", "[": []}


@cache
def _checker(kind: str, minor: int) -> Checker:
    """Return a function that checks and converts values of a type."""
    if kind[0] == "[":
        return _list_checker(kind, minor)
    if kind[0] == "{":
        return _map_checker(kind, minor)
    if kind[0] == "@":
        check = _struct_checker(kind[1:], minor)
        return _remembering(check) if kind in _REPEATED else check
    return _SCALARS[kind]


def _list_checker(kind: str, minor: int) -> Checker:
    item = _checker(kind[1:], minor)
    zero = _ZEROES.get(kind[1], {})

    def check_list(value: Any, location: Place | None, unknown: list[str]) -> Any:
        if value.__class__ is not list:
            raise _Mistyped(json_type(value), _go_type(kind), location)
        return [
            item(zero if element is None else element, (location, index), unknown)
            for index, element in enumerate(value)
        ]

    return check_list


def _map_checker(kind: str, minor: int) -> Checker:
    item = _checker(kind[1:], minor)
    zero = _ZEROES.get(kind[1], {})

    def check_map(value: Any, location: Place | None, unknown: list[str]) -> Any:
        if value.__class__ is not dict:
            raise _Mistyped(json_type(value), _go_type(kind), location)
        return {
            key: item(zero if element is None else element, (location, (key,)), unknown)
            for key, element in value.items()
        }

    return check_map


#: The fields of features that are off by default. Upstream's strategies drop them without a
#: warning. Here they go as they are read, which takes no further walk through each pod.
_DISABLED: Final = {
    "authentication.v1.TokenRequestSpec": "attestations",
    "batch.v1.JobSpec": "scheduling",
    "core.v1.ClusterTrustBundleProjection": "user",
    "core.v1.ConfigMapVolumeSource": "defaultUser",
    "core.v1.DownwardAPIVolumeFile": "user",
    "core.v1.DownwardAPIVolumeSource": "defaultUser",
    "core.v1.EmptyDirVolumeSource": "mode",
    "core.v1.GRPCAction": "mode",
    "core.v1.HTTPGetAction": "protocol",
    "core.v1.KeyToPath": "user",
    "core.v1.NodeSpec": "podPreemptionPolicy",
    "core.v1.PersistentVolumeClaimStatus": "healthStatus",
    "core.v1.PodCertificateProjection": "user",
    "core.v1.PodSpec": "evictionResponders",
    "core.v1.PodStatus": "volumeHealth",
    "core.v1.ProjectedVolumeSource": "defaultUser",
    "core.v1.SecretVolumeSource": "defaultUser",
    "core.v1.ServiceAccountTokenProjection": "user",
    "core.v1.VolumeMount": "bindMountOptions",
    "resource.v1.Device": "nodeAllocatableResourceMappings nodeAllocatableResources",
    "resource.v1.DeviceCounterConsumption": "compatibilityGroups",
    "resource.v1.DeviceRequestAllocationResult": "skipNodeOperations",
    "resource.v1.DeviceSubRequest": "derivedAttributes",
    "resource.v1.ExactDeviceRequest": "derivedAttributes",
    "resource.v1.ResourceSliceSpec": "partitionTypeAttribute skipNodeOperations",
    "storage.v1.CSINodeStatus": "storageHealth",
}


def _dropped(_value: Any, _place: Place | None, _: list[str]) -> None:
    """Discard the value of a field."""


def _struct_checker(name: str, minor: int) -> Checker:
    structure = definition(name, minor)
    disabled = _DISABLED.get(name, "").split()
    texts = frozenset(
        key for key, field in structure.fields.items() if field.type == "s" and key not in disabled
    )
    flags = frozenset(
        key for key, field in structure.fields.items() if field.type == "b" and key not in disabled
    )
    omitted = frozenset(key for key, field in structure.fields.items() if field.omitted)
    # Filled at the first use of each field: definitions may hold themselves.
    fields: dict[str, tuple[Checker, bool]] = {}

    def of_field(key: str) -> tuple[Checker, bool] | None:
        field = structure.fields.get(key)
        if field is None:
            return None
        if key in disabled:
            return _dropped, False
        checks = fields[key] = (_checker(field.type, minor), _may_be_empty(field))
        return checks

    def check_struct(value: Any, location: Place | None, unknown: list[str]) -> Any:
        if value.__class__ is not dict:
            raise _Mistyped(json_type(value), _go_type(f"@{name}"), location)
        conformed: Object = {}
        for key, item in value.items():
            if item.__class__ is str and key in texts:  # as most are
                if item or key not in omitted:
                    conformed[key] = item
                continue
            if item is True and key in flags:  # such as the conditions of each endpoint
                conformed[key] = item
                continue
            if item is None:
                if key not in structure.fields:
                    unknown.append(_path_text((location, key)))
                continue
            known = fields.get(key) or of_field(key)
            if known is None:
                unknown.append(_path_text((location, key)))
                continue
            checker, may_be_empty = known
            try:
                item = checker(item, (location, key), unknown)
            except _Mistyped as error:
                raise _unmarshal_error(error, name) from None
            if item or (key not in omitted and (may_be_empty or _has_value(item))):
                conformed[key] = item
        return conformed

    return check_struct


def _has_value(value: Any) -> bool:
    """Return whether a value is present, and not an empty list or map."""
    return value is not None and value.__class__ not in _EMPTYABLE


_EMPTYABLE = (list, dict)
_REPEATED = frozenset({"@core.v1.PodSpec"})
"""Large values that many objects share."""


def _remembering(check: Checker) -> Checker:
    """Return a checker that caches the results of ``check``."""
    formed: Memo[bytes] = Memo()

    def recognise(value: Any, location: Place | None, unknown: list[str]) -> Any:
        """Conform a value, or return its cached form."""
        key = formed.key_of(value)
        known = formed.get(key)
        if known is not None:
            return unpackb(known)  # each caller gets an own copy
        complaints = len(unknown)
        conformed = check(value, location, unknown)
        if len(unknown) == complaints and (form := formed.key_of(conformed)) is not None:
            formed.put(key, form)
        return conformed

    return recognise


def _may_be_empty(field: Field) -> bool:
    """Return whether an empty value must be kept, because it differs from a missing one."""
    return field.required or field.type[0] not in "[{"


def _unmarshal_error(error: _Mistyped, struct: str) -> BadRequest:
    field = _path_text(error.place, indices=False)
    target = f"Go struct field {struct.rpartition('.')[2]}.{field}" if field else "Go value"
    return BadRequest(f"json: cannot unmarshal {error.actual} into {target} of type {error.wanted}")
