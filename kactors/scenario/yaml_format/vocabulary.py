"""Derives the form of every fault, step, goal and setting from its signature.

The names of keys, the types of values, defaults and descriptions all come from the classes. The
forms that are written here by hand are short forms: the times of faults, paths, and ``nodes: 5``.
"""

import inspect
import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from enum import Enum
from functools import cache, partial
from pathlib import Path
from types import NoneType, UnionType
from typing import Any, Final, Literal, Union, get_args, get_origin

import attrs

import kactors.scenario as names
from kactors import faults
from kactors.api.objects import Object
from kactors.faults.fault import KINDS
from kactors.faults.when import TRIGGERS
from kactors.interpreter import classes
from kactors.interpreter.exports import exported_names
from kactors.scenario import reference
from kactors.scenario.earlier_spellings import translated_faults
from kactors.scenario.load.kinds import Load
from kactors.scenario.script.steps import ScriptStep
from kactors.scenario.targets import COMPONENTS, LEADERS
from kactors.scenario.yaml_format.records import TARGETS, Field, OneOf, Record, key_of
from kactors.scenario.yaml_format.values import (
    Anything,
    Choice,
    Count,
    Duration,
    Either,
    Flag,
    Form,
    ListOf,
    MappingOf,
    NoYamlForm,
    Number,
    Place,
    Row,
    Schema,
    Setting,
    Share,
    Text,
    folded,
)
from kactors.transport.latency import LATENCIES, Latency

#: Numbers that may be negative, as class and parameter.
_SIGNED: Final = (("ClockJump", "seconds"), ("ClockDrift", "ppm"), ("NodePool", "priority"))
_SHARES: Final = ("probability", "share", "slow")
_TIMING: Final = ("at_s", "start", "end", "forever", "patience_s", "may_fail")
_WORKLOADS: Final = (
    names.deployment,
    names.stateful_set,
    names.daemon_set,
    names.job,
    names.service,
    names.autoscaler,
    names.disruption_budget,
    names.zonal_disks,
)


@classes.frozen
class Converted(Form):
    """Another form with a conversion, such as seconds that become `At`."""

    inner: Form
    after_reading: Callable[[Any, Place], Any]
    before_writing: Callable[[Any], Any] = lambda value: value

    @property
    def takes_list(self) -> bool:  # type: ignore[override]  # nobody assigns to it
        """As for the other form."""
        return self.inner.takes_list

    def read(self, value: Any, place: Place) -> Any:
        """Return the converted value."""
        return self.after_reading(self.inner.read(value, place), place)

    def write(self, value: Any) -> Any:
        """Return the plain value."""
        return self.inner.write(self.before_writing(value))

    def schema(self, definitions: dict[str, Schema]) -> Schema:
        """Return the schema of the other form."""
        return self.inner.schema(definitions)


@classes.frozen
class _SecondsOr(Form):
    """A duration that stands for one class, or else a mapping that names another kind."""

    simple: type
    kinds: OneOf | None = None

    def read(self, value: Any, place: Place) -> Any:
        if self.kinds is not None and isinstance(value, dict):
            return self.kinds.read(value, place)
        return self.simple(Duration().read(value, place))

    def write(self, value: Any) -> Any:
        if self.kinds is None or type(value) is self.simple:
            return Duration().write(value.seconds)
        return self.kinds.write(value)

    def schema(self, definitions: dict[str, Schema]) -> Schema:
        forms = (Duration(), *([self.kinds] if self.kinds else []))
        return {"anyOf": [form.schema(definitions) for form in forms]}


