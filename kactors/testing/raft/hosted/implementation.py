"""A Raft with its own I/O as an implementation of the harness."""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any, Final

import attrs

from kactors.checking.raft_invariants import Violation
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
from kactors.testing.raft.schedules.fault_choice import NAMES
from kactors.testing.raft.schedules.knobs import Knobs
from kactors.testing.raft.schedules.schedule import Kind, RaftFault, Schedule, Target
from kactors.testing.spare_modules import ReusedSpares

#: The faults after which a member starts again with what it has saved, or that need a disk.
_OF_DISKS: Final = frozenset(
    kind
    for kind, name in NAMES.items()
    if any(word in name for word in ("bounce", "boot", "disk", "torn"))
)
_INSTEAD: Final = (Kind.ISOLATE, Kind.STOP, Kind.PROPOSE_AND_ISOLATE)
#: The number of first checks that try to repeat a failure of the calibration.
_REPETITIONS: Final = 4
_FIVE: Final = "It does not work with three members, so it may need five."
_NO_PEERS: Final = (
    "start() does not use its peers, so the members may expect a fixed number of them."
)
_OF_LEADERS: Final = (
    "one leader in a term, one vote in a term, durable votes, leader completeness, leader "
    "append-only and commits on a quorum"
)
_OF_COMMITS: Final = (
    "leader completeness, state machine safety, commits on a quorum, durable entries, that members "
    "catch up, and that confirmed writes are committed"
)
_OF_RETRIES: Final = "that idle leaders repeat entries"
#: The rules that need each part of the state.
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
        layout: where the members keep their state.
        timeout_ms: their election timeout, to which the times of all schedules are scaled.
        start_ms: the time that a new cluster needs until it works.
        answers: whether they confirm writes.
        saves: whether they write files.
        without_effect: kinds of faults that cannot affect it, such as repeated packets of TCP.
        tolerated: the reasons why calls are refused that the members do without.
        limits: sentences about what cannot be checked.
        fixed_size: the reason to think that only one size of cluster works; empty without one.
        libraries: the members' installed packages, which are imported only once for each.
        violations, unhandled: the failures and the exceptions that the calibration has seen.

    Raises:
        BadGlue: the members cannot be started.
    """

    world_class, recorder_class = HostedWorld, Evidence
    #: Its leases are unknown, so only those clock faults are injected that any lease must survive.
    monotonic_leases = True

    def __init__(self, name: str) -> None:
        self.name = name
        self.layout = Layout()
        self.timeout_ms, self.start_ms = 1000, 0
        self.answers = self.saves = self.always_leases = False
        self.limits: list[Notice] = []
        self.tolerated: tuple[str, ...] = ()
        self.violations: list[Violation] = []
        self.unhandled: dict[Notice, str] = {}
        self.libraries = ReusedSpares()
        learn_imports(self)
        facts = self._survey()
        self.tolerated, self._errors = facts.tolerated, facts.errors
        self.layout, self.start_ms = facts.layout, facts.start_ms
        self.answers, self.saves, self.always_leases = facts.answers, facts.saves, facts.reads
        self.without_effect = () if facts.sends_messages else (Kind.REPLAY, Kind.DUPLICATE)
        if facts.reads:
            self.capabilities = frozenset({Capability.READS})
        measured_ms = None if facts.timeout else failover_ms(self, facts)
        self.timeout_ms = measured_ms or round(1000 * (facts.timeout or 0)) or self.start_ms or 1000
        self.fixed_size = _FIVE if facts.members == 5 else "" if facts.uses_peers else _NO_PEERS
        self._is_timed = bool(measured_ms or facts.timeout)
        self.limits = list(self._limits(facts))

    def __repr__(self) -> str:
        """Return that of the name, by which a journal knows the runs of a hunt."""
        return repr(self.name)

    def _survey(self) -> Survey:
        """Survey three members, or else five, which is the other size that Rafts have built in."""
        try:
            facts = survey(self, 3)
        except BadGlue:
            with suppress(BadGlue):
                return survey(self, 5)
            raise
        if not facts.start_ms and not facts.leader_ms:  # the members may wait for further ones
            # The failures of the size that is not chosen may be those of a wrong size.
            noticed = self.violations, self.unhandled
            self.violations, self.unhandled = [], {}
            with suppress(BadGlue):
                if (larger := survey(self, 5)).start_ms:
                    return larger
            self.violations, self.unhandled = noticed
        return facts

    @property
    def unobserved(self) -> list[str]:
        """The parts of the members' state that were not found."""
        return [part for part in _RULES if part not in self.layout.paths]

    def _limits(self, facts: Survey) -> Iterator[Notice]:
        for part in self.unobserved:
            if part != "commit_index" or "log" in self.layout.paths:
                text = (
                    f"the {part.replace('_', ' ')} of {self.name} is not observed, so these rules "
                    f"were not checked: {_RULES[part]}; let STATE point to {part!r}"
                )
                yield Notice("state-not-observed", text, part=part)
        if not self.start_ms:
            yield Notice(
                "nothing-replicated",
                "no command was seen in a log or confirmed even without faults, so parts of the "
                "state may not have been found for that reason",
            )
        elif not self.answers:
            yield Notice(
                "answers-not-checked",
                "submit() confirmed no write, so the answers to clients were not checked, and each "
                "commit counts as one: let it return True only if the Raft says that the command "
                "is committed; None is right if it only says that it has accepted it",
                request="write",
            )
        yield from map(did_without, self.tolerated)
        if facts.leftovers:
            yield Notice("leftover-files", facts.leftovers)
        if facts.shadowed:
            yield Notice(
                "packages-shared",
                "the members used the installed versions of these packages, which they share with "
                f"kactors, and not their own: {', '.join(facts.shadowed)}",
            )
        if not self.saves:
            yield Notice(
                "restarts-not-tested",
                f"{self.name} writes no file, so no member was restarted; Raft needs its term, "
                "vote and log after a restart",
            )
        if not self._is_timed:
            yield Notice(
                "election-timeout-uncertain",
                "the election timeout could not be measured, so faults may have been too short or "
                "too long: set ELECTION_TIMEOUT to its seconds",
            )

    @property
    def summary(self) -> str:
        """A sentence about what was found, so that users can correct it."""
        paths = dict(self.layout.paths)
        if (shape := self.layout.shape) is not None:
            fields = {"term": shape.term, "index": shape.index}
            paths |= {f"an entry's {name}": path for name, path in fields.items() if path}
        places = ", ".join(
            f"{part.replace('_', ' ')} in {'.'.join(map(str, path)) if path else 'STATE'}"
            for part, path in paths.items()
        )
        timeout = f"{'' if self._is_timed else 'guessed '}election timeout"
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
        """Yield the first checks that only a Raft with its own I/O needs."""
        if self.saves:
            yield forgetful_election(knobs.members, seed=1)
        # The calibration's own runs cannot be replayed, because they did not know the timeout.
        if self.violations or not self._is_timed:
            writes = RaftFault(Kind.BURST, Target.MOST_BEHIND), RaftFault(Kind.BURST)
            isolation = RaftFault(Kind.ISOLATE, after_ms=7000, span_ms=2500)
            for seed in range(1, _REPETITIONS + 1 if self.violations else 2):
                # The calibration has no clients while it isolates leaders.
                quiet = attrs.evolve(knobs, load_ms=0)
                yield Schedule(quiet, (*writes, *[isolation] * 3), wind_down_ms=9000, seed=seed)

    def fit(self, schedule: Schedule) -> Schedule:
        """Return a schedule in this Raft's own times, without faults that it cannot survive."""
        knobs = schedule.knobs
        drawn_ms = knobs.election_ticks * knobs.tick_ms

        def scaled(span_ms: int) -> int:
            return -(-span_ms * self.timeout_ms // drawn_ms)

        faults = tuple(
            attrs.evolve(
                fault,
                kind=fault.kind
                if self.can_have(fault.kind)
                else _INSTEAD[fault.pick % len(_INSTEAD)],
                after_ms=scaled(fault.after_ms),
                span_ms=scaled(fault.span_ms),
            )
            for fault in schedule.faults
        )
        kept = ("members", "in_order", "loss", "repeat", "echo", "read_thirds", "ask_any")
        knobs = Knobs(
            **{name: getattr(knobs, name) for name in kept},
            # A call takes up to four trips with its handshake, and a sync may block the whole loop.
            latency_ms=scaled(knobs.latency_ms // 4 or 1),
            sync_ms=scaled(knobs.sync_ms // 4),
            load_ms=scaled(knobs.load_ms and max(knobs.load_ms, drawn_ms // 5)),
            damps_storms=True,
        )
        return attrs.evolve(
            schedule,
            knobs=knobs,
            faults=faults,
            wind_down_ms=scaled(schedule.wind_down_ms),
            warm_up_ms=scaled(schedule.warm_up_ms) + max(0, self.start_ms - 2 * self.timeout_ms),
            timing="stalls",
        )

    def diagnose(self, evidence: Evidence, outcome: RaftOutcome) -> tuple[str, str]:
        """Return the causes of a failure, and what it can lead to; either may be empty."""
        return "\n".join(Inquiry(self, evidence, outcome).causes()), consequence(self, outcome)

    def can_have(self, kind: Kind) -> bool:
        """Return whether a kind of fault is injected."""
        return self.saves or kind not in _OF_DISKS

    def new_disk(self, member: int) -> Any:
        """Return nothing, because each host has a disk."""

    def start(self, seat: Any) -> Any:
        """Do nothing, because `HostedWorld` starts the members."""
