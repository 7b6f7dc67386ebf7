"""Formats of text in schemas."""

import pytest

from kactors.api.formats import FORMATS


@pytest.mark.parametrize(
    ("name", "valid", "invalid"),
    [
        ("duration", "3 days", "9" * 20 + "h"),
        ("email", "a@b (c)", "a @b"),
        ("ipv4", "01.2.3.4", "1.2.3"),
        ("ipv6", "::ffff:1.2.3.4", "::ffff:01.2.3.4"),
        ("cidr", "01.2.3.4/0008", "1.2.3.4/33"),
    ],
)
def test_formats_accept_what_upstream_accepts(name: str, valid: str, invalid: str) -> None:
    assert FORMATS[name](valid)
    assert not FORMATS[name](invalid)
