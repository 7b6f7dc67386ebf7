"""Posts are committed with the state, and applied once and in order; sends keep their order."""

import pytest

from kactors.entities import (
    BacklogFull,
    DeleteEntity,
    EntityConfigError,
    EntityFailed,
    activation,
    deploy_entities,
    posts,
    sends,
)
from kactors.entities.calls import Caller
from kactors.entities.replicated_store import ReplicatedStore
from kactors.entities.store import Row
from kactors.faults import At, For, Isolate, Reboot
from kactors.runtime import sleep
from kactors.transport.hooks import Verdict
from tests.entities.notebooks import (
    HOSTS,
    MEMBERS,
    Append,
    Erase,
    Missing,
    Note,
    Notebook,
    Read,
    Site,
    call,
    tables,
    together,
)
from tests.entities.scripts import Careful, Scripted, pass_five_minutes, post, run, stored

pytestmark = pytest.mark.slow

DIGITS = [Note(str(digit)) for digit in range(10)]
POISON = run(lambda _: 1 / 0)


@pytest.fixture(autouse=True)
def _three_attempts(monkeypatch):
    monkeypatch.setattr(posts, "_PAUSES_SECONDS", (1, 2))


@pytest.mark.parametrize("receiver", ["1", "2"])
def test_posts_are_applied_at_once_and_in_order(receiver):
    site = Site(Scripted)
    for _ in range(2):
        site.ask(post(receiver, *DIGITS * 20, Append("!", 0.01)))
    site.world.run_for(0.3)
    assert site.ask(Read(), receiver) == ("0123456789" * 20 + "!") * 2
    assert stored(site).outbox == {}
    assert stored(site).due_ms is None


def test_a_handler_that_fails_posts_nothing():
    site = Site(Scripted)
    with pytest.raises(EntityFailed):
        site.ask(run(lambda entity: entity.entity(Scripted, "2").post(Note("a")) or 1 / 0))
    site.ask(post("2", Note("b")))
    site.world.run_for(1)
    assert site.ask(Read(), "2") == "b"


def test_only_a_running_handler_can_post():
    site = Site(Scripted)
    refs = [site.client.ref(Scripted, "2")]
    site.ask(run(lambda entity: refs.append(entity.entity(Scripted, "2"))))
    for ref in refs:
        with pytest.raises(EntityConfigError, match="call it in a handler"):
            ref.post(Note("a"))


def test_posts_wait_for_their_receiver_across_a_crash_of_all_hosts():
    site = Site(Scripted)
    site.ask(post("2", *DIGITS, kind=Notebook))
    for name in HOSTS:
        site.world.crash(name)
        site.world.hosts[name].machine.restart()
    deploy_entities(site.world.add_host("e"), [Notebook], MEMBERS)
    site.world.run_for(8)
    site.kind = Notebook
    assert site.ask(Read(), "2") == "0123456789"


@pytest.mark.parametrize(
    ("backlog", "limit"), [(DIGITS * 100, "1000 messages"), ([Note("x" * 70_000)], "64 KiB")]
)
def test_a_receiver_that_is_down_has_a_bounded_backlog_and_delays_no_other(backlog, limit):
    site = Site(Scripted)
    site.ask(post("2", *backlog, kind="Absent"))
    with pytest.raises(BacklogFull, match=f"Absent:2 exceeds the backlog of {limit}"):
        site.ask(post("2", Note("a"), kind="Absent"))
    site.ask(post("2", Note("b")))
    site.world.run_for(0.1)
    assert site.ask(Read(), "2") == "b"


def test_the_backlog_for_all_receivers_is_bounded_and_reported(monkeypatch, caplog):
    monkeypatch.setattr(posts, "_CALL_SECONDS", 1)
    site = Site(Scripted)
    site.ask(post("2", Note("x" * 200_000), kind="Absent"))
    with pytest.raises(BacklogFull, match="256 KiB for all"):
        site.ask(post("3", Note("x" * 70_000)))
    site.world.run_for(1.5)
    assert "posts of Scripted:1 have to wait" in caplog.text
    assert "no host runs the kind Absent" in caplog.text


@pytest.mark.parametrize("id_length", [1, 1500])
def test_a_receiver_forgets_the_senders_that_know_what_it_has_applied(id_length):
    site, request = Site(Scripted), post("sum", Note("a"))
    for group in range(5):
        ids = [f"{group} {number:{id_length}}".replace(" ", "_") for number in range(30)]
        together(site, *(call(site, one, request) for one in ids))
        site.world.run_for(1)
    assert site.ask(Read(), "sum") == "a" * 150
    assert len(stored(site, "sum").marks) < (100 if id_length == 1 else 24)


def test_a_refused_post_comes_back_at_once():
    site = Site(Careful)
    site.ask(post("a/b", Note("a"), Erase("x"), Note("b")))
    site.world.run_for(0.5)
    assert site.ask(Read(), "a/b") == "ab"
    assert site.ask(Read()) == "Scripted a/b Erase Missing"


