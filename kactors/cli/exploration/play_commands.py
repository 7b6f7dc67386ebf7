"""The commands that control a played cluster from another terminal."""

from __future__ import annotations

from pathlib import Path
from typing import Any, Final
lazy from functools import partial

import click

from kactors.cli.common.options import DURATION, data_option, namespace_option
from kactors.cli.common.output import echo, echo_data
from kactors.console.safe_output import PRIVATE, note_private, replace_file, report_unwritten
from kactors.console.terminal_text import shell_command
from kactors.play.status_text import change_line, clock_of, incident_lines, line_of, speed_of
lazy from kactors.cluster.live.data_directory import DataDirectory
lazy from kactors.errors import KactorsError
lazy from kactors.play.directory import PlayDirectory, command
lazy from kactors.play.live_page import serve_page
lazy from kactors.runtime.live import run
lazy from kactors.transport.client_names import client_name

#: ``data``: a folder.
play_data_option: Final = click.option(
    "--data",
    type=click.Path(file_okay=False, path_type=Path),
    default="kactors-play",
    envvar="KACTORS_PLAY",
    show_envvar=True,
    show_default=True,
    help="Directory with the kubeconfig of the simulated cluster.",
)
_DURATION: Final = "such as 90s, 10m or 1h30m"


def ask(data: Path, name: str, /, **arguments: Any) -> Any:
    """Send a command to the cluster; return its answer.

    Raises:
        ClickException: the cluster does not exist, or refuses the request.
    """
    try:
        return command(PlayDirectory(data), name, **arguments)
    except KactorsError as problem:
        raise click.ClickException(str(problem)) from problem
    except KeyboardInterrupt:
        raise click.exceptions.Exit(130) from None


@click.command()
@click.argument("duration", type=DURATION)
@play_data_option
def forward(duration: float, data: Path) -> None:
    """Let time run as fast as possible for DURATION.

    The command returns when that time is reached. DURATION is a time such as 90s, 10m or 1h30m.
    """
    echo(line_of(ask(data, "forward", seconds=duration)))


@click.command()
@click.argument("duration", type=DURATION)
@play_data_option
def back(duration: float, data: Path) -> None:
    """Take the cluster back in time by DURATION.

    DURATION is a time such as 90s, 10m or 1h30m. The cluster returns to its state at that time, and
    everything since is discarded. Connections are closed, as after a restart of the API server, so
    clients with watches list again.
    """
    echo(line_of(ask(data, "back", seconds=duration)))


@click.command()
@play_data_option
def stop(data: Path) -> None:
    """Stop the cluster's time, until `kactors play go`.

    The API still answers: each request advances time by the milliseconds that it needs.
    """
    echo(line_of(ask(data, "stop")))


@click.command()
@play_data_option
def go(data: Path) -> None:
    """Resume time after `kactors play stop` or `step`."""
    echo(line_of(ask(data, "go")))


@click.command()
@play_data_option
def step(data: Path) -> None:
    """Run until the next object changes, and stop there.

    The command prints which component changed which fields of which object. Repeat it to follow a
    pod from `kubectl apply` until it runs.
    """
    reply = ask(data, "step")
    for change in reply["changes"]:
        echo(change_line(change))
    echo(line_of(reply) if reply["changes"] else "nothing has changed for 10 minutes")


@click.command()
@click.argument("factor")
@play_data_option
def speed(factor: str, data: Path) -> None:
    """Set how fast time runs.

    FACTOR is the number of virtual seconds per real second, or 'idle': time then moves only while
    all clients wait, as fast as possible.
    """
    try:
        new_speed = speed_of(factor)
    except ValueError as problem:
        raise click.UsageError(str(problem)) from problem
    echo(line_of(ask(data, "speed", speed=new_speed)))


