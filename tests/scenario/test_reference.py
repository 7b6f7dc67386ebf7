"""The reference of scenarios: complete, true, and the same in the manual."""

from inspect import getmembers
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

import kactors.scenario
from kactors.cli.chaos import list as list_command
from kactors.cli.main import main
from kactors.client import Controller
from kactors.cluster.knobs import KNOBS
from kactors.cluster.topology import Topology
from kactors.scenario import Scenario
from kactors.scenario.reference import TOPICS, ReferenceEntry, as_markdown, entries
from kactors.scenario.reference_texts import EXAMPLES
from kactors.scheduler.framework.plugin import Plugin

PAGE = Path(__file__).parents[2] / "docs" / "reference" / "goals_and_faults.md"
#: Names that scenarios import to write their own classes, or that stand within others.
NOT_LISTED = {"Direction", "EtcdStep", "Fault", "FaultPlan", "Messages", "Predicate", "Scenario",
              "History", "Step", "Undecided", "View"}  # fmt: skip


class MyController(Controller):
    """A user's controller, for examples."""


class MyPlugin(Plugin):
    """A user's plugin, for examples."""

    name = "MyPlugin"


def my_client(history: object) -> None:
    """Do nothing: a user's client, for examples."""


@pytest.fixture(scope="module")
def written() -> list[ReferenceEntry]:
    """Return all entries that have an example."""
    return [entry for topic in TOPICS for entry in entries(topic) if entry.example]


def test_every_example_can_be_evaluated(written: list[ReferenceEntry]) -> None:
    """With what `kactors.scenario` has; it uses what it is an example of."""
    known = {**vars(kactors.scenario), "MyController": MyController, "MyPlugin": MyPlugin}
    known["my_client"] = my_client
    for entry in written:
        found = eval(entry.example, known)
        assert entry.name in entry.example
        if isinstance(found, dict):
            Scenario(name="x", workload=(found,))


def test_every_parameter_has_a_meaning(written: list[ReferenceEntry]) -> None:
    missing = [
        f"{entry.name}.{parameter.name}"
        for entry in written
        for parameter in entry.parameters
        if not parameter.text
    ]
    assert missing == []
    assert all(entry.text.strip(": ") for topic in TOPICS for entry in entries(topic))


def test_everything_that_scenarios_can_import_is_listed(written: list[ReferenceEntry]) -> None:
    listed = {entry.name for entry in written}
    exported: dict[str, Any] = {
        name: value
        for name, value in getmembers(kactors.scenario)
        if name[0].isupper() and isinstance(value, type) and not issubclass(value, Exception)
    }

    assert set(exported) - listed == NOT_LISTED
    assert set(EXAMPLES) <= listed


def test_each_knob_can_be_turned_as_its_example_says() -> None:
    for entry in entries("knobs"):
        topology = eval(entry.example, vars(kactors.scenario))
        assert isinstance(topology, Topology)
        assert dict(topology.knobs) == {entry.name: KNOBS[entry.name].extremes[0]}


def test_the_manual_names_every_topic_and_has_a_row_for_every_entry() -> None:
    assert ", ".join(TOPICS) in PAGE.read_text(encoding="utf-8")
    rows = [line for line in as_markdown().splitlines() if line.startswith("| ")]
    assert len(rows) == sum(len(entries(topic)) + 1 for topic in TOPICS if topic != "words")


def test_a_topic_is_listed_in_the_terminal() -> None:
    """With parameters, units and examples; a name that there is not is an error."""
    assert tuple(TOPICS) == list_command.TOPICS
    done = CliRunner().invoke(main, ["list", "faults", "Reorder"])
    assert done.exit_code == 0
    assert "spread [seconds]: up to how many seconds late" in done.output
    assert "    >>> Reorder('m1', 'm2', 0.2, start=At(5), end=For(10))" in done.output
    assert "All faults have:" in done.output
    wrong = CliRunner().invoke(main, ["list", "goals", "Ready2"])
    assert wrong.exit_code == 2
    assert "there is Ready" in wrong.output
