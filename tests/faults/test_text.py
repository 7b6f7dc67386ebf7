"""Plans as YAML and JSON: there and back, and errors that name line, field and remedy."""

import json
import math
import re

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.faults import (
    FAULTS,
    Crash,
    Delivered,
    FaultPlan,
    SchemaError,
    When,
    from_json,
    from_yaml,
    to_json,
    to_yaml,
)
from kactors.faults.fault import Fault
from kactors.faults.text import from_plain, to_plain
from tests.faults import strategies
from tests.seeds import usually


@pytest.mark.slow
@given(strategies.plans)
def test_yaml_there_and_back(plan: FaultPlan) -> None:
    assert from_yaml(to_yaml(plan)) == plan


@pytest.mark.slow
@given(strategies.plans)
def test_json_there_and_back(plan: FaultPlan) -> None:
    assert from_json(to_json(plan)) == plan


@pytest.mark.slow
@pytest.mark.parametrize("kind", FAULTS, ids=lambda kind: kind.__name__)
@settings(max_examples=usually(6, nightly=100))
@given(data=st.data())
def test_every_kind_there_and_back(kind: type[Fault], data: st.DataObject) -> None:
    """No kind of fault is forgotten."""
    plan = FaultPlan((data.draw(strategies.fault_of(kind)),))

    assert from_yaml(to_yaml(plan)) == plan == from_json(to_json(plan))


def test_a_plan_as_people_write_it() -> None:
    text = """
    faults:
    - kind: Cut
      source: etcd-1
      target: etcd-2
      one_way: true
      start: {at: 5}
      end: {for: 3}
    - kind: Crash
      host: etcd-3
      start:
        kind: When
        trigger: {kind: Delivered, tag: raft.append, target: etcd-3, where: {term: 2}}
        occurrence: 3
    """

    assert from_yaml(text).to_python() == (
        "FaultPlan((\n"
        "    Cut('etcd-1', 'etcd-2', one_way=True, start=At(5), end=For(3)),\n"
        "    Crash('etcd-3', start=When(Delivered(tag='raft.append', target='etcd-3', "
        "where={'term': 2}), occurrence=3)),\n"
        "))"
    )


def test_a_stored_plan_keeps_its_floats_and_a_host_named_y() -> None:
    (crash,) = from_yaml("faults:\n- {kind: Crash, host: y, start: {at: 1.0}}").faults
    assert repr(crash) == "Crash('y', start=At(1.0))"


@pytest.mark.parametrize(
    ("written", "seconds"),
    [("1e-3", "0.001"), ("2e0", "2.0"), ("08", "8"), ("1:30", "90"), ("1:00.5", "60.5")],
)
def test_a_time_may_be_any_number_of_yaml(written: str, seconds: str) -> None:
    (crash,) = from_yaml(f"faults: [{{kind: Crash, host: a, start: {{at: {written}}}}}]").faults
    assert repr(crash) == f"Crash('a', start=At({seconds}))"


@pytest.mark.parametrize("name", ["08", "0_8", "0o7", "+.5", "0x_", "2026-01-31"])
def test_a_name_needs_no_quotes_if_it_is_text_in_yaml_1_1(name: str) -> None:
    (crash,) = from_yaml(f"faults: [{{kind: Crash, host: {name}, start: {{at: 1}}}}]").faults
    assert crash.hosts() == (name,)


@pytest.mark.parametrize("value", ["1e3", "1e-3", "-1E310", "08", "0o7", "1:30", -0.0, math.inf])
def test_a_written_plan_keeps_a_value_that_could_be_misread(value: str | float) -> None:
    trigger = Delivered(tag=str(value), where={str(value): value})
    plan = FaultPlan((Crash(str(value), start=When(trigger)),))
    assert repr(from_yaml(to_yaml(plan))) == repr(plan)
    assert repr(from_json(to_json(plan))) == repr(plan)


def test_a_key_that_looks_like_a_number_is_an_unknown_field() -> None:
    with pytest.raises(SchemaError, match=r"has no '\.inf'"):
        from_yaml("faults: []\n.inf: 1")


def test_the_own_keys_of_a_fault_win_over_merged_ones() -> None:
    text = "faults:\n- &first {kind: Crash, host: a, start: {at: 1}}\n- {host: b, <<: *first}"
    assert [fault.hosts() for fault in from_yaml(text).faults] == [("a",), ("b",)]


def test_a_stored_plan_keeps_the_exact_values_of_a_trigger() -> None:
    where = {"y": 2**64 + 1, "rate": 1e-06, "whole": 1.0, "text": "\U0001f600"}
    trigger = {"kind": "Delivered", "tag": "t", "where": where}
    fault = {"kind": "Crash", "host": "a", "start": {"kind": "When", "trigger": trigger}}
    plan = from_plain({"faults": [fault]})

    assert repr(from_json(json.dumps(to_plain(plan), indent="\t"))) == repr(plan)
    assert repr(from_yaml(to_json(plan))) == repr(from_yaml(to_yaml(plan))) == repr(plan)


