"""Expressions: their values, and what is wrong with them."""

from typing import Any

import pytest

from kactors.api.expressions import (
    ExpressionError,
    check_expression,
    evaluate,
    find_fault,
    find_type_fault,
)
from kactors.api.expressions.admission import Environment
from kactors.api.expressions.cost import estimate_cost
from kactors.api.expressions.types import DYN, Declared
from kactors.api.validation.admission_policies import validate_validating_policy

POD = {
    "metadata": {"name": "web", "labels": {"a/b": "c"}},
    "spec": {"containers": [{"name": "a", "image": "img"}]},
}


@pytest.mark.parametrize(
    ("expression", "value"),
    [
        ('object.?metadata.?labels["a/b"].orValue("none")', "c"),
        ('object.metadata.?annotations["x"].orValue("none")', "none"),
        (r"size(br'a\') + size(b'\xff\n')", 4),
        ("[1, 2][?dyn(1.0)].value()", 2),
        ("object.?status.phase.hasValue()", False),
        ('object.spec.containers[?0].image.orValue("")', "img"),
        ('object.spec.containers[?7].image.orValue("")', ""),
        ("size(object.?data.orValue({})) < 3 ? 1 : 2", 1),
        ('object.spec.containers.all(c, c.?image.orValue("{") != "{")', True),
        ("Object{spec: Object.spec{replicas: 1 + 2}}", {"spec": {"replicas": 3}}),
        (
            '[JSONPatch{op: "add", path: "/a/" + jsonpatch.escapeKey("a/b~"), value: {"k": 1}}]',
            [{"op": "add", "path": "/a/a~1b~0", "value": {"k": 1}}],
        ),
        ('{?"image": object.?image, ?"name": object.?metadata.name}', {"name": "web"}),
        ("cel.bind(x, size(object.spec.containers), x + x)", 2),
        ('"%s has %d".format([object.metadata.name, 2])', "web has 2"),
        ('"a" in ["a"] && "{x: 1}" in ["{x: 1}"]', True),
        ('["a", "b"].indexOf("b") + "abc".indexOf("c")', 3),
        ("has(dyn(null).metadata) || has(object.metadata.name.x)", False),
        ("dyn(null).?metadata.name.orValue('none')", "none"),
        ("[1.0].filter(x, false).sum() + 1.5", 1.5),
        ("[duration('1s')].filter(x, false).sum() < duration('1s')", True),
        ("{'a': 1, 'a': 2}.a", 2),
        ("'%s %.1f'.format([{'a': ['b', 1.5]}, 1234.5])", '{"a":["b", 1.500000]} 1,234.5'),
        ("url('https://a/b#c?d=e').getQuery()", {}),
        ("url('https://a/?a=1;b=2').getQuery()", {}),
    ],
)
def test_expressions_have_the_values_that_upstream_gives_them(expression: str, value: Any) -> None:
    """Optional fields, structures, bindings and formats."""
    assert evaluate(expression, {"object": POD}) == value


@pytest.mark.parametrize(
    "call", ["object.spec.containers.contains('a')", "object.join()", "quantity(dyn(1))"]
)
def test_functions_refuse_dynamic_operands_of_other_types(call: str) -> None:
    with pytest.raises(ExpressionError, match="no such overload"):
        evaluate(call, {"object": POD})


@pytest.mark.parametrize(
    ("expression", "fault"),
    [
        ("['a', object.a]", "expected type 'string' but found 'dyn'"),
        ("{'a': object.a, 'b': 'c'}", "expected type 'dyn' but found 'string'"),
        ("cel.bind(x, 1, x)", "undeclared reference to 'cel'"),
        ("['a', request.name, ?optional.of('b')]", ""),
        ("'%s %s'.format(['a', object.a])", ""),
        ("[variables.amount, object.a]", ""),
    ],
)
def test_policies_compile_only_what_upstream_compiles(expression: str, fault: str) -> None:
    environment = Environment.of(variables=True)
    environment.add("amount", "quantity('1')")
    found = environment.find_fault(expression)
    assert fault in found if fault else not found


@pytest.mark.parametrize(
    ("expression", "cheap"),
    [("self + 1", True), ("ip('::1') == ip('::2')", True), ("ip('::1') != ip('::2')", False)],
)
def test_estimates_of_operators_depend_on_their_overloads(expression: str, cheap: bool) -> None:
    root = check_expression(expression, {"self": DYN})
    assert (estimate_cost(root, Declared(DYN, elements_max=1000)) < 10) == cheap


