"""The reference of the Python API is complete; `test_pages` checks that it is current."""

import re

from kactors import PUBLIC_MODULES
from kactors.exports import exported_names
from tools.python_api import docstring_as_markdown
from tools.refresh_docs import DOCS


def test_every_exported_name_is_in_the_section_of_its_module():
    _, *parts = re.split(r"(?m)^## `(.+)`$", (DOCS / "python_api.md").read_text(encoding="utf-8"))
    sections = dict(zip(parts[::2], parts[1::2], strict=True))

    assert tuple(sections) == PUBLIC_MODULES
    for module, text in sections.items():
        assert [name for name in exported_names(module) if f"`{name}`" not in text] == []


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
