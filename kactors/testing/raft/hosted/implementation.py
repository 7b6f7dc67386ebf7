"""Presents a Raft that does its own I/O to the Raft test harness.

The harness normally drives a Raft through method calls, and owns its clock, network and disk. A
*hosted* Raft instead uses sockets, files and timers by itself, so each member runs as a program on
a simulated host, in a `HostedWorld`. The user writes a small module, the *glue*, with the functions
``start()`` and ``submit()``, and optionally ``read()``, ``STATE`` and ``ELECTION_TIMEOUT``.

The harness knows nothing else about such a Raft, so `HostedRaft` begins with a *calibration*:

* The *survey* is a run without faults. It finds the attributes in which the members keep their
  role, term, vote, log and commit index, and sees whether they confirm writes and save files.
  ``STATE`` points to the parts that it does not find.
* Unless the glue gives the election timeout, a second run isolates leaders to measure it.

Whatever the calibration does not find cannot be checked, and becomes a notice in `limits`.

The harness then runs many *schedules*. A schedule is a list of faults with the settings (`Knobs`)
of a run. `HostedRaft.fit` adapts each one to the measured timeout and to the faults that this Raft
can survive.
"""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any, Final

import attrs

from kactors.checking.raft_violations import Violation
from kactors.evidence.notice import Notice
from kactors.testing.raft.adapters.protocol import Adapter, Capability
from kactors.testing.raft.hosted.calibration import Survey, failover_ms, learn_imports, survey
from kactors.testing.raft.hosted.causes import Inquiry
from kactors.testing.raft.hosted.damage import consequence, forgetful_election
from kactors.testing.raft.hosted.evidence import Evidence
from kactors.testing.raft.hosted.glue import BadGlue
from kactors.testing.raft.hosted.state import Layout
from kactors.testing.raft.hosted.world import HostedWorld, did_without
from kactors.testing.raft.run import RaftOutcome
from kactors.testing.raft.schedules.knobs import Knobs
from kactors.testing.raft.schedules.schedule import Kind, RaftFault, Schedule, Target
from kactors.testing.spare_modules import ReusedSpares

#: The faults that only a Raft with files can survive: restarts, and faults of the disk.
_NEEDING_DISK: Final = frozenset(
    {
        Kind.BOUNCE,
        Kind.BOUNCE_ALL,
        Kind.BOUNCE_AT_STEP,
        Kind.BOUNCE_MAJORITY,
        Kind.LONG_BOUNCE,
        Kind.REBOOT,
        Kind.DISK_ERROR,
        Kind.LOSE_DISK,
        Kind.SLOW_DISK,
        Kind.STALLED_DISK,
        Kind.TORN_WRITE,
    }
)
#: A Raft without files gets one of these in their place. They also take a member away for a while.
_SUBSTITUTES: Final = (Kind.ISOLATE, Kind.STOP, Kind.PROPOSE_AND_ISOLATE)
#: The number of seeds with which `further_checks` tries to repeat a failure of the calibration.
_REPETITIONS: Final = 4
#: The election timeout that is assumed if nothing at all could be measured.
_DEFAULT_TIMEOUT_MS: Final = 1000
_FIVE: Final = "It does not work with three members, so it may need five."
_NO_PEERS: Final = (
    "start() does not use its peers, so the members may expect a fixed number of them."
)
# The names of the invariants that are checked, in groups, for the notices in `_RULES`.
_OF_LEADERS: Final = (
    "one leader in a term, one vote in a term, durable votes, leader completeness, leader "
    "append-only and commits on a quorum"
)
_OF_COMMITS: Final = (
    "leader completeness, state machine safety, commits on a quorum, durable entries, that members "
    "catch up, and that confirmed writes are committed"
)
_OF_RETRIES: Final = "that idle leaders repeat entries"
#: For each part of a member's state, the invariants that cannot be checked without it.
_RULES: Final = {
    "role": f"{_OF_RETRIES}, {_OF_LEADERS}",
    "term": f"rising and durable terms, {_OF_RETRIES}, {_OF_LEADERS}",
    "vote": "one vote in a term and durable votes",
    "log": f"log matching, leader append-only, {_OF_RETRIES}, {_OF_COMMITS}",
    "commit_index": _OF_COMMITS,
}


