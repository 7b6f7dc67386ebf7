"""Keeps the data of Secrets and the values of environment variables out of reports and messages.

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
from base64 import b64decode, b64encode
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from itertools import filterfalse
from string import ascii_lowercase, digits
from typing import Any, Final
from urllib.parse import quote

from kactors.api.codec import Memo
from kactors.api.go_text import json_text

REDACTED: Final = "<redacted>"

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
#: In free text, shorter values would match by accident.
_LENGTH_MIN: Final = 6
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
_MASKED: Final = re.compile(r"(<redacted[^<>]*>)")
#: Values up to this length may be URLs or the like, with a password that is also used alone.
_COMPOUND_MAX: Final = 200
_JOINED: Final = re.compile(r"([^:=]*+)([:=])(.+)")
_URL_PASSWORD: Final = re.compile(r"://[^:/@]*:([^/@]+)@")
_IN_NAMES: Final = f"{ascii_lowercase}{digits}-"
_NAME_MAX: Final = 253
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
    joined = _JOINED.fullmatch(text)
    if joined is None:
        return text
    return f"{joined[1]}{joined[2]}{replace(f'{path}.value', joined[1], joined[3])}"


class Redactor:
    """Replaces the sensitive values of known objects in free text.

    A value that is also the name of an object or an image, such as ``postgres``, stays visible.

    Args:
        objects: the first objects; see `add`.
    """

    def __init__(self, *objects: Any) -> None:
        # The name of each spelling of a value, by the spelling's beginning. A regular expression
        # would have to be compiled again for each Secret, and would slow down with their number.
        self._names: dict[str, dict[str, str]] = {}
        self._values: set[str] = set()
        self._public: set[str] = set()
        self._pod_specs = Memo[bool]()
        self.add(objects)

    def add(self, value: Any, path: str = "") -> None:
        """Learn the values in objects or patches; the arguments are those of `redacted`."""
        if isinstance(value, list | tuple):
            for item in value:
                self.add(item, path)
            return
        kind = value.get("kind") if isinstance(value, Mapping) else None
        if kind == "Pod" and not path:  # those of a workload have the same spec
            key = Memo.key_of_pod_spec(value.get("spec"))
            value = {**value, "spec": None} if self._pod_specs.get(key) else value
            self._pod_specs.put(key, True)
        if kind != "CustomResourceDefinition":  # it is very large, and only describes values
            _copied(value, path, "", self._learn)

    def add_settings(self, value: Any) -> None:
        """Learn the values for a chart: those of variables, and those named like credentials."""

        def learn(path: str, name: str, leaf: Any) -> None:
            self._learn("Secret.setting" if _CREDENTIAL.search(name) else path, name, leaf)

        _copied(value, "", "", learn)

    def _learn(self, path: str, name: str, value: Any) -> None:
        text = value.decode(errors="replace") if isinstance(value, bytes) else str(value)
        if not is_sensitive(path):
            if path.endswith((".name", ".namespace", ".image")):
                self._public.update((text, *re.split(r"\W", text)))
            return
        self._values.add(text)
        is_ordinary = _WORD.fullmatch(text) and not ("Secret." in path or _CREDENTIAL.search(name))
        if not is_ordinary and not path.endswith("-configuration"):  # that is a copy of the object
            for spelling in _spellings(text, is_encoded="Secret.data." in path):
                for form in (spelling, spelling.replace("\\", "")):
                    if len(form) >= _LENGTH_MIN:
                        self._names.setdefault(form[:_LENGTH_MIN], {}).setdefault(form, name)

    def mask(self, text: str) -> str:
        """Return a text in which each known value is replaced by its name."""
        text = _QUOTED_PATCH.sub(rf"\1{REDACTED}", text)
        if not self._values:
            return text
        text = _QUOTED_VALUE.sub(self._quoted_value, text)
        # Each further quoting only adds backslashes, so a search without them finds any depth.
        # The second search is for values that are too short without their own backslashes.
        for ignored in ("\\", "") if "\\" in text else ("",):
            parts = _MASKED.split(text)
            parts[::2] = ["".join(self._pieces(part, ignored)) for part in parts[::2]]
            text = "".join(parts)
        return text

    def _pieces(self, text: str, ignored: str) -> Iterator[str]:
        """Yield the parts of a text between known values, and what replaces these."""
        done, bare = 0, text.replace(ignored, "")
        places = [0, *(end for end, letter in enumerate(text, 1) if letter != ignored)]
        for index, start in enumerate(places):
            names = self._names.get(bare[index : index + _LENGTH_MIN])
            if names and start >= done:
                matches = (spelling for spelling in names if bare.startswith(spelling, index))
                longest = max(matches, key=len, default="")
                end = places[index + len(longest)]
                if longest and not self._is_public(text, start, end):
                    yield from (text[done:start], f"<redacted {names[longest]}>")
                    done = end
        yield text[done:]

    def _is_public(self, text: str, start: int, end: int) -> bool:
        """Return whether a value in a text is a name, or only a part of a name or of a number."""
        value = text[start:end]
        before = text[max(0, start - _NAME_MAX) : start]
        before = before[len(before.rstrip(_IN_NAMES)) :]
        after = text[end : end + _NAME_MAX]
        after = after[: len(after) - len(after.lstrip(_IN_NAMES))]
        if not value.strip(f"{digits}.") and (before[-1:].isdigit() or after[:1].isdigit()):
            return True
        return not self._public.isdisjoint((value, before + value + after))

    def _quoted_value(self, match: re.Match[str]) -> str:
        with suppress(ValueError):
            if json.loads(match[2]) in self._values:
                return f'{match[1]}"{REDACTED}"'
        return match[0]


def _spellings(value: str, *, is_encoded: bool) -> Iterator[str]:
    """Yield a value and its parts as programs print them: plain, encoded and escaped."""
    texts = [value]
    if is_encoded:
        with suppress(ValueError):
            texts.append(b64decode(value).decode())
    for text in texts:
        parts = [text, *map(str.strip, text.splitlines())]
        if len(text) <= _COMPOUND_MAX:
            parts += filterfalse(_WORD.fullmatch, re.findall(r"\w+", text))
            parts += _URL_PASSWORD.findall(text)
        for part in dict.fromkeys(part for part in parts if len(part) >= _LENGTH_MIN):
            data = part.encode(errors="replace")
            yield from (part, repr(part)[1:-1], json.dumps(part)[1:-1], quote(data, safe=""))
            yield from (repr(data)[2:-1], json_text(part)[1:-1], b64encode(data).decode())
            yield json_text(json.dumps(part)[1:-1])[1:-1]  # quoted by Python, and then by Go
            # Inside of a longer text in base64, such as USER:PASSWORD, only whole groups recur.
            for offset in range(3):
                groups = data[offset : len(data) - (len(data) - offset) % 3]
                if len(groups) >= _LENGTH_MIN:
                    yield b64encode(groups).decode()
