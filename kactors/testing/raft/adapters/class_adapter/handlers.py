"""Messages for classes that have a method for each kind, such as ``on_request_vote``."""

from collections.abc import Callable, Mapping
from typing import Any, Final

from kactors.testing.raft.adapters.class_adapter.arguments import takes_sender_first
from kactors.testing.raft.adapters.class_adapter.names import (
    HANDLERS,
    UnknownShape,
    field,
    is_sequence,
    members_of,
    snake_case,
)

_KIND: Final = ("type", "kind", "msg_type", "message_type", "rpc", "method", "name")
_ANSWERS: Final = frozenset({"reply", "response", "result", "answer", "resp", "ack"})
#: Words that are ignored in the name of a message type.
_EMPTY: Final = frozenset({"args", "arguments", "message", "msg", "rpc", "rpcs"})


class Handlers:
    """Calls the method for each kind of message.

    Raises:
        UnknownShape: no handler was found; the message names the methods of the class.
    """

    def __init__(self, raft: Any) -> None:
        self._methods: dict[str, Callable[..., Any]] = {
            match[1]: getattr(raft, name)
            for key, name in members_of(type(raft)).items()
            if (match := HANDLERS.fullmatch(key)) and callable(getattr(raft, name))
        }
        self._chosen: dict[str, tuple[Callable[..., Any], bool | None]] = {}

    def __call__(self, sender: int, message: Any) -> Any:
        """Handle a message."""
        kind = _kind_of(message)
        if kind not in self._chosen:
            method = self._find_handler(kind)
            self._chosen[kind] = method, takes_sender_first(method)
        method, sender_first = self._chosen[kind]
        if sender_first is None:
            return method(message)
        return method(sender, message) if sender_first else method(message, sender)

    def _find_handler(self, kind: str) -> Callable[..., Any]:
        words, is_answer = _words_and_is_answer(kind)
        likeness = {}
        for name in self._methods:
            others, answers = _words_and_is_answer(name)
            if answers == is_answer:
                likeness[name] = len(words & others) / len(words | others)
        best = max(likeness, key=lambda name: likeness[name], default="")
        if not best or likeness[best] < 0.5:
            raise UnknownShape(
                f"there is no method for messages of the kind {kind!r}: name it on_{kind}; found "
                + ", ".join(f"one for {name}" for name in self._methods)
            )
        return self._methods[best]


def _kind_of(message: Any) -> str:
    """Return the kind of a message: its class, a field, or the first item of a tuple."""
    kind: Any = type(message).__name__
    if isinstance(message, Mapping):
        kind = field(message, _KIND, kind)
    elif is_sequence(message) and message and not hasattr(message, "_fields"):
        kind = next((part for part in message if isinstance(part, str)), kind)
    return snake_case(str(getattr(kind, "name", kind)))


def _words_and_is_answer(kind: str) -> tuple[frozenset[str], bool]:
    words = frozenset(kind.split("_")) - _EMPTY
    return words - _ANSWERS, bool(words & _ANSWERS)
