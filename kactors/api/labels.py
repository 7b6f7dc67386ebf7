"""Label selectors, from their object form and from their text.

Source: kubernetes apimachinery pkg/labels/selector.go, pkg/apis/meta/v1/helpers.go.
"""

import re
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Final, Protocol

import attrs

from kactors.api.errors import MalformedSelector
from kactors.api.field_errors import FieldError, aggregate, invalid, not_supported
from kactors.api.names import is_label_value, is_qualified_name
from kactors.api.objects import Object
from kactors.interpreter import classes

# The grammar of label selectors in text.
#
# ::
#
#     selector    = [requirement {"," requirement}]
#     requirement = key | "!" key | key ("=" | "==" | "!=" | ">" | "<") [value]
#                 | key ("in" | "notin") "(" [value] {"," [value]} ")"
#
# Source: kubernetes apimachinery pkg/labels/selector.go, ``Parser``.


_TOKENS = re.compile(r"==|!=|[=!(),><]|[^=!(),>< \t\r\n]+").findall
_PUNCTUATION = frozenset({"==", "!=", "=", "!", "(", ")", ",", ">", "<", ""})
_EXACT = {"=": "=", "==": "==", "!=": "!=", ">": "gt", "<": "lt"}
_END = ""


Parsed = tuple[str, str, tuple[str, ...]]


def parse_requirements(text: str) -> list[Parsed]:
    """Return (key, operator, values) of each requirement in ``text``, in its order.

    Raises:
        MalformedSelector: ``text`` is not of this grammar.
    """
    return _SelectorParser(text).selector()


class _SelectorParser:
    """A reader of tokens: special characters and words; an empty token marks the end."""

    def __init__(self, text: str) -> None:
        self._tokens: list[str] = [*_TOKENS(text), _END]
        self._position = 0

    def selector(self) -> list[Parsed]:
        """Parse all requirements of the selector."""
        parsed: list[Parsed] = []
        if self._peek_token() == _END:
            return parsed
        if not self._is_word() and self._peek_token() != "!":
            raise _unexpected_token_error(self._peek_token(), "!, identifier, or 'end of string'")
        while True:
            parsed.append(self._parse_requirement())
            lexeme = self._take_token()
            if lexeme == _END:
                return parsed
            if lexeme != ",":
                raise _unexpected_token_error(lexeme, "',' or 'end of string'")
            if not self._is_word() and self._peek_token() != "!":
                raise _unexpected_token_error(self._peek_token(), "identifier after ','")

    def _parse_requirement(self) -> Parsed:
        key = self._take_token()
        absent = key == "!"
        if absent:
            key = self._take_token()
        if key in _PUNCTUATION:
            raise _unexpected_token_error(key, "identifier", prefix="unable to parse requirement: ")
        if absent:
            return key, "!", ()
        if self._peek_token() in {",", _END}:
            return key, "exists", ()
        operator = self._take_token()
        if operator in _EXACT:
            value = self._take_token() if self._is_word() else ""
            if not value and self._peek_token() not in {",", _END}:
                raise _unexpected_token_error(
                    self._peek_token(), "identifier", prefix="unable to parse requirement: "
                )
            return key, _EXACT[operator], (value,)
        if operator in {"in", "notin"}:
            return key, operator, self._parse_values()
        raise _unexpected_token_error(
            operator,
            "in, notin, =, ==, !=, gt, lt",
            prefix="unable to parse requirement: ",
        )

    def _parse_values(self) -> tuple[str, ...]:
        lexeme = self._take_token()
        if lexeme != "(":
            raise MalformedSelector(f"unable to parse requirement: found '{lexeme}' expected: '('")
        values: list[str] = []
        while True:
            # An empty place between commas is the empty value.
            values.append(self._take_token() if self._is_word() else "")
            lexeme = self._take_token()
            if lexeme == ")":
                return tuple(values)
            if lexeme != ",":
                raise _unexpected_token_error(
                    lexeme, "',' or ')'", prefix="unable to parse requirement: "
                )

    def _peek_token(self) -> str:
        return self._tokens[self._position]

    def _is_word(self) -> bool:
        return self._tokens[self._position] not in _PUNCTUATION

    def _take_token(self) -> str:
        lexeme = self._tokens[self._position]
        if lexeme != _END:
            self._position += 1
        return lexeme


