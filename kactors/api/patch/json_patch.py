"""JSON patches: lists of operations."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

import orjson

from kactors.api.errors import MalformedPatch, PatchFailed, RequestEntityTooLarge
from kactors.api.go_text import quoted
from kactors.api.objects import deep_copy, same

_MAX_OPERATIONS: Final = 10_000
_COPIED_MAX: Final = 3 * 1024 * 1024
"""The most bytes that all ``copy`` operations of a patch may add: each can double an object."""
_MISSING: Final = "missing value"


#: The names of JSON types in the messages of Go's decoder.
_KINDS: Final = {
    bool: "bool",
    int: "number",
    float: "number",
    str: "string",
    list: "array",
    dict: "object",
}
_NUMBER: Final = re.compile(r"[+-]?[0-9]+")


def apply_json_patch(obj: Any, patch: Any) -> Any:
    """Return ``obj`` with a JSON patch applied; neither is changed.

    Raises:
        MalformedPatch: the patch is not a list of operations.
        PatchFailed: a test failed, a path does not exist, or an operation is unknown.
        RequestEntityTooLarge: there are more than 10,000 operations.
    """
    patch = [] if patch is None else patch
    if not isinstance(patch, list):
        kind = _KINDS.get(type(patch), "object")
        raise MalformedPatch(
            f"error decoding patch: json: cannot unmarshal {kind} into Go value of type "
            "[]handlers.jsonPatchOp"
        )
    if len(patch) > _MAX_OPERATIONS:
        raise RequestEntityTooLarge(
            f"The allowed maximum operations in a JSON patch is {_MAX_OPERATIONS}, got {len(patch)}"
        )
    for operation in patch:
        _check_types(operation)
    document = _Document(deep_copy(obj))
    for operation in patch:
        document.apply(operation)
    return document.root


def _check_types(operation: Any) -> None:
    """Raise an error if an operation has invalid fields. Raises: MalformedPatch."""
    wrong = "error decoding patch: json: cannot unmarshal"
    if operation is None:
        return
    if not isinstance(operation, dict):
        raise MalformedPatch(
            f"{wrong} {_KINDS[type(operation)]} into Go value of type handlers.jsonPatchOp"
        )
    for name in ("op", "path", "from"):
        value = operation.get(name)
        if value is not None and not isinstance(value, str):
            raise MalformedPatch(
                f"{wrong} {_KINDS[type(value)]} into Go struct field jsonPatchOp.{name} of type "
                "string"
            )


class _Document:
    """The document to patch, and the number of bytes that ``copy`` operations have added."""

    def __init__(self, root: Any) -> None:
        self.root = root
        self._copied = 0

    def apply(self, operation: Any) -> None:
        """Carry out one operation. Raises: PatchFailed."""
        kind = operation.get("op") if isinstance(operation, dict) else None
        match kind:
            case "add":
                self._add(_path(operation, kind), deep_copy(operation.get("value")))
            case "remove":
                self._remove(_path(operation, kind))
            case "replace":
                self._replace(_path(operation, kind), deep_copy(operation.get("value")))
            case "test":
                self._test(_path(operation, kind), operation.get("value"))
            case "move":
                self._move(operation)
            case "copy":
                self._copy(operation)
            case _:
                raise PatchFailed(f"Unexpected kind: {kind or 'unknown'}")

    def _holder(self, path: str, missing: str) -> tuple[Any, str]:
        """Return the object or list that contains a path's value, and the last part of the path."""
        *parts, last = path.split("/")
        here = self.root if parts else None
        for part in parts[1:]:
            try:
                here = _get_member(here, _unescape_pointer(part))
            except _Fault:
                here = None
            if not isinstance(here, dict | list):
                break
        if not isinstance(here, dict | list):
            raise PatchFailed(f"{missing}: {_MISSING}")
        return here, _unescape_pointer(last)

    def _add(self, path: str, value: Any) -> None:
        holder, name = self._holder(
            path, f'add operation does not apply: doc is missing path: "{path}"'
        )
        with _told(f"error in add for path: '{path}'"):
            _put_member(holder, name, value)

    def _remove(self, path: str) -> None:
        holder, name = self._holder(
            path, f'remove operation does not apply: doc is missing path: "{path}"'
        )
        with _told(f"error in remove for path: '{path}'"):
            _delete_member(holder, name)

    def _replace(self, path: str, value: Any) -> None:
        if not path:
            if not isinstance(value, dict | list):
                raise PatchFailed("replace operation value must be object or array: %!w(<nil>)")
            self.root = value
            return
        missing = "replace operation does not apply: doc is missing"
        holder, name = self._holder(path, f"{missing} path: {path}")
        try:
            _get_member(holder, name)
        except _Fault:
            raise PatchFailed(f"{missing} key: {path}: {_MISSING}") from None
        holder[name if isinstance(holder, dict) else _index(name, len(holder))] = value

    def _test(self, path: str, value: Any) -> None:
        actual = self.root
        if path:
            holder, name = self._holder(
                path, f"test operation does not apply: is missing path: {path}"
            )
            with _told(f"error in test for path: '{path}'"):
                actual = _get_member(holder, name)
        if not same(actual, value):
            raise OtherValue(f"testing value {path} failed: test failed")

    def _move(self, operation: Any) -> None:
        source = _path(operation, "move", "from")
        holder, name = self._holder(
            source, f"move operation does not apply: doc is missing from path: {source}"
        )
        with _told(f"error in move for path: '{name}'"):
            value = _get_member(holder, name)
            _delete_member(holder, name)
        path = _path(operation, "move")
        holder, name = self._holder(
            path, f"move operation does not apply: doc is missing destination path: {path}"
        )
        with _told(f"error in move for path: '{path}'"):
            _put_member(holder, name, value)

    def _copy(self, operation: Any) -> None:
        source = _path(operation, "copy", "from")
        holder, name = self._holder(
            source, f"copy operation does not apply: doc is missing from path: {source}"
        )
        with _told(f"error in copy for from: '{source}'"):
            value = _get_member(holder, name)
        path = _path(operation, "copy")
        holder, name = self._holder(
            path, f"copy operation does not apply: doc is missing destination path: {path}"
        )
        self._copied += len(orjson.dumps(value))
        if self._copied > _COPIED_MAX:
            raise PatchFailed(
                f"Unable to complete the copy, the accumulated size increase of copy is "
                f"{self._copied}, exceeding the limit {_COPIED_MAX}"
            )
        with _told("error while adding value during copy"):
            _put_member(holder, name, deep_copy(value))


