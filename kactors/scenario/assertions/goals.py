"""Goals of a run: what must hold always, or at some time."""

import attrs

from kactors.faults.checks import as_call
from kactors.interpreter import classes
from kactors.scenario.assertions.predicates import Predicate
from kactors.scenario.errors import InvalidScenario


@classes.frozen(repr=False)
class _Goal:
    """A predicate with the time span in which it is evaluated, in seconds of scenario time."""

    name: str
    predicate: Predicate = attrs.field()

    @predicate.validator
    def _require_predicate(self, attribute: object, value: object) -> None:
        del attribute
        if not isinstance(value, Predicate):
            raise InvalidScenario(
                f"the condition of the goal {self.name!r} is {value!r}: give a predicate, such as "
                "Ready('web')"
            )

    def __repr__(self) -> str:
        return as_call(self)


@classes.frozen(repr=False)
class Always(_Goal):
    """A safety goal: the predicate holds in every second of a time span.

    If the predicate is false in one of these seconds, the verdict of the run is ``violated``; no
    exception is raised.

    Attributes:
        name: the name in reports.
        predicate: the condition.
        after: the time from which it must hold.
        until: the time until which it must hold, and the run goes on; by default its end.
        baseline: whether it is meant to end before the first fault or step, which is else a gap.

    Raises:
        InvalidScenario: ``predicate`` is not a `Predicate`, or ``until`` is before ``after``.

    Example:
        >>> from kactors.scenario import Always, Calls, Scale, Scenario, Served, Topology
        >>> from kactors.scenario import deployment, service
        >>> outcome = Scenario(
        ...     name="scaled-to-zero",
        ...     topology=Topology.of(masters=1, nodes=1),
        ...     workload=[deployment("web"), service("web")],
        ...     calls=[Calls("web")],
        ...     script=[Scale("web", replicas=0, at_s=5)],
        ...     goals=[Always("users are served", Served("web"))],
        ... ).run(seed=1)
        >>> outcome.verdict, outcome.violations[0].signature
        ('violated', 'goal: users are served')
    """

    after: float = 0.0
    until: float | None = None
    baseline: bool = attrs.field(default=False, kw_only=True)

    def __attrs_post_init__(self) -> None:
        if self.until is not None and self.until < self.after:
            raise InvalidScenario(
                f"the goal {self.name!r} is checked from {self.after:g} until {self.until:g}: the "
                "end must not be before the start"
            )

    def applies(self, now_s: float) -> bool:
        """Return whether the goal is evaluated at a time."""
        return self.after <= now_s and (self.until is None or now_s <= self.until)


@classes.frozen(repr=False)
class Eventually(_Goal):
    """A liveness goal: the predicate holds at least once in a time span.

    The predicate may become false again afterwards. If it has not held by the deadline, the verdict
    of the run is ``violated``; no exception is raised.

    Attributes:
        name: the name in reports.
        predicate: the condition.
        within: the deadline, in seconds after ``after``; by default the end of the run.
        after: the time from which it is evaluated.
        baseline: whether it is meant to be met before the first fault or step, which is else a gap.

    Raises:
        InvalidScenario: ``predicate`` is not a `Predicate`.

    Example:
        The deadline counts from ``after``. `Scenario` shows a whole run with such a goal.

        >>> from kactors.scenario import Eventually, Ready
        >>> goal = Eventually("web recovers", Ready("web"), after=60, within=30)
        >>> goal.is_late(90), goal.is_late(91)
        (False, True)
    """

    within: float | None = None
    after: float = 0.0
    baseline: bool = attrs.field(default=False, kw_only=True)

    def is_late(self, now_s: float) -> bool:
        """Return whether the time span has passed without success."""
        return self.within is not None and now_s > self.after + self.within


Goal = Always | Eventually
