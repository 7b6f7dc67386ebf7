"""The probe finds the line at which a fork is busy."""

import multiprocessing
from functools import partial

from kactors.forks import stack_probe
from kactors.forks.forked_process import Copy


def spin(has_begun):
    has_begun.set()
    while True:
        pass


def test_the_line_of_the_user_is_found_below_the_frames_of_kactors(monkeypatch):
    monkeypatch.setattr(stack_probe, "_ALL_S", 100)
    monkeypatch.setattr(stack_probe, "_ANSWER_S", 100)
    probe, has_begun = stack_probe.StackProbe(), multiprocessing.get_context("fork").Event()
    copy = Copy(partial(probe.call, partial(spin, has_begun)))
    try:
        assert has_begun.wait(100)
        assert probe.place(copy.pid).startswith("test_stack_probe.py:")
    finally:
        copy.kill()
        probe.close()
