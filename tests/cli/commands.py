"""Walks over the commands and their options, so that new ones join the tests by themselves."""

from collections.abc import Iterator

import click

from kactors.cli.common.output import OutputPath
from kactors.cli.main import main

#: Paths that need not exist and are no results: inputs, and the state of a running cluster.
_NO_RESULTS = {
    "--admission-control-config-file", "--audit-log-path", "--audit-policy-file", "--bin", "--copy",
    "--data", "--data-dir", "--fault-plan", "--filename", "--scenarios", "--accept-file",
}  # fmt: skip


def _leaves(group: click.Group, words: tuple[str, ...]) -> Iterator[tuple[str, click.Command]]:
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        if isinstance(command, click.Group):
            yield from _leaves(command, (*words, name))
        else:
            yield " ".join((*words, name)), command


COMMANDS = dict(_leaves(main, ()))


def output_options(name: str) -> dict[str, bool]:
    """Return the options for which a command writes something, and whether that is a folder."""
    return {
        option.opts[-1]: option.metavar == "DIR" or not getattr(option.type, "file_okay", True)
        for option in COMMANDS[name].params
        if isinstance(option, click.Option) and option.opts[-1] not in _NO_RESULTS
        if isinstance(option.type, OutputPath | click.Path) or option.metavar in {"FILE", "DIR"}
        if not getattr(option.type, "exists", False)
    }


#: The options of ``kactors run`` that only scenarios have, and those that only manifests have.
FOR_SCENARIOS = ("--replays", "--trace", "--timeline", "--logs")
FOR_MANIFESTS = ("--markdown", "--sarif", "--patches", "--write-events")


def output_words(words: list[str], folder: str) -> list[str]:
    """Return all output options that fit a command line, each with a path in a folder."""
    name = next(name for name in COMMANDS if words[: len(name.split())] == name.split())
    is_release = name == "run" and "--event" in words
    left_out = FOR_SCENARIOS if is_release else FOR_MANIFESTS if name == "run" else ()
    left_out += () if {"--trace", "--generate"} & {*words} else ("--csv", "--pods-csv")
    options = [option for option in output_options(name) if option not in left_out]
    return [word for option in options for word in (option, f"{folder}/{option[2:]}")]
