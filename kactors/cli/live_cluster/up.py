"""``kactors up``: runs a cluster on this machine in real time."""

from __future__ import annotations

import json
import signal
import sys
from contextlib import closing
from pathlib import Path
from typing import Any

import click
lazy import trio  # noqa: TID251 - live only
lazy from rich.console import Console

from kactors.cli.common.options import data_option, kubernetes_option
from kactors.cli.common.output import error_text
from kactors.cluster.topology import ETCD_MEMBERS_MAX, OPTIONAL
from kactors.console.durations import parse_seconds
from kactors.errors import KactorsError
from kactors.system import platforms
lazy from kactors.actors.errors import leaves
lazy from kactors.cli.live_cluster.up_display import Lines, Table
lazy from kactors.cluster.errors import InvalidTopology
lazy from kactors.cluster.live.containers.images import ImageTable
lazy from kactors.cluster.live.cri.user_archives import add_archives
lazy from kactors.cluster.live.data_directory import DataDirectory
lazy from kactors.cluster.live.errors import (
    ContradictingSettings,
    ImagesMalformed,
    LiveClusterError,
)
lazy from kactors.cluster.live.machines.tools import check_tools
lazy from kactors.cluster.live.supervisor import Supervisor, Wanted, supervisor
lazy from kactors.interpreter.garbage import collect_rarely
lazy from kactors.system.signals import Requests


def parse_knobs(
    context: click.Context, parameter: click.Parameter, assignments: tuple[str, ...]
) -> dict[str, Any]:
    """Parse ``COMPONENT.NAME=VALUE``; the value is JSON, a duration or a string.

    Raises:
        BadParameter: one has another form.
    """
    knobs: dict[str, Any] = {}
    for text in assignments:
        name, equals, value = text.partition("=")
        if not equals or "." not in name:
            raise click.BadParameter(f"{text!r} is not COMPONENT.NAME=VALUE", context, parameter)
        try:
            knobs[name] = json.loads(value)
        except ValueError:
            seconds = parse_seconds(value) if name.endswith(("_s", "seconds")) else None
            knobs[name] = value if seconds is None else seconds
    return knobs


def images_of(runtime: str | None, images: Path | None) -> str | None:
    """Return the new file with images; ``None`` to keep the previous one, if any.

    Raises:
        UsageError: the file is malformed, or one option lacks the other.
    """
    if runtime in {"simulated", "containerd"} and images is None:
        return ""
    if runtime == "process" and (reason := platforms.needs_linux("--runtime process")):
        raise click.ClickException(f"{reason}: leave --runtime out for simulated containers")
    if images is None:
        if runtime is None:
            return None
        raise click.UsageError("--runtime process needs --images FILE")
    if runtime != "process":
        raise click.UsageError("--images needs --runtime process or --runtime containerd")
    try:
        ImageTable(images.resolve()).read()
    except ImagesMalformed as problem:
        raise click.UsageError(str(problem)) from problem
    return str(images.resolve())


