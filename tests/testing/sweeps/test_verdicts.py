"""The causes, the evidence and the verdict of a sweep, from outcomes that are given."""

import pickle
import socket
import sys
import traceback
import unittest
from contextlib import nullcontext, suppress
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from kactors.actors import Actor, handles, message
from kactors.errors import KactorsError, UntestedWarning
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage
from kactors.forks.forked_process import Death
from kactors.search.pytest_runs import Token
from kactors.search.runner import Runner
from kactors.testing.sweeps.aims import Aim, Targets
from kactors.testing.sweeps.caller import Caller, MissingEvidence, with_note
from kactors.testing.sweeps.calls import is_skip
from kactors.testing.sweeps.causes import Causes
from kactors.testing.sweeps.report import Failure
from kactors.testing.sweeps.run import Outcome, Run
from kactors.testing.sweeps.search import Runs, Sweep, _load_runs, _run_group
from kactors.testing.sweeps.sweep import _replay, _report, sweep
from kactors.testing.sweeps.swept_test import Test as SweptTest
from kactors.testing.sweeps.timeline import Event
from tests.testing.sweeps import ledger

POINTS = tuple(Event(0, "db", "", "write", "", "disk", number) for number in (1, 2))
CALM = Outcome(events=POINTS)
GAVE_UP = Outcome(gave_up=Notice("workload-gave-up", "OSError"), is_checked=False)
CHECKED_ANYWAY = Outcome(gave_up=Notice("workload-gave-up", "OSError", case="checked"))
KNOWN = Acceptance.of(["test-failed:known"])


def failed(*names, is_checked=True, **fields):
    findings = [Notice("test-failed", "", name=name, **fields) for name in names]
    return Outcome(
        tuple(Failure("", "", "", (), {}, one) for one in findings), is_checked=is_checked
    )


def swept(outcomes, calm=CALM, acceptance=KNOWN, **options):
    """Return the verdict of a sweep whose runs have these outcomes, until none is left."""
    left = iter(outcomes)

    class Given(Runner):
        def make_runs(self, _function, _groups, add, *, total, **_):
            any(map(add, zip(range(total), left, strict=False)))

    caller = Caller(acceptance=acceptance, **options)
    runs = SimpleNamespace(test=SweptTest(print, print, None, 0, 1, 1, 1, 1))
    runs.without_faults = Mock(return_value=calm)
    search = Sweep(runs, Given(), caller, wants_all=True)
    search.begin(Targets(["kill"], ["db"], ["db"], []), calm)
    search.try_core(second_faults=True)
    search.try_rest(second_faults=True)
    return caller.judge(search.coverage(), search.causes.findings)


@pytest.mark.parametrize(
    ("outcomes", "headline"),
    [
        ([], "INCONCLUSIVE: no fault took effect; the sweep tried 0 of the 2 faults"),
        ([Outcome(missed=True)], "INCONCLUSIVE: no fault took effect"),
        ([GAVE_UP, GAVE_UP], "INCONCLUSIVE: no run with a fault was checked"),
        ([GAVE_UP, Outcome()], "INCONCLUSIVE: there are gaps"),
        ([CHECKED_ANYWAY, Outcome()], "held"),
        ([Outcome()], "held"),
        ([failed("known"), Outcome()], "held"),
        ([failed("known", is_checked=False)], "INCONCLUSIVE: no run with a fault was checked"),
        ([failed("known", "new")], "VIOLATED"),
        ([failed("known"), failed("new")], "VIOLATED"),
        ([failed("known"), CALM, failed("known", phase="recovery")], "held"),
        ([Outcome(), CALM, failed("known", phase="recovery")], "VIOLATED"),
    ],
)
def test_a_pass_needs_a_checked_fault_and_no_new_cause(outcomes, headline):
    assert swept(outcomes).headline.startswith(headline)


