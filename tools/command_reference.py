"""Generates ``docs/reference/commands.md`` from the commands' help texts."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from functools import cache
from inspect import cleandoc
from itertools import chain
from textwrap import dedent

import click

from kactors.cli.chaos.run_release import RunCommand
from kactors.cli.main import GROUPS, main
from kactors.console.search_options import SEARCH_OPTIONS
from kactors.faults.names import MEANINGS
from kactors.faults.vocabulary import VOCABULARY
from kactors.scenario.storms.storm import storm_fault_names
from kactors.testing.maelstrom.nemesis import FAULTS as MAELSTROM_FAULTS
from kactors.testing.raft.schedules.fault_choice import NAMES as RAFT_FAULTS

#: Words of a help text that are code: options, and names with characters that Markdown would take.
_CODE = re.compile(r"`[^`]*`|(?<![\w-])--?[a-z](?:[\w-]*\w)?|[^\s,(]*[<>*_$@]\S*[^\s.,;:)]")
#: An option that so many commands describe alike is described only once.
_SHARED_BY = 4


def search_options() -> str:
    """Return the names of the options that every search has."""
    return ", ".join(f"`--{option.name} {option.metavar}`" for option in SEARCH_OPTIONS)


def shared_options() -> str:
    """Return the table of the options that several commands describe in the same words."""
    return "\n".join(_table(sorted(_shared().items(), key=lambda row: row[0].partition("--")[2])))


def fault_names() -> str:
    """Return the table of the names of faults, with the subjects that have them."""
    subjects = {
        "scenarios": storm_fault_names(),
        "Raft": RAFT_FAULTS.values(),
        "stores": VOCABULARY,
        "Maelstrom": MAELSTROM_FAULTS,
    }
    rows = ["| name | what happens | available for |", "|---|---|---|"]
    for name, meaning in MEANINGS.items():
        having = ", ".join(subject for subject, names in subjects.items() if name in names)
        rows.append(f"| `{name}` | {meaning} | {having} |")
    return "\n".join(rows)


def commands() -> str:
    """Return a section for each group of commands, and one for each command in it."""
    lines: list[str] = []
    for title, names in GROUPS.items():
        lines += [f"## {title}", ""]
        for path, command in _commands_below(main, "kactors", names):
            lines += _section(command, path)
    return "\n".join(lines)


def _commands_below(
    group: click.Group, path: str, names: Iterable[str]
) -> Iterator[tuple[str, click.Command]]:
    """Yield the named commands of a group and their subcommands, each with its full name."""
    for name in names:
        command = group.get_command(click.Context(group), name)
        assert command is not None, f"{name} is in a group"
        if not command.hidden:
            yield f"{path} {name}", command
            if isinstance(command, click.Group):
                yield from _commands_below(command, f"{path} {name}", command.commands)


def _options(command: click.Command) -> list[tuple[str, str]]:
    """Return the names and the description of each option that the help of a command shows."""
    below = getattr(command, "commands", {})
    # The options of a hidden default command are given to its group.
    owners = [command, *(subcommand for subcommand in below.values() if subcommand.hidden)]
    options = [one for owner in owners for one in owner.params if isinstance(one, click.Option)]
    return list(filter(None, (one.get_help_record(click.Context(command)) for one in options)))


@cache
def _shared() -> dict[str, str]:
    """Return the most frequent description of each option that many commands have."""
    every_command = _commands_below(main, "kactors", chain.from_iterable(GROUPS.values()))
    counts = Counter(option for _, command in every_command for option in _options(command))
    shared: dict[str, str] = {}
    for (names, text), count in counts.most_common():
        if count >= _SHARED_BY:
            shared.setdefault(names, text)
    return shared


def _table(options: Iterable[tuple[str, str]]) -> Iterator[str]:
    yield from ("| option | meaning |", "|---|---|")
    for names, text in options:
        cells = (cell.replace("|", "\\|") for cell in (f"`{names}`", _option_text(text)))
        yield f"| {' | '.join(cells)} |"


def _section(command: click.Command, path: str) -> Iterator[str]:
    usage = " ".join((path, *command.collect_usage_pieces(click.Context(command, info_name=path))))
    yield from (f"### `{path}`", "", "```text", usage, "```", "")
    for paragraph in cleandoc(command.help or "").split("\n\n"):
        yield from (*_paragraph(paragraph), "")
    options = _options(command)
    groups = (
        command.option_groups(click.Context(command)) if isinstance(command, RunCommand) else {}
    )
    for heading, group in groups.items():
        yield from (f"**{heading}**", "")
        yield from _option_list([option for option in group if option in options])
    if not groups:
        yield from _option_list(options)


def _option_list(options: list[tuple[str, str]]) -> Iterator[str]:
    """Yield the table of a command's own options, and the names of its shared ones."""
    if own := [option for option in options if option not in _shared().items()]:
        yield from (*_table(own), "")
    if shared := [f"`{option[0]}`" for option in options if option not in own]:
        yield from (f"[Shared options](#shared-options): {', '.join(shared)}.", "")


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
