"""Runs the seeds of a test in forks, so that none meets what another has left.

A fork costs as much as many short runs. So one of them runs seed after seed, for as long as they
pass and change none of the user's objects. The process of pytest makes only the last run, whose
result is reported, and which leaves for later tests what a real run would.
"""

import errno
import re
import socket
from collections.abc import Sequence
from functools import partial
from mmap import mmap
from time import monotonic  # noqa: TID251 - how long a fork works, which no run sees
from typing import Final
from unittest import SkipTest

import attrs

from kactors.actors import World, WorldHost
from kactors.errors import KactorsError
from kactors.forks.forked_process import Death, in_copy
from kactors.programs.errors import NotSimulated, or_as_executable
from kactors.pytest_plugin.shared_state import SharedState
from kactors.runtime.sim.errors import NeverAwaitsError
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
_FROM_OUTSIDE: Final = (
    "If the test passes without the simulation, look at what it takes from an import, a shared "
    "fixture or an earlier test. Their threads do not run here, and the clocks of each run begin "
    "anew, with the date 2026-01-01."
)
_NO_LAST_RUN: Final = (
    "This test cannot run again after the threads that it leaves have ended. To spare later tests, "
    "it has only run in forks, and so has no output or coverage."
)


class NeedsMachine(KactorsError):
    """A test needs something that is not simulated."""


@attrs.define
class IsolatedTest(SeededTest):
    """A test whose runs take place in forks, except for `explain`.

    Attributes:
        state: the objects that the runs would share.
        last_seed: that of the latest run.
    """

    state: SharedState
    last_seed: int | None = None
    _passed: dict[int, SeedOutcome] = attrs.field(factory=dict)
    _has_failed: bool = False
    _first_pass: SeedOutcome | None = None
    _forks_go_on: bool = True

    def search(self, name: str) -> None:
        """Do the same as `search_seeds`; unless that fails, repeat a run in this process."""
        __tracebackhide__ = True
        try:
            search_seeds(self, name)
        except SkipTest:
            if self.last_seed is None:  # of a replay, and so the test's own
                raise
        if self.last_seed is None:
            return
        passed = self._first_pass
        seed = self.last_seed if passed is None else passed.schedule.seed
        if passed is not None and passed.has_left_threads and not self._can_repeat(seed):
            self.caller.display.say(_NO_LAST_RUN)
        elif (error := super().explore(seed).violation) is not None:
            raise error if is_skip(error) else with_note(error, _DIFFERS.format(seed=seed))

    def explore(
        self, seed: int, kept: Sequence[str] | None = None, longest_ns: int | None = None
    ) -> SeedOutcome:
        """Return the outcome of a run in a fork; its error is a stand-in with the same cause.

        Raises:
            NeedsMachine: the first run has not ended, or one was refused something before any had
                failed.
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
        is_first, self.last_seed = self.last_seed is None, seed
        if isinstance(outcomes, Death):
            text = f"the process that ran seed {seed} {outcomes.why}"
            raise NeedsMachine(text) if is_first else KactorsError(text)
        if isinstance(outcomes, str):
            raise NeedsMachine(outcomes)
        error = outcomes[0].violation
        if kept is None and error is None:
            self._first_pass = self._first_pass or outcomes[0]
            self._passed |= {one.schedule.seed: one for one in outcomes[1:]}
        self._has_failed |= error is not None and not is_skip(error)
        return outcomes[0]

    def explain(self, schedule: Token, remark: str = "") -> tuple[SeedOutcome, Report | None]:
        """Run the test in this process; a failure without any delay may be none in a real run."""
        if schedule.seed == self.seeds.start and not schedule.kept:
            remark = remark or _FROM_OUTSIDE
        return super().explain(schedule, remark)

    def _can_repeat(self, seed: int) -> bool:
        """Return whether a seed passes twice in one process.

        A library that starts a thread at its first use would not know that this has ended with
        its world, and would let all later tests wait for it.
        """
        explore = partial(super().explore, seed)

        def passes_twice() -> bool:
            go_unseen()
            return explore().violation is None and explore().violation is None

        return in_copy(passes_twice, 2 * _RUN_S) is True

    def _add_client(self, world: World) -> WorldHost:
        """Give it the machine's name, which modules and shared fixtures may have stored."""
        host = world.add_host(CLIENT, aliases=[_HOSTNAME])
        world.simulation.hosts[CLIENT].hostname = _HOSTNAME
        return host

    def _in_a_row(
        self, seed: int, kept: Sequence[str] | None, longest_ns: int | None, has_gone_on: mmap
    ) -> list[SeedOutcome] | str:
        """Make a run, and those of the next seeds that pass; or return why that is impossible."""
        go_unseen()
        began, first = monotonic(), super().explore(seed, kept, longest_ns)
        reason = _need_of(first) or (self.last_seed is None and _first_need_of(first))
        if reason and not self._has_failed:  # a skip would hide that failure
            return reason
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


def _portable(outcome: SeedOutcome) -> SeedOutcome:
    """Return an outcome without the test's own error, which pickle may be unable to copy."""
    if outcome.violation is None:
        return outcome
    kind = SkipTest if is_skip(outcome.violation) else AssertionError
    return attrs.evolve(outcome, violation=kind(finding_of(outcome.violation)))


def _need_of(outcome: SeedOutcome) -> str:
    """Return what a run has needed that is not simulated; empty if there is nothing."""
    for error in _with_causes(outcome.violation):
        if isinstance(error, NotSimulated):
            return _reason_in(str(error))
        if isinstance(error, socket.gaierror):
            return f"it looks up a name that the simulated network does not have: {error}"
    # The test may have caught the refusal, and gone another way than on a real machine.
    refusals = (one for one in outcome.warnings if one.fields.get("feature") == "refusal")
    return _reason_in(next(refusals, ""))


def _first_need_of(outcome: SeedOutcome) -> str:
    """Return a need of the first run, which in a later one would be the result of a race."""
    if outcome.violation is None:
        return ""
    if any(isinstance(error, NeverAwaitsError) for error in _with_causes(outcome.violation)):
        return "a thread keeps running without a wait, so no other thread or timer gets its turn"
    if any(one.fields.get("feature") == "time-machine" for one in outcome.warnings):
        return "it sets the time with time-machine, which simulated clocks ignore; freezegun works"
    if outcome.file_of_process:
        return f"it reads {outcome.file_of_process}, which does not describe a simulated process"
    if outcome.missing_hosts:
        return f"it connects to {outcome.missing_hosts[0]}, which the simulated network lacks"
    for port in outcome.refused_ports:
        # The port is only tried, because a connection could disturb that server.
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", port))
            except OSError as error:
                if error.errno == errno.EADDRINUSE:
                    return f"it connects to port {port}, whose server runs on the real machine"
    return ""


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
