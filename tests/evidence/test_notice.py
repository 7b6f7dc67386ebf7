"""Findings and warnings are strings with a code, fields and an id."""

import copy
import json
import pickle
import shlex

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.evidence.notice import Notice, as_finding, as_warning

LOST = Notice("lost", "a write was lost\n  at 3 s", store="my store", key=7)


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({}, "lost"),
        ({"a": "web is up", "b": "Deployment/web"}, "lost:web-is-up:Deployment/web"),
        ({"a": "", "b": "x", "c": ""}, "lost::x"),
        ({"a": "x", "b": ""}, "lost:x"),
        ({"a": "", "b": ""}, "lost:"),
        ({"a": "x" * 60}, "lost:" + "x" * 60),
        ({"a": "x" * 61}, "lost:" + "x" * 60 + "-c508e7"),
        ({"a": "a:b"}, "lost:a-b-6783a3"),
        ({"a": "*"}, "lost:684888"),
    ],
)
def test_the_ids_that_users_have_stored_stay_the_same(fields, expected):
    assert Notice("lost", "any text", **fields).id == expected


@given(st.text(), st.text())
def test_ids_need_no_quotes_and_keep_values_apart(first, second):
    one, other = (Notice("lost", "", key=value).id for value in (first, second))

    assert shlex.quote(one) == one
    assert one.count(":") == 1
    assert one != other or "-".join(first.split()) == "-".join(second.split())


def test_a_notice_is_its_text_for_programs_that_read_strings():
    assert json.loads(json.dumps(LOST)) == LOST == "a write was lost\n  at 3 s"
    assert LOST.with_id == "a write was lost [lost:my-store:7]\n  at 3 s"


@pytest.mark.parametrize(
    "copied",
    [
        copy.deepcopy,
        lambda notice: pickle.loads(pickle.dumps(notice)),
        lambda notice: Notice.from_json(json.loads(json.dumps(notice.as_json()))),
        as_warning,
        lambda notice: as_finding(notice, "subject", "signature"),
    ],
)
def test_a_copy_has_the_code_and_the_fields(copied):
    assert copied(LOST).as_json() == {
        "id": "lost:my-store:7",
        "code": "lost",
        "fields": {"store": "my store", "key": "7"},
        "text": LOST,
    }


def test_another_text_keeps_the_id_and_a_scope_extends_it():
    assert LOST.reworded("gone").with_id == "gone [lost:my-store:7]"
    assert LOST.within(test="shop").id == "lost:shop:my-store:7"


def test_a_secret_is_masked_in_the_id_too():
    notice = Notice("lost", "hunter2 was lost", key="hunter2")

    assert notice.masked(lambda text: text.replace("hunter2", "x")).with_id == "x was lost [lost:x]"


def test_plain_strings_of_users_get_ids():
    assert as_warning("only 3 keys were read").id == "custom-warning:only-keys-were-read"
    assert as_finding("key 3 is gone", "toy", "lost").id == "violation:toy:lost"