@click.command()
@play_data_option
def status(data: Path) -> None:
    """Show the time, the speed, the leaders and the active faults."""
    reply = ask(data, "status")
    echo(line_of(reply))
    for text, _, begun_s in reply["faults"]:
        echo(f"  since {clock_of(begun_s)}  {text}")
    for text in reply["violations"]:
        echo(f"  violated: {text}")
    if reply.get("incident"):
        for line in incident_lines(ask(data, "incident")):
            echo(f"  {line}")


@click.command()
@click.argument("pod")
@namespace_option
@play_data_option
def why(pod: str, namespace: str, data: Path) -> None:
    """Explain why a pod ended, was restarted or did not start.

    The command shows the chain of causes from a fault or a command to the pod. POD may also be the
    name of a Deployment, StatefulSet or other owner of pods.

    Examples:
      kactors play why web
      kactors play why ledger-0 -n shop
    """
    reply = ask(data, "why", name=pod, namespace=namespace or "default")
    for line in reply["lines"]:
        echo(line)
    if reply["conclusion"]:
        echo(f"The scheduler: {reply['conclusion']}")


@click.command()
@click.argument("description")
@click.option(
    "--for",
    "seconds",
    metavar="DURATION",
    type=DURATION,
    help=f"End the fault after this time, {_DURATION}.  [default: lasts until healed]",
)
@play_data_option
def fault(description: str, seconds: float | None, data: Path) -> None:
    """Inject a fault now.

    DESCRIPTION is a fault with its arguments; `kactors list faults` explains them all. Hosts are
    m1, m2, ... for control plane nodes and n1, n2, ... for worker nodes; @leader is the host of
    etcd's leader. A zone, such as zone-a, stands for all of its hosts. Without --for, the fault
    lasts until `kactors play heal`.

    Examples:
      kactors play fault 'Crash("n3")'
      kactors play fault 'Isolate("zone-a")' --for 2m
      kactors play fault 'Partition(["m1"], ["m2", "m3"])' --for 30s
      kactors play fault 'Bounce("@leader")' --for 1m
    """
    echo(line_of(ask(data, "fault", text=description, seconds=seconds)))


@click.command()
@play_data_option
def heal(data: Path) -> None:
    """End all faults, and restart the hosts that they crashed."""
    echo(line_of(ask(data, "heal")))


@click.command()
@click.argument("file", type=click.Path(dir_okay=False, path_type=Path))
@play_data_option
def save(file: Path, data: Path) -> None:
    """Save the session in FILE as a scenario (a repeatable test).

    The file contains the faults and kubectl's writes with their times. Fill in its goals, which are
    the conditions that the test checks, and run it with `kactors run FILE`.
    """
    text = ask(data, "save", name=file.stem.replace("_", "-"))
    try:
        replace_file(file, text, PRIVATE)
    except OSError as problem:
        report_unwritten(file, problem)
        return
    note_private(file)
    echo(f"saved; run it with: {shell_command('kactors', 'run', file)}")


@click.command()
@click.argument("number", default="0")
@play_data_option
def incident(number: str, data: Path) -> None:
    """Start another outage whose cause you have to find and fix.

    The cluster must have been started with --incident, and is made healthy first. NUMBER selects
    one of the ten incidents; without it, a random one is chosen.
    """
    echo(ask(data, "rehearse", number=number))


@click.command()
@data_option
def page(data: Path) -> None:
    """Serve the web page for a cluster of `kactors up`, until Ctrl-C.

    `kactors play` already serves this page for its simulated cluster, and prints the address. For a
    live cluster the page is the same, except that it cannot control time.
    """
    directory = DataDirectory(data)
    try:
        directory.settings()
        with client_name(directory.pki, None) as host:
            run(partial(serve_page, directory, host, lambda address: echo_data(f"page: {address}")))
    except (KactorsError, OSError) as problem:
        raise click.ClickException(str(problem)) from problem
    except KeyboardInterrupt:
        return


COMMANDS: Final = (
    forward,
    back,
    stop,
    go,
    step,
    speed,
    status,
    why,
    fault,
    heal,
    save,
    incident,
    page,
)
