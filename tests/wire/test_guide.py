"""The guide to messages does what it says."""

import sys
from pathlib import Path
from types import ModuleType

import pytest
from sybil import Sybil
from sybil.parsers.markdown import PythonCodeBlockParser

GUIDE = Path(__file__).parents[2] / "docs" / "reference" / "messages.md"


def test_every_block_of_the_guide_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    """They run in order as one module, in which their classes can be found by name."""
    module = ModuleType("messages_guide")
    monkeypatch.setitem(sys.modules, module.__name__, module)
    examples = list(Sybil(parsers=[PythonCodeBlockParser()]).parse(GUIDE).examples())

    for example in examples:
        exec(example.parsed, vars(module))

    assert len(examples) == 3
