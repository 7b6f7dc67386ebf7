"""Exact quantities, such as ``100m``, ``1.5Gi`` and ``2e3``.

A quantity is an integer number of nano-units; smaller fractions are rounded away from zero, and
binary quantities are limited to 2^63 - 1 units, as by upstream. Parsed texts are cached, because
schedulers and kubelets read the same few texts again and again.

Source: kubernetes apimachinery pkg/api/resource/quantity.go, suffix.go.
"""

import re
from enum import Enum
from functools import lru_cache
from typing import Final

import attrs

from kactors.api.errors import MalformedQuantity
from kactors.interpreter import classes

_NANO = 10**9
_POWERS: tuple[int, ...] = tuple(10**power for power in range(41))
_DIGITS_MAX = 18
_LIMIT = (2**63 - 1) * _NANO


_BINARY = {"Ki": 1, "Mi": 2, "Gi": 3, "Ti": 4, "Pi": 5, "Ei": 6}
_DECIMAL = {"n": -9, "u": -6, "m": -3, "": 0, "k": 3, "M": 6, "G": 9, "T": 12, "P": 15, "E": 18}
_BINARY_SUFFIX = {power: suffix for suffix, power in _BINARY.items()} | {0: ""}
_DECIMAL_SUFFIX = {power: suffix for suffix, power in _DECIMAL.items()}


_TEXT = re.compile(
    r"([+-]?)([0-9]*)(?:\.([0-9]*))?(?:([eE])([+-]?[0-9]+)|([KMGTPE]i|[numkMGTPE]?))"
)


class Format(Enum):
    """The notation of a quantity, which is kept when it is written again."""

    DECIMAL = "DecimalSI"
    BINARY = "BinarySI"
    EXPONENT = "DecimalExponent"


@classes.frozen
class Quantity:
    """An exact amount of a resource, such as 1.5 CPUs or 2 GiB.

    Attributes:
        nanos: the amount, in 10^-9 units.
        format: the notation; it is ignored in comparisons.
    """

    nanos: int
    format: Format = attrs.field(default=Format.DECIMAL, eq=False)

    def __add__(self, other: "Quantity") -> "Quantity":
        """Return the sum, in the notation of the first operand that is not zero."""
        form = self.format if self.nanos else other.format
        return Quantity(self.nanos + other.nanos, form)

    def __sub__(self, other: "Quantity") -> "Quantity":
        """Return the difference, in the notation of the first operand that is not zero."""
        form = self.format if self.nanos else other.format
        return Quantity(self.nanos - other.nanos, form)

    def __lt__(self, other: "Quantity") -> bool:
        return self.nanos < other.nanos

    def __le__(self, other: "Quantity") -> bool:
        return self.nanos <= other.nanos

    def value(self) -> int:
        """Return the amount in units, rounded away from zero."""
        return _up(self.nanos, _NANO)

    def milli_value(self) -> int:
        """Return the amount in thousandths of a unit, rounded away from zero."""
        return _up(self.nanos, 10**6)

    def __str__(self) -> str:
        return format_quantity(self)


