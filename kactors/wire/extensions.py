"""The extension types of msgpack: times, identifiers and numbers for which it has no type.

msgpack's own timestamp is not used: it has no room for a zone, nor for a time without one.
"""

from collections.abc import Callable, Mapping
from datetime import date, datetime, time, timedelta, timezone, tzinfo
from decimal import Decimal
from enum import Enum, Flag
from typing import Any, Final, NamedTuple
from uuid import UUID  # noqa: TID251 - the class, which draws nothing
from zoneinfo import ZoneInfo

from msgpack import ExtType, packb, unpackb

from kactors.wire.errors import EncodeError, Malformed

# The codes are part of stored data. Those from 16 on are in `SCALARS`.
MESSAGE, INTEGER, TUPLE, SET, FROZENSET, DEQUE, RECORD, MEMBER, EXACT, DEFAULTS = range(10)
FROZENDICT: Final = 10

_MICROSECOND: Final = timedelta(microseconds=1)


class Extension(NamedTuple):
    """The form of one class as an extension type."""

    code: int
    to_bytes: Callable[[Any], bytes]
    from_bytes: Callable[[bytes], Any]

    def encode(self, value: object) -> ExtType:
        """Return a value as an extension."""
        return ExtType(self.code, self.to_bytes(value))

    def decode(self, location: str, data: bytes) -> Any:
        """Return the value of an extension's data.

        Raises:
            Malformed: the data is damaged, or names a time zone that this machine lacks.
        """
        try:
            return self.from_bytes(data)
        except Exception as error:
            raise Malformed(f"{location} cannot be decoded: {error!r}") from error


def _clock_bytes(value: datetime | time) -> bytes:
    local = value.replace(tzinfo=None).isoformat()
    return packb([local, value.fold, _zone_form(value.tzinfo)])


def _from_clock_bytes(cls: type[datetime] | type[time], data: bytes) -> datetime | time:
    local, fold, zone = unpackb(data)
    if type(zone) is list:
        zone = timezone(zone[0] * _MICROSECOND, *zone[1:])
    elif zone is not None:
        zone = ZoneInfo(zone)
    return cls.fromisoformat(local).replace(fold=fold, tzinfo=zone)


def _zone_form(zone: tzinfo | None) -> object:
    """Return the name of a zone, or its offset if that is fixed, as in what pydantic parses."""
    if zone is None:
        return None
    if type(zone) is ZoneInfo and zone.key is not None:
        return zone.key
    offset = zone.utcoffset(None)
    if offset is None:
        raise EncodeError(
            f"the time zone {zone!r} cannot be encoded: use ZoneInfo(name) or datetime.timezone"
        )
    name = zone.tzname(None)
    return [offset // _MICROSECOND, *([] if name in (None, str(timezone(offset))) else [name])]


def members_of(enum: type[Enum]) -> Extension:
    """Return the form of an enumeration's members: their names, or the numbers of flags."""
    if issubclass(enum, Flag):
        return Extension(MEMBER, lambda flags: b"%d" % flags.value, lambda data: enum(int(data)))
    return Extension(MEMBER, _member_name, lambda data: enum[data.decode()])


def _member_name(member: Enum) -> bytes:
    if member.name not in type(member).__members__:
        raise EncodeError(f"{member!r} cannot be encoded: declare it in its enumeration")
    return member.name.encode()


#: The classes that messages and values may hold beside those that msgpack knows.
SCALARS: Final[Mapping[type, Extension]] = {
    bytearray: Extension(16, bytes, bytearray),
    datetime: Extension(17, _clock_bytes, lambda data: _from_clock_bytes(datetime, data)),
    time: Extension(18, _clock_bytes, lambda data: _from_clock_bytes(time, data)),
    date: Extension(
        19, lambda day: day.isoformat().encode(), lambda data: date.fromisoformat(data.decode())
    ),
    timedelta: Extension(
        20, lambda span: b"%d" % (span // _MICROSECOND), lambda data: int(data) * _MICROSECOND
    ),
    UUID: Extension(21, lambda value: value.bytes, lambda data: UUID(bytes=data)),
    Decimal: Extension(
        22, lambda number: str(number).encode(), lambda data: Decimal(data.decode())
    ),
}
