"""Tests of the fast reader of YAML: it means what the general one means, or passes."""

from typing import Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from kactors.wire.block_yaml import BlockReader, UnusualYaml
from kactors.wire.documents import MalformedDocument, read_documents

TEXTS = st.one_of(
    st.text(max_size=12),
    st.sampled_from(["yes", "0644", "12:30", "1e3", "~", "- x", "a: b", "# no", "x" * 90, "a\n b"]),
)
VALUES = st.recursive(
    st.one_of(st.none(), st.booleans(), st.integers(-(2**40), 2**40), TEXTS),
    lambda inner: st.one_of(
        st.lists(inner, max_size=3),
        st.dictionaries(st.text(min_size=1, max_size=8), inner, max_size=3),
    ),
    max_leaves=12,
)


def general(text: str) -> Any:
    """Return what the general reader makes of a text."""
    (document,) = read_documents(text)
    return document.value


@given(
    st.dictionaries(st.sampled_from(["a", "kind", "app.io/x"]), VALUES, min_size=1), st.booleans()
)
def test_what_is_read_is_what_the_general_reader_reads(value: Any, wide: bool) -> None:
    text = yaml.safe_dump(value, default_flow_style=False, width=10**6 if wide else 40)
    try:
        found = BlockReader().read(text.removesuffix("\n").split("\n"))
    except UnusualYaml:
        return
    assert found == general(text)


LINES = (
    "a:", "  b: 1", "- c", "  - d: e", "    f: |", "      g", "", "  ", "'h': i", "j: 'k", "l'",
    "a: 2",
)  # fmt: skip


@given(st.lists(st.sampled_from(LINES), min_size=1, max_size=7))
def test_lines_in_any_order_are_read_alike_or_not_at_all(lines: list[str]) -> None:
    try:
        found = BlockReader().read(lines)
    except UnusualYaml:
        return
    try:
        expected = general("\n".join([*lines, ""]))
    except MalformedDocument as problem:
        pytest.fail(f"{found!r} was read, and it is wrong: {problem}")
    assert found == expected


def test_what_kubectl_prints_needs_no_other_reader() -> None:
    """Among it folded text, literal text and quoted numbers."""
    text = """\
apiVersion: v1
metadata:
  annotations:
    script: |
      a: 1
        b
    note: 'it''s one line
      of two'
  labels: {}
  name: "12"
spec:
  containers:
  - args:
    - --port=80
    image: nginx:1.2
    ports:
    - containerPort: 80
  nodeName: n1
status:
  startTime: "2026-12-01T09:00:12Z"
"""
    assert BlockReader().read(text.removesuffix("\n").split("\n")) == general(text)


def test_a_space_at_the_end_of_a_folded_line_is_dropped() -> None:
    assert BlockReader().read(["a: b ", "  c"]) == general("a: b \n  c") == {"a": "b c"}


@pytest.mark.parametrize("text", ["a: |\n  b\u2028  c", "a: 'b\x85  c'", "a: b\n\xa0c"])
def test_unusual_breaks_and_spaces_are_left_to_the_general_reader(text: str) -> None:
    with pytest.raises(UnusualYaml):
        BlockReader().read(text.split("\n"))
