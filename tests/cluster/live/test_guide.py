"""The guide to live clusters keeps what it says."""

import re
from pathlib import Path

import attrs
from click.testing import CliRunner
from sybil import Sybil
from sybil.parsers.markdown import PythonCodeBlockParser

from kactors.cli.main import main
from kactors.cluster.live.events import EVENT_NAMES

PAGE = Path(__file__).parents[3] / "docs" / "guides" / "live_cluster.md"
REFERENCE = PAGE.parents[1] / "reference" / "live_cluster.md"
JSON_PAGE = PAGE.parents[1] / "reference" / "json.md"


def test_every_block_of_the_page_runs() -> None:
    examples = list(Sybil(parsers=[PythonCodeBlockParser()]).parse(REFERENCE).examples())
    assert len(examples) == 1
    for example in examples:
        example.evaluate()


def test_every_command_of_the_page_is_there() -> None:
    text = PAGE.read_text() + REFERENCE.read_text()
    commands = re.findall(r"^\$ kactors (\S+)(.*)$", text, re.MULTILINE)
    assert {name for name, _ in commands} == {"apply", "delete", "get", "kubeconfig", "run", "up"}
    for name, rest in commands:
        told = CliRunner().invoke(main, [name, "--help"]).output
        for option in re.findall(r"(?<= )--?[a-zA-Z-]+", rest):
            assert re.search(rf"(^|[\s,]){option}\b", told), f"{name} has no option {option}"


def test_every_event_of_up_is_on_the_page() -> None:
    section = JSON_PAGE.read_text().partition("## `kactors up`")[2].partition("\n## ")[0]
    rows = re.findall(r"^\| `([a-z]+)` \| (.*?) \|", section, re.MULTILINE)
    fields = {name: re.findall(r"`(\w+)`", written) for name, written in rows}
    assert fields == {
        name: [field.name for field in attrs.fields(event)] for event, name in EVENT_NAMES.items()
    }
