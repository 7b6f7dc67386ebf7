"""The benchmark of services keeps its contract."""

import sys
from pathlib import Path

import pytest

from benchmarks import services
from benchmarks.scale import Checkout

HERE = Checkout("here", Path(__file__).parents[2], Path(sys.executable))


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux lets a process adopt orphans")
def test_a_run_costs_less_than_its_preparation():
    first_s, later_s = services.seconds_of(HERE, "services:wallet", 2)

    assert 0 < later_s < first_s
