"""YAML and JSON as Kubernetes' own tools read them."""

import json
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.wire.documents import DEPTH_MAX, MalformedDocument, read_documents


def read(text: str | bytes) -> list[Any]:
    """Return the values of all documents."""
    return [document.value for document in read_documents(text)]


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("12:30", "12:30"), ("2020-01-01", "2020-01-01"), ("0644", 420), ("0o400", 256),
        ("0x1f", 31), ("0b11", 3), ("1_000", 1000), ("0899", 899), ("-5", -5), ("+5", 5),
        ("1e3", 1000), ("1.50", 1.5), (".5", 0.5), ("1.2.3", "1.2.3"),
        ("18446744073709551616", 18446744073709551616.0), ("yes", True), ("Off", False),
        ("y", True), ("~", None), ("", None),
        ("'12'", "12"), ("!!str 12", "12"), ("!!binary aGk=", "hi"), (r'"it\'s"', "it's"),
        (r'"\ud83d\ude00"', "\U0001f600"), ("- 1", [1]),
        ("[1.2.3.4, 2001:db8::, b]", ["1.2.3.4", "2001:db8::", "b"]), ("[a::]", ["a::"]),
    ],
)  # fmt: skip
def test_plain_values_mean_what_go_s_reader_makes_of_them(text: str, value: Any) -> None:
    """Types are compared, too: true is not 1."""
    (found,) = read(f"a: {text}" if not text.startswith("-") or text == "-5" else f"a:\n{text}")
    assert found == {"a": value}
    assert type(found["a"]) is type(value)


def test_keys_are_text() -> None:
    """Keys that look like numbers or truth values are text, too."""
    assert read("9000: a\ntrue: b\n1.5: c") == [{"9000": "a", "true": "b", "1.5": "c"}]


def test_documents_and_their_lines() -> None:
    """An empty document has no value."""
    found = list(read_documents("---\na:\n  - b: 1\n---\n---\n# c\nc: 1\n"))
    assert [(document.value, document.line) for document in found if document.value] == [
        ({"a": [{"b": 1}]}, 2),
        ({"c": 1}, 7),
    ]
    assert found[0].lines["a", 0, "b"] == 3


def test_json_and_yaml_may_follow_each_other() -> None:
    """Separators, comments and byte-order marks between them change nothing."""
    text = (
        '\ufeff{"a": 1}\n{"b": 1}\n---\n\ufeffc: 1\n--- # next\n{"d": 1}\n...\n'
        "  e: 1\n  f: |\n    x"
    )

    found = list(read_documents(text))

    assert [document.value for document in found] == [
        {"a": 1}, {"b": 1}, {"c": 1}, {"d": 1}, {"e": 1, "f": "x\n"},
    ]  # fmt: skip
    assert [document.line for document in found] == [1, 2, 4, 6, 8]


#: What kubectl 1.36 makes of texts: the documents, or null for an error. The texts are our own; the
#: values were printed by k8s.io/apimachinery/pkg/util/yaml decoder.go (Apache License 2.0).
AS_KUBECTL_READS = Path(__file__).with_name("as_kubectl_reads.json")


def test_texts_mean_what_kubectl_makes_of_them() -> None:
    """Numbers, truth values, keys, tags, merged keys and blocks of text."""
    for text, expected in json.loads(AS_KUBECTL_READS.read_text(encoding="utf-8")):
        try:
            found = [value for value in read(text) if value is not None]
        except MalformedDocument:
            assert expected is None, text
        else:
            assert json.dumps(_floats(found)) == json.dumps(_floats(expected)), text


def _floats(value: Any) -> Any:
    """Return a value in which all numbers are floats, and keys are in order."""
    if isinstance(value, dict):
        return {key: _floats(value[key]) for key in sorted(value)}
    if isinstance(value, list):
        return [_floats(child) for child in value]
    return float(value) if type(value) in {int, float} else value


def test_merged_keys_count_in_the_order_in_which_they_stand() -> None:
    (found,) = read("a: &a {k: 1, l: [1]}\nb: {<<: *a, k: 2}\nc: {<<: [*a]}\nd: {k: 3, <<: *a}")
    assert found["d"]["k"] == 1
    assert found["b"] == {"k": 2, "l": [1]}
    found["b"]["l"].append(2)
    assert found["a"]["l"] == found["c"]["l"] == [1]


