"""The interface of the predicates in goals, and their combinations: `AllOf`, `AnyOf` and `Not`.

A predicate is a frozen attrs class below `Predicate` with one method, which returns what is missing
in a `View`. It never sends a message and has no state. One that names objects also defines
`Predicate.unmatched`, so that a misspelt name cannot pass as a goal that held.

The built-in predicates are in the other modules of this package. Users write theirs in the same
way.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Any, ClassVar

import attrs

from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.faults.checks import as_call
from kactors.interpreter import classes
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.runner.known_objects import did_you_mean
from kactors.scenario.why.explanation import Explanation
lazy from kactors.scenario.runner.ground_truth import Name
lazy from kactors.scenario.runner.view import View
lazy from kactors.scenario.why.lives import PodLife, lives_in
lazy from kactors.scenario.why.objects import WORKLOAD_RESOURCES
lazy from kactors.scenario.why.records import Records
lazy from kactors.scenario.why.workloads import explain_shortages, workload_named, workloads_of


def not_negative(predicate: object, field: Any, value: Any) -> None:
    """Validate a minimum of a predicate, which anything would reach if it were negative."""
    if isinstance(value, int | float) and value < 0:
        raise InvalidScenario(
            f"{type(predicate).__name__}.{field.name} is {value}, and a negative minimum is always "
            "reached, so it would test nothing: give 0 or more"
        )


@classes.frozen(repr=False)
class Predicate(ABC):
    """A condition on the state of a cluster."""

    #: Whether it reads what only the level of detail ``exact`` has; a run with it is then exact.
    needs_exact: ClassVar[bool] = False
    #: Whether it describes a problem, so that `explanation` says why it holds, and not why it
    #: fails.
    _describes_problem: ClassVar[bool] = False

    def __repr__(self) -> str:
        return as_call(self)

    @abstractmethod
    def missing(self, view: View) -> str:
        """Return why the predicate does not hold; an empty string if it holds.

        `Undecided` if it is too early to decide: then the goal is neither met nor violated.
        """

    def unmatched(self, view: View) -> str:
        """Describe the objects of the predicate that never existed in the run; empty if all did.

        The text becomes a gap, such as "no Deployment ``wbe``; did you mean ``web``?".
        """
        del view
        return ""

    def evidence(self, view: View) -> str:
        """Describe why the predicate holds, for the message of a `Not`; may be empty."""
        del view
        return ""

    def tests_nothing(self, view: View) -> bool:
        """Return whether a goal with only this predicate counts as not judged."""
        return bool(self.unmatched(view))

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain why a goal has failed; without a result, the pods in its text are explained."""
        del view, records
        return Explanation()


