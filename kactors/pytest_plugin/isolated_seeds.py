"""Runs the seeds of a test in forks, so that none meets what another has left.

A fork costs as much as many short runs. So one of them runs seed after seed, for as long as they
pass and change none of the user's objects. The process of pytest makes only the last run, whose
result is reported, and which leaves for later tests what a real run would.
"""

import errno
import re
import socket
import sys
import threading  # noqa: TID251 - it only lists the real threads
import traceback
from collections.abc import Sequence
from functools import partial
from math import ceil
from mmap import mmap
from time import monotonic, time  # noqa: TID251 - no reported run sees the real time
from typing import Final
from unittest import SkipTest

import attrs

from kactors.actors import World, WorldHost
from kactors.errors import KactorsError
from kactors.forks.forked_process import Death, in_copy
from kactors.programs.errors import NotSimulated, or_as_executable
from kactors.pytest_plugin.shared_state import SharedState
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.frames import calling
from kactors.runtime.sim.errors import NeverAwaitsError
from kactors.runtime.sim.world import EPOCH_NS
from kactors.search.pytest_runs import Token
from kactors.testing.sweeps.caller import with_note
from kactors.testing.sweeps.calls import is_skip
from kactors.testing.sweeps.causes import finding_of, parts_of
from kactors.testing.sweeps.report import Report
from kactors.testing.sweeps.simulate import SeededTest, SeedOutcome, search_seeds
from kactors.testing.sweeps.start import go_unseen
from kactors.testing.sweeps.timeline import CLIENT

_HOSTNAME: Final = socket.gethostname()
_RUN_S: Final = 60.0
"""The real seconds after which a run is taken for endless."""
_FORK_S: Final = 1.0
"""After this time a fork returns its results, so that the search can show its progress."""
_DIFFERS: Final = (
    "Seed {seed} has had another result before. Does the test depend on something outside of the "
    "simulation, such as a file in a shared folder?"
)
_WAIT_NS: Final = 1_000_000
"""A run that is shorter has not waited for anything."""
_FROM_OUTSIDE: Final = (
    "If the test passes without the simulation, it may need a thread that was started outside of "
    "it, and does not run here: {threads}."
)
_EARLIER_TESTS: Final = "the time at which earlier tests have ended"
_NO_LAST_RUN: Final = (
    "This test cannot run again after the threads that it leaves have ended. To spare later tests, "
    "it has only run in forks, and so has no output or coverage."
)


class NeedsMachine(KactorsError):
    """A test needs something that is not simulated."""


class LeftOut(NeedsMachine):
    """A test that must not run for real either, such as one that would reach a real server."""


