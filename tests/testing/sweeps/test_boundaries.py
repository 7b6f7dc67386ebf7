"""The parts of a sweep at the edges of their counts and times."""

import linecache
import socket
import sys
from unittest.mock import MagicMock, Mock

import pytest

from kactors.errors import UntestedWarning
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage
from kactors.faults.points import Operation
from kactors.search.runner import Runner
from kactors.testing.sweeps import start
from kactors.testing.sweeps.aims import recovery_of
from kactors.testing.sweeps.attempts import Attempts
from kactors.testing.sweeps.caller import Caller
from kactors.testing.sweeps.calls import CLIENT
from kactors.testing.sweeps.run import _FAILED_STARTS_MAX, Run
from kactors.testing.sweeps.search import Runs
from kactors.testing.sweeps.start import _abandoned_at_end
from kactors.testing.sweeps.sweep import _replay, sweep
from kactors.testing.sweeps.timeline import _subject_of
from tests.testing.sweeps.test_verdicts import CALM, POINTS


def test_a_recovery_begins_directly_after_the_point_of_the_fault():
    aim = Mock(victim="db", is_at=lambda event: event is POINTS[0])

    assert recovery_of(aim=aim, events=POINTS, usual=frozenset()) == [POINTS[1]]


@pytest.mark.parametrize(
    ("starts", "seconds", "ends"),
    [
        (_FAILED_STARTS_MAX, 6, True),
        (_FAILED_STARTS_MAX, 5, False),
        (_FAILED_STARTS_MAX - 1, 6, False),
    ],
)
def test_failed_starts_end_a_run_once_they_outlast_a_stall(starts, seconds, ends, monkeypatch):
    monkeypatch.setattr(f"{Run.__module__}._awaits_restart", lambda _: True)
    run, program = Mock(_failed_starts={}, _has_faults=lambda: False, _test=Mock(stall=5)), Mock()

    for time in (0, *[1] * (starts - 2), seconds):
        run._world.time = time
        Run._count_failed_start(run, program)

    assert run._world.simulation.kernel.call_at.called == ends


def test_the_tasks_of_a_fork_are_not_unwound():
    world, host = Mock(on_end=[]), Mock(tasks={"task": None})
    world.simulation.hosts = {"db": host}

    _abandoned_at_end(world).on_end[0](False)

    assert host.tasks == {}


def test_a_warning_names_the_line_that_has_called_the_search():
    def search():
        Caller().conclude(Runner(), "", Coverage(limits=(Notice("cut-off", "cut off"),)))

    with pytest.warns(UntestedWarning) as caught:
        search()

    assert linecache.getline(caught[0].filename, caught[0].lineno).strip() == "search()"


def test_the_error_of_a_replay_has_no_frame_of_the_sweep():
    runs = Mock()
    runs.start.in_place.return_value = None, [pytest.skip.Exception()]

    with pytest.raises(pytest.skip.Exception) as caught:
        _replay(runs, (), Caller())

    assert [str(entry.path) for entry in caught.traceback.filter(caught)] == [__file__]


def test_the_failed_starts_are_forgotten_after_one_that_succeeds():
    program = Mock(ended_at_start=False, may_fail=False)
    run = Mock(_failed_starts={program: [0]}, _has_faults=lambda: False, _world=Mock(time=1))

    Run._count_failed_start(run, program)

    assert run._failed_starts == {program: []}


@pytest.mark.parametrize(("now_s", "waits"), [(5, False), (5.1, True)])
def test_a_client_waits_for_the_dead_once_it_is_silent_for_longer_than_a_stall(now_s, waits):
    run = Mock(_test=Mock(stall=5), _world=Mock(time=now_s))
    run._timeline.events = [Mock(at_ns=0, host="client", kind="send")]
    run._world.network.tcp.stack.return_value.endpoints = [
        Mock(closed=False, peer=Mock(sending=False))
    ]

    assert Run._waits_on_dead_connection(run) == waits


@pytest.mark.parametrize(("is_wanted", "events"), [(True, POINTS[1:]), (False, ())])
def test_a_run_returns_the_points_of_its_recovery_only_if_they_are_wanted(is_wanted, events):
    runs = Mock(usual=(), outcome=lambda *_: CALM)
    aim = Mock(is_at=lambda event: event is POINTS[0])

    assert Runs.brief(runs, ((aim,), is_wanted), None).events == events


