"""Tells `kactors.console.redaction` which values of Kubernetes objects are secret.

Where an object becomes text, `redacted` replaces these values by their position. Text that others
have written, such as a log or an error of the API server, has no positions: there a `Redactor`
replaces the values that it has seen in objects.

Example:
    >>> secret = {"kind": "Secret", "stringData": {"password": "hunter2"}}
    >>> redacted(secret)
    {'kind': 'Secret', 'stringData': {'password': '<redacted>'}}
    >>> Redactor(secret).mask("login with hunter2 failed")
    'login with <redacted password> failed'
"""

import json
import re
from base64 import b64decode
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from itertools import filterfalse
from typing import Any, Final

from kactors.api.codec import Memo
from kactors.console.redaction import redactor
from kactors.console.redaction.known import KNOWN
from kactors.console.redaction.passwords import (
    REDACTED,
    is_ordinary,
    is_password,
    joined,
    passwords_in,
)

#: Paths such as ``Pod.spec.containers[web].env[].value``. They also match misspelled and wrongly
#: nested fields, because those are what errors show, and the usual fields of custom resources.
_SENSITIVE: Final = re.compile(
    r"""
    ^\w*Secret\.(?!(?:apiVersion|kind|metadata|type|immutable|spec|status)\b)
    | \.stringData\b
    | /last-applied-configuration$
    | (?:\.env|Env)(?:s|Vars?|ironment(?:Variables)?)?(?:\.|\[[^]]*\](?!\.(?:name|valueFrom)\b))
    | (?:containers|Containers)\[[^]]*\]\.env$
    """,
    re.VERBOSE,
)
#: A value such as ``cluster``, which is an ordinary word in other places.
_WORD: Final = re.compile(r"[A-Za-z]{1,10}")
#: The names of variables whose value is hidden even if it is such a word.
_CREDENTIAL: Final = re.compile(r"(?i)pass|pwd?\b|secret|token|key(?![a-z])|credential|auth")
#: The value of a variable, in an object that an error of the API server quotes.
_QUOTED_VALUE: Final = re.compile(r'("(?:Value|value)": ?)("(?:[^"\\]|\\.)*")')
#: The whole object or patch in the error about a patch, which may be quoted again or cut off.
_QUOTED_PATCH: Final = re.compile(
    r'(patch: Invalid value: (\\*)")(?:\{|\[|map\[).*?(?=(?<!\\)\2"|$)', re.MULTILINE
)
#: Any other header of a probe may carry a credential, whatever its name is.
_PUBLIC_HEADER: Final = re.compile(r"(?i)host|user-agent|content-type|accept.*")
#: Longer texts in a ConfigMap are dashboards or data, which would be slow to search in each run.
_SETTINGS_MAX: Final = 20_000
_NAMES: Final = (".name", ".namespace", ".image")
#: Values up to this length may be URLs or the like, with a password that is also used alone.
_COMPOUND_MAX: Final = 200
_JOINED: Final = re.compile(r"([^:=]*+)([:=])(.+)")
_LEAF: Final = (str, bytes, int, float)

Replacement = Callable[[str, str, Any], Any]
"""Takes the path, the name and a sensitive value; returns what is shown instead."""


@lru_cache(maxsize=4096)  # a run asks for each field of each pod, and these have the same paths
def is_sensitive(path: str) -> bool:
    """Return whether the value at a path, which may begin with the kind, must not be shown."""
    return bool(_SENSITIVE.search(path) or _SENSITIVE.search(f".{path}"))


def redacted(value: Any, path: str = "", replace: Replacement = lambda *_: REDACTED) -> Any:
    """Return a copy of objects, patches or a part of them without the sensitive values.

    Args:
        path: the position of a part, such as ``Secret`` for the patch of one.
    """

    def replace_sensitive(at: str, name: str, leaf: Any) -> Any:
        return replace(at, name, leaf) if is_sensitive(at) else leaf

    return _copied(value, path, "", replace_sensitive)


def _copied(value: Any, path: str, name: str, replace: Replacement) -> Any:
    """Return a copy of a value in which ``replace`` has been applied to each text and number."""
    if isinstance(value, _LEAF):
        return replace(path, name, value) if value != "" else value
    if isinstance(value, list | tuple):
        # The items of a list that is no field, such as the operations of a patch, keep its path.
        inner = f"{path}[]" if "." in path else path
        items = [_copied(item, inner, name, replace) for item in value]
        return items if isinstance(value, list) else tuple(items)
    if not isinstance(value, Mapping):
        return value
    if "op" in value and "value" in value and isinstance(pointer := value.get("path"), str):
        inner = path + re.sub(r"/(?:\d+|-)(?=/|$)", "[]", pointer).replace("/", ".")
        return {**value, "value": _copied(value["value"], inner, inner.rpartition(".")[2], replace)}
    if isinstance(kind := value.get("kind"), str) and (not path or "metadata" in value):
        path = kind
    copy: dict[Any, Any] = {}
    for key, member in value.items():
        inner, name = f"{path}.{key}", str(value.get("name", key) if key == "value" else key)
        if key == "name" and isinstance(member, str) and "=" in member:  # as in Docker's syntax
            copy[key] = _with_replaced_end(member, path, replace)
        elif member is None and "value" in value and key not in {"name", "value", "valueFrom"}:
            # In {name: A, value: one,two}, YAML takes the end of the value for a key.
            copy[replace(f"{path}.value", str(value.get("name", "value")), key)] = None
        else:
            shown = _with_replaced_end(key, path, replace) if isinstance(key, str) else key
            copy[shown] = _copied(member, inner, name, replace)
    return copy


