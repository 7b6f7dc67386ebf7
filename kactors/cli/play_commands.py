"""The commands that control a played cluster from another terminal."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import Any, Final

import click

from kactors.cli.options import DURATION, data_option, namespace_option
from kactors.cli.output import echo

#: ``data``: a folder.
play_data_option: Final = click.option(
    "--data",
    type=click.Path(file_okay=False, path_type=Path),
    default="kactors-play",
    envvar="KACTORS_PLAY",
    show_envvar=True,
    show_default=True,
    help="Directory with the kubeconfig of the played cluster.",
)
_DURATION: Final = "such as 90s, 10m or 1h30m"


def speed_of(text: str) -> float:
    """Parse a speed: a positive number, or ``idle``, which becomes 0.

    Raises:
        ValueError: the text is neither a positive number nor ``idle``.
    """
    if text == "idle":
        return 0.0
    try:
        factor = float(text.removesuffix("x"))
    except ValueError:
        factor = 0.0
    if not 0.001 <= factor <= 100_000:
        raise ValueError(f"{text!r} is no speed: write a number such as 10, or idle")
    return factor


def ask(data: Path, name: str, /, **arguments: Any) -> Any:
    """Send a command to the cluster; return its answer.

    Raises:
        ClickException: the cluster does not exist, or refuses the request.
    """
    from kactors.errors import KactorsError
    from kactors.play.directory import PlayDirectory, command

    try:
        return command(PlayDirectory(data), name, **arguments)
    except KactorsError as problem:
        raise click.ClickException(str(problem)) from problem
    except KeyboardInterrupt:
        raise click.exceptions.Exit(130) from None


def clock_of(seconds: float) -> str:
    """Return seconds in the format ``1:02:03``."""
    whole = int(seconds)
    return f"{whole // 3600}:{whole // 60 % 60:02}:{whole % 60:02}"


def line_of(status: dict[str, Any]) -> str:
    """Return the state of a cluster as one line."""
    speed = "idle" if not status["speed"] else f"{status['speed']:g}x"
    pace = "stopped" if status["stopped"] else speed
    leader = status["leaders"][0]
    parts = [clock_of(status["now_s"]), pace, f"etcd leader {leader or 'none'}"]
    if faults := status["faults"]:
        parts.append(f"{len(faults)} {'fault' if len(faults) == 1 else 'faults'} active")
    if status.get("ended"):
        parts.append(f"ended: {status['ended']}")
    return " · ".join(parts)


@click.command()
@click.argument("duration", type=DURATION)
@play_data_option
def forward(duration: float, data: Path) -> None:
    """Let time run as fast as possible for DURATION.

    Returns when that instant is reached. DURATION is a time such as 90s, 10m or 1h30m.
    """
    click.echo(line_of(ask(data, "forward", seconds=duration)))


@click.command()
@click.argument("duration", type=DURATION)
@play_data_option
def back(duration: float, data: Path) -> None:
    """Take the cluster back by DURATION.

    Everything is as it was then, and what you do from there is another future. Connections end, as
    after a restart of the API server; clients that watch list anew.
    """
    click.echo(line_of(ask(data, "back", seconds=duration)))


@click.command()
@play_data_option
def stop(data: Path) -> None:
    """Stop time.

    The API still answers: each request moves time on by the milliseconds that it needs.
    """
    click.echo(line_of(ask(data, "stop")))


@click.command()
@play_data_option
def go(data: Path) -> None:
    """Let time go on after a stop."""
    click.echo(line_of(ask(data, "go")))


@click.command()
@play_data_option
def step(data: Path) -> None:
    """Run until the next object changes, and stop there.

    Prints who changed which object, and what: a way to follow a pod from `kubectl apply` until it
    runs.
    """
    reply = ask(data, "step")
    for change in reply["changes"]:
        echo(_change(change))
    click.echo(line_of(reply) if reply["changes"] else "nothing has changed for 10 minutes")


def _change(change: dict[str, Any]) -> str:
    """Return a change as one line."""
    name = f"{change['namespace']}/{change['name']}".lstrip("/")
    by = f" by {change['who']}" if change["who"] else ""
    paths: Iterable[str] = change["paths"]
    return f"{change['at_s']:.3f} s  {change['resource']} {name} {change['what']}{by}" + "".join(
        f"\n    {path}" for path in paths
    )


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
    click.echo(line_of(ask(data, "speed", speed=new_speed)))


@click.command()
@play_data_option
def status(data: Path) -> None:
    """Show the time, the speed, the leaders and the active faults."""
    reply = ask(data, "status")
    click.echo(line_of(reply))
    for text, _, begun_s in reply["faults"]:
        echo(f"  since {clock_of(begun_s)}  {text}")
    for text in reply["violations"]:
        echo(f"  violated: {text}")
    if reply.get("incident"):
        report = ask(data, "incident")
        felt = f"users have felt it for {report['felt_s']} s"
        click.echo(f"  {'mended' if report['mended'] else 'not mended yet'}; {felt}")
        if report["mended"]:
            click.echo(f"  {report['cause']}\n  Fastest remedy: {report['remedy']}")


@click.command()
@click.argument("pod")
@namespace_option
@play_data_option
def why(pod: str, namespace: str, data: Path) -> None:
    """Explain why a pod ended, was restarted or did not start.

    Shows the chain of causes, from a fault or a command to the pod. POD may also be the name of a
    Deployment, StatefulSet or other owner of pods.

    Examples:
      kactors play why web
      kactors play why ledger-0 -n shop
    """
    from kactors.cli.scenarios import show_explanations
    from kactors.scenario.why.pods import explanation_of

    reply = ask(data, "why", name=pod, namespace=namespace or "default")
    show_explanations(map(explanation_of, reply["pods"]))
    if reply["conclusion"]:
        echo(f"The scheduler: {reply['conclusion']}")


@click.command()
@click.argument("description")
@click.option(
    "--for", "seconds", metavar="DURATION", type=DURATION,
    help=f"End the fault after this time, {_DURATION}.  [default: lasts until healed]",
)  # fmt: skip
@play_data_option
def fault(description: str, seconds: float | None, data: Path) -> None:
    """Inject a fault now.

    DESCRIPTION is written as in scenarios. Hosts are m1, m2, ... for control plane nodes and n1,
    n2, ... for worker nodes; @leader is the host of etcd's leader. A zone, such as zone-a, stands
    for all of its hosts.

    Examples:
      kactors play fault 'Crash("n3")'
      kactors play fault 'Isolate("zone-a")' --for 2m
      kactors play fault 'Partition(["m1"], ["m2", "m3"])' --for 30s
      kactors play fault 'Bounce("@leader")' --for 1m
    """
    click.echo(line_of(ask(data, "fault", text=description, seconds=seconds)))


@click.command()
@play_data_option
def heal(data: Path) -> None:
    """End all faults, and restart the hosts that they crashed."""
    click.echo(line_of(ask(data, "heal")))


@click.command()
@click.argument("file", type=click.Path(dir_okay=False, path_type=Path))
@play_data_option
def save(file: Path, data: Path) -> None:
    """Write what was done as a scenario to FILE.

    The file holds the faults and the writes of kubectl with their times, and goals to fill in. Run
    it with `kactors run FILE`.
    """
    text = ask(data, "save", name=file.stem.replace("_", "-"))
    try:
        file.write_text(text, encoding="utf-8")
    except OSError as problem:
        raise click.ClickException(f"cannot write {file}: {problem.strerror}") from problem
    click.echo(f"saved; run it with: kactors run {file}")


@click.command()
@click.argument("number", default="0")
@play_data_option
def incident(number: str, data: Path) -> None:
    """Rehearse another incident.

    The cluster must have been started with --incident; it is healthy again first. NUMBER is that of
    one of ten incidents; without it, one is drawn.
    """
    click.echo(ask(data, "rehearse", number=number))


@click.command()
@data_option
def page(data: Path) -> None:
    """Serve the page for a cluster of `kactors up`, until Ctrl-C.

    The page of a played cluster is there already: `kactors play` prints its address. A live cluster
    has the same one, without control over time.
    """
    from functools import partial

    from kactors.cli.options import client_name
    from kactors.cluster.live.data_directory import DataDirectory
    from kactors.errors import KactorsError
    from kactors.play.live_page import serve_page
    from kactors.runtime.live import run

    directory = DataDirectory(data)
    try:
        directory.settings()
        with client_name(directory.pki, None) as host:
            run(
                partial(serve_page, directory, host, lambda address: click.echo(f"page: {address}"))
            )
    except (KactorsError, OSError) as problem:
        raise click.ClickException(str(problem)) from problem
    except KeyboardInterrupt:
        return


COMMANDS: Final = (
    forward, back, stop, go, step, speed, status, why, fault, heal, save, incident, page,
)  # fmt: skip
