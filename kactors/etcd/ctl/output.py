"""The session of an operation, and its responses as JSON and as text."""

from collections.abc import Callable, Sequence
from typing import Any

import attrs

from kactors.errors import KactorsError
from kactors.etcd.client import EtcdClient
from kactors.transport.envelope import Address


class BadArgument(KactorsError):
    """An argument of an operation is malformed."""


class Refused(KactorsError):
    """An operation cannot be carried out."""


class EndpointsSilent(KactorsError):
    """Some endpoints have not answered; each was reported already."""


@attrs.frozen
class Session:
    """The connection to a cluster, and the output of an operation.

    Attributes:
        show: takes a response and its text.
        warn: takes a problem after which the operation goes on.
    """

    client: EtcdClient
    addresses: Sequence[Address]
    show: Callable[[object, str], None]
    warn: Callable[[str], None]


def plain(value: Any) -> Any:
    """Convert a response to JSON values, with escaped bytes."""
    if isinstance(value, bytes):
        return text_of(value)
    if isinstance(value, tuple) and hasattr(value, "_asdict"):
        return {name: plain(field) for name, field in value._asdict().items()}
    if isinstance(value, list | tuple):
        return [plain(item) for item in value]
    if attrs.has(type(value)):
        return {
            field.name: plain(getattr(value, field.name))
            for field in attrs.fields(type(value))
            if field.repr
        }
    return value


def text_of(data: bytes) -> str:
    """Decode bytes as UTF-8, with other bytes escaped."""
    return data.decode("utf-8", "backslashreplace")
