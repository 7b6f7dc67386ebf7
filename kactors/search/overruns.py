"""Ends the user's code at a limit where it runs in the command's own process, not in a worker.

That is its import, the first checks, the shrinking of a failure, and the explanation.
"""

import os
import signal
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import partial
from math import inf
from time import sleep  # noqa: TID251 - a limit is real time, which no run sees
from typing import Final

from kactors.evidence.notice import Notice
from kactors.evidence.verdict import MORE_TIME
from kactors.search.display import Display
from kactors.search.error_locations import users_line
from kactors.search.limits import Limits, TimeUp
from kactors.search.runner import Runner
lazy from kactors.forks.forked_process import Copy
lazy from kactors.forks.stack_probe import StackProbe

#: The time after the first `TimeUp` by which it has been raised again.
_STUCK_S: Final = 7.0
#: A process is killed if this many looks in a row find it at one line.
_LOOKS: Final = 4
_LOOK_S: Final = 0.5


def cut_off_text(activity: str, problem: TimeUp) -> Notice:
    """Return a gap for work that a limit has ended, with the user's line if there is one."""
    line = users_line(problem)
    place = f" (in {line})" if line else ""
    return Notice("cut-off", f"the time limit cut off {activity}{place}: {MORE_TIME}")


@contextmanager
def in_time(runner: Runner, activity: str) -> Iterator[None]:
    """Return a context for work that a search can do without, which a limit or Ctrl-C ends."""
    try:
        with runner.enforced():
            yield
    except TimeUp as problem:
        runner.out_of_time = True
        warning = cut_off_text(activity, problem).in_case("limit")
        if warning not in runner.skipped:
            runner.skipped.append(warning)
    except KeyboardInterrupt:
        runner.interrupted = True
        runner.display.say(f"Interrupted: {activity} was not finished.")


@contextmanager
def killed_if_stuck(limits: Limits) -> Iterator[None]:
    """Have a copy kill this process if the user's code stays at one line long after the limit.

    That is the only way to end a call of C that does not check for signals.
    """
    if limits.until == inf:
        yield
        return
    with closing(StackProbe()) as probe:
        overdue = Limits(until=limits.until + limits.grace_s)
        guard = Copy(partial(_kill_if_stuck, overdue, probe, os.getpid()))
        probe.install()
        try:
            yield
        finally:
            guard.kill()
            probe.uninstall()


def _kill_if_stuck(limits: Limits, probe: "StackProbe", pid: int) -> None:
    line, looks = "", 0
    while not line or looks < _LOOKS:
        sleep(_LOOK_S)
        if limits.left_s < -_STUCK_S:
            before, line = line, probe.look(pid)
            looks = looks + 1 if line == before else 1
    Display().say(f"Error: the time limit has passed, and {line} cannot be interrupted.")
    os.kill(pid, signal.SIGKILL)
