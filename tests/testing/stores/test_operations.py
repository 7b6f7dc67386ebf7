"""Operations of administrators, the checks after the faults, and the examples."""

import os
import time  # noqa: TID251 - clients get virtual time
from functools import partial
from pathlib import Path

import attrs
import pytest

from kactors.faults import At, DiskWriteError, FaultPlan, For, Stop
from kactors.faults.vocabulary import damaged_hosts
from kactors.search.subject import shrink_schedule
from kactors.testing.stores import Refused, Store, StoreError
from kactors.testing.stores.run import Schedule, StoreSubject
from kactors.testing.stores.schedule import Step
from kactors.testing.stores.store import MEMBERSHIP, OPERATIONS, load_store

EXAMPLES = Path(__file__).parents[3] / "examples" / "stores"
MEMBERS = ("m1", "m2", "m3", "m4")


def in_memory(command="sleep 1000", *, lagging=(), **settings):
    """Return a store whose leader is m2, and the operations that it has carried out.

    A transfer leaves it unable to write, and the lagging members never get a value.
    """
    values, operations = {}, []

    class Client:
        def __init__(self, member):
            self.member = member

        def is_leader(self):
            return self.member == "m2"

        def read(self, key):
            return values.get(key)

        def read_local(self, key):
            return None if self.member in lagging else values.get(key)

        def write(self, key, value):
            if ("transfer", "m1") in operations:
                raise Refused("transfer in progress")
            values[key] = value

        def snapshot(self):
            operations.append(("snapshot", self.member))

        def change(self, operation, member):
            if not self.is_leader():
                raise Refused
            operations.append((operation, member))

    for name in ("transfer", *MEMBERSHIP):
        setattr(Client, name, lambda self, member, name=name: self.change(name, member))
    store = Store(
        members=dict.fromkeys(MEMBERS, command), client=Client, operations=OPERATIONS,
        spares="m4", start=0.1, recovery=3.0, **settings,
    )  # fmt: skip
    return StoreSubject(store), operations


def schedule(*steps, faults=()):
    steps = tuple(Step(1.0, operation, member, "m3") for operation, member in steps)
    return Schedule(1, FaultPlan(faults), 2, 2.0, steps=steps)


def test_an_operation_goes_to_the_member_that_accepts_it_and_the_others_are_untested():
    subject, operations = in_memory()

    outcome = subject.run(schedule(("snapshot", "m1"), ("add_voter", "m4")))

    assert sorted(operations) == [("add_voter", "m4"), ("snapshot", "m1")]
    assert outcome.violation is None
    assert tuple(outcome.coverage.untested) == ("transfer", "add_learner", "remove")


@pytest.mark.slow
def test_a_store_that_only_reads_after_the_faults_fails():
    outcome = in_memory()[0].run(schedule(("transfer", "m1")))

    assert outcome.kind == "writes"
    assert "transfer in progress from m2" in outcome.violation


@pytest.mark.slow
def test_shrinking_leaves_the_operation_that_matters():
    class Fresh(StoreSubject):
        def run(self, schedule):
            return in_memory()[0].run(schedule)

    subject = Fresh(in_memory()[0].store)
    failure = subject.run(schedule(("snapshot", "m1"), ("transfer", "m1"), ("remove", "m3")))

    smallest, _ = shrink_schedule(subject, failure)

    assert list(map(str, smallest.steps)) == ["at 1 s: transfer('m1'), asking m3 first"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("lagging", "steps", "kind"),
    [
        ("m3", [], "catch-up"),
        ("m3", [("remove", "m3")], ""),
        ("m4", [], ""),
        ("m4", [("add_learner", "m4")], "catch-up"),
    ],
)
def test_those_that_belong_to_the_group_have_to_catch_up(lagging, steps, kind):
    assert in_memory(lagging=(lagging,))[0].run(schedule(*steps)).kind == kind


@pytest.mark.slow
def test_clients_that_a_function_makes_show_the_leader_and_who_lags():
    store, asked = in_memory(lagging=("m3",))[0].store, set()

    class Client(store.client):
        def is_leader(self):
            asked.add(self.member)
            return super().is_leader()

    outcome = StoreSubject(attrs.evolve(store, client=partial(Client))).run(schedule())

    assert (outcome.kind, asked) == ("catch-up", set(MEMBERS))


@pytest.mark.slow
def test_a_removed_member_that_hangs_does_not_use_up_the_time_for_the_recovery():
    store = in_memory()[0].store

    class Client(store.client):
        def read(self, key):
            if self.member == "m1":
                time.sleep(1)
                raise TimeoutError
            return super().read(key)

    subject = StoreSubject(attrs.evolve(store, client=Client))

    assert subject.run(schedule(("remove", "m1"))).violation is None


