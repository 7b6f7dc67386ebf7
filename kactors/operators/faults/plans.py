"""Fault plans that perturb the view of one component at a moment of an earlier run.

Source: Sieve (OSDI 2022), sections 3 and 4: unobserved states, stale states, intermediate states;
and informers of different kinds that are not in step, as in kubernetes#88097.
"""

import re
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from itertools import chain, pairwise, starmap
from math import ceil
from typing import Final

import attrs

from kactors.cluster.addresses import APISERVER, CONTROLLER_MANAGER
from kactors.faults.fault import Fault
from kactors.faults.host import KillActor, Pause
from kactors.faults.message import Hold
from kactors.faults.plan import FaultPlan
from kactors.faults.services import StaleCaches
from kactors.faults.when import At, For, Messages, Sent, Start, Until, When
from kactors.operators.faults.moments import Moment, Rank, Reversal, reversals, usual_words_of
from kactors.operators.runs.component import STORED_S, Component
from kactors.operators.runs.observation import ObjectEvent, Observed, Written
from kactors.scenario.scenario import Scenario
from kactors.scenario.storms.aimed_faults import conflicts, late_caches, late_watches, written

#: The names of the kinds of faults that `perturb` can inject.
PATTERNS: Final = (
    "crash",
    "stale",
    "unseen",
    "reordered",
    "late",
    "slow",
    "conflict",
    "leaders",
    "spec",
)
"""A crash after a write; a new life that reads old caches; changes that it does not see; lists of
one kind that come later than those of others; watches that are late from a write on; a pause after
a deletion; objects that another client has changed before each update; a write of a replica that
is no longer the leader; and, without any fault, changes of a sample's spec."""

_AWAY_S: Final = 4.0
#: Long enough that the apiservers can no longer resume a broken watch.
_LONG_AWAY_S: Final = 16.0
_LATE_S: Final = 20.0
#: The most time from the end of a controller manager until its successor lists the objects.
_TAKEOVER_S: Final = 25.0
#: Writes with less time between them, and no step, are taken for one attempt to reconcile.
_ATTEMPT_S: Final = 5.0
#: The time for a program to get going, after it has waited for the lease of its earlier life.
_START_S: Final = 6.0
#: The time that a step takes.
_STEP_S: Final = 0.5
#: Maximum delay after an object's re-creation until its old state is served again.
_RETURN_S: Final = 30.0
#: The first equal writes that are perturbed, besides the last one.
_FIRST: Final = 2
#: The crashes of a workload that are tried before the next workload begins.
_FIRST_CRASHES: Final = 2
#: Maximum time that an operator gets to repeat a deletion while its cache is old.
_REACTION_S: Final = 60.0
#: An old cache lasts this much longer: client-go takes over a lease up to 4.4 s late, and an
#: operator with webhooks needs as long to start.
_LINGER_S: Final = 10
_DELETIONS: Final = ("deleted", "gone")


@attrs.frozen
class Perturbed:
    """A plan with the moment that it perturbs.

    Attributes:
        pattern: one of `PATTERNS`.
        text: a description of the perturbation.
        at_s: the time at which the component crashes, or the disturbance begins.
        chaos_s: the least duration of the chaos phase: until the component is at work again.
        between: the write that is perturbed, and the next one of the run without faults.
    """

    pattern: str
    text: str
    plan: FaultPlan
    rank: Rank = Rank.POSSIBLE
    at_s: float = 0.0
    chaos_s: float = 0.0
    between: tuple[ObjectEvent, ...] = ()

    @property
    def code_path(self) -> str:
        """The writes around the moment, without the numbers that tell members apart."""
        writes = [
            (event.effect, event.family, event.resource, event.details) for event in self.between
        ]
        return re.sub(r"\d+", "0", str(writes))


