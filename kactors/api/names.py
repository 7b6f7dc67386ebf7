"""Names: their validation and their generation.

Each ``is_*`` function returns upstream's error messages; an empty tuple means that the name is
valid.

Source: kubernetes apimachinery pkg/util/validation/validation.go, apiserver pkg/storage/names.
"""

import re
from collections.abc import Callable
from functools import lru_cache
lazy import ipaddress

Faults = tuple[str, ...]

_LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_SUBDOMAIN = rf"{_LABEL}(\.{_LABEL})*"
_DNS1035 = "[a-z]([-a-z0-9]*[a-z0-9])?"
_QUALIFIED = "([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]"
_LABEL_VALUE = f"({_QUALIFIED})?"
_CONFIG_KEY = "[-._a-zA-Z0-9]+"
_PERCENT = "[0-9]+%"
_SEARCH_LABEL = "_?[a-z0-9]([-_a-z0-9]*[a-z0-9])?"
_SEARCH_DOMAIN = rf"{_SEARCH_LABEL}(\.{_SEARCH_LABEL})*"
_HTTP_HEADER = "[-A-Za-z0-9]+"
_C_IDENTIFIER = "[A-Za-z_][A-Za-z0-9_]*"

_is_label = re.compile(_LABEL).fullmatch
_is_subdomain = re.compile(_SUBDOMAIN).fullmatch
_is_dns1035 = re.compile(_DNS1035).fullmatch
_is_name_part = re.compile(_QUALIFIED).fullmatch
_is_value = re.compile(_LABEL_VALUE).fullmatch
_is_search_domain = re.compile(_SEARCH_DOMAIN).fullmatch
_is_http_header = re.compile(_HTTP_HEADER).fullmatch
_is_c_identifier = re.compile(_C_IDENTIFIER).fullmatch

_LABEL_MESSAGE = (
    "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', "
    "and must start and end with an alphanumeric character"
)
_SUBDOMAIN_MESSAGE = (
    "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or "
    "'.', and must start and end with an alphanumeric character"
)
_DNS1035_MESSAGE = (
    "a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an "
    "alphabetic character, and end with an alphanumeric character"
)
_NAME_PART_MESSAGE = (
    "name part must consist of alphanumeric characters, '-', '_' or '.', and must start and end "
    "with an alphanumeric character"
)
_LABEL_VALUE_MESSAGE = (
    "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or "
    "'.', and must start and end with an alphanumeric character"
)
_PORT_CHARACTERS = (
    "must contain only alpha-numeric characters (a-z, 0-9), "  # codespell:ignore
    "and hyphens (-)"
)


def _length_faults(value: str, limit: int, unit: str = "characters") -> Faults:
    # Length is counted in bytes, as Go does.
    return (f"must be no more than {limit} {unit}",) if len(value.encode()) > limit else ()


def mentioned_pattern(message: str, pattern: str, *examples: str) -> str:
    """Return an error message with the pattern that was not matched, and examples."""
    if not examples:
        return f"{message} (regex used for validation is '{pattern}')"
    shown = " or ".join(f"'{example}', " for example in examples)
    return f"{message} (e.g. {shown}regex used for validation is '{pattern}')"


@lru_cache(maxsize=16384)
def is_dns1123_label(value: str) -> Faults:
    """Return the faults of ``value`` as an RFC 1123 label: at most 63 characters, no dots."""
    faults = _length_faults(value, 63)
    if not _is_label(value):
        if _is_subdomain(value):
            return (*faults, "must not contain dots")
        return (*faults, mentioned_pattern(_LABEL_MESSAGE, _LABEL, "my-name", "123-abc"))
    return faults


@lru_cache(maxsize=16384)
def is_dns1123_subdomain(value: str) -> Faults:
    """Return the faults of ``value`` as an RFC 1123 subdomain: at most 253 characters."""
    faults = _length_faults(value, 253)
    if not _is_subdomain(value):
        return (*faults, mentioned_pattern(_SUBDOMAIN_MESSAGE, _SUBDOMAIN, "example.com"))
    return faults


