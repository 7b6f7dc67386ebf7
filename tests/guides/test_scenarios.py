"""The guide to scenarios in Python: it runs."""

from pathlib import Path

import pytest
from sybil import Sybil
from sybil.parsers.markdown import PythonCodeBlockParser

pytestmark = pytest.mark.slow

GUIDE = Path(__file__).parents[2] / "docs" / "guides" / "python_scenarios.md"


def test_every_block_of_the_guide_runs() -> None:
    examples = list(Sybil(parsers=[PythonCodeBlockParser()]).parse(GUIDE).examples())

    for example in examples:
        example.evaluate()

    assert len(examples) == 8