def _unexpected_token_error(token: str, expected: str, *, prefix: str = "") -> MalformedSelector:
    return MalformedSelector(f"{prefix}found '{token}', expected: {expected}")


_EQUAL: Final = frozenset({"in", "=", "=="})
_UNEQUAL: Final = frozenset({"notin", "!="})


class _Requirement(Protocol):
    """See `kactors.api.labels.Requirement`."""

    @property
    def key(self) -> str: ...
    @property
    def operator(self) -> str: ...
    @property
    def values(self) -> tuple[str, ...]: ...


def integer(text: str) -> int | None:
    """Return the 64-bit integer that ``text`` represents; None if it is not one."""
    try:
        number = int(text)
    except ValueError:
        return None
    return number if "_" not in text and -(2**63) <= number < 2**63 else None


@classes.define
class _Rule:
    """The combined requirements for one label.

    Attributes:
        allowed: the allowed values; None for any.
        excluded: the forbidden values.
        above, below: the exclusive limits of a numeric value.
        absent: whether the label must be absent.
    """

    allowed: frozenset[str] | None = None
    excluded: set[str] = attrs.Factory(set)
    above: int | None = None
    below: int | None = None
    absent: bool = False

    def add(self, requirement: _Requirement) -> None:
        """Add another requirement."""
        operator, values = requirement.operator, requirement.values
        if operator in _EQUAL:
            permitted = frozenset(values)
            self.allowed = permitted if self.allowed is None else self.allowed & permitted
        elif operator in _UNEQUAL:
            self.excluded.update(values)
        elif operator == "!":
            self.absent = True
        elif operator in {"gt", "lt"}:
            bound = integer(values[0])
            assert bound is not None, values
            if operator == "gt":
                self.above = bound if self.above is None else max(self.above, bound)
            else:
                self.below = bound if self.below is None else min(self.below, bound)

    def allows(self, value: str) -> bool:
        """Return whether a label may have this value."""
        if self.absent or value in self.excluded:
            return False
        if self.allowed is not None and value not in self.allowed:
            return False
        if self.above is None and self.below is None:
            return True
        number = integer(value)
        return (
            number is not None
            and (self.above is None or number > self.above)
            and (self.below is None or number < self.below)
        )


class RequirementIndex:
    """Requirements by their label key.

    A client may send a selector of a megabyte, which is compared with each object of a list.
    """

    def __init__(self, requirements: Iterable[_Requirement]) -> None:
        self._rules: dict[str, _Rule] = {}
        self._required: set[str] = set()
        for requirement in requirements:
            if requirement.key not in self._rules:
                self._rules[requirement.key] = _Rule()
            self._rules[requirement.key].add(requirement)
            if requirement.operator != "!" and requirement.operator not in _UNEQUAL:
                self._required.add(requirement.key)

    def matches(self, labels: Mapping[str, str]) -> bool:
        """Return whether the labels meet all requirements."""
        if len(self._required) > len(labels) or not all(key in labels for key in self._required):
            return False
        for key, value in labels.items():
            rule = self._rules.get(key)
            if rule is not None and not rule.allows(value):
                return False
        return True


_OBJECT_OPERATORS = {"In": "in", "NotIn": "notin", "Exists": "exists", "DoesNotExist": "!"}
_OPERATORS = ("in", "notin", "=", "==", "!=", "gt", "lt", "exists", "!")
_SIGNS = {"=": "=", "==": "==", "!=": "!=", "gt": ">", "lt": "<"}


