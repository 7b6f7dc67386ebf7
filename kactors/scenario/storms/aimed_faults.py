"""Faults that are targeted at the actions of a program in a run without faults.

Each case is one fault at an exact moment, in a fixed order. Such simple cases find most bugs. The
pytest plugin and ``kactors perturb`` use them.

Sources: Sieve (OSDI 2022), "intermediate", "stale" and "unobserved" states; and for two leaders
Kleppmann, "How to do distributed locking" (2016).
"""

from collections.abc import Callable, Iterator, Sequence
from itertools import zip_longest
from typing import Final, Protocol

import attrs

from kactors.cluster.addresses import APISERVER, ETCD
from kactors.faults.fault import Fault
from kactors.faults.host import Bounce, Pause
from kactors.faults.message import Hold
from kactors.faults.plan import FaultPlan
from kactors.faults.services import ConflictingWrites
from kactors.faults.when import At, Delivered, For, Messages, Start, When
from kactors.scenario.storms.program_steps import ANSWER, GONE, ProgramStep

_AWAY_S: Final = 2.0
_LATE_S: Final = 6.0
#: Longer than Leases last, by default 15 s.
_TAKEOVER_S: Final = 22.0
_LEADER_AWAY_S: Final = 20.0
#: Lead time before a message arrives, while it is in transit.
_BEFORE_S: Final = 0.000_05
_ON_ITS_WAY_S: Final = 0.002
_UNNOTICED_S: Final = 0.3
#: The first equal writes that are aimed at, besides the last one.
_FIRST: Final = 2


class Target(Protocol):
    """A program or component as the target of faults."""

    @property
    def readers(self) -> str:
        """The pattern for the addresses from which it lists and watches."""

    @property
    def writers(self) -> str:
        """The pattern for the addresses from which it writes."""

    def restarted(self, start: Start) -> Fault:
        """Return the fault that restarts the target."""

    def away(self, start: Start, seconds: float) -> Fault:
        """Return the fault that pauses or disconnects the target for a while."""


@attrs.frozen
class Case:
    """A fault plan for one action.

    Attributes:
        part: the part of the test, from 0.
        text: a description of the case.
        plan: the faults, whose times count from the beginning of the part.
        lasts_s: when they are over.
    """

    part: int
    text: str
    plan: FaultPlan
    lasts_s: float


def written(target: Target, verb: str, resource: str, occurrence: int, delay: float = 0.0) -> When:
    """Return the trigger for the arrival of a program's write at an apiserver."""
    fields = {"verb": verb, "resource": resource}
    request = Delivered("api.request", target.writers, f"*/{APISERVER}*", fields)
    return When(request, occurrence, delay)


def late_caches(start: Start, seconds: float) -> Hold:
    """Return the fault that delays the watch caches of apiservers."""
    return Hold(
        Messages("etcd.watch_response", f"*/{ETCD}", f"*/{APISERVER}"),
        start=start,
        end=For(seconds),
    )


def late_watches(target: Target, start: Start) -> Hold:
    """Return the fault that delays the watches of one program."""
    events = Messages("api.watch-batch", f"*/{APISERVER}*", target.readers)
    return Hold(events, start=start, end=For(_LATE_S))


def conflicts(target: Target, resource: str, seconds: float) -> ConflictingWrites:
    """Return the fault that makes each update of a program fail once with a conflict."""
    return ConflictingWrites(target.writers, resource, start=At(0.0), end=For(seconds))


def aimed_cases(
    parts: Sequence[Sequence[ProgramStep]],
    target_of: Callable[[str], Target | None],
    *,
    replicas: bool = False,
) -> list[Case]:
    """Return the cases for the steps of a run, the most effective ones first.

    Args:
        parts: the parts of the run, with their steps.
        target_of: returns the program on a host as a target.
        replicas: whether another replica of the program may take over.
    """
    orders = [_of_part(number, steps, target_of, replicas) for number, steps in enumerate(parts)]
    return [case for cases in zip_longest(*orders) for case in cases if case is not None]


