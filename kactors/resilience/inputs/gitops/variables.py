"""Flux's substitution of variables, and placeholders for values that only the cluster knows."""

import json
import re
from base64 import b64encode
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any, Final
from zlib import crc32

import attrs

from kactors.api.objects import Object, field
from kactors.console.plain_text import listed
from kactors.evidence.notice import Notice
from kactors.resilience.inputs.custom_resources import title_of
from kactors.resilience.inputs.gitops.fields import parse_map
from kactors.resilience.terms import as_field
from kactors.scenario.errors import InvalidScenario

_CIPHERTEXT: Final = re.compile(r"ENC\[AES256_GCM,[^\]]*type:(\w+)\]")
_VARIABLE: Final = re.compile(
    r"\$\$|\$\{([A-Za-z_]\w*)(?:(:?[-=]|[:/#%^,])((?:\$\{[^}]*\}|[^}])*))?\}"
)
#: Such as ``${__field.name}`` in a dashboard, or ``${1}`` beside a regular expression.
_NO_VARIABLE: Final = re.compile(r"\$\{(?![A-Za-z_]\w*[}:=/#%^,])")
_WARNINGS: Final = {
    "malformed": "Flux refuses or changes a ${ that begins no variable (write $${): {names}",
    "no-value": (
        "variables of unknown value got placeholders: {names}; define those that matter in "
        "postBuild.substitute"
    ),
    "unset": (
        "Flux replaces unset variables by nothing: {names}; define them, or write $${ to keep "
        "the text"
    ),
    "function": (
        "string functions of variables were ignored: {names}; define a variable with the result "
        "of each"
    ),
}
#: For the other reasons, Flux itself fails or drops a text.
_CASES: Final = {"no-value": "assumed", "function": "function"}
_SWITCH: Final = "kustomize.toolkit.fluxcd.io/substitute"
_NUMERIC_KEY: Final = re.compile(
    r"(^port|Port|[rR]eplicas|Count|^number|^runAs\w+|^fsGroup|^retries|^maxHistory)$"
)
#: Values that pass validation, by the last word of a field's or a variable's name.
_PLACEHOLDERS: Final = {
    "cidrs?|subnet|ranges?": "192.0.2.0/24",
    "v?ips?|addr|address|nameservers": "192.0.2.{number}",
    "port|number": "30{number:03}",
    "replicas|count": "2",
    "p?[ug]id|as_user|[af]s_group": "1000",
    "size|capacity|storage|memory": "1Gi",
    "cpu": "100m",
    "tz|time_?zone": "UTC",
    "schedule": "0 0 * * *",
    "(?<!sub_)path|dir": "/placeholder-{number}",
    "url": "https://placeholder-{number}.example.com",
    "domain|host|hostname": "placeholder-{number}.example.com",
}


def placeholder(name: str, key: str = "") -> str:
    """Return a value for a variable that is probably valid, also as the whole field ``key``."""
    words = [re.sub(r"(?<=[a-z])(?=[A-Z])|\W", "_", text).lower() for text in (key, name)]
    forms = (v for w in words for p, v in _PLACEHOLDERS.items() if re.search(f"(^|_)({p})$", w))
    return next(forms, "placeholder-{number}").format(number=crc32(name.encode()) % 254 + 1)


def is_unknown(text: str) -> bool:
    """Return whether a text has a placeholder, or a variable or ciphertext in place of a value."""
    return bool(re.search(r"placeholder-\d|\$\{|\{\{|ENC\[", text))


def map_strings(value: Any, change: Callable[[str, str], Any], key: str = "") -> Any:
    """Return a copy with each string and key changed; ``change`` also gets the enclosing key."""
    if isinstance(value, dict):
        return {str(change(str(k), "")): map_strings(v, change, str(k)) for k, v in value.items()}
    if isinstance(value, list):
        return [map_strings(item, change, key) for item in value]
    return change(value, key) if isinstance(value, str) else value


def is_encrypted(value: Any) -> bool:
    """Return whether SOPS has encrypted any part of a value."""
    return bool(_CIPHERTEXT.search(json.dumps(value)))


