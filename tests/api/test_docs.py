"""The manual's page on objects and kinds says what is so."""

import pytest
from sybil import Sybil
from sybil.parsers.markdown import PythonCodeBlockParser

from tests.guides.programs import ROOT

pytestmark = pytest.mark.thorough


def test_every_block_of_the_page_runs() -> None:
    document = Sybil(parsers=[PythonCodeBlockParser()]).parse(ROOT / "docs" / "api.md")
    examples = list(document.examples())

    for example in examples:
        example.evaluate()

    assert len(examples) == 8
    assert all("assert" in example.parsed for example in examples)