def test_a_failure_without_faults_cannot_be_accepted_into_a_pass():
    assert swept([], failed("known")).reason.endswith(
        "the run without faults has not passed: fix its failure even if it is accepted, "
        "or allow more time (`max_time` or --kactors-max-time) if no failure is shown"
    )
    assert swept([], failed("new")).verdict == "violated"


@pytest.mark.parametrize(("keep_going", "causes"), [(False, 1), (True, 3)])
def test_a_sweep_ends_at_its_first_failure_unless_it_keeps_going(keep_going, causes):
    assert len(swept([failed("a", "b"), failed("c")], keep_going=keep_going).findings) == causes


def test_a_cause_has_the_first_of_its_smallest_runs():
    causes = Caller().causes()
    for run in ("long", "ab", "cd"):
        causes.add_failure(Notice("test-failed", run), run, len(run))

    assert list(causes.with_headings()) == [("", "ab")]


def test_only_a_new_finding_is_announced():
    found = []
    swept([failed("known"), failed("new")], on_found=found.append)

    assert [finding.id for finding in found] == ["test-failed:new"]


@pytest.mark.parametrize(
    ("fault", "victim", "functions", "fields"),
    [
        ("bounce-partly", "api", "serve.pay", ["bounce", "api", "serve.pay"]),
        ("kill", "db", "", ["kill", "db", "with-api"]),
        ("cut", "api", "", ["cut", "api-to-db", "with-db"]),
    ],
)
def test_a_cause_has_the_kind_the_target_and_the_place_of_its_fault(
    fault, victim, functions, fields
):
    aim = Aim(fault, victim, "connect", "api", "db", 7)

    assert [*aim.cause_at(Event(0, "api", "", functions=functions)).values()] == fields


def raising(error):
    def function():
        raise error

    return function


@pytest.mark.parametrize(
    ("workload", "check", "failures", "is_checked"),
    [
        (lambda: None, None, [], True),
        (lambda: None, lambda: None, [], True),
        (lambda: None, lambda: False, ["the test failed"], True),
        (lambda: None, raising(OSError), ["the check failed"], True),
        (raising(OSError), None, ["the workload failed"], True),
        (raising(OSError), lambda: None, ["the workload failed"], False),
        (raising(unittest.SkipTest), None, [], False),
    ],
)
def test_a_run_knows_its_failures_and_whether_it_was_checked(workload, check, failures, is_checked):
    test = SweptTest(lambda _: None, workload, check, 0, 1, 0, 10, 1)

    outcome = Run(test, (), test.new_world()).outcome()

    assert [failure.what for failure in outcome.failures] == failures
    assert (outcome.is_checked, outcome.missed) == (is_checked, False)


@pytest.mark.parametrize(
    ("error", "fails"), [(OSError, False), (AssertionError, True), (SystemExit, True)]
)
def test_with_a_fault_only_an_assertion_or_an_exit_fails_the_workload(error, fails):
    test = SweptTest(lambda world: world.add_host("db"), raising(error), None, 0, 1, 0, 10, 1)

    outcome = Run(test, (Aim("kill", "db", "write", "db", "", 1),), test.new_world()).outcome()

    assert bool(outcome.failures) == fails != bool(outcome.gave_up)
    assert outcome.missed


def test_an_interrupt_is_raised_again_unless_there_is_a_failure_to_report():
    stops = []
    caller, findings = Caller(on_interrupt=lambda: stops.append(1)), [Notice("test-failed", "")]
    with pytest.raises(KeyboardInterrupt):
        caller.conclude(Runner(interrupted=True), "", Coverage())
    caller.conclude(Runner(), "", Coverage(), findings)
    assert not stops

    assert caller.conclude(Runner(interrupted=True), "", Coverage(), findings).findings
    assert stops


def test_a_run_that_may_be_endless_prevents_a_pass_but_other_unfinished_work_does_not():
    warning = Notice("cut-off", "cut off")
    with pytest.raises(MissingEvidence, match="a run is missing"):
        Caller().conclude(Runner(cut_off=[warning]), "", Coverage())
    with pytest.warns(UntestedWarning, match="cut off"):
        Caller().conclude(Runner(skipped=[warning]), "", Coverage())


