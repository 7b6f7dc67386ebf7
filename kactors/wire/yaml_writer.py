"""The YAML writer, whose output means the same to Go's parsers, to PyYAML and to `documents`.

A string is quoted if any of them would read it as something else. Text of several lines becomes a
literal block where YAML allows that, and an object that occurs twice is written twice.

Example:
    >>> print(yaml_text({"answer": "y", "month": "08", "commit": "12345e6", "name": "web"}), end="")
    answer: "y"
    month: "08"
    commit: "12345e6"
    name: web
"""

import re
from typing import Any, Final, Literal

import yaml

from kactors.wire.plain_scalars import Infinite, resolve_plain

_STRING: Final = "tag:yaml.org,2002:str"
#: Line ends that only survive as escapes.
_UNUSUAL_BREAK: Final = re.compile("[\x85\u2028\u2029]")
#: Strings to kubectl and PyYAML, but dates or numbers to kustomize or to readers of YAML 1.2.
_LOOKALIKE: Final = re.compile(r"\d{4}-\d\d?-\d\d?([Tt ].*)?|\d+[eE]\d+|0o[-+]\d+")
#: Parsers look 1024 characters ahead for the colon of a key, and an escape takes up to ten.
_ESCAPED_KEY_MAX: Final = 100
_FLOW_WIDTH: Final = 72


def yaml_text(
    *documents: Any, layout: Literal["block", "short", "readable"] = "block", sort: bool = False
) -> str:
    """Return plain values as YAML, with one document for each.

    Args:
        layout: ``block`` has one value on each line, as kubectl prints it. ``short`` puts each
            innermost mapping and list on one line. ``readable`` is for files that people edit: it
            indents lists, and puts small mappings and lists on one line.
        sort: whether to sort the keys of mappings.
    """
    text: str = yaml.dump_all(
        documents,
        Dumper=_ReadableDumper if layout == "readable" else _Dumper,
        default_flow_style=None if layout == "short" else False,
        width=100 if layout == "readable" else 80,
        sort_keys=sort,
        allow_unicode=True,
    )
    return text


class _Dumper(yaml.SafeDumper):
    def ignore_aliases(self, data: Any) -> bool:
        del data
        return True

    def represent_scalar(self, tag: str, value: Any, style: str | None = None) -> yaml.ScalarNode:
        if tag == _STRING:
            style = '"' if self._needs_quotes(value) else "|" if "\n" in value else None
        return super().represent_scalar(tag, value, style)

    def _needs_quotes(self, text: str) -> bool:
        if _UNUSUAL_BREAK.search(text) or _LOOKALIKE.fullmatch(text.replace("_", "")):
            return True
        tag = self.resolve(yaml.ScalarNode, text, (True, False))  # type: ignore[no-untyped-call, unused-ignore]  # older stubs of PyYAML have no types for it
        try:
            return tag != _STRING or not isinstance(resolve_plain(text), str)
        except Infinite:
            return True

    def check_simple_key(self) -> bool:
        key = getattr(self.event, "value", "")
        return (key.isascii() or len(key) <= _ESCAPED_KEY_MAX) and super().check_simple_key()


class _ReadableDumper(_Dumper):
    def increase_indent(self, flow: bool = False, indentless: bool = False) -> None:
        del indentless
        super().increase_indent(flow, indentless=False)

    def represent_mapping(
        self, tag: str, mapping: Any, flow_style: bool | None = None
    ) -> yaml.MappingNode:
        node = super().represent_mapping(tag, mapping, flow_style)
        for _, member in node.value:
            has_entries = isinstance(member, yaml.SequenceNode) and any(
                isinstance(item, yaml.MappingNode) for item in member.value
            )
            if isinstance(member, yaml.CollectionNode) and not has_entries:
                member.flow_style = _flow_width(member, depth=2) <= _FLOW_WIDTH
        return node


def _flow_width(node: yaml.Node, depth: int) -> int:
    """Return the width of a value on one line; more than a line if it is nested too deeply."""
    if isinstance(node, yaml.ScalarNode):
        return len(node.value) + 2 + _FLOW_WIDTH * ("\n" in node.value)
    if not depth:
        return _FLOW_WIDTH + 1
    is_mapping = isinstance(node, yaml.MappingNode)
    members = [part for pair in node.value for part in pair] if is_mapping else node.value
    return sum(_flow_width(member, depth - 1) for member in members)
