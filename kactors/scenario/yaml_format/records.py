"""The forms of classes in a scenario file: a mapping of fields, and a choice among kinds.

A fault, a step or a condition is a mapping in which one key names the kind. The value of that key
is the main field, and the other fields stand beside it or, all together, below it::

    - scale: web            - scale: {name: web, replicas: 5, at: 10s}
      replicas: 5
      at: 10s
"""

import inspect
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache, cached_property
from typing import Any, Final, TypeAlias

from kactors.errors import KactorsError
from kactors.interpreter import classes
from kactors.scenario.errors import BrokenFile
from kactors.scenario.yaml_format.values import (
    Form,
    NoYamlForm,
    Place,
    Schema,
    folded,
    shown,
    suggestion,
)

#: A key of a mapping in the file, with its value and the place of that.
Entry: TypeAlias = tuple[str, Any, Place]

#: Keys that people expect, with the keys that may be meant.
_SYNONYMS: Final = {
    "duration": ("for", "chaos"), "end": ("for", "until"), "start": ("at",), "time": ("at",),
    "steps": ("script",), "manifests": ("workload",), "cluster": ("topology",),
    "metadata": ("name",), "timeout": ("within", "patience"), "zone": ("host", "node"),
}  # fmt: skip
#: The fields of faults and steps that take one target. A list stands for an entry for each.
TARGETS: Final = ("host", "node", "address")
_TARGET: Final = re.compile(r"(?!(in|out|both)$)[A-Za-z@*]")
#: Main fields that mean little without the next one, so that the writer names both.
_PAIRED: Final = ("source", "left", "low")


def key_of(name: str) -> str:
    """Return the key for the name of a class or a parameter: ``come_up_s`` becomes ``comeUp``."""
    first, *others = name.removesuffix("_s").split("_")
    return first[:1].lower() + first[1:] + "".join(word.capitalize() for word in others)


def in_yaml_terms(message: str) -> str:
    """Return an error of the Python classes with the spelling of a YAML file."""
    message = re.sub(r"^[A-Z]\w+\.(?=\w+ is )", "", message)
    message = re.sub(r"\b(budget|core)='(\w+)'", r"'\1: \2'", message)
    message = re.sub(r"(?<![\w'\"/.-])[a-z]+(_[a-z]+)+\b(?![/.'\"])", _as_key, message)
    return re.sub(r"\b(True|False)\b", lambda match: match[0].lower(), message)


def _as_key(match: re.Match[str]) -> str:
    return key_of(match[0])


@classes.frozen
class Field:
    """A key of a mapping, which gives an argument of a class or function.

    Attributes:
        key: the key in YAML.
        name: the name of the argument; several keys may be alternatives for one.
        default: the value that the writer leaves out.
        nullable: whether an empty value means None; otherwise it means the default.
        writes: whether this key, of the alternatives, is the one for a value.
    """

    key: str
    name: str
    form: Form
    required: bool = False
    default: Any = inspect.Parameter.empty
    description: str = ""
    nullable: bool = False
    writes: Callable[[Any], bool] = lambda _value: True


