"""The fields of faults: their validators with error messages, and how they are printed."""

from collections.abc import Iterable, Mapping
from typing import Any, TypeAlias

import attrs

from kactors.faults.errors import InvalidFaultError
from kactors.transport.link import ANY

Field: TypeAlias = "attrs.Attribute[Any]"

HOST: Mapping[str, str] = {"names": "host"}
"""Metadata of a field that holds the name of a host, or ``*`` where that is allowed."""

HOSTS: Mapping[str, str] = {"names": "hosts"}
"""Metadata of a field that holds several names."""

GROUPS: Mapping[str, str] = {"names": "groups"}
"""Metadata of a field that holds groups of names."""

ADDRESS: Mapping[str, str] = {"names": "address"}
"""Metadata of a field that holds an actor's address."""


def refuse(instance: object, field: Field, value: object, remedy: str) -> InvalidFaultError:
    """Return the error for a field with an invalid value."""
    problem = f"{type(instance).__name__}.{field.name} is {value!r}: {remedy}"
    return InvalidFaultError(problem, field=field.name)


def is_text(value: object) -> bool:
    """Return whether a value is a non-empty string."""
    return isinstance(value, str) and bool(value)


def check_host(instance: object, field: Field, value: object) -> None:
    """Accept the name of one host."""
    if not is_text(value) or value == ANY:
        raise refuse(instance, field, value, "give the name of one host, such as 'etcd-1'")


def check_end_of_link(instance: object, field: Field, value: object) -> None:
    """Accept the name of one host, several names, or ``*`` for all."""
    if isinstance(value, tuple):
        check_hosts(instance, field, value)
    elif not is_text(value):
        raise refuse(instance, field, value, "give the name of a host, or '*' for every host")


def check_hosts(instance: object, field: Field, value: object) -> None:
    """Accept a tuple of at least one name, each of them once."""
    remedy = "give a tuple of names of hosts, each of them once, such as ('a', 'b')"
    if not isinstance(value, tuple) or not value or not all(map(is_text, value)):
        raise refuse(instance, field, value, remedy)
    if len(set(value)) != len(value) or ANY in value:
        raise refuse(instance, field, value, remedy)


def check_groups(instance: object, field: Field, value: object) -> None:
    """Accept at least two groups of names; no name is in two of them."""
    remedy = "give two or more groups without a host in common, such as (('a', 'b'), ('c',))"
    if not isinstance(value, tuple) or len(value) < 2:
        raise refuse(instance, field, value, remedy)
    for group in value:
        check_hosts(instance, field, group)
    names = [name for group in value for name in group]
    if len(set(names)) != len(names):
        raise refuse(instance, field, value, remedy)


def check_address(instance: object, field: Field, value: object) -> None:
    """Accept the address of an actor, ``host/name``."""
    if not is_text(value) or not all(str(value).partition("/")[::2]):
        raise refuse(instance, field, value, "give a host and an actor on it, such as 'n1/kubelet'")


def check_text(instance: object, field: Field, value: object) -> None:
    """Accept a non-empty string."""
    if not is_text(value):
        raise refuse(instance, field, value, "give a non-empty string")


def check_flag(instance: object, field: Field, value: object) -> None:
    """Accept True and False."""
    if not isinstance(value, bool):
        raise refuse(instance, field, value, "give True or False")


def check_count(instance: object, field: Field, value: object) -> None:
    """Accept whole numbers from 1."""
    if type(value) is not int or value < 1:
        raise refuse(instance, field, value, "give a whole number, 1 or more")


def check_size(instance: object, field: Field, value: object) -> None:
    """Accept whole numbers from 0."""
    if type(value) is not int or value < 0:
        raise refuse(instance, field, value, "give a whole number of bytes, 0 or more")


def check_signal(instance: object, field: Field, value: object) -> None:
    """Accept the numbers of Linux's signals."""
    if type(value) is not int or not 1 <= value <= 64:
        raise refuse(instance, field, value, "give the number of a signal, such as 9 or 15")


def check_seconds(instance: object, field: Field, value: object) -> None:
    """Accept finite numbers from 0."""
    if not is_number(value) or value < 0:  # type: ignore[operator]  # it is a number
        raise refuse(
            instance, field, value, "give a finite number of seconds, 0 or more, as a plain float"
        )


def check_probability(instance: object, field: Field, value: object) -> None:
    """Accept probabilities from one in a million up to 1."""
    if not is_number(value) or not 1e-6 <= value <= 1:  # type: ignore[operator]  # it is a number
        remedy = "give a probability from 0.000001 to 1, such as the plain float 0.05 for 5%"
        raise refuse(instance, field, value, remedy)


def is_number(value: object) -> bool:
    """Return whether a value is a number that is finite even in nanoseconds, and not a bool."""
    return type(value) in {int, float} and abs(value) < 1e299  # type: ignore[arg-type]  # it is a number


def name_tuple(names: str | Iterable[str]) -> tuple[str, ...]:
    """Convert one name, or several, to a tuple."""
    return (names,) if isinstance(names, str) else tuple(names)


def as_tuple(value: Any) -> Any:
    """Convert nested lists to tuples, so that faults are hashable."""
    return tuple(as_tuple(item) for item in value) if isinstance(value, (list, tuple)) else value


_TIMING = ("start=", "end=", "forever=")


def as_call(value: Any, **defaults: object) -> str:
    """Return the source code of an attrs value; fields with their default are left out.

    Args:
        defaults: the defaults of fields that have a factory.

    Example:
        >>> from kactors.faults import At, Crash
        >>> Crash("etcd-1", start=At(5))
        Crash('etcd-1', start=At(5))
    """
    by_place: list[str] = []
    by_name: list[str] = []
    for field in attrs.fields(type(value)):
        field_value = getattr(value, field.name)
        if not field.eq:  # it is no part of the value
            continue
        if field.kw_only or field.default is not attrs.NOTHING:
            if field_value != defaults.get(field.name, field.default):
                by_name.append(f"{field.name}={_field_repr(field, field_value)}")
        else:
            by_place.append(_field_repr(field, field_value))
    # The fields of base classes come first in attrs; a reader wants what before when.
    by_name.sort(key=lambda text: text.startswith(_TIMING))
    return f"{type(value).__name__}({', '.join(by_place + by_name)})"


def _field_repr(field: "attrs.Attribute[Any]", value: Any) -> str:
    return repr(dict(value)) if field.metadata.get("mapping") else repr(value)
