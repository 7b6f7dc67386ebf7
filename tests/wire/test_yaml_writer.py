"""The YAML writer: every reader gets back what was written."""

from contextlib import suppress

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.wire.block_yaml import BlockReader, UnusualYaml
from kactors.wire.documents import read_documents
from kactors.wire.yaml_writer import yaml_text
from tests.seeds import usually

LAYOUTS = ("block", "short", "readable")
LOOKALIKES = [
    "y", "N", "on", "null", "~", "", "<<", "=", "08", "0o17", "0x_", "0b-1", "1_000", "12345e6",
    "1e3", "+.5", ".inf", "-.INF", ".NaN", "1:30", "2026-01-31", "2026-1-2 3:04:05", "0o-7",
]  # fmt: skip
SYNTAX = [
    "---", "...", "- ", "? ", ": ", ":", " #", "%YAML", "&a", "*a", "!", "|", ">", "'", '"', "\\",
    "{", "}", "[", "]", ",", " ", "\t", "\n", "\r", "\x85", "\u2028", "\u2029", "\ufeff", "\xa0",
    "\0", "\x1b", "\x7f", "\uffff", "\U0001f600", "word " * 25,
]  # fmt: skip
LONG = ["k" * 2000, "\t" + "\U0001f600" * 120, "\x01" * 120, "9" * 5000, "a\n---\nb\n\n"]

texts = st.one_of(
    st.text(),
    st.text("0123456789_.+-:eExob", max_size=7),
    st.lists(st.sampled_from(LOOKALIKES + SYNTAX), max_size=6).map("".join),
)


def assert_survives(value):
    for layout in LAYOUTS:
        written = yaml_text(value, value, layout=layout)
        assert [document.value for document in read_documents(written.encode())] == [value] * 2
        assert list(yaml.safe_load_all(written)) == [value] * 2
    with suppress(UnusualYaml):
        assert BlockReader().read(yaml_text(value).split("\n")[:-1]) == value


def in_every_position(text):
    return {"mapping": {text: text}, "list": [text, {text: [text]}], text: text}


@pytest.mark.slow
@settings(max_examples=usually(80, nightly=2000), deadline=None)
@given(texts)
def test_every_string_survives_our_readers_and_that_of_pyyaml(text):
    assert_survives(in_every_position(text))


@pytest.mark.slow
@pytest.mark.parametrize("text", LOOKALIKES + SYNTAX + LONG, ids=lambda text: ascii(text[:12]))
def test_a_difficult_string_survives(text):
    assert_survives(in_every_position(text))


@pytest.mark.slow
@given(st.floats(allow_nan=False, allow_infinity=False) | st.integers(-(2**63), 2**63 - 1))
def test_every_number_survives(number):
    assert_survives({"numbers": [number, 1e20, 1e-7]})


@pytest.mark.parametrize("text", LOOKALIKES)
def test_a_string_that_some_parser_takes_for_another_value_is_quoted(text):
    assert yaml_text([text]) == f'- "{text}"\n'


def test_a_shared_object_is_written_twice_and_lines_become_a_block():
    shared = {"ip": "10.0.0.1"}
    assert yaml_text({"b": shared, "a": shared, "c": "x\nz\n"}, sort=True) == (
        "a:\n  ip: 10.0.0.1\nb:\n  ip: 10.0.0.1\nc: |\n  x\n  z\n"
    )