@attrs.define
class IsolatedTest(SeededTest):
    """A test whose runs take place in forks, except for the last one.

    Attributes:
        state: the objects that the runs would share.
        ends_ns: the `SeedOutcome.end_ns` of all runs that this process has made, of any test.
        module: the name of the test's module.
        last_seed: that of the latest run.
    """

    state: SharedState
    ends_ns: list[int]
    module: str
    last_seed: int | None = None
    _passed: dict[int, SeedOutcome] = attrs.field(factory=dict)
    _has_failed: bool = False
    _knows_intended: bool = False
    _leaves_threads: bool = False
    _first_pass: SeedOutcome | None = None
    _forks_go_on: bool = True
    _clocks_ns: tuple[int, int] | None = None  # where the monotonic and the wall clock begin

    def search(self, name: str) -> None:
        """Do the same as `search_seeds`; unless that fails, repeat a run in this process."""
        __tracebackhide__ = True
        if self.caller.replay:
            self._find_intended_errors()
        try:
            search_seeds(self, name)
        except SkipTest:
            if self.last_seed is None:  # of a replay, and so the test's own
                raise
        if self.last_seed is None:
            return
        passed = self._first_pass
        seed = self.last_seed if passed is None else passed.schedule.seed
        if self._harms_later_tests(seed):
            self.caller.display.say(_NO_LAST_RUN)
            self._forks_go_on = False
            outcome = self.explore(seed)  # which leaves its files
        else:
            outcome = super().explore(seed)
            self.ends_ns.append(outcome.end_ns)
        if (error := outcome.violation) is not None:
            raise error if is_skip(error) else with_note(error, _DIFFERS.format(seed=seed))

    def explore(
        self, seed: int, kept: Sequence[str] | None = None, longest_ns: int | None = None
    ) -> SeedOutcome:
        """Return the outcome of a run in a fork; its error is a stand-in with the same cause.

        Raises:
            NeedsMachine: the first run has not ended or lacks something from outside, or one was
                refused something before any had failed.
            KactorsError: a later run has not ended.
        """
        if kept is None and seed in self._passed:
            return self._passed.pop(seed)  # a second call asks whether it still passes
        with mmap(-1, 1) as has_gone_on:  # shared memory, which outlives the fork
            runs = partial(self._in_a_row, seed, kept, longest_ns, has_gone_on)
            outcomes = in_copy(runs, _FORK_S + _RUN_S)
            if isinstance(outcomes, Death) and has_gone_on[0]:
                self._forks_go_on = False  # which shows the seed that is to blame
                return self.explore(seed)
        if isinstance(outcomes, list) and outcomes[0].makers and not self._knows_intended:
            self._find_intended_errors()
            return self.explore(seed, kept, longest_ns)
        is_first, self.last_seed = self.last_seed is None, seed
        if isinstance(outcomes, Death):
            text = f"the process that ran seed {seed} {outcomes.why}"
            if is_first:
                raise LeftOut(f"{text}; run the test without the simulation")
            raise KactorsError(text)
        if isinstance(outcomes, NeedsMachine):
            raise outcomes
        error = outcomes[0].violation
        has_failed = error is not None and not is_skip(error)
        if is_first and has_failed and (need := self._need_from_outside(seed)):
            raise need
        if kept is None and error is None:
            self._first_pass = self._first_pass or outcomes[0]
            self._passed |= {one.schedule.seed: one for one in outcomes[1:]}
        self._has_failed |= has_failed
        self._leaves_threads |= outcomes[0].has_left_threads
        return outcomes[0]

    def explain(self, schedule: Token, remark: str = "") -> tuple[SeedOutcome, Report | None]:
        """Run the test in this process, unless later tests would suffer from that."""
        if schedule.seed == self.seeds.start and not schedule.kept and (threads := _real_threads()):
            remark = remark or _FROM_OUTSIDE.format(threads=", ".join(threads))
        explain = partial(super().explain, schedule, remark)
        if not self._harms_later_tests(schedule.seed, schedule.kept):
            outcome, report = explain()
            self.ends_ns.append(outcome.end_ns)
            return outcome, report

        def explain_portably() -> tuple[SeedOutcome, Report | None]:
            go_unseen()
            outcome, report = explain()
            portable = _portable(outcome)
            if outcome.violation is not None and portable.violation is not None:
                lines = traceback.format_exception(with_note(outcome.violation, _NO_LAST_RUN))
                portable.violation.add_note("".join(("\n", *lines)).rstrip())
            return portable, report

        if isinstance(result := in_copy(explain_portably, _RUN_S), Death):
            raise KactorsError(f"the process that ran seed {schedule.seed} {result.why}")
        return result

    def _find_intended_errors(self) -> None:
        """Find the unhandled errors that the test leaves on purpose.

        A test that was not written for kactors cannot say that it expects them. But it has them
        without any delay, as in each real run, and it has made them itself.
        """
        explore = partial(super().explore, self.seeds.start, ())

        def made_by_test() -> frozenset[str]:
            go_unseen()
            makers = explore().makers
            return frozenset(id_ for id_, maker in makers.items() if self._is_of_test(maker))

        if not isinstance(ids := in_copy(made_by_test, _RUN_S), Death):
            self.intended = ids
        self._knows_intended = True

    def _is_of_test(self, maker: str) -> bool:
        """Return whether a `BackgroundError.maker` is the test, and not the code under test."""
        return maker in {self.module, "unittest.mock", ""} or maker.rpartition(".")[2] == "conftest"

    def _harms_later_tests(self, seed: int, kept: Sequence[str] | None = None) -> bool:
        """Return whether a run leaves threads, and a second one in its process would differ.

        A library that starts a thread at its first use would not know that this has ended with
        its world, and would let all later tests wait for it.
        """
        explore = partial(super().explore, seed, kept)

        def repeats() -> bool:
            go_unseen()
            if not (first := explore()).has_left_threads:
                return True
            second = explore()
            return second.has_left_threads and self.signature(second) == self.signature(first)

        return self._leaves_threads and in_copy(repeats, 2 * _RUN_S) is not True

    def _need_from_outside(self, seed: int) -> NeedsMachine | None:
        """Return the real thread or the earlier time for lack of which a seed fails, if any.

        The runs that show this have no delays, so that no race is taken for such a need.
        """
        explore, threads = partial(super().explore, seed, ()), _real_threads()

        def fails_and_why() -> tuple[bool, str]:
            go_unseen()
            states = {name: SharedState() for name in threads}
            for name, state in states.items():
                state.watch(threads[name])
            outcome = explore()
            given_work = (name for name, state in states.items() if state.has_changed())
            has_waited = outcome.end_ns >= _WAIT_NS
            return outcome.violation is not None, next(given_work, "") if has_waited else ""

        def passes_from(clocks_ns: tuple[int, int]) -> bool:
            go_unseen()
            self._clocks_ns = clocks_ns
            return explore().violation is None

        if isinstance(plain := in_copy(fails_and_why, _RUN_S), Death) or not plain[0]:
            return None
        if thread := plain[1]:
            return NeedsMachine(
                f"it waits for the thread {thread}, which was started outside of the simulation; "
                "start that thread in the test"
            )
        starts = {}
        if end_ns := max(self.ends_ns, default=0):
            starts[_EARLIER_TESTS] = end_ns, EPOCH_NS + end_ns
        # Whole seconds, as in other runs, so that the result does not depend on the moment.
        starts["the machine's time"] = ceil(monotonic()) * NANOSECONDS, ceil(time()) * NANOSECONDS
        for start, clocks_ns in starts.items():
            if in_copy(partial(passes_from, clocks_ns), _RUN_S) is True:
                # A real run would compare its clocks with the virtual times of earlier tests.
                kind = LeftOut if start == _EARLIER_TESTS else NeedsMachine
                return kind(
                    f"it needs clocks that go on from {start}, but each run begins on 2026-01-01; "
                    "use only times that the test itself has read"
                )
        return None

    def _add_client(self, world: World) -> WorldHost:
        """Give it the machine's name, which modules and shared fixtures may have stored."""
        host = world.add_host(CLIENT, aliases=[_HOSTNAME])
        machine = world.simulation.hosts[CLIENT]
        machine.hostname = _HOSTNAME
        if self._clocks_ns is not None:
            monotonic_ns, wall_ns = self._clocks_ns
            machine.kernel.change_clock(machine, partial(machine.clock.skip, monotonic_ns))
            machine.clock.jump(wall_ns - machine.clock.wall_ns())
        return host

    def _in_a_row(
        self, seed: int, kept: Sequence[str] | None, longest_ns: int | None, has_gone_on: mmap
    ) -> list[SeedOutcome] | NeedsMachine:
        """Make a run, and those of the next seeds that pass; or return why that is impossible."""
        go_unseen()
        began, first = monotonic(), super().explore(seed, kept, longest_ns)
        need = _need_of(first) or (_first_need_of(first) if self.last_seed is None else None)
        if need and not self._has_failed:  # which would be hidden
            return need
        if first.findings or kept is not None or not self._forks_go_on:
            return [_portable(first)]
        outcomes, has_gone_on[0] = [first], True
        for later in range(seed + 1, self.seeds.stop):
            if monotonic() - began > _FORK_S or self.state.has_changed():
                break
            outcome = super().explore(later)
            if outcome.findings or _need_of(outcome):  # which a new fork has to confirm
                break
            outcomes.append(outcome)
        return [attrs.evolve(one, schedule=Token(one.schedule.seed)) for one in outcomes]


