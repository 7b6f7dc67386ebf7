"""The simulated world of a run: virtual time, members, network and clients.

Events are executed by time, and then in the order in which they were scheduled. A `World` can be
controlled by a schedule (`kactors.testing.raft.run`) or step by step.
"""

import heapq
from collections.abc import Callable
from contextlib import closing
from enum import nonmember
from typing import Any, Final, Self

from kactors.checking.raft_invariants import RaftObserver
from kactors.checking.raft_violations import RaftCheck, Violation
from kactors.evidence.acceptance import NOTHING_ACCEPTED
from kactors.evidence.notice import Notice
from kactors.interpreter.source_files import is_standard
from kactors.runtime.sim.timing import TimingName
from kactors.runtime.statements import exception_fields
from kactors.search.cpu_limit import EndlessLoop
from kactors.search.error_locations import located
from kactors.search.signatures import place_of
from kactors.testing.raft.adapters.descriptions import describe_exception
from kactors.testing.raft.adapters.protocol import Implementation
from kactors.testing.raft.checks.coverage import Coverage
from kactors.testing.raft.checks.rules import Rulebook
from kactors.testing.raft.errors import EndlessMessages, HarnessError
from kactors.testing.raft.schedules.knobs import Knobs
from kactors.testing.raft.schedules.schedule import Effect, Moment, Tally
from kactors.testing.raft.simulation.clients import Clients
from kactors.testing.raft.simulation.network import Network
from kactors.testing.raft.simulation.process import Process
from kactors.testing.raft.simulation.recorder import Recorder

_MS = 1_000_000
#: Messages within an election timeout that are a storm.
_STORM_MESSAGES: Final = 100_000


class Conduct(RaftCheck):
    """The rules about a run as a whole; the values are readable descriptions."""

    group = nonmember("run")

    MESSAGES_END = "liveness: an exchange of messages comes to an end"
    SPECIFICATION = "every step is one of the TLA+ specification"
    KEEPS_COMMITTED = "a committed entry stays in a member's log until it is compacted"

    @property
    def is_of_progress(self) -> bool:
        """True for members that are busy with nothing but messages."""
        return self is Conduct.MESSAGES_END


class Broken(Exception):
    """Ends the run, because a property was violated.

    Attributes:
        violation: the violation.
    """

    def __init__(self, violation: Violation) -> None:
        super().__init__(str(violation))
        self.violation = violation


class Ignored(Broken):
    """Ends a goal or the run without a failure, because it cannot go on after a known one."""


