"""The bytes of users' files become the same text, whether they are read whole or as a stream."""

import io

import pytest

from kactors.system import decoding
from kactors.system.decoding import NotText, decode_text, text_blocks, text_lines

#: In UTF-16, the character U+010A contains the byte of a newline.
TEXT = "# a\u010a: ä\r\n\r\nb: \U0001f600\u2028\rlast"


@pytest.fixture(params=[5, decoding.BLOCK_BYTES], autouse=True)
def _block_size(request, monkeypatch):
    monkeypatch.setattr(decoding, "BLOCK_BYTES", request.param)


@pytest.mark.parametrize("mark", ["", "\ufeff"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be", "utf-32-le"])
def test_each_encoding_of_unicode_gives_the_same_text(mark, encoding):
    data = (mark + TEXT).encode(encoding)
    lines = ["# a\u010a: ä\n", "\n", "b: \U0001f600\u2028\n", "last"]

    assert decode_text(data) == TEXT
    assert list(text_lines(io.BytesIO(data))) == lines


@pytest.mark.parametrize("data", [b"", "".encode("utf-8-sig"), "".encode("utf-16")])
def test_an_empty_file_has_no_blocks(data):
    assert decode_text(data) == ""
    assert list(text_blocks(io.BytesIO(data))) == []


@pytest.mark.parametrize("read", [decode_text, lambda data: list(text_lines(io.BytesIO(data)))])
@pytest.mark.parametrize(
    ("data", "encoding"),
    [
        ("a: 1\nb: 2\nc: ä\nd: 4\n".encode("cp1252"), "UTF-8"),
        ("a: 1\nb: 2\nc: ä".encode("utf-8-sig")[:-1], "UTF-8"),
        ("a: \u010a\nb: 2\nc: 3".encode("utf-16")[:-1], "UTF-16"),
    ],
)
def test_invalid_bytes_are_reported_with_their_line(read, data, encoding):
    with pytest.raises(NotText, match=f"^this text is not {encoding}: save it as UTF-8$") as raised:
        read(data)

    assert raised.value.line == 3


def test_lenient_decoding_replaces_invalid_bytes():
    assert decode_text(b"kind: \xe4", lenient=True) == "kind: \ufffd"
