"""The first line of a replay file that fails only with a planted bug, and names that bug."""

import re
from contextlib import AbstractContextManager, nullcontext
from typing import Final

from kactors.scenario.errors import NothingPlanted
from kactors.search.planting_modules import planting_modules
from kactors.search.user_code import import_from

_MARK: Final = "# kactors replay and kactors shrink plant this bug: "
_MARKED: Final = re.compile(rf"{_MARK}(?P<package>\S+) (?P<name>.*\S)")


def with_mark(source: str, package: str, name: str) -> str:
    """Return the text of a replay file that needs a bug of the corpus in a package."""
    return f"{_MARK}{package} {name}\n{source}"


def planted_for(source: str) -> AbstractContextManager[None]:
    """Return a context in which the code has the bug that a replay file needs; most need none.

    Raises:
        NothingPlanted: the corpus or the bug does not exist.
    """
    marked = _MARKED.match(source)
    if marked is None:
        return nullcontext()
    import_from()
    for module in planting_modules(marked["package"], "PLANTED", NothingPlanted):
        for bug in getattr(module, "PLANTED", ()):
            if bug.id == marked["name"]:
                context: AbstractContextManager[None] = bug.apply()
                return context
    raise NothingPlanted(f"the corpus {marked['package']} has no bug {marked['name']!r}")