class World:
    """A cluster in virtual time.

    Args:
        liveness: whether the rules of progress apply to single steps.

    Attributes:
        processes: the members, running or not, by id.
        last_voter: the last member that voted for another one.
        last_acknowledger: the last member that acknowledged entries.
        rulebook: the rules of single steps that the implementation has declared.
        coverage: the abstract states so far.
        tally: the results of the faults.
        wiped: members that lost their disk and are not voters again yet.
        readmitted_index: the index at which the last of those was a voter again.
        commands: the data of each entry that a member has applied, by its index.
        resting: the faults have ended, and no further one begins.
        steps: events so far.
        limits: the gaps and warnings about what the run could not check.
        unfinished: the reason why the run has ended early without a verdict; empty if it has not.
        undecided: the parts of the clients' history that were too hard to check.
        acceptance: the violations after which the run goes on.
        accepted: the first of them for each id.
    """

    def __init__(
        self,
        implementation: Implementation,
        knobs: Knobs,
        seed: int,
        *,
        recorder: Recorder | None = None,
        observe: Callable[[Any], None] | None = None,
        liveness: bool = True,
    ) -> None:
        self.implementation = implementation
        self.knobs = knobs
        self.seed = seed
        self.recorder = recorder
        self.observe = observe
        self.observer = RaftObserver()
        self.rulebook = Rulebook(implementation, knobs, self.observer.decided, liveness=liveness)
        self.coverage = Coverage()
        self.now_ns = 0
        self.steps = 0
        self.limits: dict[Notice, None] = {}
        self.unfinished = ""
        self.undecided = 0
        self.acceptance = NOTHING_ACCEPTED
        self.accepted: dict[str, Violation] = {}
        self._last_ignored: Violation | None = None
        self.observer.excuses = self.rulebook.excuses = self._passes_over
        self._timeout_ns = knobs.election_ticks * knobs.tick_ms * _MS
        self._storm_at, self._storm_since_ns = _STORM_MESSAGES, 0
        self._heap: list[tuple[int, int, Callable[..., None], tuple[Any, ...]]] = []
        self._asked = 0
        self.sync_ns = knobs.sync_ms * _MS
        self.drain_ns = knobs.drain_ms * _MS
        self.apply_ns = knobs.apply_ms * _MS
        self.network = Network(seed, knobs, self._deliver_at)
        self.clients = Clients(self)
        self.last_voter: int | None = None
        self.last_acknowledger: int | None = None
        self.tally = Tally()
        self._effects: list[Effect] = []
        self.wiped: list[int] = []
        self.changes = self.readmitted_index = 0
        self.commands: dict[int, bytes] = {}
        self.resting = False
        self.processes: dict[int, Process] = {}
        voters = tuple(range(1, knobs.members + 1))
        for member in voters:
            storage = implementation.bootstrap(member, voters)
            self.processes[member] = Process(self, member, storage, joining=False)

    @classmethod
    def open(
        cls,
        implementation: Implementation,
        knobs: Knobs,
        seed: int,
        timing: TimingName = "ideal",
        **options: Any,
    ) -> closing[Self]:
        """Return the world that an implementation needs, as a context manager."""
        world_class = getattr(implementation, "world_class", cls)
        if timing != "ideal" and world_class is not cls:  # members without I/O have no turns
            options["timing"] = timing
        return closing(world_class(implementation, knobs, seed, **options))

    def close(self) -> None:
        """Release what the members have used; members without I/O use nothing."""

    def begin(self) -> None:
        """Start all members and clients."""
        for process in list(self.processes.values()):
            process.start()
        self.check()
        self.clients.begin()

    def add_member(self) -> Process:
        """Start a new member, which is not part of the configuration yet."""
        member = max(self.processes) + 1
        process = Process(self, member, self.implementation.empty(member), joining=True)
        self.processes[member] = process
        process.start()
        return process

    # Time

    def after(self, span_ns: int, action: Callable[..., None], *arguments: Any) -> None:
        """Schedule an action."""
        self._asked += 1
        heapq.heappush(self._heap, (self.now_ns + span_ns, self._asked, action, arguments))

    def run_for(self, span_ns: int) -> None:
        """Run for some time.

        Raises:
            Broken: a property does not hold.
        """
        self._run(self.now_ns + span_ns, None)

    def run_until(self, moment: Moment, limit_ns: int) -> None:
        """Run until the event that brings ``moment``, or for ``limit_ns`` if none does.

        Raises:
            Broken: a property does not hold.
        """
        self.coverage.awaited = moment
        self._run(self.now_ns + limit_ns, moment)
        self.coverage.awaited = None

    def _run(self, end_ns: int, moment: Moment | None) -> None:
        heap, coverage = self._heap, self.coverage
        while heap and heap[0][0] <= end_ns:
            self.now_ns, _, action, arguments = heapq.heappop(heap)
            self.steps += 1
            action(*arguments)
            if moment is not None and not coverage.is_waiting:
                return
        self.now_ns = end_ns

    # The network

    def drop_messages(self, source: int | None = None) -> int:
        """Lose the messages under way, of one member or of all; return their number."""

        def is_dropped(_due_ns: int, _sequence: int, action: object, arguments: Any) -> bool:
            return action == self._deliver and source in (None, arguments[0])

        count = len(self._heap)
        self._heap[:] = [event for event in self._heap if not is_dropped(*event)]
        heapq.heapify(self._heap)
        return count - len(self._heap)

    def transmit(self, source: int, target: int, term: int, message: Any) -> None:
        """Send a message through the network."""
        if self.recorder is not None:
            self.recorder.sent(self.now_ns, source, target, term, message)
        self.network.send(self.now_ns, source, target, term, message)
        if self.network.sent >= self._storm_at:
            self._check_for_storm()

    def _check_for_storm(self) -> None:
        span_ns = self.now_ns - self._storm_since_ns
        self._storm_at, self._storm_since_ns = self.network.sent + _STORM_MESSAGES, self.now_ns
        if span_ns <= self._timeout_ns:
            when = f"within {span_ns / 1e9:.3f} s" if span_ns else "at one instant"
            self.observer.note(
                Conduct.MESSAGES_END, f"The members sent {_STORM_MESSAGES:,} messages {when}.", 0
            )

    def _deliver_at(self, at_ns: int, source: int, target: int, message: Any) -> None:
        self._asked += 1
        heapq.heappush(self._heap, (at_ns, self._asked, self._deliver, (source, target, message)))

    def _deliver(self, source: int, target: int, message: Any) -> None:
        process = self.processes[target]
        if process.core is None:
            return
        if self.recorder is not None:
            self.recorder.received(self.now_ns, source, target, message)
        process.do(process.receive, source, message)

    # Findings

    def check(self) -> None:
        """End the run if a property is violated.

        Raises:
            Broken: a property is violated.
        """
        observer, rulebook = self.observer, self.rulebook
        # A violation of safety in the same step is the more important one.
        while (violation := observer.broken or rulebook.broken) is not None:
            if not self._ignores(violation):
                observer.broken = violation
                if self.recorder is not None:
                    self.recorder.unsaved = self._unsaved()
                raise Broken(violation)
            if violation is observer.broken:
                observer.broken = None
            else:
                rulebook.broken = None
            if violation.is_stuck:
                raise Ignored(violation)

    def _passes_over(self, violation: Violation) -> bool:
        return not violation.is_stuck and self._ignores(violation)

    def _ignores(self, violation: Violation) -> bool:
        """Return whether a violation is accepted, and record it if so."""
        finding = violation.finding
        if not self.acceptance.accepts(finding):
            return False
        self.accepted.setdefault(finding.id, violation)
        if violation != self._last_ignored:
            self._last_ignored = violation
            self.note(violation.member, "ignored", f"Ignored as known: {violation.text}")
        return True

    def warn(self, warning: Notice) -> None:
        """Record something that the run cannot check."""
        self.limits[warning] = None

    def _unsaved(self) -> list[int]:
        """Return the members that are in a term, while their disks have none."""
        if hasattr(self.implementation, "world_class"):  # its disks cannot be read
            return []
        return [
            process.member
            for process in self.running
            if _term_of(process) > 0 >= process.storage.term and not process.storage.last_index
        ]

    def check_logs(self) -> None:
        """Check the committed entries of all members, which would be too slow after each step."""
        for process in self.running:
            try:
                self.observer.recheck_committed(process.member, process.core)
            except Exception as problem:  # noqa: BLE001 - whatever it raises is a finding
                self.stopped_by(process.member, problem)
        self.check()

    def check_survived(self) -> None:
        """Fail for an error that a member has survived; members without I/O survive none."""

    def stopped_by(self, member: int, problem: BaseException) -> None:
        """End the run because a member raised an exception; after a known one, restart it.

        Raises:
            Broken: the exception is not a known one.
        """
        if isinstance(problem, Broken):
            raise Ignored(problem.violation) if self._ignores(problem.violation) else problem
        self.check()  # a rule that was broken earlier in this step names the cause
        self.observer.broken = violation_by(member, problem)
        try:
            self.check()
        except Broken:
            if self.recorder is not None:
                self.recorder.traceback = describe_exception(problem)
            raise
        process = self.processes[member]
        process.crash(power=False)
        self.after(self._timeout_ns // 2, process.start)

    def note(self, member: int, kind: str, text: str) -> None:
        """Record an event that is not a message."""
        if self.recorder is not None:
            self.recorder.event(self.now_ns, member, kind, text)

    # Faults

    def effect(self, effect: Effect) -> None:
        """Record a fault that has begun, to count its effect at the end."""
        self._effects.append(effect)
        self.tally.counts[effect.kind].fired += 1

    def count_effects(self) -> None:
        """Count the faults that had an effect."""
        for effect in self._effects:
            self.tally.counts[effect.kind].felt += effect.felt
        self._effects.clear()

    # Looking around

    @property
    def running(self) -> list[Process]:
        """The running members."""
        return [process for process in self.processes.values() if process.core is not None]

    @property
    def has_first_voters(self) -> bool:
        """True if every member knows that the voters are the initial ones."""
        # A wiped member is demoted and promoted, and another may have missed the second commit.
        is_known = not self.readmitted_index or all(
            ((process.up and process.view) or process.storage).commit_index >= self.readmitted_index
            for process in self.processes.values()
        )
        return is_known and not self.changes and not self.wiped

    @property
    def sync_left_ns(self) -> int:
        """The time until the running syncs are done; one that has begun outlasts its fault."""
        return max(0, *(process.sync_done_ns - self.now_ns for process in self.processes.values()))

    def leader(self) -> Process | None:
        """Return the leader of the latest term; None if there is none."""
        leaders = (process for process in self.processes.values() if process.leads)
        return max(leaders, key=_term_of, default=None)


def violation_by(member: int, problem: BaseException) -> Violation:
    """Return the violation that a member commits by raising an exception."""
    kind = type(problem).__name__
    text = (
        f"{problem}."
        if isinstance(problem, HarnessError)
        else f"Member {member} raised {kind}: {' '.join(located(problem).split())}."
    )
    # An endless loop is interrupted at any of its lines.
    place, cause = "", {"exception": kind}
    if not isinstance(problem, EndlessLoop):
        place = place_of(problem, lambda file: not is_standard(file))
        cause = exception_fields(problem)
    is_misuse = isinstance(problem, HarnessError) and not isinstance(problem, EndlessMessages)
    rule = f"no member stops by itself: {kind}"
    return Violation(rule, text, member, place, cause, is_exception=True, is_misuse=is_misuse)


def _term_of(process: Process) -> int:
    return process.view.term if process.view is not None else 0