#: From this number of requirements and values on, objects are compared with an index of them.
_MANY = 64


#: Maximum length of a cached selector: thousands of longer ones would fill the memory.
_REMEMBERED_MAX = 4096


@classes.frozen
class Requirement:
    """A requirement of a selector on one label.

    Attributes:
        operator: in, notin, =, ==, !=, gt, lt, exists or ``!``.
        values: sorted, none twice.
    """

    key: str
    operator: str
    values: tuple[str, ...] = ()

    @property
    def is_exact(self) -> bool:
        """True if the label must have one certain value."""
        return self.operator in {"in", "=", "=="} and len(self.values) == 1

    def matches(self, labels: Mapping[str, str]) -> bool:
        """Return whether the labels match; ``notin`` and ``!=`` also match a missing label."""
        value = labels.get(self.key)
        match self.operator:
            case "in" | "=" | "==":
                return value is not None and value in self.values
            case "notin" | "!=":
                return value is None or value not in self.values
            case "exists":
                return value is not None
            case "!":
                return value is None
        number, bound = integer(value or ""), integer(self.values[0])
        if number is None or bound is None:
            return False
        return number > bound if self.operator == "gt" else number < bound

    def faults(self, path: str = "") -> list[FieldError]:
        """Return the errors in the requirement itself.

        Source: ``NewRequirement``.
        """
        errors = [
            invalid(path.removesuffix(".") or "<nil>", self.key, "; ".join(key_faults))
            for key_faults in (is_qualified_name(self.key),)
            if key_faults
        ]
        values_path, values = f"{path}values", list(self.values)
        match self.operator:
            case "in" | "notin" if not values:
                detail = "for 'in', 'notin' operators, values set can't be empty"
                errors.append(invalid(values_path, values, detail))
            case "=" | "==" | "!=" if len(values) != 1:
                detail = "exact-match compatibility requires one single value"
                errors.append(invalid(values_path, values, detail))
            case "exists" | "!" if values:
                detail = "values set must be empty for exists and does not exist"
                errors.append(invalid(values_path, values, detail))
            case "gt" | "lt" if len(values) != 1:
                detail = "for 'Gt', 'Lt' operators, exactly one value is required"
                errors.append(invalid(values_path, values, detail))
            case "gt" | "lt" if integer(values[0]) is None:
                detail = "for 'Gt', 'Lt' operators, the value must be an integer"
                errors.append(invalid(f"{values_path}[0]", values[0], detail))
            case other if other not in _OPERATORS:
                errors.append(not_supported(f"{path}operator", other, _OPERATORS))
        for index, value in enumerate(values):
            if value_faults := is_label_value(value):
                errors.append(
                    invalid(f"{values_path}[{index}][{self.key}]", value, "; ".join(value_faults))
                )
        return errors

    def __str__(self) -> str:
        if self.operator == "exists":
            return self.key
        if self.operator == "!":
            return f"!{self.key}"
        values = ",".join(self.values)
        if self.operator in _SIGNS:
            return f"{self.key}{_SIGNS[self.operator]}{values}"
        return f"{self.key} {self.operator} ({values})"


