"""The kinds of rows in the table of options."""

import shlex

import attrs


@attrs.frozen
class Row:
    """Options, with their values, that are added to the command line of a mode.

    Attributes:
        beside: further options, which both runs get.
        on: a command line that replaces that of the mode.
    """

    options: str
    beside: str = attrs.field(default="", kw_only=True)
    on: str = attrs.field(default="", kw_only=True)

    @property
    def names(self) -> list[str]:
        """The options without their values."""
        return [word.partition("=")[0] for word in shlex.split(self.options)]

    def each(self) -> list["Row"]:
        """Return a row for each option."""
        words = shlex.split(self.options)
        return [attrs.evolve(self, options=shlex.quote(word)) for word in words]


@attrs.frozen
class Changes(Row):
    """Each option, by itself, changes what the user sees."""


@attrs.frozen
class Shows(Row):
    """The options together make one run, which has a text for each that the run without them lacks.

    This is for expensive runs, and for measurements of speed, of which any two differ.
    """

    texts: tuple[str, ...]


def shows(texts: dict[str, str], **settings: str) -> Shows:
    """Return the row for a text of each option."""
    return Shows(" ".join(texts), tuple(texts.values()), **settings)


@attrs.frozen
class Writes(Row):
    """Each option is given a path, at which the command then writes something."""


@attrs.frozen
class Refused(Row):
    """Each option is a usage error, whose message names it."""


@attrs.frozen
class Warned(Row):
    """Each option gets a warning that it has no effect."""


@attrs.frozen
class ShownBy(Row):
    """Another test shows the effect of the options, such as ``tests/a/test_b.py::test_c``."""

    test: str


@attrs.frozen
class Mode:
    """One way to use a command.

    Attributes:
        line: the words after the name of the command.
        like: the mode that has the rows of the other options, because the same code reads them.
    """

    command: str
    name: str
    line: str
    rows: tuple[Row, ...] = attrs.field(converter=tuple)
    like: str = attrs.field(default="", kw_only=True)

    def __str__(self) -> str:
        return f"{self.command} {self.name}".strip()

    def line_of(self, row: Row) -> str:
        """Return the command line to which the options of a row are added."""
        return " ".join(filter(None, (self.command, row.on or self.line, row.beside)))