def test_the_replay_of_a_sweep_that_never_comes_does_not_pass():
    Caller().finish()
    with pytest.raises(MissingEvidence, match="never struck"):
        Caller(awaits_replay=True).finish()


@pytest.mark.parametrize("skip", [pytest.skip.Exception, pytest.xfail.Exception, unittest.SkipTest])
def test_a_skip_is_known_by_its_class_and_not_by_its_name(skip):
    assert is_skip(type("Other", (skip,), {})())
    assert not is_skip(type(skip.__name__, (AssertionError,), {})())
    assert not is_skip(type(skip.__name__, (pytest.fail.Exception,), {})())


def test_a_test_that_ends_before_the_sweep_of_its_replay_fails_without_a_frame_of_ours():
    Caller().finish()
    with pytest.raises(MissingEvidence) as caught:
        Caller(awaits_replay=True).finish()

    assert [str(entry.path) for entry in caught.traceback.filter(caught)] == [__file__]


@pytest.mark.parametrize(
    ("again", "is_doubted"),
    [(failed("other", "new"), False), (failed("other"), True), (CALM, True), (None, True)],
)
def test_a_failure_is_doubted_unless_its_repetition_has_the_same_cause(
    again, is_doubted, monkeypatch
):
    monkeypatch.setattr(f"{_report.__module__}.report_of", Mock())
    runs, (failure,) = Mock(), failed("new").failures
    runs.start.in_copy.return_value = again

    text = _report(runs, Runner(), (Mock(),), failure, Mock())

    assert ("This run does not repeat" in text) == is_doubted


def test_one_search_does_not_call_an_id_unused_that_another_test_may_need():
    assert not Caller(acceptance=KNOWN).judge(Coverage()).warnings


def test_a_pass_needs_a_workload_that_reaches_a_service_unless_that_is_waived():
    calm = Outcome(events=POINTS, unreached=("db:80",))
    waiver = Acceptance.of(["missing-evidence:operation-acknowledged"])

    assert swept([Outcome()], calm).reason.endswith(
        "failed with db:80. Check its addresses, and that the setup starts the services"
    )
    assert not swept([failed("new")], calm).findings  # no run is made
    assert swept([Outcome()], calm, waiver).verdict == "held"


@pytest.mark.parametrize(
    ("ports", "unreached"), [([], ()), ([80, 80], ("ledger:80",)), ([80, 7000], ())]
)
def test_one_connection_of_the_workload_reaches_a_service_but_none_of_the_check(ports, unreached):
    def workload():
        for port in ports:
            with suppress(OSError):
                socket.create_connection(("ledger", port)).close()
        return []

    test = SweptTest(partial(ledger.setup, ""), workload, ledger.check, 0, 5, 0, 60, 1)
    outcome = Run(test, (), test.new_world()).outcome()

    assert (outcome.failures, outcome.unreached) == ((), unreached)


@message("tests.sweeps.knock")
class Knock:
    """A message that needs no answer."""


class Door(Actor):
    """Takes a `Knock`."""

    @handles
    def knock(self, _: Knock) -> None:
        pass


def connect(host, kind=socket.SOCK_STREAM):
    def workload():
        with suppress(OSError), socket.socket(type=kind) as client:
            client.connect((host, 7000))
            client.send(b"list\n")

    return workload


def take_datagrams():
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(("", 7000))
        while True:
            server.recv(100)


def knock(*targets):
    async def workload(system):
        for target in targets:
            system.ref(target).send(Knock())

    return workload