def _real_threads() -> dict[str, list[object]]:
    """Return the names of the other threads of this process, and the objects that they work on."""
    frames, objects = sys._current_frames(), {}
    for thread in threading.enumerate():
        if thread not in {threading.current_thread(), threading.main_thread()}:
            used: list[object] = []
            for frame in calling(frames.get(thread.ident or 0)):
                if frame.f_globals is not vars(threading):
                    used += (
                        *frame.f_locals.values(),
                        *map(frame.f_globals.get, frame.f_code.co_names),
                    )
            if used:
                objects[repr(thread.name)] = used
    return objects


def _portable(outcome: SeedOutcome) -> SeedOutcome:
    """Return an outcome without the test's own error, which pickle may be unable to copy."""
    if outcome.violation is None:
        return outcome
    kind = SkipTest if is_skip(outcome.violation) else AssertionError
    return attrs.evolve(outcome, violation=kind(finding_of(outcome.violation)))


def _need_of(outcome: SeedOutcome) -> NeedsMachine | None:
    """Return what a run has needed that is not simulated, if anything."""
    for error in _with_causes(outcome.violation):
        if isinstance(error, NotSimulated):
            return NeedsMachine(_reason_in(str(error)))
        if isinstance(error, socket.gaierror):
            return LeftOut(
                f"it looks up a name that the simulated network does not have: {error}; "
                "use a local server that the test starts"
            )
    # The test may have caught the refusal, and gone another way than on a real machine.
    refusals = (one for one in outcome.warnings if one.fields.get("feature") == "refusal")
    return next((NeedsMachine(_reason_in(refusal)) for refusal in refusals), None)


