"""The operations on members, alarms and snapshots, and those of maintenance."""

from collections.abc import Mapping
from pathlib import Path

import trio  # noqa: TID251 - live only

from kactors.actors.errors import RequestError
from kactors.console.safe_output import PRIVATE, note_private, replace_file
from kactors.etcd.client import EtcdClient
from kactors.etcd.ctl.output import BadArgument, EndpointsSilent, Refused, Session
from kactors.etcd.driver.driver import MemberStorage
from kactors.etcd.errors import EtcdError, LearnerNotReady
from kactors.etcd.member_url import MemberUrl, urls_of
from kactors.etcd.messages import Alarm, AlarmAction, Defragment, Member, StatusResponse
from kactors.etcd.server.config import MemberConfig
from kactors.etcd.server.snapshot import load
from kactors.etcd.server.startup import begin_cluster
from kactors.runtime import sleep
from kactors.storage.live_disk import LiveDisk


async def member_list(session: Session) -> None:
    """List the members of the cluster."""
    members = await session.client.members()
    session.show(members, "\n".join(map(_member_line, members)))


async def member_add(session: Session, *, name: str, endpoint: str) -> None:
    """Add the member ``name`` as a learner."""
    answer = await session.client.member_add(str(MemberUrl(host=name, endpoint=endpoint)))
    session.show(answer, _member_line(answer.member))


async def member_promote(session: Session, *, name_or_id: str, wait: bool) -> None:
    """Promote the learner ``name_or_id`` to a voting member."""
    member = await find_member(session.client, name_or_id)
    while True:
        try:
            answer = await session.client.member_promote(member.id)
        except LearnerNotReady:
            if not wait:
                raise
            await sleep(0.2)
        else:
            break
    session.show(answer, "\n".join(map(_member_line, answer.members)))


async def member_remove(session: Session, *, name_or_id: str) -> None:
    """Remove ``name_or_id`` from the cluster permanently."""
    member = await find_member(session.client, name_or_id)
    answer = await session.client.member_remove(member.id)
    session.show(answer, "\n".join(map(_member_line, answer.members)))


async def member_update(session: Session, *, name_or_id: str, endpoint: str) -> None:
    """Change the address of ``name_or_id``."""
    member = await find_member(session.client, name_or_id)
    url = str(MemberUrl(host=member.name, endpoint=endpoint))
    answer = await session.client.member_update(member.id, url)
    session.show(answer, "\n".join(map(_member_line, answer.members)))


async def move_leader(session: Session, *, name_or_id: str) -> None:
    """Transfer leadership to ``name_or_id``."""
    member = await find_member(session.client, name_or_id)
    session.show(await session.client.move_leader(member.id), f"{member.name} is the leader")


async def status(session: Session) -> None:
    """Print the status of every endpoint."""
    silent = 0
    for address in session.addresses:
        try:
            answer = await session.client.status(address)
        except (RequestError, EtcdError) as problem:
            session.warn(f"{address.host}: {problem}")
            silent += 1
            continue
        session.show(answer, _status_line(address.host, answer))
    if silent:
        raise EndpointsSilent


async def compact(session: Session, *, revision: int, physical: bool) -> None:
    """Compact the history before ``revision``."""
    answer = await session.client.compact(revision, physical=physical)
    session.show(answer, f"compacted revision {revision}")


async def defrag(session: Session) -> None:
    """Defragment the database of every endpoint."""
    for address in session.addresses:
        answer = await session.client.session.ask_one(address, Defragment())
        session.show(answer, f"{address.host}: OK")


async def alarm_list(session: Session) -> None:
    """List the active alarms."""
    answer = await session.client.session.read(Alarm(AlarmAction.GET))
    lines = [f"{alarm.member_id:x} {alarm.alarm.name}" for alarm in answer.alarms]
    session.show(answer, "\n".join(lines))


async def alarm_disarm(session: Session) -> None:
    """Disarm all alarms."""
    answer = await session.client.session.write(Alarm(AlarmAction.DEACTIVATE))
    lines = [f"{alarm.member_id:x} {alarm.alarm.name}" for alarm in answer.alarms]
    session.show(answer, "\n".join(lines))


async def snapshot_save(session: Session, *, file: Path) -> None:
    """Save a snapshot of the first endpoint to ``file``."""
    data = b"".join([piece async for piece in session.client.snapshot(session.addresses[0])])
    revision = load([data]).mvcc.revision  # it is whole, or this raises
    try:
        await trio.to_thread.run_sync(replace_file, file, data, PRIVATE)
    except OSError as problem:
        raise BadArgument(
            f"cannot write {file}: {problem.strerror}; give a path in a writable directory"
        ) from problem
    note_private(file)
    saved = {"file": str(file), "bytes": len(data), "revision": revision}
    session.show(saved, f"{file}: {len(data)} bytes, revision {revision}")


async def restore_snapshot(
    file: Path, name: str, data_dir: Path, initial_cluster: Mapping[str, str], token: str
) -> int:
    """Create the data directory of a member from a snapshot; return its revision.

    Raises:
        Refused: the directory has a member already.
    """
    config = MemberConfig(name=name, initial=urls_of(initial_cluster), token=token)
    store = load([await trio.Path(file).read_bytes()])
    revision = store.mvcc.revision
    with LiveDisk(data_dir) as disk:
        if await MemberStorage.exists(disk):
            raise Refused(f"{data_dir} already holds a member: choose an empty directory")
        await begin_cluster(disk, config, store)
    return revision


async def find_member(client: EtcdClient, text: str) -> Member:
    """Return the member of this name or ID.

    Raises:
        Refused: no member matches.
    """
    members = await client.members()
    for member in members:
        if text in (member.name, f"{member.id:x}"):
            return member
    known = ", ".join(f"{member.name} ({member.id:x})" for member in members)
    raise Refused(f"no member has the name or ID {text!r}: give one of {known}")


def _member_line(member: Member) -> str:
    kind = "learner" if member.is_learner else "voter"
    state = "started" if member.client_urls else "unstarted"
    return f"{member.id:x}  {member.name:<12} {kind:<8} {state:<10} {' '.join(member.peer_urls)}"


def _status_line(host: str, answer: StatusResponse) -> str:
    leads = answer.leader == answer.header.member_id
    role = "leader" if leads else "learner" if answer.is_learner else "follower"
    return (
        f"{host:<12} {answer.header.member_id:x} {role:<8} term {answer.raft_term} "
        f"applied {answer.raft_applied_index} of {answer.raft_index} "
        f"revision {answer.header.revision} {answer.db_size} bytes {' '.join(answer.errors)}"
    ).rstrip()