@pytest.mark.parametrize(
    ("workload", "unreached"),
    [
        (connect("lgeder"), ("the unknown host lgeder",)),
        (connect("localhost"), ("client:7000",)),
        (connect("10.9.9.9", socket.SOCK_DGRAM), ("10.9.9.9 over UDP",)),
        (connect("ledger", socket.SOCK_DGRAM), ("ledger over UDP",)),
        (connect("metrics", socket.SOCK_DGRAM), ()),
        (knock("lgeder/door"), ("the actor lgeder/door",)),
        (knock("ledger/odor"), ("the actor ledger/odor",)),
        (knock("ledger/odor", "ledger/door"), ()),
    ],
)
def test_a_wrong_address_of_any_kind_reaches_no_service(workload, unreached):
    def setup(world):
        ledger.setup("", world)
        world.hosts["ledger"].deploy(Door, "door")
        world.add_host("metrics").run_program(take_datagrams)

    test = SweptTest(setup, workload, None, 0, 5, 1, 60, 1)
    outcome = Run(test, (), test.new_world()).outcome()

    assert (outcome.failures, outcome.unreached) == ((), unreached)


@pytest.mark.parametrize(
    ("statuses", "unreached"),
    [([500], ("web:80, which answered 500",)), ([404, 201], ()), ([101], ())],
)
def test_a_workload_that_gets_only_errors_of_http_reaches_no_service(statuses, unreached):
    def serve():
        with socket.create_server(("0.0.0.0", 80)) as listener:
            for status in statuses:
                with listener.accept()[0] as client:
                    client.recv(9)
                    client.send(b"HTTP/1.1 %d \r\n\r\n" % status)

    def workload():
        for _ in statuses:
            with socket.create_connection(("web", 80)) as web:
                web.send(b"GET /")
                web.recv(99)

    def setup(world):
        world.add_host("web").run_program(serve)

    test = SweptTest(setup, workload, None, 0, 5, 1, 60, 1)

    assert Run(test, (), test.new_world()).outcome().unreached == unreached


@pytest.mark.parametrize(
    ("exchanges", "refused"),
    [
        ("GET 200, PUT 401, PUT 404", ("each PUT (web:80 answered 401 and web:80 answered 404)",)),
        ("POST 200, PUT 307, GET 200", ("each PUT (web:80 answered 307)",)),
        ("PUT 201, DELETE 404", ("each DELETE (web:80 answered 404)",)),
        ("GET 200, DELETE 404", ("each DELETE (web:80 answered 404)",)),
        ("PUT 401, PUT 201, PUT 409", ()),
        ("GET 404, POST 303", ()),
        ("DELETE 404, PUT 201", ()),
    ],
)
def test_each_method_of_http_that_writes_needs_a_success(exchanges, refused):
    methods, statuses = zip(*map(bytes.split, exchanges.encode().split(b", ")), strict=True)

    def serve():
        with socket.create_server(("0.0.0.0", 80)) as listener, listener.accept()[0] as client:
            for status in statuses:
                client.recv(99)
                client.send(b"HTTP/1.1 %b \r\n\r\n" % status)

    def workload():
        with socket.create_connection(("web", 80)) as web:
            for method in methods:
                web.send(b"%b /a HTTP/1.1\r\n\r\n" % method)
                web.recv(99)

    def setup(world):
        world.add_host("web").run_program(serve)

    test = SweptTest(setup, workload, None, 0, 5, 1, 60, 1)

    assert Run(test, (), test.new_world()).outcome().refused_writes == refused


def test_refused_writes_make_a_sweep_inconclusive_until_that_is_accepted():
    calm = Outcome(events=POINTS, refused_writes=("each PUT (db:80 answered 401)",))
    waiver = Acceptance.of(["missing-evidence:operation-acknowledged"])

    assert "each PUT (db:80 answered 401) of the workload" in swept([CALM, CALM], calm).reason
    assert swept([CALM, CALM], calm, waiver).verdict == "held"


def test_a_workload_that_tries_nothing_is_a_gap_unless_it_gets_the_world():
    def warnings_of(workload):
        test = SweptTest(partial(ledger.setup, ""), workload, None, 0, 5, 1, 60, 1)
        return [warning.id for warning in Run(test, (), test.new_world()).outcome().warnings]

    assert warnings_of(lambda: None) == warnings_of(knock("client/door")) == ["workload-idle"]
    assert warnings_of(lambda world: world.time) == warnings_of(connect("ledger")) == []