class _Triggers(OneOf):
    """A `When`: a trigger with ``occurrence`` and ``delay`` among its fields."""

    def __init__(self) -> None:
        super().__init__("trigger", lambda: TRIGGERS, self._with_when)

    @staticmethod
    def _with_when(kind: type) -> Record:
        trigger = record_of(kind)
        extra = record_of(names.When, trigger=None).fields

        def make(arguments: dict[str, Any], place: Place) -> names.When:
            own = {
                field.name: arguments.pop(field.name) for field in extra if field.name in arguments
            }
            return names.When(trigger.make(arguments, place), **own)

        return attrs.evolve(trigger, make=make, fields=(*trigger.fields, *extra))

    def write(self, value: Any) -> Any:
        trigger = record_of(type(value.trigger))
        when = record_of(names.When, trigger=None)
        return {trigger.key: trigger.write(value.trigger), **when.write(value)}


def _beside_file(path: str, place: Place) -> Path:
    """Return a path of the file, which is relative to the file's folder."""
    return place.file.parent / os.path.expanduser(path)  # noqa: PTH111 - Path's raises for ~nobody


class _Objects(Form):
    """Kubernetes objects: paths, objects themselves, and short forms such as ``service: web``."""

    takes_list = takes_mapping = True

    def __init__(self) -> None:
        self._short = OneOf("workload", lambda: _WORKLOADS, _record)

    def read(self, value: Any, place: Place) -> tuple[Object, ...]:
        if isinstance(value, list):
            return tuple(obj for n, item in enumerate(value) for obj in self.read(item, place / n))
        if isinstance(value, str) or (isinstance(value, dict) and "path" in value):
            return tuple(_manifest_path().read(value, place))
        if not isinstance(value, dict):
            raise place.refuse(value, "give the path of manifests or of a chart, or an object")
        if not value.keys() & {"apiVersion", "kind", "metadata"}:
            return (self._short.read(value, place),)
        metadata = value.get("metadata")
        name = metadata.get("name") if isinstance(metadata, dict) else None
        if not all(
            isinstance(text, str) for text in (name, *map(value.get, ("apiVersion", "kind")))
        ):
            raise place.error("an object needs apiVersion, kind and metadata.name: add them")
        place.built.append((value, place))
        return (value,)

    def write(self, value: Any) -> Any:
        return Anything().write(value)

    def schema(self, definitions: dict[str, Schema]) -> Schema:
        inline = {"type": "object", "required": ["apiVersion", "kind", "metadata"]}
        kinds = [_manifest_path().schema(definitions), inline, self._short.schema(definitions)]
        definitions["objects"] = {"anyOf": kinds}
        item = {"$ref": "#/definitions/objects"}
        return {"anyOf": [{"type": "array", "items": item}, item]}


class _ChartValue(Text):
    """A value for a chart, as ``KEY=VALUE``."""

    def read(self, value: Any, place: Place) -> str:
        """Return the text."""
        if isinstance(value, dict):
            raise place.refuse(value, "give a list [KEY=VALUE], such as [replicaCount=2]")
        return super().read(value, place)


@cache
def _manifest_path() -> Record:
    """Return the form of a call of `manifests` with one path."""
    beside = Converted(Text(), _beside_file)
    path = Field("path", "path", beside, True, description="a file, a folder or a chart")
    options = record_of(
        names.manifests, paths=None, values=ListOf(beside), set=ListOf(_ChartValue())
    )
    return Record(
        "path",
        lambda arguments, _place: names.manifests(arguments.pop("path"), **arguments),
        (path, *options.fields),
        (path,),
    )


def _flattened(entries: Iterable[Any], _place: Place) -> tuple[Any, ...]:
    """Return faults or steps, of which one entry may give several."""
    groups = (entry if isinstance(entry, tuple) else (entry,) for entry in entries)
    return tuple(member for group in groups for member in group)