DELAY = """faults:
- kind: Delay
  source: a
  target: b
  latency:
    kind: Uniform
    low: 2
    high: 1
  start: {at: 1}
  forever: true
"""
CRASH = "faults:\n- kind: Crash\n  host: a\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "says"),
    [
        ("", "this is not a fault plan: it needs a list under 'faults'"),
        ("- a", "line 1: this is not a fault plan"),
        ("faults: 5", "line 1, faults: found 5: give a list of faults"),
        ("plan: x\nfaults: []", "line 1, plan: a fault plan has no 'plan': give one of faults"),
        ("faults:\n- 5\n", "line 2, faults[0]: found 5: give a fault, a mapping with its kind"),
        ("faults:\n- at: 5\n", "line 2, faults[0]: found At(5): give a fault"),
        ("faults:\n- {}\n", "line 2, faults[0]: found a mapping with nothing: give a 'kind'"),
        (
            "faults:\n- kind: Crsh\n",
            "line 2, faults[0]: there is no kind 'Crsh': did you mean 'Crash'?",
        ),
        ("faults:\n- kind: 5\n", "line 2, faults[0]: there is no kind 5: give one of "),
        ("faults:\n- kind: Crash\n", "line 2, faults[0]: a Crash needs 'start' and 'host': add it"),
        (
            CRASH + "  start: {at: 1}\n  hots: b\n",
            "line 5, faults[0].hots: a Crash has no 'hots': did you mean 'host'?",
        ),
        (
            CRASH + "  start: {at: soon}\n",
            "line 4, faults[0].start.seconds: At.seconds is 'soon': give a finite number",
        ),
        (
            CRASH + "  start:\n    when: x\n",
            "line 4, faults[0].start: found a mapping with 'when': give a 'kind', or one of 'at'",
        ),
        (CRASH + "  start: 5\n", "line 4, faults[0].start: Crash.start is 5: give At(seconds)"),
        (
            "faults:\n- kind: Pause\n  host: a\n  start: {at: 1}\n",
            "line 2, faults[0]: Pause('a', start=At(1)) has no end: give end=For(seconds)",
        ),
        (
            DELAY,
            "line 5, faults[0].latency: Uniform(low=2, high=1): low lies above high",
        ),
        (CRASH + "  host: b\n", "line 4: duplicate key 'host': keep one"),
        ("faults: 2026-13-45", "line 1, faults: found '2026-13-45': give a list"),
        ("faults: \ud800", "line 1: this is not valid YAML"),
        ("[a]: b", "line 1: a key is text"),
        ("faults: [", "line 2: this is not valid YAML"),
        ("faults: !!python/object:x y", "line 1, faults: found 'y': give a list"),
        ("[" * 200, "line 1: values are nested more than 100 deep"),
        ("faults: []\n---\nfaults: []", "line 3: a fault plan is one document"),
    ],
)
def test_yaml_that_is_no_plan_is_explained(text: str, says: str) -> None:
    with pytest.raises(SchemaError, match="^" + re.escape(says)):
        from_yaml(text)


@pytest.mark.parametrize(
    ("text", "says"),
    [
        ("{", "line 1: this is not JSON (Expecting property name enclosed in double quotes)"),
        (
            '{"faults": [\n{"kind": "Crash",\n "hos": "a"}]}',
            "line 3, faults[0].hos: a Crash has no",
        ),
        ("[" * 100_000, "this is nested too deeply for a fault plan: flatten it"),
        pytest.param('{"faults":' + "[" * 5000 + "]" * 5000 + "}", "too deeply", id="deep faults"),
        pytest.param("1" * 5000, "a number has too many digits", id="a long number"),
        ('{"faults": "\\ud83d"}\t', "faults: found '\\ud83d': give a list"),
    ],
)
def test_json_that_is_no_plan_is_explained(text: str, says: str) -> None:
    with pytest.raises(SchemaError, match=re.escape(says)):
        from_json(text)


json_like = st.recursive(
    st.one_of(st.none(), st.booleans(), st.integers(), st.floats(), st.text()),
    lambda inner: st.one_of(
        st.lists(inner, max_size=3),
        st.dictionaries(
            st.one_of(
                st.text(), st.sampled_from(["kind", "faults", "start", "at", "host", "where"])
            ),
            st.one_of(inner, st.sampled_from(["Crash", "Cut", "When", "Delivered"])),
            max_size=4,
        ),
    ),
    max_leaves=12,
)


@given(json_like)
def test_whatever_is_no_plan_ends_in_one_error(value: object) -> None:
    """Nothing but `SchemaError` comes out of a file that is not a plan."""
    try:
        plan = from_plain({"faults": [value]})
    except SchemaError:
        return
    assert from_plain(to_plain(plan)) == plan


@pytest.mark.slow
@given(st.text(), st.integers(0, 200))
def test_garbled_yaml_ends_in_one_error(noise: str, where: int) -> None:
    """A file with a typo in any place is refused properly, or still a plan."""
    text = CRASH + "  start: {at: 1}\n- kind: Pause\n  host: b\n  start: {at: 2}\n  end: {for: 3}\n"
    garbled = text[: where % len(text)] + noise + text[where % len(text) :]

    try:
        plan = from_yaml(garbled)
    except SchemaError:
        return
    assert from_yaml(to_yaml(plan)) == plan


def test_json_may_begin_with_a_byte_order_mark() -> None:
    assert from_json('\ufeff{"faults": []}') == FaultPlan()


def test_a_time_that_overflows_in_nanoseconds_is_refused() -> None:
    with pytest.raises(SchemaError, match="give a finite number"):
        from_yaml("faults: [{kind: Crash, host: a, start: {at: 1.0e+300}}]")


def test_a_repeated_key_in_json_gives_a_warning() -> None:
    with pytest.warns(UserWarning, match="repeats the key 'faults'"):
        assert from_json('{"faults": [1], "faults": []}') == FaultPlan()
