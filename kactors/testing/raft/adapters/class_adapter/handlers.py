"""Messages for classes that have a method for each kind, such as ``on_request_vote``."""

from collections.abc import Callable, Mapping
from typing import Any, Final

from kactors.testing.raft.adapters.class_adapter.arguments import Receiver, required
from kactors.testing.raft.adapters.class_adapter.names import (
    HANDLERS,
    UnknownShape,
    field,
    is_plain_sequence,
    members_of,
    snake_case,
)

_KIND: Final = ("type", "kind", "msg_type", "message_type", "rpc", "method", "name")
_ANSWERS: Final = frozenset({"reply", "response", "result", "answer", "resp", "ack"})
#: Words that are ignored in the name of a message type.
_EMPTY: Final = frozenset({"args", "arguments", "message", "msg", "rpc", "rpcs"})


class Handlers:
    """Calls the method for each kind of message."""

    def __init__(self, raft: Any) -> None:
        # Of two methods for one kind the public one counts: the other is probably its helper.
        members = sorted(members_of(type(raft)).items(), key=lambda pair: pair[1][0] != "_")
        self._methods: dict[str, Callable[..., Any]] = {
            match[1]: getattr(raft, name)
            for key, name in members
            if (match := HANDLERS.fullmatch(key)) and callable(getattr(raft, name))
        }
        self._chosen: dict[str, Receiver] = {}

    def __call__(self, **arguments: Any) -> Any:
        """Handle a message; raise `UnknownShape` if there is no method for it."""
        kind = _kind_of(arguments["message"])
        if kind not in self._chosen:
            self._chosen[kind] = Receiver(self._find_handler(kind))
        return self._chosen[kind](**arguments)

    def __str__(self) -> str:
        methods = (method for method in self._methods.values() if len(required(method)) in {1, 2})
        return " or ".join(sorted(str(Receiver(method)) for method in methods))

    def _find_handler(self, kind: str) -> Callable[..., Any]:
        words, is_answer = _words_and_is_answer(kind)
        likeness: dict[str, float] = {}
        for name in self._methods:
            others, answers = _words_and_is_answer(name)
            if answers == is_answer:
                likeness[name] = 1 if words == others else len(words & others) / len(words | others)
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
    elif is_plain_sequence(message):
        kind = next((part for part in message if isinstance(part, str)), kind)
    return snake_case(str(getattr(kind, "name", kind)))


def _words_and_is_answer(kind: str) -> tuple[frozenset[str], bool]:
    words = frozenset(kind.split("_")) - _EMPTY
    return words - _ANSWERS, bool(words & _ANSWERS)