class _Faults(Form):
    """A list of faults, or a storm."""

    def __init__(self) -> None:
        self._others = (names.cut_zone, names.expired_certificate, names.Storm)
        known = (*exported_names(faults), *(kind.__name__ for kind in self._others))
        self._names = {folded(key_of(name)): name for name in known}
        self.kinds = OneOf("fault", lambda: (*names.FAULTS, *self._others), _record, self._find)

    def _find(self, key: str) -> Any:
        """Return the kind of fault for a key, and load only its module."""
        kind = getattr(names, self._names.get(key, ""), None)
        return kind if kind in (*KINDS.values(), *self._others) else None

    def read(self, value: Any, place: Place) -> Any:
        entries = ListOf(self.kinds).read(translated_faults(value), place)
        if any(isinstance(entry, names.Storm) for entry in entries):
            if entries[1:]:
                raise place.error("a storm chooses its own faults: give a storm or other faults")
            return entries[0]
        return names.FaultPlan(_flattened(entries, place))

    def write(self, value: Any) -> Any:
        return (self.kinds if isinstance(value, names.Storm) else ListOf(self.kinds)).write(value)

    def schema(self, definitions: dict[str, Schema]) -> Schema:
        return ListOf(self.kinds).schema(definitions)


class _OnlyPython(Form):
    """A field whose values are Python functions or classes."""

    def read(self, value: Any, place: Place) -> Any:
        raise place.error(f"{place.key} are Python code: write this scenario as a Python file")

    def write(self, value: Any) -> Any:
        raise NoYamlForm(f"{value!r} is Python code, which YAML cannot express")

    def schema(self, definitions: dict[str, Schema]) -> Schema:
        return {"not": {}}


def _exported(base: type) -> Iterable[Any]:
    return (kind for _, kind in reference.public_subclasses(base))


def _record(kind: Any) -> Record:
    """Call `record_of`, which is defined after the forms that need it."""
    return record_of(kind)


def _goal_record(kind: type) -> Record:
    """Return the form of a goal, whose main field is its condition and whose name is optional."""
    name, condition, *others = record_of(kind).fields
    condition = attrs.evolve(condition, key="condition", description="what must hold")

    def make(arguments: dict[str, Any], _place: Place) -> Any:
        goal = kind(**{"name": "", **arguments})
        written = record.write(goal).items()
        words = _words({key: value for key, value in written if key not in {"name", "baseline"}})
        default_name = f"{record.key} {words.removeprefix('condition ')}"
        return attrs.evolve(goal, name=goal.name or default_name)

    fields = (condition, attrs.evolve(name, required=False), *others)
    record = attrs.evolve(record_of(kind), make=make, fields=fields, positional=(condition,))
    return record


def _words(written: Any) -> str:
    """Return plain values as a phrase, such as ``running web, pods 2``."""
    if isinstance(written, dict):
        return ", ".join(f"{key} {_words(value)}" for key, value in written.items())
    return f"({'; '.join(map(_words, written))})" if isinstance(written, list) else str(written)


_TRIGGERS: Final = _Triggers()
OBJECTS: Final = _Objects()
FAULTS: Final = _Faults()
CONDITIONS: Final = OneOf("condition", partial(_exported, names.Predicate), _record)
STEPS: Final = OneOf("step", partial(_exported, ScriptStep), _record)
GOALS: Final = OneOf("goal", lambda: (names.Always, names.Eventually), _goal_record)
_BY_TYPE: Final[Sequence[tuple[Any, Form]]] = (
    (str, Text()),
    (bool, Flag()),
    (names.Predicate, CONDITIONS),
    (Load, OneOf("load", partial(_exported, Load), _record)),
    (Latency, _SecondsOr(names.Constant, OneOf("latency", lambda: LATENCIES, _record))),
    (tuple[Object, ...], OBJECTS),
    (names.Always | names.Eventually, GOALS),
    (names.Step | names.EtcdStep, STEPS),
    (names.FaultPlan | names.Storm, FAULTS),
    (names.CustomController, OneOf("controller", lambda: (names.noisy_client,), _record)),
    (tuple[names.Clients, ...], _OnlyPython()),
    (tuple[names.CustomPlugin, ...], _OnlyPython()),
)


