"""The options of all searches for click, and the hidden earlier spellings of options."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial, wraps
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, TypeVar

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

if TYPE_CHECKING:
    _AnyType = click.ParamType[Any]
else:
    _AnyType = click.ParamType  # generic since click 8.5

CommandT = TypeVar("CommandT", bound=Callable[..., Any])

_SPELLINGS: Final = "kactors.spellings"


class Parsed(_AnyType):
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


class RenamedOption(click.Option):
    """An option that also accepts its earlier spellings, which no help shows.

    Attributes:
        earlier: these spellings.
        definition: the shared option that this one is; None if a single command has it.
    """

    def __init__(
        self,
        declarations: Sequence[str],
        *,
        earlier: Sequence[str] = (),
        definition: SearchOption | None = None,
        **settings: Any,
    ) -> None:
        super().__init__(declarations, **settings)
        self.earlier = tuple(earlier)
        self.definition = definition

    def add_to_parser(self, parser: Any, ctx: click.Context) -> None:
        """Give each spelling a value of its own, so that a conflict can be seen."""
        super().add_to_parser(parser, ctx)
        action = "append" if self.multiple else "store"
        for spelling in self.earlier:
            parser.add_option(obj=self, opts=[spelling], dest=spelling, action=action)

    def consume_value(self, ctx: click.Context, opts: Mapping[str, Any]) -> Any:
        """Return the value of whichever spelling was given; two different ones are an error."""
        name, present = self.name or "", self.opts[-1]
        keys = {present: name} | {spelling: spelling for spelling in self.earlier}
        given = {spelling: opts[key] for spelling, key in keys.items() if key in opts}
        if not given:
            return super().consume_value(ctx, opts)
        (first, value), *others = given.items()
        for other, other_value in others:
            if self.type_cast_value(ctx, other_value) != self.type_cast_value(ctx, value):
                raise click.UsageError(
                    f"{first} and {other} are two names of one option, and have different "
                    f"values: give only {present}",
                    ctx,
                )
        ctx.meta.setdefault(_SPELLINGS, {})[name] = first
        return super().consume_value(ctx, {name: value})


def spelling_of(name: str) -> str | None:
    """Return the spelling in which a `RenamedOption` was given; None if it was not."""
    spelling: str | None = click.get_current_context().meta.get(_SPELLINGS, {}).get(name)
    return spelling


def is_given(name: str) -> bool:
    """Return whether the command line has a parameter, by its name in the function."""
    return click.get_current_context().get_parameter_source(name) is ParameterSource.COMMANDLINE


def given_options(names: Collection[str]) -> list[str]:
    """Return the options that the command line has for these parameters."""
    context = click.get_current_context()
    return [
        spelling_of(name)
        or (context.params.get(name) is False and "".join(parameter.secondary_opts))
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


def shared_option(
    definition: SearchOption,
    *declarations: str,
    default: Any = None,
    default_text: str = "",
    **settings: Any,
) -> Callable[[CommandT], CommandT]:
    """Return a shared option; a command chooses only its default and its earlier spellings.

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
        cls=RenamedOption,
        definition=definition,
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
