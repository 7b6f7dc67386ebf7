"""The events that the oracle of busy loops counts, and the bounds at which it objects."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from kactors import wire
from kactors.api.requests import ApiRequest, ApiWatch
from kactors.programs.current import current
from kactors.runtime.sim import LivelockError, NeverAwaitsError
from kactors.scenario.oracles import busy_loops
from kactors.scenario.oracles.busy_loops import BusyLoops, Streak

SECOND, MS = 10**9, 10**6


class Watched:
    """The oracle for the host `op`, in a scene whose events a test makes up."""

    def __init__(self, process=None):
        self.scene, self.machine = Mock(now_ns=SECOND), Mock(up=True, paused=False)
        self.network = Mock(
            on_deliver=[], scopes={}, tcp=Mock(on_failure=[], on_close=[], on_unknown_name=[])
        )
        self.scene.cluster.world = Mock(
            network=self.network, hosts={"op": Mock(machine=self.machine)}
        )
        self.scene.cluster.topology = Mock(master_names=["m1"], node_names=[])
        self.logs = Mock(on_lines=[])
        self.oracle = BusyLoops(self.scene, ["op"], Mock(process_of=lambda _: process), self.logs)

    @property
    def text(self):
        return self.scene.report.call_args.args[0].text if self.scene.report.called else ""


def endpoint(dialed=("db", 80), peer="db"):
    own, other = (SimpleNamespace(name=name) for name in ("op", peer))
    return SimpleNamespace(dialed=dialed, stack=own, peer=SimpleNamespace(stack=other))


@pytest.fixture(autouse=True)
def _few_repetitions(monkeypatch):
    monkeypatch.setattr(busy_loops, "_REPETITIONS_MAX", 10)
    monkeypatch.setattr(busy_loops, "client_host", lambda *_: "op")


@pytest.mark.parametrize(
    ("event", "arguments", "activity"),
    [
        ("on_failure", [endpoint()], "a failed connection to db:80"),
        ("on_failure", [endpoint(dialed=None)], ""),
        ("on_close", [endpoint()], "a connection to db:80"),
        ("on_close", [endpoint(peer="m1")], ""),
        ("on_unknown_name", ["op", "bd"], "a lookup of the unknown name bd"),
        ("on_unknown_name", ["other", "bd"], ""),
    ],
)
def test_repeated_connections_and_lookups_pause_their_host(event, arguments, activity):
    watched = Watched()
    (listener,) = getattr(watched.network.tcp, event)
    for _ in range(11):
        listener(*arguments)

    assert (watched.oracle.activity, watched.machine.pause.called) == (activity, bool(activity))


def asking(verb, resource, name="", body=b""):
    return ApiRequest(verb, "", "v1", resource, "default", name, body=body)


@pytest.mark.parametrize(
    ("request_of", "activity"),
    [
        (lambda _: ApiWatch("", "v1", "pods"), "watch pods"),
        (lambda n: asking("update", "pods", "a", b"%d" % n), "update pods a"),
        (lambda n: asking("create", "pods", body=b"%d" % n), ""),
        (lambda n: asking("create", "events", body=b"%d" % n), "create events"),
    ],
)
def test_of_requests_with_new_bodies_only_the_creation_of_an_object_is_progress(
    request_of, activity
):
    watched = Watched()
    source, target = (
        SimpleNamespace(name=name) for name in (busy_loops.HTTP_FRONT, busy_loops.APISERVER)
    )
    (listener,) = watched.network.on_deliver
    for number in range(11):
        listener(
            SimpleNamespace(source=source, target=target, payload=wire.encode(request_of(number)))
        )

    assert watched.oracle.activity == activity


@pytest.mark.parametrize(
    ("lines", "gap_ns", "objects"),
    [(25_000, 8 * MS, True), (24_999, 8 * MS, False), (25_000, 8 * MS + 1, False)],
)
def test_fifty_thousand_lines_without_a_pause_are_a_loop(lines, gap_ns, objects, monkeypatch):
    watched = Watched()
    (listener,) = watched.logs.on_lines
    with monkeypatch.context() as patch:  # pytest's own calls must not pass for a program's
        patch.setattr(current, "thread", thread := Mock())
        for _ in range(2):
            listener("op", ["again"] * lines)
            watched.scene.now_ns += gap_ns

    assert watched.text.endswith("50000 lines without a pause, the last: again") == objects
    assert thread.sleep.called == objects


@pytest.mark.parametrize(
    ("running_ns", "computing_ns", "waits", "text"),
    [
        (2 * SECOND - 1, SECOND - 1, False, ""),
        (2 * SECOND, 0, False, "made system calls for 2 virtual seconds"),
        (0, SECOND, True, ""),
        (0, 60 * SECOND, True, "computed for 60 virtual seconds"),
    ],
)
def test_an_executable_may_run_and_compute_only_so_long(running_ns, computing_ns, waits, text):
    watched = Watched(
        SimpleNamespace(running_ns=running_ns, computing_ns=computing_ns, status=None)
    )

    assert watched.oracle.waits() == waits
    watched.oracle.look()
    assert watched.text == (text and f"op is in a busy loop: it has {text} without a pause")


@pytest.mark.parametrize(("silence_ns", "waits"), [(100 * MS, True), (100 * MS + 1, False)])
def test_the_run_waits_for_a_suspect_until_it_pauses(silence_ns, waits):
    watched = Watched()
    for _ in range(2):
        watched.network.tcp.on_unknown_name[0]("op", "bd")
    watched.scene.now_ns += silence_ns

    assert watched.oracle.waits() == waits


@pytest.mark.parametrize(
    ("kind", "arguments", "activity"),
    [
        (NeverAwaitsError, ("a task", 1, "a line"), "computed"),
        (LivelockError, (0, 500, "a task"), "took steps"),
    ],
)
def test_a_stalled_simulation_is_a_finding_only_on_a_watched_host(kind, arguments, activity):
    oracle = Watched().oracle
    with oracle.guarding():
        raise kind(*arguments, host="op")
    with pytest.raises(kind), oracle.guarding():
        raise kind(*arguments, host="m1")

    assert oracle.activity == activity


def test_a_pause_makes_a_streak_forget_its_calls():
    streak = Streak()
    for now_ns, text in [(0, "old"), (0, "old"), (SECOND, "new")]:
        streak.add(now_ns, text)

    assert streak.activity == "different calls"


@pytest.mark.parametrize(("period_ns", "is_suspect"), [(500 * MS, True), (500 * MS + 1, False)])
def test_a_call_is_a_repetition_for_half_a_second(period_ns, is_suspect):
    streak = Streak()
    for step in range(10):
        streak.add(step * 50 * MS, "get", step)

    streak.add(period_ns, "get", 0)

    assert streak.is_suspect == is_suspect


@pytest.mark.parametrize(("span_ns", "is_loop"), [(10 * MS, True), (10 * MS + 1, False)])
def test_different_calls_are_a_loop_from_three_hundred_a_second_on(span_ns, is_loop, monkeypatch):
    monkeypatch.setattr(busy_loops, "_CALLS_MAX", 3)
    streak = Streak()

    answers = [
        streak.add(now_ns, "get", key) for key, now_ns in enumerate([0, 0, span_ns, span_ns])
    ]

    assert answers == [False, False, is_loop, False]