def is_dns_search_domain(value: str) -> Faults:
    """Return the faults of ``value`` as a DNS search domain, which may contain underscores."""
    faults = _length_faults(value, 253)
    if not _is_search_domain(value):
        message = _SUBDOMAIN_MESSAGE.replace("characters, '-'", "characters, '_', '-'")
        return (*faults, mentioned_pattern(message, _SEARCH_DOMAIN, "example.com"))
    return faults


def is_http_header_name(value: str) -> Faults:
    """Return the faults of ``value`` as the name of an HTTP header."""
    if _is_http_header(value):
        return ()
    message = "a valid HTTP header must consist of alphanumeric characters or '-'"
    return (mentioned_pattern(message, _HTTP_HEADER, "X-Header-Name"),)


def is_c_identifier(value: str) -> Faults:
    """Return the faults of ``value`` as a C identifier."""
    if _is_c_identifier(value):
        return ()
    message = (
        "a valid C identifier must start with alphabetic character or '_', followed by a string of "
        "alphanumeric characters or '_'"
    )
    return (mentioned_pattern(message, _C_IDENTIFIER, "my_name", "MY_NAME", "MyName"),)


def is_in_range(value: int, low: int, high: int) -> Faults:
    """Return the fault of a number that is below ``low`` or above ``high``."""
    return () if low <= value <= high else (f"must be between {low} and {high}, inclusive",)


def is_dns1123_wildcard(value: str) -> Faults:
    """Return the faults of ``value`` as an RFC 1123 subdomain after ``*.``."""
    faults = _length_faults(value, 253)
    pattern = rf"\*\.{_SUBDOMAIN}"
    if not re.fullmatch(pattern, value):
        message = (
            "a wildcard DNS-1123 subdomain must start with '*.', followed by a valid DNS "
            "subdomain, which must consist of lower case alphanumeric characters, '-' or '.' and "
            "end with an alphanumeric character"
        )
        return (*faults, mentioned_pattern(message, pattern, "*.example.com"))
    return faults


def is_dns1035_label(value: str) -> Faults:
    """Return the faults of ``value`` as an RFC 1035 label, as names of Services must be."""
    faults = _length_faults(value, 63)
    if not _is_dns1035(value):
        return (*faults, mentioned_pattern(_DNS1035_MESSAGE, _DNS1035, "my-name", "abc-123"))
    return faults


@lru_cache(maxsize=16384)
def is_qualified_name(value: str) -> Faults:
    """Return the faults of ``value`` as a key of a label: ``[prefix/]name``."""
    prefix, slash, name = value.rpartition("/")
    faults: list[str] = []
    if slash:
        if "/" in prefix:
            example = mentioned_pattern(
                "a valid label key must consist of alphanumeric characters, '-', '_' or '.', and "
                "must start and end with an alphanumeric character",
                _QUALIFIED,
                "MyName",
                "my.name",
                "123-abc",
            )
            extra = "with an optional DNS subdomain prefix and '/' (e.g. 'example.com/MyName')"
            return (f"{example} {extra}",)
        if not prefix:
            faults.append("prefix part must be non-empty")
        else:
            bad = is_dns1123_subdomain(prefix)
            faults += [f"prefix part {fault}".replace("3 characters", "3 bytes") for fault in bad]
    if not name:
        faults.append("name part must be non-empty")
    elif len(name) > 63:
        faults.append("name part must be no more than 63 bytes")
    if not _is_name_part(name):
        faults.append(
            mentioned_pattern(_NAME_PART_MESSAGE, _QUALIFIED, "MyName", "my.name", "123-abc")
        )
    return tuple(faults)


@lru_cache(maxsize=16384)
def is_label_value(value: str) -> Faults:
    """Return the faults of ``value`` as the value of a label; empty is good."""
    faults = _length_faults(value, 63, "bytes")
    if not _is_value(value):
        message = mentioned_pattern(
            _LABEL_VALUE_MESSAGE, _LABEL_VALUE, "MyValue", "my_value", "12345"
        )
        return (*faults, message)
    return faults


