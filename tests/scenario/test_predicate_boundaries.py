"""Predicates and oracles at the edges of their periods and counts, and behind harmless objects."""

from types import SimpleNamespace
from unittest.mock import Mock

import attrs
import pytest

from kactors.checking import Cas, Get, Operation, Put
from kactors.cluster.traffic import Call, CallOutcome
from kactors.scenario import (
    AllOf,
    Always,
    ApiAnswers,
    ApiFasterThan,
    Completed,
    Eventually,
    FasterThan,
    LoadServed,
    NodesReady,
    NoOutOfMemory,
    NoPodsDeleted,
    NothingWritten,
    NoWriteAcknowledged,
    Pending,
    Ready,
    Restarts,
    Running,
    Served,
    Undecided,
    Waiting,
)
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.oracles.busy_loops import Streak
from kactors.scenario.oracles.endpoints import EndpointsMatch
from kactors.scenario.oracles.garbage_collection import GarbageCollection
from kactors.scenario.oracles.identity import OneIdentity
from kactors.scenario.oracles.informers import Informers
from kactors.scenario.oracles.linearizability import Linearizability
from kactors.scenario.runner.goal_checker import GoalChecker
from tests.scenario.oracles.stage import Stage, pod
from tests.scenario.oracles.test_endpoints import SERVICE
from tests.scenario.oracles.test_identity import running
from tests.scenario.test_goal_checker import Later, Moment, judged

MS = 10**6


def view_with(**fields):
    """Return a view at second 10."""
    defaults = {"now_s": 10, "since_s": 0, "until_s": 10, "records": None, "traffic": {}}
    view = Mock(**defaults | {"histories": {}} | fields)
    view.cluster.world.time, view.clock.seconds = 10, lambda at_ns: at_ns / 1e9
    view.known.names.return_value = ()
    return view


def answer(predicate, view):
    missing = predicate.missing(view)
    return None if isinstance(missing, Undecided) else not missing


def request(began_s, ended_s, action=None, **fields):
    times = {"call_ns": int(began_s * 1e9), "return_ns": ended_s and int(ended_s * 1e9)}
    return Operation(client="c", action=action or Put("x", "1"), **times, **fields)


@pytest.mark.parametrize(
    ("predicate", "operations", "since_s", "holds"),
    [
        (ApiAnswers(), [request(4, 5), request(6, None)], 4, True),
        (ApiAnswers(), [request(4, 4.5)], 0, False),
        (ApiAnswers(), [request(4, 6)], 5, False),
        (ApiAnswers(), [], 5.5, None),
        (ApiAnswers(writes=True), [request(6, 7, Get("x"))], 0, False),
        (NoWriteAcknowledged(), [request(8, 9)], 9, False),
        (NoWriteAcknowledged(), [request(8, 9)], 9.5, None),
        (NoWriteAcknowledged(), [request(8, 9, Cas("x", "1", "2"), result=False)], 0, True),
        (NoWriteAcknowledged(10), [], 0, True),
        (NoWriteAcknowledged(11), [], 0, None),
        (ApiFasterThan(), [request(4, 5)], 5, True),
        (ApiFasterThan(), [request(4, 5)], 5.5, None),
        (ApiFasterThan(), [request(4, 5.5)], 0, False),
        (FasterThan("c", 1), [request(3, None), request(4, 5), request(9.5, None)], 4, True),
        (FasterThan("c", 1), [request(4, 5), request(9, None)], 4, False),
        (FasterThan("c", 1, share=0.5), [request(4, 5), request(9, None)], 4, True),
        (FasterThan("c", 1), [request(4, 5, error="refused")], 4, False),
        (NothingWritten(2), [], 0, True),
        (NothingWritten(3), [], 8, False),
        (NothingWritten(3), [], 9, None),
    ],
)
def test_a_period_includes_both_of_its_ends(predicate, operations, since_s, holds):
    histories = {"c": [SimpleNamespace(operations=operations)]}
    view = view_with(operations=operations, histories=histories, since_s=since_s, last_write_s=8)

    assert answer(predicate, view) is holds


