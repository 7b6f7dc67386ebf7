"""Predicates about a control plane under load: its latency, its memory, and its load's clients."""

import attrs

from kactors.actors.supervision import above
from kactors.actors.supervision import share as is_share
from kactors.interpreter import classes
from kactors.scenario.assertions.client_predicates import ApiClientPredicate
from kactors.scenario.assertions.predicates import Predicate, Undecided
from kactors.scenario.runner.known_objects import did_you_mean
lazy from kactors.scenario.runner.view import View


@classes.frozen(repr=False)
class ApiFasterThan(ApiClientPredicate):
    """The latest requests of the API's clients were answered within a time.

    A request that failed counts as slow, and so does a period in which no request ended.

    Attributes:
        seconds: the longest acceptable latency.
        share: the minimum share of requests that must be this fast, from 0 to 1.
        over_s: the length of the time window, which ends now.
    """

    seconds: float = attrs.field(default=1.0, validator=above(0))
    share: float = attrs.field(default=0.9, kw_only=True, validator=is_share)
    over_s: float = attrs.field(default=5.0, kw_only=True, validator=above(0))

    def missing(self, view: View) -> str:
        """Describe the requests that were slow or failed."""
        if unmatched := self.unmatched(view):
            return unmatched
        since_s = view.now_s - self.over_s
        if since_s < view.since_s:
            return Undecided(f"the API's latency is measured over {self.over_s:g} s")
        took: list[float] = []
        failed, error = 0, ""
        for operation in reversed(view.operations):
            # A write of unknown outcome has no end: it is counted until an older one is reached.
            if (
                operation.return_ns is not None
                and view.clock.seconds(operation.return_ns) < since_s
            ):
                break
            if operation.return_ns is None or operation.error is not None:
                failed, error = failed + 1, error or operation.error or "no answer came"
            else:
                took.append((operation.return_ns - operation.call_ns) / 1e9)
        total = len(took) + failed
        if not total:
            return f"the API answered no request in {self.over_s:g} s"
        slow = sum(seconds > self.seconds for seconds in took)
        if (total - slow - failed) / total >= self.share:
            return ""
        parts = [f"{slow} took up to {max(took):.2g} s"] if slow else []
        parts += [f"{failed} failed ({error})"] if failed else []
        return f"of {total} requests to the API in {self.over_s:g} s, {' and '.join(parts)}"


@classes.frozen(repr=False)
class NoOutOfMemory(Predicate):
    """No control plane process was killed for lack of memory during the goal's period."""

    def missing(self, view: View) -> str:
        """Describe the first process that was killed."""
        overloads = () if view.records is None else view.records.overloads()
        kills = (kill for kill in overloads if kill.kind == "memory")
        return next((kill.text for kill in kills if kill.begin_s >= view.since_s), "")


@classes.frozen(repr=False)
class LoadServed(Predicate):
    """For a share of the clients that generate API load, the latest request has succeeded.

    A watcher counts as served while its watch is open. For other clients only requests that have
    ended count, so one that hangs shows after the load's ``timeout_s``.

    Attributes:
        name: the name of the load.
        share: the minimum share of the clients, from 0 to 1.
    """

    name: str
    share: float = attrs.field(default=1.0, validator=is_share)

    def missing(self, view: View) -> str:
        """Describe the clients that are not served, with the latest error."""
        log = view.load.get(self.name)
        if log is None:
            return (
                f"there is no load {self.name}: add Listers({self.name!r}) or a similar entry to "
                "load"
            )
        problem = f": {log.problem}" if log.problem else ""
        if not log.served:
            return Undecided(f"no running client of {self.name} has ended a request{problem}")
        served, clients = sum(log.served.values()), len(log.served)
        if served / clients >= self.share:
            return ""
        return f"{clients - served} of {clients} clients of {self.name} are not served{problem}"

    def unmatched(self, view: View) -> str:
        """Describe a load that the scenario does not have."""
        if self.name in view.load:
            return ""
        return f"no load `{self.name}`{did_you_mean(self.name, view.load)}"
