"""The options for the level of detail of a simulated cluster."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import attrs
import click

lazy from kactors.scenario.detail import with_detail
lazy from kactors.scenario.loader import LoadedScenario

#: ``detail``: None keeps the level of the topology. The choices are written out, because the help
#: should not wait for the import of a cluster.
detail_option = click.option(
    "--detail",
    type=click.Choice(("exact", "fast")),
    help="Level of detail. 'fast' replaces the etcd members by a single store, and skips the "
    "simulation of healthy links.  [default: as in the scenario]",
)

_lean_option = click.option(
    "--lean/--no-lean",
    default=None,
    help="Save writes in large clusters: skip the Events of built-in components, and the "
    "short-lived statuses of starting pods.",
)


def detail_options[CommandT: Callable[..., Any]](command: CommandT) -> CommandT:
    """Add ``detail`` and ``lean``; each is None unless it is given."""
    return detail_option(_lean_option(command))


def at_detail(loaded: LoadedScenario, detail: str | None, lean: bool | None) -> LoadedScenario:
    """Return a loaded scenario with the values of `detail_options`."""
    return attrs.evolve(loaded, scenario=with_detail(loaded.scenario, detail, lean))