@pytest.mark.parametrize(
    ("began_s", "since_s", "holds"),
    [(5, 0, True), (4, 5, False), (4, 6, None), (10, 8, True), (10, 9, None), (11, 0, False)],
)
def test_calls_count_once_they_have_been_watched_for_a_timeout(began_s, since_s, holds):
    calls = [Call(began_s, 0, "n1", "web", CallOutcome.SERVED)]
    traffic = Mock(latest=calls, decided_s=10, target=Mock(timeout_seconds=2))
    view = view_with(traffic={"web": traffic}, since_s=since_s)

    assert answer(Served("web", over_s=5), view) is holds


@pytest.mark.parametrize(("share", "holds"), [(0.5, True), (0.6, False)])
def test_a_load_needs_exactly_its_share(share, holds):
    view = view_with(load={"l": Mock(served={1: True, 2: False})})

    assert answer(LoadServed("l", share), view) is holds


@pytest.mark.parametrize(
    ("kind", "at_s", "holds"), [("memory", 4, True), ("memory", 5, False), ("cpu", 5, True)]
)
def test_only_a_lack_of_memory_within_the_period_counts(kind, at_s, holds):
    records = Mock(overloads=lambda: [Mock(kind=kind, begin_s=at_s, text="killed")])

    assert answer(NoOutOfMemory(), view_with(records=records, since_s=5)) is holds


@pytest.mark.parametrize(
    ("predicate", "names", "end"),
    [
        (NodesReady(), "abcde", "not ready: a, b, c, d, e"),
        (NodesReady(), "abcdef", "not ready: a, b, c, d, e and 1 more"),
        (NoPodsDeleted(), "abc", "pod c was deleted"),
        (NoPodsDeleted(), "abcd", "pod c was deleted, and 1 more"),
        (Ready("a"), "a", "0 of 1 pods of a are ready"),
        (Ready("a", kind="daemonsets"), "a", "0 of 1 pods of a are ready"),
        (Completed("a"), "a", ": 0 of 1 pods have succeeded"),
    ],
)
def test_objects_without_a_status_are_counted_and_the_first_are_named(predicate, names, end):
    objects = {("default", name): {"metadata": {"name": name}} for name in names}
    truth = Mock(
        objects=lambda _: objects, in_namespace=lambda *_: [], get=lambda _, *key: objects[key]
    )

    assert predicate.missing(view_with(truth=truth, first_pods=dict(enumerate(objects)))).endswith(
        end
    )


def test_a_goal_applies_from_its_start_up_to_its_end():
    always, eventually = Always("a", Later(0), 2, 2), Eventually("e", Later(0), 1, 1)

    assert [always.applies(now_s) for now_s in (1, 2, 3)] == [False, True, False]
    assert [eventually.is_late(now_s) for now_s in (2, 3)] == [False, True]


def test_an_open_goal_hides_no_warning_about_a_later_one():
    checker, _, _ = judged(Always("open", Later(-1)), Always("short", Later(-1), 0.2, 0.4), until=2)

    assert [key for key, _ in checker.untested(Moment(2), ended_early=True)] == ["goal short"]


def test_a_goal_awaits_the_calls_of_a_service_behind_a_client(monkeypatch):
    monkeypatch.setattr(FasterThan, "missing", lambda *_: "")
    goal = Always("fast", AllOf([FasterThan("client", 1), FasterThan("web", 1)]), until=10)
    for decided_s, waits in ((8.5, True), (9, False)):
        checker = GoalChecker([goal], Mock(), liveness=True)
        checker.look(view_with(traffic={"web": Mock(decided_s=decided_s)}))

        assert bool(checker.waits) == waits


@pytest.mark.parametrize(
    ("gap_ns", "calls"), [(8 * MS, 1), (8 * MS + 1, 26), (100 * MS, 26), (100 * MS + 1, 1001)]
)
def test_a_gap_excuses_some_repetitions_and_a_pause_all(gap_ns, calls):
    streak = Streak()
    assert not any(streak.add(0, "get") for _ in range(1000))

    assert [streak.add(gap_ns, "get") for _ in range(calls)] == [False] * (calls - 1) + [True]