@attrs.frozen
class Planner:
    """Derives plans from the observations of a run without faults.

    Attributes:
        since_s: earlier moments are not perturbed, because another scenario has them, too.
        known: the resources and names of objects whose creation another scenario has, too.
        undoes: see `Workload`.
        earlier: the plans of other scenarios; crashes between equal writes come later here.
    """

    scenario: Scenario
    component: Component
    seen: Observed
    since_s: float = 0.0
    known: frozenset[tuple[str, str]] = frozenset()
    undoes: bool = False
    earlier: Sequence[Perturbed] = ()

    def plans(self) -> list[Perturbed]:
        """Return the plans for one replica, the likeliest first."""
        moments = self._moments()
        if self.scenario.setup and not moments:  # many fields are read by the pods alone
            return []
        firsts = [moment for moment in moments if not moment.repeated]
        deletions = [moment for moment in firsts if moment.event.effect in _DELETIONS]
        writes = (moment.write for moment in moments)
        updated = {write.resource: write.at_s for write in writes if write.verb == "update"}
        plans = [
            *self._reverted_state_plans(moments),
            *self._unseen_pods(),
            *self._unseen_steps(),
            *map(self._pause_plan, deletions if self.component.sort != "built-in" else ()),
            *self._crash_plans(moments),
            *self._unseen_objects(),
            *map(self._stale_cache_plan, firsts),
            *map(self._reordered_list_plan, self.seen.resources if not self.since_s else ()),
            *map(self._late_watch_plan, firsts),
            *starmap(self._conflict_plan, updated.items()),
        ]
        return sorted(plans, key=lambda plan: plan.rank)

    def leader_plans(self) -> list[Perturbed]:
        """Return the plans for two replicas: a write arrives when the other one has taken over."""
        likely = (moment for moment in self._moments() if moment.rank <= Rank.LIKELY)
        return list(map(self._former_leader_plan, likely))

    @property
    def _step_times(self) -> list[float]:
        upgrades = (program.upgrade_at_s for program in self.scenario.programs if program.earlier)
        return sorted({*upgrades, *(step.at_s for step in self.scenario.script)})

    @property
    def _change_times(self) -> list[float]:
        """The times of the steps after the first objects have been applied."""
        return self._step_times[0 if self.scenario.setup else 1 :]

    @property
    def _back_s(self) -> float:
        """The time from a restart until the component is at work again."""
        return self.seen.lease_s + _START_S

    @property
    def _takeover_s(self) -> float:
        """The time after a restart in which a part of Kubernetes does not list anything."""
        return _TAKEOVER_S if self.component.actor == CONTROLLER_MANAGER else 0.0

    def _moments(self) -> list[Moment]:
        """Return the writes that differ in object, fields or step; of equal ones only a few."""
        steps = self._step_times
        writes = [pair for pair in self.seen.writes if pair[0].at_s >= self.since_s]
        usual_words = usual_words_of([event for _, event in writes])
        dismantling = {
            bisect_right(steps, event.at_s)
            for event in self.seen.events
            if event.is_custom and event.effect == "deleted" and event.write is None
        }
        if self.component.sort == "built-in":
            writes = [pair for pair in writes if pair[0].at_s < self.scenario.chaos_s]
        equal: dict[tuple[object, ...], list[Moment]] = {}
        events = [None, *(event for _, event in writes), None]
        for number, (write, event) in enumerate(writes):
            step = bisect_right(steps, write.at_s)
            former, following = (
                other
                if other
                and abs(other.at_s - event.at_s) <= _ATTEMPT_S
                and bisect_right(steps, other.at_s) == step
                else None
                for other in (events[number], events[number + 2])
            )
            key: tuple[object, ...] = (write.verb, write.resource)
            if self.component.sort != "built-in":
                key += (event.family, event.details, step, following and following.details)
            group = equal.setdefault(key, [])
            again = event.effect == "created" and (event.resource, event.family) in self.known
            repeated = (again or bool(group)) and self.component.sort != "built-in"
            context = (repeated, step in dismantling, usual_words)
            group.append(Moment(write, event, former, following, *context))
        chosen = [
            moment for group in equal.values() for moment in (*group[:_FIRST], *group[_FIRST:][-1:])
        ]
        return sorted(chosen, key=lambda moment: moment.write.at_s)

    def _plan(
        self, pattern: str, text: str, rank: Rank, span: tuple[float, float], *faults: Fault
    ) -> Perturbed:
        """Return a plan; ``span`` has the times of the disturbance and of the last restart."""
        chaos_s = ceil(span[1] + (0 if self.component.sort == "built-in" else self._back_s))
        return Perturbed(pattern, text, FaultPlan(faults), rank, span[0], chaos_s)

    def _plan_at(
        self, moment: Moment, pattern: str, text: str, rank: Rank, *faults: Fault, more_s: float = 0
    ) -> Perturbed:
        """Return a plan that begins with a write; its faults last ``more_s`` longer than usual."""
        span = (moment.write.at_s, moment.write.at_s + _AWAY_S + more_s)
        return attrs.evolve(self._plan(pattern, text, rank, span, *faults), between=(moment.event,))

    def _write_trigger(self, write: Written, delay: float = 0.0) -> When:
        return written(self.component, write.verb, write.resource, write.occurrence, delay)

    def _crash_plans(self, moments: list[Moment]) -> Iterator[Perturbed]:
        """Yield a crash for each moment; only a few that are new have the first rank."""
        tried = {plan.code_path for plan in self.earlier if plan.pattern == "crash"}
        firsts = 0
        for plan in map(self._crash_plan, moments):
            if plan.rank != Rank.LIKELIEST:
                yield plan
            elif plan.code_path in tried or firsts == _FIRST_CRASHES:
                yield attrs.evolve(plan, rank=Rank.VERY_LIKELY)
            else:
                tried.add(plan.code_path)
                firsts += 1
                yield plan

    def _crash_plan(self, moment: Moment) -> Perturbed:
        write = moment.write
        faults = self.component.crash(self._write_trigger(write), _AWAY_S)
        plan = self._plan_at(moment, "crash", f"crash after {write}", moment.rank, *faults)
        return attrs.evolve(plan, between=tuple(filter(None, (moment.event, moment.following))))

    def _stale_cache_plan(self, moment: Moment) -> Perturbed:
        write, component = moment.write, self.component
        stale: Fault = late_caches(self._write_trigger(write), _AWAY_S + self._takeover_s)
        if component.sort == "program" and self.seen.reads_caches:
            stale = StaleCaches(
                component.host, start=self._write_trigger(write), end=For(self._back_s)
            )
        restart = component.restarted(self._write_trigger(write, STORED_S))
        rank = Rank.POSSIBLE if moment.event.effect != "changed" else Rank.UNLIKELY
        text = f"stale caches after {write}"
        return self._plan_at(moment, "stale", text, rank, stale, restart, more_s=self._takeover_s)

    def _reverted_state_plans(self, moments: list[Moment]) -> Iterator[Perturbed]:
        """Yield plans in which a state comes back that has made the component delete an object."""
        if self.component.sort == "built-in" or not self.seen.reads_caches:
            return
        steps = self._step_times
        attempts: list[list[Reversal]] = []
        for reversal in reversals(self.seen, steps, [moment.event for moment in moments]):
            if not attempts or reversal.at_s - attempts[-1][-1].at_s >= _ATTEMPT_S:
                attempts.append([])
            attempts[-1].append(reversal)
        # One state justifies all deletions of an attempt. From an earlier one than that before
        # the first deletion of data, a write may be refused, which ends the attempt.
        firsts = [min(attempt, key=Reversal.keeps_data) for attempt in attempts]
        best = min(firsts, key=Reversal.keeps_data, default=None)
        for step_s in self._change_times:
            if step_s >= self.since_s:
                # An operator that replaces an object for a new spec does so for the old one, too.
                replaces = best is not None and best.is_replacement and best.step_s == step_s
                ranks = (Rank.LIKELIEST if replaces else Rank.POSSIBLE, Rank.POSSIBLE)
                start = At(round(max(0.0, step_s - 0.01), 3))
                reaction_s = best.reaction_s if best and replaces else 0.0
                when = f"before the step at {step_s:g} s"
                yield from self._old_cache_plans(when, ranks, start, step_s, reaction_s)
        for reversal in chain(*attempts):
            rank = Rank.VERY_LIKELY if reversal in firsts else Rank.POSSIBLE
            first_rank = Rank.LIKELIEST if reversal is best else rank
            # For a replacement, the old object is the reason to delete; otherwise the old spec is.
            ranks = (rank, first_rank) if reversal.is_replacement else (first_rank, rank)
            write = reversal.deletion.write
            assert write is not None, reversal
            trigger = self._write_trigger(write)
            times = (reversal.again_s, reversal.reaction_s)
            for plan in self._old_cache_plans(f"before {write}", ranks, trigger, *times):
                yield attrs.evolve(plan, between=(reversal.deletion,))

    def _old_cache_plans(
        self,
        when: str,
        ranks: tuple[Rank, Rank],
        start: Start,
        reversed_s: float,
        reaction_s: float,
    ) -> Iterator[Perturbed]:
        """Yield plans in which only the cache of a kind that the steps change is old, or all are.

        Among old objects, an operator's first update is refused, and it may get no further.

        Args:
            ranks: that of the plans for one kind, and that of the plan for all.
            reaction_s: the time that the component needs to act on the old state once more.
        """
        restart_s = ceil(max(reversed_s, min(self.seen.quiet_s, reversed_s + _RETURN_S))) + 1
        acted_s = restart_s + ceil(min(reaction_s, _REACTION_S)) + _LINGER_S
        restart, end = self.component.restarted(At(restart_s)), Until(acted_s + self._back_s)
        wishes = dict.fromkeys(
            event.resource
            for event in self.seen.events
            for step_s in self._change_times
            if event.write is None and 0 <= event.at_s - step_s <= _STEP_S and event.is_custom
        )
        for resource in (*wishes, "*"):
            host = self.component.host
            stale = StaleCaches(host, resource, start=start, end=end, after_restart=True)
            caches = "caches" if resource == "*" else f"a cache of {resource}"
            text = f"restarts at {restart_s} s, and reads {caches} from {when}"
            rank = ranks[resource == "*"]
            yield self._plan("stale", text, rank, (restart_s, acted_s), stale, restart)

    def _unseen_steps(self) -> Iterator[Perturbed]:
        """Yield plans in which the component misses the state between two steps."""
        if self.component.sort == "built-in":
            return
        for first_s, second_s in pairwise(self._step_times):
            if first_s >= self.since_s:
                start_s, end_s = round(max(0.0, first_s - 0.5), 3), second_s + 1
                text = (
                    f"does not see the state between the steps at {first_s:g} s and {second_s:g} s"
                )
                away = self.component.away(At(start_s), round(end_s - start_s, 3))
                rank = Rank.VERY_LIKELY if self.undoes else Rank.LIKELIEST
                yield self._plan("unseen", text, rank, (start_s, end_s), away)

    def _unseen_pods(self) -> Iterator[Perturbed]:
        """Yield plans in which the next step comes before the component has seen new pods ready."""
        if self.component.sort == "built-in":
            return
        for first_s, second_s in pairwise(self._step_times):
            events = [event for event in self.seen.events if first_s <= event.at_s < second_s]
            pods = [event for event in events if event.resource == "pods" and not event.write]
            new = {event.title for event in events if event.effect == "created"}
            last = {pod.title: pod.at_s for pod in pods if pod.title in new}
            start_s = round(max(last.values(), default=0.0) - 0.5, 3)
            noticed = any(event.write and event.at_s > start_s for event in events)
            if start_s > first_s >= self.since_s and noticed:
                text = f"does not see its last pod get ready before the step at {second_s:g} s"
                away = self.component.away(At(start_s), round(second_s + 1 - start_s, 3))
                yield self._plan("unseen", text, Rank.LIKELIEST, (start_s, second_s + 1), away)

    def _unseen_objects(self) -> Iterator[Perturbed]:
        """Yield plans in which the component misses a creation or deletion."""
        firsts: dict[tuple[str, str], float] = {}
        for event in self.seen.events:
            own = event.write is not None and self.component.sort != "built-in"
            if event.effect != "changed" and not own and event.at_s >= self.since_s:
                effect = "created" if event.effect == "created" else "gone"
                firsts.setdefault((event.resource, effect), round(event.at_s, 3))
        for (resource, effect), at_s in firsts.items():
            if at_s >= self.scenario.chaos_s and self.component.sort == "built-in":
                continue
            start_s = round(max(0.0, at_s - 0.5), 3)
            text = f"does not see {resource} {effect} at {at_s:g} s"
            short = self.component.away(At(start_s), _AWAY_S)
            yield self._plan("unseen", text, Rank.POSSIBLE, (start_s, start_s + _AWAY_S), short)
            if effect == "gone":
                forget = (
                    KillActor(
                        f"{master}/{APISERVER}", start=At(round(start_s + _LONG_AWAY_S / 2, 3))
                    )
                    for master in self.scenario.topology.master_names
                )
                long = self.component.away(At(start_s), _LONG_AWAY_S)
                span = (start_s, start_s + _LONG_AWAY_S)
                yield self._plan(
                    "unseen", f"{text}, nor a replay", Rank.UNLIKELY, span, long, *forget
                )

    def _reordered_list_plan(self, resource: str) -> Perturbed:
        fields = {"verb": "list", "resource": resource}
        lists = Messages("api.request", self.component.readers, "*", fields)
        text = f"restarts, and gets its list of {resource} later than others"
        late_s = _LATE_S + self._takeover_s
        lease_s = self.seen.lease_s if self.component.sort == "program" else 0
        late = Hold(lists, start=At(1.0), end=For(late_s + lease_s))
        restart = self.component.restarted(At(1.1))
        return self._plan("reordered", text, Rank.UNLIKELY, (1.1, 1 + late_s), late, restart)

    def _late_watch_plan(self, moment: Moment) -> Perturbed:
        write = moment.write
        late = late_watches(self.component, self._write_trigger(write))
        rank = Rank.POSSIBLE if moment.event.effect == "created" else Rank.UNLIKELY
        return self._plan_at(moment, "late", f"watches are late after {write}", rank, late)

    def _pause_plan(self, moment: Moment) -> Perturbed:
        """Return the plan in which an attempt goes on when a deletion has had all its effects."""
        write, event = moment.write, moment.event
        pause = Pause(self.component.host, start=self._write_trigger(write), end=For(_AWAY_S))
        rank = Rank.LIKELIEST if event.is_custom and event.effect == "gone" else Rank.UNLIKELY
        return self._plan_at(moment, "slow", f"stands still after {write}", rank, pause)

    def _conflict_plan(self, resource: str, last_update_s: float) -> Perturbed:
        text = f"another client changes {resource} right before each update"
        until_s = self.scenario.chaos_s
        if self.component.sort != "built-in":
            until_s = max(until_s, ceil(self.seen.quiet_s), ceil(last_update_s + _STEP_S))
        fault = conflicts(self.component, resource, until_s)
        return self._plan("conflict", text, Rank.POSSIBLE, (self.since_s, until_s), fault)

    def _former_leader_plan(self, moment: Moment) -> Perturbed:
        write = moment.write
        fields = {"verb": write.verb, "resource": write.resource}
        route = ("api.request", self.component.writers, f"*/{APISERVER}*")
        start = When(Sent(*route, fields), write.occurrence)
        request = Messages(*route, {**fields, "origin.address": write.address})
        late_s = self._back_s + _AWAY_S
        held = Hold(request, start=start, end=For(late_s))
        pause = Pause(write.host, start=start, end=For(late_s))
        text = f"the leader stands still, and its {write} arrives after the other has taken over"
        more_s = _START_S + _AWAY_S
        return self._plan_at(moment, "leaders", text, Rank.UNLIKELY, held, pause, more_s=more_s)
