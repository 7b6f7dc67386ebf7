"""Writes YAML that means the same to kubectl, kustomize, PyYAML and `kactors.wire.documents`.

These parsers disagree about unquoted strings: ``y`` is true for kubectl, but text for PyYAML. So
PyYAML's own output is not safe for manifests. The dumpers here override some of its methods, and
quote a string if any of the parsers would read it as something else. Text of several lines becomes
a literal block (``|``) where YAML allows that. An object that occurs twice is written twice, and
not as an alias.

As in the YAML specification, *flow style* is the form with brackets, such as ``{a: [1, 2]}``, and
*block style* is the form with indentation.

Example:
    >>> print(yaml_text({"answer": "y", "month": "08", "commit": "12345e6", "name": "web"}), end="")
    answer: "y"
    month: "08"
    commit: "12345e6"
    name: web
"""

import re
from itertools import chain
from typing import Any, Final, Literal

import yaml

from kactors.wire.plain_scalars import Infinite, resolve_plain

_STRING_TAG: Final = "tag:yaml.org,2002:str"
#: Unicode line breaks, which parsers preserve only as escapes within double quotes.
_UNUSUAL_BREAK: Final = re.compile("[\x85\u2028\u2029]")
#: Strings to kubectl and PyYAML, but dates or numbers to kustomize or to readers of YAML 1.2.
_LOOKALIKE: Final = re.compile(r"\d{4}-\d\d?-\d\d?([Tt ].*)?|\d+[eE]\d+|0o[-+]\d+")
#: The longest key with non-ASCII characters that is written as ``key: value``. Parsers look only
#: 1024 characters ahead for the colon, and each character may become an escape of up to ten.
_ESCAPED_KEY_MAX: Final = 100
#: The readable layout puts a mapping or list on one line if it is at most about this wide.
_FLOW_WIDTH_MAX: Final = 72
_TOO_WIDE: Final = _FLOW_WIDTH_MAX + 1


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
        # For PyYAML, None means flow style for collections that contain only scalars.
        default_flow_style=None if layout == "short" else False,
        width=100 if layout == "readable" else 80,
        sort_keys=sort,
        allow_unicode=True,
    )
    return text


class _Dumper(yaml.SafeDumper):
    """The dumper of the layouts ``block`` and ``short``."""

    def ignore_aliases(self, data: Any) -> bool:
        """Write a repeated object in full each time."""
        del data
        return True

    def represent_scalar(self, tag: str, value: Any, style: str | None = None) -> yaml.ScalarNode:
        """Choose the style of strings; PyYAML still adds quotes where the syntax requires them."""
        if tag == _STRING_TAG:
            if self._needs_quotes(value):
                style = '"'
            elif "\n" in value:
                style = "|"
            else:
                style = None
        return super().represent_scalar(tag, value, style)

    def _needs_quotes(self, text: str) -> bool:
        """Return whether any of the parsers would misread a string without quotes."""
        # Underscores are removed, because numbers may contain them, as in 1_000.
        if _UNUSUAL_BREAK.search(text) or _LOOKALIKE.fullmatch(text.replace("_", "")):
            return True
        # The type that PyYAML would read. `(True, False)` says that the scalar has no quotes.
        tag = self.resolve(yaml.ScalarNode, text, (True, False))  # type: ignore[no-untyped-call, unused-ignore]  # older stubs of PyYAML have no types for it
        if tag != _STRING_TAG:
            return True
        try:
            return not isinstance(resolve_plain(text), str)  # the value that kubectl would read
        except Infinite:  # such as `.inf`, which is a number to kubectl
            return True

    def check_simple_key(self) -> bool:
        """Return whether the next key can be written as ``key:``, and needs no ``? key``."""
        key = getattr(self.event, "value", "")
        return (key.isascii() or len(key) <= _ESCAPED_KEY_MAX) and super().check_simple_key()


class _ReadableDumper(_Dumper):
    """The dumper of the layout ``readable``."""

    def increase_indent(self, flow: bool = False, indentless: bool = False) -> None:
        """Indent the items of a list below their key, which PyYAML does not."""
        del indentless
        super().increase_indent(flow, indentless=False)

    def represent_mapping(
        self, tag: str, mapping: Any, flow_style: bool | None = None
    ) -> yaml.MappingNode:
        """Put each small value of a mapping on one line, unless it is a list of mappings."""
        node = super().represent_mapping(tag, mapping, flow_style)
        for _, member in node.value:
            is_list_of_mappings = isinstance(member, yaml.SequenceNode) and any(
                isinstance(item, yaml.MappingNode) for item in member.value
            )
            if isinstance(member, yaml.CollectionNode) and not is_list_of_mappings:
                member.flow_style = _flow_width(member, depth=2) <= _FLOW_WIDTH_MAX
        return node


def _flow_width(node: yaml.Node, depth: int) -> int:
    """Estimate the width of a value in flow style.

    Text of several lines, and collections with more than ``depth`` levels, count as too wide.
    """
    if isinstance(node, yaml.ScalarNode):
        if "\n" in node.value:
            return _TOO_WIDE
        return len(node.value) + len(", ")
    if depth == 0:
        return _TOO_WIDE
    members = node.value
    if isinstance(node, yaml.MappingNode):
        members = chain.from_iterable(node.value)  # both the keys and the values
    return sum(_flow_width(member, depth - 1) for member in members)
