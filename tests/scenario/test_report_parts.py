"""Parts of reports that need no run: the list of logs, differences, and the chart's script."""

import shutil
import subprocess
from collections import deque

import pytest

from kactors.scenario.comparison import Comparison, Difference
from kactors.scenario.report.axis import Axis
from kactors.scenario.report.comparison_text import comparison_lines
from kactors.scenario.report.logs import log_list
from kactors.scenario.report.style import CHART_SCRIPT
from kactors.scenario.runner.logs import SourceLog


def test_lines_of_one_millisecond_are_listed_in_their_order():
    logs = [
        SourceLog("default", "api", entries=deque([(400_000, "answer")])),
        SourceLog("default", "web", entries=deque([(100_000, "request")])),
    ]
    markup = log_list(Axis(0, 1), logs)
    assert markup.index("request") < markup.index("answer")


def test_long_values_are_shown_where_they_differ():
    ours, theirs, other = ("x" * 300 + end + "y" * 300 for end in "123")
    differences = (Difference("a", "data", ours, theirs), Difference("b", "data", ours, other))
    comparison = Comparison("s", 0, {}, None, None, differences)
    _, _, first, _, second, remedy = comparison_lines(comparison)
    assert remedy.endswith("correct them, or accept the differences that are intended.")
    assert all(part in first for part in ("built-in ...x", "x1y", "x2y", "y..., programs"))
    assert "x3y" in second


#: A view of 1,000 pixels, of which the names take 190.
ZOOM = """
const main = { style: {}, get clientWidth() { return parseFloat(this.style.width) || 1000; } };
const overlay = {
  get clientWidth() { return main.clientWidth - 190; },
  getBoundingClientRect: () => ({ left: 190 - scroller.scrollLeft, width: overlay.clientWidth }),
};
const scroller = {
  scrollLeft: 0, clientWidth: 1000, addEventListener() {},
  getBoundingClientRect: () => ({ left: 0 }),
  querySelector: (name) => (name === "main" ? main : overlay),
};
const document = { createElement: () => ({}) };
const chart = followChart({ scroller });
const middle = () => console.log((310 + scroller.scrollLeft) / overlay.clientWidth);
chart.magnify(8);
scroller.scrollLeft = 5000;
middle();
chart.magnify(12);
middle();
"""


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("node"), reason="needs Node.js")
def test_zooming_keeps_the_middle_of_the_view():
    output = subprocess.check_output(["node"], input=CHART_SCRIPT + ZOOM, text=True)
    before, after = map(float, output.split())
    assert after == pytest.approx(before)