class HostedRaft(Adapter):
    """The Raft that a module starts; see `kactors.testing.raft.hosted.glue`.

    Args:
        name: the name of the module. Only the members import it, each for itself.

    Attributes:
        layout: the attributes in which the members keep their state.
        timeout_ms: the members' election timeout, to which the times of all schedules are scaled.
        start_ms: the time until a new cluster has replicated a command; 0 if it never did.
        answers: whether the members confirm writes to their clients.
        saves: whether the members write files.
        without_effect: the kinds of faults that cannot affect this Raft, each with the reason.
        tolerated: the reasons for which the simulation has refused calls of the members, who worked
            without them.
        limits: the gaps and warnings about what cannot be checked.
        fixed_size: the reason to think that only one size of cluster works; empty without one.
        libraries: the installed packages that the members use. Each member keeps its copy from run
            to run, because imports are slow.
        violations: the violated invariants that the calibration has seen.

    Raises:
        BadGlue: the members cannot be started.
    """

    # The harness uses these in place of its own classes for the simulation and for its record.
    world_class = HostedWorld
    recorder_class = Evidence
    #: Its leases are unknown, so only those clock faults are injected that any lease must survive.
    monotonic_leases = True

    def __init__(self, name: str) -> None:
        self.name = name
        # The runs of the calibration use this object, so it needs preliminary values.
        self.layout = Layout()
        self.timeout_ms, self.start_ms = _DEFAULT_TIMEOUT_MS, 0
        self.answers = self.saves = self.always_leases = False
        self.limits: list[Notice] = []
        self.tolerated: tuple[str, ...] = ()
        self.violations: list[Violation] = []
        self.libraries = ReusedSpares()
        learn_imports(self)  # fills `libraries`
        facts = self._survey()
        self.tolerated = facts.tolerated
        self._errors = facts.errors
        self.layout = facts.layout
        self.start_ms = facts.start_ms
        self.answers = facts.answers
        self.saves = facts.saves
        # We cannot see how reads are made, so we have to assume that they rely on a lease.
        self.always_leases = facts.reads
        if facts.reads:
            self.capabilities = frozenset({Capability.READS})
        # Only datagrams and calls of the harness's `rpc` can be repeated; a TCP stream cannot.
        repetitions = () if facts.sends_messages else (Kind.REPLAY, Kind.DUPLICATE)
        self.without_effect = dict.fromkeys(repetitions, "TCP hides repeated packets")

        known_ms = round(1000 * (facts.timeout or 0))  # the glue's ELECTION_TIMEOUT, in seconds
        if not facts.timeout:
            known_ms = failover_ms(self, facts) or 0
        self._is_timeout_known = bool(facts.timeout or known_ms)
        # The start of a cluster includes an election, so its duration is the next best guess.
        self.timeout_ms = known_ms or self.start_ms or _DEFAULT_TIMEOUT_MS

        self.fixed_size = ""
        if facts.members == 5:
            self.fixed_size = _FIVE
        elif not facts.uses_peers:
            self.fixed_size = _NO_PEERS
        self.limits = list(self._limits(facts))

    def __repr__(self) -> str:
        """Return a text that is equal in all processes, so that ``--resume`` recognizes runs."""
        return repr(self.name)

    def _survey(self) -> Survey:
        """Survey a cluster of three members, or else of five: some Rafts have a hard-coded size."""
        try:
            facts = survey(self, 3)
        except BadGlue:
            with suppress(BadGlue):
                return survey(self, 5)
            raise
        if not facts.start_ms and not facts.leader_ms:
            # Nothing has happened, perhaps because the members wait for further ones. Each survey
            # adds the failures that it sees to this object. Keep only those of the size that is
            # chosen, because the wrong size may have caused the others.
            failures_of_three = self.violations
            self.violations = []
            with suppress(BadGlue):
                if (larger := survey(self, 5)).start_ms:
                    return larger
            self.violations = failures_of_three
        return facts

    @property
    def unobserved(self) -> list[str]:
        """The parts of the members' state that were not found."""
        return [part for part in _RULES if part not in self.layout.paths]

    def _limits(self, facts: Survey) -> Iterator[Notice]:
        """Yield a notice for each thing that the calibration has shown to be uncheckable."""
        for part in self.unobserved:
            # Without a log, the notice about the log already names the rules of the commit index.
            if part != "commit_index" or "log" in self.layout.paths:
                text = (
                    f"the {part.replace('_', ' ')} of {self.name} is not observed, so these rules "
                    f"were not checked: {_RULES[part]}; in the file that defines start(), set "
                    f'STATE = {{"{part}": "ATTRIBUTE"}} to the attribute of a member that holds '
                    "it, or to None if it has none"
                )
                case = "chosen" if part in facts.turned_off else ""
                yield Notice("state-not-observed", text, case=case, part=part)
        if not self.start_ms:
            yield Notice(
                "nothing-replicated",
                "no command was seen in a log or confirmed even without faults, so parts of the "
                "state may not have been found for that reason: check that start() connects the "
                "members and that submit() passes the command on",
            )
        elif not self.answers:
            yield Notice(
                "answers-not-checked",
                "submit() confirmed no write, so the answers to clients were not checked, and each "
                "commit counts as one: let it return True only if the Raft says that the command "
                "is committed; None is right if it only says that it has accepted it",
                case="unconfirmed",
                request="write",
            )
        yield from map(did_without, self.tolerated)
        if facts.leftovers:
            yield Notice("leftover-files", facts.leftovers)
        if facts.shadowed:
            yield Notice(
                "packages-shared",
                "the members used the installed versions of these packages, which they share with "
                f"kactors, and not their own: {', '.join(facts.shadowed)}. If the versions matter, "
                "install the members' versions into the environment of kactors",
            )
        if not self.saves:
            yield Notice(
                "restarts-not-tested",
                f"{self.name} writes no file, so only --fault restarts its members; Raft needs its "
                "term, vote and log after a restart, so let it save them in the folder that "
                "start() gets, or name the faults that it has to survive, as in "
                "--fault partition,isolate,pause",
            )
        if not self._is_timeout_known:
            yield Notice(
                "election-timeout-uncertain",
                "the election timeout could not be measured, so faults may have been too short or "
                "too long: set ELECTION_TIMEOUT to its seconds in the file that defines start()",
            )

    @property
    def summary(self) -> str:
        """The results of the calibration as text, so that users can correct a wrong guess."""
        paths = dict(self.layout.paths)
        shape = self.layout.shape  # the place of the term and the index within a log entry
        if shape is not None:
            fields = {"term": shape.term, "index": shape.index}
            paths |= {f"an entry's {name}": path for name, path in fields.items() if path}
        locations = []
        for part, path in paths.items():
            # A part without a path of attributes is one that the glue's STATE provides.
            location = ".".join(map(str, path)) if path else "STATE"
            locations.append(f"{part.replace('_', ' ')} in {location}")
        places = ", ".join(locations)
        timeout = "election timeout" if self._is_timeout_known else "guessed election timeout"
        text = f"{self.name}: {timeout} about {self.timeout_ms / 1000:g} s; "
        text += places or "no state found"
        if places and self.unobserved:
            text += f"; not observed: {', '.join(self.unobserved).replace('_', ' ')}"
        if self.layout.other_logs:
            text += f"; not taken for the log: {', '.join(self.layout.other_logs)}"
        if self.fixed_size:
            text += f"\n{self.fixed_size}"
        if not self.start_ms:
            causes = "".join(f"; {error}" for error in self._errors)
            text += f"\nNo command was replicated even without faults{causes}."
        return text

    def further_checks(self, knobs: Knobs) -> Iterator[Schedule]:
        """Yield schedules to add to the fixed ones that the harness runs before random ones."""
        if self.saves:
            # This one shows whether the members remember their votes after a power failure.
            yield forgetful_election(knobs.members, seed=1)
        if not self.violations and self._is_timeout_known:
            return
        # The calibration has seen a failure, or no failover. Its own runs cannot be replayed,
        # because they did not know the timeout, so imitate them: some writes, and then three
        # isolations of the leader without any clients.
        writes = RaftFault(Kind.BURST, Target.MOST_BEHIND), RaftFault(Kind.BURST)
        isolation = RaftFault(Kind.ISOLATE, after_ms=7000, span_ms=2500)
        faults = (*writes, isolation, isolation, isolation)
        without_clients = attrs.evolve(knobs, load_ms=0)
        seeds = _REPETITIONS if self.violations else 1
        for seed in range(1, seeds + 1):
            yield Schedule(without_clients, faults, wind_down_ms=9000, seed=seed)

    def fit(self, schedule: Schedule) -> Schedule:
        """Return a schedule in this Raft's own times, without faults that it cannot survive."""
        knobs = schedule.knobs
        # The election timeout for which the times of the schedule were chosen.
        assumed_timeout_ms = knobs.election_ticks * knobs.tick_ms

        def scaled(span_ms: int) -> int:
            # This rounds up, so that a short time does not become 0.
            return (span_ms * self.timeout_ms + assumed_timeout_ms - 1) // assumed_timeout_ms

        faults = []
        for fault in schedule.faults:
            kind = fault.kind
            if not self.can_have(kind):
                # `pick` is the fault's own random number, so the choice is repeatable.
                kind = _SUBSTITUTES[fault.pick % len(_SUBSTITUTES)]
            faults.append(
                attrs.evolve(
                    fault, kind=kind, after_ms=scaled(fault.after_ms), span_ms=scaled(fault.span_ms)
                )
            )
        # The time between two requests of clients, where 0 means that there are no clients. There
        # are at most five requests in an election timeout.
        load_ms = max(knobs.load_ms, assumed_timeout_ms // 5) if knobs.load_ms else 0
        # Only the settings of the cluster's size, the network and the clients are kept. The others
        # configure members, which a hosted Raft does by itself.
        kept = ("members", "in_order", "loss", "repeat", "echo", "read_thirds", "ask_any")
        knobs = Knobs(
            **{name: getattr(knobs, name) for name in kept},
            # Both are divided by four: a call takes up to four trips with its handshake, and a sync
            # may block the member's whole event loop.
            latency_ms=scaled(max(1, knobs.latency_ms // 4)),
            sync_ms=scaled(knobs.sync_ms // 4),
            load_ms=scaled(load_ms),
            damps_storms=True,  # a link drops datagrams while the members flood it
        )
        # The warm-up allows for a start of two election timeouts. A slower Raft gets the rest.
        slow_start_ms = max(0, self.start_ms - 2 * self.timeout_ms)
        return attrs.evolve(
            schedule,
            knobs=knobs,
            faults=tuple(faults),
            wind_down_ms=scaled(schedule.wind_down_ms),
            warm_up_ms=scaled(schedule.warm_up_ms) + slow_start_ms,
            timing="stalls",  # random delays of the programs, which expose their races
        )

    def diagnose(self, evidence: Evidence, outcome: RaftOutcome) -> tuple[str, str]:
        """Return the causes of a failure, and what it can lead to; either may be empty."""
        return "\n".join(Inquiry(self, evidence, outcome).causes()), consequence(self, outcome)

    def can_have(self, kind: Kind) -> bool:
        """Return whether this Raft can be expected to survive a kind of fault."""
        return self.saves or kind not in _NEEDING_DISK

    def new_disk(self, member: int) -> Any:
        """Return nothing, because each host has a disk."""

    def start(self, seat: Any) -> Any:
        """Do nothing, because `HostedWorld` starts the members."""
