"""Formats of text in schemas, as Kubernetes checks them.

Unknown formats are not checked.

Source: k8s.io/kube-openapi ``pkg/validation/strfmt`` and ``pkg/internal/third_party/govalidator``;
``pkg/apiserver/validation/formats.go`` of k8s.io/apiextensions-apiserver.
"""

import ipaddress
import re
from collections.abc import Callable, Iterator, Mapping
from functools import lru_cache
from typing import Any, Final

import re2

from kactors.api.errors import MalformedDuration, MalformedTime
from kactors.api.go_urls import MalformedUrl, parse_request_uri
from kactors.api.times import parse_duration, parse_time
from kactors.errors import KactorsError

# Regular expressions of users: Go's syntax and meaning, in linear time.
#
# Whatever comes from a manifest, a schema or an expression is matched here, never by `re`, which
# reads another dialect and may take exponential time.
#
# Source: Go's ``regexp`` and ``regexp/syntax``; https://github.com/google/re2/wiki/Syntax.


_REMEMBERED_CHARACTERS: Final = 256


#: RE2's messages for malformed patterns, with Go's equivalents.
_MESSAGES: Final[Mapping[str, str]] = {
    "missing ]": "missing closing ]",
    "missing )": "missing closing )",
    "bad repetition operator": "invalid nested repetition operator",
    "invalid perl operator": "invalid or unsupported Perl syntax",
    "invalid repetition size": "invalid repeat count",
    "no argument for repetition operator": "missing argument to repetition operator",
    "invalid named capture group": "invalid named capture",
    "trailing \\": "trailing backslash at end of expression",
    "pattern too large - compile failed": "expression too large",
}


class MalformedPattern(KactorsError, ValueError):
    """A regular expression is invalid in Go; the message is Go's."""


@lru_cache(maxsize=4096)
def compile_pattern(pattern: str) -> Any:
    """Return a compiled pattern, with the methods of `re.Pattern`.

    Raises:
        MalformedPattern: the syntax is wrong.
    """
    options = re2.Options()
    options.log_errors = False
    try:
        compiled = re2.compile(pattern, options)
    except re2.error as problem:
        message = problem.args[0]
        raise MalformedPattern(
            _go_regexp_message(message.decode() if isinstance(message, bytes) else str(message))
        ) from None
    except UnicodeEncodeError:
        raise MalformedPattern("error parsing regexp: invalid UTF-8") from None
    if fault := _fault_of_go(pattern):
        raise MalformedPattern(fault)
    return compiled


def _go_regexp_message(message: str) -> str:
    problem, colon, fragment = message.partition(": ")
    text = f"error parsing regexp: {_MESSAGES.get(problem, problem)}"
    return f"{text}: `{fragment}`" if colon or problem.startswith("trailing") else text


def _fault_of_go(pattern: str) -> str:
    """Return why Go rejects a pattern that RE2 accepts; empty if it accepts it."""
    at = 0
    while (at := pattern.find("\\C", at)) >= 0:
        before = len(pattern[:at]) - len(pattern[:at].rstrip("\\"))
        if before % 2 == 0:
            return "error parsing regexp: invalid escape sequence: `\\C`"
        at += 2
    return ""


def matches(pattern: str, text: str) -> bool:
    """Return whether a pattern matches anywhere in a text.

    Raises:
        MalformedPattern: the syntax is wrong.
    """
    if len(text) <= _REMEMBERED_CHARACTERS:
        return _matches(pattern, text)
    return compile_pattern(pattern).search(_whole(text)) is not None


@lru_cache(maxsize=16384)
def _matches(pattern: str, text: str) -> bool:
    return compile_pattern(pattern).search(_whole(text)) is not None


def _whole(text: str) -> str:
    """Return a text without lone surrogates, which cannot be encoded as UTF-8."""
    return text.encode("utf-8", "replace").decode() if not text.isascii() else text


def find_all(pattern: str, text: str) -> Iterator[str]:
    """Yield the parts of a text that a pattern matches, as Go's ``FindAllString`` does.

    Raises:
        MalformedPattern: the syntax is wrong.
    """
    last = -1
    for match in compile_pattern(pattern).finditer(_whole(text)):
        if match.end() == match.start() == last:
            continue  # nothing, directly behind what was found before
        last = match.end()
        yield match.group()


