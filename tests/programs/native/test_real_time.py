"""Timeouts of the tracer: a wait for the kernel that it gives up is reported."""

import os
from contextlib import closing

import pytest

from kactors.actors import World
from kactors.programs.native import keeper
from tests.programs.native.conftest import call_number

pytestmark = pytest.mark.slow


def test_a_request_that_does_not_complete_is_reported(run, c_program):
    program = run(f"{c_program('slow_kernel')} aio")

    assert program.exits[0].status == 0
    assert program.process.unheld == ["a request of Linux AIO that takes long in real time"]


def test_a_killed_process_that_does_not_end_is_reported(c_program):
    with World(seed=1) as world:
        host = world.add_host("a")
        victim = host.run_program("sh -c 'echo $$; exec sleep 1000'")
        world.run_for(1.0)
        killer = host.run_program(f"{c_program('slow_kernel')} kill {victim.output.strip()}")
        world.run_for(1.0)

        assert killer.exits[0].status == 0
        assert killer.process.unheld == ["a killed process whose end takes long in real time"]
        assert "takes long in real time" in world.simulation.limits_met[0]


@pytest.mark.skipif("KACTORS_TRACER_FLAGS" in os.environ, reason="ASan needs rt_sigaction")
def test_an_orphan_that_is_not_removed_is_reported(c_program, monkeypatch, tmp_path):
    """Without rt_sigaction, a host's init cannot tell the kernel to remove its children."""
    launcher = tmp_path / "keeper"
    without = f"{c_program('without')} {call_number('rt_sigaction')}"
    launcher.write_text(f"#!/bin/sh\nexec {without} {keeper.tracer()}\n")
    launcher.chmod(0o755)
    monkeypatch.setattr(keeper, "tracer", lambda: launcher)
    monkeypatch.setattr(keeper, "_keepers", {})

    with closing(keeper.keeper()), World(seed=1) as world:
        program = world.add_host("a").run_program("sh -c '(sleep 2 &); sleep 5'")
        world.run_for(10.0)

        assert program.process.unheld == ["an orphan whose removal takes long in real time"]
