"""The options of all searches for click, and checks of which options were given."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from functools import partial, wraps
from pathlib import Path
from typing import Any, Final

import click
from click.core import ParameterSource

from kactors.cli.common.frame import with_verdict
from kactors.cli.common.output import OutputPath, warn
from kactors.console.search_options import (
    ACCEPT,
    ACCEPT_FILE,
    FAULT,
    JUNIT,
    MAX_TIME,
    REPLAYS,
    REPORT,
    SearchOption,
)
from kactors.evidence.acceptance import Acceptance


class Parsed(click.ParamType[Any]):
    """The type of values that a function parses; its ValueError becomes a usage error."""

    name = "text"

    def __init__(self, parse: Callable[[str], Any]) -> None:
        self._parse = parse

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Return the parsed value; a default may be parsed already."""
        try:
            return self._parse(value) if isinstance(value, str) else value
        except ValueError as problem:
            self.fail(str(problem), param, ctx)


def is_given(name: str) -> bool:
    """Return whether the command line has a parameter, by its name in the function."""
    return click.get_current_context().get_parameter_source(name) is ParameterSource.COMMANDLINE


def given_options(names: Collection[str]) -> list[str]:
    """Return the options that the command line has for these parameters."""
    context = click.get_current_context()
    return [
        (context.params.get(name) is False and "".join(parameter.secondary_opts))
        or parameter.opts[-1]
        for parameter in context.command.params
        if (name := parameter.name or "") in names and is_given(name)
    ]


def refuse_given(names: Collection[str], reason: str) -> None:
    """End the command if it was given one of the parameters; the reason follows the option."""
    if options := given_options(names):
        raise click.UsageError(f"{options[0]} {reason}")


def warn_given(names: Collection[str], circumstance: str) -> None:
    """Warn that these parameters have no effect in some circumstance, if they were given."""
    warn(f"{option} has no effect {circumstance}" for option in given_options(names))


def shared_option[CommandT: Callable[..., Any]](
    definition: SearchOption,
    *declarations: str,
    default: Any = None,
    default_text: str = "",
    **settings: Any,
) -> Callable[[CommandT], CommandT]:
    """Return a shared option; a command chooses only its default.

    Args:
        declarations: a short name, or the name of the parameter.
        default_text: describes the default in the help; otherwise it is shown as it is.
    """
    shown = default_text or ("" if default is None else str(default))
    settings.setdefault("type", Parsed(definition.parse))
    text = definition.help
    if shown:
        text += f"  [default: {shown}]"
    return click.option(
        *declarations,
        f"--{definition.name}",
        metavar=definition.metavar,
        help=text,
        **settings,
        **({} if default is None else {"default": default}),
    )


def accept_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add ``--accept`` and ``--accept-file``, which the command receives as ``acceptance``."""

    @with_verdict
    @shared_option(ACCEPT, multiple=True)
    @shared_option(ACCEPT_FILE, multiple=True)
    @wraps(command)
    def call(*arguments: Any, **values: Any) -> Any:
        acceptance = Acceptance.of(values.pop("accept"), values.pop("accept_file"))
        return command(*arguments, acceptance=acceptance, **values)

    return call


def _flattened(
    _context: click.Context, _option: click.Parameter, lists: Sequence[Sequence[str]]
) -> tuple[str, ...]:
    return tuple(dict.fromkeys(name for names in lists for name in names))


#: ``faults``: names; empty if none was given.
fault_option: Final = partial(shared_option, FAULT, "faults", multiple=True, callback=_flattened)
#: ``max_time``: seconds, or None.
max_time_option: Final = partial(shared_option, MAX_TIME, default_text="no limit")
#: ``report``: a page for people.
report_option: Final = shared_option(REPORT, type=OutputPath())
#: ``junit``: the result for continuous integration.
junit_option: Final = shared_option(JUNIT, type=OutputPath())
#: ``replays``: a folder, which need not exist.
replays_option: Final = shared_option(REPLAYS, default=Path("replays"))