_HOSTNAME: Final = (
    r"^([a-zA-Z0-9\p{S}\p{L}]((-?[a-zA-Z0-9\p{S}\p{L}]{0,62})?)|([a-zA-Z0-9\p{S}\p{L}]"
    r"(([a-zA-Z0-9-\p{S}\p{L}]{0,61}[a-zA-Z0-9\p{S}\p{L}])?)(\.)){1,}([a-zA-Z\p{L}]){2,63})$"
)
_UUID: Final = r"(?i)^[0-9a-f]{{8}}-?[0-9a-f]{{4}}-?{}-?{}-?[0-9a-f]{{12}}$"
_ANY: Final = "[0-9a-f]{4}"
_VARIANT: Final = "[89ab][0-9a-f]{3}"
_CARD: Final = (
    r"^(?:4[0-9]{12}(?:[0-9]{3})?|5[1-5][0-9]{14}|6(?:011|5[0-9][0-9])[0-9]{12}|3[47][0-9]{13}"
    r"|3(?:0[0-5]|[68][0-9])[0-9]{11}|(?:2131|1800|35\d{3})\d{11})$"
)
_COLOUR: Final = r"(0|[1-9]\d?|1\d\d?|2[0-4]\d|25[0-5])"
_SHORT: Final = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_ATOM: Final = r"[A-Za-z0-9!#$%&'*+/=?^_`{|}~\x80-\U0010ffff-]++"
_QUOTED: Final = r'"(?:[^"\\\r\n]|\\.)*"'
_ADDRESS: Final = (
    rf"(?:{_ATOM}(?:\.{_ATOM})*|{_QUOTED})@\s*(?:{_ATOM}(?:\.{_ATOM})*|\[[^\[\]\\\s]*\])"
)


#: Compiled when it is first used, as its ranges take long.
_EMAIL: Final = (
    rf"\s*(?:{_ADDRESS}|(?:(?:{_ATOM}|{_QUOTED}|\.)\s*)*<{_ADDRESS}>)\s*(?:\([^()]*\)\s*)*"
)
_CLOCK: Final = re.compile(
    r"([0-9]{2}):([0-9]{2}):([0-9]{2})(.[0-9]+)?(z|([+-][0-9]{2}:[0-9]{2}))", re.ASCII
)
_DURATION: Final = re.compile(r"(?<![0-9])([0-9]++)\s*+([A-Za-z\u00b5]+)")
_DAY: Final = 86_400 * 10**9
_UNITS: Final = (
    (("ns", "nano"), 1),
    (("us", "\u00b5s", "micro"), 10**3),
    (("ms", "milli"), 10**6),
    (("s", "sec"), 10**9),
    (("m", "min"), 60 * 10**9),
    (("h", "hr", "hour"), 3600 * 10**9),
    (("d", "day"), _DAY),
    (("w", "wk", "week"), 7 * _DAY),
)


def _pattern_predicate(pattern: str) -> Callable[[str], bool]:
    return lambda text: matches(pattern, text)


def _is_hostname(text: str) -> bool:
    return (
        len(text.encode()) <= 255
        and all(len(part.encode()) <= 63 for part in text.split("."))
        and matches(_HOSTNAME, text)
    )


def _sloppy(address: str) -> str:
    """Return an IPv4 address without leading zeros, which old versions of Go accepted."""
    return re.sub(r"(?<![0-9a-fA-F])0+(?=[0-9])", "", address) if "." in address else address


