"""The reference of the Python API is complete; `test_pages` checks that it is current."""

import inspect
import re

from kactors import PUBLIC_MODULES
from kactors.interpreter.exports import exported_names
from tools.internal_members import internal_members
from tools.python_api import docstring_as_markdown
from tools.refresh_docs import DOCS


def test_every_exported_name_is_in_the_section_of_its_module():
    _, *parts = re.split(
        r"(?m)^## `(.+)`$", (DOCS / "reference/python_api.md").read_text(encoding="utf-8")
    )
    sections = dict(zip(parts[::2], parts[1::2], strict=True))

    assert sorted(sections) == sorted(PUBLIC_MODULES)
    for module, text in sections.items():
        assert [name for name in exported_names(module) if f"`{name}`" not in text] == []


def entry(name):
    text = (DOCS / "reference/python_api.md").read_text(encoding="utf-8")
    return text.partition(f"### `{name}`\n")[2].partition("\n#")[0]


def test_parameters_fields_and_results_have_their_types():
    assert "`async receive_within(seconds: float) -> EventT | None`" in entry("StreamReader")
    assert "`target: Address`" in entry("StreamReader")
    assert "heartbeat: float = 10.0" in entry("StreamTiming")


def test_an_internal_type_alias_is_spelled_out():
    assert "goals: tuple[Always | Eventually, ...] = ()" in entry("Scenario")
    assert "`ref(target: Address | str | Ref, " in entry("System")


def test_internal_members_are_left_out_also_of_subclasses():
    assert not re.search(r"`(heard|on_envelope)\b|class StreamReader", entry("StreamReader"))
    assert "class Cut(" in entry("Cut")
    assert "`rules" not in entry("Cut")


def test_every_member_that_is_listed_as_internal_exists():
    def exists(owner, name):
        classes = [owner]
        for known in classes:
            classes += known.__subclasses__()
        return any(hasattr(known, name) for known in classes) or (
            f"self.{name}" in inspect.getsource(owner)
        )

    listed = [(owner, name) for owner, names in internal_members().items() for name in names]
    assert [(owner, name) for owner, name in listed if not exists(owner, name)] == []


def test_the_sections_of_a_docstring_become_lists_and_code():
    docstring = """Return the ``sum``.

    Args:
        left: the first
            number.

    Raises:
        ValueError: it is negative.

    Example:
        >>> add(1)
        1
    """
    assert docstring_as_markdown(docstring) == [
        "Return the `sum`.",
        "- `left`: the first number.",
        "- Raises `ValueError`: it is negative.",
        "```text\n>>> add(1)\n1\n```",
    ]
