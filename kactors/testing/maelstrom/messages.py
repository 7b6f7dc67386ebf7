"""Messages as lines of JSON, and the schemas of responses."""

import json
from collections.abc import Mapping
from typing import Any, Final, TypeAlias

import orjson

from kactors.errors import KactorsError
from kactors.evidence.notice import Notice
from kactors.wire import message


class CannotStart(KactorsError):
    """The program cannot be started."""


class NodeFailed(KactorsError):
    """A node has violated the protocol.

    Args:
        mistake: a few words that tell it from other mistakes, for the id of the finding.
    """

    def __init__(self, text: str, mistake: str = "") -> None:
        super().__init__(text)
        self.finding = Notice("protocol-violated", text, mistake=mistake)


class RequestFailed(Exception):
    """A node has answered with an error, or not at all.

    Attributes:
        code: as the protocol numbers errors; 0 for a timeout.
        definite: whether the request was not carried out, and never will be.
    """

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self.code = code
        self.definite = code in {1, 10, 11, 12, 14, 20, 21, 22, 30}


#: The form of a value: a type (`object` for any value), a list with the form of its items, a tuple
#: with the form of each item, ``{str: form}``, a set of forms of which one fits, or a text itself.
Shape: TypeAlias = (
    "type | str | list[Shape] | tuple[Shape, ...] | dict[type[str], Shape] | set[Shape]"
)
_NAMES: Final = {int: "an integer", str: "a string", dict: "an object", list: "a list"}


@message("maelstrom.line")
class Line:
    """One message, as the protocol writes it."""

    text: str


def json_text(value: Any) -> str:
    """Return a value as JSON; unlike orjson, with integers of any size."""
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


def line_of(source: str, target: str, body: dict[str, Any]) -> str:
    """Return a message as a line of JSON."""
    return json_text({"src": source, "dest": target, "body": body})


def parse(name: str, text: str) -> dict[str, Any]:
    """Parse a message that a node has printed.

    Raises:
        NodeFailed: the line is not a message.
    """
    try:
        decoded = orjson.loads(text)
    except orjson.JSONDecodeError as problem:
        raise NodeFailed(
            f"{name} has printed a line that is not JSON ({problem}): {text[:200]!r}; write "
            "messages to standard output, and everything else to standard error",
            "not JSON",
        ) from problem
    wrong = (
        "an object" if not isinstance(decoded, dict)
        else "a string 'src'" if not isinstance(decoded.get("src"), str)
        else "a string 'dest'" if not isinstance(decoded.get("dest"), str)
        else "an object 'body'" if not isinstance(decoded.get("body"), dict)
        else ""
    )  # fmt: skip
    if wrong:
        raise NodeFailed(
            f"{name} has printed {text[:200]!r}, and a message needs {wrong}", "not a message"
        )
    message_: dict[str, Any] = decoded
    return message_


def check_answer(
    node: str, request: Mapping[str, Any], body: dict[str, Any], **fields: Shape
) -> None:
    """Check a response against its schema, as Maelstrom does.

    Args:
        fields: the fields in addition to ``type``, ``in_reply_to`` and the optional ``msg_id``.

    Raises:
        NodeFailed: the response has another form; the message names the field.
    """
    expected = {"type": f"{request['type']}_ok", "in_reply_to": int, **fields}
    if "msg_id" in body:
        expected["msg_id"] = int
    problems = {
        name: f"the field {name!r} {wrong}"
        for name, shape in expected.items()
        if (wrong := _difference(body[name], shape) if name in body else "is missing")
    }
    extra = (key for key in body if key not in expected)
    problems |= {key: f"there is no field {key!r} in this answer" for key in extra}
    if problems:
        first = next(iter(problems.values()))
        raise NodeFailed(
            f"{node} has answered {request['type']!r} with {json_text(body):.300}: {first}. "
            f"Maelstrom accepts only the fields {', '.join(expected)}",
            f"{expected['type']} {' '.join(sorted(problems))}",
        )


def _difference(value: Any, shape: Shape) -> str:
    """Return the difference between a value and its schema; empty if there is none."""
    if isinstance(shape, str):
        return "" if value == shape else f"is {value!r}, and must be {shape!r}"
    if value is None and (shape is list or isinstance(shape, list)):
        return ""  # Maelstrom takes null for an empty list
    if isinstance(shape, type):
        fits = isinstance(value, shape) and not (shape is int and isinstance(value, bool))
        return "" if fits else f"is {value!r}, and must be {_NAMES[shape]}"
    if isinstance(shape, set | frozenset):
        problems = [_difference(value, alternative) for alternative in shape]
        return "" if "" in problems else min(problems)
    if isinstance(shape, dict):
        if not isinstance(value, dict):
            return f"is {value!r}, and must be an object"
        (inner,) = shape.values()
        return next((wrong for item in value.values() if (wrong := _difference(item, inner))), "")
    if not isinstance(value, list):
        return f"is {value!r}, and must be a list"
    if isinstance(shape, tuple):
        if len(value) != len(shape):
            return f"has {value!r}, which needs {len(shape)} items"
        pairs = zip(value, shape, strict=True)
    else:
        pairs = zip(value, shape * len(value), strict=False)
    problems = [wrong for item, inner in pairs if (wrong := _difference(item, inner))]
    return f"has an item that {problems[0]}" if problems else ""
