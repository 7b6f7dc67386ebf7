"""Text that is safe in a terminal: it has no secret, and cannot control the screen or a shell."""

import re
import shlex
import sys
from pathlib import Path
from typing import Final

from kactors.console.redaction.known import redact

#: Control characters other than newline and tab, marks that reverse the direction of text, and
#: the surrogates that undecodable bytes become.
_CONTROL: Final = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069\ud800-\udfff]")
_COLOUR: Final = re.compile("\x1b\\[[0-9;]*m")


def printable(text: str) -> str:
    """Return a text for a terminal or a report: without secrets, and without control characters."""
    return without_controls(redact(_COLOUR.sub("", text)))


def without_controls(text: str) -> str:
    r"""Return the output of a program in a form that a terminal only displays.

    Colour codes are dropped, because many programs write them into their logs. Any other control
    character is shown as an escape.

    Example:
        >>> print(without_controls("\x1b[31mred\x1b[0m \x1b[2Jcleared\r\n"), end="")
        red \x1b[2Jcleared
    """
    plain = _COLOUR.sub("", text).replace("\r\n", "\n")
    return _CONTROL.sub(lambda match: ascii(match[0])[1:-1], plain)


def shell_command(*words: object) -> str:
    """Return a command that can be pasted into a shell; a `Path` is never taken for an option.

    Example:
        >>> print(shell_command("kactors", "run", Path("-$HOME.yaml"), "--seed", 7))
        kactors run './-$HOME.yaml' --seed 7
    """
    return shlex.join(
        f"./{word}" if isinstance(word, Path) and str(word).startswith("-") else str(word)
        for word in words
    )


def say(line: str) -> None:
    """Print a line to standard error."""
    erase = "\r\x1b[K" if sys.stderr.isatty() else ""  # a line of progress may stand there
    sys.stderr.write(f"{erase}{printable(line)}\n")
