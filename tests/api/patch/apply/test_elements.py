"""Elements of paths in ``fieldsV1``, by the rows of upstream's tests (Apache License 2.0)."""

from pathlib import Path

import pytest

from kactors.api.patch.apply.managers import fields_of, to_fields_v1
from tests.tables import rows

CASES = list(rows(Path(__file__).parent / "cases" / "elements.jsonl"))


def _of(kind: str) -> list[list[object]]:
    return [given for name, *given in CASES if name == kind]


def test_elements_are_written_as_they_are_read() -> None:
    """With letters of all languages, and values of all types."""
    sets = [{text: {}} for (text,) in _of("element")]
    assert [to_fields_v1(fields_of(replica_set)) for replica_set in sets] == sets


@pytest.mark.parametrize("text", [text for (text,) in _of("senseless")])
def test_elements_that_make_no_sense(text: str) -> None:
    """Those of unknown types are left out, for a newer version may have written them."""
    with pytest.raises(ValueError, match="no element of a path"):
        fields_of({text: {}})
    assert fields_of({"r:Hello": {}}) == frozenset()


def test_sets_are_brought_into_one_form() -> None:
    """Whatever the spaces in them, and the order of their keys."""
    for given, expected in _of("set"):
        assert to_fields_v1(fields_of(given)) == expected
