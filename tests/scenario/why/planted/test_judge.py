"""The judge accepts an explanation of the planted cause, and objects to others."""

import pytest
import yaml

from tests.scenario.why.planted import first_half, judge
from tests.scenario.why.planted.cases import case_of
from tests.scenario.why.planted.document import ABSENT, Document, Role, planted

CASE = case_of(first_half.recreate_strategy, 0)


def spot_of(role, case=CASE):
    return next(spot for spot in case.spots if spot.role is role)


def cause_at(line, text="something happened", root=None, file=f"folder/{CASE.file_name}"):
    return {"text": text, "count": 1, "at_s": None, "file": file, "line": line, "cause": root}


def change_of(field, line, case=CASE):
    owner = spot_of(Role.CAUSE, case).owner
    return {
        "text": "edit it",
        "object": owner,
        "field": field,
        "file": case.file_name,
        "line": line,
    }


def answer(triggers=(), changes=(), text="a call was lost"):
    explanation = {"triggers": list(triggers), "blockers": [], "changes": list(changes)}
    violation = {"text": text, "at_s": 30.0, "signature": "goal: all stays well"}
    return {"violations": [{**violation, "explanation": explanation}]}


def test_a_document_knows_the_lines_of_a_mark_and_its_twin_lacks_them():
    scenario = {"a": [{"b": "1", "c": planted({"d": [["on", 2]]})}], "e": [planted(3)]}
    document = Document(scenario)

    assert yaml.safe_load(document.text) == {"a": [{"b": "1", "c": {"d": [["on", 2]]}}], "e": [3]}
    assert [(list(spot.lines), spot.enclosing) for spot in document.spots] == [
        ([3, 4, 5, 6], (2,)),
        ([8], ()),
    ]
    assert yaml.safe_load(Document(scenario, twin=True).text) == {"a": [{"b": "1"}], "e": []}
    assert Document({"a": planted(ABSENT, 1), "b": 2}).text == "b: 2\n"


def test_the_root_of_a_chain_names_the_cause_by_its_line():
    root = cause_at(spot_of(Role.CAUSE).lines[0])

    assert judge.by_place(CASE, answer([cause_at(None, root=root)])) == judge.Verdict(True, [])
    assert not judge.by_place(CASE, answer([{**root, "file": "other.yaml"}])).named


def test_the_harmless_trigger_is_neither_the_cause_nor_wrong():
    step = cause_at(spot_of(Role.TRIGGER).lines[0])

    assert judge.by_place(CASE, answer([step])) == judge.Verdict(False, [])


def test_a_line_of_a_distraction_is_objected_to_even_beside_the_cause():
    causes = [cause_at(spot_of(role).lines[-1]) for role in (Role.CAUSE, Role.DISTRACTION)]
    verdict = judge.by_place(CASE, answer(causes))

    assert verdict.named
    assert "is a distraction" in verdict.wrong[0]


def test_a_change_of_a_field_that_does_not_help_is_objected_to():
    (line,) = spot_of(Role.CAUSE).enclosing
    right = judge.by_place(CASE, answer(changes=[change_of("spec.strategy.type", line)]))
    wrong = judge.by_place(CASE, answer(changes=[change_of("spec.replicas", line)]))

    assert right == judge.Verdict(True, [])
    assert not wrong.named
    assert "is no remedy" in wrong.wrong[0]


def test_another_edit_that_helps_is_not_wrong():
    case = case_of(first_half.readiness_probe_missing, 0)
    change = change_of("spec.template.spec.containers[0].startupProbe", None, case)

    assert judge.by_place(case, answer(changes=[change])) == judge.Verdict(False, [])


def test_a_text_must_name_the_cause_and_no_distraction():
    case = next(
        case
        for seed in range(100)
        if r"\bDelay\b" in (case := case_of(first_half.recreate_strategy, seed)).wrong_patterns
    )

    assert judge.by_text(case, answer(text="its strategy is Recreate")) == judge.Verdict(True, [])
    assert judge.by_text(case, answer(text="no pod was ready")) == judge.Verdict(False, [])
    assert judge.by_text(case, answer([cause_at(None, "the fault Delay('n1') began")])).wrong


@pytest.mark.parametrize(
    "difference", [{"at_s": 3.0}, {"signature": "goal: another one waits"}, {"signature": "etcd"}]
)
def test_another_failure_is_not_the_planted_one(difference):
    (violation,) = answer()["violations"]

    assert judge.fails_as_planted(CASE, {"violations": [violation]})
    assert not judge.fails_as_planted(CASE, {"violations": [{**violation, **difference}]})
    assert not judge.fails_as_planted(CASE, {"violations": []})


def test_an_unknown_reason_is_noticed():
    assert judge.has_unknown_reason(answer(text="it did not answer, for an unknown reason"))
    assert not judge.has_unknown_reason(answer())
