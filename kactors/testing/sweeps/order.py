"""The single faults of a sweep in their order: the core, which is always run, and the rest.

The core has the faults around `effects`, and each kind of fault on each host and link. It depends
only on the run without faults, so it is the same on every machine. See ADR 57.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Mapping
from itertools import pairwise, zip_longest
from operator import attrgetter
from typing import Final, NamedTuple

from kactors.testing.sweeps.aims import PARTIAL, Targets, Trial, grouped, in_turns, typical_first
from kactors.testing.sweeps.effects import Effect, effects_in, late_syncs
from kactors.testing.sweeps.run import Outcome
from kactors.testing.sweeps.timeline import CLIENT, Event

_ALIKE_IN_CORE: Final = 3
"""The most effects of one sort in the core, so that it does not grow with a long workload."""
_PAUSE_NS: Final = 50_000_000
"""The shortest time between two polls."""
_BURST_NS: Final = 1_000_000_000
"""The time after which points count as the next poll even without a pause."""
_POLLS_MIN: Final = 3


class Order(NamedTuple):
    """The trials of all single faults."""

    core: list[Trial]
    rest: list[Trial]

    def has_point_after(self, at_ns: int) -> bool:
        """Return whether any of them strikes later than a virtual time."""
        return any(trial.point.at_ns > at_ns for trial in (*self.core, *self.rest))


def order_of(targets: Targets, calm: Outcome, ahead: Outcome) -> Order:
    """Return the trials for a run without faults.

    Args:
        ahead: the same run with a later check, which shows the work that goes on after the wait.
    """
    points = [event for event in ahead.events if event.kind]
    quiet = _Quiet(ahead.times.workload_end_ns, ahead.times.check_begin_ns)
    effects = effects_in(points, ahead.check_events)
    # A poll that finds work may look like the others, but only that one changes the disk.
    heartbeats = set(quiet.polls(effect.point for effect in effects))
    effects = [effect for effect in effects if effect.point not in heartbeats]
    in_effects = {
        point for effect in effects for point in (effect.point, effect.request, effect.arrival)
    }
    polls = set(quiet.polls(points)) - in_effects
    late_polls = {point for point in polls if point.at_ns > calm.times.check_begin_ns}
    trials = targets.trials([point for point in points if point not in late_polls])
    trials.sort(key=lambda trial: trial.point in polls)
    first_tier = _around(effects, trials)
    struck = {_kind_and_target(trial) for trial in first_tier}
    others = [trial for trial in trials if _kind_and_target(trial) not in struck]
    each_kind = [alike[0] for alike in grouped(others, _kind_and_target)]
    unanswered = [trial for trial in _unanswered(trials, effects) if trial not in each_kind]
    torn = [trial for trial in _torn(trials) if trial not in each_kind]
    # They take turns, because a bug in a reconnection needs no effect, and would come late.
    core = list(in_turns((first_tier, each_kind + unanswered + torn)))
    late = {sync: is_written for sync, is_written in late_syncs(points) if sync not in polls}
    core += [trial for trial in _before_syncs(trials, late) if trial not in core]
    in_core = {trial.aims for trial in core}
    return Order(core, [trial for trial in trials if trial.aims not in in_core])


class _Quiet(NamedTuple):
    """The time from the end of the workload to the check."""

    begin_ns: int
    end_ns: int

    def polls(self, points: Iterable[Event]) -> Iterator[Event]:
        """Yield the points whose sort keeps coming until the end, except for its first burst."""
        later = (point for point in points if point.at_ns > self.begin_ns)
        for alike in grouped(later, attrgetter("likeness")):
            bursts = [alike[0].at_ns]
            for before, after in pairwise(point.at_ns for point in alike):
                if after - before >= _PAUSE_NS or after - bursts[-1] >= _BURST_NS:
                    bursts.append(after)
            if len(bursts) < _POLLS_MIN:
                continue
            period_ns = max(after - before for before, after in pairwise(bursts))
            # Unlike polling, a series of jobs comes to an end.
            if self.end_ns - alike[-1].at_ns <= 2 * period_ns:
                yield from (point for point in alike if point.at_ns >= bursts[1])


def _kind_and_target(trial: Trial) -> Hashable:
    return trial.aims[0].class_name, trial.aims[0].target


def _unanswered(trials: Iterable[Trial], effects: Iterable[Effect]) -> list[Trial]:
    """Return a power failure before an answer of each server to each service that calls it.

    TCP ends all other faults by itself, but after this one only the caller's timeout does.
    """
    fitting = [
        trial
        for trial in trials
        if (trial.aims[0].fault, trial.point.kind) == ("bounce", "send")
        and trial.point.request is not None
        and trial.point.peer != CLIENT
    ]
    # Not in a handshake if possible, which often has a timeout of its own.
    answers = {effect.point for effect in effects}
    fitting.sort(key=lambda trial: trial.point not in answers)
    return [alike[0] for alike in grouped(fitting, lambda one: (one.point.host, one.point.peer))]


def _torn(trials: Iterable[Trial]) -> list[Trial]:
    """Return a power failure that keeps a part of the unsynced changes, for each host."""
    fitting = [trial for trial in trials if trial.aims[0].fault == PARTIAL]
    fitting.sort(key=lambda trial: trial.point.kind != "sync")  # before which there are some
    return [alike[0] for alike in grouped(fitting, _kind_and_target)]


def _before_syncs(trials: Iterable[Trial], late: Mapping[Event, bool]) -> list[Trial]:
    """Return a power failure before a few of each sort of `late_syncs`."""
    bounces = {trial.point: trial for trial in trials if trial.aims[0].fault == "bounce"}
    syncs = [sync for sync in late if sync in bounces]
    # Not by their files, of which a database has many, and a service may have one for each request.
    sorts = grouped(syncs, lambda sync: (sync.host, sync.lines, late[sync]))
    chosen = in_turns(typical_first(alike)[:_ALIKE_IN_CORE] for alike in sorts)
    return [bounces[sync] for sync in chosen]


def _around(effects: Iterable[Effect], trials: Iterable[Trial]) -> list[Trial]:
    """Return the trials around effects; each sort has all of its faults before any is repeated."""
    left = {(trial.aims[0].fault, trial.aims[0].victim, trial.point): trial for trial in trials}
    sorts = grouped(effects, lambda effect: effect.point.likeness)
    sorts.sort(key=lambda alike: alike[0].point.channel == "disk")  # an answer involves two hosts
    chosen: list[Trial] = []
    for one_of_each in zip_longest(*(typical_first(alike)[:_ALIKE_IN_CORE] for alike in sorts)):
        # A worker's library keeps many records of its own, which would crowd out the user's.
        for is_users in (True, False):
            chosen += in_turns(
                [left.pop(strike) for strike in effect.strikes() if strike in left]
                for effect in one_of_each
                if effect is not None and effect.is_users == is_users
            )
    return chosen
