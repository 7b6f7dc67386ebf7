"""Storms: random faults and knobs, derived from the seed.

It is swarm testing at three levels (Groce et al., ISSTA 2012; FoundationDB's knobs): which patterns
are used with which weights, how many faults there are and how strong, and which settings have
extreme values. The result is an ordinary plan, which can be printed, replayed and shrunk.
"""

from collections.abc import Sequence
from difflib import get_close_matches
from functools import cache
from typing import Any, Final

import attrs

from kactors.cluster.custom_controllers import CustomController, controller_hosts
from kactors.cluster.errors import InvalidTopology
from kactors.cluster.knobs import KNOBS
from kactors.cluster.topology import Topology
from kactors.faults.checks import as_call, name_tuple
from kactors.faults.fault import Fault
from kactors.faults.host import Bounce, Pause, Restart
from kactors.faults.names import name_of
from kactors.faults.plan import FaultPlan
from kactors.faults.when import At, For
from kactors.interpreter import classes
from kactors.runtime.random import Random, stream
from kactors.scenario.errors import InvalidScenario
lazy from kactors.apiserver.authentication.tokens import TokenAuthority
lazy from kactors.cluster.components import masters, nodes
lazy from kactors.cluster.plan import Blueprint
lazy from kactors.faults.disk import LoseDisk
lazy from kactors.faults.network import Isolate
lazy from kactors.scenario.storms.draw import Draw, FaultPattern
lazy from kactors.scenario.storms.fault_budget import FaultBudget
lazy from kactors.scenario.storms.fault_patterns import FAULT_PATTERNS, POD_PATTERNS
lazy from kactors.scenario.storms.member_faults import MEMBER_PATTERNS, member_fault
lazy from kactors.scenario.storms.outages import Moment, outage
lazy from kactors.scenario.zones import can_grow

__all__ = ["Drawn", "Storm", "controller_faults", "storm_fault_names"]

_LENGTHS: Final = (1, 3, 6, 12, 24)
_WEIGHT_MAX: Final = 100
#: The pattern that is aimed at the steps of the script.
OUTAGE: Final = "outage"
#: The pattern that adds a stopped process or a power loss of several masters to some runs.
MEMBER_FAULT: Final = "member-fault"
_MEMBER_FAULTS: Final = 0.3
#: Share of the runs with an outage, and of these the share without any other fault.
_OUTAGES: Final = 0.3
_ALONE: Final = 0.5
#: Share of the runs in which knobs are turned, and of the knobs that then are.
_TURNED: Final = 0.5
_EACH: Final = 0.15


@classes.frozen
class Drawn:
    """The fault plan and the knobs of a storm.

    Attributes:
        plan: of faults.
        knobs: settings at their extremes.
    """

    plan: FaultPlan
    knobs: tuple[tuple[str, Any], ...]


def _patterns() -> "dict[str, FaultPattern]":
    return {**FAULT_PATTERNS, **MEMBER_PATTERNS, **POD_PATTERNS}


def _usual_patterns() -> tuple[str, ...]:
    return (*FAULT_PATTERNS, OUTAGE, MEMBER_FAULT)


@cache
def storm_fault_names() -> tuple[str, ...]:
    """Return the name of every fault that a storm can have."""
    return (*_patterns(), OUTAGE, MEMBER_FAULT)


