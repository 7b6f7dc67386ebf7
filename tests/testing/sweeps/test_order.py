"""The core has the faults around effects and each kind of fault; polling comes last."""

import pytest
from hypothesis import given

from kactors.faults.points import Operation
from kactors.testing.sweeps.aims import Aim
from kactors.testing.sweeps.effects import effects_in
from kactors.testing.sweeps.order import order_of
from kactors.testing.sweeps.run import Outcome, Times
from kactors.testing.sweeps.timeline import Event, Origin, _subject_of
from tests.testing.sweeps.test_aims import TARGETS, points

MS = 1_000_000


def exchange(at_ms, command, *changes, line=0, caller="api", connection=1):
    """Return a request to db and its answer, between which db changes files."""
    lines = (("app.py", line),) * bool(line)
    request = Origin(lines, command=command)

    def point(host, subject, kind, peer, **fields):
        return Event(at_ms * MS, host, subject, kind, peer, "tcp", at_ms, **fields)._replace(
            connection=connection
        )

    return [
        point(caller, command, "send", "db", lines=lines),
        point("db", command, "delivery", caller, lines=lines),
        *(Event(at_ms * MS, "db", path, kind, "", "disk", at_ms) for kind, path in changes),
        point("db", f"{command} done", "send", caller, request=request),
        point(caller, f"{command} done", "delivery", "db", request=request),
    ]


SYNC, LOG = ("sync", "/wal"), ("write", "/access")


def told(run, check=()):
    return [effect.point.subject for effect in effects_in(run, check)]


def ordered(run, check_begins_ms=1000, later_ms=1000):
    def outcome(begin_ms):
        return Outcome(events=tuple(run), times=Times(10 * MS, begin_ms * MS))

    return order_of(TARGETS, outcome(check_begins_ms), outcome(later_ms))


def test_the_faults_around_a_write_take_turns_with_the_other_kinds():
    run = [*exchange(1, "GET"), *exchange(2, "PUT", SYNC), *exchange(3, "GET")]

    assert [str(trial.aims[0]) for trial in ordered(run).core[:12:2]] == [
        "reset/db/send/db/api/2",
        "kill/api/delivery/api/db/2",
        "reset/api/send/api/db/2",
        "cut/db/send/db/api/2",
        "stop/api/delivery/api/db/2",
        "bounce/db/delivery/api/db/2",
    ]


def test_a_service_is_killed_after_its_answer_when_it_may_have_work_left():
    aims = [str(trial.aims[0]) for trial in ordered(exchange(1, "POST", caller="client")).core]

    assert "kill/db/delivery/client/db/1" in aims


def test_each_caller_is_left_without_an_answer_once():
    run = [*exchange(1, "HELLO"), *exchange(2, "PUT", SYNC), *exchange(3, "GET", caller="client")]
    aims = [str(trial.aims[0]) for trial in ordered(run).core]

    assert [aim for aim in aims if aim.startswith("bounce/db/send")] == ["bounce/db/send/db/api/2"]


def test_the_users_effects_come_first_and_one_without_a_sync_soon_gets_a_power_failure():
    run = [*exchange(1, "BRPOP"), *exchange(2, "INCR", line=7)]

    assert str(ordered(run).core[2].aims[0]) == "bounce/db/delivery/api/db/2"


def test_an_answer_on_another_connection_that_was_asked_after_the_sync_is_no_effect():
    put = exchange(1, "PUT", SYNC)

    assert told([*put[:3], *exchange(2, "GET", connection=2), *put[3:]]) == ["PUT done"]


@pytest.mark.parametrize("path", ["/app/__pycache__/urls.pyc", "/cache"])
def test_neither_bytecode_nor_the_cache_of_a_database_is_an_effect(path):
    assert told([*exchange(1, "GET", ("write", path)), *exchange(2, "PUT", SYNC)]) == ["PUT done"]


def test_a_file_that_the_check_makes_a_service_write_is_a_log():
    run = [*exchange(1, "GET", LOG), *exchange(2, "PUT", SYNC)]
    run[2] = run[2]._replace(lines=(("app.py", 7),))

    assert told(run) == ["/access", "GET done", "PUT done"]
    assert told(run, exchange(3, "GET", LOG)) == ["PUT done"]


def test_without_persistence_each_answer_is_an_effect_except_in_a_handshake():
    run = [*exchange(1, "HELLO", line=7), *exchange(2, "INCR", line=7), *exchange(3, "GET", line=8)]

    assert told(run) == ["INCR done", "GET done"]


def test_each_answer_to_the_client_is_an_effect():
    run = [*exchange(1, "GET", caller="client"), *exchange(2, "PUT", SYNC)]

    assert told(run) == ["GET done", "PUT done"]


def test_of_the_changes_that_one_line_makes_the_first_two_are_struck():
    run = [
        Event(0, "db", "/file", "write", "", "disk", number, (("app.py", line),))
        for number, line in enumerate((1, 1, 1, 2, 1), 1)
    ]

    assert [effect.point.number for effect in effects_in(run)] == [1, 2, 4, 5]