def _is_address(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return "%" not in text


def _is_cidr(text: str) -> bool:
    address, slash, bits = text.partition("/")
    most = 128 if ":" in address else 32
    return (
        bool(slash)
        and _is_address(_sloppy(address))
        and bool(re.fullmatch("[0-9]{1,20}", bits) and int(bits) <= most)
    )


def _is_mac(text: str) -> bool:
    for sign, digits in ((":", 2), ("-", 2), (".", 4)):
        parts = text.split(sign)
        if all(re.fullmatch(f"[0-9a-fA-F]{{{digits}}}", part) for part in parts):
            return len(parts) * digits in {12, 16, 40}
    return False


def _is_uri(text: str) -> bool:
    try:
        parse_request_uri(text)
    except MalformedUrl:
        return False
    return True


def _is_isbn10(text: str) -> bool:
    digits = re.sub(r"[\s-]+", "", text)
    if not re.fullmatch("[0-9]{9}[0-9X]", digits):
        return False
    numbers = [10 if digit == "X" else int(digit) for digit in digits]
    return sum(at * number for at, number in enumerate(numbers, 1)) % 11 == 0


def _is_isbn13(text: str) -> bool:
    digits = re.sub(r"[\s-]+", "", text)
    if not re.fullmatch("[0-9]{13}", digits):
        return False
    return sum(int(digit) * (1, 3)[at % 2] for at, digit in enumerate(digits)) % 10 == 0


def _is_credit_card(text: str) -> bool:
    digits = re.sub("[^0-9]+", "", text)
    if not matches(_CARD, digits):
        return False
    doubled = (int(digit) * (1, 2)[at % 2] for at, digit in enumerate(reversed(digits)))
    return sum(number // 10 + number % 10 for number in doubled) % 10 == 0


def _is_date(text: str) -> bool:
    try:
        parse_time(f"{text}T00:00:00Z")
    except MalformedTime:
        return False
    return True


def _is_date_time(text: str) -> bool:
    date, *clock = text.lower().split("t")
    match = _CLOCK.fullmatch(clock[0]) if clock else None
    return (
        match is not None
        and _is_date(date)
        and match[1] <= "23"
        and match[2] <= "59"
        and match[3] <= "59"
    )


def parse_openapi_duration(text: str) -> int:
    """Return the nanoseconds of a duration in Go's format, or in a form like ``3 days``.

    Raises:
        MalformedDuration: ``text`` is neither.
    """
    try:
        return parse_duration(text)
    except MalformedDuration:
        if re.search("[1-9][0-9]{19}|0{99}", text):  # too long for an integer
            raise
        amounts = [
            int(number) * nanos
            for number, unit in _DURATION.findall(text)
            for names, nanos in _UNITS
            if unit.lower() in names or unit.lower().startswith(names[-1])
        ]
    if not amounts:
        raise MalformedDuration(f"unable to parse {text} as duration")
    return sum(amounts)


def _is_duration(text: str) -> bool:
    try:
        parse_openapi_duration(text)
    except MalformedDuration:
        return False
    return True


#: The checks of formats, by name without dashes.
FORMATS: Final[Mapping[str, Callable[[str], bool]]] = {
    "bsonobjectid": _pattern_predicate("^[0-9a-fA-F]{24}$"),
    "byte": _pattern_predicate(
        "^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=|[A-Za-z0-9+/]{4})$"
    ),
    "cidr": _is_cidr,
    "creditcard": _is_credit_card,
    "date": _is_date,
    "datetime": _is_date_time,
    "duration": _is_duration,
    "email": lambda text: re.fullmatch(_EMAIL, text) is not None,
    "hexcolor": _pattern_predicate("^#?([0-9a-fA-F]{3}|[0-9a-fA-F]{6})$"),
    "hostname": _is_hostname,
    "ipv4": lambda text: "." in text and _is_address(_sloppy(text)),
    "ipv6": lambda text: ":" in text and _is_address(text),
    "isbn": lambda text: _is_isbn10(text) or _is_isbn13(text),
    "isbn10": _is_isbn10,
    "isbn13": _is_isbn13,
    "k8slongname": lambda text: len(text) <= 253 and matches(f"^{_SHORT}(\\.{_SHORT})*$", text),
    "k8sshortname": lambda text: len(text) <= 63 and matches(f"^{_SHORT}$", text),
    "mac": _is_mac,
    "password": lambda text: True,  # noqa: ARG005 - common signature
    "rgbcolor": _pattern_predicate(rf"^rgb\(\s*{_COLOUR}\s*,\s*{_COLOUR}\s*,\s*{_COLOUR}\s*\)$"),
    "ssn": lambda text: len(text) == 11 and matches(r"^\d{3}[- ]?\d{2}[- ]?\d{4}$", text),
    "uri": _is_uri,
    "uuid": _pattern_predicate(_UUID.format(_ANY, _ANY)),
    "uuid3": _pattern_predicate(_UUID.format("3[0-9a-f]{3}", _ANY)),
    "uuid4": _pattern_predicate(_UUID.format("4[0-9a-f]{3}", _VARIANT)),
    "uuid5": _pattern_predicate(_UUID.format("5[0-9a-f]{3}", _VARIANT)),
}


def is_known(name: str, kind: str) -> bool:
    """Return whether a format is checked for values of a type."""
    if kind in {"", "string"}:
        return name.replace("-", "") in FORMATS
    return name in {"integer": ("int32", "int64"), "number": ("float", "double")}.get(kind, ())
