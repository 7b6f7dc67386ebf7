"""Signals that ask a command to stop."""

import signal
import weakref

import pytest

from kactors.system.signals import (
    handled,
    interrupts,
    no_lost_ctrl_c,
    sigterm_as_ctrl_c,
    uninterrupted,
)


@pytest.fixture
def pass_time(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    now = [100.0]
    monkeypatch.setattr("kactors.system.signals.time.monotonic", lambda: now[0])
    return now


def test_two_signals_of_timeout_are_one_request(pass_time: list[float]) -> None:
    """``timeout`` signals the command, and then its process group."""
    with interrupts() as pressed:
        signal.raise_signal(signal.SIGINT)
        pass_time[0] += 0.1
        signal.raise_signal(signal.SIGINT)
        assert pressed()
        pass_time[0] += 1.0
        with pytest.raises(KeyboardInterrupt):
            signal.raise_signal(signal.SIGINT)


def test_ctrl_c_in_a_callback_whose_exceptions_are_ignored_still_interrupts() -> None:
    def collect() -> None:
        garbage = {1}
        reference = weakref.ref(garbage, lambda _: signal.default_int_handler(signal.SIGINT, None))
        del garbage
        str(reference).upper()

    with no_lost_ctrl_c(), pytest.raises(KeyboardInterrupt):
        collect()


def test_a_repeated_sigterm_does_not_disturb_how_a_command_ends(pass_time: list[float]) -> None:
    with sigterm_as_ctrl_c():
        with pytest.raises(KeyboardInterrupt):
            signal.raise_signal(signal.SIGTERM)
        pass_time[0] += 0.1
        signal.raise_signal(signal.SIGTERM)
        pass_time[0] += 1.0
        with pytest.raises(KeyboardInterrupt):
            signal.raise_signal(signal.SIGTERM)


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGALRM])
def test_only_a_second_request_interrupts_a_step(number: int, pass_time: list[float]) -> None:
    arrived = []
    with handled(number, lambda *_: arrived.append(number)):
        with uninterrupted():
            signal.raise_signal(number)
            signal.raise_signal(number)
            assert not arrived
        assert len(arrived) == 1

        with uninterrupted():
            signal.raise_signal(number)
            pass_time[0] += 1.0
            signal.raise_signal(number)
            assert len(arrived) == 2