def test_a_wrong_address_is_the_reason_although_no_fault_fits():
    assert "failed with db:80" in swept([], Outcome(unreached=("db:80",))).reason


def test_the_causes_that_fail_in_one_statement_are_summed_up_with_an_id_for_all():
    causes = Causes(keep_going=True)
    findings = [
        Notice("test-failed", "", statement=statement, fault="kill", target=host, place="add")
        for statement, host in [("one", "a"), ("two", "a"), ("one", "b")]
    ]
    for finding in findings:
        causes.add_failure(finding, None, 1)

    [summary] = causes.summaries()

    assert summary.startswith("The causes 1 and 3 fail in the same way")
    assert list(map(Acceptance.of([summary.split()[-1]]).accepts, findings)) == [True, False, True]


def point_of(host):
    return POINTS[0]._replace(host=host)


@pytest.mark.parametrize(
    ("outcomes", "calm", "words"),
    [
        ([Outcome()] * 2, CALM, []),
        (
            [],
            CALM,
            ["the core was cut short: 1 of its 1 faults were not tried"],
        ),
        ([Outcome()], CALM, ["1 of 2 faults were not tried; each repeats one"]),
        ([Outcome(), Outcome(missed=True)], CALM, ["1 run did not repeat"]),
        ([GAVE_UP] * 2, CALM, ["the workload gave up (OSError) in 2 of the runs"]),
        ([Outcome(warnings=(Notice("cut-off", "odd"),))] * 2, CALM, ["odd\n    For example when"]),
        ([Outcome()], Outcome(events=POINTS[:1], warnings=(Notice("cut-off", "odd"),)), ["odd"]),
        (
            [Outcome()],
            Outcome(events=(POINTS[0], point_of("late"))),
            ["late got no fault, because"],
        ),
    ],
)
def test_a_sweep_warns_of_each_part_that_it_has_not_tested(outcomes, calm, words):
    warnings = swept(outcomes, calm).warnings

    assert len(warnings) == len(words)
    assert all(map(str.startswith, warnings, words, strict=True))


def test_a_run_that_has_died_is_not_blamed_on_a_limit():
    runs = Mock(without_faults=Mock(return_value=CALM))
    search = Sweep(runs, Runner(lost=[(Mock(), 0)]), Caller(), wants_all=True)
    search.begin(Targets(["kill"], ["db"], ["db"], []), CALM)

    assert not search.result().warnings


def test_second_faults_come_only_at_unusual_points_and_are_counted_apart():
    outcomes = iter([CALM, Outcome(), Outcome()])
    runner = Mock(jobs=1, group_size=min, out_of_time=False, searching=nullcontext)
    runner.make_runs = lambda _, __, add, total, **___: [
        *map(add, zip(range(total), outcomes, strict=False))
    ]
    search = Sweep(
        runs := Mock(without_faults=Mock(return_value=CALM)), runner, Caller(), wants_all=False
    )

    search.begin(Targets(["kill"], ["db", "idle"], ["db", "idle"], []), CALM)
    search.try_core(second_faults=True)
    search.try_rest(second_faults=True)

    assert runs.usual == {POINTS[0].likeness}
    assert str(search.result()).endswith("in 2 runs, and 1 of 2 second faults")
    assert [warning.id for warning in search.result().warnings] == ["host-without-fault:idle"]


@pytest.mark.parametrize(
    ("keep_going", "names", "is_said"), [(False, "", True), (False, "a", False), (True, "a", True)]
)
def test_the_summary_is_shown_unless_a_failure_has_ended_the_search(keep_going, names, is_said):
    caller = Caller(keep_going=keep_going, display=Mock(), on_verdict=Mock())

    caller.conclude(Runner(), "done", Coverage(), [Notice("test-failed", name) for name in names])

    assert caller.display.say.called == is_said
    assert len(caller.on_verdict.call_args.args[0].findings) == len(names)


