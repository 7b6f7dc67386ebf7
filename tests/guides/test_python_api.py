"""The API reference has an entry for each public name; `tox -e docs` checks its links."""

import inspect
import re
from collections import Counter
from importlib import import_module

import pytest

from kactors import PUBLIC_MODULES
from kactors.actors import Actor, StreamReader
from kactors.faults import Cut
from kactors.scenario import Scenario
from tools.internal_members import internal_members
from tools.python_api import (
    PAGES,
    entries,
    path_of,
    section_items,
    shown_attributes,
    shown_members,
)
from tools.refresh_docs import DOCS
from tools.source_types import field_types, parameter_types

pytestmark = pytest.mark.slow  # they import every public name


def test_each_public_module_has_a_page_that_the_index_lists():
    index = (DOCS / "reference/python_api.md").read_text(encoding="utf-8")

    assert {entry.page for entry in entries()} == set(PUBLIC_MODULES)
    assert sorted(re.findall(r"\(python/(\w+\.rst)\)", index)) == sorted(
        page.name for page in PAGES.iterdir()
    )


@pytest.mark.parametrize("module_name", PUBLIC_MODULES)
def test_every_exported_name_has_an_entry(module_name):
    """A name that several modules export has its entry on the page of one of them."""
    module = import_module(module_name)
    documented = {(entry.name, id(entry.value)) for entry in entries() if entry.is_exported}
    missing = [
        name for name in module.__all__ if (name, id(getattr(module, name))) not in documented
    ]

    assert missing == [], f"add them to the module's page in {PAGES}"


def test_nothing_is_described_twice():
    counts = Counter((entry.name, id(entry.value)) for entry in entries())

    assert [name for (name, _), count in counts.items() if count > 1] == []


def test_a_name_leads_to_the_entry_of_what_its_module_means():
    def path(name, module):
        return path_of(name, module, "kactors.actors")

    assert path("Request", "kactors.actors.actor") == "kactors.actors.Request"
    assert path("Restart", "kactors.faults.host") == "kactors.faults.Restart"
    assert path("World.call", "kactors.runtime.functions") == "kactors.actors.World.call"
    assert path("Entity.request", "kactors.entities.entity") == "kactors.actors.Actor.request"
    assert path("kactors.wire.remote_error", "kactors") == "kactors.actors.remote_error"
    assert path("Outgoing.request", "kactors.actors.reference") is None
    assert path("Kind", "kactors.transport.envelope") is None  # not that of Raft's schedules


def test_types_are_those_of_the_source_with_internal_aliases_spelled_out():
    assert parameter_types(StreamReader.receive_within)["return"] == "EventT | None"
    assert parameter_types(Actor.ref)["target"] == "Address | str | Ref"
    assert field_types(Scenario)["goals"] == "tuple[Always | Eventually, ...]"


def test_internal_members_are_left_out_also_of_subclasses():
    assert list(shown_attributes(StreamReader)) == ["target"]
    assert "receive" in shown_members(StreamReader)
    assert "on_envelope" not in shown_members(StreamReader)
    assert "rules" not in shown_members(Cut)


def test_every_member_that_is_listed_as_internal_exists():
    def exists(owner, name):
        classes = [owner]
        for known in classes:
            classes += known.__subclasses__()
        return (
            any(hasattr(known, name) for known in classes)
            or name in described_attributes(owner)
            or f"self.{name}" in inspect.getsource(owner)
        )

    def described_attributes(owner):
        docstrings = [base.__doc__ for base in owner.__mro__]
        return {name for text in docstrings for name, _ in section_items(text, "Attributes")}

    listed = [(owner, name) for owner, names in internal_members().items() for name in names]
    assert [(owner, name) for owner, name in listed if not exists(owner, name)] == []


def test_the_items_of_a_section_are_read_with_their_continuations():
    docstring = """A pair.

    Attributes:
        left, right: the two
            numbers.
        name: its name.

    Raises:
        ValueError: one is negative.
    """
    assert dict(section_items(docstring, "Attributes")) == {
        "left": "the two numbers.",
        "right": "the two numbers.",
        "name": "its name.",
    }
