"""Redacts the texts within JSON, XML and HTML, and leaves their structure as it is."""

import json
import re
from collections.abc import Callable, Mapping
from html import escape, unescape
from typing import Any, Final

from kactors.console.redaction.known import redact
from kactors.console.redaction.passwords import (
    REDACTED,
    WORD_BREAK,
    is_password,
    joined,
    passwords_in,
)

_MARKUP: Final = r"(?s)(<style\b.*?</style>|<script\b.*?</script>|<[^<>]*>)"
_STRING: Final = r'"(?:[^"\\\n]|\\.)*+"'
#: The attributes whose values are shown; the others are names, links and coordinates.
_SHOWN_ATTRIBUTE: Final = r'( (?:title|alt|name|message|value|aria-label|data-[\w-]+)=")([^"]*)'


def redact_data(value: Any, mask: Callable[[str], str] = redact) -> Any:
    """Return a copy of plain data in which all texts are redacted.

    Example:
        >>> redact_data({"command": ["redis-cli", "-a", "a b"], "password": "x", "port": 80})
        {'command': ['redis-cli', '-a', '<redacted>'], 'password': '<redacted>', 'port': 80}
    """
    if isinstance(value, str):
        return mask(value)
    if isinstance(value, Mapping):
        return dict(_redact_field(key, member, mask) for key, member in value.items())
    if not isinstance(value, list | tuple):
        return value
    if _is_named_password(value):
        return value[0], REDACTED
    if _is_command(value):
        items = mask(joined(value)).split(WORD_BREAK)
    else:
        items = [redact_data(item, mask) for item in value]
    return items if isinstance(value, list) else tuple(items)


def _redact_field(key: Any, value: Any, mask: Callable[[str], str]) -> tuple[Any, Any]:
    if not isinstance(key, str):
        return key, redact_data(value, mask)
    shown_key = key if key.isidentifier() and key.islower() else mask(key)  # the name of a field
    if isinstance(value, str) and is_password(value, key):
        return shown_key, REDACTED
    return shown_key, redact_data(value, mask)


def _is_named_password(items: list[Any] | tuple[Any, ...]) -> bool:
    """Return whether a pair has a password, as the arguments in pytest's tracebacks may."""
    match items:
        case tuple((str(name), str(value))):
            return is_password(value.strip("'"), name)
    return False


def _is_command(items: list[Any] | tuple[Any, ...]) -> bool:
    """Return whether a list may have a password that only the word before it gives away."""
    if not all(isinstance(item, str) and WORD_BREAK not in item for item in items):
        return False
    if any(item.startswith("-") or item.upper() == "AUTH" for item in items):
        return True
    has_password = any(passwords_in(joined(items)))
    return has_password and not any(any(passwords_in(item)) for item in items)


def redact_document(text: str) -> str:
    """Return the redacted contents of a file: JSON, JSON lines, XML, HTML or plain text."""
    if text.startswith(("<?xml", "<!doctype", "<svg")):
        return redact_markup(text)
    if not text.startswith(("{", "[")):
        return redact(text)
    try:
        return _redact_json(text)
    except ValueError:
        return "\n".join(map(_redact_line, text.split("\n")))


def _redact_line(line: str) -> str:
    try:
        return _redact_json(line)
    except ValueError:
        return redact(line)


def _redact_json(text: str) -> str:
    value = json.loads(text)
    shown = redact_data(value)
    if shown == value:
        return text
    body = text.rstrip()
    return json.dumps(shown, indent=2 if "\n" in body else None) + text[len(body) :]


def redact_markup(markup: str) -> str:
    """Return XML or HTML in which the texts, the tooltips and the data of scripts are redacted."""
    parts = re.split(_MARKUP, markup)
    parts[::2] = map(_redact_escaped, parts[::2])
    parts[1::2] = map(_redact_tag, parts[1::2])
    return "".join(parts)


def _redact_escaped(escaped: str) -> str:
    text = unescape(escaped)
    shown = redact(text) if text else text
    return escaped if shown == text else escape(shown)


def _redact_tag(tag: str) -> str:
    if tag.startswith("<script"):
        return re.sub(_STRING, lambda string: _redact_string(string[0]), tag)
    return re.sub(_SHOWN_ATTRIBUTE, lambda found: found[1] + _redact_escaped(found[2]), tag)


def _redact_string(literal: str) -> str:
    try:
        text = json.loads(literal)
    except ValueError:  # a part of the script's own code
        return literal
    shown = redact(text)
    return literal if shown == text else json.dumps(shown).replace("<", r"\u003c")
