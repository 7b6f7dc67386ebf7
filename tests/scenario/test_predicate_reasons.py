"""Predicates hold from exactly their number on, and say what is missing or never existed."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from kactors.cluster.traffic import Call, CallOutcome
from kactors.scenario import (
    AllOf,
    AnyOf,
    ApiAnswers,
    ApiFasterThan,
    Completed,
    FasterThan,
    Gone,
    Leads,
    LoadServed,
    Logged,
    NodesReady,
    NoPodsDeleted,
    Not,
    OnePodEach,
    Pending,
    Ready,
    Restarts,
    Running,
    Served,
    Topology,
    Undecided,
    Waiting,
)
from kactors.scenario.assertions.predicates import leaves_of
from kactors.scenario.errors import InvalidScenario
from tests.scenario.oracles.stage import pod
from tests.scenario.oracles.test_identity import running
from tests.scenario.test_goal_checker import Later, Moment, Unclear
from tests.scenario.test_predicate_boundaries import request, view_with


def view_of(*objects, **fields):
    """Return a view in which every kind has these objects, and no name is misspelt."""
    named = {("default", obj["metadata"]["name"]): obj for obj in objects}
    truth = Mock(
        objects=lambda _: named, in_namespace=lambda *_: objects, get=lambda _, *key: named[key]
    )
    known = Mock(selects=lambda prefix, key: key[1].startswith(prefix), names=lambda _: named)
    known.no_pod_named.return_value = known.never_existed.return_value = ""
    return view_with(truth=truth, known=known, **fields)


def unscheduled(name, message):
    condition = {"type": "PodScheduled", "status": "False", "message": message}
    return pod(name) | {"status": {"phase": "Pending", "conditions": [condition]}}


PODS = [unscheduled("db-0", "no cpu"), unscheduled("db-1", "no disk"), pod("db-2", ready=True)]
JOB = {
    "metadata": {"name": "a"},
    "status": {"succeeded": 2, "conditions": [{"type": "Complete", "status": "True"}]},
}


@pytest.mark.parametrize(
    ("predicate", "objects", "missing"),
    [
        (Pending("db", 2), PODS, ""),
        (Pending("db", 3), PODS, "2 pods named db* are pending instead of 3"),
        (
            Pending("db", 2, "cpu"),
            PODS,
            (
                "1 pods named db* are pending because of 'cpu' instead of 2; the scheduler says: "
                "no disk"
            ),
        ),
        (NodesReady(1), PODS, ""),
        (Completed("a", 2), [JOB], ""),
        (Completed("a", 1), [JOB], "2 pods of Job a succeeded instead of 1"),
        (Running("db", 2), [], ""),
        (Running("db", 3), [], "2 of 3 pods named db* run on nodes that are up"),
        (OnePodEach("db"), [], ""),
        (OnePodEach("web"), [], "pod web-0 runs twice at the same time, on n1 and on n2"),
        (Leads("etcd"), [], ""),
        (Leads("scheduler"), [], "no scheduler leads"),
    ],
)
def test_a_count_of_objects_is_compared_with_the_wanted_one(predicate, objects, missing):
    containers = [
        running("n1", "a"),
        running("n1", "a", container="side"),
        running("n1", "b", "db-1"),
    ]
    containers += [running("n1", "c", "web-0"), running("n2", "d", "web-0")]
    view = view_of(*objects, running=containers, leader={"etcd": "m1"}.get)

    assert predicate.missing(view) == missing


def test_a_workload_is_explained_by_its_own_pod_that_is_not_ready(monkeypatch):
    def states_of(_, one):
        return [Mock(text=one["metadata"]["name"])]

    monkeypatch.setattr(f"{Ready.__module__}.states_of", states_of)
    labels = {"app": "db"}
    workload = {"metadata": {"name": "db"}, "spec": {"selector": {"matchLabels": labels}}}
    pods = [pod("other"), pod("db-0", labels=labels, ready=True), pod("db-1", labels=labels)]

    assert Ready("db").missing(view_of(workload, *pods, records=Mock())).endswith("ready; db-1")


@pytest.mark.parametrize(("other", "is_undecided"), [(Later(9), False), (Unclear(9), True)])
def test_alternatives_are_undecided_while_one_of_them_is(other, is_undecided):
    assert isinstance(AnyOf([Later(9), other]).missing(Moment(5)), Undecided) == is_undecided


def test_the_leaves_of_a_predicate_are_found_at_any_depth():
    first, second = Later(1), Later(2)

    assert leaves_of(AllOf([first, Not(AnyOf([second]))])) == [first, second]


SERVED, FAILED = CallOutcome.SERVED, CallOutcome.TIMED_OUT


@pytest.mark.parametrize(
    ("predicate", "calls", "missing"),
    [
        (Served("web", 0.5), [(1, SERVED), (2, FAILED)], ""),
        (Served("web"), [(1, SERVED), (2, FAILED)], "1 of 2 calls of web were not served"),
        (FasterThan("web", 1), [(1, SERVED)], ""),
        (FasterThan("web", 1), [(2, SERVED)], "web, 1 took up to 2 s; 99%"),
        (
            FasterThan("web", 1),
            [(2, SERVED), (1, FAILED)],
            "1 took up to 2 s and 1 got no answer in time;",
        ),
    ],
)
def test_slow_and_lost_calls_are_counted_apart(predicate, calls, missing):
    latest = [Call(5, seconds, "n1", "web", outcome) for seconds, outcome in calls]
    traffic = Mock(latest=latest, decided_s=10, target=Mock(timeout_seconds=2))

    text = predicate.missing(view_with(traffic={"web": traffic}, records=Mock()))

    assert (bool(text), missing in text) == (bool(missing), True)


@pytest.mark.parametrize(
    ("predicate", "operations", "ending"),
    [
        (ApiAnswers(), [request(4, 5, error="no")], "0 requests in 5 s, and should answer 1: no"),
        (
            ApiAnswers(writes=True),
            [request(3, 4, error="no")],
            "0 writes in 5 s, and should answer 1",
        ),
        (ApiFasterThan(share=0.5), [request(1, 4), request(5, 7), request(7, 8)], ""),
        (ApiFasterThan(), [request(5, 7)], "in 5 s, 1 took up to 2 s"),
        (
            ApiFasterThan(),
            [request(5, 7), request(7, 8, error="no")],
            "up to 2 s and 1 failed (no)",
        ),
    ],
)
def test_only_the_requests_that_ended_in_the_window_explain_the_api(predicate, operations, ending):
    text = predicate.missing(view_with(operations=operations))

    assert (bool(text), text.endswith(ending)) == (bool(ending), True)


def test_a_load_that_is_not_served_is_told_with_its_problem():
    view = view_with(load={"l": Mock(served={1: False}, problem="429")})

    assert LoadServed("l").missing(view) == "1 of 1 clients of l are not served: 429"


@pytest.mark.parametrize(
    ("since_s", "at_most", "holds"), [(2, 1, True), (2, 0, False), (1, 1, False), (3, 0, True)]
)
def test_each_restart_counts_once_in_the_period_in_which_it_was_first_seen(
    since_s, at_most, holds, monkeypatch
):
    monkeypatch.setattr(
        f"{Restarts.__module__}.termination", lambda _, status: status["restartCount"]
    )
    changes = [
        Mock(
            at_ns=at_s * 1e9,
            after=pod("db-0")
            | {"status": {"containerStatuses": [{"name": "c", "restartCount": count}]}},
        )
        for at_s, count in ((1, 1), (2, 2), (3, 2))
    ]
    view = view_of(
        pod("web-0"), pod("db-0"), records=Mock(history=lambda *_: changes), since_s=since_s
    )

    assert (not Restarts("db", at_most=at_most).missing(view)) == holds


def test_the_latest_restart_is_not_ascribed_to_a_pod_that_has_only_changed_later(monkeypatch):
    monkeypatch.setattr(f"{Restarts.__module__}.termination", lambda *_: "")

    def history(_resource, _namespace, name):
        status = {"containerStatuses": [{"name": "c", "restartCount": int(name == "db-0")}]}
        return [Mock(at_ns=1, after=pod(name) | {"status": status})]

    view = view_of(pod("db-0"), pod("db-1"), records=Mock(history=history))

    assert Restarts("db").missing(view).endswith("the latest was in pod db-0")


def test_a_pattern_has_to_be_a_regular_expression():
    with pytest.raises(InvalidScenario, match="is not a regular expression"):
        Logged("web", "(")


def view_of_logs(line=None):
    log = SimpleNamespace(
        name="web-0", namespace="default", owner="web-0", container="main", redactor=Mock(mask=str)
    )
    view = view_of(traffic={"web": None}, load={"lists": None}, first_pods={})
    view.logs.sources, view.logs.search.return_value.first = [log], line and (log, line)
    view.cluster.world.hosts = ["client"]
    view.cluster.topology = Topology.of(3, 1, zones=("a", "b", "c"))
    return view


def test_a_forbidden_line_is_shown():
    assert Not(Logged("web", "panic")).missing(view_of_logs("panic!")) == "web-0 printed: panic!"
    assert Logged("web", "panic").missing(view_of_logs()) == "no line of web* matches 'panic'"


@pytest.mark.parametrize(
    ("predicate", "words"),
    [
        (Logged("web", "x"), ""),
        (Logged("client", "x"), "`client` has printed nothing"),
        (
            Logged("web", "x", container="mian"),
            "no log of a container `mian`; did you mean `main`?",
        ),
        (Logged("db", "x"), "the pods of `db` have printed nothing"),
        (Served("web"), ""),
        (Served("wbe"), "no Calls of `wbe`"),
        (LoadServed("lists"), ""),
        (LoadServed("list"), "no load `list`"),
        (Waiting("web", "ImagePullBackOff"), ""),
        (Waiting("web", "Sleepy"), "no kubelet gives the reason `Sleepy`"),
        (NodesReady(zone="a"), ""),
        (NodesReady(zone="b"), "no worker node in zone `b`"),
        (NodesReady(zone="d"), "no zone `d`; there are a, b, c"),
    ],
)
def test_a_name_that_the_run_lacks_is_described(predicate, words):
    text = predicate.unmatched(view_of_logs())

    assert (bool(text), text.startswith(words)) == (bool(words), True)


@pytest.mark.parametrize(
    ("predicate", "never", "text"),
    [
        (Gone("pods", "a"), "no a", "no a; if it must never be created, give may_never_exist=True"),
        (Gone("pods", "a"), "did you mean b?", "did you mean b?"),
        (Gone("pods", "a", may_never_exist=True), "no a", ""),
        (NoPodsDeleted("a"), "no a", "no a"),
        (Logged("a", "x"), "no a", "no a"),
    ],
)
def test_an_object_that_never_existed_is_described_unless_that_is_expected(predicate, never, text):
    view = view_of_logs()
    view.known.never_existed.return_value = view.known.no_pod_named.return_value = never

    assert predicate.unmatched(view) == text
