"""Helpers for signatures, the texts by which shrinking and replay files recognize a failure.

A signature must tell different bugs apart, and yet be equal for all runs with one bug. It goes from
the general to the particular, with colons between the parts.
"""

import re
import traceback
from collections.abc import Callable
from typing import Final

#: The line with which Go, Rust, Java or Python say why a program ends.
LAST_WORDS: Final = re.compile(
    r"^ *(?:panic: |fatal error: |thread .* panicked at .*\n|Exception in |[\w.]+Error(?:: |$)).*",
    re.MULTILINE,
)


def place_of(error: BaseException, is_wanted: Callable[[str], bool]) -> str:
    """Return the innermost place of an exception in the wanted files; empty if it has none.

    Lines are counted within their function, because a replay file has them in other places.
    """
    places = [
        f"line {line - frame.f_code.co_firstlineno + 1} of {frame.f_code.co_qualname}"
        for frame, line in traceback.walk_tb(error.__traceback__)
        if is_wanted(frame.f_code.co_filename)
    ]
    return places[-1] if places else ""


def refined(signature: str, detail: str) -> str:
    """Return a signature with a further part, unless that is empty."""
    return f"{signature}: {detail}" if detail else signature


def is_covered_by(signature: str, general: str) -> bool:
    """Return whether a signature is another one, or is that one with further parts."""
    return signature == general or signature.startswith(f"{general}: ")
