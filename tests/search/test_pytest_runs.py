"""Tests of replays in pytest, which read its exit status and its files."""

import json
import sys
from xml.sax.saxutils import quoteattr

import pytest

from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, judge
from kactors.search.pytest_runs import PytestFails, Token, TokenSource
from kactors.search.replay_file import SavedFailure
from kactors.search.runner import Runner
from kactors.search.saved_runs import replay_saved

STAND_IN = """#!/bin/sh
for word; do case $word in --kactors-replays=*) cp -R files/. "${word#*=}";; esac; done
echo its output
"""


@pytest.fixture
def replay(tmp_path, monkeypatch):
    """Return a function that replays a test whose pytest only leaves a verdict and some files."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "executable", str(program := tmp_path / "python"))
    (folder := tmp_path / "files").mkdir()

    def run(status, judgement, files=()):
        program.write_text(f"{STAND_IN}exit {status}\n")
        program.chmod(0o700)
        verdict = quoteattr(json.dumps(judgement.as_json()))
        junit = f'<testcase><property name="kactors_verdict" value={verdict}/></testcase>'
        for name, text in (("junit.xml", junit), *files):
            (folder / name).write_text(text)
        make, arguments = TokenSource("test_it.py::test_it", tmp_path).job()
        return make(*arguments).run(Token(0))

    return run


def test_the_replay_of_a_test_that_passes_holds(replay):
    outcome = replay(0, judge(Coverage()))

    assert (outcome.violation, judge(outcome.coverage).verdict) == (None, "held")


def test_the_replay_of_an_inconclusive_test_is_inconclusive_for_the_same_reason(replay):
    lacking = judge(Coverage(runs=0))

    judgement = judge(replay(1, lacking).coverage)

    assert (judgement.verdict, judgement.reason) == ("inconclusive", lacking.reason)


def test_a_pytest_that_fails_without_a_finding_is_an_error(replay):
    with pytest.raises(PytestFails, match="its output"):
        replay(2, judge(Coverage()))


@pytest.mark.parametrize(("files", "page"), [((), ""), ([("it.html", "<p>")], "<p>")])
def test_a_failure_has_the_id_of_the_first_new_finding(replay, files, page):
    findings = [Notice("down", "", name=name) for name in ("known", "new", "later")]
    judgement = judge(Coverage(), findings=findings, acceptance=Acceptance.of(["down:known"]))
    saved = json.dumps({"subject": "test", "signature": "call", "text": "it is down"})

    outcome = replay(1, judgement, [("it.json", saved), *files])

    assert (outcome.violation.with_id, outcome.page) == ("it is down [down:new]", page)
    assert [finding.id for finding in outcome.accepted_findings] == ["down:known"]


@pytest.fixture
def replay_file(replay, tmp_path):
    """Return a function that gives the verdict of ``kactors replay`` for a failure ``down:new``."""
    fields = {"subject": "test", "signature": "call", "text": "it is down"}
    failed = judge(Coverage(), findings=[Notice("down", "", name="new")])
    replay(1, failed, [("it.json", json.dumps(fields))])

    def run(*accepted):
        runner = Runner(acceptance=Acceptance.of(accepted))
        saved, source = SavedFailure(tmp_path, fields), TokenSource("test_it.py::test_it", tmp_path)
        return runner.judge(replay_saved(saved, source, Token(0), runner).campaign)

    return run


def test_a_replay_advises_the_id_that_pytest_accepts(replay_file):
    assert list(replay_file().accept_lines()) == ["To accept it as known: --accept down:new"]
