"""Tests of the comparison of rules."""

from pathlib import Path

from hypothesis import given
from hypothesis import strategies as st

from kactors.apiserver.authentication.user import component_user
from kactors.apiserver.authorization.attributes import Attributes
from kactors.apiserver.authorization.escalation import describe_rules, uncovered_rules
from kactors.apiserver.authorization.rbac import rule_allows
from tests.apiserver.policy.rules import rule, url_rule
from tests.tables import rows

TABLE = Path(__file__).parent / "tables" / "covers.jsonl"
WORDS = st.sampled_from(["*", "a", "b"])
RESOURCES = st.sampled_from(["*", "pods", "pods/log", "*/log", "nodes"])
RULES = st.builds(
    lambda verbs, groups, resources, names: {
        "verbs": verbs,
        "apiGroups": groups,
        "resources": resources,
        "resourceNames": names,
    },
    st.lists(WORDS, min_size=1, max_size=2),
    st.lists(WORDS, min_size=1, max_size=2),
    st.lists(RESOURCES, min_size=1, max_size=2),
    st.lists(st.sampled_from(["x", "y"]), max_size=2),
)


@given(st.lists(RULES, max_size=3), RULES)
def test_covered_rules_allow_nothing_that_the_others_do_not(held: list, wanted: dict) -> None:
    """The covering rules allow everything that the covered one allows."""
    if uncovered_rules(held, [wanted]):
        return
    user = component_user("bob")
    for verb in ("a", "c"):
        for group in ("a", "c"):
            for resource, subresource in (("pods", ""), ("pods", "log"), ("nodes", "")):
                for name in ("x", "z"):
                    asked = Attributes(user, verb, group, resource, "", name, subresource)
                    if rule_allows(wanted, asked):
                        assert any(rule_allows(rule, asked) for rule in held)


@given(st.lists(RULES, min_size=1, max_size=3))
def test_every_rule_is_covered_by_itself(rules: list) -> None:
    everything = rule("*", "*", "*")
    assert not uncovered_rules(rules, rules)
    assert not uncovered_rules([everything], rules)


def test_missing_rights_are_put_together_by_resource() -> None:
    """Verbs on one resource make one line; the lines are sorted."""
    held = [rule("get", "", "pods"), url_rule("get", "/healthz/*")]
    wanted = [
        rule("get delete list", "", "pods nodes", "x"),
        url_rule("get post", "/healthz/etcd"),
    ]

    missing = describe_rules(uncovered_rules(held, wanted))

    assert missing == [
        '{APIGroups:[""], Resources:["nodes"], ResourceNames:["x"], Verbs:["delete" "get" "list"]}',
        '{APIGroups:[""], Resources:["pods"], ResourceNames:["x"], Verbs:["delete" "list"]}',
        '{NonResourceURLs:["/healthz/etcd"], Verbs:["post"]}',
    ]


def test_rules_are_compared_as_upstreams_are() -> None:
    """By the rows of its own test (Apache License 2.0): held, wanted and missing rules."""
    wrong, count = [], 0
    for held, wanted, missing in rows(TABLE):
        found = uncovered_rules(held, wanted)
        if found != missing:
            wrong.append((held, wanted, found, missing))
        count += 1
    assert not wrong
    assert count > 30