def _first_need_of(outcome: SeedOutcome) -> NeedsMachine | None:
    """Return a need of the first run, which in a later one would be the result of a race."""
    if outcome.violation is None:
        return None
    if any(isinstance(error, NeverAwaitsError) for error in _with_causes(outcome.violation)):
        return NeedsMachine(
            "a thread keeps running without a wait, so no other thread or timer gets its turn: "
            "let it sleep or wait"
        )
    if any(one.fields.get("feature") == "time-machine" for one in outcome.warnings):
        return NeedsMachine(
            "it sets the time with time-machine, which simulated clocks ignore; freezegun works"
        )
    if outcome.file_of_process:
        return NeedsMachine(
            f"it reads {outcome.file_of_process}, which does not describe a simulated process: "
            "mock that"
        )
    if outcome.missing_hosts:
        return LeftOut(
            f"it connects to {outcome.missing_hosts[0]}, which the simulated network lacks: "
            "use a local server that the test starts"
        )
    for port in outcome.refused_ports:
        # The port is only tried, because a connection could disturb that server.
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", port))
            except OSError as error:
                if error.errno == errno.EADDRINUSE:
                    return LeftOut(
                        f"it connects to port {port}, whose server runs on the real machine: "
                        "start that server in a fixture of the test"
                    )
    return None


def _reason_in(refusal: str) -> str:
    """Return a refusal without the program's name, and without the advice for a service."""
    return re.sub(r"^.*?<program .*?> ", "it ", refusal).replace(or_as_executable(None), "")


def _with_causes(error: BaseException | None) -> list[BaseException]:
    """Return an error, and those that it has wrapped."""
    errors = [] if error is None else parts_of(error)
    for one in errors:
        cause = one.__cause__ or one.__context__
        if cause is not None and not any(cause is known for known in errors):
            errors.append(cause)
    return errors