def test_the_core_does_not_grow_with_a_long_workload():
    def core_of(requests):
        run = [point for number in range(requests) for point in exchange(number, "PUT", SYNC)]
        return len(ordered(run).core)

    assert core_of(3) == core_of(10)


def steps(text, path="/wal"):
    """Return a run of db with a point for each word."""
    run = []
    for number, kind in enumerate(text.split(), 1):
        if kind in {"send", "delivery"}:
            run.append(Event(0, "db", "ok", kind, "api", "tcp", number))
        else:
            run.append(Event(0, "db", path.format(chr(96 + number)), kind, "", "disk", number))
    return run


def syncs_struck(run):
    aims = [trial.aims[0] for trial in ordered(run).core]
    return [aim.number for aim in aims if (aim.fault, aim.kind) == ("bounce", "sync")]


@pytest.mark.parametrize(
    ("text", "numbers"),
    [
        ("delivery write send sync", [4]),
        ("delivery send write sync", [4]),
        ("delivery write sync rename send sync", [6]),
        ("delivery write send delivery sync", [5]),
        ("delivery write send sync write sync", [4]),
        ("delivery write sync send", []),
        ("delivery send delivery write sync send delivery write sync send", []),
    ],
)
def test_the_power_fails_before_a_sync_that_a_send_has_not_waited_for(text, numbers):
    assert syncs_struck(steps(text)) == numbers


def test_a_sync_in_the_background_is_late_although_something_has_arrived_since_the_answer():
    run = steps("delivery send delivery write sync")
    run[3:] = [point._replace(at_ns=200 * MS) for point in run[3:]]

    assert syncs_struck(run) == [5]


def test_the_power_failure_before_a_late_sync_is_the_last_fault_of_the_core():
    put = exchange(1, "PUT", ("write", "/wal"), SYNC)
    put[3], put[4] = put[4], put[3]

    assert str(ordered(put).core[-1].aims[0]) == "bounce/db/sync/db//1"


@pytest.mark.parametrize("path", ["/wal", "/mail/to_{}"])
def test_the_core_has_few_of_many_late_syncs(path):
    assert len(syncs_struck(steps("delivery send write sync " * 6, path))) == 3


def test_polling_comes_last_and_gets_no_faults_after_the_usual_wait():
    run = [point for at_ms in range(100, 1000, 100) for point in exchange(at_ms, "BEAT", SYNC)]

    core, rest = ordered(run, check_begins_ms=350)
    numbers = [trial.point.number for trial in rest]

    assert {trial.point.number for trial in core} == {100}
    assert set(numbers) == {100, 200, 300}
    assert numbers.index(200) >= numbers.count(100)


@pytest.mark.parametrize("pause_ms", [10, 49, 50, 400])
def test_polling_at_any_rate_gets_no_faults_after_the_usual_wait(pause_ms):
    times_ms = range(100, 5000, pause_ms)
    run = [point for at_ms in times_ms for point in exchange(at_ms, "BEAT", SYNC)]

    core, rest = ordered(run, check_begins_ms=1500, later_ms=5000)

    assert max(trial.point.number for trial in core + rest) <= 1500


def test_a_series_of_jobs_that_ends_is_no_polling():
    run = [point for at_ms in (100, 200, 300) for point in exchange(at_ms, "PAY", SYNC)]

    assert {trial.point.number for trial in ordered(run, 50).core} == {100, 200, 300}


@given(points)
def test_no_fault_is_added_or_dropped_and_the_core_has_each_kind_on_each_target(run):
    run = [point._replace(channel="disk") if point.kind == "sync" else point for point in run]
    trials = TARGETS.trials(run)

    core, rest = ordered(run)

    def kinds(trials):
        return {(trial.aims[0].fault, trial.aims[0].target) for trial in trials}

    assert sorted(trial.aims for trial in core + rest) == sorted(trial.aims for trial in trials)
    assert kinds(core) == kinds(trials)


@pytest.mark.parametrize(
    ("origin", "place"),
    [(Origin(command="BRPOP"), "with-db-BRPOP"), (Origin((), "ship", "SADD"), "ship")],
)
def test_the_place_of_an_answer_is_that_of_its_request(origin, place):
    answer = Event(0, "api", "`OK`", "delivery", "db", request=origin)

    assert Aim("kill", "api", "delivery", "api", "db", 1).cause_at(answer)["place"] == place


@pytest.mark.parametrize(
    ("data", "text"),
    [
        (b"Q\0\0\0SINSERT INTO t\0", "`INSERT INTO t`"),
        (b"P\0\0\0A_pg3_0\0SELECT $1\0\0\0", "`SELECT $1`"),
        (b"C\0\0\0\x0bCOMMIT\0Z\0\0\0\5I", "`COMMIT`"),
        (b"T\0\0\0\x1bid\0D\0\0\0\x0b7C\0\0\0\x0fINSERT 0 1\0Z\0\0\0\5T", "`INSERT 0 1`"),
    ],
)
def test_packets_of_postgresql_are_shown_without_their_lengths(data, text):
    assert _subject_of(Operation("send", "a", "b", data, "tcp"))[0] == text
