"""Values in upstream's messages."""

import pytest

from kactors.api.field_errors import invalid
from kactors.api.go_text import printed, quoted


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("a", '"a"'),
        ('say "x"', r'"say \"x\""'),
        ("\a\t\n", r'"\a\t\n"'),
        ("\x01é😀", r'"\x01é😀"'),
        ("\u200b", r'"\u200b"'),
        ("\U000e0001", r'"\U000e0001"'),
    ],
)
def test_text_is_quoted_as_go_quotes_it(text: str, shown: str) -> None:
    assert quoted(text) == shown


def test_values_are_printed_as_go_prints_them() -> None:
    """Maps in the order of their keys."""
    assert (
        printed({"b": [1, None, 1.5], "a": {"x": False}}) == "map[a:map[x:false] b:[1 <nil> 1.5]]"
    )


@pytest.mark.parametrize("text", ["100000", "1e+06", "3.0000005e+06", "0.0001", "-1e-05", "0"])
def test_floats_have_an_exponent_from_a_million_on(text: str) -> None:
    assert printed(float(text)) == text
    assert invalid("a", float(text), "").body() == f"Invalid value: {text}"