@pytest.mark.slow
@pytest.mark.parametrize("answer", [{}, {"succeeded": False}])
def test_a_cas_that_is_never_answered_is_untested(answer):
    store = in_memory()[0].store
    store.client.cas = lambda *_: answer["succeeded"]

    assert ("cas" in StoreSubject(store).run(schedule()).untested) == (not answer)


@pytest.mark.slow
def test_an_exit_is_explained_by_the_last_words_of_its_own_life():
    first = "test -e /var/lib/x || { touch /var/lib/x; echo panic: no peers; exit 2; }"
    command = f"sh -c '{first}; sleep 0.2; echo panic: no term; exit 2'"

    assert in_memory(command, may_exit=False)[0].run(schedule()).violation.endswith("no term")


@pytest.mark.slow
def test_a_member_that_ends_fails_unless_it_may_or_its_disk_has_failed():
    command = "sh -c 'sleep 1; test $HOSTNAME = m3 || sleep 1000; echo panic: no term; exit 2'"
    broken_disk = DiskWriteError("m3", 0.01, start=At(0), end=For(0.1))

    warned = in_memory(command, may_exit=True)[0].run(schedule())
    failed = in_memory(command, may_exit=False)[0].run(schedule())
    excused = in_memory(command, may_exit=False)[0].run(schedule(faults=(broken_disk,)))

    assert warned.violation is None
    assert "a member exited with an error" in warned.limits[0]
    assert failed.violation == "m3 has ended by itself with status 2: panic: no term"
    assert excused.violation is None


def test_a_stopped_leader_gets_one_read_just_before_it_wakes():
    subject, _ = in_memory()
    stop = Stop("@leader", start=At(0.2), end=For(1.5))

    outcome = subject.run(attrs.evolve(schedule(faults=(stop,)), clients=8, late_reads=1))

    (stopped_ns,) = outcome.begins_ns.values()
    seconds = [round((request.call_ns - stopped_ns) / 1e9, 4) for request in outcome.history]
    assert seconds.count(1.45) == 1


def test_random_schedules_keep_two_voters_damage_one_member_and_are_their_replay_files():
    subject, _ = in_memory(faults=("network", "bit-rot", "disk-error", "lose-disk"))
    schedules = [subject.draw(1, number) for number in range(40)]

    for drawn in schedules:
        moved = {step.member for step in drawn.steps if step.operation in MEMBERSHIP}
        assert len({"m1", "m2", "m3"} - moved) >= 2
        assert len(set(damaged_hosts(drawn.plan))) <= 1
        assert Schedule.from_json(drawn.to_json()) == drawn
    assert {step.operation for drawn in schedules for step in drawn.steps} == set(OPERATIONS)


def test_default_faults_damage_no_disk():
    subject, _ = in_memory()

    assert not any(damaged_hosts(subject.draw(1, number).plan) for number in range(100))


def test_a_replay_file_without_the_newer_fields_gets_their_defaults():
    old = Schedule.from_json('{"seed": 1, "clients": 2, "seconds": 2, "faults": {"faults": []}}')

    assert old == Schedule(1, FaultPlan(), 2, 2.0, processors=1)


def test_a_step_for_an_unknown_member_is_an_error():
    with pytest.raises(StoreError, match=r"lacks the operation or a member .*remove\('m9'\)"):
        in_memory()[0].run(schedule(("remove", "m9")))


@pytest.mark.parametrize(
    "library", ["hashicorp-raft", "etcd-raft", "dragonboat", "openraft", "raft-rs", "sofa-jraft"]
)
def test_each_example_has_a_store_file_with_operations(library, monkeypatch):
    monkeypatch.syspath_prepend(os.devnull)  # so that the path is restored

    store = load_store(EXAMPLES / f"{library.replace('-', '_')}.py")

    assert {"snapshot", "transfer", "add_voter", "remove"} <= set(store.operations)
    assert f"build/{library}" in store.members["m1"][0]
    assert (EXAMPLES / library).is_dir()


@pytest.mark.parametrize(
    ("store_file", "replay"),
    [("openraft", "openraft_purged"), ("sofa_jraft_alone", "jraft_restart")],
)
def test_the_replay_files_of_published_bugs_fit_their_stores(store_file, replay, monkeypatch):
    monkeypatch.syspath_prepend(os.devnull)
    store = load_store(EXAMPLES / f"{store_file}.py")

    stored = Schedule.from_json(
        (EXAMPLES.parents[1] / "docs" / "found" / f"{replay}.json").read_text()
    )

    assert set(stored.plan.hosts()) <= set(store.members)
    assert {step.operation for step in stored.steps} <= set(store.operations)


@pytest.mark.slow
def test_a_limit_that_a_member_meets_is_reported(tmp_path):
    (server := tmp_path / "server.py").write_text("import time; time.sleep(1000)")
    subject, _ = in_memory(f"python3 {server}", environment={"TZ": "Asia/Tokyo"})

    assert "has the variable TZ" in subject.run(schedule()).limits[0]