def _form_of(hint: Any, owner: str, name: str) -> Form:
    """Return the form for the type of a parameter."""
    origin, inner = get_origin(hint), get_args(hint)
    if known := next((form for kind, form in _BY_TYPE if kind == hint), None):
        return known
    if hint is int:
        return Count(signed=(owner, name) in _SIGNED)
    if hint is float:
        if reference.unit_of(name) == "seconds":
            return Duration(signed=(owner, name) in _SIGNED)
        return Share() if name in _SHARES else Number()
    if origin is Literal or (isinstance(hint, type) and issubclass(hint, Enum)):
        return Choice(inner or hint)
    if hint is names.Topology:
        return _topology_form()
    if attrs.has(hint):
        record = record_of(hint)
        return Either(bool, Flag(), record) if hint is names.CloudOptions else record
    if origin in {Union, UnionType}:
        return _form_of_union([kind for kind in inner if kind is not NoneType], owner, name)
    if origin in {dict, Mapping}:
        return MappingOf(_form_of(inner[1], owner, name))
    if origin is tuple and inner[-1] is not ...:
        return Row([_form_of(kind, owner, name) for kind in inner])
    if origin in {tuple, Sequence, Iterable}:
        pair = get_args(inner[0]) if get_origin(inner[0]) is tuple else ()
        if len(pair) == 2 and pair[0] is str and pair[1] is not ...:
            return MappingOf(_form_of(pair[1], owner, name))
        return ListOf(_form_of(inner[0], owner, name))
    assert hint in {Any, object}, f"{owner}.{name} has the type {hint}, which needs a form here"
    return Anything()


def _form_of_union(kinds: Sequence[Any], owner: str, name: str) -> Form:
    first, *others = kinds
    if not others or get_origin(others[0]) is get_origin(Callable[[], Any]) or others == [Path]:
        return _form_of(first, owner, name)
    if first in {bool, str, int} and len(others) == 1:
        return Either(first, _form_of(first, owner, name), _form_of(others[0], owner, name))
    return Anything()


def _topology_form() -> Form:
    """Return the form of a topology, in which ``nodes: 5`` stands for one pool."""

    def pools_of(nodes: int, _place: Place | None = None) -> tuple[names.NodePool, ...]:
        return (names.NodePool(count=nodes),) if nodes else ()

    def nodes_in(pools: Sequence[names.NodePool]) -> int:
        return sum(pool.count for pool in pools)

    def is_plain(pools: Sequence[names.NodePool]) -> bool:
        return pools == pools_of(nodes_in(pools))

    record = record_of(names.Topology, knobs=MappingOf(Setting()))
    masters, pools, *others = record.fields
    nodes = attrs.evolve(
        pools,
        key="nodes",
        form=Converted(Count(), pools_of, nodes_in),
        description="the number of identical worker nodes; use pools for different ones",
        writes=is_plain,
    )
    pools = attrs.evolve(pools, writes=lambda value: not is_plain(value))
    return attrs.evolve(record, fields=(masters, nodes, pools, *others))


def _time_fields(kind: Any, name: str) -> list[Field]:
    """Return the keys for the start or the end of a fault."""

    def field(key: str, form: Form, classes: Any, text: str, *, required: bool = False) -> Field:
        return Field(
            key, name, form, required, None, text, writes=lambda value: isinstance(value, classes)
        )

    if name == "start":
        return [
            field("at", _SecondsOr(names.At), names.At, "its start, such as 10s", required=True),
            field("when", _TRIGGERS, names.When, "the event at which it starts, instead of at"),
        ]
    if not getattr(kind, "lasting", True):
        return []
    until = _SecondsOr(names.Until, _TRIGGERS)
    return [
        field("for", _SecondsOr(names.For), names.For, "how long it lasts"),
        field("until", until, (names.Until, names.When), "the time or event at which it ends"),
    ]


def _default_of(kind: Any, parameter: inspect.Parameter) -> Any:
    """Return the value that an attribute has if its argument is not given."""
    if not attrs.has(kind):
        return parameter.default
    attribute = attrs.fields_dict(kind)[parameter.name]
    default: Any = attribute.default
    if hasattr(default, "factory"):
        default = attrs.NOTHING if default.takes_self else default.factory()
    converter: Any = attribute.converter
    return converter(default) if converter and default is not attrs.NOTHING else default


