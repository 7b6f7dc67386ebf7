"""The benchmark of services keeps its contract."""

import sys
from pathlib import Path

import pytest

from benchmarks import services
from benchmarks.scale import Checkout

HERE = Checkout("here", Path(__file__).parents[2], Path(sys.executable))


def test_the_ratios_leave_out_the_preparation(monkeypatch):
    seconds = {"orders:prepared": (9, 1), "orders:initdb": (7, 5), "orders:folder": (4, 2)}
    monkeypatch.setattr(services, "seconds_of", lambda _checkout, case, _runs: seconds[case])

    rows = services.rows_of("orders:prepared", HERE, HERE, rounds=2)

    assert [(row.ours, row.ratio) for row in rows] == [(60, 5), (60, 2), (9, None)]


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux lets a process adopt orphans")
def test_a_run_costs_less_than_its_preparation():
    first_s, later_s = services.seconds_of(HERE, "services:wallet", 2)

    assert 0 < later_s < first_s
