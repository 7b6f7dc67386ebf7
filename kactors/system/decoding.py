"""Turns the bytes of users' files into text.

A file is UTF-8, with or without a byte-order mark, or UTF-16 or UTF-32. `json.detect_encoding`
tells them apart. It knows nothing of JSON, and follows the same rule as YAML's specification.
"""

import codecs
import io
import json
from collections.abc import Iterator
from typing import Final

#: A stream is read in blocks of this size.
BLOCK_BYTES: Final = 1 << 16


class NotText(ValueError):
    """Bytes are not valid in the encoding of their file. The caller adds the file's name.

    Attributes:
        problem: the description of the error. It does not quote the bytes, which may be a secret.
        remedy: what the user should do.
        line: where, from 1.
    """

    remedy: Final = "save it as UTF-8"

    def __init__(self, problem: str, line: int) -> None:
        super().__init__(problem, line)
        self.problem = problem
        self.line = line

    def __str__(self) -> str:
        return f"{self.problem}: {self.remedy}"


def decode_text(data: bytes, *, lenient: bool = False) -> str:
    """Return the text of a file, without its byte-order mark. Line ends stay as they are.

    Args:
        lenient: whether to replace invalid bytes instead of raising an error. This is for callers
            that only want to find out what kind of file it is.

    Raises:
        NotText: the bytes are not text.
    """
    try:
        return data.decode(json.detect_encoding(data), "replace" if lenient else "strict")
    except UnicodeDecodeError as error:
        raise _not_text(error, first_line=1) from None


def text_blocks(stream: io.Reader[bytes], *, may_be_cut: bool = False) -> Iterator[str]:
    """Yield the text of a stream in blocks, none of them empty. Every line end becomes a newline.

    Args:
        may_be_cut: whether the stream may end within a character, which is then left out.

    Raises:
        NotText: the bytes are not text.
    """
    data = stream.read(BLOCK_BYTES)
    characters = codecs.getincrementaldecoder(json.detect_encoding(data))()
    decoder = io.IncrementalNewlineDecoder(characters, translate=True)
    line = 1
    while True:
        try:
            block = decoder.decode(data, final=not data and not may_be_cut)
        except UnicodeDecodeError as error:
            raise _not_text(error, first_line=line) from None
        if block:
            yield block
        if not data:
            return
        line += block.count("\n")
        data = stream.read(BLOCK_BYTES)


def text_lines(stream: io.Reader[bytes]) -> Iterator[str]:
    """Yield the lines of a stream, as iterating over a text file does.

    Raises:
        NotText: the bytes are not text.
    """
    unfinished: list[str] = []
    for block in text_blocks(stream):
        finished, newline, rest = block.rpartition("\n")
        if newline:
            yield from io.StringIO("".join([*unfinished, finished, newline]))
            unfinished.clear()
        unfinished.append(rest)
    if last := "".join(unfinished):
        yield last


def _not_text(error: UnicodeDecodeError, first_line: int) -> NotText:
    before = error.object[: error.start].decode(error.encoding, "replace")
    encoding = error.encoding.upper().removesuffix("-LE").removesuffix("-BE")
    return NotText(f"this text is not {encoding}", first_line + before.count("\n"))