@classes.frozen(repr=False)
class Storm:
    """Random faults and settings, drawn from the seed of each run.

    Attributes:
        patterns: the names of the faults to draw from, as in ``--fault``. By default all but
            ``kill``, ``reset``, ``kill-process``, ``out-of-memory``, ``volume-full``, ``stop``,
            ``deaf``, ``mute``, ``clock-back``, ``disk-error``, ``bounce-majority`` and
            ``bounce-all``.
        most: the largest number of patterns, not counting ``outage`` and ``member-fault``; a run
            never has more than 24.
        knobs: whether settings of the components are randomized, too.
    """

    patterns: tuple[str, ...] = attrs.field(factory=_usual_patterns, converter=name_tuple)
    most: int = attrs.field(default=24, kw_only=True)
    knobs: bool = attrs.field(default=True, kw_only=True)

    @patterns.validator
    def _check_patterns(self, attribute: object, value: tuple[str, ...]) -> None:
        del attribute
        for name in value:
            if name not in storm_fault_names():
                near = get_close_matches(name, storm_fault_names(), n=1) or storm_fault_names()
                raise InvalidScenario(
                    f"a storm has no {name!r}: did you mean {' or '.join(map(repr, near))}?",
                    literal=name,
                )
        if not value:
            raise InvalidScenario(
                "the storm has no patterns: name some, or omit the argument to use all"
            )

    @most.validator
    def _check_most(self, attribute: object, value: int) -> None:
        del attribute
        if value < 1:
            raise InvalidScenario(f"most is {value!r}: give at least 1, or a FaultPlan()")

    def __repr__(self) -> str:
        return as_call(self, patterns=_usual_patterns())

    def draw(
        self,
        seed: int,
        name: str,
        topology: Topology,
        chaos_s: float,
        *,
        unlimited: bool,
        later_seeds: Sequence[tuple[int, int]] = (),
        moments: "Sequence[Moment]" = (),
    ) -> Drawn:
        """Return the random fault plan and knobs for a seed.

        Args:
            topology: the topology of the cluster, whose own knobs are not changed.
            chaos_s: the end of the chaos phase.
            unlimited: whether more masters may be down than a quorum tolerates.
            later_seeds: times in seconds, each with the seed for the faults that begin after it.
            moments: the steps of the script, at which outages are aimed.
        """
        budget = FaultBudget(topology.master_names, unlimited=unlimited)
        draw = Draw(stream(seed, "outage", name), topology, budget, chaos_s)
        groups = self._draw_faults(draw, seed, name, moments)
        for at_s, later_seed in later_seeds:
            budget.forget_after(at_s)
            draw = Draw(stream(later_seed, "outage", name), topology, budget, chaos_s, at_s)
            later = self._draw_faults(draw, later_seed, name, moments)
            groups = [_cut_off(group, at_s) for group in groups]
            groups += [[fault for fault in group if _begins_after(fault, at_s)] for group in later]
        knobs = topology.knobs
        if self.knobs:
            knobs = self._draw_knobs(stream(seed, "knobs", name), topology)
        return Drawn(FaultPlan(tuple(fault for group in groups for fault in group)), knobs)

    def _draw_faults(
        self, draw: "Draw", seed: int, name: str, moments: "Sequence[Moment]"
    ) -> list[Sequence[Fault]]:
        """Return the faults of each drawn pattern; in some runs an outage, alone or among others.

        The outage, the member fault and the usual faults each have their own random stream, so that
        leaving one of them out does not change the others.

        Args:
            draw: for the outage.
            seed: the seed of the other streams.
            name: the name of the scenario.
            moments: the steps of the script.
        """
        groups: list[Sequence[Fault]] = []
        only = set(self.patterns) == {OUTAGE}
        if only or (OUTAGE in self.patterns and draw.chance.chance(_OUTAGES)):
            groups.append(outage(draw, moments))
            if only or draw.chance.chance(_ALONE):
                return groups
        if has_usual := bool(set(self.patterns) - {OUTAGE, MEMBER_FAULT}):
            usual = attrs.evolve(draw, chance=stream(seed, "storm", name))
            groups += self._draw_usual_faults(usual)
        chance = stream(seed, "member fault", name)
        if MEMBER_FAULT in self.patterns and (not has_usual or chance.chance(_MEMBER_FAULTS)):
            groups.append(member_fault(attrs.evolve(draw, chance=chance)))
        return groups

    def _draw_usual_faults(self, draw: "Draw") -> list[Sequence[Fault]]:
        chance = draw.chance
        weights = self._weights(chance)
        length = min(self.most, _LENGTHS[chance.below(len(_LENGTHS))])
        groups: list[Sequence[Fault]] = []
        for _ in range(length):
            (pattern,) = chance.choices(list(weights), list(weights.values()))
            groups.append(_patterns()[pattern](draw))
        return groups

    def _weights(self, chance: Random) -> dict[str, int]:
        """Return the enabled patterns with their random weights."""
        usual = [name for name in self.patterns if name not in {OUTAGE, MEMBER_FAULT}]
        count = 1 + chance.below(len(usual))
        chosen = chance.sample(usual, count)
        return {name: 1 + chance.below(_WEIGHT_MAX) for name in chosen}

    def _draw_knobs(self, chance: Random, topology: Topology) -> tuple[tuple[str, Any], ...]:
        """Return random extreme values for some knobs that are valid together."""
        turned = dict(topology.knobs)
        if not chance.chance(_TURNED):
            return tuple(sorted(turned.items()))
        for name, knob in KNOBS.items():
            if not chance.chance(_EACH) or name in turned:
                continue
            value = knob.extremes[chance.below(len(knob.extremes))]
            if not unmet_need(topology, name) and _knobs_are_valid(
                topology, turned | {name: value}
            ):
                turned[name] = value
        return tuple(sorted(turned.items()))


