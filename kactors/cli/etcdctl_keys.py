"""Keys, watches, transactions and leases: commands of ``kactors etcdctl``."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import click

from kactors.cli.control import Control, text_of

if TYPE_CHECKING:
    from kactors.etcd.client import EtcdClient
    from kactors.etcd.messages import Compare, KeyValue, Operation

_OPERATORS: Final = {"=": "equals", "!=": "differs", ">": "greater", "<": "less"}
#: Names in conditions, and those of `CompareTarget`.
TARGETS: Final = ("value", "version", "create", "mod", "lease")
#: The names of `SortTarget`.
SORTED_BY: Final = ("key", "version", "create", "mod", "value")


def prefix_end(key: bytes) -> bytes:
    """Return the end of the key range with the prefix ``key``."""
    stripped = key.rstrip(b"\xff")
    return stripped[:-1] + bytes([stripped[-1] + 1]) if stripped else b"\0"


def _key_range(key: str, end: str | None, *, prefix: bool) -> tuple[bytes, bytes]:
    first = key.encode()
    if prefix:
        return first or b"\0", prefix_end(first)
    return first, b"" if end is None else end.encode()


def _key_value_lines(kvs: tuple[KeyValue, ...], *, values: bool = True) -> str:
    return "\n".join(
        part
        for kv in kvs
        for part in ((text_of(kv.key), text_of(kv.value)) if values else (text_of(kv.key),))
    )


@click.command()
@click.argument("key")
@click.argument("value")
@click.option(
    "--lease", type=int, default=0, help="ID of the lease to attach to the key.  [default: none]"
)
@click.option("--prev-kv", is_flag=True, help="Print the previous value of the key.")
@click.pass_obj
def put(control: Control, key: str, value: str, lease: int, prev_kv: bool) -> None:
    """Store VALUE under KEY."""

    async def send_requests(client: EtcdClient) -> None:
        answer = await client.put(key.encode(), value.encode(), lease=lease, prev_kv=prev_kv)
        before = _key_value_lines((answer.prev_kv,)) if answer.prev_kv is not None else ""
        control.show(answer, f"OK\n{before}".rstrip())

    control.run(send_requests)


@click.command()
@click.argument("key")
@click.argument("end", required=False)
@click.option("--prefix", is_flag=True, help="Select all keys that begin with KEY.")
@click.option(
    "--limit", type=int, default=0, help="Maximum number of keys; 0 is no limit.", show_default=True
)
@click.option("--rev", type=int, default=0, help="Revision to read.  [default: the latest]")
@click.option("--sort-by", type=click.Choice(SORTED_BY), help="Field to sort by.  [default: key]")
@click.option("--descend", is_flag=True, help="Sort in descending order.")
@click.option("--keys-only", is_flag=True, help="Print only the keys.")
@click.option(
    "--serializable", is_flag=True, help="Read from any member, which may return stale data."
)
@click.pass_obj
def get(
    control: Control,
    key: str,
    end: str | None,
    prefix: bool,
    limit: int,
    rev: int,
    sort_by: str | None,
    descend: bool,
    keys_only: bool,
    serializable: bool,
) -> None:
    """Print KEY, or the keys from KEY up to, but not including, END."""
    from kactors.etcd.messages import Range, SortOrder, SortTarget

    first, last = _key_range(key, end, prefix=prefix)
    request = Range(
        first,
        last,
        limit=limit,
        revision=rev,
        sort_order=SortOrder.DESCEND if descend else SortOrder.ASCEND,
        sort_target=SortTarget[(sort_by or "key").upper()],
        serializable=serializable,
        keys_only=keys_only,
    )

    async def send_requests(client: EtcdClient) -> None:
        answer = await client.range(request)
        control.show(answer, _key_value_lines(answer.kvs, values=not keys_only))

    control.run(send_requests)


@click.command("del")
@click.argument("key")
@click.argument("end", required=False)
@click.option("--prefix", is_flag=True, help="Select all keys that begin with KEY.")
@click.option("--prev-kv", is_flag=True, help="Print the deleted keys and values.")
@click.pass_obj
def delete(control: Control, key: str, end: str | None, prefix: bool, prev_kv: bool) -> None:
    """Delete KEY, or the keys from KEY up to, but not including, END."""
    first, last = _key_range(key, end, prefix=prefix)

    async def send_requests(client: EtcdClient) -> None:
        answer = await client.delete(first, last, prev_kv=prev_kv)
        control.show(answer, f"{answer.deleted}\n{_key_value_lines(answer.prev_kvs)}".rstrip())

    control.run(send_requests)


@click.command()
@click.argument("key")
@click.argument("end", required=False)
@click.option("--prefix", is_flag=True, help="Select all keys that begin with KEY.")
@click.option(
    "--rev", type=int, default=0, help="First revision to watch.  [default: the next one]"
)
@click.option("--prev-kv", is_flag=True, help="Print the previous value with each event.")
@click.option(
    "--progress-notify", is_flag=True, help="Print progress notifications when there are no events."
)
@click.option(
    "--count",
    type=int,
    default=0,
    show_default=True,
    help="Exit after this number of events; 0 is no limit.",
)
@click.pass_obj
def watch(
    control: Control,
    key: str,
    end: str | None,
    prefix: bool,
    rev: int,
    prev_kv: bool,
    progress_notify: bool,
    count: int,
) -> None:
    """Watch KEY, or the keys from KEY up to END, until Ctrl-C."""
    from kactors.etcd.messages import EventType, Watch

    first, last = _key_range(key, end, prefix=prefix)
    request = Watch(first, last, rev, progress_notify, prev_kv=prev_kv, fragment=True)

    async def send_requests(client: EtcdClient) -> None:
        seen = 0
        async with client.watch(request) as responses:
            async for response in responses:
                lines = []
                for event in response.events:
                    lines.append("DELETE" if event.type is EventType.DELETE else "PUT")
                    if event.prev_kv is not None:
                        lines.append(_key_value_lines((event.prev_kv,)))
                    lines.append(_key_value_lines((event.kv,)))
                control.show(response, "\n".join(lines))
                seen += len(response.events)
                if 0 < count <= seen:
                    return

    control.run(send_requests)


@click.command()
@click.option(
    "--if",
    "conditions",
    multiple=True,
    nargs=4,
    metavar="WHAT KEY SIGN OPERAND",
    help="Condition: WHAT is value, version, create, mod or lease; SIGN is =, !=, < or >. "
    "Repeatable.",
)
@click.option(
    "--put",
    "puts",
    multiple=True,
    nargs=2,
    metavar="KEY VALUE",
    help="Put, if all conditions hold.",
)
@click.option(
    "--del", "deletes", multiple=True, metavar="KEY", help="Delete, if all conditions hold."
)
@click.option("--get", "gets", multiple=True, metavar="KEY", help="Get, if all conditions hold.")
@click.option(
    "--else-put",
    "else_puts",
    multiple=True,
    nargs=2,
    metavar="KEY VALUE",
    help="Put, if a condition fails.",
)
@click.option(
    "--else-del", "else_deletes", multiple=True, metavar="KEY", help="Delete, if a condition fails."
)
@click.option(
    "--else-get", "else_gets", multiple=True, metavar="KEY", help="Get, if a condition fails."
)
@click.pass_obj
def txn(
    control: Control,
    conditions: tuple[tuple[str, str, str, str], ...],
    puts: tuple[tuple[str, str], ...],
    deletes: tuple[str, ...],
    gets: tuple[str, ...],
    else_puts: tuple[tuple[str, str], ...],
    else_deletes: tuple[str, ...],
    else_gets: tuple[str, ...],
) -> None:
    """Run several operations in one transaction.

    The operations run at one revision: first puts, then deletions, then reads.

    Examples:
      kactors etcdctl txn --if mod counter = 7 --put counter 8 --else-get counter
    """
    from kactors.etcd.messages import Txn

    request = Txn(
        tuple(map(condition, conditions)),
        _txn_operations(puts, deletes, gets),
        _txn_operations(else_puts, else_deletes, else_gets),
    )

    async def send_requests(client: EtcdClient) -> None:
        answer = await client.txn(request)
        lines = ["SUCCESS" if answer.succeeded else "FAILURE"]
        for response in answer.responses:
            kvs = getattr(response, "kvs", None)
            lines.append("OK" if kvs is None else _key_value_lines(kvs))
        control.show(answer, "\n".join(line for line in lines if line))

    control.run(send_requests)


def condition(words: tuple[str, str, str, str]) -> Compare:
    """Parse a condition.

    Raises:
        UsageError: a word is unknown.
    """
    from kactors.etcd.client.client import Subject
    from kactors.etcd.messages import Compare, CompareTarget

    target, key, sign, operand = words
    if target not in TARGETS or sign not in _OPERATORS:
        raise click.UsageError(
            f"--if {' '.join(words)}: the first word is one of {', '.join(TARGETS)}, the third "
            f"one of {' '.join(_OPERATORS)}"
        )
    subject = Subject(CompareTarget[target.upper()], key.encode())
    if target != "value" and not operand.lstrip("-").isdigit():
        raise click.UsageError(f"--if {' '.join(words)}: {target} is compared with a number")
    value: bytes | int = operand.encode() if target == "value" else int(operand)
    compare = getattr(subject, _OPERATORS[sign])(value)
    assert isinstance(compare, Compare), "every operator makes a comparison"
    return compare


def _txn_operations(
    puts: tuple[tuple[str, str], ...], deletes: tuple[str, ...], gets: tuple[str, ...]
) -> tuple[Operation, ...]:
    from kactors.etcd.messages import DeleteRange, Put, Range

    return (
        *(Put(key.encode(), value.encode()) for key, value in puts),
        *(DeleteRange(key.encode()) for key in deletes),
        *(Range(key.encode()) for key in gets),
    )


COMMANDS: Final[tuple[click.Command, ...]] = (put, get, delete, watch, txn)


@click.group()
def lease() -> None:
    """Grant, renew and revoke leases."""


@lease.command("grant")
@click.argument("ttl", type=click.IntRange(min=1))
@click.option(
    "--id", "name", type=int, default=0, help="ID of the lease.  [default: chosen by the cluster]"
)
@click.pass_obj
def lease_grant(control: Control, ttl: int, name: int) -> None:
    """Grant a lease with a time to live of TTL seconds."""

    async def send_requests(client: EtcdClient) -> None:
        answer = await client.grant(ttl, name)
        control.show(answer, f"{answer.id} {answer.ttl} s")

    control.run(send_requests)


@lease.command("revoke")
@click.argument("name", type=int, metavar="ID")
@click.pass_obj
def lease_revoke(control: Control, name: int) -> None:
    """Revoke a lease and delete its keys."""

    async def send_requests(client: EtcdClient) -> None:
        control.show(await client.revoke(name), "OK")

    control.run(send_requests)


@lease.command("keep-alive")
@click.argument("name", type=int, metavar="ID")
@click.option("--once", is_flag=True, help="Renew the lease once and exit.")
@click.pass_obj
def lease_keep_alive(control: Control, name: int, once: bool) -> None:
    """Renew a lease until Ctrl-C."""

    async def send_requests(client: EtcdClient) -> None:
        async for answer in client.keep_alive(name):
            control.show(answer, f"{answer.id} {answer.ttl} s")
            if once:
                return

    control.run(send_requests)


@lease.command("timetolive")
@click.argument("name", type=int, metavar="ID")
@click.pass_obj
def lease_time_to_live(control: Control, name: int) -> None:
    """Print the remaining time and the keys of a lease."""

    async def send_requests(client: EtcdClient) -> None:
        answer = await client.time_to_live(name, keys=True)
        keys = " ".join(map(text_of, answer.keys))
        control.show(answer, f"{answer.ttl} of {answer.granted_ttl} s {keys}".rstrip())

    control.run(send_requests)


@lease.command("list")
@click.pass_obj
def lease_list(control: Control) -> None:
    """List the IDs of all leases."""
    from kactors.etcd.messages import LeaseLeases

    async def send_requests(client: EtcdClient) -> None:
        answer = await client.session.read(LeaseLeases())
        control.show(answer, "\n".join(map(str, answer.ids)))

    control.run(send_requests)
