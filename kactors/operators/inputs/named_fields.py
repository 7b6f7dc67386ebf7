"""The changes of a sample that are tried with faults, chosen by the names of its fields."""

import re
from collections.abc import Iterator
from typing import Any, Final

import attrs

from kactors.api.objects import Object
from kactors.operators.inputs.field_values import QUANTITY, FieldPath
from kactors.scenario.manifest_files import leaves_of

_COUNT: Final = re.compile(r"replicas|size|count|instances|nodes|members|shards|nodesPer\w+")
_COMPOUND_COUNT: Final = re.compile(
    r"(?!min|max)[a-z]+(Replicas|Instances|Nodes)|(cluster|node|replica)(Size|Count)"
)
_MEMBERS: Final = ("brokers", "members", "nodes")
_SWITCH: Final = re.compile(r"(enable|disable)d?|enable[A-Z]\w*|\w+Enabled")
_VOLUME: Final = re.compile(r"storage|size|capacity|(storage|volume|disk|data)(Size|Capacity)")
#: A size as a plain number, whose unit is in the name.
_VOLUME_UNITS: Final = re.compile(r"(size|storage|volume|disk)(Size|Request)?(Bytes|[MG]i?[Bb]?)")
_DISRUPTIONS: Final = re.compile(r"max(Pods?)?Unavailable")
_SETTINGS: Final = re.compile(r"(conf|configs?|configuration|properties|settings)$", re.IGNORECASE)
#: A line of a configuration file that sets a number.
_NUMBER_SETTING: Final = re.compile(
    r"^[ \t]*[\w.-]+(?:[ \t]*+[=:]|\t*+ )[ \t]*+(\d{1,9})[ \t]*$", re.MULTILINE
)
#: The workloads that show more bugs come first.
_ORDER: Final = (
    "larger",
    "changed",
    "off-and-on",
    "down-and-up",
    "down-up-and-down",
    "down-to-zero",
    "up-and-down",
    "on-off-and-on",
    "mirrored",
)
#: The workloads with one name that come before those with the next name.
_EQUAL_FIRST: Final = 2
#: Parts of pods and claims that a resource passes on; their fields are not the operator's own.
_PASSED_ON: Final = ("affinity", "containers", "emptyDir", "initContainers", "limits", "override")
_COUNT_MAX: Final = 9


@attrs.frozen
class FieldChange:
    """Values that a user gives to a field, one after the other."""

    name: str
    path: FieldPath
    values: tuple[Any, ...]

    @property
    def affects(self) -> tuple[str, ...]:
        """The resources at which such a change aims; empty if it may be any."""
        pods = ("pods", "statefulsets", "deployments", "daemonsets", "jobs")
        if self.name == "larger":
            return ("persistentvolumeclaims", *pods)
        return () if self.name in {"changed", "off-and-on", "on-off-and-on"} else pods


def changes_of(resource: Object) -> list[FieldChange]:
    """Return the changes that users make to a resource, judging by the names of its fields."""
    changes: list[FieldChange] = []
    off: list[FieldPath] = []
    for path, value in leaves_of(resource.get("spec"), ("spec",)):
        key = str(path[-1])
        if isinstance(value, dict) and value.get("enabled") is False:
            off.append(path)
        if set(path) & set(_PASSED_ON):
            continue
        parts_off = [part for part in off if path[: len(part)] == part]
        if isinstance(value, bool) and _SWITCH.fullmatch(key) and parts_off in ([], [path[:-1]]):
            on = not key.startswith("disable")
            if value == on and (key == "enabled" or not parts_off):
                changes.append(FieldChange("off-and-on", path, (not on, on)))
            elif key == "enabled" or not parts_off:
                changes.append(FieldChange("on-off-and-on", path, (on, not on, on)))
        elif not parts_off:
            changes += (
                FieldChange(name, path, values) for name, values in _other_values(path, value)
            )
    return sorted(changes, key=lambda change: _ORDER.index(change.name))


def most_varied_first(changes: list[FieldChange], sample: Object) -> list[FieldChange]:
    """Return changes in an order in which many fields of one sort do not delay the other sorts."""
    written = {path for path, _ in leaves_of(sample)}
    # The defaults of the definition come last: many have no effect in this sample.
    changes = sorted(changes, key=lambda change: change.path not in written)
    names = [change.name for change in changes]
    keys = [
        (change.path not in written, names[:index].count(change.name) // _EQUAL_FIRST, index)
        for index, change in enumerate(changes)
    ]
    return [changes[index] for *_, index in sorted(keys)]


def _other_values(path: FieldPath, value: Any) -> Iterator[tuple[str, tuple[Any, ...]]]:
    """Yield the name and the values of each workload for a field that is no switch."""
    key = str(path[-1])
    if is_count(path, value):
        yield "up-and-down", (value + 2, value + 1)
        if value > 1:
            yield "down-and-up", (value - 1, value)
            yield "down-to-zero", (value - 1, 0)
    elif isinstance(value, list) and key in _MEMBERS and len(value) > 1:
        yield "down-and-up", (value[:-1], value)
        yield "down-up-and-down", (value[:-1], value, value[:-1])
    elif type(value) is int and _DISRUPTIONS.fullmatch(key):
        yield "changed", (value + 1,)
    elif type(value) is int and value > 0 and _VOLUME_UNITS.fullmatch(key):
        yield "larger", (2 * value,)
    elif not (isinstance(value, str) and value):
        return
    elif _VOLUME.fullmatch(key) and (size := QUANTITY.fullmatch(value)):
        yield "larger", (f"{2 * int(size[1])}{size[2]}",)
    elif key.lower().endswith("image") and len(path) == 2:
        # Another registry, because operators read versions from tags.
        yield "mirrored", (f"mirror.example.com/{value.rpartition('/')[2]}",)
    elif _SETTINGS.search(key) and (setting := _NUMBER_SETTING.search(value)):
        start, end = setting.span(1)
        yield "changed", (f"{value[:start]}{int(setting[1]) + 1}{value[end:]}",)


def is_count(path: FieldPath, value: object) -> bool:
    """Return whether a field is a small number of members, judging by its name."""
    key = str(path[-1])
    return (
        type(value) is int
        and 0 < value <= _COUNT_MAX
        and bool(_COUNT.fullmatch(key) or _COMPOUND_COUNT.fullmatch(key))
    )
