"""The text and the page of a failure, from events that are given."""

import re

import pytest

from kactors.evidence.notice import Notice
from kactors.testing.sweeps.aims import Aim
from kactors.testing.sweeps.report import Failure, report_of
from kactors.testing.sweeps.timeline import Event

LINE = (("app.py", 7),)
EVENTS = [
    Event(0, "api", "begins"),
    *(Event(0, "api", "/log", "write", "", "disk", number) for number in range(1, 9)),
    Event(0, "db", "/data", "write", "", "disk", 1, LINE),
    Event(0, "db", "`PUT`", "delivery", "api", "tcp", 1, LINE),
    Event(0, "api", "`GET`", "send", "db", "tcp", 1),
]
AT_DELIVERY = Aim("kill", "db", "delivery", "db", "api", 1)
AT_SEND = Aim("cut", "api", "send", "api", "db", 1)


def report(*aims):
    failure = Failure(
        "the check failed", "OSError", "it broke", EVENTS, {}, Notice("test-failed", "")
    )
    return report_of(failure, aims, 5)


@pytest.mark.parametrize(
    ("aims", "opening"),
    [
        (
            [AT_DELIVERY],
            "db was killed after it wrote /data (app.py:7), and before it received `PUT` from api",
        ),
        (
            [AT_SEND],
            (
                "the link from api to db failed for 5 s after api wrote /log, and before api sent "
                "`GET` to db; your code had last run on db, which wrote /data (app.py:7)"
            ),
        ),
    ],
)
def test_a_fault_lies_between_two_points_of_its_victim(aims, opening):
    assert report(*aims).headline == f"{opening}. Then the check failed, with OSError"


def test_the_text_has_all_remarks_and_five_points_before_a_fault():
    _, message, _, *rows = report(AT_DELIVERY).text().splitlines()

    assert message == "    it broke"
    assert [" ".join(row.split()).removeprefix("0.0000 s ") for row in rows] == [
        "api begins",
        "...",
        "api wrote /log (4 times)",
        "db wrote /data (app.py:7)",
        "*** db was killed before it received `PUT` from api",
        "api sent `GET` to db",
    ]


def test_the_page_has_a_column_for_each_host_and_leads_to_the_first_fault():
    rows = re.findall("<tr(.*?)><td>.*?</td>(.*)</tr>", report(AT_DELIVERY, AT_SEND).page())

    assert rows[0] == (' class="remark"', "<td>begins<small></small></td><td></td>")
    assert rows[9] == ("", "<td></td><td>wrote /data<small>app.py:7</small></td>")
    assert ['id="cause"' in style for style, _ in rows[10:]] == [True, False]