@classes.frozen
class LabelSelector:
    """A label selector: requirements that must all be met. Hashable.

    Attributes:
        requirements: ordered by key.
        nothing: whether the selector matches nothing, as a missing selector does.
    """

    requirements: tuple[Requirement, ...] = ()
    nothing: bool = False
    _index: RequirementIndex | None = attrs.field(init=False, eq=False, repr=False)

    @_index.default
    def _index_if_many(self) -> RequirementIndex | None:
        size = len(self.requirements)
        if (
            size < _MANY
            and sum(len(requirement.values) for requirement in self.requirements) < _MANY
        ):
            return None
        return RequirementIndex(self.requirements)

    @classmethod
    def from_object(cls, selector: Object | None) -> "LabelSelector":
        """Return the selector of a ``LabelSelector`` object.

        ``None`` selects no object, ``{}`` selects every object.

        Raises:
            MalformedSelector: an operator is unknown, or has a value that it does not support.
        """
        if selector is None:
            return NOTHING
        labels = selector.get("matchLabels") or {}
        expressions = selector.get("matchExpressions") or ()
        return _selector_of_parts(
            tuple(labels.items()),
            tuple(
                (
                    expression.get("key", ""),
                    expression.get("operator", ""),
                    tuple(expression.get("values") or ()),
                )
                for expression in expressions
            ),
        )

    @classmethod
    def from_labels(cls, labels: Mapping[str, str] | None) -> "LabelSelector":
        """Return the selector for a plain map of labels, as Services and nodeSelectors have it."""
        return _selector_of_parts(tuple((labels or {}).items()), ())

    @classmethod
    def parse(cls, text: str) -> "LabelSelector":
        """Return the selector in ``text``, such as ``app in (a,b),tier!=web,!old``.

        Raises:
            MalformedSelector: ``text`` is malformed; the text of the error is upstream's.
        """
        return (
            _parse_selector(text)
            if len(text) <= _REMEMBERED_MAX
            else _parse_selector.__wrapped__(text)
        )

    def matches(self, labels: Mapping[str, str]) -> bool:
        """Return whether every requirement is met."""
        if self.nothing:
            return False
        if self._index is not None:
            return self._index.matches(labels)
        for requirement in self.requirements:  # noqa: SIM110 - a generator costs twice as much
            if not requirement.matches(labels):
                return False
        return True

    @property
    def everything(self) -> bool:
        """Return whether the selector matches all labels."""
        return not self.requirements and not self.nothing

    @property
    def pairs(self) -> frozenset[tuple[str, str]]:
        """The required labels with their values, if the selector requires nothing else."""
        pairs = [(need.key, need.values[0]) for need in self.requirements if need.is_exact]
        is_all = len(pairs) == len(self.requirements) and not self.nothing
        return frozenset(pairs if is_all else ())

    def required_value(self, key: str) -> str | None:
        """Return the only value that label ``key`` may have; ``None`` if that is not one value."""
        for requirement in self.requirements:
            if requirement.key == key:
                return requirement.values[0] if requirement.is_exact else None
        return None

    def __str__(self) -> str:
        return ",".join(str(requirement) for requirement in self.requirements)


EVERYTHING = LabelSelector()
NOTHING = LabelSelector(nothing=True)


def _selector_of(requirements: Iterable[Requirement]) -> LabelSelector:
    ordered = sorted(requirements, key=lambda requirement: requirement.key)
    return LabelSelector(tuple(ordered)) if ordered else EVERYTHING


@lru_cache(maxsize=16384)
def _selector_of_parts(
    labels: tuple[tuple[str, str], ...],
    expressions: tuple[tuple[str, str, tuple[str, ...]], ...],
) -> LabelSelector:
    requirements = [Requirement(key, "in", (value,)) for key, value in labels]
    errors = []
    for key, operator, values in expressions:
        if operator not in _OBJECT_OPERATORS:
            raise MalformedSelector(f'"{operator}" is not a valid label selector operator')
        requirement = Requirement(key, _OBJECT_OPERATORS[operator], tuple(sorted({*values})))
        errors += requirement.faults()
        requirements.append(requirement)
    if errors:
        raise MalformedSelector(aggregate(errors), errors)
    return _selector_of(requirements)


@lru_cache(maxsize=4096)
def _parse_selector(text: str) -> LabelSelector:
    requirements = []
    for key, operator, values in parse_requirements(text):
        requirement = Requirement(key, operator, tuple(sorted({*values})))
        if errors := requirement.faults():
            raise MalformedSelector(f"unable to parse requirement: {aggregate(errors)}", errors)
        requirements.append(requirement)
    return _selector_of(requirements)