@pytest.mark.parametrize(("keep_going", "pages"), [(False, 1), (True, 2)])
def test_each_cause_has_files_of_its_own_if_there_may_be_several(keep_going, pages, tmp_path):
    caller = Caller(test="test_it", keep_going=keep_going, replays=tmp_path)

    for name in "ab":
        caller.save_cause(Notice("test-failed", "", name=name), 0, "{}", "<p>")

    assert len([*tmp_path.rglob("*.html")]) == pages


def test_missing_evidence_reads_as_its_verdict():
    judgement = Caller().judge(Coverage(runs=0))

    assert str(MissingEvidence(judgement)) == (
        "INCONCLUSIVE: no run finished before the command ended: correct the error if "
        "one is printed above; otherwise run this test on its own, and raise --max-time "
        "(in pytest, --kactors-max-time)"
    )


def test_the_error_of_a_test_keeps_only_the_frames_outside_of_kactors():
    def fail(_notice):
        raise KeyError

    with pytest.raises(KeyError) as caught:
        Notice("test-failed", "").masked(fail)

    frames = traceback.extract_tb(with_note(caught.value, "").__traceback__)
    assert [frame.filename for frame in frames] == [__file__] * 2


@pytest.mark.parametrize(
    ("outcome", "error", "words"),
    [
        (GAVE_UP, MissingEvidence, r"gave up \(OSError\)"),
        (failed("new"), KeyError, "pass replay="),
        (failed("known"), None, None),
    ],
)
def test_a_replay_raises_only_an_error_that_is_not_accepted(outcome, error, words):
    runs = Mock(test=SweptTest(print, print, None, 0, 1, 0, 1, 1))
    runs.start.in_place.return_value = outcome, [KeyError() for _ in outcome.failures]

    with pytest.raises(error, match=words) if error else nullcontext():
        _replay(runs, (), Caller(acceptance=KNOWN))


@pytest.mark.parametrize(("number", "replayed"), [(1, [1]), (2, [2]), (3, [])])
def test_of_the_sweeps_of_a_test_only_that_of_the_replay_is_made(number, replayed, monkeypatch):
    caller, numbers = Caller(replay=str(Token(0, (), number)), display=Mock()), []
    monkeypatch.setattr(Caller, "current", lambda: caller)
    monkeypatch.setattr(Runs, "warm_up", Mock())
    monkeypatch.setattr(
        sys.modules[sweep.__module__], "_replay", lambda runs, *_: numbers.append(runs.test.number)
    )

    awaits = []
    for _ in range(2):
        sweep(print, lambda: None, settle=0)
        awaits.append(caller.awaits_replay)

    assert (numbers, awaits) == (replayed, [number > 1, number > 2])
    assert caller.display.say.call_count == 2 - len(replayed)


def test_the_death_of_a_run_is_an_error_or_is_passed_to_the_runner():
    runs = Runs(Mock())
    runs.start = Mock(in_copy=lambda _: Death("was killed"))

    assert [*_run_group(lambda: runs, [((), False)], 0, [0])] == [Death("was killed")]
    with pytest.raises(KactorsError, match="the process of a run was killed"):
        runs.without_faults(0)


def test_a_worker_loads_a_test_in_the_folder_and_with_the_modules_of_the_project(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.setattr(Runs, "warm_up", warm_up := Mock())
    test, project = pickle.dumps(SweptTest(print, print, None, 0, 1, 0, 1, 1)), tmp_path / "project"
    with pytest.raises(KactorsError, match="it needs the project in"):
        _load_runs(project, [], test, frozenset())
    project.mkdir()

    _load_runs(project, ["modules"], test, frozenset())

    assert (Path.cwd(), sys.path[0], warm_up.called) == (project, "modules", True)
