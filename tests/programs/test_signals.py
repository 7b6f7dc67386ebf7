"""Signals from outside of a process, and in virtual time; the generator `signals` has the rest."""

import asyncio
import os
import signal
import threading
import time

import pytest

from tests.programs.running import run


def now():
    return round(time.monotonic())


@pytest.mark.parametrize("stops_itself", [True, False])
def test_all_threads_stand_still_from_sigstop_to_sigcont(world, stops_itself):
    seen = []

    def main():
        threading.Timer(2, lambda: seen.append(now())).start()
        os.kill(os.getpid(), signal.SIGSTOP) if stops_itself else time.sleep(2)
        seen.append(now())

    program = world.hosts["a"].run_program(main)
    world.run_for(1)
    program.signal(signal.SIGSTOP)
    world.run_for(4)
    assert seen == []
    program.signal(signal.SIGCONT)
    world.run_for(4)

    assert sorted(seen) == [5, 7 if stops_itself else 5]


@pytest.mark.parametrize(
    ("number", "end"), [(signal.SIGKILL, (137, 1)), (signal.SIGTERM, (143, 2))]
)
def test_only_sigkill_ends_a_stopped_process(world, number, end):
    program = world.hosts["a"].run_program(lambda: time.sleep(0.9))
    world.run_for(0.6)
    program.signal(signal.SIGSTOP)
    world.run_for(0.4)
    program.signal(number)
    world.run_for(1)
    program.signal(signal.SIGCONT)
    world.run_for(1)

    assert [(end.status, round(end.at)) for end in program.exits] == [end]


def test_a_timer_sends_sigalrm_until_it_is_changed(world):
    async def main():
        rung = []
        asyncio.get_running_loop().add_signal_handler(signal.SIGALRM, lambda: rung.append(now()))
        signal.setitimer(signal.ITIMER_REAL, 1, 2)
        await asyncio.sleep(6)
        left = signal.alarm(4)
        await asyncio.sleep(20)
        return rung, left

    assert run(world, main) == ([1, 3, 5, 10], 1)


def test_an_alarm_without_a_handler_ends_the_process(world):
    program = world.hosts["a"].run_program(lambda: (signal.alarm(3), signal.pause()))
    world.run_for(9)

    assert [(end.status, round(end.at)) for end in program.exits] == [(142, 3)]


def test_a_thread_waits_for_a_signal_that_all_threads_block(world):
    seen = []

    def main():
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
        threading.Thread(target=lambda: seen.append(signal.sigwait([signal.SIGTERM]))).start()

    program = world.hosts["a"].run_program(main)
    world.run_for(1)
    program.signal()
    world.run_for(1)

    assert (seen, [end.status for end in program.exits]) == ([signal.SIGTERM], [0])


def test_a_lock_goes_to_the_next_thread_if_a_handler_ends_the_wait_of_the_first(world):
    def main():
        def give_up(*_):
            lock.release()
            raise TimeoutError

        (lock := threading.Lock()).acquire()
        threading.Timer(1, lock.acquire).start()
        signal.signal(signal.SIGALRM, give_up)
        signal.alarm(2)
        with pytest.raises(TimeoutError):
            lock.acquire()

    program = world.hosts["a"].run_program(main)
    world.run_for(9)

    assert [(end.status, round(end.at)) for end in program.exits] == [(0, 2)]


def test_the_handler_of_sigint_interrupts_only_the_program_for_another_signal(world):
    def main():
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        signal.raise_signal(signal.SIGTERM)

    program = world.hosts["a"].run_program(main)
    world.run_for(1)

    assert [end.status for end in program.exits] == [130]
