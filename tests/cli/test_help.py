"""Help texts: each can be read by somebody who knows nothing but Kubernetes."""

import re
from collections.abc import Iterator

import click
import pytest

from kactors.cli.main import COMMANDS, GROUPS, LazyGroup, main

#: Openings that only finish the phrase before them.
FRAGMENT = re.compile(r"(Of|And|Or|But|So|Its|Their|It|They|In which|Where|What|Which|Whose|How)\b")
#: Defaults that are told in other words than the option's type has.
UNCLEAR = re.compile(r"unless (said|given)|\bsaid\b|\bso many\b|\bwhat is known\b")
#: Words of our own for things that the field has a name for.
PRIVATE = re.compile(r"\b(mended|rights|chance|anew|stand-ins?|held)\b|(?<![:-])\bmasters?\b(?!-)")
#: `kactors --help` has 80 columns.
SUMMARY_MAX = 64


def commands(command: click.Command, path: str) -> Iterator[tuple[str, click.Command]]:
    """Yield a command and those below it, with their names."""
    yield path, command
    if isinstance(command, click.Group):
        for name in command.list_commands(click.Context(command)):
            below = command.get_command(click.Context(command), name)
            assert below is not None
            yield from commands(below, f"{path} {name}")


def objections(command: click.Command) -> Iterator[str]:
    """Yield what is wrong with the help texts of one command."""
    context = click.Context(command, info_name=command.name)
    text = command.help or ""
    summary = text.partition("\n\n")[0].replace("\n", " ")
    if len(summary) > SUMMARY_MAX:
        yield f"the summary has {len(summary)} characters: {summary}"
    yield from _of_phrase(summary)
    helps = (getattr(parameter, "help", None) or "" for parameter in command.params)
    for word in PRIVATE.finditer(" ".join((text, *helps))):
        yield f"use the field's own word for {word[0]!r}"
    for parameter in command.params:
        if not isinstance(parameter, click.Option) or parameter.hidden:
            continue
        name = parameter.opts[-1]
        words, _, default = (parameter.help or "").partition("  [default: ")
        for objection in _of_phrase(words):
            yield f"{name}: {objection}"
        shown = default or parameter.get_help_extra(context).get("default")
        if _has_default(parameter) and not shown:
            yield f"{name}: its default is not shown: {words}"


def _has_default(option: click.Option) -> bool:
    """Return whether an option with a value has a default that is worth telling."""
    return not option.is_flag and option.to_info_dict()["default"] not in (None, "", (), [])


def _of_phrase(text: str) -> Iterator[str]:
    if not text[:1].isupper() and not text.startswith("'"):
        yield f"does not begin with a capital: {text!r}"
    if not text.endswith("."):
        yield f"does not end with a period: {text!r}"
    if FRAGMENT.match(text):
        yield f"is no phrase of its own: {text!r}"
    if UNCLEAR.search(text):
        yield f"say it plainly: {text!r}"


@pytest.mark.parametrize("name", COMMANDS)
def test_help_texts_are_phrases_of_their_own(name: str) -> None:
    assert isinstance(main, LazyGroup)
    command = main.get_command(click.Context(main), name)
    assert command is not None

    found = [
        f"{path} {objection}"
        for path, one in commands(command, name)
        for objection in objections(one)
    ]

    assert found == []


def test_riddles_are_objected_to() -> None:
    @click.command()
    @click.option("--seed", default=1, help="Of all that is chance.")
    @click.option("--nodes", default=3, show_default=True, help="how many")
    @click.option("--data", help="The directory; 'here' unless said.")
    @click.option("--fine", default=1, help="Number of nodes.  [default: 1]")
    def riddle() -> None:
        """Do."""

    found = list(objections(riddle))

    assert len(found) == 6
    assert found.pop(0) == "use the field's own word for 'chance'"
    assert found[0] == "--seed: is no phrase of its own: 'Of all that is chance.'"
    assert found[1].startswith("--seed: its default is not shown")
    assert not any("--fine" in text for text in found)


def test_every_command_has_one_group() -> None:
    """The overview names each of them once."""
    names = [name for names in GROUPS.values() for name in names]

    assert len(names) == len(set(names)) == len(COMMANDS)
