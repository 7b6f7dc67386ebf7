"""The page of a failed check: complete, well formed, and safe whatever the values hold."""

import re
from html.parser import HTMLParser

import attrs
import pytest

from kactors.checking.actions import DeleteKey, Get, Put
from kactors.checking.drawing import MOST_DRAWN, MOST_LISTED, draw, draw_cycles
from kactors.checking.isolation import Isolation
from kactors.checking.layout import CHARACTER, GAP, LABEL_MAX, Layout, lay_out
from kactors.checking.linearizability import Failure, check
from kactors.checking.operation import Operation
from kactors.checking.transactions import Anomaly
from kactors.runtime.random import stream
from tests.checking.histories import hopeless, load, op, small_history

VOID = {"meta", "rect", "circle", "line", "polyline"}
OPTIONAL = {"tr", "td", "th", "thead", "tbody"}


class Outline(HTMLParser):
    """Counts elements and checks that they nest."""

    def __init__(self) -> None:
        super().__init__()
        self.open: list[str] = []
        self.count: dict[str, int] = {}
        self.text: list[str] = []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        """An element begins."""
        self.count[tag] = self.count.get(tag, 0) + 1
        if tag not in VOID | OPTIONAL:
            self.open.append(tag)

    def handle_endtag(self, tag: str) -> None:
        """An element ends: it must be the last one that began."""
        if tag not in VOID | OPTIONAL:
            assert self.open.pop() == tag

    def handle_data(self, data: str) -> None:
        """Text between elements."""
        self.text.append(data)


def outline(history: list[Operation]) -> Outline:
    """Draw the check of ``history`` and take the page apart."""
    parser = Outline()
    parser.feed(draw(check(history), title="test"))
    parser.close()
    assert parser.open == []
    return parser


def failure_of(history: list[Operation]) -> Failure:
    """The failure of a history that has one."""
    failure = check(history).failure
    assert failure is not None
    return failure


def broken_load(size: int) -> list[Operation]:
    """A long history of one key whose last known read is wrong."""
    history = load(stream(5), operations=size, clients=6, keys=1)
    history.sort(key=lambda operation: operation.call_ns)
    last = [n for n, one in enumerate(history) if one.return_ns and isinstance(one.action, Get)][-1]
    history[last] = attrs.evolve(history[last], result="wrong")
    return history


def test_the_page_shows_every_operation_of_a_short_prefix() -> None:
    """Lanes for the clients, a bar for each operation, a dot for each place, the culprit marked."""
    history = [
        op(Put("x", 1), 0, 10, client="ann"),
        op(Put("x", 2), 5, None, client="bob"),
        op(Get("x"), 20, 30, 2, client="cid"),
        op(Get("x"), 40, 50, 1, client="ann"),
    ]

    page = outline(history)

    text = " ".join(page.text)
    assert page.count["polyline"] == 1
    assert page.count["circle"] == 3
    assert all(name in text for name in ("ann", "bob", "cid"))
    assert "ann: get 'x' → 1 cannot be placed" in " ".join(text.split())
    assert "unknown" in text


def test_the_page_needs_nothing_from_elsewhere() -> None:
    """No script, no link, no address: it opens from a mail, offline."""
    page = draw(check([op(Get("x"), 0, 1, 5)]), title="test")

    assert not any(word in page for word in ("<script", "<link", "http", "@import", "url("))
    assert "prefers-color-scheme: dark" in page


def test_values_cannot_break_out() -> None:
    """Markup in keys, values, clients and titles is shown, not obeyed."""
    nasty = "</title><script>alert(1)</script>\"'&"
    history = [op(Put(nasty, nasty), 0, 1, client=nasty), op(Get(nasty), 2, 3, client=nasty)]

    page = draw(check(history), title=nasty)

    assert "<script" not in page
    assert outline(history).count.get("script") is None


@pytest.mark.parametrize("history", [[], [op(Put("x", 1), 0, 1)]])
def test_a_check_that_held_has_a_page_too(history: list[Operation]) -> None:
    """A page without a failure says so."""
    assert "no failure to draw" in "".join(outline(history).text)


def test_an_undecided_check_says_how_much_was_left() -> None:
    """The page of an unknown verdict names the parts that the budget did not reach."""
    page = draw(check(hopeless(), budget=10), title="test")

    assert "unknown" in page
    assert "parts not decided within the budget: 1" in page


@pytest.mark.slow
def test_a_long_prefix_is_cut_at_the_front() -> None:
    """Of three thousand operations the last ones are drawn, and the page says what is left out."""
    history = broken_load(3000)

    page = outline(history)

    assert page.count["circle"] <= MOST_DRAWN
    assert "earlier operations are not drawn" in " ".join(page.text)


def test_one_operation_that_is_left_out_is_named_in_the_singular(monkeypatch) -> None:
    history = broken_load(30)
    failure = check(history).failure
    assert failure is not None
    monkeypatch.setattr("kactors.checking.drawing.MOST_DRAWN", len(failure.prefix) - 1)

    assert "1 earlier operation is not drawn." in " ".join(outline(history).text)