class PodPredicate(Predicate):
    """A condition on the pods that a prefix selects."""

    __slots__ = ()
    prefix: str
    namespace: str

    def _counts(self, view: View, namespace: str, pod: str) -> bool:
        return namespace == self.namespace and view.known.selects(self.prefix, (namespace, pod))

    def unmatched(self, view: View) -> str:
        """Describe a prefix that no pod has had."""
        return view.known.no_pod_named(self.namespace, self.prefix)

    def _lives(self, view: View, records: Records) -> list[PodLife]:
        lives = lives_in(records, self.namespace, view.now_s)
        return [life for life in lives if self._counts(view, self.namespace, name_of(life.last))]

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain the workloads of the pods; only the one with that name, if that lacks pods."""
        return self._shortages(view, records, None)

    def _shortages(self, view: View, records: Records, wanted: int | None) -> Explanation:
        """Return `explanation`, given the number of pods that are needed in all."""
        kind, _, name = self.prefix.removesuffix("-").rpartition("/")
        resources, now_s = [f"{kind}s"] if kind else WORKLOAD_RESOURCES, view.now_s
        workloads = workloads_of(records, (life.last for life in self._lives(view, records)), now_s)
        counts_old = wanted is not None
        wanted = wanted if len(workloads) <= 1 else None
        explain = partial(
            explain_shortages, records, at_s=now_s, wanted=wanted, counts_old=counts_old
        )
        own = workload_named(records, self.namespace, name, now_s, resources)
        return explain([own]) or explain(workloads)


class Undecided(str):
    """The result of a predicate that is neither true nor false yet, with the reason."""

    __slots__ = ()


def stored(view: View, resource: str) -> dict[Name, Object]:
    """Return the objects of a resource. Raises: `InvalidScenario`, if there is no such resource."""
    try:
        return view.truth.objects(resource)
    except KeyError:
        hint = did_you_mean(resource.lower(), view.truth.names())
        text = f"there is no resource {resource!r}: give the plural in lower case{hint}"
        raise InvalidScenario(text) from None


def _joined(separator: str, texts: Iterable[str]) -> str:
    """Join texts; the result is undecided if one of them is."""
    parts = tuple(texts)
    joined = separator.join(parts)
    return Undecided(joined) if any(isinstance(part, Undecided) for part in parts) else joined


def _predicate_tuple(predicates: tuple[Predicate, ...]) -> tuple[Predicate, ...]:
    return tuple(predicates)


@classes.frozen(repr=False)
class AllOf(Predicate):
    """All of several predicates hold."""

    predicates: tuple[Predicate, ...] = attrs.field(converter=_predicate_tuple)

    def missing(self, view: View) -> str:
        """Return the reasons of all predicates that do not hold."""
        texts = [text for predicate in self.predicates if (text := predicate.missing(view))]
        definite = [text for text in texts if not isinstance(text, Undecided)]
        return _joined("; ", definite or texts)

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain the predicates that do not hold."""
        return _explanation_of_failed(self.predicates, view, records)


def _explanation_of_failed(parts: Iterable[Predicate], view: View, records: Records) -> Explanation:
    texts = [(part, part.missing(view)) for part in parts]
    failed = (part for part, text in texts if text and not isinstance(text, Undecided))
    return Explanation.merged(part.explanation(view, records) for part in failed)


@classes.frozen(repr=False)
class AnyOf(Predicate):
    """At least one of several predicates holds."""

    predicates: tuple[Predicate, ...] = attrs.field(converter=_predicate_tuple)

    def missing(self, view: View) -> str:
        """Return the reasons of all predicates, if none holds."""
        texts = [predicate.missing(view) for predicate in self.predicates]
        return _joined(" and ", texts) if all(texts) else ""

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain all predicates."""
        return _explanation_of_failed(self.predicates, view, records)


@classes.frozen(repr=False)
class Not(Predicate):
    """Another predicate does not hold."""

    predicate: Predicate

    def missing(self, view: View) -> str:
        """Describe the other predicate if it holds."""
        missing = self.predicate.missing(view)
        if isinstance(missing, Undecided):
            return missing
        if missing:
            return ""
        return self.predicate.evidence(view) or f"{self.predicate} is true, but should be false"

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain a problem that should not have occurred."""
        if self.predicate._describes_problem:
            return self.predicate.explanation(view, records)
        return Explanation()


def leaves_of(predicate: Predicate) -> list[Predicate]:
    """Return the predicates in a predicate that combine no others."""
    return [part for part in parts_of(predicate) if not isinstance(part, (AllOf, AnyOf, Not))]


def with_leaves(predicate: Predicate, change: Callable[[Predicate], Predicate]) -> Predicate:
    """Return a predicate with ``change(part)`` for each part that combines no others."""
    if isinstance(predicate, (AllOf, AnyOf)) and type(predicate) in {AllOf, AnyOf}:
        return type(predicate)(tuple(with_leaves(part, change) for part in predicate.predicates))
    if type(predicate) is Not:
        return Not(with_leaves(predicate.predicate, change))
    return change(predicate)


def parts_of(predicate: Predicate) -> Iterator[Predicate]:
    """Yield a predicate and the predicates that it combines."""
    yield predicate
    if isinstance(predicate, (AllOf, AnyOf)):
        for part in predicate.predicates:
            yield from parts_of(part)
    elif isinstance(predicate, Not):
        yield from parts_of(predicate.predicate)
