"""URLs are read as Go reads them."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.api.go_urls import MalformedUrl, parse_request_uri, parse_url


@pytest.mark.parametrize(
    ("text", "parts"),
    [
        ("https://a.b/c?d=e#f", ("https", "a.b", "", "d=e", "f")),
        ("https://u:p@h:80/x", ("https", "h:80", "u:p", "", "")),
        ("https://[::1]:443/", ("https", "[::1]:443", "", "", "")),
        ("http://[fe80::1%25en0]/", ("http", "[fe80::1%en0]", "", "", "")),
        ("HTTPS://X/", ("https", "X", "", "", "")),
        ("//host/x", ("", "host", "", "", "")),
        ("mailto:a@b", ("mailto", "", "", "", "")),
        ("a/b:c", ("", "", "", "", "")),
        ("", ("", "", "", "", "")),
    ],
)
def test_parts(text: str, parts: tuple[str, ...]) -> None:
    url = parse_url(text)
    assert (url.scheme, url.host, url.user, url.query, url.fragment) == parts


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("25%", 'parse "25%": invalid URL escape "%"'),
        ("https://h/#%zz", 'parse "https://h/#%zz": invalid URL escape "%zz"'),
        ("1a:b/c", 'parse "1a:b/c": first path segment in URL cannot contain colon'),
        ("//a%41", 'parse "//a%41": invalid URL escape "%41"'),
        ("//u%zz@a", 'parse "//u%zz@a": invalid URL escape "%zz"'),
        ("//[1.2.3.4]", 'parse "//[1.2.3.4]": invalid IP-literal'),
        (':"', r'parse ":\"": missing protocol scheme'),
        (":x", 'parse ":x": missing protocol scheme'),
        ("https://u@h:8x/", 'parse "https://u@h:8x/": invalid port ":8x" after host'),
        ("https://[::1/", "parse \"https://[::1/\": missing ']' in host"),
    ],
)
def test_malformed(text: str, problem: str) -> None:
    with pytest.raises(MalformedUrl) as raised:
        parse_url(text)
    assert str(raised.value) == problem


@given(st.text("ab1:/?#%@[]. \x00ü"))
def test_any_text_is_a_url_or_malformed(text: str) -> None:
    """A request's URI is a URL, too, unless only a URL sees a fragment or a host in it."""
    try:
        parse_request_uri(text)
    except MalformedUrl:
        return
    if "#" not in text and not text.startswith("//"):
        parse_url(text)


def test_the_port_follows_the_last_colon_and_a_path_is_escaped_as_a_whole() -> None:
    url = parse_url("//a:1:2/b (c)!")
    assert (url.port, url.path) == ("2", "/b%20%28c%29%21")
