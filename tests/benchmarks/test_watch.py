"""The benchmark of watches runs, compares like with like, and keeps its contract."""

from collections.abc import Callable
from typing import Any

import pytest

from benchmarks import watch
from benchmarks.watch import KINDS, Kind, Load, Loop
from kactors.etcd.messages import Put
from kactors.etcd.server.store import Store
from tests.benchmarks.quick_runs import quick_report
from tests.work import lines_executed


@pytest.fixture(scope="module")
def report() -> Any:
    """Return the JSON of one quick run, with a tenth of its work."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(watch, "WORK_MAX", watch.WORK_MAX // 10)
        return quick_report(watch)


@pytest.mark.slow
def test_every_fan_out_is_measured_in_both_ways(report: Any) -> None:
    """Three kinds, three numbers of watchers: the put alone, and with delivery."""
    assert report["benchmark"] == "watch"
    who = [
        f"{watchers} of {kind}"
        for kind in ("one key", "one prefix", "distinct prefixes")
        for watchers in ("1 watcher", "100 watchers", "10,000 watchers")
    ]
    assert [row["what"] for row in report["rows"]] == [
        f"{what}, {one}" for one in who for what in ("put", "put and deliver")
    ]


@pytest.mark.slow
def test_every_row_has_a_ratio(report: Any) -> None:
    """Puts against a store without watchers, delivery against the loop."""
    for row in report["rows"]:
        pair = (row["unit"], row["baseline_name"])
        assert pair in {("us/put", "no watcher"), ("events/s", "a loop over all")}
        assert min(row["ours"], row["baseline"], row["ratio"]) > 0


@pytest.mark.slow
def test_a_loop_over_ten_thousand_prefixes_is_left_far_behind() -> None:
    """It asks all of them for each put."""

    def lines_of_ten_puts(deliver: Callable[[Load], float]) -> int:
        few, many = (Load(KINDS[2], 10_000, puts) for puts in (2, 12))
        return lines_executed(lambda: deliver(many)) - lines_executed(lambda: deliver(few))

    assert lines_of_ten_puts(watch.deliver_by_loop) > 50 * lines_of_ten_puts(watch.deliver) > 0


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.name)
@pytest.mark.parametrize("watchers", [1, 100, 300])
def test_as_many_watchers_match_as_the_kind_says(kind: Kind, watchers: int) -> None:
    """Each put of each kind; both measurements check that they delivered as much."""
    load = Load(kind, watchers, puts=10)
    loop = Loop(Store(), load.watches())

    for index, put in enumerate(load.commands(), 1):
        loop.store.apply(index, 1, put)
        assert len(loop.notify(loop.store.mvcc.log[-1])) == kind.matching(watchers)

    assert watch.deliver(load) > 0
    assert watch.deliver_by_loop(load) > 0


def test_one_in_a_hundred_prefixes_is_written() -> None:
    """Of three hundred watchers with a prefix each, three ever get anything."""
    load = Load(KINDS[2], 300, puts=60)
    loop = Loop(Store(), load.watches())

    woken = set()
    for index, put in enumerate(load.commands(), 1):
        loop.store.apply(index, 1, put)
        woken.update(loop.notify(loop.store.mvcc.log[-1]))

    assert woken == {0, 100, 200}


def test_what_the_loop_queued_is_delivered_once() -> None:
    """With the header of a store that is as far."""
    load = Load(KINDS[1], 2, puts=1)
    loop = Loop(Store(), load.watches())
    loop.store.apply(1, 1, Put(b"/pods/a", b"x"))
    loop.notify(loop.store.mvcc.log[-1])

    first, second = loop.poll(1), loop.poll(1)

    assert [event.kv.key for event in first.events] == [b"/pods/a"]
    assert first.header.revision == 2
    assert second.events == ()
