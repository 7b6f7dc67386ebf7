"""Validation rules of custom resources hold and fail as upstream's table of them says.

Each case of ``cases/rules.jsonl`` has a schema, an object, rules that it keeps, and rules that it
breaks, with the beginnings of the messages; the first line names the source and its licence.
"""

import json
from pathlib import Path

import pytest

from kactors.api.custom.rules import RULES, OldValue, compile_rules
from kactors.api.field_errors import VALIDATION_WARNINGS
from kactors.api.objects import Object

CASES = [
    json.loads(line)
    for line in (Path(__file__).parent / "cases/rules.jsonl").read_text("utf-8").splitlines()[1:]
]


@pytest.mark.parametrize("form", ["byte", "date", "date-time", "duration"])
def test_a_malformed_text_does_not_disturb_rules_about_other_fields(form: str) -> None:
    properties = {"since": {"type": "string", "format": form}, "size": {"type": "integer"}}
    rules = [{"rule": "self.size > 0"}]
    check = compile_rules({"type": "object", "properties": properties, RULES: rules})
    assert check is not None
    assert check.errors({"since": "today", "size": 1}) == []


@pytest.mark.parametrize("case", CASES, ids=range(len(CASES)))
def test_rules(case: Object) -> None:
    """A rule holds, or its message is upstream's."""
    for rule in (*case["holds"], *case["fails"]):
        check = compile_rules({**case["schema"], RULES: [{"rule": rule}]}, is_object=case["root"])
        assert check is not None
        errors = [str(error) for error in check.errors(case["object"], path="root")]
        if rule in case["holds"]:
            assert errors == [], rule
        else:
            start = case["fails"][rule].replace("failed rule", "").strip()
            assert len(errors) == 1
            assert start in errors[0]


def test_a_message_that_costs_too_much_is_only_a_warning_for_an_unchanged_value() -> None:
    rule = {"rule": "false", "messageExpression": "self.contains(self) ? 'a' : 'b'"}
    schema, text = {"type": "string", RULES: [rule, {"rule": "self != oldSelf"}]}, "x" * 20_000
    check = compile_rules(schema)
    assert check is not None
    (error,) = check.errors(text)
    assert "exceeds limit for messageExpression" in str(error)
    token = VALIDATION_WARNINGS.set([])
    try:
        assert not check.errors(text, OldValue(schema, text, text))
        assert VALIDATION_WARNINGS.get() == [str(error)]
    finally:
        VALIDATION_WARNINGS.reset(token)
