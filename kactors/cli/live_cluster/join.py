"""``kactors join``: adds nodes on this machine to a cluster on another one."""

from __future__ import annotations

import sys
from contextlib import closing
from pathlib import Path

import click
lazy import trio  # noqa: TID251 - live only

from kactors.cli.common.options import data_option
from kactors.cli.common.output import error_text
from kactors.errors import KactorsError
lazy from kactors.cli.live_cluster.up import run
lazy from kactors.cli.live_cluster.up_display import Lines
lazy from kactors.cluster.live.data_directory import DataDirectory
lazy from kactors.cluster.live.errors import NoCluster
lazy from kactors.cluster.live.joining import join as join_cluster
lazy from kactors.cluster.live.machines.tools import check_tools
lazy from kactors.cluster.live.supervisor import Supervisor
lazy from kactors.storage.live_disk import LiveDisk
lazy from kactors.transport.endpoint import split_endpoint


@click.command()
@click.argument("server", metavar="ADDRESS:PORT")
@click.argument("token")
@click.option(
    "--nodes", type=click.IntRange(1, 50), default=1, show_default=True, help="Number of new nodes."
)
@click.option("--address", default="", help="IP address at which the cluster reaches this machine.")
@data_option
@click.option("--json", "as_json", is_flag=True, help="Print each event as a line of JSON.")
def join(server: str, token: str, nodes: int, address: str, data: Path, *, as_json: bool) -> None:
    """Add nodes of this machine to a cluster until Ctrl-C.

    ADDRESS:PORT and TOKEN are in the file 'join' in the cluster's data directory, if it was started
    with `kactors up --runtime containerd --address IP`. Later calls with the same --data start the
    same nodes again.

    Examples:
      sudo kactors join 192.0.2.1:6444 TOKEN --nodes 2

    Exit status:
      0  the nodes were shut down cleanly
      1  they could not join, or were killed
      2  usage error
    """
    directory = DataDirectory(data)
    display = Lines(as_json)
    try:
        check_tools()
        host, port = split_endpoint(server)
        with LiveDisk(directory.root), closing(display):
            try:
                settings = directory.settings()
            except NoCluster:
                settings = trio.run(
                    lambda: join_cluster(directory, host, port, token, nodes=nodes, address=address)
                )
            in_order = trio.run(run, Supervisor(directory, settings, display.show))
    except (KactorsError, OSError) as problem:
        raise click.ClickException(error_text(problem)) from problem
    sys.exit(0 if in_order else 1)