def unmet_need(topology: Topology, knob: str) -> str:
    """Return what a topology needs to have the component of a knob; empty if it has that."""
    if knob.startswith("autoscaler.") and not can_grow(topology):
        return "`cloud: true` and a pool with `most`"
    return "`cloud: true`" if knob.startswith("cloud.") and topology.cloud is None else ""


def _begins_after(fault: Fault, at_s: float) -> bool:
    return isinstance(fault.start, At) and fault.start.seconds > at_s


def _cut_off(group: Sequence[Fault], at_s: float) -> list[Fault]:
    """Return the faults of a pattern that begin up to a time, and those that repair their host.

    The budget relies on these: a crashed master is restarted, and a corrupted disk is replaced.
    """
    if all(_begins_after(fault, at_s) for fault in group):
        return []
    return [
        fault
        for fault in group
        if isinstance(fault, Restart | LoseDisk) or not _begins_after(fault, at_s)
    ]


def _knobs_are_valid(topology: Topology, knobs: dict[str, Any]) -> bool:
    """Return whether components accept these knobs together."""
    try:
        blueprint = Blueprint(attrs.evolve(topology, knobs=knobs), TokenAuthority.from_seed(0))
        blueprint.check_knobs()
        for components in (masters, nodes):
            next(iter(components(blueprint)), None)
    except InvalidTopology:
        return False
    return True


#: Maximum faults for each host.
_MOST: Final = 2
_LONGEST_S: Final = 30.0


def controller_faults(
    storm: Storm, seed: int, name: str, controllers: Sequence[CustomController], chaos_s: float
) -> FaultPlan:
    """Return random bounces, isolations and pauses of the controllers' hosts, if a storm has such.

    They have their own random stream, so that they do not change the other faults of a seed.

    Args:
        chaos_s: the time at which all faults must have ended.
    """
    faults: list[Fault] = []
    for host in controller_hosts(controllers):
        chance = stream(seed, "controller faults", name, host)
        for _ in range(chance.below(_MOST + 1)):
            kind = (Bounce, Isolate, Pause)[chance.below(3)]
            length_s = min(_LONGEST_S, chaos_s) * (0.1 + 0.8 * chance.random())
            start_s = (chaos_s - length_s) * chance.random()
            faults.append(kind(host, start=At(round(start_s, 3)), end=For(round(length_s, 3))))
    return FaultPlan(tuple(fault for fault in faults if name_of(type(fault)) in storm.patterns))