class OtherValue(PatchFailed):
    """A ``test`` operation has found another value."""


class _Fault(Exception):
    """The path of an operation does not exist."""


@contextmanager
def _told(action: str) -> Iterator[None]:
    """Convert an error in the context to `PatchFailed`, with the operation in its message."""
    try:
        yield
    except _Fault as fault:
        raise PatchFailed(f"{action}: {fault}") from None


def _path(operation: Any, kind: str, name: str = "path") -> str:
    """Return a path of an operation. Raises: PatchFailed, if there is none."""
    path = operation.get(name)
    if isinstance(path, str):
        return path
    comma = "," if name == "from" else ""
    detail = f"operation{comma} missing {name} field: "
    plain = kind in {"add", "remove"} or (kind == "copy" and name == "path")
    raise PatchFailed(
        f"{kind} operation failed to decode {name}: {'' if plain else detail}{_MISSING}"
    )


def _unescape_pointer(part: str) -> str:
    return part.replace("~1", "/").replace("~0", "~")


def _number(name: str) -> int:
    """Return a path segment as a number, as Go's ``strconv.Atoi`` parses it."""
    if not _NUMBER.fullmatch(name):
        raise _Fault(f"strconv.Atoi: parsing {quoted(name)}: invalid syntax")
    if not -(1 << 63) <= int(name) < 1 << 63:
        raise _Fault(f"strconv.Atoi: parsing {quoted(name)}: value out of range")
    return int(name)


def _index(name: str, length: int) -> int:
    """Return a path segment as a list index; negative ones count from the end."""
    at = _number(name)
    if not -length <= at < length:
        raise _Fault(f"Unable to access invalid index: {at}: invalid index detected")
    return at % length


def _get_member(holder: Any, name: str) -> Any:
    return holder.get(name) if isinstance(holder, dict) else holder[_index(name, len(holder))]


def _put_member(holder: Any, name: str, value: Any) -> None:
    if isinstance(holder, dict):
        holder[name] = value
    elif name == "-":
        holder.append(value)
    else:
        try:
            _number(name)
        except _Fault as fault:
            raise _Fault(f"value was not a proper array index: '{name}': {fault}") from None
        holder.insert(_index(name, len(holder) + 1), value)


def _delete_member(holder: Any, name: str) -> None:
    if isinstance(holder, list):
        del holder[_index(name, len(holder))]
    elif name in holder:
        del holder[name]
    else:
        raise _Fault(f"Unable to remove nonexistent key: {name}: {_MISSING}")
