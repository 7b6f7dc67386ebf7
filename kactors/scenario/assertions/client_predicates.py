"""Predicates about the cluster's users: were their calls and requests answered?

They only consider calls that began in the period in which their goal is judged, so nothing that
happened before a fault counts afterwards. They are `Undecided` while there are too few calls.
"""

from collections.abc import Iterable, Iterator
from math import inf

import attrs

from kactors.actors.supervision import above
from kactors.actors.supervision import share as is_share
from kactors.checking.actions import Get
from kactors.checking.operation import Operation
from kactors.cluster.traffic import Call, CallOutcome, Traffic, service_named
from kactors.interpreter import classes
from kactors.scenario.assertions.predicates import Predicate, Undecided, not_negative
from kactors.scenario.clients import named_port_problem
from kactors.scenario.runner.known_objects import did_you_mean
from kactors.scenario.why.explanation import Explanation
lazy from kactors.scenario.runner.view import View
lazy from kactors.scenario.why.calls import api_problem, explain_calls
lazy from kactors.scenario.why.nodes import master_troubles
lazy from kactors.scenario.why.records import Records


@classes.frozen(repr=False)
class Served(Predicate):
    """A share of the latest calls to a Service was served by one of its pods.

    It considers calls whose outcome is known, whether successful or not, and only after there was
    enough time for one to fail. A call that has hung for a second at the ``until`` of an `Always`
    is judged when it has ended.

    The scenario needs `Calls` of the same Service; without them the predicate is false.

    Attributes:
        service: as in `Calls`.
        share: the minimum share of served calls, from 0 to 1.
        over_s: the length of the time window, which ends now.
        least: the minimum number of calls in that time.

    Raises:
        PolicyError: ``share`` is not from 0 to 1, or ``over_s`` is not positive.

    Example:
        At most one call in twenty may fail in any 30 seconds. `Always` shows a whole run.

        >>> from kactors.scenario import Always, Served
        >>> goal = Always("users hardly notice", Served("web", share=0.95, over_s=30))
    """

    service: str
    share: float = attrs.field(default=1.0, validator=is_share)
    over_s: float = attrs.field(default=10.0, kw_only=True, validator=above(0))
    least: int = attrs.field(default=1, kw_only=True, validator=not_negative)

    def missing(self, view: View) -> str:
        """Describe the calls that were not served."""
        traffic = view.traffic.get(self.service)
        if traffic is None:
            remedy = _misdirected_calls(view, self.service) or "add it to the scenario's `calls`"
            return f"no client calls {self.service}: {remedy}"
        zero_s = view.cluster.world.time - view.now_s
        first_s, until_s = zero_s + view.since_s, min(traffic.decided_s, zero_s + view.until_s)
        since_s = max(first_s, until_s - self.over_s)
        calls = list(_between(traffic, since_s, until_s))
        if len(calls) < self.least:
            text = f"{self.service} was called {len(calls)} times instead of {self.least}"
            return Undecided(text) if until_s - self.over_s < first_s else text
        needed_s = min(self.over_s, traffic.target.timeout_seconds)
        if calls and until_s - since_s < needed_s:
            text = f"only {until_s - since_s:.1f} s of the necessary {needed_s:g} s"
            return Undecided(f"{self.service} was called for {text}")
        lost = [call for call in calls if call.outcome is not CallOutcome.SERVED]
        if not lost or (len(calls) - len(lost)) / len(calls) >= self.share:
            return ""
        return f"{len(lost)} of {len(calls)} calls of {self.service} were not served"

    def unmatched(self, view: View) -> str:
        """Describe a Service that no client calls."""
        if self.service in view.traffic:
            return ""
        return f"no Calls of `{self.service}`{_suggestion(view, self.service, view.traffic)}"

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain the calls that were not served."""
        return _explain_calls(view, records, self.service, self.over_s, inf)


@classes.frozen(repr=False)
class FasterThan(Predicate):
    """A share of the latest calls to a Service, or of a client's operations, ended within a time.

    A call that failed, or is still waiting after that time, counts as slow.

    Attributes:
        service: a Service as in `Calls`, or the name of a function of `Clients`.
        seconds: the longest acceptable latency.
        share: the minimum share of calls that must be this fast, from 0 to 1.
        over_s: the length of the time window.
    """

    service: str
    seconds: float = attrs.field(validator=above(0))
    share: float = attrs.field(default=0.99, kw_only=True, validator=is_share)
    over_s: float = attrs.field(default=10.0, kw_only=True, validator=above(0))

    def missing(self, view: View) -> str:
        """Describe the calls that were slow or failed."""
        if unmatched := self.unmatched(view):
            return unmatched
        latencies = list(self._latencies(view))
        if not latencies:
            return Undecided(f"no call of {self.service} has ended in {self.over_s:g} s")
        slow = [took_s for took_s in latencies if took_s > self.seconds]
        if (len(latencies) - len(slow)) / len(latencies) >= self.share:
            return ""
        answered = [took_s for took_s in slow if took_s < inf]
        parts = [f"{len(answered)} took up to {max(answered):.3g} s"] if answered else []
        parts += [f"{slow.count(inf)} got no answer in time"] if inf in slow else []
        return (
            f"of {len(latencies)} calls of {self.service}, {' and '.join(parts)}; "
            f"{self.share * 100:g}% should take at most {self.seconds:g} s"
        )

    def _latencies(self, view: View) -> Iterator[float]:
        """Yield the latency of each call in the period; infinite if it has had no answer."""
        if (traffic := view.traffic.get(self.service)) is not None:
            zero_s = view.cluster.world.time - view.now_s
            until_s = min(traffic.decided_s, zero_s + view.until_s)
            since_s = max(zero_s + view.since_s, until_s - self.over_s)
            for call in _between(traffic, since_s, until_s):
                yield call.seconds if call.outcome is CallOutcome.SERVED else inf
            return
        until_s = view.now_s - self.seconds  # a later operation may still end in time
        since_s = max(view.since_s, until_s - self.over_s)
        for history in view.histories[self.service]:
            for operation in reversed(history.operations):
                began_s = view.clock.seconds(operation.call_ns)
                if began_s < since_s:
                    break
                if began_s <= until_s:
                    end_ns = operation.return_ns if operation.error is None else None
                    yield inf if end_ns is None else (end_ns - operation.call_ns) / 1e9

    def unmatched(self, view: View) -> str:
        """Describe a name that neither `Calls` nor `Clients` have."""
        known = (*view.traffic, *view.histories)
        if self.service in known:
            return ""
        return f"no Calls or Clients `{self.service}`{_suggestion(view, self.service, known)}"

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain the calls that were slow or failed."""
        return _explain_calls(view, records, self.service, self.over_s, self.seconds)


