"""Logs in goals, failures and reports; goals for restarts and latency; commands in pods."""

import time  # noqa: TID251 - a client is a program, which gets virtual time
from itertools import pairwise

import pytest

from kactors.checking import Get
from kactors.faults import ClockJump
from kactors.scenario import (
    Always,
    At,
    Calls,
    Clients,
    Constant,
    Delay,
    Eventually,
    Exec,
    FasterThan,
    FaultPlan,
    For,
    KillProcess,
    Logged,
    Not,
    Restarts,
    Topology,
    deployment,
    service,
)
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.report import draw
from kactors.scenario.runner import logs as logs_module
from kactors.scenario.runner.logs import Logs
from tests.scenario.tiny import tiny


def shopper(history):
    print("hello \x1b]0;title\x07<script>")  # noqa: T201 - the log of a program
    while history.in_chaos:
        with history.operation(Get("x")):
            time.sleep(0.5)


@pytest.fixture(scope="module")
def outcome():
    return tiny(
        topology=Topology.of(1, 2),
        workload=(deployment("web", 1, behaviour={"log": "listening on :80"}), service("web")),
        calls=(Calls("web", period_s=0.25),),
        clients=(Clients(shopper),),
        script=(
            Exec("web", "echo 'two words'", at_s=1),
            Exec("web", ["sh", "-c", "echo broken; exit 4"], at_s=2),
        ),
        faults=FaultPlan(
            (
                Delay("*", "*", Constant(0.1), start=At(6), end=For(3)),
                KillProcess("default/app=web", start=At(14)),
            )
        ),
        goals=(
            Eventually("started", Logged("web", r"listening on :\d+"), within=1, baseline=True),
            Eventually("started again", Logged("web", "listening"), after=3),
            Always("polite", Not(Logged("shopper", "hello"))),
            Always("no panic", Not(Logged("web", "panic"))),
            Always("fast at first", FasterThan("web", 0.05), until=5),
            Always("fast", FasterThan("web", 0.05, over_s=3), until=12),
            Always("patient client", FasterThan("shopper", 0.6), until=12),
            Always("hasty client", FasterThan("shopper", 0.1), until=12),
            Always("no restart", Restarts("web")),
            Always("one restart", Restarts("web", at_most=1)),
            Always("no later restart", Restarts("web"), after=20),
        ),
        chaos_s=22,
    ).run(keep_going=True)


def violation(outcome, beginning):
    (match,) = [other for other in outcome.violations if other.text.startswith(beginning)]
    return match


@pytest.mark.slow
def test_only_the_goals_that_are_wrong_are_violated(outcome):
    broken = [goal.name for goal in outcome.goals if goal.standing != "yes"]

    assert broken == ["polite", "fast", "hasty client", "no restart"]
    assert outcome.warnings == ()


@pytest.mark.slow
def test_a_goal_sees_only_the_lines_from_its_own_time_on(outcome):
    times = {goal.name: goal.at_s for goal in outcome.goals}

    assert times["started"] == 0
    assert 14 < times["started again"] < 18


@pytest.mark.slow
@pytest.mark.parametrize(
    ("goal", "text"),
    [
        ("polite", "shopper-1 printed: hello"),
        ("fast", "99% should take at most 0.05 s"),
        ("hasty client", "took up to 0.5 s"),
        ("no restart", "restarted once, and at most 0 may be; the latest was in pod web-"),
    ],
)
def test_a_violation_says_what_was_seen(outcome, goal, text):
    assert text in violation(outcome, f"{goal}: ").text


@pytest.mark.slow
def test_a_failure_has_the_last_lines_of_what_it_involves(outcome):
    (tail,) = violation(outcome, "no restart").logs

    assert tail.source.startswith("default/web-")
    assert [line.text for line in tail.lines] == ["listening on :80"] * 2
    assert tail.lines[0].at_s < 0
    assert tail.lines[1].at_s > 14


@pytest.mark.slow
def test_a_command_in_a_pod_gives_its_output_or_fails_its_step(outcome):
    good, bad = outcome.timeline.steps

    assert (good.done, good.output) == (True, "two words\n")
    assert (bad.done, bad.tries) == (False, 1)
    assert "exit status 4: broken" in violation(outcome, "the step Exec").text


@pytest.mark.slow
def test_the_report_has_all_logs_as_text(outcome):
    listed = draw(outcome).partition('id="logs"')[2].partition("</ol>")[0]

    assert listed.count("listening on :80") == 2
    assert r"hello \x1b]0;title\x07&lt;script&gt;" in listed


@pytest.mark.slow
def test_control_characters_of_a_program_do_not_reach_the_terminal(capsys):
    tiny(clients=(Clients(shopper),), faults=FaultPlan(), chaos_s=1).run()

    assert capsys.readouterr().out == "hello \\x1b]0;title\\x07<script>\n"


def test_a_long_log_loses_its_oldest_lines_after_goals_have_seen_them(monkeypatch):
    monkeypatch.setattr(logs_module, "_SOURCE_BYTES", 2000)
    logs = Logs(int)
    search = logs.search("key", lambda _: True, "^3$", 0)

    logs.add(("", "host", ""), map(str, range(100)))

    (log,) = logs.sources
    assert [line.text for line in log.lines()] == list(map(str, range(log.dropped, 100)))
    assert log.dropped > 50
    assert search.first == (log, "3")


@pytest.mark.parametrize(
    "make",
    [lambda: Logged("web", "("), lambda: Exec("web", "'", at_s=0), lambda: Exec("web", "", at_s=0)],
)
def test_a_malformed_pattern_or_command_is_refused(make):
    with pytest.raises(InvalidScenario):
        make()


@pytest.mark.slow
def test_a_container_prints_at_its_interval_while_the_clock_jumps():
    (log,) = (
        tiny(
            workload=(deployment("web", 1, behaviour={"log": "hello", "log-seconds": "2"}),),
            faults=FaultPlan((ClockJump("n1", -9, start=At(1)), ClockJump("n1", 30, start=At(4)))),
        )
        .run()
        .logs
    )
    assert {round(b.at_s - a.at_s, 1) for a, b in pairwise(log.lines())} == {2}
