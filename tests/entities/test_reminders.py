"""Reminders outlive activations and hosts, and hold up neither each other nor requests."""

import re
from math import inf

import pytest

from kactors.entities import EntityFailed
from kactors.faults import At, For, Pause
from kactors.replication import ReplicaConfig, SnapshotPolicy
from kactors.runtime import sleep
from tests.entities.notebooks import (
    HOSTS,
    Append,
    Missing,
    Note,
    Notebook,
    Read,
    Schedule,
    Site,
    call,
    tables,
    together,
)

pytestmark = pytest.mark.slow


def test_a_reminder_outlives_its_activation_and_all_hosts():
    site = Site(idle_seconds=1, replicas=ReplicaConfig(snapshots=SnapshotPolicy(entries=5)))
    site.ask(Schedule("a", 20))
    site.world.run_for(5)
    for host in HOSTS:
        site.world.hosts[host].machine.crash()
        site.world.hosts[host].machine.restart()
    site.world.run_for(14)
    assert site.ask(Read()) == ""
    site.world.run_for(2.1)
    assert site.ask(Read()) == "a"
    site.world.run_for(3)
    assert not tables(site).due


def test_a_reminder_repeats_until_it_is_cancelled():
    site = Site()
    site.ask(Schedule("a", 100))
    site.ask(Schedule("a", 2, every=3))
    site.world.run_for(9.5)
    site.ask(Schedule("a", None))
    site.world.run_for(10)
    assert site.ask(Read()) == "aaa"


def test_a_reminder_that_fails_is_repeated_and_holds_up_no_other(caplog):
    class Choosy(Notebook):
        def note(self, note: Note) -> None:
            super().note(note)
            if self.state.lines == ["a"]:
                raise ValueError("not first")

    site = Site(Choosy)
    site.ask(Schedule("a", 1))
    site.ask(Schedule("b", 1))
    site.world.run_for(5)
    assert site.ask(Read()) == "b"
    assert "not first" in caplog.text
    site.world.run_for(30)
    assert site.ask(Read()) == "ba"


def test_a_reminder_that_hangs_lets_the_entity_answer_between_its_attempts():
    class Stuck(Notebook):
        async def note(self, _: Note) -> None:
            await sleep(1000)

    site = Site(Stuck)
    site.ask(Schedule("a", 0))
    site.world.run_for(35)
    assert site.ask(Read(), timeout=1) == ""


def test_a_clock_that_is_set_back_does_not_make_a_reminder_spin():
    class Hourly(Notebook):
        def note(self, note: Note) -> None:
            if not self.state.lines:
                self.host.clock.jump(-7200 * 10**9)
            super().note(note)
            self.remind("a", note, 3600)

    site = Site(Hourly)
    site.ask(Schedule("a", 0))
    site.world.run_for(3)
    assert site.ask(Read()) == "a"


def test_admit_sees_requests_but_no_reminders():
    class Guarded(Notebook):
        def admit(self, request, sender):
            if sender.host != "client" or isinstance(request, Append):
                raise Missing

    site = Site(Guarded)
    with pytest.raises(Missing):
        site.ask(Append("b"))
    site.ask(Schedule("a", 0))
    site.world.run_for(2)
    assert site.ask(Read()) == "a"


def test_more_reminders_than_one_poll_returns_are_handled_without_delay():
    site = Site()
    for host in HOSTS[1:]:
        site.world.hosts[host].undeploy("entities")
    together(site, *(call(site, str(number), Schedule("a", 2)) for number in range(800)))
    site.world.run_for(3.5)
    assert not tables(site).due


def test_reminders_that_meet_in_a_cycle_are_repeated_soon(caplog):
    class Polite(Notebook):
        async def note(self, note: Note) -> None:
            await sleep(1.5)
            await self.entity(Polite, note.text).request(Append(self.id))

    site = Site(Polite)
    together(site, call(site, "1", Schedule("2", 0)), call(site, "2", Schedule("1", 0)))
    site.world.run_for(15)
    assert [site.ask(Read(), one) for one in "12"] == ["2", "1"]
    assert "RequestCycleError" in caplog.text
    assert re.search(r"The reminder '[12]' is repeated in", caplog.text)


@pytest.mark.parametrize(("after", "every"), [(-1, None), (inf, None), (1, 0.1)])
def test_a_time_that_a_reminder_cannot_keep_is_refused(after, every):
    with pytest.raises(EntityFailed, match="give numbers of seconds"):
        Site().ask(Schedule("a", after, every))


def test_a_reminder_that_runs_on_several_hosts_takes_effect_once():
    hosts = set()

    class Slow(Notebook):
        async def note(self, note: Note) -> None:
            hosts.add(self.host.name)
            await sleep(3)
            super().note(note)

    site = Site(Slow)
    site.ask(Schedule("a", 0))
    site.world.inject(Pause(site.host_of(), start=At(1.5), end=For(8)))
    site.world.run_for(15)
    assert len(hosts) == 2
    assert site.ask(Read()) == "a"


def test_reminders_in_a_cycle_are_repeated_soon_also_after_a_fault(caplog):
    class Partner(Notebook):
        async def note(self, note: Note) -> None:
            await self.entity(Partner, note.text).request(Read())

    site = Site(Partner)
    for number in range(40):
        site.ask(Schedule(str(number ^ 1), 1), str(number))
    site.world.crash("d")
    site.world.run_for(8)
    assert "An earlier attempt may take effect" in caplog.text
    assert "repeated in 30 s" not in caplog.text


@pytest.mark.parametrize("name", ["a", "another"])
def test_the_handler_of_a_reminder_stores_one_that_a_task_has_set(name):
    class Planning(Notebook):
        async def on_start(self):
            self.start_soon(self.plan)

        async def plan(self):
            await sleep(0.5)
            self.remind(name, Note("b"), 3)

    site = Site(Planning)
    site.ask(Schedule("a", 1))
    site.world.run_for(5)
    assert site.ask(Read()) == "ab"
