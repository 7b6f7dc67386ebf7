"""Errors of single fields of an object, in upstream's words.

A path is text such as ``spec.containers[0].image``; the key of a map is in brackets.

Source: kubernetes apimachinery pkg/util/validation/field/errors.go.
"""

import json
from collections.abc import Iterable, Sequence
from contextvars import ContextVar
from enum import Enum
from typing import Any, Final

from kactors.api.go_text import json_text, number_text, quoted
from kactors.interpreter import classes


class FieldErrorType(Enum):
    """The reason of a cause in a ``Status``."""

    NOT_FOUND = "FieldValueNotFound"
    REQUIRED = "FieldValueRequired"
    DUPLICATE = "FieldValueDuplicate"
    INVALID = "FieldValueInvalid"
    NOT_SUPPORTED = "FieldValueNotSupported"
    FORBIDDEN = "FieldValueForbidden"
    TOO_LONG = "FieldValueTooLong"
    TOO_MANY = "FieldValueTooMany"
    TOO_SHORT = "FieldValueTooShort"
    TOO_FEW = "FieldValueTooFew"
    INTERNAL = "InternalError"
    TYPE_INVALID = "FieldValueTypeInvalid"


_TITLES = {
    FieldErrorType.NOT_FOUND: "Not found",
    FieldErrorType.REQUIRED: "Required value",
    FieldErrorType.DUPLICATE: "Duplicate value",
    FieldErrorType.INVALID: "Invalid value",
    FieldErrorType.NOT_SUPPORTED: "Unsupported value",
    FieldErrorType.FORBIDDEN: "Forbidden",
    FieldErrorType.TOO_LONG: "Too long",
    FieldErrorType.TOO_MANY: "Too many",
    FieldErrorType.TOO_SHORT: "Too short",
    FieldErrorType.TOO_FEW: "Too few",
    FieldErrorType.INTERNAL: "Internal error",
    FieldErrorType.TYPE_INVALID: "Invalid value",
}


class _Shown(str):
    """Text that messages show without quotes."""

    __slots__ = ()


NULL: Final = _Shown("null")
"""An empty map or list of upstream's, where it is shown as a value."""
_WITHOUT_VALUE = (
    FieldErrorType.REQUIRED,
    FieldErrorType.FORBIDDEN,
    FieldErrorType.TOO_LONG,
    FieldErrorType.TOO_SHORT,
    FieldErrorType.INTERNAL,
)


OMITTED = sentinel("OMITTED")
"""Stands for a value that the message leaves out."""


@classes.frozen(eq=False)
class FieldError:
    """One fault of one field.

    Attributes:
        type: the kind of error.
        value: the invalid value.
        detail: the explanation; may be empty.
        is_generated: whether upstream's generated validation reports it, after all other errors.
    """

    type: FieldErrorType
    field: str
    value: Any
    detail: str = ""
    is_generated: bool = False

    def body(self) -> str:
        """Return the message without the path, as causes contain it."""
        text = _TITLES[self.type]
        if self.type not in _WITHOUT_VALUE and self.value is not OMITTED:
            text += f": {_shown(self.value)}"
        return f"{text}: {self.detail}" if self.detail else text

    def __str__(self) -> str:
        return f"{self.field}: {self.body()}"


def _shown(value: Any) -> str:
    """Return ``value`` as upstream prints it: text in quotes, lists and maps as JSON."""
    if value is NULL:
        return "null"
    if value.__class__ is str:
        return quoted(value)
    return number_text(value) if isinstance(value, float) else json_text(value)


def aggregate(errors: Iterable[FieldError]) -> str:
    """Return the distinct messages as one text, in brackets if there are several."""
    return aggregate_texts(map(str, errors))


def aggregate_texts(messages: Iterable[str]) -> str:
    """Join the texts of errors as upstream does; see `aggregate`."""
    texts = list(dict.fromkeys(messages))
    return texts[0] if len(texts) == 1 else f"[{', '.join(texts)}]"


def immutable_field(path: str, value: Any) -> FieldError:
    """Return the error for a changed field that is immutable."""
    return FieldError(FieldErrorType.INVALID, path, value, "field is immutable")


def as_generated(error: FieldError) -> FieldError:
    """Return an error as upstream's generated validation reports it."""
    is_terse = error.type in {FieldErrorType.REQUIRED, FieldErrorType.FORBIDDEN}
    value = None if error.detail == "field is immutable" else error.value
    detail = "" if is_terse else error.detail
    return FieldError(error.type, error.field, value, detail, is_generated=True)


def modified(path: str) -> FieldError:
    """Return the error for a change of a field that may be set once (``+k8s:update=NoModify``)."""
    return invalid(path, None, "field cannot be modified once set")


def not_found(path: str, value: Any) -> FieldError:
    """Return the error for a reference to something that does not exist."""
    return FieldError(FieldErrorType.NOT_FOUND, path, value)


def required(path: str, detail: str = "") -> FieldError:
    """Return the error for a missing field that is required."""
    return FieldError(FieldErrorType.REQUIRED, path, "", detail)


def duplicate(path: str, value: Any) -> FieldError:
    """Return the error for a value that must be unique."""
    return FieldError(FieldErrorType.DUPLICATE, path, value)


def invalid(path: str, value: Any, detail: str) -> FieldError:
    """Return the error for a malformed value, or one out of range."""
    return FieldError(FieldErrorType.INVALID, path, value, detail)


def not_supported(path: str, value: Any, valid: Sequence[str]) -> FieldError:
    """Return the error for a value that is not in the enumeration ``valid``."""
    named = ", ".join(json.dumps(choice) for choice in valid)
    return FieldError(FieldErrorType.NOT_SUPPORTED, path, value, f"supported values: {named}")


def forbidden(path: str, detail: str) -> FieldError:
    """Return the error for a valid value that is not allowed in this place or state."""
    return FieldError(FieldErrorType.FORBIDDEN, path, "", detail)


def too_long(path: str, limit_bytes: int) -> FieldError:
    """Return the error for a value of more than ``limit_bytes``; the message omits the value."""
    detail = f"may not be more than {_count_with_noun(limit_bytes, 'byte')}"
    return FieldError(FieldErrorType.TOO_LONG, path, "", detail)


def _count_with_noun(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"


def too_many(path: str, count: int, limit: int) -> FieldError:
    """Return the error for a list of ``count`` items, more than ``limit``."""
    detail = f"must have at most {_count_with_noun(limit, 'item')}"
    return FieldError(FieldErrorType.TOO_MANY, path, count, detail)


def type_invalid(path: str, value: Any, detail: str) -> FieldError:
    """Return the error for a value of a wrong type."""
    return FieldError(FieldErrorType.TYPE_INVALID, path, value, detail)


VALIDATION_WARNINGS: Final[ContextVar[list[str] | None]] = ContextVar("warnings", default=None)
"""Takes the errors that validation excuses. They are warnings, even if the request is refused."""
