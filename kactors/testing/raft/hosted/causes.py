"""Finds the cause of a hosted Raft's failure, by repeating its schedule with one thing changed.

A lost file or a blocked call is named only if the failure goes away without it, and a line only if
the state has changed while it ran. If no cause is confirmed, none is given.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import groupby
from typing import Final

from kactors.checking.raft_view import members_text
from kactors.checking.raft_violations import Invariant
from kactors.storage.disk_faults import DiskOperation
from kactors.testing.raft.hosted.evidence import Change, Evidence, Loss, Suspect, tracing
from kactors.testing.raft.hosted.promises import Durability
from kactors.testing.raft.hosted.stacks import at
from kactors.testing.raft.hosted.state import Entry, State
from kactors.testing.raft.run import RaftOutcome, run
from kactors.testing.raft.simulation.clients import Guarantee
lazy from kactors.testing.raft.hosted.implementation import HostedRaft

#: The numbers of power failures, and of their files, for which an experiment is made.
_FAILURES_MAX, _FILES_MAX = 2, 4
_ABOUT_LOGS: Final = (
    Invariant.COMMITTED_ON_QUORUM,
    Invariant.LEADER_COMPLETENESS,
    Invariant.STATE_MACHINE_SAFETY,
    Invariant.LEADER_APPEND_ONLY,
    Guarantee.CONFIRMED_SURVIVES,
)


class Inquiry:
    """The search for the causes of one failure.

    Args:
        evidence, outcome: those of the run that has failed.
    """

    def __init__(self, raft: "HostedRaft", evidence: Evidence, outcome: RaftOutcome) -> None:
        assert outcome.violation is not None, "only a failure has a cause"
        assert evidence.world is not None, "it has recorded the run"
        self._raft, self._evidence, self._outcome = raft, evidence, outcome
        self._violation, self._world = outcome.violation, evidence.world

    def causes(self) -> list[str]:
        """Return a paragraph for each cause that is confirmed."""
        return (
            [*self._lost_writes()]
            or [*self._unsaved_state()]
            or [*self._blocked_connection(), *self._wrong_changes()]
        )

    def _is_cured_by(self, experiment: Evidence) -> bool:
        """Return whether the same life of the member does not fail so in an experiment."""
        outcome = run(self._outcome.schedule, self._raft, recorder=experiment)
        other, violation = outcome.violation, self._violation
        if other is None:
            return not outcome.unfinished
        member = violation.member
        return (other.invariant, other.place, other.member, experiment.stops.get(member)) != (
            violation.invariant,
            violation.place,
            member,
            self._evidence.stops.get(member),
        )

    # Files

    def _lost_writes(self) -> Iterator[str]:
        member, evidence = self._violation.member, self._evidence
        is_direct = self._violation.is_exception or self._violation.invariant in tuple(Durability)

        def is_own(loss: Loss) -> bool:
            return is_direct and (loss.member, loss.at_ns) == (member, evidence.stops.get(member))

        # A correct member, too, loses what it has told nobody, and that changes the later run.
        losses = [
            loss
            for loss in reversed(evidence.losses)
            if is_own(loss) or (loss.was_told and not loss.was_syncing)
        ]
        groups = [list(group) for _, group in groupby(losses, lambda loss: loss.at_ns)]
        groups.sort(key=lambda group: not any(map(is_own, group)))
        for group in groups[:_FAILURES_MAX]:
            if not self._is_cured_by(Evidence(group)):
                continue
            paths = sorted({loss.path for loss in group})
            files = ([loss for loss in group if loss.path == path] for path in paths[:_FILES_MAX])
            alone = (file for file in files if file == group or self._is_cured_by(Evidence(file)))
            guilty = next(alone, group)
            first = min(guilty, key=lambda loss: (not is_own(loss), loss.member))
            yield from (_loss_text(loss) for loss in guilty if loss.member == first.member)
            others = sorted({loss.member for loss in guilty} - {first.member})
            also = f"The same happened to {members_text(others)}. " if others else ""
            yield f"{also}With that data intact, the same schedule does not fail in this way."
            return

    def _unsaved_state(self) -> Iterator[str]:
        member, evidence = self._violation.member, self._evidence
        if self._violation.invariant not in tuple(Durability):
            return
        lost = self._world.member(member).promises.lost
        assert lost is not None, "it has reported the violation"
        rule, number = lost
        part, has_it = {
            Durability.TERM: ("term", lambda state: state.term == number),
            Durability.VOTE: ("vote", lambda state: state.term == number and bool(state.vote)),
            Durability.ENTRY: ("entry", lambda state: state.last_index >= number),
        }[rule]
        stop_ns = evidence.stops[member]
        if (suspect := self._suspect(member, has_it, stop_ns)) is None:
            return
        if rule is Durability.VOTE:
            suspect = _of_vote(suspect)
        self._trace([suspect])
        yield f"Member {member} got this {part} {_when(suspect)}"
        paths = {
            write.path
            for write in evidence.writes
            if write.member == member and suspect.change.at_ns <= write.at_ns <= stop_ns
            if write.operation is DiskOperation.WRITE
        }
        files = ", ".join(sorted(paths)[:_FILES_MAX]) or "no file"
        if len(paths) > _FILES_MAX:
            files += f" and {len(paths) - _FILES_MAX} more"
        # Neither Python's buffers nor the meaning of a file's bytes are observed.
        yield (
            f"From then until it went down, at {stop_ns / 1e9:.3f} s, writes of its Python code "
            f"reached {files}. The {part} was not written, not flushed, not synced, or not read "
            "again at the start; this run does not show which."
        )

    # Calls and lines

    def _blocked_connection(self) -> Iterator[str]:
        connecting = self._evidence.connecting
        if connecting and self._is_cured_by(Evidence(refuses=True)):
            member, lines = connecting[0]
            yield f"Member {member} is blocked while it connects to a host that is down{at(lines)}"
            yield (
                "If that host refuses connections, the same schedule does not fail in this way: "
                "connect with a short timeout, and let no other work wait for it."
            )

    def _wrong_changes(self) -> Iterator[str]:
        member, invariant = self._violation.member, self._violation.invariant
        suspects: list[tuple[str, Suspect | None]] = []
        if invariant in _ABOUT_LOGS:
            suspects += self._truncation()
        if member and (state := self._world.member(member).watch.state):
            if invariant == Invariant.MONOTONE_TERM:
                suspect = self._suspect(member, lambda one: one.term <= state.term)
                suspects.append((f"set its term back to {state.term}", suspect))
            elif invariant == Invariant.COMMITTED_ON_QUORUM:
                index = state.commit_index
                suspect = self._suspect(member, lambda one: one.commit_index >= index)
                suspects.append((f"advanced its commit index to {index}", suspect))
            elif invariant == Invariant.VOTE_ONCE:
                suspect = self._suspect(member, lambda one: one[1:3] == state[1:3])
                suspects.append(("cast its second vote", suspect and _of_vote(suspect)))
        self._trace([suspect for _, suspect in suspects if suspect])
        for action, suspect in suspects:
            if suspect and suspect.lines:
                yield f"Member {suspect.change.member} {action} {_when(suspect)}"

    def _truncation(self) -> list[tuple[str, Suspect]]:
        """Return the last removal of an entry that no correct member would have removed."""
        observer = self._world.observer
        is_leader = self._violation.invariant == Invariant.LEADER_APPEND_ONLY
        for change in reversed(self._evidence.changes):
            _, member, before, after = change
            present = self._world.member(member).watch.state
            for index in range(max(after.dropped, present.dropped) + 1, before.last_index + 1):
                entry = before.entry(index)
                if entry is None or entry in (after.entry(index), present.entry(index)):
                    continue
                # The leader of an earlier term may replace an entry that is committed later.
                is_current = after.term in (entry.term, max(observer.leaders, default=0))
                is_wrong = is_current and entry == observer.decided(index)
                if is_wrong or (is_leader and member == self._violation.member):
                    suspect = Suspect(change, partial(_lacks, index, entry))
                    return [(f"removed entry {index} from its log", suspect)]
        return []

    def _suspect(
        self, member: int, has_happened: Callable[[State], bool], until_ns: int | None = None
    ) -> Suspect | None:
        """Return the last change of a member that has brought something about."""

        def fits(change: Change) -> bool:
            is_in_time = until_ns is None or change.at_ns <= until_ns
            is_new = has_happened(change.after) and not has_happened(change.before)
            return change.member == member and is_in_time and is_new

        change = next(filter(fits, reversed(self._evidence.changes)), None)
        return None if change is None else Suspect(change, has_happened)

    def _trace(self, suspects: Sequence[Suspect]) -> None:
        if suspects:
            with tracing(evidence := Evidence(), suspects):
                run(self._outcome.schedule, self._raft, recorder=evidence)


def _lacks(index: int, entry: Entry, state: State) -> bool:
    return state.entry(index) != entry


def _of_vote(suspect: Suspect) -> Suspect:
    """Return a suspect for the line that sets the vote, which may not be that of its term."""
    return Suspect(suspect.change, lambda state: state.vote == suspect.change.after.vote)


def _when(suspect: Suspect) -> str:
    return f"at {suspect.change.at_ns / 1e9:.3f} s{at(suspect.lines)}"


def _loss_text(loss: Loss) -> str:
    before, after, operation = loss.before, loss.after, loss.write.operation
    if after is None:
        damage = f"was lost, with its {len(before):,} bytes"
    elif not after:
        damage = f"lost all of its {len(before):,} bytes"
    elif before.startswith(after):
        damage = f"lost the last {len(before) - len(after):,} of its {len(before):,} bytes"
    else:
        damage = "lost its latest changes"
    if loss.was_syncing:
        mistake = "A sync was still under way, and the file was last changed"
    elif operation is DiskOperation.RENAME:
        mistake = "It was renamed without an fsync of its folder"
    else:
        mistake = "It was written without an fsync"
    return (
        f"The power of member {loss.member} failed at {loss.at_ns / 1e9:.3f} s, and {loss.path} "
        f"{damage}. {mistake}{at(loss.write.lines)}"
    )