def _up(number: int, divisor: int) -> int:
    """Divide and round away from zero."""
    return -(-number // divisor) if number >= 0 else number // divisor


@lru_cache(maxsize=65536)
def parse_quantity(text: str | int | float) -> Quantity:
    """Parse a quantity; numbers are accepted as well.

    Raises:
        MalformedQuantity: ``text`` is malformed.
    """
    match = _TEXT.fullmatch(str(text)) if not isinstance(text, bool) else None
    if match is None:
        raise MalformedQuantity(text)
    sign, whole, fraction, exponential, exponent, suffix = match.groups()
    fraction = fraction or ""
    if not str(text):
        raise MalformedQuantity(text)
    digits, more = leading_digits(whole + fraction)
    if exponential:
        form, base, power = Format.EXPONENT, 1, whole_number(exponent)
    elif suffix in _BINARY:
        form, base, power = Format.BINARY, 1024 ** _BINARY[suffix], 0
    else:
        form, base, power = Format.DECIMAL, 1, _DECIMAL[suffix]
    nanos = _scaled(digits * base, 9 + power + more - len(fraction))
    if form is Format.BINARY:
        nanos = min(nanos, _LIMIT)
    return Quantity(-nanos if sign == "-" else nanos, form)


def _scaled(number: int, power: int) -> int:
    """Return ``number`` times ten to the ``power``, rounded up."""
    if number == 0:
        return 0
    if power >= 0:
        # Nothing that large need be exact; an exponent of a million would cost seconds.
        return number * _POWERS[min(power, 40)]
    return _up(number, 10 ** abs(power)) if -power < 4000 else 1


def format_quantity(quantity: Quantity) -> str:
    """Return the canonical text: an integer with the largest possible suffix.

    Binary notation becomes decimal below 1024, or if it would lose precision.
    """
    return _format_quantity(quantity.nanos, quantity.format)


@lru_cache(maxsize=65536)
def _format_quantity(nanos: int, form: Format) -> str:
    if nanos == 0:
        return "0"
    units, rest = divmod(nanos, _NANO)
    if form is Format.BINARY and not rest and not -1024 < units < 1024:
        power = 0
        while units % 1024 == 0:
            units, power = units // 1024, power + 1
        return f"{units}{_BINARY_SUFFIX[power]}"
    return _format_decimal(nanos, exponential=form is Format.EXPONENT)


def _format_decimal(nanos: int, *, exponential: bool) -> str:
    power = -9
    while nanos % 1000 == 0 and (exponential or power < 18):
        nanos, power = nanos // 1000, power + 3
    if exponential:
        return f"{nanos}e{power}" if power else str(nanos)
    return f"{nanos}{_DECIMAL_SUFFIX[power]}"


@lru_cache(maxsize=65536)
def canonical(text: str | int | float) -> str:
    """Return the text of a quantity as upstream stores it, which is nearly always canonical.

    Upstream does not change most numbers that have no shorter form, such as ``+1`` or ``1E3``.

    Example:
        >>> canonical("1000m"), canonical("+1"), canonical("0.5Gi")
        ('1', '+1', '512Mi')

    Raises:
        MalformedQuantity: ``text`` is malformed.
    """
    text = str(text).strip() if isinstance(text, str) else text
    quantity = parse_quantity(text)
    return str(text) if _is_kept(str(text)) else format_quantity(quantity)


def _is_kept(text: str) -> bool:
    """Return whether upstream stores a quantity's text unchanged."""
    match = _TEXT.fullmatch(text)
    if match is None:
        return False
    _, whole, fraction, exponential, exponent, suffix = match.groups()
    whole, fraction = whole.lstrip("0") or "0", fraction or ""
    digits = whole + fraction
    if suffix in _BINARY:
        size = 10 * _BINARY[suffix]
        fits = len(whole) + size * 3 // 10 <= 14 and int(whole) << size < 2**63
        return not fraction and fits and int(whole) % 8 != 0
    scale = (whole_number(exponent) if exponential else _DECIMAL[suffix]) - len(fraction)
    plain = digits[0] != "0" and not digits.endswith("000")
    return len(digits) <= _DIGITS_MAX and scale >= -9 and scale % 3 == 0 and plain


@lru_cache(maxsize=65536)
def value(text: str | int | float) -> int:
    """Return a quantity's amount in units, rounded away from zero.

    Raises:
        MalformedQuantity: ``text`` is malformed.
    """
    return parse_quantity(text).value()


@lru_cache(maxsize=65536)
def milli_value(text: str | int | float) -> int:
    """Return a quantity's amount in thousandths of a unit, rounded away from zero.

    Raises:
        MalformedQuantity: ``text`` is malformed.
    """
    return parse_quantity(text).milli_value()


_DIGITS: Final = 100


def whole_number(text: str) -> int:
    """Return the integer in a text of digits with an optional sign.

    A number of more than 100 digits becomes the power of ten with the same length, which is beyond
    every limit.

    Example:
        >>> whole_number("-012"), whole_number("9" * 5000) == 10**100
        (-12, True)

    Python refuses to read more than 4,300 digits, for that takes long. Nothing here needs so many.
    """
    digits = text.lstrip("+-").lstrip("0")
    magnitude = int(digits or "0") if len(digits) <= _DIGITS else 10**_DIGITS
    return -magnitude if text.startswith("-") else magnitude


def leading_digits(text: str) -> tuple[int, int]:
    """Return the first 100 digits of a number, rounded up, and the count of the others.

    Example:
        >>> leading_digits("00125"), leading_digits("1" + "0" * 5000)[1]
        ((125, 0), 4901)
    """
    digits = text.lstrip("0")
    rest = digits[_DIGITS:]
    return int(digits[:_DIGITS] or "0") + bool(rest.strip("0")), len(rest)
