"""Members, status, snapshots and maintenance: commands of ``kactors etcdctl``."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import Any, Final

import click

from kactors.cli.common.options import ENDPOINTS, parse_endpoints
from kactors.cli.common.output import error_text
from kactors.cli.live_etcd.control import Control
from kactors.errors import KactorsError
lazy from kactors.etcd.ctl.cluster import restore_snapshot
lazy from kactors.runtime import live


@click.group()
def member() -> None:
    """List, add, promote, update and remove members."""


@member.command("list")
@click.pass_obj
def member_list(control: Control) -> None:
    """List the members of the cluster."""
    control.run("cluster.member_list")


@member.command("add")
@click.argument("name")
@click.argument("endpoint", metavar="ADDRESS:PORT")
@click.pass_obj
def member_add(control: Control, /, **options: Any) -> None:
    """Add the member NAME as a learner.

    Then start it with `kactors etcd --initial-cluster-state existing`.
    """
    control.run("cluster.member_add", **options)


@member.command("promote")
@click.argument("name_or_id", metavar="MEMBER")
@click.option("--wait", is_flag=True, help="Wait until the learner has caught up.")
@click.pass_obj
def member_promote(control: Control, /, **options: Any) -> None:
    """Promote the learner MEMBER to a voting member."""
    control.run("cluster.member_promote", **options)


@member.command("remove")
@click.argument("name_or_id", metavar="MEMBER")
@click.pass_obj
def member_remove(control: Control, /, **options: Any) -> None:
    """Remove MEMBER from the cluster permanently."""
    control.run("cluster.member_remove", **options)


@member.command("update")
@click.argument("name_or_id", metavar="MEMBER")
@click.argument("endpoint", metavar="ADDRESS:PORT")
@click.pass_obj
def member_update(control: Control, /, **options: Any) -> None:
    """Change the address of MEMBER."""
    control.run("cluster.member_update", **options)


@click.command("move-leader")
@click.argument("name_or_id", metavar="MEMBER")
@click.pass_obj
def move_leader(control: Control, /, **options: Any) -> None:
    """Transfer leadership to MEMBER."""
    control.run("cluster.move_leader", **options)


@click.command()
@click.pass_obj
def status(control: Control) -> None:
    """Print the status of every endpoint.

    Exit status:
      4  an endpoint did not answer
    """
    control.run("cluster.status")


@click.command()
@click.argument("revision", type=int)
@click.option(
    "--physical", is_flag=True, help="Wait until the old revisions are removed from the database."
)
@click.pass_obj
def compact(control: Control, /, **options: Any) -> None:
    """Compact the history before REVISION."""
    control.run("cluster.compact", **options)


@click.command()
@click.pass_obj
def defrag(control: Control) -> None:
    """Defragment the database of every endpoint."""
    control.run("cluster.defrag")


@click.group()
def alarm() -> None:
    """List and disarm alarms."""


@alarm.command("list")
@click.pass_obj
def alarm_list(control: Control) -> None:
    """List the active alarms."""
    control.run("cluster.alarm_list")


@alarm.command("disarm")
@click.pass_obj
def alarm_disarm(control: Control) -> None:
    """Disarm all alarms."""
    control.run("cluster.alarm_disarm")


@click.group()
def snapshot() -> None:
    """Save snapshots and restore clusters from them."""


@snapshot.command("save")
@click.argument("file", type=click.Path(dir_okay=False, path_type=Path))
@click.pass_obj
def snapshot_save(control: Control, /, **options: Any) -> None:
    """Save a snapshot of the first endpoint to FILE."""
    control.run("cluster.snapshot_save", **options)


@snapshot.command("restore")
@click.argument("file", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@click.option("--name", required=True, help="Name of the member to restore.")
@click.option(
    "--data-dir",
    required=True,
    type=click.Path(file_okay=False, path_type=Path),
    help="Data directory to create for the member.",
)
@click.option(
    "--initial-cluster",
    required=True,
    metavar=ENDPOINTS,
    callback=parse_endpoints,
    help="All members of the new cluster.",
)
@click.option("--token", default="kactors", show_default=True, help="Token of the new cluster.")
@click.pass_obj
def snapshot_restore(
    control: Control,
    file: Path,
    name: str,
    data_dir: Path,
    initial_cluster: dict[str, str],
    token: str,
) -> None:
    """Create the data directory of a member from the snapshot FILE.

    Restore every member from the same FILE, then start them. No endpoint is contacted.
    """
    try:
        revision = live.run(partial(restore_snapshot, file, name, data_dir, initial_cluster, token))
    except (KactorsError, OSError) as problem:
        raise click.ClickException(error_text(problem)) from problem
    control.show({"revision": revision}, f"restored {data_dir} at revision {revision}")


COMMANDS: Final[tuple[click.Command, ...]] = (
    member,
    move_leader,
    status,
    compact,
    defrag,
    alarm,
    snapshot,
)
