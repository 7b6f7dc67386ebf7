"""The last words of a program are found in its output."""

import pytest

from kactors.search.signatures import LAST_WORDS


@pytest.mark.parametrize(
    "line", ["KeyError: 'a'", "AssertionError", "json.decoder.JSONDecodeError: Expecting value"]
)
def test_the_last_line_of_a_traceback_is_found(line):
    assert LAST_WORDS.search(f"Traceback:\n    raise ValueError\n{line}\n")[0] == line
