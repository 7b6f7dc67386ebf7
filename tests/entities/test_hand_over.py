"""A host that stops hands its entities over at once, and finishes what it has begun."""

import pytest

from kactors.entities import EntityClient
from kactors.faults import At, Drop, For, Messages, Reboot
from kactors.runtime import sleep
from tests.entities.notebooks import (
    HOSTS,
    MEMBERS,
    Append,
    Notebook,
    Read,
    Site,
    call,
    tables,
    together,
)

pytestmark = pytest.mark.slow


def ids_on(site, host):
    return [one for one in map(str, range(20)) if site.host_of(one) == host]


@pytest.mark.parametrize("host", HOSTS)
def test_a_slow_handler_runs_once_and_delays_no_other_entity(host):
    runs = []

    class Counted(Notebook):
        kind = "Counted"

        async def append(self, request: Append) -> str:
            runs.append(self.host.name)
            return await super().append(request)

    async def read():
        await sleep(0.11)
        return await call(site, idle, Read(), timeout=0.5)()

    site = Site(Counted)
    slow, idle, *_ = ids_on(site, host)
    site.world.inject(Reboot(host, start=At(0.1), end=For(30)))
    assert together(site, call(site, slow, Append("a", 4)), read) == ["a", ""]
    assert runs == [host]


@pytest.mark.parametrize("seconds", [0.3, pytest.param(5, marks=pytest.mark.nightly)])
@pytest.mark.parametrize("host", HOSTS)
def test_an_idle_client_has_heard_that_a_host_is_gone(host, seconds):
    site = Site()
    entity_id, *_ = ids_on(site, host)
    site.world.inject(Reboot(host, start=At(0), end=For(30)))
    site.world.run_for(seconds)
    assert site.ask(Append("a"), entity_id, timeout=0.2) == "a"


def test_a_client_hears_of_a_departure_after_a_reset_of_its_connections():
    site = Site()
    entity_id, *_ = ids_on(site, "d")
    assert site.world.hosts["client"].system.outgoing.on_reset(lambda _: True)
    site.world.inject(Reboot("d", start=At(1), end=For(30)))
    site.world.run_for(2)
    assert site.ask(Append("a"), entity_id, timeout=0.2) == "a"


def test_a_client_that_gets_its_view_during_a_hand_over_asks_for_the_next():
    site = Site()
    entity_id, other = ids_on(site, "d")[0], ids_on(site, "b")[0]
    site.client = EntityClient(site.world.hosts["client"].system, MEMBERS)
    site.world.inject(
        Drop(Messages(source="d/*", target="*/entity-store"), start=At(0), end=For(0.5))
    )
    site.world.inject(Reboot("d", start=At(0.1), end=For(30)))
    site.world.run_for(0.2)
    site.ask(Read(), other)
    site.world.run_for(3)
    assert site.ask(Append("a"), entity_id, timeout=0.2) == "a"


def test_a_new_client_does_not_wait_long_for_a_member_that_is_down():
    site = Site()
    site.world.inject(Reboot("a", start=At(0), end=For(30)))
    site.world.run_for(10)
    assert site.ask(Append("a"), timeout=0.5) == "a"


def test_a_client_redials_a_host_that_is_back(monkeypatch):
    site, dialled = Site(), []
    entity_id, *_ = ids_on(site, "d")
    transport = type(site.world.hosts["client"].system.transport)
    monkeypatch.setattr(transport, "redial", dialled.append, raising=False)
    site.world.inject(Reboot("d", start=At(0), end=For(1)))
    site.world.run_for(3)
    dialled.clear()
    site.ask(Read(), entity_id)
    assert dialled == ["d"]


@pytest.mark.parametrize(("lagging", "joined"), [(4, 7), (60, 13)])
def test_a_host_joins_when_its_replica_has_caught_up_or_after_ten_seconds(lagging, joined):
    site = Site()
    site.world.inject(Reboot("c", start=At(0), end=For(1)))
    raft = Messages(source="*/entity-store", target="c/entity-store")
    site.world.inject(Drop(raft, start=At(1), end=For(lagging)))
    site.world.run_for(4)
    assert "c" not in tables(site).members
    site.world.run_for(joined - 3)
    assert "c" in tables(site).members