@pytest.mark.parametrize("text", ["", "1 ", "1_0", "x", "9" * 30])
@pytest.mark.parametrize("wanted", ["int", "uint"])
def test_text_that_is_no_number_cannot_be_converted(wanted: str, text: str) -> None:
    with pytest.raises(
        ExpressionError, match=f"^type conversion error from 'string' to '{wanted}'"
    ):
        evaluate(f"{wanted}(object)", {"object": text})
    assert evaluate(f"{wanted}('12') == {wanted}(12) && double('1.5e1') == 15.0", {}) is True


def test_a_malformed_expression_is_refused_with_the_place_of_its_fault() -> None:
    """The text is that of upstream's compiler, which has the same grammar."""
    assert find_fault("device.") == (
        "compilation failed: ERROR: <input>:1:8: Syntax error: no viable alternative at input '.'"
        "\n | device.\n | .......^"
    )
    with pytest.raises(ExpressionError):
        evaluate("Object{x: (", {})


def test_a_condition_must_be_true_or_false() -> None:
    """That is known of constants; what has variables is found out when it is evaluated."""
    assert find_type_fault('"x"') == "must evaluate to bool but got string"
    assert find_type_fault("[1]") == "must evaluate to bool but got list(int)"
    assert not find_type_fault("1 < 2")
    assert not find_type_fault("object.spec.replicas")
    found = find_type_fault("[1]", wanted=("string", "null_type"))
    assert found == "must evaluate to one of [string null_type] but got list(int)"
    assert find_type_fault("1 <").startswith("compilation failed")


def test_variables_that_there_are_not_are_found() -> None:
    """With their place; what an expression binds itself is there, and so are the types."""
    known = ("self", "oldSelf")
    assert find_fault("self.x == 1 &&\n  other > 2", known) == (
        "compilation failed: ERROR: <input>:2:3: undeclared reference to 'other' (in container '')"
        "\n |   other > 2\n | ..^"
    )
    for good in (
        "self.all(each, each in oldSelf) && type(self) == list",
        "cel.bind(x, self.a, x + x) == 2",
        "self.all(index, each, index < each)",
        "optional.none().hasValue()",
    ):
        assert not find_fault(good, known)


@pytest.mark.parametrize(
    ("expression", "message"),
    [
        ("rb'a'", "Syntax error"),
        pytest.param("9" * 5000, "invalid int literal", id="many digits"),
        pytest.param("dyn(b'\ud800').a", "no such key", id="surrogate"),
        ("[?dyn(1)]", "non-optional value"),
        ("{?'a': dyn(1)}", "non-optional value"),
        ("Object{?a: dyn(1)}", "non-optional value"),
        ("{[1]: 1}", "unsupported key type"),
        ("optional.of({'a': 1})[dyn([1])].value()", "optional.none"),
        ("[1].transformMapEntry(k, v, dyn(1))", "no such overload"),
        ("sets.contains(dyn(1u), [])", "no such overload"),
        (r"b'\u0041'", "unable to unescape string"),
        ("1e999", "invalid double literal"),
        ("double('1e999')", "type conversion error"),
        ("uint(-0.5)", "unsigned integer overflow"),
        ("-9223372036854775808 % -1", "integer overflow"),
        ("duration('2000000h') + duration('2000000h')", "integer overflow"),
        ("timestamp(0).getHours('No/Where')", "unknown time zone No/Where"),
    ],
)
def test_values_that_do_not_exist_are_errors(expression: str, message: str) -> None:
    with pytest.raises(ExpressionError, match=message):
        evaluate(expression, {})


def test_a_stored_policy_that_does_not_compile_may_stay_as_it_is() -> None:
    spec = {"validations": [{"expression": "cel.bind(x, true, x)"}]}
    policy = {"metadata": {"name": "a"}, "spec": spec}
    assert any("undeclared" in str(error) for error in validate_validating_policy(policy))
    assert not validate_validating_policy(policy, policy)


@pytest.mark.parametrize("expression", ["[1, 2][?dyn(true)]", "double('+nan')"])
def test_what_only_python_takes_for_a_number_is_an_error(expression: str) -> None:
    with pytest.raises(ExpressionError):
        evaluate(expression, {})
