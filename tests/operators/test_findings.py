"""The evidence of a finding has the lines of the log and the history that explain it."""

import json
from types import SimpleNamespace

import pytest

from kactors.operators import command
from kactors.operators.results.findings import Circumstances, Found, _history, _step_summary
from kactors.operators.runs.logs import is_error, last_panic, lines_around, panic_place, readable
from kactors.operators.runs.observation import ObjectEvent, Observed
from kactors.scenario import Patch, Scenario
from kactors.search.failure_files import FailureFiles


def test_after_a_restart_the_log_shows_the_work_and_unusual_lines_instead_of_the_banner() -> None:
    banner = [f"started part {name}" for name in "uvwxyz"]
    work = [f"request 4f2 for {name} is done" for name in "ghi"]
    usual = [*((-20.0, text) for text in banner), *((1.0, text) for text in work)]
    later = (*banner, *work, "claim is not ready, try 1", "claim is not ready, try 2")
    log = [(1.0, "creating claim"), *((5.0, text.replace("4f2", "9c1")) for text in later)]

    assert [text for _, text in lines_around(log, 1.0, usual)] == [
        "creating claim",
        "started part u",
        "request 9c1 for g is done",
        "request 9c1 for h is done",
        "claim is not ready, try 1",
    ]


def test_the_message_of_a_line_in_logfmt_comes_early() -> None:
    line = 'ts=2026-01-01T00:01:03Z level=info caller=pkg/operator.go:11 msg="sync" time=3 key=db'

    assert readable([(1.0, line)]) == [(1.0, 'level=info msg="sync" time=3 key=db')]


@pytest.mark.parametrize("level", ["level", "log.level", "levelname", "severity"])
@pytest.mark.parametrize("cause", ["error", "err"])
def test_an_error_in_json_keeps_its_level_and_its_cause(level, cause):
    line = json.dumps({"ts": 1, level: "ERROR", "message": "sync failed", cause: "no such kind"})
    ((_, text),) = readable([(1.0, line)])

    assert text == "ERROR: sync failed: no such kind"
    assert is_error(text)


def test_a_panic_is_shown_with_the_places_of_its_calls() -> None:
    printed = (
        "reading the budget",
        "panic: runtime error: invalid memory address",
        "panic({0x14, 0x21})",
        "\t/go/src/runtime/panic.go:860 +0x13a",
        "main.reconcile(0x15, {0x13, 0x15})",
        "\t/src/budget.go:42 +0x1f",
    )
    shown = [text for _, text in last_panic([(1.0, text) for text in printed])]

    assert shown == [*printed[:2], "at /src/budget.go:42"]
    assert panic_place([(1.0, text) for text in printed]) == "at src/budget.go:42 in reconcile"
    recovered = json.dumps({"msg": "Observed a panic", "stacktrace": "\n".join(printed[2:])})
    assert panic_place([(1.0, recovered)]) == "at src/budget.go:42 in reconcile"


def test_the_place_of_a_panic_is_in_the_code_of_the_operator_and_not_in_a_library() -> None:
    places = ("/go/src/runtime/panic.go", "/go/src/reflect/value.go", "/mod/diff@v1.2/diff.go")
    frames = [(1.0, f"call(0x1)\n\t{place}:7") for place in (*places, "/build/pkg/rack.go")]

    assert panic_place([(1.0, "panic: bad value"), *frames]) == "at pkg/rack.go:7 in call"


def test_the_history_of_a_varying_name_has_all_objects_that_fit_it() -> None:
    events = tuple(
        ObjectEvent(1.0, "secrets", f"Secret {name}", name, "created", (), None)
        for name in ("token-k3", "db", "token-p0")
    )
    history = _history(Observed(events, (), (), 0, False, ()), "Secret token-*")

    assert [text for _, text in history] == ["Secret token-k3 created", "Secret token-p0 created"]


def test_the_steps_of_a_finding_do_not_show_the_data_of_a_secret() -> None:
    step = Patch("db", kind="secrets", patch={"data": {"key": "aHVudGVyMg=="}}, at_s=1)

    assert _step_summary(step).endswith('{"data": {"key": "<redacted>"}}')


def crash_that_loses(*titles):
    outcome = SimpleNamespace(signature="end state", scenario=Scenario(name="create"))
    evidence = Circumstances(titles[0], damage=frozenset((title, "") for title in titles))
    return Found(SimpleNamespace(pattern="crash"), outcome, 1, evidence)


def test_an_earlier_crash_that_loses_more_of_the_same_work_is_the_same_bug():
    later = crash_that_loses("Db a")

    assert later.is_same_bug(crash_that_loses("Service a", "Db a"))
    assert not later.is_same_bug(crash_that_loses("Service a"))


def test_panics_in_two_lines_of_one_function_get_a_replay_file_each(tmp_path, monkeypatch):
    for name in ("replay_source", "of_file", "draw"):
        monkeypatch.setattr(command, name, lambda *_, **__: "")
    scenario, plan = Scenario(name="db"), SimpleNamespace(pattern="crash", text="")
    outcome = SimpleNamespace(
        scenario=scenario, signature="panics", seed=0, violations=[plan], finding_of=str
    )
    places = ("at main.go:10 in Reconcile", "at main.go:20 in Reconcile", "")
    findings = [
        Found(plan, outcome, 1, Circumstances(field=place, is_panic=True)) for place in places
    ]
    saver = command._Saver({"db": None}, FailureFiles(tmp_path), print)

    assert len({saver.save(finding) for finding in findings * 2}) == len(findings)