@click.command()
@click.option(
    "--masters",
    type=click.IntRange(1, ETCD_MEMBERS_MAX),
    help="Number of control plane nodes of a new cluster.  [default: 3]",
)
@click.option(
    "--nodes",
    type=click.IntRange(0, 200),
    help="Number of worker nodes; an existing cluster can only grow.  [default: 10]",
)
@kubernetes_option
@data_option
@click.option(
    "--set",
    "knobs",
    multiple=True,
    metavar="COMPONENT.NAME=VALUE",
    callback=parse_knobs,
    help="Set a component option of a new cluster, such as etcd.tick_seconds=0.2. Can be repeated.",
)
@click.option(
    "--without",
    multiple=True,
    type=click.Choice(OPTIONAL),
    help="Leave a component out of a new cluster. Can be repeated.",
)
@click.option(
    "--etcd-port",
    type=click.IntRange(0, 65_000),
    help="Port for etcd clients on the first control plane node; the others use the following "
    "ports. 0 disables it.  [default: disabled]",
)
@click.option(
    "--runtime",
    type=click.Choice(("simulated", "process", "containerd")),
    help="Container runtime: 'simulated' only reports states, 'process' runs a local process for "
    "each container (see --images), 'containerd' runs real images, and needs root.  "
    "[default: simulated]",
)
@click.option(
    "--cri-socket",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="Socket of a containerd or CRI-O that is already running, for a new cluster of one node "
    "with real containers.  [default: a containerd for each node]",
)
@click.option(
    "--images",
    metavar="PATH",
    multiple=True,
    help="With --runtime containerd: an archive of 'docker save' that every node imports; can be "
    "repeated. With --runtime process: a YAML file that maps images to commands "
    "(docs/reference/node.md).",
)
@click.option(
    "--audit-policy-file",
    type=click.Path(path_type=Path),
    help="Audit policy of the API servers; '' disables auditing.  [default: disabled]",
)
@click.option(
    "--audit-log-path",
    type=click.Path(path_type=Path),
    help="Audit log file.  [default: logs/audit.log in the data directory]",
)
@click.option(
    "--admission-control-config-file",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="File that configures the admission plugins of a new cluster, as for kube-apiserver.",
)
@click.option(
    "--ip-families",
    type=click.Choice(("IPv4", "IPv6", "IPv4,IPv6", "IPv6,IPv4")),
    help="IP families of nodes, pods and Services of a new cluster, the primary one first.  "
    "[default: IPv4]",
)
@click.option(
    "--address",
    help="IP address at which other machines can join this one; needs real containers.",
)
@click.option("--json", "as_json", is_flag=True, help="Print each event as a line of JSON.")
def up(
    data: Path,
    knobs: dict[str, Any],
    runtime: str | None,
    cri_socket: Path | None,
    images: tuple[str, ...],
    audit_policy_file: Path | None,
    audit_log_path: Path | None,
    admission_control_config_file: Path | None,
    ip_families: str | None,
    *,
    as_json: bool,
    **settings: Any,
) -> None:
    """Run a cluster on this machine until Ctrl-C.

    The first call creates the cluster in the data directory; later calls start it again. Each
    control plane node is a process, and one more process runs all worker nodes; a process that
    dies is restarted. A second Ctrl-C kills all processes at once.

    Examples:
      kactors up
      kactors up --masters 1 --nodes 3 --data /tmp/small
      sudo kactors up --runtime containerd --images images.tar

    Exit status:
      0  the cluster was shut down cleanly
      1  it could not start, or was killed
      2  usage error
    """
    if cri_socket is not None:
        if runtime not in {None, "containerd"}:
            raise click.UsageError("--cri-socket needs --runtime containerd")
        runtime = "containerd"
    if admission_control_config_file is not None:
        file = str(admission_control_config_file.absolute())
        knobs = {**knobs, "apiserver.admission_control_config_file": file}
    archives, commands = (images, ()) if runtime == "containerd" else ((), images)
    if len(commands) > 1:
        raise click.UsageError("--images can be repeated only with --runtime containerd")
    wanted = Wanted(
        knobs=knobs,
        images=images_of(runtime, Path(commands[0]) if commands else None),
        audit_policy_file=_absolute(audit_policy_file),
        audit_log_path=_absolute(audit_log_path),
        ip_families=tuple(ip_families.split(",")) if ip_families else (),
        runtime=_runtime_of(runtime, own=cri_socket is None),
        cri_socket=_absolute(cri_socket),
        **settings,
    )
    if archives:
        _add_archives(DataDirectory(data).images, archives)
    console = Console(stderr=False)
    display = Table(console) if console.is_terminal and not as_json else Lines(as_json)

    try:
        with closing(display), supervisor(DataDirectory(data), wanted, display.show) as cluster:
            in_order = trio.run(run, cluster)
    except (ContradictingSettings, InvalidTopology) as problem:
        raise click.UsageError(str(problem)) from problem
    except (KactorsError, OSError) as problem:
        raise click.ClickException(error_text(problem)) from problem
    sys.exit(0 if in_order else 1)


def _add_archives(directory: Path, archives: tuple[str, ...]) -> None:
    """Copy image archives into the data directory. Raises: `UsageError`."""
    try:
        add_archives(directory, archives)
    except (KactorsError, OSError) as problem:
        raise click.UsageError(f"--images: {problem}") from problem


def _runtime_of(runtime: str | None, *, own: bool) -> str | None:
    """Return the requested runtime for real containers; ``None`` to keep the cluster's.

    Raises:
        ClickException: this machine cannot run them.
    """
    if runtime != "containerd":
        return None if runtime is None else ""
    try:
        check_tools(own_runtime=own)
    except LiveClusterError as problem:
        raise click.ClickException(str(problem)) from problem
    return runtime


def _absolute(path: Path | None) -> str | None:
    """Return the absolute path; an empty one remains empty."""
    if path is None:
        return None
    return str(path.absolute()) if path.parts else ""


async def run(cluster: Supervisor) -> bool:
    """Run a cluster until a signal arrives; return whether it was stopped regularly.

    A second request to stop kills the processes.
    """
    collect_rarely()  # but more often than other commands, as this one may run for weeks
    requests = Requests()
    in_order = False
    heard = [signal.SIGINT, signal.SIGTERM]
    if signal.getsignal(signal.SIGHUP) is not signal.SIG_IGN:  # nohup ignores it for us
        heard.append(signal.SIGHUP)

    async def first() -> str:
        """Wait for the first stop signal; return its name."""
        why = signal.Signals(await anext(signals)).name
        requests.is_new()
        nursery.start_soon(second)
        return why

    async def second() -> None:
        """Cancel the shutdown when another signal arrives."""
        async for _ in signals:
            if requests.is_new():
                nursery.cancel_scope.cancel()

    try:
        with trio.open_signal_receiver(*heard) as signals:
            async with trio.open_nursery() as nursery:
                await cluster.run(first)
                in_order = True
                nursery.cancel_scope.cancel()
    except ExceptionGroup as group:  # the errors of several processes usually have one cause
        raise next(leaves(group)) from group
    return in_order
