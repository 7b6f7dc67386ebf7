"""The operations on keys, watches, transactions and leases."""

from typing import Final

from kactors.etcd.client.client import Subject
from kactors.etcd.ctl.output import BadArgument, Session, text_of
from kactors.etcd.key_range import prefix_end
from kactors.etcd.messages import (
    Compare,
    CompareTarget,
    DeleteRange,
    EventType,
    KeyValue,
    LeaseLeases,
    Operation,
    Put,
    Range,
    SortOrder,
    SortTarget,
    Txn,
    Watch,
)

_OPERATORS: Final = {"=": "equals", "!=": "differs", ">": "greater", "<": "less"}
#: The first words of conditions.
TARGETS: Final = tuple(target.name.lower() for target in CompareTarget)


async def put(session: Session, *, key: str, value: str, lease: int, prev_kv: bool) -> None:
    """Store ``value`` under ``key``."""
    answer = await session.client.put(key.encode(), value.encode(), lease=lease, prev_kv=prev_kv)
    before = _key_value_lines((answer.prev_kv,)) if answer.prev_kv is not None else ""
    session.show(answer, f"OK\n{before}".rstrip())


async def get(
    session: Session,
    *,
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
    """Print ``key``, or the keys from ``key`` up to, but not including, ``end``."""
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
    answer = await session.client.range(request)
    session.show(answer, _key_value_lines(answer.kvs, values=not keys_only))


async def delete(
    session: Session, *, key: str, end: str | None, prefix: bool, prev_kv: bool
) -> None:
    """Delete ``key``, or the keys from ``key`` up to, but not including, ``end``."""
    first, last = _key_range(key, end, prefix=prefix)
    answer = await session.client.delete(first, last, prev_kv=prev_kv)
    session.show(answer, f"{answer.deleted}\n{_key_value_lines(answer.prev_kvs)}".rstrip())


async def watch(
    session: Session,
    *,
    key: str,
    end: str | None,
    prefix: bool,
    rev: int,
    prev_kv: bool,
    progress_notify: bool,
    count: int,
) -> None:
    """Watch ``key``, or the keys from ``key`` up to ``end``, until Ctrl-C."""
    first, last = _key_range(key, end, prefix=prefix)
    request = Watch(first, last, rev, progress_notify, prev_kv=prev_kv, fragment=True)
    seen = 0
    async with session.client.watch(request) as responses:
        async for response in responses:
            lines = []
            for event in response.events:
                lines.append("DELETE" if event.type is EventType.DELETE else "PUT")
                if event.prev_kv is not None:
                    lines.append(_key_value_lines((event.prev_kv,)))
                lines.append(_key_value_lines((event.kv,)))
            session.show(response, "\n".join(lines))
            seen += len(response.events)
            if 0 < count <= seen:
                return


async def txn(
    session: Session,
    *,
    conditions: tuple[tuple[str, str, str, str], ...],
    puts: tuple[tuple[str, str], ...],
    deletes: tuple[str, ...],
    gets: tuple[str, ...],
    else_puts: tuple[tuple[str, str], ...],
    else_deletes: tuple[str, ...],
    else_gets: tuple[str, ...],
) -> None:
    """Run several operations in one transaction."""
    request = Txn(
        tuple(map(condition, conditions)),
        _txn_operations(puts, deletes, gets),
        _txn_operations(else_puts, else_deletes, else_gets),
    )
    answer = await session.client.txn(request)
    lines = ["SUCCESS" if answer.succeeded else "FAILURE"]
    for response in answer.responses:
        kvs = getattr(response, "kvs", None)
        lines.append("OK" if kvs is None else _key_value_lines(kvs))
    session.show(answer, "\n".join(line for line in lines if line))


async def lease_grant(session: Session, *, ttl: int, name: int) -> None:
    """Grant a lease with a time to live of ``ttl`` seconds."""
    answer = await session.client.grant(ttl, name)
    session.show(answer, f"{answer.id} {answer.ttl} s")


async def lease_revoke(session: Session, *, name: int) -> None:
    """Revoke a lease and delete its keys."""
    session.show(await session.client.revoke(name), "OK")


async def lease_keep_alive(session: Session, *, name: int, once: bool) -> None:
    """Renew a lease until Ctrl-C."""
    async for answer in session.client.keep_alive(name):
        session.show(answer, f"{answer.id} {answer.ttl} s")
        if once:
            return


async def lease_time_to_live(session: Session, *, name: int) -> None:
    """Print the remaining time and the keys of a lease."""
    answer = await session.client.time_to_live(name, keys=True)
    keys = " ".join(map(text_of, answer.keys))
    session.show(answer, f"{answer.ttl} of {answer.granted_ttl} s {keys}".rstrip())


async def lease_list(session: Session) -> None:
    """List the IDs of all leases."""
    answer = await session.client.session.read(LeaseLeases())
    session.show(answer, "\n".join(map(str, answer.ids)))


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


def condition(words: tuple[str, str, str, str]) -> Compare:
    """Parse a condition.

    Raises:
        BadArgument: a word is unknown.
    """
    target, key, sign, operand = words
    if target not in TARGETS or sign not in _OPERATORS:
        raise BadArgument(
            f"--if {' '.join(words)}: write WHAT KEY SIGN OPERAND, where WHAT is one of "
            f"{', '.join(TARGETS)}, and SIGN is one of {' '.join(_OPERATORS)}"
        )
    subject = Subject(CompareTarget[target.upper()], key.encode())
    if target != "value" and not operand.lstrip("-").isdigit():
        raise BadArgument(f"--if {' '.join(words)}: give a whole number to compare {target} with")
    value: bytes | int = operand.encode() if target == "value" else int(operand)
    compare = getattr(subject, _OPERATORS[sign])(value)
    assert isinstance(compare, Compare), "every operator makes a comparison"
    return compare


def _txn_operations(
    puts: tuple[tuple[str, str], ...], deletes: tuple[str, ...], gets: tuple[str, ...]
) -> tuple[Operation, ...]:

    return (
        *(Put(key.encode(), value.encode()) for key, value in puts),
        *(DeleteRange(key.encode()) for key in deletes),
        *(Range(key.encode()) for key in gets),
    )
