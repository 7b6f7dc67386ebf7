"""The example of the page on streams runs."""

import pytest
from sybil import Sybil
from sybil.parsers.markdown import PythonCodeBlockParser

from tests.guides.programs import ROOT

pytestmark = pytest.mark.slow


def test_the_example_of_the_page_runs() -> None:
    document = Sybil(parsers=[PythonCodeBlockParser()]).parse(
        ROOT / "docs" / "reference" / "streams.md"
    )
    (example,) = document.examples()

    example.evaluate()