def test_the_warm_up_is_a_run_without_faults():
    runs = Mock()
    runs.start.warm_up = lambda run: run("world")

    Runs.warm_up(runs)

    runs.brief.assert_called_once_with(((), False), "world")


@pytest.mark.parametrize(("call", "text"), [("Get", "`Get`"), ("", "control frames of HTTP/2")])
def test_packets_are_read_as_grpc_only_if_that_is_imported(call, text, monkeypatch):
    monkeypatch.setattr("kactors.testing.sweeps.timeline.describe_packet", lambda *_: call)
    operation = Operation("send", "a", "b", b"data", "tcp")

    monkeypatch.setitem(sys.modules, "grpc", Mock())
    assert _subject_of(operation)[0] == text
    monkeypatch.delitem(sys.modules, "grpc")
    assert _subject_of(operation)[0] == "`data`"


@pytest.mark.parametrize("has_patched", [False, True])
def test_what_a_fork_has_loaded_is_loaded_here_and_patched_only_if_it_was_there(
    has_patched, monkeypatch
):
    loads = Mock()
    for name in ("patches", "console_scripts", "ssl", "import_all", "import_module"):
        monkeypatch.setattr(start, name, getattr(loads, name))

    start._Loaded(("json",), {start._AUTHORITIES: {"ca": 1}} if has_patched else {}).adopt()

    patching = [loads.patches.install, loads.console_scripts, loads.ssl.SSLContext]
    patching.append(loads.import_module.return_value.VALID.update)
    assert [step.called for step in patching] == [has_patched] * 4
    loads.import_all.assert_called_once_with(("json",))


def test_only_regular_files_keep_a_world_from_being_forked(tmp_path):
    before = start._open_files()
    with (tmp_path / "file").open("w") as file, socket.socket():
        assert start._open_files() - before == {file.fileno()}


@pytest.fixture
def steps(monkeypatch):
    """Replace the parts of a sweep, which then passes."""
    steps, module = MagicMock(), sys.modules[sweep.__module__]
    steps.Runs().calm.return_value = None, Mock(gave_up=None)
    steps.Caller.current.return_value = Mock(replay=None, faults=(), sweeps=0, max_time_s=None)
    steps.Caller.current().conclude().findings = ()
    for name in ("Caller", "Runs", "Runner", "Sweep", "in_time", "_replay"):
        monkeypatch.setattr(module, name, getattr(steps, name))
    return steps


@pytest.mark.parametrize("gave_up", [False, True])
def test_a_sweep_warms_up_within_its_time_and_repeats_a_skip_in_this_process(gave_up, steps):
    steps.Runs().calm.return_value = None, Mock(gave_up=gave_up)

    sweep(print, lambda: None, max_time=7)
    steps.Runner().limit.assert_called_once_with(7)
    assert (steps._replay.called, steps.Sweep().begin.called) == (gave_up, True)

    sweep(print, lambda: None, replay="0:")
    assert steps.Runs().warm_up.call_count == 1


@pytest.mark.parametrize(("test", "text"), [("test_it", "one bug"), ("", "")])
def test_the_id_for_several_causes_is_offered_only_under_pytest(test, text, steps):
    steps.Caller.current().configure_mock(test=test, conclude=Mock())
    steps.Sweep().causes.summaries.return_value = ["one bug"]

    with pytest.raises(AssertionError, match=f"^{text}$"):
        sweep(print, lambda: None)


@pytest.mark.parametrize("then", ["nothing", "stop", "another datagram"])
@pytest.mark.parametrize(("received", "unreached"), [(1, ()), (0, ("db over UDP",))])
def test_a_datagram_reaches_its_service_only_if_a_socket_takes_it(
    then, received, unreached, monkeypatch
):
    points, stack = Mock(listeners=[]), Mock(datagrams=0)
    monkeypatch.setattr(f"{Attempts.__module__}.Points.of", lambda _: points)
    attempts = Attempts(Mock(**{"network.tcp.stack.return_value": stack}))
    (note,) = points.listeners
    delivery = Operation("delivery", "db", CLIENT, b"", "udp")

    note(Operation("send", CLIENT, "db", b"", "udp"))
    note(delivery)
    stack.datagrams += received
    if then == "stop":
        attempts.stop()
        stack.datagrams += 1  # The check's datagram does not count for the workload.
    elif then == "another datagram":
        note(delivery)

    assert attempts.unreached() == unreached