def is_path_segment_name(value: str) -> Faults:
    """Return the faults of ``value`` as a segment of a URL path, such as the name of a role.

    Source: kubernetes apimachinery pkg/api/validation/path/name.go.
    """
    if value in {".", ".."}:
        return (f"may not be '{value}'",)
    if "/" in value or "%" in value:
        return tuple(f"may not contain '{character}'" for character in "/%" if character in value)
    return ()


def is_config_map_key(value: str) -> Faults:
    """Return the faults of ``value`` as a key in a ConfigMap or Secret."""
    faults = _length_faults(value, 253)
    if not re.fullmatch(_CONFIG_KEY, value):
        message = "a valid config key must consist of alphanumeric characters, '-', '_' or '.'"
        return (
            *faults,
            mentioned_pattern(message, _CONFIG_KEY, "key.name", "KEY_NAME", "key-name"),
        )
    return faults + _dot_name_faults(value)


def _dot_name_faults(value: str) -> Faults:
    if value in {".", ".."}:
        return (f"must not be '{value}'",)
    return ("must not start with '..'",) if value.startswith("..") else ()


def is_env_var_name(value: str) -> Faults:
    """Return the faults of ``value`` as the name of an environment variable (relaxed form)."""
    if not value:
        return ("environment variable name must be non-empty",)
    if not all(" " <= character <= "~" and character != "=" for character in value):
        message = (
            "a valid environment variable name must consist only of printable ASCII characters"
        )
        return (f"{message} other than '='",)
    return ()


def is_port_number(value: int) -> Faults:
    """Return the faults of ``value`` as a port: 1 to 65535."""
    return () if 1 <= value <= 65535 else ("must be between 1 and 65535, inclusive",)


def is_port_name(value: str) -> Faults:
    """Return the faults of ``value`` as the name of a port (IANA_SVC_NAME)."""
    rules = (
        (len(value) > 15, "must be no more than 15 characters"),
        (not re.fullmatch("[-a-z0-9]+", value), _PORT_CHARACTERS),
        (not re.search("[a-z]", value), "must contain at least one letter (a-z)"),
        ("--" in value, "must not contain consecutive hyphens"),
        (value[:1] == "-" or value[-1:] == "-", "must not begin or end with a hyphen"),
    )
    return tuple(message for broken, message in rules if broken)


def is_percent(value: str) -> Faults:
    """Return the faults of ``value`` as a percentage such as ``25%``."""
    if re.fullmatch(_PERCENT, value):
        return ()
    message = "a valid percent string must be a numeric string followed by an ending '%'"
    return (mentioned_pattern(message, _PERCENT, "1%", "93%"),)


@lru_cache(maxsize=16384)
def is_ip(value: str) -> Faults:
    """Return the faults of ``value`` as an IPv4 or IPv6 address."""
    try:
        ipaddress.ip_address(value)
    except ValueError:
        return (NOT_AN_ADDRESS,)
    return ()


NOT_AN_ADDRESS = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"

_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"  # no vowels, no digits that look like them: no words
_SUFFIX_LENGTH = 5
_MAX_BASE_LENGTH = 63 - _SUFFIX_LENGTH


def generate_name(base: str, draw: Callable[[int], int]) -> str:
    """Return ``base``, cut to 58 characters, with five random characters appended.

    Args:
        base: ``metadata.generateName``.
        draw: returns a random integer from 0 to below its argument.
    """
    suffix = "".join(_ALPHABET[draw(len(_ALPHABET))] for _ in range(_SUFFIX_LENGTH))
    return base[:_MAX_BASE_LENGTH] + suffix


def is_generated(name: str, base: str) -> bool:
    """Return whether a name is ``base``, or may have been generated from it."""
    return name == base or name[:-_SUFFIX_LENGTH] == base[:_MAX_BASE_LENGTH]


def prefix_of(validate: Callable[[str], Faults]) -> Callable[[str], Faults]:
    """Return the check for a ``generateName``, which may also end in a dash."""

    def validate_prefix(value: str) -> Faults:
        return validate(f"{value[:-2]}a" if len(value) > 1 and value[-1] == "-" else value)

    return validate_prefix