def check_geometry(layout: Layout) -> None:
    """Bars do not overlap, dots lie in their bars and go right in the order of their places."""
    rows: dict[float, float] = {}
    for bar in sorted(layout.bars, key=lambda bar: bar.left):
        assert rows.get(bar.top, -1.0) < bar.left
        rows[bar.top] = bar.right
        assert 0 < bar.left < bar.right <= layout.width
        if bar.rank:
            assert bar.left < bar.dot < bar.right
    dots = [bar.dot for bar in sorted(layout.bars, key=lambda bar: bar.rank) if bar.rank]
    assert dots == sorted(dots)
    assert all(lane.bottom <= layout.height for lane in layout.lanes)


@pytest.mark.slow
@pytest.mark.parametrize("most", [3, 12, MOST_DRAWN])
def test_the_geometry_of_random_failures(most: int) -> None:
    """Nothing overlaps, for any history, and however much of it is shown."""
    failures = [check(small_history(stream(seed))).failure for seed in range(400)]
    failures += [check(broken_load(size)).failure for size in (30, 100, 300)]
    drawn = 0
    for failure in failures:
        if failure is not None:
            check_geometry(lay_out(failure, most))
            drawn += 1

    assert drawn > 50


def test_one_client_with_several_operations_under_way_gets_several_rows() -> None:
    """Bars of one client that overlap in time are put under each other."""
    history = [
        op(Put("x", 1), 0, 100),
        op(DeleteKey("x"), 5, 90, 1),
        op(Get("x"), 200, 210, 7),
    ]

    layout = lay_out(failure_of(history), MOST_DRAWN)

    (lane,) = layout.lanes
    assert len({bar.top for bar in layout.bars}) == 2
    assert lane.bottom - lane.top > 40


def test_a_bar_shows_whether_it_is_placed_pending_or_the_culprit():
    history = [op(Put("x", 1), 0, 10), op(Get("x"), 5, 50, 1, "b"), op(Get("x"), 20, 30, 2, "c")]

    page = draw(check(history), title="test")

    assert re.findall('<g class="(bar.*?)">', page) == ["bar", "bar unplaced open", "bar blocked"]
    assert "<span class=bad>" in page
    assert "<span class=plain>" in draw(check(history[:1]), title="test")


@pytest.mark.parametrize(("writes", "first"), [(MOST_LISTED, 1), (MOST_LISTED + 1, 2)])
def test_the_table_has_the_end_of_the_order_and_then_the_culprit(writes, first):
    history = [op(Put("x", n), 2 * n, 2 * n + 1) for n in range(writes)]

    page = draw(check([*history, op(Get("x"), 900, 901, 0)]), title="test")

    assert re.findall("<tr.*?><td>(.*?)<", page) == [*map(str, range(first, writes + 1)), "✗"]
    assert (f"order: the last {MOST_LISTED}" in page) == (first > 1)


@pytest.mark.parametrize(("length", "is_cut"), [(1, False), (30, False), (31, True)])
def test_a_bar_grows_with_its_label_until_that_has_to_be_cut(length, is_cut):
    (bar,) = lay_out(failure_of([op(Get("x"), 0, 1, "v" * (length + 1))]), MOST_DRAWN).bars

    assert bar.label.endswith("…" if is_cut else "v'")
    assert len(bar.label) * CHARACTER < bar.right - bar.left <= LABEL_MAX
    assert not bar.open_ended


def test_the_operations_that_end_last_are_drawn_and_a_pending_one_counts_by_its_call():
    pending, early = op(Get("x"), 0, None, client="b"), op(Put("x", 1), 1, 20)
    short, wrong = op(Put("x", 2), 2, 3, client="c"), op(Get("x"), 30, 31, 7)

    layout = lay_out(failure_of([pending, early, short, wrong]), 2)

    assert [bar.operation for bar in layout.bars] == [early, wrong]


def test_the_culprit_is_drawn_however_early_it_ends():
    wrong, late = op(Get("x"), 0, 1, 7), op(Put("x", 1), 2, 3)
    failure = attrs.evolve(failure_of([wrong]), prefix=(wrong, late))

    assert [bar.operation for bar in lay_out(failure, 1).bars] == [wrong]


def test_a_dot_lies_halfway_to_the_next_event():
    put, _ = lay_out(failure_of([op(Put("x", 1), 0, 1), op(Get("x"), 2, 3)]), MOST_DRAWN).bars

    assert put.dot == pytest.approx((put.left + put.right) / 2)


def test_the_page_of_an_anomaly_has_its_name_its_level_and_its_text():
    isolation = Isolation(1, 1, (Anomaly("lost update", "T1 < T2", "snapshot-isolation"),))

    page = draw_cycles(isolation, "test")

    assert "<h2>lost update</h2><p>This breaks snapshot-isolation.</p><pre>T1 &lt; T2</pre>" in page


def test_the_first_bar_begins_one_gap_from_the_edge():
    assert lay_out(failure_of([op(Get("x"), 0, 1, 7)]), MOST_DRAWN).bars[0].left == GAP


def test_a_placed_operation_that_begins_last_has_its_dot_within_its_bar():
    wrong, late = op(Get("x"), 0, 1, 7), op(Put("x", 1), 2, None)
    failure = attrs.evolve(failure_of([wrong]), prefix=(wrong, late), linearization=(late,))

    check_geometry(lay_out(failure, MOST_DRAWN))
