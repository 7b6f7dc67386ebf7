"""A subscription yields the committed events of an entity in order, or says why it cannot."""

import pytest

from kactors.entities import (
    ClusterUnavailable,
    DeleteEntity,
    EntityConfigError,
    EntityDeleted,
    EntityFailed,
    EventsMissed,
)
from kactors.entities.feeds import Feed
from kactors.entities.record import Events, Record
from kactors.faults import At, Bounce, For, Isolate, Pause, Reboot
from kactors.runtime import move_on_after, sleep
from tests.entities.notebooks import Note, Site, call, together
from tests.entities.scripts import Scripted, pass_five_minutes, publish, run

pytestmark = pytest.mark.slow


def subscribe(site, *args, **options):
    return site.client.ref(Scripted, "1").subscribe(*args, **options)


async def events_within(subscription, seconds=0.2):
    events = []
    with move_on_after(seconds):
        async for event in subscription:
            events.append(event)  # noqa: PERF401 - the cancellation would discard a comprehension
    return events


@pytest.mark.parametrize(("after", "skipped"), [(0, 0), (1, 1), (2, 2), (None, 2)])
def test_a_subscription_begins_after_a_number_or_now(after, skipped):
    site = Site(Scripted)
    site.ask(publish("a", Note("b")))
    subscription = subscribe(site, after)
    events = site.run(events_within, subscription)
    with pytest.raises(EntityFailed):
        site.ask(run(lambda entity: entity.publish("never") / 0))
    site.ask(run(lambda entity: entity.publish({"after": entity.last_event_number()})))
    events += site.run(events_within, subscription)
    assert events == [(1, "a"), (2, Note("b")), (3, {"after": 2})][skipped:]


@pytest.mark.parametrize(
    "fault",
    [
        Bounce,
        Isolate,
        pytest.param(Pause, marks=pytest.mark.nightly),
        pytest.param(Reboot, marks=pytest.mark.nightly),
    ],
)
def test_a_subscription_follows_an_entity_to_another_host_and_back(fault):
    site = Site(Scripted)
    site.world.inject(fault(site.host_of(), start=At(1), end=For(6)))

    async def talk():
        for number in range(1, 21):
            await call(site, "1", publish(number))()
            await sleep(0.4)

    _, events = together(site, talk, lambda: events_within(subscribe(site, 0), 16))
    assert events == [(number, number) for number in range(1, 21)]


def test_a_subscriber_keeps_up_with_a_hot_entity():
    site = Site(Scripted)
    burst = [call(site, "1", publish("x" * 1000))] * 1000
    subscription = subscribe(site)
    site.run(events_within, subscription)
    events, *_ = together(site, lambda: events_within(subscription, 2), *burst)
    assert [number for number, _ in events] == list(range(1, 1001))


def test_a_quiet_entity_is_neither_activated_nor_an_error():
    site = Site(Scripted)
    assert site.run(events_within, subscribe(site, timeout=1), 25) == []
    assert not site.active()
    site.world.run_for(3)
    hosts = [site.world.hosts[name] for name in "abcd"]
    assert not any(host.system.cells["entities"].actor.feeds for host in hosts)


@pytest.mark.parametrize(("events", "first"), [([0] * 600, 201), (["x" * 70_000], 2)])
def test_a_subscriber_that_falls_behind_is_told_where_it_can_go_on(events, first):
    site = Site(Scripted)
    subscription = subscribe(site)
    site.run(events_within, subscription)
    for _ in range(2):
        site.ask(publish(*events))
    site.world.run_for(2)
    with pytest.raises(EventsMissed, match=f"no longer keeps the events 1 to {first - 1}"):
        site.run(events_within, subscription)
    assert site.run(events_within, subscribe(site, first - 1))[0] == (first, events[0])
    with pytest.raises(EntityFailed, match="publish less"):
        site.ask(publish(*events * 2))


def test_a_number_that_no_event_has_is_an_error():
    site = Site(Scripted)
    with pytest.raises(EventsMissed, match="has no event 1"):
        site.run(events_within, subscribe(site, 1))
    for after in (-1, "1", 1 << 70):
        with pytest.raises(EntityConfigError, match="the number of an event"):
            subscribe(site, after)


