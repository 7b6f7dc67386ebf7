"""The order of a sweep's trials, their names, and the text of their points."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.evidence.notice import Notice
from kactors.faults import Clog, Cut, For, Kill, Reset, Stop
from kactors.faults.names import name_of
from kactors.faults.points import Operation
from kactors.faults.when import OPERATIONS
from kactors.search.pytest_runs import Token
from kactors.testing import SWEEP_KINDS
from kactors.testing.sweeps.aims import Aim, Targets, recovery_of
from kactors.testing.sweeps.report import Failure, report_of
from kactors.testing.sweeps.timeline import Event, _subject_of

HOSTS = ("api", "db", "client")
TARGETS = Targets([*map(name_of, SWEEP_KINDS)], HOSTS, HOSTS[:2], HOSTS[:2])

points = st.lists(
    st.tuples(*map(st.sampled_from, (HOSTS, OPERATIONS, HOSTS)), st.integers(1, 2)), max_size=20
).map(
    lambda rows: [
        Event(number, host, "", kind, peer, "tcp", number, (("app.py", line),))
        for number, (host, kind, peer, line) in enumerate(rows, 1)
    ]
)


@pytest.mark.slow
@given(points)
def test_no_fault_is_repeated_at_a_like_point_before_all_others_had_a_try(points):
    trials = TARGETS.trials(points)
    sorts = [(trial.aims[0][:2], trial.point.likeness) for trial in trials]

    assert len({trial.aims for trial in trials}) == len(trials)
    assert set(sorts[: len(set(sorts))]) == set(sorts)


@given(points)
def test_each_kind_and_victim_comes_once_before_any_comes_again(points):
    pairs = [trial.aims[0][:2] for trial in TARGETS.trials(points)]

    assert set(pairs[: len(set(pairs))]) == set(pairs)


@given(points)
def test_the_client_only_loses_connections(points):
    aims = [trial.aims[0] for trial in TARGETS.trials(points)]

    assert {aim.fault for aim in aims if aim.victim == "client"} <= {"cut", "reset"}


def test_no_fault_aims_at_an_address_without_a_host():
    assert not TARGETS.trials([Event(0, "api", "", "connect", "10.9.9.9", "tcp", 1)])


@given(st.text(), st.text())
def test_a_token_gives_back_hosts_of_any_name(host, peer):
    aim = Aim("kill", peer, "send", host, peer, 3)

    assert [*map(Aim.parse, Token.parse(str(Token(7, (str(aim),) * 2))).kept)] == [aim, aim]


@pytest.mark.parametrize(
    ("data", "text"),
    [
        (b"PUT /a HTTP/1.1\r\nAuthorization: secret\r\n", "`PUT /a`"),
        (b"HTTP/1.1 200 OK\r\nSet-Cookie: secret\r\n", "`HTTP/1.1 200 OK`"),
        (b"Date: today\r\nSet-Cookie: secret\r\n\r\n", "headers"),
        (b"*2\r\n$3\r\nGET\r\n$1\r\nk\r\n", "`GET k`"),
        (b"today\r\nSet-Cookie: secret\r\n\r\n", "headers"),
        (b"*2\r\n$4\r\nECHO\r\n$5\r\nto: a\r\n", "`ECHO to: a`"),
        (b"a\r\ndata: 12\n\n\r\n", "`a data: 12`"),
        (b"Q\0\0\0\x0cCOMMIT;\0", "`COMMIT;`"),
        (b"\x17\x03\x03\0\x20abc", "encrypted data"),
        (b"\0\xff", "binary data"),
        (b"\r\n", "whitespace"),
        (b"x" * 99, f"`{'x' * 48}...`"),
    ],
)
def test_data_are_shown_by_their_first_words(data, text):
    assert _subject_of(Operation("send", "a", "b", data, "tcp"))[0] == text


def test_users_text_stays_text_in_a_report():
    evil = "<script>\x1b[2J"
    event = Event(0, evil, evil, "send", evil, "tcp", 1, ((evil, 1),))
    failure = Failure(
        "the check failed",
        evil,
        evil,
        [event, event._replace(number=2)],
        {evil: evil},
        Notice("test-failed", evil),
    )

    report = report_of(failure, [Aim("kill", evil, "send", evil, evil, 1)], 1)

    assert "<script>" not in report.page()
    assert "\x1b" not in report.page() + report.text()


def point(kind, peer="db", channel="tcp", host="api", number=1, **more):
    return Event(0, host, "", kind, peer, channel, number, **more)


CRASHES = "bounce api, kill api"
WRITE = point("write", "", "disk")


@pytest.mark.parametrize(
    ("at", "others", "faults"),
    [
        (WRITE, [], f"{CRASHES}, bounce-partly api"),
        (point("connect"), [WRITE], f"{CRASHES}, bounce db, kill db, cut api"),
        (point("delivery"), [], f"{CRASHES}, bounce db, kill db, stop api, reboot api"),
        (point("send"), [], f"{CRASHES}, stop api, reboot api, cut api, reset api"),
        (
            point("send", channel="udp"),
            [WRITE],
            f"{CRASHES}, stop api, reboot api, cut api, bounce-partly api",
        ),
        (point("send", "api"), [], f"{CRASHES}, stop api, reboot api"),
    ],
)
def test_a_point_gets_the_faults_that_no_other_point_stands_for(at, others, faults):
    aims = [trial.aims[0] for trial in TARGETS.trials([at, *others]) if trial.point is at]

    assert {f"{aim.fault} {aim.victim}" for aim in aims} == set(faults.split(", "))


def test_the_kinds_keep_their_order_and_lines_of_the_user_come_first():
    library, own = point("send"), point("send", number=2, lines=(("app.py", 1),))

    trials = TARGETS.trials([library, own])

    assert [trial.aims[0].fault for trial in trials[:6]] == [*map(name_of, SWEEP_KINDS)]
    assert [trial.point for trial in trials] == [own] * 6 + [library] * 6


@pytest.mark.parametrize(
    ("fault", "kind", "plan"),
    [
        ("reset", "send", [(Reset, None)]),
        ("cut", "send", [(Cut, 40)]),
        ("kill", "send", [(Kill, 1)]),
        ("stop", "delivery", [(Stop, 40)]),
        ("stop", "send", [(Stop, 40), (Clog, 40)]),
    ],
)
def test_a_crash_lasts_a_second_and_a_stall_also_holds_what_is_being_sent(fault, kind, plan):
    faults = Aim(fault, "api", kind, "api", "db", 1).faults(40)

    assert [(type(one), getattr(one, "end", None)) for one in faults] == [
        (cls, seconds and For(seconds)) for cls, seconds in plan
    ]


def test_a_second_fault_comes_at_the_last_point_of_the_victim_even_if_that_is_usual():
    events = [point("send", number=n) for n in (1, 2, 3)] + [point("send", "api", host="db")]
    usual = {event.likeness for event in events}

    assert recovery_of(events, Aim("kill", "api", "send", "api", "db", 1), usual) == [events[2]]


@pytest.mark.parametrize(
    ("channel", "lines", "subjects", "are_alike"),
    [
        ("tcp", (), ("PUT key one 1", "PUT key one two"), True),
        ("tcp", (), ("PUT key one", "PUT key two"), False),
        ("tcp", (("app.py", 1),), ("PUT one", "PUT two"), True),
        ("disk", (("app.py", 1),), ("/var/lib/db/log", "/var/lib/db/index"), False),
    ],
)
def test_points_are_alike_by_their_file_or_by_the_first_words_of_their_data(
    channel, lines, subjects, are_alike
):
    first, second = (
        point("send", channel=channel, lines=lines)._replace(subject=text) for text in subjects
    )

    assert (first.likeness == second.likeness) == are_alike


def test_data_of_the_greatest_length_are_shown_in_full():
    assert _subject_of(Operation("send", "a", "b", b"x" * 48, "tcp"))[0] == f"`{'x' * 48}`"
