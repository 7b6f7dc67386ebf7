"""A deleted entity leaves the store, and nothing from before its deletion brings it back."""

import pytest

from kactors.actors import serves
from kactors.entities import (
    DeleteEntity,
    EntityClient,
    EntityConfigError,
    EntityFailed,
    deploy_entities,
)
from kactors.entities.messages import Deliver, TryAgain
from kactors.entities.placement import address_of
from kactors.entities.replicated_store import ReplicatedStore
from kactors.wire import encode
from tests.entities.notebooks import (
    HOSTS,
    MEMBERS,
    Append,
    Erase,
    Missing,
    Note,
    Notebook,
    Read,
    Schedule,
    Site,
    tables,
)
from tests.entities.scripts import Careful, Scripted, pass_five_minutes, post, publish, run, stored

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    "deletion", [DeleteEntity(), run(Scripted.delete_entity), post("1", DeleteEntity())]
)
def test_the_data_goes_at_once_and_the_id_five_minutes_later(deletion):
    site = Site(Scripted)
    for request in (publish("secret"), Schedule("secret", 2), Append("secret")):
        site.ask(request)
    site.client = EntityClient(site.world.hosts["client"].system, MEMBERS)
    site.ask(deletion)
    assert b"secret" not in stored(site).encode()
    assert site.run(site.client.ids, Scripted) == []
    floor_data = stored(site).floor_data()
    pass_five_minutes(site)
    assert tables(site).floor.data == floor_data
    assert site.ask(Read()) == ""
    assert stored(site) is None
    assert site.ask(Append("a")) == "a"


def test_a_new_entity_with_the_id_of_a_deleted_one_stays():
    site = Site(Scripted)
    site.run(site.client.ref(Scripted, "1").delete)
    site.ask(Append("a"))
    pass_five_minutes(site)
    assert site.ask(Read()) == "a"


def attempt(site, host, message, stamp):
    """Make one attempt at a host, as a client would that knows a later view."""
    ref = site.world.hosts["client"].system.ref(address_of(host, "Scripted:1"))
    return site.run(ref.request, Deliver(encode(message), 7, stamp, stamp, False, 1000))


@pytest.mark.parametrize("is_removed", [False, True])
@pytest.mark.parametrize("first", [Read(), Append("a")])
def test_neither_an_old_activation_nor_a_repeated_request_revives_it(first, is_removed):
    site = Site(Scripted)
    host = site.host_of()
    other = next(name for name in HOSTS if name != host)
    attempt(site, other, first, 1)
    site.ask(Append("b"))
    site.ask(DeleteEntity())
    if is_removed:
        pass_five_minutes(site)
    with pytest.raises(TryAgain, match="another activation"):
        attempt(site, other, Append("c"), 2)
    with pytest.raises(TryAgain, match="forgotten"):
        attempt(site, host, Append("a"), 1)
    assert site.ask(Read()) == ""


def test_the_posts_of_a_deleted_entity_arrive_and_none_that_comes_back_revives_it(caplog):
    site = Site(Careful)
    site.ask(post("2", Erase("x"), Note("a"), kind=Notebook))
    site.ask(DeleteEntity())
    pass_five_minutes(site)
    deploy_entities(site.world.add_host("e"), [Notebook], MEMBERS)
    site.world.run_for(8)
    assert stored(site) is None
    assert "is dropped" in caplog.text
    site.kind = Notebook
    assert site.ask(Read(), "2") == "a"


def test_a_handler_that_fails_deletes_nothing():
    site = Site(Scripted)
    site.ask(Append("a"))
    with pytest.raises(EntityFailed):
        site.ask(run(lambda entity: entity.delete_entity() or 1 / 0))
    assert site.ask(Append("b")) == "ab"


def test_an_entity_that_cannot_start_can_be_deleted():
    class Fussy(Notebook):
        async def on_start(self):
            if self.state.lines:
                raise ValueError("no start")

    site = Site(Fussy, idle_seconds=0)
    site.ask(Append("a"))
    site.world.run_for(2)
    site.ask(DeleteEntity())
    assert site.ask(Read()) == ""


def test_an_entity_can_refuse_its_deletion():
    class Guarded(Notebook):
        def admit(self, request, _sender):
            if isinstance(request, DeleteEntity) and self.state.lines:
                raise Missing

    site = Site(Guarded)
    site.ask(DeleteEntity())
    site.ask(Append("a"))
    with pytest.raises(Missing):
        site.ask(DeleteEntity())
    assert site.ask(Read()) == "a"


def test_a_store_that_cannot_remove_rows_is_reported(monkeypatch, caplog):
    monkeypatch.delattr(ReplicatedStore, "remove")
    site = Site(Scripted)
    site.ask(DeleteEntity())
    pass_five_minutes(site)
    assert caplog.text.count("its id stays") == 1
    assert stored(site).due_ms is None


def test_a_handler_of_the_deletion_is_refused_instead_of_being_skipped():
    class Tidy(Notebook):
        @serves
        def tidy(self, _: DeleteEntity) -> None: ...

    with pytest.raises(EntityConfigError, match=r"Tidy\.tidy would never run"):
        Site(Tidy)