@pytest.mark.parametrize(
    ("text", "problem", "line"),
    [
        ("a: 1\nb: 1\na: 2", "duplicate key 'a'", 3),
        ('{"a": 1, "a": 2}', "duplicate key 'a'", 1),
        ("a: 1".encode("utf-16-le"), "without a byte-order mark", 1),
        ("a: 1".encode("utf-16-be"), "without a byte-order mark", 1),
        ("a: 1".encode("utf-32-be"), "without a byte-order mark", 1),
        ("#\xe9\na: 1".encode("utf-16-le"), "without a byte-order mark", 1),
        (b"a: 1\nb: \xff", "save it as UTF-8", 2),
        ("a: .inf", "not a number that JSON supports", 1),
        ('{"a": 1e999}', "a number is too large", 1),
        ('{"a": [1,\n', "the text ends too early, it may have been cut off", 2),
        ('{"a": 1,\n"b": 1,\n"a": 2}', "duplicate key 'a'", 3),
        ("a: 1\nb:\n\tc: 1", "a tab indents this line", 3),
        ("a: 1\nb: {drain: @pod:app=web}", "quote a value that begins with '@'", 2),
        ("a: 1\nb: x\x00", "the control character U\\+0000", 2),
        ("a: 1\n\ufeffb: 2", "put '---' between them", 2),
        ("{}\n---\n# c\n  a: 'b\n", "it may have been cut off", 5),
        ("```yaml\na: 1", "a code fence of Markdown, not YAML: remove it", 1),
        ("a:\xa0b\nc: 1", "there is a no-break space", 2),
        ('a: 1\nb: "\\U00110000"', "invalid Unicode character escape", 2),
        ('a: "\\UFFFFFFFF"', "invalid Unicode character escape", 1),
        ("a: \udc80", "U\\+DC80", 1),
        ("!!int x: 1", "not of the type !!int", 1),
        ("a: &a\n*a : 1", "this one is null", 2),
        ("a: *b", "names nothing before it", 1),
        ("a: {b: 1\n", "this is not valid YAML", 2),
        ("? {a: 1}\n: 1", "a key is text", 1),
        ("a: " + "[" * 5000, "nest", 1),
        ("[" * 500 + "]" * 500, "nest", 1),
    ],
)
def test_what_cannot_be_read_says_why_and_where(text: str | bytes, problem: str, line: int) -> None:
    """The remedy is named where there is one."""
    with pytest.raises(MalformedDocument, match=problem) as caught:
        read(text)
    assert caught.value.line == line


@pytest.mark.slow
def test_aliases_of_aliases_end_quickly() -> None:
    """A few lines could stand for billions of values."""
    names = "abcdefghijkl"
    lines = ["a: &a [x, x, x, x, x, x, x, x, x, x]"]
    lines += [
        f"{name}: &{name} [{', '.join(['*' + before] * 10)}]" for before, name in pairwise(names)
    ]
    with pytest.raises(MalformedDocument, match="aliases make more than"):
        read("\n".join(lines))


_VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**63), 2**63) | st.text(),
    lambda inner: (
        st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=80), inner, max_size=3)
    ),
    max_leaves=10,
)


@given(_VALUES, st.booleans())
def test_json_is_read_as_it_was_written(value: Any, plain: bool) -> None:
    """Alone, and as a part of YAML."""
    text = json.dumps({"a": value}, ensure_ascii=plain)
    assert read(text) == [{"a": value}]
    if plain:
        assert read(f"b: {text}") == [{"b": {"a": value}}]


@given(st.text() | st.binary())
def test_any_text_is_read_or_refused(text: str | bytes) -> None:
    """No other error comes of it, and nothing is deeper than promised."""
    try:
        found = read(text)
    except MalformedDocument:
        return
    assert all(_depth(value) <= DEPTH_MAX + 1 for value in found)


def _depth(value: Any) -> int:
    inner = value.values() if isinstance(value, dict) else value if isinstance(value, list) else ()
    return 1 + max((_depth(child) for child in inner), default=0)


@pytest.mark.parametrize("text", ["# c\ra: 1\n", "# c\u2028a: 1\n", '{"a": 1}\t'])
def test_comments_and_spaces_around_a_document_change_nothing(text: str) -> None:
    assert read(text) == [{"a": 1}]
