"""Members, status, snapshots and maintenance: commands of ``kactors etcdctl``."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from kactors.cli.control import Control
from kactors.cli.options import ENDPOINTS, parse_endpoints
from kactors.cli.output import error_text
from kactors.errors import KactorsError

if TYPE_CHECKING:
    from kactors.etcd.client import EtcdClient
    from kactors.etcd.messages import Member, StatusResponse


async def find_member(client: EtcdClient, text: str) -> Member:
    """Return the member of this name or ID.

    Raises:
        ClickException: no member matches.
    """
    members = await client.members()
    for member in members:
        if text in (member.name, f"{member.id:x}"):
            return member
    known = ", ".join(f"{member.name} ({member.id:x})" for member in members)
    raise click.ClickException(f"no member has the name or ID {text!r}; the members are {known}")


def _member_line(member: Member) -> str:
    kind = "learner" if member.is_learner else "voter"
    state = "started" if member.client_urls else "unstarted"
    return f"{member.id:x}  {member.name:<12} {kind:<8} {state:<10} {' '.join(member.peer_urls)}"


@click.group()
def member() -> None:
    """List, add, promote, update and remove members."""


@member.command("list")
@click.pass_obj
def member_list(control: Control) -> None:
    """List the members of the cluster."""

    async def send_requests(client: EtcdClient) -> None:
        members = await client.members()
        control.show(members, "\n".join(map(_member_line, members)))

    control.run(send_requests)


@member.command("add")
@click.argument("name")
@click.argument("endpoint", metavar="ADDRESS:PORT")
@click.pass_obj
def member_add(control: Control, name: str, endpoint: str) -> None:
    """Add the member NAME as a learner.

    Then start it with `kactors etcd --initial-cluster-state existing`.
    """
    from kactors.etcd.member_url import MemberUrl

    async def send_requests(client: EtcdClient) -> None:
        answer = await client.member_add(str(MemberUrl(host=name, endpoint=endpoint)))
        control.show(answer, _member_line(answer.member))

    control.run(send_requests)


@member.command("promote")
@click.argument("text", metavar="MEMBER")
@click.option("--wait", is_flag=True, help="Wait until the learner has caught up.")
@click.pass_obj
def member_promote(control: Control, text: str, wait: bool) -> None:
    """Promote the learner MEMBER to a voting member."""
    from kactors.etcd.errors import LearnerNotReady
    from kactors.runtime import sleep

    async def send_requests(client: EtcdClient) -> None:
        member = await find_member(client, text)
        while True:
            try:
                answer = await client.member_promote(member.id)
            except LearnerNotReady:
                if not wait:
                    raise
                await sleep(0.2)
            else:
                break
        control.show(answer, "\n".join(map(_member_line, answer.members)))

    control.run(send_requests)


@member.command("remove")
@click.argument("text", metavar="MEMBER")
@click.pass_obj
def member_remove(control: Control, text: str) -> None:
    """Remove MEMBER from the cluster permanently."""

    async def send_requests(client: EtcdClient) -> None:
        member = await find_member(client, text)
        answer = await client.member_remove(member.id)
        control.show(answer, "\n".join(map(_member_line, answer.members)))

    control.run(send_requests)


@member.command("update")
@click.argument("text", metavar="MEMBER")
@click.argument("endpoint", metavar="ADDRESS:PORT")
@click.pass_obj
def member_update(control: Control, text: str, endpoint: str) -> None:
    """Change the address of MEMBER."""
    from kactors.etcd.member_url import MemberUrl

    async def send_requests(client: EtcdClient) -> None:
        member = await find_member(client, text)
        url = str(MemberUrl(host=member.name, endpoint=endpoint))
        answer = await client.member_update(member.id, url)
        control.show(answer, "\n".join(map(_member_line, answer.members)))

    control.run(send_requests)


@click.command("move-leader")
@click.argument("text", metavar="MEMBER")
@click.pass_obj
def move_leader(control: Control, text: str) -> None:
    """Transfer leadership to MEMBER."""

    async def send_requests(client: EtcdClient) -> None:
        member = await find_member(client, text)
        control.show(await client.move_leader(member.id), f"{member.name} is the leader")

    control.run(send_requests)


@click.command()
@click.pass_obj
def status(control: Control) -> None:
    """Print the status of every endpoint.

    Exit status:
      4  an endpoint did not answer
    """
    from kactors.actors.errors import RequestError
    from kactors.etcd.errors import EtcdError

    async def send_requests(client: EtcdClient) -> None:
        silent = 0
        for address in control.addresses:
            try:
                answer = await client.status(address)
            except (RequestError, EtcdError) as problem:
                click.echo(f"{address.host}: {problem}", err=True)
                silent += 1
                continue
            control.show(answer, _status_line(address.host, answer))
        if silent:
            raise click.exceptions.Exit(4)

    control.run(send_requests)


def _status_line(host: str, answer: StatusResponse) -> str:
    leads = answer.leader == answer.header.member_id
    role = "leader" if leads else "learner" if answer.is_learner else "follower"
    return (
        f"{host:<12} {answer.header.member_id:x} {role:<8} term {answer.raft_term} "
        f"applied {answer.raft_applied_index} of {answer.raft_index} "
        f"revision {answer.header.revision} {answer.db_size} bytes {' '.join(answer.errors)}"
    ).rstrip()


@click.command()
@click.argument("revision", type=int)
@click.option(
    "--physical", is_flag=True, help="Wait until the old revisions are removed from the database."
)
@click.pass_obj
def compact(control: Control, revision: int, physical: bool) -> None:
    """Compact the history before REVISION."""

    async def send_requests(client: EtcdClient) -> None:
        answer = await client.compact(revision, physical=physical)
        control.show(answer, f"compacted revision {revision}")

    control.run(send_requests)


@click.command()
@click.pass_obj
def defrag(control: Control) -> None:
    """Defragment the database of every endpoint."""
    from kactors.etcd.messages import Defragment

    async def send_requests(client: EtcdClient) -> None:
        for address in control.addresses:
            answer = await client.session.ask_one(address, Defragment())
            control.show(answer, f"{address.host}: OK")

    control.run(send_requests)


@click.group()
def alarm() -> None:
    """List and disarm alarms."""


@alarm.command("list")
@click.pass_obj
def alarm_list(control: Control) -> None:
    """List the active alarms."""
    from kactors.etcd.messages import Alarm, AlarmAction

    async def send_requests(client: EtcdClient) -> None:
        answer = await client.session.read(Alarm(AlarmAction.GET))
        lines = [f"{alarm.member_id:x} {alarm.alarm.name}" for alarm in answer.alarms]
        control.show(answer, "\n".join(lines))

    control.run(send_requests)


@alarm.command("disarm")
@click.pass_obj
def alarm_disarm(control: Control) -> None:
    """Disarm all alarms."""
    from kactors.etcd.messages import Alarm, AlarmAction

    async def send_requests(client: EtcdClient) -> None:
        answer = await client.session.write(Alarm(AlarmAction.DEACTIVATE))
        lines = [f"{alarm.member_id:x} {alarm.alarm.name}" for alarm in answer.alarms]
        control.show(answer, "\n".join(lines))

    control.run(send_requests)


@click.group()
def snapshot() -> None:
    """Save snapshots and restore clusters from them."""


@snapshot.command("save")
@click.argument("file", type=click.Path(dir_okay=False, path_type=Path))
@click.pass_obj
def snapshot_save(control: Control, file: Path) -> None:
    """Save a snapshot of the first endpoint to FILE."""
    import trio  # noqa: TID251 - live only

    from kactors.etcd.server.snapshot import load

    async def send_requests(client: EtcdClient) -> None:
        data = b"".join([piece async for piece in client.snapshot(control.addresses[0])])
        revision = load([data]).mvcc.revision  # it is whole, or this raises
        new = file.with_name(f"{file.name}.new")
        await trio.Path(new).write_bytes(data)
        await trio.Path(new).replace(file)
        saved = {"file": str(file), "bytes": len(data), "revision": revision}
        control.show(saved, f"{file}: {len(data)} bytes, revision {revision}")

    control.run(send_requests)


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
    from kactors.etcd.driver.driver import MemberStorage
    from kactors.etcd.member_url import MemberUrl
    from kactors.etcd.server.config import MemberConfig
    from kactors.etcd.server.snapshot import load
    from kactors.etcd.server.startup import begin_cluster
    from kactors.runtime import live
    from kactors.storage.live_disk import LiveDisk

    async def prepare() -> int:
        initial = tuple(
            [(n, str(MemberUrl(host=n, endpoint=e))) for n, e in initial_cluster.items()]
        )
        config = MemberConfig(name=name, initial=initial, token=token)
        store = load([file.read_bytes()])
        revision = store.mvcc.revision
        with LiveDisk(data_dir) as disk:
            if await MemberStorage.exists(disk):
                raise click.ClickException(
                    f"{data_dir} already holds a member: choose an empty directory"
                )
            await begin_cluster(disk, config, store)
        return revision

    try:
        revision = live.run(prepare)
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
