"""The answers that clients get to their commands, and how the harness reads them from results."""

from collections.abc import Mapping
from enum import Enum
from typing import Any, Final

from kactors.errors import KactorsError

_FLAGS: Final = ("success", "ok", "committed", "status", "result")
_CONFIRMING: Final = ("ok", "success", "committed", "applied", "done")


class CommandRefused(KactorsError):
    """The answer that a command was not accepted, and so must never be committed."""


class Answer(Enum):
    """The outcome of a command, as its client knows it."""

    CONFIRMED = "confirmed"
    REFUSED = "refused"
    #: A timeout or an error: the command may or may not be committed.
    UNKNOWN = "unknown"


def answer_in(result: Any, *, at_once: bool = False) -> Answer | None:
    """Return the answer that a result or an exception stands for; None if that is unclear.

    False is a refusal only if it comes at once. Later it often means that a leader has lost its
    office, and the next one may still commit the command.

    Example:
        >>> answer_in({"success": True}).name, answer_in(False).name, answer_in(17)
        ('CONFIRMED', 'UNKNOWN', None)
    """
    if result is CommandRefused or isinstance(result, CommandRefused):
        return Answer.REFUSED
    if result is None or isinstance(result, BaseException):
        return Answer.UNKNOWN
    if isinstance(result, Mapping):
        flags = {name: result[name] for name in _FLAGS if name in result}
    else:
        flags = {name: getattr(result, name) for name in _FLAGS if hasattr(result, name)}
    name, flag = next(iter(flags.items()), ("", result))
    if flag is False and at_once and name != "committed":
        return Answer.REFUSED
    # A command that is not committed yet may well be accepted.
    if flag is False or flags.get("committed") is False:
        return Answer.UNKNOWN
    if flag is True or (isinstance(flag, str) and flag.lower() in _CONFIRMING):
        return Answer.CONFIRMED
    return None
