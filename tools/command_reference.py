"""Generates the reference of the commands for ``docs/commands.md`` from their help texts."""

import re
from collections.abc import Iterator
from inspect import cleandoc
from textwrap import dedent

import click

from kactors.cli.main import GROUPS, main
from kactors.faults.names import EARLIER_NAMES, MEANINGS
from kactors.faults.vocabulary import VOCABULARY
from kactors.scenario.storms.storm import STORM_FAULTS
from kactors.search_options import SEARCH_OPTIONS
from kactors.testing.maelstrom.nemesis import FAULTS as MAELSTROM_FAULTS
from kactors.testing.raft.fault_choice import NAMES as RAFT_FAULTS

#: Words of a help text that are code: options, and names with characters that Markdown would take.
_CODE = re.compile(r"`[^`]*`|(?<![\w-])--?[a-z](?:[\w-]*\w)?|[^\s,(]*[<>*_$@]\S*[^\s.,;:)]")


def shared_options() -> str:
    """Return the table of the options that every search has."""
    rows = [f"| `--{one.name} {one.metavar}` | {_prose(one.help)} |" for one in SEARCH_OPTIONS]
    return "\n".join(["| option | meaning |", "|---|---|", *rows])


def fault_names() -> str:
    """Return the table of the names of faults, with the subjects that have them."""
    subjects = {
        "scenarios": STORM_FAULTS,
        "Raft": RAFT_FAULTS.values(),
        "stores": VOCABULARY,
        "Maelstrom": MAELSTROM_FAULTS,
    }
    rows = ["| name | what happens | available for | earlier name |", "|---|---|---|---|"]
    for name, meaning in MEANINGS.items():
        having = ", ".join(subject for subject, names in subjects.items() if name in names)
        earlier = ", ".join(f"`{old}`" for old, new in EARLIER_NAMES.items() if new == name)
        rows.append(f"| `{name}` | {meaning} | {having} | {earlier} |")
    return "\n".join(rows)


def commands() -> str:
    """Return a section for each group of commands, and one for each command in it."""
    lines: list[str] = []
    for title, names in GROUPS.items():
        lines += [f"## {title}", ""]
        for name in names:
            command = main.get_command(click.Context(main), name)
            assert command is not None, f"{name} is in a group"
            lines += _sections(command, f"kactors {name}")
    return "\n".join(lines)


def _sections(command: click.Command, path: str) -> Iterator[str]:
    context = click.Context(command, info_name=path)
    usage = " ".join((path, *command.collect_usage_pieces(context)))
    yield from (f"### `{path}`", "", "```text", usage, "```", "")
    for paragraph in cleandoc(command.help or "").split("\n\n"):
        yield from (*_paragraph(paragraph), "")
    below = getattr(command, "commands", {})
    # The options of a hidden default command are given to its group.
    owners = [command, *(subcommand for subcommand in below.values() if subcommand.hidden)]
    options = [one for owner in owners for one in owner.params if isinstance(one, click.Option)]
    if records := list(filter(None, (one.get_help_record(context) for one in options))):
        yield from ("| option | meaning |", "|---|---|")
        for names, text in records:
            cells = (cell.replace("|", "\\|") for cell in (f"`{names}`", _option_text(text)))
            yield f"| {' | '.join(cells)} |"
        yield ""
    for name, subcommand in below.items():
        if not subcommand.hidden:
            yield from _sections(subcommand, f"{path} {name}")


def _paragraph(text: str) -> Iterator[str]:
    """Yield a paragraph of a help text; its indented lines become a block."""
    heading, _, rest = text.partition("\n")
    if text.startswith(" "):
        yield from ("```text", dedent(text), "```")
    elif rest.startswith(" "):
        yield from (_prose(heading), "", "```text", dedent(rest), "```")
    else:
        yield _prose(text)


def _option_text(text: str) -> str:
    """Return the help of an option as Markdown, with its default and range in parentheses."""
    sentences, *extras = text.split("  [")
    notes = "; ".join(extra.removesuffix("]") for extra in extras)
    return _prose(f"{sentences} ({notes})" if notes else sentences)


def _prose(text: str) -> str:
    """Return a help text as Markdown."""
    return _CODE.sub(lambda code: code[0] if code[0][0] == "`" else f"`{code[0]}`", text)
