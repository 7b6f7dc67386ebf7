"""Passwords that say where a test has planted them, and the search for them in any spelling."""

import re
from base64 import b64decode
from contextlib import suppress
from html import unescape
from urllib.parse import unquote

#: The first characters are enough, so that a password is also found where a text is cut off.
_PLANTED = re.compile(r"Zq7[A-Za-z]*")


def planted(place: str) -> str:
    """Return the password of a place; URLs need an escape for its ``+``."""
    return f"Zq7{place}9+x4"


def found_in(text: str) -> list[str]:
    """Return the passwords that begin in a text: plain, escaped, URL-encoded or in base64."""
    readings = [unquote(unescape(text)).replace("\\", "")]
    for run in re.findall(r"[A-Za-z\d+/]{12,}", text):
        for start in range(4):
            with suppress(ValueError):
                decoded = b64decode(run[start:][: (len(run) - start) // 4 * 4]).decode("latin-1")
                readings += re.findall(r"Zq7[A-Za-z]{3,}", decoded)
    return sorted({found for reading in readings for found in _PLANTED.findall(reading)})
