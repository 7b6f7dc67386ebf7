"""A simulation is tied to one core only while its kernel runs."""

import os
import sys

import pytest

from kactors.runtime.sim import Simulation, one_core

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux ties threads to cores")


def test_the_tie_ends_with_the_run_of_the_kernel_and_is_not_inherited_by_a_fork(monkeypatch):
    monkeypatch.setattr(one_core._Tie, "until", float("inf"))
    before, seen = os.sched_getaffinity(0), []

    def tie(_):
        seen.append(({one_core.stay_on_core()}, os.sched_getaffinity(0)))
        if not (child := os.fork()):
            os._exit(os.sched_getaffinity(0) != before)
        seen.append(os.waitpid(child, 0)[1])

    simulation = Simulation(0)
    simulation.kernel.call_at(1, tie, None)
    simulation.run_for(1)

    (core, cores), child_status = seen
    assert cores == core
    assert child_status == 0
    assert os.sched_getaffinity(0) == before


def test_the_thread_lets_go_when_its_time_is_over(monkeypatch):
    monkeypatch.setattr(one_core._Tie, "until", float("inf"))
    before = os.sched_getaffinity(0)
    assert one_core.stay_on_core() is not None
    one_core._Tie.until = 0.0
    assert one_core.stay_on_core() is None
    assert os.sched_getaffinity(0) == before
