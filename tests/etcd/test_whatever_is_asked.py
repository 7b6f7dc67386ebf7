"""Any request, however senseless, gets an answer or a refusal: no member ever ends for it."""

import types
import typing
from enum import Enum
from typing import Any

import pytest

from kactors.actors import Address, Request, RequestError, System
from kactors.etcd.errors import EtcdError, LeaseNotFound
from kactors.etcd.messages import Alarm, DeleteRange, LeaseGrant, Put, Range, Txn, Watch
from kactors.runtime import Random, move_on_after, stream
from kactors.wire import registered, tag_of
from tests.etcd.cluster import CLIENT, Cluster
from tests.seeds import usually

INTEGERS = (0, 1, 2, 3, 5, 7, 40, -1, -7, 2**31, 2**53, 2**63 - 1, 2**63, 2**64 - 1, -(2**63))
TEXTS = ("", "m1", "actor://m9/etcd", "actor://", "127.0.0.1:1", "\N{SNOWMAN}", "x" * 3000)
BYTES = (b"", b"\0", b"a", b"b", b"b", b"c", b"d\0", b"\xff", b"\xff\xff", b"v" * 3000)
LIST_MAX = 3


def anything(hint: Any, chance: Random, depth: int = 0) -> Any:
    """Return some value of a type, more often a nasty one than not."""
    origin, inside = typing.get_origin(hint), typing.get_args(hint)
    if origin in (typing.Union, types.UnionType):
        kinds = [kind for kind in inside if depth < 3 or not _nests(kind)]
        return anything(kinds[chance.below(len(kinds))], chance, depth)
    if origin is tuple:
        count = chance.below(LIST_MAX + 1)
        return tuple([anything(inside[0], chance, depth + 1) for _ in range(count)])
    if hint is type(None):
        return None
    if hint is bool:
        return chance.below(2) == 1
    for kind, values in ((int, INTEGERS), (str, TEXTS), (bytes, BYTES)):
        if hint is kind:
            return values[chance.below(len(values))]
    if isinstance(hint, type) and issubclass(hint, Enum):
        members = list(hint)
        return members[chance.below(len(members))]
    hints = typing.get_type_hints(hint)
    return hint(**{name: anything(kind, chance, depth + 1) for name, kind in hints.items()})


def _nests(kind: Any) -> bool:
    return isinstance(kind, type) and kind.__name__ == "Txn"


def questions() -> list[type]:
    """Return all requests that a member answers; those that change keys several times."""
    return [
        kind
        for tag, kind in registered().items()
        if tag.startswith("etcd.") and issubclass(kind, Request)
        for _ in range(8 if kind in (Put, Txn, DeleteRange, Range, LeaseGrant) else 1)
    ]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(usually(1, nightly=8)))
def test_no_request_ends_a_member(seed: int) -> None:
    """Every entry of the log can be read again after a restart, too."""
    kinds = questions()
    assert len(set(kinds)) > 20
    chance = stream(seed, "questions")
    refused: dict[str, None] = {}
    answered: dict[str, None] = {}

    async def ask(system: System, target: Address) -> None:
        if not chance.below(20):
            with move_on_after(0.1):
                async with system.ref(target).open_stream(anything(Watch, chance)) as watch:
                    async for _ in watch:
                        answered["watch"] = None
            return
        kind = kinds[chance.below(len(kinds))]
        if kind is Alarm and chance.below(20):
            return  # most of what follows would be refused for it
        request = anything(kind, chance)
        await system.ref(target).request(request, timeout=2.0)
        answered[tag_of(kind)] = None

    async def ask_all(system: System) -> None:
        for number in range(500):
            leader = cluster.leader() if chance.below(8) else None
            try:
                await ask(system, Address(leader or f"m{1 + chance.below(3)}", "etcd"))
            except (EtcdError, RequestError) as error:
                refused[type(error).__name__] = None
            assert cluster.world.given_up == [], number

    with Cluster(3, seed=seed) as cluster:
        cluster.wait_for_leader()
        cluster.world.call(CLIENT, ask_all)
        cluster.world.run_for(5)
        assert cluster.world.given_up == []
        for name in cluster.names:
            cluster.world.crash(name)
            cluster.world.hosts[name].machine.restart()
        cluster.await_agreement()
        assert cluster.world.given_up == []
    assert len(answered) > 12
    assert len(refused) > 10
    assert "ActorFailedError" not in refused


def test_a_lease_has_a_name_that_every_client_can_say() -> None:
    """One beyond 64 bits with a sign is refused; no member could hash what hangs on it."""
    with Cluster(1) as cluster:
        cluster.wait_for_leader()
        with pytest.raises(LeaseNotFound):
            cluster.run(lambda client: client.grant(60, 2**63))
        assert cluster.run(lambda client: client.grant(60, 2**63 - 1)).id == 2**63 - 1