def _suggestion(view: View, service: str, known: Iterable[str]) -> str:
    """Return advice to append to a message about a Service that no client calls; may be empty."""
    if mistake := _misdirected_calls(view, service):
        return f"; {mistake}"
    return did_you_mean(service, known)


def _misdirected_calls(view: View, service: str) -> str:
    """Describe calls that were meant for an existing Service, but do not reach it; may be empty."""
    namespace, _, name = service_named(service).partition("/")
    existing = set(view.known.names("services"))
    if (namespace, name) not in existing:
        return ""
    for called in view.traffic:
        if called.startswith(f"{service}:") and (problem := named_port_problem(called)):
            return f"in `calls`, {problem}"
        called_namespace, _, called_name = service_named(called).partition("/")
        if called_name == name and (called_namespace, name) not in existing:
            return (
                f"the clients call `{name}` in namespace `{called_namespace}`, which has no such "
                f"Service: write `{namespace}/{name}` in `calls`"
            )
    return ""


def _explain_calls(
    view: View, records: Records, service: str, over_s: float, longest_s: float
) -> Explanation:
    """Explain the latest calls that have failed, or have taken longer than a time."""
    if (traffic := view.traffic.get(service)) is None:
        return Explanation()
    zero_s = view.cluster.world.time - view.now_s
    until_s = min(traffic.decided_s, zero_s + view.until_s)
    # A goal may be reported in the second after its deadline, when the window has moved on.
    calls = _between(traffic, max(zero_s + view.since_s, until_s - over_s - 1), until_s)
    bad = [one for one in calls if one.outcome is not CallOutcome.SERVED or one.seconds > longest_s]
    return explain_calls(records, bad)


