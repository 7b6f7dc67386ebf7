"""The text that a terminal shows of a run."""

from kactors.scenario.report.terminal import outcome_lines
from kactors.scenario.runner.outcome import Violation
from kactors.scenario.why.explanation import Cause, Edit, Explanation
from tests.scenario.report.outcomes import made


def text_of(explanation: Explanation) -> str:
    violation = Violation("goal", "goal: up", "up: no pod is ready", 5, explanation=explanation)
    return "\n".join(outcome_lines(made(violations=(violation,))))


def test_a_violation_gets_general_advice_only_if_no_field_to_change_is_known():
    edit = Edit("run two", "Deployment web", "spec.replicas")
    cause = Cause(None, "Deployment web has only one replica", "field", edits=(edit,))

    assert "repeat the run with --report FILE.html" in text_of(Explanation())
    assert "repeat the run with" not in text_of(Explanation(blockers=(cause,)))