@pytest.mark.parametrize(("before", "is_removed"), [("", False), ("a", False), ("a", True)])
@pytest.mark.parametrize("after", ["", "b", "bc"])
def test_a_deletion_ends_a_subscription_whatever_follows_it(before, is_removed, after):
    site = Site(Scripted)
    site.ask(publish(*before))
    subscription = subscribe(site)
    site.run(events_within, subscription)
    site.ask(DeleteEntity())
    if is_removed:
        pass_five_minutes(site)
    site.ask(publish(*after))
    with pytest.raises(EntityDeleted):
        site.run(events_within, subscription)
    assert site.run(events_within, subscribe(site, 0)) == list(enumerate(after, 1))


def test_a_subscription_reports_an_outage_and_can_go_on_after_it():
    site = Site(Scripted)
    subscription = subscribe(site, timeout=1)
    site.run(events_within, subscription)
    site.ask(publish("a"))
    site.world.inject(Isolate("client", start=At(0), end=For(12)))
    site.world.run_for(0.1)
    with pytest.raises(ClusterUnavailable):
        site.run(events_within, subscription, 12)
    assert site.run(events_within, subscription, 8) == [(1, "a")]


def test_a_move_late_in_a_quiet_time_is_no_outage():
    site = Site(Scripted)
    site.world.inject(Reboot(site.host_of(), start=At(8), end=For(60)))
    assert site.run(events_within, subscribe(site, timeout=2), 13) == []


def test_a_store_that_is_down_is_an_outage(monkeypatch):
    site = Site(Scripted)
    subscription = subscribe(site, timeout=1)
    site.run(events_within, subscription)
    monkeypatch.setattr("kactors.entities.replicated_store.GetVersions", None)
    with pytest.raises(ClusterUnavailable):
        site.run(events_within, subscription, 12)


def test_a_damaged_record_is_named_and_disturbs_no_other_entity(monkeypatch):
    site = Site(Scripted, idle_seconds=0)
    with monkeypatch.context() as patch:
        patch.setattr(Record, "encode", lambda _: b"\x02xx")
        site.ask(Note("a"))
    site.world.run_for(2)
    requests = [call(site, str(number), Note("a"), timeout=1) for number in range(1, 21)]
    results = together(site, lambda: anext(subscribe(site, timeout=1)), *requests)
    assert all("record is damaged" in str(error) for error in results[:2])
    assert results[2:] == [None] * 19


def test_a_feed_forgets_the_events_that_a_restore_has_undone():
    feed = Feed()
    feed.update(1, Record(b"", {}, events=Events(7, 2, (b"a", b"b"))))
    feed.update(2, Record(b"", {}, events=Events(7, 1, (b"a",))))
    assert feed.page(0).bodies == (b"a",)


def test_the_position_of_another_entity_is_refused():
    site = Site(Scripted)
    site.ask(publish("a"), "other")
    site.ask(publish("b", "c"))
    subscription = site.client.ref(Scripted, "other").subscribe(0)
    site.run(subscription.__anext__)
    with pytest.raises(EntityDeleted, match="or the position is that of another entity"):
        site.run(events_within, subscribe(site, subscription.position))


@pytest.mark.parametrize("is_restored", [False, True])
def test_a_position_resumes_only_the_same_events(is_restored, tmp_path):
    site = Site(Scripted)
    site.ask(publish("a"))
    site.run(site.client.backup, tmp_path / "backup")
    site.ask(publish("b", "c"))
    subscription = subscribe(site, 1)
    assert site.run(subscription.__anext__) == (2, "b")
    assert site.run(events_within, subscribe(site, subscription.position)) == [(3, "c")]
    if is_restored:
        site.worlds.pop().close()
        site = Site(Scripted)
        site.run(site.client.restore, tmp_path / "backup")
    else:
        site.ask(DeleteEntity())
    site.ask(publish(*"xyz"))
    with pytest.raises(EntityDeleted):
        site.run(events_within, subscribe(site, subscription.position))