def _between(traffic: Traffic, since_s: float, until_s: float) -> Iterator[Call]:
    """Yield the calls that began between two instants, the latest first.

    They are sorted by their ends.
    """
    for call in reversed(traffic.latest):
        if call.began_s + call.seconds < since_s:
            return
        if since_s <= call.began_s <= until_s:
            yield call


def _answered(view: View, since_s: float) -> Iterator[Operation]:
    """Yield the operations of clients that were answered since an instant, the latest first."""
    for operation in reversed(view.operations):
        if operation.return_ns is None:
            continue
        if view.clock.seconds(operation.return_ns) < since_s:
            return
        if operation.error is None:
            yield operation


def _latest_error(view: View, since_s: float) -> str:
    """Return the latest error of a client's operation since an instant; empty if there is none."""
    for operation in reversed(view.operations):
        if operation.return_ns is not None and view.clock.seconds(operation.return_ns) < since_s:
            break
        if operation.error is not None:
            return operation.error
    return ""


@classes.frozen(repr=False)
class ApiClientPredicate(Predicate):
    """A condition on the requests of the API's clients."""

    def unmatched(self, view: View) -> str:
        """Say so if the scenario has no clients of the API."""
        if view.api_clients or view.operations:
            return ""
        return "there are no clients of the API; add api_clients=ApiClients(3) to the scenario"

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain the troubles of the masters in the time window."""
        since_s = max(view.since_s, view.now_s - getattr(self, "over_s", 0.0))
        return Explanation.of(master_troubles(records, since_s, view.now_s))


@classes.frozen(repr=False)
class ApiAnswers(ApiClientPredicate):
    """Clients of the API got answers recently.

    Attributes:
        least: the minimum number of answers.
        over_s: the length of the time window, which ends now.
        writes: count only writes.
    """

    least: int = attrs.field(default=1, validator=not_negative)
    over_s: float = attrs.field(default=5.0, kw_only=True, validator=above(0))
    writes: bool = attrs.field(default=False, kw_only=True)

    def missing(self, view: View) -> str:
        """Describe how many requests were answered, and why not more."""
        if none := self.unmatched(view):
            return none
        since_s = max(view.since_s, view.now_s - self.over_s)
        count = sum(
            view.clock.seconds(operation.call_ns) >= view.since_s
            and not (self.writes and isinstance(operation.action, Get))
            for operation in _answered(view, since_s)
        )
        if count >= self.least:
            return ""
        noun = "writes" if self.writes else "requests"
        text = (
            f"the API answered {count} {noun} in {view.now_s - since_s:g} s, and should answer "
            f"{self.least}"
        )
        if view.records is not None and (why := api_problem(view.records, since_s, view.now_s)):
            text = f"{text}: {why}"
        elif error := _latest_error(view, since_s):
            text = f"{text}: {error}"
        return Undecided(text) if view.now_s - self.over_s < view.since_s else text


@classes.frozen(repr=False)
class NoWriteAcknowledged(ApiClientPredicate):
    """No write by a client of the API was acknowledged recently.

    Attributes:
        over_s: the length of the time window, which ends now.
    """

    over_s: float = attrs.field(default=1.0, validator=above(0))

    def missing(self, view: View) -> str:
        """Describe the latest write that was acknowledged."""
        if none := self.unmatched(view):
            return none
        for operation in _answered(view, view.now_s - self.over_s):
            if not isinstance(operation.action, Get) and operation.result is not False:
                client, action = operation.client, operation.action
                text = f"the API told {client} that {action} succeeded, but should not have"
                assert operation.return_ns is not None, "it was answered"
                early = view.clock.seconds(operation.return_ns) < view.since_s
                return Undecided(text) if early else text
        if view.now_s < self.over_s:
            return Undecided(f"the clients have run for only {view.now_s:g} s")
        return ""