@classes.frozen
class Record(Form):
    """A class or function whose arguments are the keys of a mapping.

    Attributes:
        key: the name of the kind in YAML.
        make: takes the arguments by name, and the place.
        positional: the fields that a list or a single value stands for; the first is the main one.
        other_keys: whether unknown keys are passed on, as the fields of a ``spec`` are.
    """

    takes_mapping = True

    key: str
    make: Callable[[dict[str, Any], Place], Any]
    fields: tuple[Field, ...]
    positional: tuple[Field, ...] = ()
    description: str = ""
    other_keys: bool = False

    def field_of(self, key: str) -> Field | None:
        """Return the field for a key, which may also be spelled as in Python."""
        wanted = folded(key)
        by_key = (field for field in self.fields if folded(field.key) == wanted)
        by_name = (field for field in self.fields if field.name == key and key.endswith("_s"))
        return next(by_key, None) or next(by_name, None)

    def read(self, value: Any, place: Place) -> Any:
        """Return the object for a mapping of its fields, or for its main field."""
        return self.build(self.entries_of(value, place), place)

    def entries_of(self, value: Any, place: Place) -> list[Entry]:
        """Return the fields that a value gives: all in a mapping, some in a list, or one."""
        if value is None:
            return []
        main = self.positional[0] if self.positional else None
        if isinstance(value, dict):
            named = [self.field_of(key) for key in value]
            if main is None or not main.form.takes_mapping or main in named or all(named):
                return [(key, member, place / key) for key, member in value.items()]
        if main is None:
            keys = ", ".join(field.key for field in self.fields)
            raise place.refuse(value, f"give a mapping with some of {keys}" if keys else "omit it")
        if isinstance(value, list) and not (main.form.takes_list or self._lists_targets(value)):
            if len(value) > len(self.positional):
                keys = ", ".join(field.key for field in self.positional)
                raise place.error(f"{self.key} takes only {keys} here: write one entry for each")
            return [(self.positional[n].key, item, place / n) for n, item in enumerate(value)]
        return [(main.key, value, place)]

    def _lists_targets(self, items: list[Any]) -> bool:
        """Return whether a list has several targets, and not one with the fields that follow it."""
        main, *following = (field.name for field in self.positional)
        # A resource, a number with a unit and a direction are texts, too.
        if main not in TARGETS or (following == ["resource"] and len(items) == 2):
            return False
        return all(isinstance(item, str) and _TARGET.match(item) for item in items)

    def build(self, entries: Iterable[Entry], place: Place) -> Any:
        """Return the object for the fields of a mapping."""
        arguments: dict[str, Any] = {}
        given: dict[str, tuple[str, Place]] = {}
        for key, value, inner in entries:
            field = self.field_of(key)
            if field is None:
                if not self.other_keys:
                    raise inner.error(f"{self.key} has no field {key!r}: {self._remedy(key)}")
                arguments[key] = value
                continue
            if field.name in given:
                first_key = given[field.name][0]
                keys = f"{key!r} twice" if first_key == key else f"{first_key!r} and {key!r}"
                raise inner.error(f"{self.key} has {keys}: keep one")
            given[field.name] = (key, inner)
            if value is not None or field.required:
                arguments[field.name] = field.form.read(value, inner)
            elif field.nullable:
                arguments[field.name] = None
        for field in self.fields:
            if field.required and field.name not in arguments:
                about = f" ({field.description})" if field.description else ""
                raise place.error(f"{self.key} needs {field.key!r}{about}: add it")
        try:
            return self.make(arguments, place)
        except BrokenFile:
            raise
        except (KactorsError, TypeError, ValueError, ArithmeticError) as problem:
            name = getattr(problem, "field", "") or str(problem).partition(" ")[0]
            message = re.sub(r"^[A-Z]\w+\(.*\)(?=:? [a-z])", f"this {self.key}", str(problem))
            raise given.get(name, ("", place))[1].error(in_yaml_terms(message)) from problem

    def _remedy(self, key: str) -> str:
        keys = [field.key for field in self.fields]
        meant = [other for other in _SYNONYMS.get(folded(key), ()) if other in keys]
        if key == "spec":
            return "write its fields without 'spec:' above them"
        return f"did you mean {meant[0]!r}?" if meant else suggestion(key, keys)

    def write(self, value: Any) -> Any:
        """Return the mapping of the fields that do not have their default."""
        written = {}
        for field in self.fields:
            member = getattr(value, field.name)
            if member != field.default and field.writes(member):
                written[field.key] = None if member is None else field.form.write(member)
        return written

    def properties(self, definitions: dict[str, Schema]) -> dict[str, Schema]:
        """Return the schema of each field."""
        properties = {}
        for field in self.fields:
            schema = field.form.schema(definitions)
            if field.description:  # editors ignore what stands beside a $ref
                schema = {"allOf": [schema]} if "$ref" in schema else schema
                schema = {"description": field.description, **schema}
            properties[field.key] = schema
        return properties

    def mapping_schema(self, properties: Mapping[str, Schema]) -> Schema:
        """Return the schema of a mapping with these properties."""
        return {"type": "object", "properties": properties, "additionalProperties": self.other_keys}

    def schema(self, definitions: dict[str, Schema]) -> Schema:
        """Return the schema of a mapping of the fields, or of the main field."""
        mapping = self.mapping_schema(self.properties(definitions))
        return {"anyOf": [mapping, *self.short_schemas(definitions)]}

    def short_schemas(self, definitions: dict[str, Schema]) -> list[Schema]:
        """Return the schemas of the values that stand for the positional fields."""
        forms = [field.form.schema(definitions) for field in self.positional]
        listed = [{"type": "array", "items": forms, "maxItems": len(forms)}] if forms[1:] else []
        return [{"type": "null"}, *forms[:1], *listed]


