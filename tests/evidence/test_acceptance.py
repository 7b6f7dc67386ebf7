"""Tests of ``--accept`` and ``--accept-file``: their matches, and their effect on a verdict."""

from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.console.search_options import ACCEPT, ACCEPT_FILE
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, judge

WEB = Notice("down", "Web is\n  down", workload="web")
DB = Notice("down", "db is down", workload="db")
SLOW = Notice("slow", "it was slow")


@pytest.mark.parametrize(
    ("value", "matches"),
    [
        ("down:web", True),
        ("down", True),
        ("*:w*", True),
        ("down:we", False),
        ("down:web:more", False),
        ("web:down", False),
        ("Web", False),
    ],
)
def test_a_rule_matches_an_id_a_code_or_a_pattern_and_no_text(value, matches):
    assert Acceptance.of(["other", value]).accepts(WEB) == matches


def test_an_accepted_finding_is_listed_and_hides_no_other():
    acceptance = Acceptance.of([WEB.id])
    alone = judge(Coverage(), findings=[WEB, WEB.reworded("again")], acceptance=acceptance)
    both = judge(Coverage(), findings=[WEB, DB], acceptance=acceptance)

    assert (alone.verdict, *alone.warning_lines()) == ("held", "  accepted: Web is [down:web]")
    assert (both.verdict, both.findings, both.accepted_findings) == ("violated", (DB,), (WEB,))
    assert list(both.accept_lines()) == ["To accept it as known: --accept down:db"]


def test_an_accepted_warning_passes_strict_mode():
    judgement = judge(Coverage(limits=(SLOW,)), acceptance=Acceptance.of(["slow"]), strict=True)

    assert (judgement.verdict, judgement.warnings) == ("held", ())


def test_the_json_says_of_each_notice_what_it_is():
    acceptance = Acceptance.of([WEB.id, SLOW.id])
    warnings = [SLOW, Notice("odd", "odd")]

    body = judge(Coverage(), findings=[WEB, DB], warnings=warnings, acceptance=acceptance).as_json()

    assert body["warnings"] == ["odd"]
    assert [(entry["id"], entry["kind"], entry["accepted"]) for entry in body["notices"]] == [
        ("down:db", "finding", False),
        ("down:web", "finding", True),
        ("odd", "warning", False),
        ("slow", "warning", True),
    ]


@pytest.mark.reports("unused-accept")
def test_what_is_accepted_but_does_not_occur_is_pointed_out():
    judgement = judge(Coverage(), findings=[DB], acceptance=Acceptance.of([DB.id, WEB.id]))

    assert judgement.verdict == "held"
    assert judgement.warnings == (
        "--accept down:web matches no finding or warning; correct or remove it",
    )


@pytest.mark.parametrize(
    "options",
    [
        {"interrupted": True},
        {"lost": 1},
        {"reports_unused": False},
        {"coverage": Coverage(runs=0)},
        {"acceptance": Acceptance.of([WEB.id, "unused-accept"])},
    ],
)
def test_an_unused_id_is_no_warning_after_an_incomplete_test_or_if_that_is_accepted(options):
    usual = {"coverage": Coverage(), "acceptance": Acceptance.of([WEB.id])}

    assert not judge(**usual | options).warnings


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "cp1252"])
def test_a_file_has_ids_and_comments_in_any_usual_encoding(tmp_path, encoding):
    file = tmp_path / "known.txt"
    file.write_bytes("down:db\r\n\r\n# René knows\r\n  down:web\t# why".encode(encoding))

    acceptance = Acceptance.of(files=[ACCEPT_FILE.parse(str(file))])

    assert acceptance.unused([DB], []) == [
        f"{file}:4: down:web matches no finding or warning; correct or remove it"
    ]


def test_mistakes_are_named_with_their_remedy(tmp_path):
    file = tmp_path / "known.txt"
    with pytest.raises(ValueError, match="No such file"):
        ACCEPT_FILE.parse(str(file))
    file.write_text("slow\ndown:web known\n")
    with pytest.raises(ValueError, match="txt:2: write one id on a line"):
        ACCEPT_FILE.parse(str(file))
    for text in (" ", "web is down"):
        with pytest.raises(ValueError, match="is no id: give the id"):
            ACCEPT.parse(text)


@given(st.binary() | st.text("[]!-#:\n\0 x").map(str.encode))
def test_any_file_is_refused_or_gives_a_verdict(tmp_path_factory, data):
    file, parsed = tmp_path_factory.getbasetemp() / "fuzzed-ids", []
    file.write_bytes(data.replace(b"*", b""))
    with suppress(ValueError):
        parsed.append(ACCEPT_FILE.parse(str(file)))

    assert judge(Coverage(), findings=[WEB], acceptance=Acceptance.of(files=parsed)).findings


@pytest.mark.parametrize("value", ["gone", "*gone*", "*:gone*"])
def test_an_unused_value_does_not_accept_the_warning_that_quotes_it(value):
    (warning,) = judge(Coverage(), acceptance=Acceptance.of([value])).warnings

    assert (warning.code, warning.fields) == ("unused-accept", {"value": value})


def test_accepting_everything_includes_that_nothing_was_found():
    assert not judge(Coverage(), acceptance=Acceptance.of(["*"])).warnings


def test_accepting_that_one_id_is_unused_hides_no_later_one():
    acceptance = Acceptance.of(["unused-accept:rare", "rare", "gone"])

    warnings = judge(Coverage(), acceptance=acceptance).warnings

    assert [warning.id for warning in warnings] == ["unused-accept:gone"]
