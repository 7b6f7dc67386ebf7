"""The real etcd keeps its promises on simulated hosts that crash, and on links that are cut."""

import shutil

import pytest

from kactors.actors import World
from kactors.checking import Check, Verdict, check
from kactors.transport.link import LinkRule
from tests.programs.native.etcd import MEMBERS, Clients, running

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(shutil.which("etcd") is None, reason="apt-get install etcd-server"),
]


def cut(world: World, member: str) -> None:
    """Let a member reach no other one; clients still reach it."""
    others = [name for name in MEMBERS if name != member]
    for source, target in ((member, others), (others, member)):
        world.network.rules.set("cut", source, target, LinkRule(cut=True))


def storm(seed: int) -> Check:
    """Let members lose power, be killed and be cut off in turn; return the verdict."""
    with running(seed) as (world, _):
        clients = Clients(world)
        for number, member in enumerate((*MEMBERS, *MEMBERS)):
            world.run_for(1.0)
            if number % 3 == 2:
                cut(world, member)
                world.run_for(3.0)
                world.network.rules.clear("cut")
            else:
                world.crash(member, power=number % 2 == 0)
                world.run_for(0.5)
                world.hosts[member].machine.restart()
        world.run_for(4.0)
        answered = [operation for operation in clients.operations if not operation.unknown]
        assert len(answered) > 20
        return check(clients.operations)


def test_etcd_is_linearizable() -> None:
    assert storm(1).verdict is Verdict.LINEARIZABLE


def test_reads_of_one_member_alone_are_found_to_be_stale() -> None:
    with running(2) as (world, _):
        clients = Clients(world, stale=True)
        world.run_for(3.0)
        cut(world, "m1")
        world.run_for(15.0)

    assert check(clients.operations).verdict is Verdict.NOT_LINEARIZABLE