class OneOf(Form):
    """One of several kinds, named by a key of the mapping.

    Args:
        noun: what the kinds are called, such as ``fault``.
        kinds: returns the classes and functions. It is called late, because conditions contain
            conditions.
        record_of: returns the record of a kind; it is called for those that a file uses.
        find: returns the kind for a folded key, or None, without loading all the others.
    """

    takes_mapping = True

    def __init__(
        self,
        noun: str,
        kinds: Callable[[], Iterable[Any]],
        record_of: Callable[[Any], Record],
        find: Callable[[str], Any] | None = None,
    ) -> None:
        self.noun = noun
        self._list_kinds = kinds
        self._record_of = cache(record_of)
        self._find = find or (lambda key: self._kinds.get(key))  # noqa: PLW0108 - `_kinds` is late

    @cached_property
    def _kinds(self) -> dict[str, Any]:
        return {folded(key_of(kind.__name__)): kind for kind in self._list_kinds()}

    @property
    def records(self) -> Mapping[Any, Record]:
        """The record of each class or function."""
        return {kind: self._record_of(kind) for kind in self._kinds.values()}

    def _record_for(self, key: str) -> Record:
        return self._record_of(self._find(folded(key)))

    def read(self, value: Any, place: Place) -> Any:
        """Return the object for a mapping, or for the name of a kind that needs no fields."""
        if isinstance(value, str):
            value = {value: None}
        if not isinstance(value, dict) or not value:
            raise place.error(
                f"this is {shown(value)}, not a {self.noun}: give a mapping that begins with its "
                f"kind, one of {', '.join(record.key for record in self.records.values())}"
            )
        key = self._kind_key(value, place)
        record = self._record_for(key)
        beside = [(other, member, place / other) for other, member in value.items() if other != key]
        built = record.build([*record.entries_of(value[key], place / key), *beside], place)
        place.built.extend((one, place) for one in (built if type(built) is tuple else [built]))
        return built

    def _kind_key(self, keys: Mapping[str, Any], place: Place) -> str:
        """Return the key that names the kind; others that look like one must be its fields."""
        kinds = [key for key in keys if self._find(folded(key))]
        for kind in kinds:
            if all(self._record_for(kind).field_of(key) for key in kinds if key != kind):
                return kind
        if kinds:
            raise (place / kinds[1]).error(
                f"{kinds[0]!r} and {kinds[1]!r} are two {self.noun}s: begin each with a '-'"
            )
        records = self.records.values()
        if isinstance(named := keys.get("kind"), str) and self._find(folded(named)):
            key = self._record_for(named).key
            raise (place / "kind").error(f"a {self.noun} begins with its kind: write '{key}:'")
        strangers = [key for key in keys if not any(record.field_of(key) for record in records)]
        word = (strangers or list(keys))[0]
        remedy = suggestion(word, (record.key for record in records))
        raise (place / word).error(f"there is no {self.noun} {word!r}: {remedy}")

    def write(self, value: Any) -> Any:
        """Return the mapping, with the main field as the value of the kind if that is clear."""
        key = key_of(type(value).__name__)
        if self._find(folded(key)) is not type(value):
            raise NoYamlForm(f"{type(value).__name__} is a {self.noun} that only Python has")
        record = self._record_for(key)
        written = record.write(value)
        if not written:
            return record.key
        main = record.positional[0].key if record.positional else ""
        is_clear = written.get(main) not in (None, {})  # which would be read as no fields at all
        if is_clear and main not in _PAIRED and record.key not in written:
            return {record.key: written.pop(main), **written}
        timing = {key: written.pop(key) for key in _timing_keys(written)}
        return {record.key: written, **timing}

    def schema(self, definitions: dict[str, Schema]) -> Schema:
        """Return a reference to the schema, which has one definition for each kind."""
        if self.noun not in definitions:
            definitions[self.noun] = {}  # conditions refer to it while it is made
            kinds = [self._kind_schema(record, definitions) for record in self.records.values()]
            bare = [
                record.key
                for record in self.records.values()
                if not any(field.required for field in record.fields)
            ]
            definitions[self.noun] = {"anyOf": [*kinds, {"enum": bare}] if bare else kinds}
        return {"$ref": f"#/definitions/{self.noun}"}

    def _kind_schema(self, record: Record, definitions: dict[str, Schema]) -> Schema:
        name = f"{self.noun}.{record.key}"
        definitions[name] = record.mapping_schema(record.properties(definitions))
        beside = {
            field.key: {"$ref": f"#/definitions/{name}/properties/{field.key}"}
            for field in record.fields
        }
        below = [{"$ref": f"#/definitions/{name}"}, *record.short_schemas(definitions)]
        kind = {"description": record.description, "anyOf": below}
        return {**record.mapping_schema({**beside, record.key: kind}), "required": [record.key]}


def _timing_keys(keys: Iterable[str]) -> Sequence[str]:
    return [key for key in keys if key in {"at", "when", "for", "until", "forever"}]