def _with_replaced_end(text: str, path: str, replace: Replacement) -> str:
    """Replace the value in a key or a name that has one by mistake, such as ``value:hunter2``."""
    pair = _JOINED.fullmatch(text)
    if pair is None:
        return text
    return f"{pair[1]}{pair[2]}{replace(f'{path}.value', pair[1], pair[3])}"


class Redactor(redactor.Redactor):
    """Replaces the sensitive values of known objects in free text.

    A value that is also the name of an object or an image, such as ``postgres``, stays visible.
    Knowing these names, it can hide more than the last step before the output, which it tells only
    the values that are unmistakable.

    Args:
        objects: the first objects; see `add`.
    """

    def __init__(self, *objects: Any) -> None:
        super().__init__()
        self._values: set[str] = set()
        self._pod_specs = Memo[bool]()
        self.add(objects)

    def add(self, value: Any, path: str = "", *, is_input: bool = True) -> None:
        """Learn the values in objects or patches; the first arguments are those of `redacted`.

        Args:
            is_input: False for objects that a run has made. Their values end with the run, and a
                long search would pile them up in `KNOWN`.
        """
        if isinstance(value, list | tuple):
            for item in value:
                self.add(item, path, is_input=is_input)
            return
        kind = value.get("kind") if isinstance(value, Mapping) else None
        if kind == "Pod" and not path and not is_input:  # those of a workload have the same spec
            key = Memo.key_of_pod_spec(value.get("spec"))
            value = {**value, "spec": None} if self._pod_specs.get(key) else value
            self._pod_specs.put(key, True)
        if kind != "CustomResourceDefinition":  # it is very large, and only describes values
            _copied(value, path, "", self._learn_input if is_input else self._learn)
            if is_input:
                self._learn_commands_and_headers(value)

    def add_settings(self, value: Any) -> None:
        """Learn the values for a chart: those of variables, and those named like credentials."""

        def learn(path: str, name: str, leaf: Any) -> None:
            self._learn_input("Secret.setting" if _CREDENTIAL.search(name) else path, name, leaf)

        _copied(value, "", "", learn)

    def _learn_commands_and_headers(self, value: Any) -> None:
        if isinstance(value, Mapping):
            parts = [value.get("command"), value.get("args")]
            if words := [word for part in parts if isinstance(part, list) for word in part]:
                self._learn_passwords(joined(words), "password")
            headers = value.get("httpHeaders") or []
            if isinstance(headers, Mapping):  # by mistake, so that an error will quote it
                headers = [{"name": name, "value": text} for name, text in headers.items()]
            for header in headers if isinstance(headers, list) else [headers]:
                name = header.get("name") if isinstance(header, Mapping) else ""
                if not _PUBLIC_HEADER.fullmatch(str(name)):
                    self.add({"env": [header]})
            value = list(value.values())
        for member in value if isinstance(value, list) else ():
            self._learn_commands_and_headers(member)

    def _learn_passwords(self, text: str, name: str) -> None:
        KNOWN.add_text(text, name)
        for password in passwords_in(text):
            self.hide(password, name)

    def _learn_input(self, path: str, name: str, value: Any) -> None:
        self._learn(path, name, value)
        text = _text_of(value)
        if is_sensitive(path):
            if not path.endswith("-configuration") and text not in self.public:
                KNOWN.add_value(_plain(text, path), name)
        elif path.endswith(_NAMES):
            KNOWN.keep(text)
        elif is_password(text, name) and not is_ordinary(text):
            self.hide(text, name)
            KNOWN.hide(text, name)
        elif len(text) <= _SETTINGS_MAX:
            self._learn_passwords(text, "password")

    def _learn(self, path: str, name: str, value: Any) -> None:
        text = _text_of(value)
        if not is_sensitive(path):
            if path.endswith(_NAMES):
                self.public.update((text, *re.split(r"\W", text)))
            return
        self._values.add(text)
        is_word = _WORD.fullmatch(text) and not ("Secret." in path or _CREDENTIAL.search(name))
        if not is_word and not path.endswith("-configuration"):  # that is a copy of the object
            for part in dict.fromkeys((*_parts(text), *_parts(_plain(text, path)))):
                self.hide(part, name)

    def mask(self, text: str) -> str:
        """Return a text in which each known value is replaced by its name."""
        text = _QUOTED_PATCH.sub(rf"\1{REDACTED}", text)
        if self._values:
            text = _QUOTED_VALUE.sub(self._quoted_value, text)
        return super().mask(text)

    def _quoted_value(self, match: re.Match[str]) -> str:
        with suppress(ValueError):
            if json.loads(match[2]) in self._values:
                return f'{match[1]}"{REDACTED}"'
        return match[0]


def _text_of(value: Any) -> str:
    return value.decode(errors="replace") if isinstance(value, bytes) else str(value)


def _plain(text: str, path: str) -> str:
    """Return a value of an object without the base64 that the data of Secrets have."""
    if "Secret.data." in path:
        with suppress(ValueError):
            return b64decode(text).decode()
    return text


def _parts(text: str) -> Iterator[str]:
    """Yield a value, and the parts of it that programs print alone."""
    yield from (text, *map(str.strip, text.splitlines()))
    if len(text) <= _COMPOUND_MAX:
        yield from filterfalse(_WORD.fullmatch, re.findall(r"\w+", text))
        yield from passwords_in(text)
