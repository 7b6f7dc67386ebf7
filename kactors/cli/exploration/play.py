"""``kactors play``: runs a simulated cluster for kubectl, with control over its time."""

from __future__ import annotations

from pathlib import Path
from typing import Final

import click

from kactors.cli.common.detail import detail_options
from kactors.cli.common.options import kubernetes_option, seed_option
from kactors.cli.common.scenarios import images_option
from kactors.cli.common.searching import search_errors
from kactors.cli.common.shared_options import (
    Parsed,
    fault_option,
    is_given,
    shared_option,
    warn_given,
)
from kactors.cli.exploration.play_commands import COMMANDS, play_data_option
from kactors.console.search_options import REPORT
from kactors.play.status_text import speed_of
lazy from kactors.errors import KactorsError
lazy from kactors.play.incidents import rehearsal
lazy from kactors.play.opening import (
    Opening,
    at_detail,
    opened,
    plain_cluster,
    with_images,
    with_release,
    with_storm,
)
lazy from kactors.play.pace import IDLE
lazy from kactors.play.session import Session
lazy from kactors.play.world_process import WorldSettings

#: The default command of `kactors play`.
_START: Final = "start"


class _PlayGroup(click.Group):
    """A command group whose default command starts a cluster."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Insert the default command if none is given."""
        if not args or (args[0] not in self.commands and args[0] not in ("--help", "-h")):
            args = [_START, *args]
        return super().parse_args(ctx, args)

    def collect_usage_pieces(self, ctx: click.Context) -> list[str]:
        """Return the usage text after the command's name."""
        return ["[OPTIONS] [SCENARIO | DUMP] | COMMAND ...", *super().collect_usage_pieces(ctx)[2:]]

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the options of the default command, then the other commands."""
        click.Command.format_options(self.commands[_START], ctx, formatter)
        self.format_commands(ctx, formatter)


@click.group(cls=_PlayGroup)
def play() -> None:
    """Run a simulated cluster for kubectl, helm and operators.

    Clients see an ordinary cluster, but you control its time: it runs at any speed, stops, jumps
    forward and goes back. The commands below do so from another terminal. SCENARIO is a name from
    `kactors list` or a file; DUMP is the output of `kubectl get nodes,pods,... -A -o yaml`, whose
    cluster is recreated.

    Examples:
      kactors play
      kactors play --nodes 1000 --speed 10
      kactors play zone-loss
      kactors play --images images.tar
      kactors play forward 10m
      kactors play fault 'Partition(["m1"], ["m2", "m3"])' --for 30s
      kactors play back 5m
    """


@play.command(name=_START, hidden=True)
@click.argument("source", metavar="[SCENARIO|DUMP]", required=False)
@click.option(
    "--masters",
    type=click.IntRange(1, 7),
    default=3,
    show_default=True,
    help="Number of control plane nodes.",
)
@click.option(
    "--nodes",
    type=click.IntRange(0, 5000),
    default=10,
    show_default=True,
    help="Number of worker nodes.",
)
@kubernetes_option
@detail_options
@click.option(
    "--speed",
    metavar="FACTOR|idle",
    type=Parsed(speed_of),
    default="1",
    show_default=True,
    help="Virtual seconds per real second. With 'idle', time moves only while all clients wait, as "
    "fast as possible.",
)
@click.option("--stopped", is_flag=True, help="Start with time stopped.")
@seed_option
@click.option(
    "--incident",
    metavar="[NUMBER]",
    is_flag=False,
    flag_value="0",
    help="Start with an outage whose cause you have to find and fix; random without a NUMBER.",
)
@click.option(
    "--exec",
    "command",
    metavar="COMMAND",
    help="Run a command with KUBECONFIG set and speed 'idle', then exit with its status.",
)
@click.option("--storm", is_flag=True, help="Inject random faults; the seed determines them.")
@fault_option(default_text="none, or all with --storm")
@shared_option(REPORT)
@images_option
@play_data_option
def start(
    source: str | None,
    masters: int,
    nodes: int,
    kubernetes: str | None,
    speed: float,
    seed: int,
    incident: str | None,
    command: str | None,
    faults: tuple[str, ...],
    report: Path | None,
    images: tuple[str, ...],
    data: Path,
    *,
    stopped: bool,
    storm: bool,
    detail: str | None,
    lean: bool | None,
) -> None:
    """Start a cluster and run it until Ctrl-C."""
    if source is not None and incident is not None:
        raise click.UsageError("--incident has its own cluster: leave out the scenario")
    if source is not None or incident is not None:
        warn_given(["masters", "nodes"], "with a scenario, dump or incident, which has its cluster")
    try:
        opening: Opening
        if incident is not None:
            opening = rehearsal(incident)
        elif source is not None:
            opening = opened(source)
        else:
            opening = plain_cluster(masters, nodes)
        if kubernetes is not None:
            opening = with_release(opening, kubernetes)
        opening = at_detail(opening, detail, lean)
        if storm or faults:
            with search_errors():
                opening = with_storm(opening, faults)
        if images:
            opening = with_images(opening, images)
        pace = speed if is_given("speed") or command is None else IDLE
        settings = WorldSettings(opening, seed, speed=pace, stopped=stopped)
        raise SystemExit(Session(data, settings, command, report).run())
    except (KactorsError, OSError) as problem:
        raise click.ClickException(str(problem)) from problem


for _command in COMMANDS:
    play.add_command(_command)