def _of_part(
    part: int,
    steps: Sequence[ProgramStep],
    target_of: Callable[[str], Target | None],
    replicas: bool,
) -> Iterator[Case]:
    """Yield the cases for one part: in each round, one of every kind."""
    last = {(step.verb, step.resource): step.occurrence for step in steps}
    chosen = [
        step
        for step in steps
        if step.occurrence <= _FIRST or step.occurrence == last[step.verb, step.resource]
    ]
    writes = [(step, target_of(step.host)) for step in chosen if step.verb not in (ANSWER, GONE)]
    known = [(step, target) for step, target in writes if target is not None]
    hosts = dict.fromkeys(step.host for step in steps if step.host)
    answers = [step for step in chosen if step.verb == ANSWER]
    gone = [step for step in chosen if step.verb == GONE and step.occurrence == 1]
    creations = [pair for pair in known if pair[0].verb == "create"]
    updates = [pair for pair in known if pair[0].verb == "update" and pair[0].occurrence == 1]
    kinds: list[Iterator[Case]] = [
        (_crash_case(part, step, target) for step, target in known),
        (_lost_answer(part, step) for step in answers),
        (_unnoticed_deletion_case(part, step, host) for step in gone for host in hosts),
        (_stale_cache_case(part, step, target) for step, target in creations),
        (_late_watch_case(part, step, target) for step, target in known),
        (_conflict_case(part, step, target, steps[-1].at_s) for step, target in updates),
        (_two_leaders(part, step, target) for step, target in creations if replicas),
    ]
    yield from (case for cases in zip_longest(*kinds) for case in cases if case is not None)


def _describe_step(step: ProgramStep) -> str:
    return f"{step.verb} {step.resource}, number {step.occurrence}"


def _crash_case(part: int, step: ProgramStep, target: Target) -> Case:
    fault = target.away(written(target, step.verb, step.resource, step.occurrence), _AWAY_S)
    text = f"{step.host} crashes after {_describe_step(step)}, before it has an answer"
    return Case(part, text, FaultPlan((fault,)), step.at_s + _AWAY_S)


def _lost_answer(part: int, step: ProgramStep) -> Case:
    """Return the case in which a request succeeds, but its response is lost."""
    start = At(round(max(0.0, step.at_s - _BEFORE_S), 6))
    text = f"{step.host} crashes before it has answer {step.occurrence} of {step.resource}"
    fault = Bounce(step.host, start=start, end=For(_AWAY_S))
    return Case(part, text, FaultPlan((fault,)), step.at_s + _AWAY_S)


def _unnoticed_deletion_case(part: int, step: ProgramStep, host: str) -> Case:
    start = At(round(max(0.0, step.at_s - _UNNOTICED_S), 3))
    text = f"{host} is down while {step.resource} are deleted"
    fault = Bounce(host, start=start, end=For(_AWAY_S))
    return Case(part, text, FaultPlan((fault,)), start.seconds + _AWAY_S)


def _stale_cache_case(part: int, step: ProgramStep, target: Target) -> Case:
    start = written(target, step.verb, step.resource, step.occurrence)
    answered = attrs.evolve(start, delay=_UNNOTICED_S)
    text = (
        f"{step.host} restarts after {_describe_step(step)}, and reads caches that do not have it"
    )
    plan = FaultPlan((late_caches(start, _LATE_S), target.restarted(answered)))
    return Case(part, text, plan, step.at_s + _LATE_S)


def _late_watch_case(part: int, step: ProgramStep, target: Target) -> Case:
    start = written(target, step.verb, step.resource, step.occurrence)
    text = f"the watches of {step.host} are late from {_describe_step(step)} on"
    return Case(part, text, FaultPlan((late_watches(target, start),)), step.at_s + _LATE_S)


def _conflict_case(part: int, step: ProgramStep, target: Target, last_s: float) -> Case:
    lasts_s = last_s + _LATE_S
    text = f"another client changes {step.resource} right before each update by {step.host}"
    plan = FaultPlan((conflicts(target, step.resource, lasts_s),))
    return Case(part, text, plan, lasts_s)


def _two_leaders(part: int, step: ProgramStep, target: Target) -> Case:
    """Return the case in which a write arrives after another replica has become the leader."""
    fields = {"verb": step.verb, "resource": step.resource}
    request = Messages("api.request", target.writers, f"*/{APISERVER}*", fields)
    start = At(round(max(0.0, step.at_s - _ON_ITS_WAY_S), 6))
    plan = FaultPlan(
        (
            Hold(request, start=start, end=For(_TAKEOVER_S)),
            Pause(step.host, start=At(round(step.at_s, 6)), end=For(_LEADER_AWAY_S)),
        )
    )
    text = (
        f"{step.host} stands still, and its {_describe_step(step)} arrives {_TAKEOVER_S:g} s later"
    )
    return Case(part, text, plan, step.at_s + _TAKEOVER_S)