def _image_path(text: str, place: Place) -> str:
    """Return ``[NAME=]PATH`` with a path that does not depend on the working directory."""
    name, equals, path = text.rpartition("=")
    return f"{name}{equals}{_beside_file(path, place)}"


#: Parameters whose type does not say enough.
_BY_NAME: Final[Mapping[str, Form]] = {
    "images": ListOf(Converted(Text(), _image_path)),
    "command": Either(str, Text(), ListOf(Text())),
    "restart_after": Duration(),
    "script": Converted(ListOf(STEPS), _flattened),
}


def record_of(kind: Any, **forms: Form | None) -> Record:
    """Return the form of a class or a function.

    Args:
        forms: the forms of some parameters, or None for those that a file cannot give.
    """
    parameters = inspect.signature(kind).parameters
    texts = {parameter.name: parameter.text for parameter in reference.parameters_of(kind)}
    hints = {field.name: field.type for field in attrs.fields(kind)} if attrs.has(kind) else {}
    if parameters.keys() & {"start", "at_s"}:
        forms |= dict.fromkeys(TARGETS, Either(str, Text(), ListOf(Text())))
    fields: list[Field] = []
    for name, parameter in sorted(parameters.items(), key=lambda item: item[0] in _TIMING):
        hint = hints.get(name, parameter.annotation)
        if name in {"start", "end"}:
            fields += _time_fields(kind, name)
        elif not (
            parameter.kind is parameter.VAR_KEYWORD
            or forms.get(name, True) is None
            or (name == "forever" and not kind.lasting)
            or (name == "topology" and kind is names.cut_zone)
        ):
            fields.append(
                Field(
                    # Without its suffix, setup_s would be the same key as setup.
                    key_of(f"{name[:-2]}_time" if name[:-2] in parameters else name),
                    name,
                    forms.get(name) or _BY_NAME.get(name) or _form_of(hint, kind.__name__, name),
                    required=parameter.default is parameter.empty,
                    default=_default_of(kind, parameter),
                    description=texts.get(name, ""),
                    nullable=NoneType in get_args(hint),
                )
            )
    by_place = [
        field
        for field in fields
        if parameters[field.name].kind is inspect.Parameter.POSITIONAL_OR_KEYWORD
    ]
    return Record(
        key_of(kind.__name__),
        partial(_call, kind),
        (*by_place, *(field for field in fields if field not in by_place)),
        tuple(by_place),
        reference.summary_of(kind),
        other_keys=any(other.kind is other.VAR_KEYWORD for other in parameters.values()),
    )


def _call(kind: Any, arguments: dict[str, Any], place: Place) -> Any:
    """Create an object; errors about the end of a fault are given in the terms of YAML."""
    for name in TARGETS:
        if isinstance(targets := arguments.get(name), tuple):
            if not targets:
                raise place.error(f"the list of {name!r} is empty: name at least one")
            return _flattened(
                (_call(kind, arguments | {name: one}, place) for one in targets), place
            )
    if "start" in arguments and (address := arguments.get("address")) in LEADERS | COMPONENTS:
        host = address if address in LEADERS else "*"
        arguments["address"] = f"{host}/{(LEADERS | COMPONENTS)[address]}"
    ends = arguments.keys() & {"end"} or arguments.get("forever")
    if "start" in arguments and getattr(kind, "lasting", True) and not ends:
        forever = ", or 'forever: true'" if attrs.has(kind) else ""
        raise place.error(
            f"this {key_of(kind.__name__)} has no end: add 'for: 30s' or 'until: 60s'{forever}"
        )
    start, end = arguments.get("start"), arguments.get("end")
    if isinstance(start, names.At) and isinstance(end, names.Until) and end.ns <= start.ns:
        raise (place / "until").error("'until' is not after 'at': give a later time, or use 'for'")
    if kind is names.cut_zone:
        arguments["topology"] = place.known["topology"]
    return kind(**arguments)