def test_a_streak_is_suspect_after_a_hundred_repetitions_and_names_only_these():
    streak = Streak()
    for text in ("once", "twice", "twice", *["get"] * 101):
        assert not streak.is_suspect
        streak.add(0, text)

    assert (streak.is_suspect, streak.activity) == (True, "get, twice")
    assert streak.summary == "104 calls in 0 s without a pause: get (101 times), twice (2 times)"


def test_a_pod_without_an_identity_hides_no_twins(monkeypatch):
    stage = Stage(OneIdentity)
    stage.write(pod("db-0", owner=("StatefulSet", "db")))
    containers = [running("n1", "w", "web"), running("n1", "a"), running("n2", "b")]
    monkeypatch.setattr(stage.cluster.observer, "running", lambda: containers)

    stage.oracle.look()

    assert "on n1 and on n2" in stage.findings[0].text


def test_objects_that_are_no_orphans_hide_none():
    stage, owner = Stage(GarbageCollection), ("ReplicaSet", "gone")
    stage.write(pod("a"), pod("b", owner=owner, deleted=True), pod("c", owner=owner))

    stage.oracle.finish(converged=True)

    assert stage.findings[0].text.startswith("Pod c still exists")


def test_a_node_that_may_be_behind_hides_no_outdated_proxy(monkeypatch):
    stage, empty = Stage(EndpointsMatch, nodes=1), Mock(rules_of=lambda _: [])
    stage.write(SERVICE)
    monkeypatch.setattr(stage.cluster.observer, "proxy_tables", lambda: {"n9": empty, "n1": empty})

    stage.oracle.finish(converged=True)

    assert stage.findings[0].text.startswith("Node n1 has 0 rules")


def test_a_host_that_may_be_behind_hides_no_outdated_informer():
    informers = Mock(entries=lambda: [(Mock(), None, Mock(has_synced=lambda: False))])
    scene = Mock(core=["m1"])
    scene.cluster.observer.informers.return_value = [
        (host, "it", informers) for host in ("m9", "m1")
    ]

    Informers(scene).finish(converged=True)

    assert scene.report.call_args.args[0].text.startswith("it on m1 works with outdated data")


def test_one_symptom_in_the_answers_of_the_api_hides_no_other():
    stale = request(3, 4, Get("x"))
    invented = attrs.evolve(request(5, 6, Get("x")), result="9")
    scene = Mock(operations=[request(1, 2), stale, invented])

    Linearizability(scene).finish(converged=True)

    assert scene.report.call_count == 2


def test_the_restarts_of_two_pods_with_one_name_add_up(monkeypatch):
    monkeypatch.setattr(f"{Restarts.__module__}.termination", lambda *_: "")
    status = {"status": {"containerStatuses": [{"name": "c", "restartCount": 1}]}}
    changes = [Mock(at_ns=1, after=pod("db-0", uid=uid) | status) for uid in "ab"]
    view = view_with(records=Mock(history=lambda *_: changes))
    view.known.names.return_value = [("default", "db-0")]

    assert "restarted 2 times" in Restarts("db").missing(view)


@pytest.mark.parametrize(
    "with_minimum",
    [
        lambda minimum: Ready("web", minimum),
        lambda minimum: Running("web", minimum),
        lambda minimum: Pending("web", minimum),
        lambda minimum: Waiting("web", "ErrImagePull", minimum),
        lambda minimum: Served("web", least=minimum),
        ApiAnswers,
        NodesReady,
        NothingWritten,
    ],
)
def test_a_negative_minimum_is_refused_because_it_is_always_reached(with_minimum):
    with_minimum(0)
    with pytest.raises(InvalidScenario, match=r"is -1, .* would test nothing: give 0 or more"):
        with_minimum(-1)