def test_a_post_that_fails_for_a_while_keeps_its_place():
    site, divisors = Site(Careful), iter([0, 0, 1])
    flaky = run(lambda entity: entity.state.lines.append(str(1 // next(divisors))))
    site.ask(post("2", Note("a"), flaky, Note("b")))
    site.world.run_for(4)
    assert [site.ask(Read(), one) for one in "12"] == ["", "a1b"]


@pytest.mark.parametrize("poison", [POISON, Append("!", 1000), run(lambda _: {}["x" * 500_000])])
def test_a_post_that_always_fails_comes_back_and_lets_the_others_pass(poison, monkeypatch):
    monkeypatch.setattr(activation, "HANDLER_SECONDS", 0.1)
    site = Site(Careful)
    site.ask(post("2", Note("a"), poison, Note("b")))
    site.world.run_for(2)
    assert site.ask(Read(), "2") == "a"
    site.world.run_for(2)
    assert site.ask(Read(), "2") == "ab"
    assert site.ask(Read()) == f"Scripted 2 {type(poison).__name__} EntityFailed"


def test_a_post_whose_task_ends_each_activation_comes_back():
    class Fragile(Careful):
        async def append(self, _: Append) -> str:
            self.after(0, lambda: 1 / 0)
            await sleep(10)

    site = Site(Fragile)
    site.ask(post("2", Note("a"), Append("!"), Note("b")))
    site.world.run_for(6)
    assert [site.ask(Read(), one) for one in "12"] == ["Scripted 2 Append EntityFailed", "ab"]


def test_the_posts_of_many_senders_share_reads_and_commits():
    site, request = Site(Scripted), post("sum", Note("a"))
    together(site, *(call(site, str(number), request) for number in range(300)))
    site.world.run_for(0.5)
    assert site.ask(Read(), "sum") == "a" * 300
    assert tables(site).versions["Scripted:sum"] < 30


def test_a_request_does_not_wait_for_all_senders_which_are_seldom_written(monkeypatch):
    monkeypatch.setattr(posts, "_COLLECTS_MAX", 1)
    site, request = Site(Scripted), post("sum", Append("a", 0.5))
    together(site, *(call(site, str(number), request) for number in range(30)))
    assert len(site.ask(Read(), "sum")) <= len(HOSTS)
    site.world.run_for(15)
    assert site.ask(Read(), "sum") == "a" * 30
    assert max(tables(site).versions[f"Scripted:{number}"] for number in range(30)) == 3


def damage(site, key, data):
    saves = site.world.hosts["a"].system.cells["entities"].actor.batches.saves
    assert site.run(saves.submit, Row(key, tables(site).versions[key] + 1, data))


@pytest.mark.parametrize("data", [b"\x02damaged", b"\x63of a later format"])
@pytest.mark.parametrize("has_waiting_post", [False, True])
def test_an_unreadable_sender_holds_up_neither_other_senders_nor_listings(data, has_waiting_post):
    site, request = Site(Scripted), post("sum", Append("a", 0.01))
    site.ask(post("sum", Note("first")), "bad")
    site.world.run_for(0.2)
    if has_waiting_post:
        site.ask(post("sum", POISON), "bad")
        site.world.run_for(0.2)
    damage(site, "Scripted:bad", data)
    site.world.run_for(1)
    for group in range(3):
        together(site, *(call(site, f"{group}-{number}", request) for number in range(30)))
        site.world.run_for(0.5)
    assert site.ask(Read(), "sum") == "first" + "a" * 90
    assert "Scripted:bad" in stored(site, "sum").marks
    assert site.run(site.client.ids, Scripted) == ["bad", "sum"]


def test_an_unreadable_sender_keeps_no_place_from_other_couriers(monkeypatch, caplog):
    monkeypatch.setattr(posts, "_COLLECTS_MAX", 1)
    site = Site(Scripted)
    good = next(one for one in map(str, range(99)) if site.host_of(one) == site.host_of("bad"))
    site.ask(post("sum", POISON, Note("b")), "bad")
    readable = stored(site, "bad").encode()
    damage(site, "Scripted:bad", b"\x02damaged")
    site.world.run_for(2)
    site.ask(post("sum", Note("a")), good)
    site.world.run_for(0.2)
    assert site.ask(Read(), "sum") == "a"
    site.world.run_for(posts.HANDLER_SECONDS)
    assert "the posts of Scripted:bad have to wait: the stored record is damaged" in caplog.text
    damage(site, "Scripted:bad", readable)
    site.world.run_for(posts.HANDLER_SECONDS + 5)
    assert site.ask(Read(), "sum") == "ab"


def test_a_deleted_entity_with_an_unreadable_sender_stays_and_is_seldom_written():
    site = Site(Scripted)
    site.ask(post("sum", Note("a")), "bad")
    readable = stored(site, "bad").encode()
    damage(site, "Scripted:bad", b"\x02damaged")
    site.ask(DeleteEntity(), "sum")
    version = tables(site).versions["Scripted:sum"]
    pass_five_minutes(site)
    site.world.run_for(10)
    assert tables(site).versions["Scripted:sum"] == version + 1
    damage(site, "Scripted:bad", readable)
    pass_five_minutes(site)
    assert stored(site, "sum") is None


@pytest.mark.parametrize(
    "action",
    [
        lambda entity: entity.entity(Scripted, "2").post(Note("a")),
        lambda entity: entity.publish("a"),
        lambda entity: entity.remind("a", Note("a"), 0),
        Scripted.delete_entity,
    ],
)
def test_a_needless_await_is_explained(action, caplog):
    class Hasty(Scripted):
        async def read(self, _: Read) -> str:
            await action(self)

    with pytest.raises(EntityFailed, match="need no `await`"):
        Site(Hasty).ask(Read())
    assert "need no `await`" in caplog.text


class Clumsy(Careful):
    """Fails to take a post back."""

    def take_back(self, _: posts.Undelivered) -> None:
        raise Missing


@pytest.mark.parametrize("kind", [Scripted, Clumsy])
def test_a_post_that_nobody_takes_back_is_logged_with_its_content(kind, caplog):
    site = Site(kind)
    site.ask(post("2", POISON, Note("b")))
    site.world.run_for(7)
    assert site.ask(Read(), "2") == "b"
    assert caplog.text.count(f"its post {POISON!r} to Scripted '2' is dropped") == 1


def test_a_refund_has_its_own_attempts_even_if_the_answer_with_the_rejection_is_lost(monkeypatch):
    repeat, divisors = Caller.repeat, iter([0, 0, 1])

    async def lose_rejection(*arguments, **options):
        answer = await repeat(*arguments, **options)
        return await repeat(*arguments, **options) if getattr(answer, "error", None) else answer

    class Flaky(Careful):
        def take_back(self, _: posts.Undelivered) -> None:
            self.state.lines.append(str(1 // next(divisors)))

    monkeypatch.setattr(Caller, "repeat", lose_rejection)
    site = Site(Flaky)
    site.ask(post("2", POISON))
    site.world.run_for(7)
    assert site.ask(Read()) == "1"


def test_a_post_that_comes_back_leaves_its_room_to_the_handler_that_takes_it():
    class Persistent(Careful):
        def take_back(self, notice: posts.Undelivered) -> None:
            self.entity(notice.kind, notice.id).post(Note("instead"))

    site = Site(Persistent)
    site.ask(post("2", Erase("x" * 70_000)))
    site.world.run_for(0.2)
    assert site.ask(Read(), "2") == "instead"


def test_many_receivers_share_the_reads_of_their_senders_record(monkeypatch):
    load, loaded = ReplicatedStore.load, []
    monkeypatch.setattr(
        ReplicatedStore, "load", lambda store, keys: loaded.extend(keys) or load(store, keys)
    )
    site, ids = Site(Scripted), [f"receiver {number}" for number in range(100)]
    site.ask(run(lambda entity: [entity.entity(Scripted, one).post(Note("a")) for one in ids]))
    assert stored(site).outbox == {}
    assert loaded.count("Scripted:1") < 25


def send(site, *messages):
    async def send_all():
        for one in messages:
            site.client.ref(Notebook, "1").send(one)

    site.run(send_all)


@pytest.mark.parametrize("fault", [None, Isolate, Reboot])
def test_sends_and_a_later_request_keep_their_order(fault):
    site = Site()
    if fault:
        site.world.inject(fault(site.host_of(), start=At(0.01), end=For(10)))
    send(site, *DIGITS * 3)
    assert site.ask(Read()) == "0123456789" * 3


def test_a_send_that_was_given_up_takes_no_effect_after_a_later_one(caplog):
    site = Site()
    site.client._timeout, hooks = 0.3, site.world.network

    def hold(envelope):
        return Verdict.HOLD if b"late" in envelope.payload else Verdict.PASS

    hooks.on_deliver.append(hold)
    send(site, Note("late"), Read())
    site.world.run_for(1)
    assert "a message for Notebook:1 has failed: OutcomeUnknown" in caplog.text
    hooks.on_deliver.remove(hold)
    hooks.release(*hooks.held)
    site.world.run_for(0.1)
    assert site.ask(Read()) == ""


def test_a_host_that_stops_finishes_its_sends_and_names_those_that_are_left(caplog):
    site = Site()
    send(site, *DIGITS, Append("a", 25), Note("b"))
    site.world.inject(Reboot("client", start=At(0), end=For(60)))
    site.world.run_for(12)
    assert "client ends, so the messages that wait for Notebook:1 may be lost: 2" in caplog.text


def test_the_sends_of_a_client_are_bounded(monkeypatch):
    monkeypatch.setattr(sends, "_MESSAGES_MAX", 3)
    site = Site()
    with pytest.raises(BacklogFull, match="3 sent messages"):
        send(site, *DIGITS)
    assert site.ask(Read()) == "012"
    send(site, Note("a"))
    assert site.ask(Read()) == "012a"