def without_ciphertext(document: Object) -> Object:
    """Return an object or a chart's values with placeholders for what SOPS has encrypted."""
    if not is_encrypted(document):
        return document

    def replace(text: str, key: str) -> Any:
        match = _CIPHERTEXT.fullmatch(text)
        others = {"int": 1, "float": 1, "bool": False}
        return others.get(match[1], placeholder(key)) if match else text

    plain: Object = map_strings({k: v for k, v in document.items() if k != "sops"}, replace)
    if plain.get("kind") == "Secret":
        for part in ("data", "stringData"):
            for key in plain[part] if isinstance(plain.get(part), dict) else ():
                text = "{}" if key.startswith(".docker") else "encrypted-by-sops"
                plain[part][key] = b64encode(text.encode()).decode() if part == "data" else text
    return plain


@attrs.define
class Variables:
    """The variables of a Flux Kustomization.

    Source: fluxcd/pkg kustomize/kustomize_varsub.go, ``SubstituteVariables``.

    Attributes:
        values: None for a variable whose value is secret.
        is_complete: whether a variable that is not among them is unset, rather than unknown.
        notes: the variables to which each warning applies.
    """

    values: dict[str, str | None] = attrs.field(factory=dict)
    is_complete: bool = True
    notes: dict[str, list[str]] = attrs.field(factory=dict)
    _has_guessed: bool = False

    def substituted(self, obj: Object) -> Object:
        """Return an object with its variables replaced, unless it opts out."""
        switches = (field(obj, "metadata", part, _SWITCH) for part in ("labels", "annotations"))
        # Descriptions in CRDs, such as Flux's own, quote variables that nobody means to set.
        is_quiet = obj.get("kind") == "CustomResourceDefinition"
        variables = attrs.evolve(self, notes={}) if is_quiet else self
        if "disabled" in switches:
            return obj
        if self.values and _NO_VARIABLE.search(str(obj).replace("$$", "")):
            variables.notes.setdefault("malformed", []).append(title_of(obj))
        return dict(map_strings(obj, variables._scalar))

    def warnings(self) -> Iterator[Notice]:
        """Yield a notice for each way in which variables did not get their real values."""
        for reason, names in self.notes.items():
            text = _WARNINGS[reason].replace("{names}", listed(names, 20))
            case = _CASES.get(reason, "")
            yield Notice(
                "variable-not-resolved", text, case=case, reason=reason, names=as_field(names)
            )

    def _scalar(self, text: str, key: str) -> Any:
        self._has_guessed = False
        result = self._expanded(text, key if _VARIABLE.fullmatch(text) else "")
        if self._has_guessed:
            return int(result) if result.isdecimal() and _NUMERIC_KEY.search(key) else result
        if key == "value" and not self.is_complete:  # a default may not be what Flux inserts
            return result
        # Flux substitutes in YAML that has only the necessary quotes, so the type may change.
        if key and text.startswith("${") and not re.search(r"\n|: | #", text):
            with suppress(InvalidScenario):
                return parse_map(f"value: {result}", key)["value"]
        return result

    def _expanded(self, text: str, key: str) -> str:
        return _VARIABLE.sub(lambda match: self._value(match, key) if match[1] else "$", text)

    def _value(self, match: re.Match[str], key: str) -> str:
        name, operator, argument = match.groups("")
        value, has_default = self.values.get(name, ""), operator.endswith(("-", "="))
        if has_default and value == "":
            return self._expanded(argument, key)
        if value is None or not (name in self.values or self.is_complete):
            self.notes.setdefault("no-value", []).append(name)
            self._has_guessed, value = True, placeholder(name, key)
        elif name not in self.values:
            self.notes.setdefault("unset", []).append(name)
        if operator == "/" and not argument.startswith(("#", "%")):
            old, _, new = argument.removeprefix("/").partition("/")
            return value.replace(old, new, -1 if argument.startswith("/") else 1)
        if operator == ":" and (span := re.fullmatch(r"(\d+)(?::(\d+))?", argument)):
            return value[int(span[1]) :][: int(span[2] or len(value))]
        if operator and not has_default:
            self.notes.setdefault("function", []).append(name)
        return value
