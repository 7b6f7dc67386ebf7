"""Predicates about what containers do: the lines that they log, and their restarts."""

import re
from functools import partial

import attrs

from kactors.actors.supervision import at_least
from kactors.api.meta import uid_of
from kactors.interpreter import classes
from kactors.scenario.assertions.predicates import PodPredicate
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.runner.known_objects import did_you_mean
from kactors.scenario.why.explanation import Explanation
lazy from kactors.scenario.runner.logs import SourceLog
lazy from kactors.scenario.runner.view import View
lazy from kactors.scenario.why.containers import restarts, termination
lazy from kactors.scenario.why.pods import about_pods
lazy from kactors.scenario.why.records import Records, container_statuses

_LINE_SHOWN = 200


@classes.frozen(repr=False)
class Logged(PodPredicate):
    """A container or program has printed a matching line during the goal's period.

    A goal that begins at time 0 also sees the lines that were printed while the cluster booted. Use
    `Not` to forbid a line.

    Attributes:
        prefix: as in `Running`, or the name of a program or client.
        pattern: a regular expression that is searched in each line.
        container: the name of the container; any by default.
    """

    prefix: str
    pattern: str = attrs.field()
    container: str = attrs.field(default="", kw_only=True)
    namespace: str = attrs.field(default="default", kw_only=True)

    @pattern.validator
    def _check_pattern(self, attribute: object, value: str) -> None:
        del attribute
        try:
            re.compile(value)
        except (re.error, TypeError) as problem:
            raise InvalidScenario(
                f"{value!r} is not a regular expression ({problem}): for plain text, use "
                "re.escape(text)",
                literal=str(value),
            ) from None

    def _selects(self, view: View, log: SourceLog) -> bool:
        namespace = log.namespace or self.namespace  # a program has none
        return self._counts(view, namespace, log.owner) and self.container in ("", log.container)

    def _first_match(self, view: View) -> tuple[SourceLog, str] | None:
        selects = partial(self._selects, view)
        return view.logs.search(self, selects, self.pattern, view.since_s).first

    def missing(self, view: View) -> str:
        """Say that no such line was printed."""
        if self._first_match(view) is not None:
            return ""
        text = f"no line of {self.prefix}* matches {self.pattern!r}"
        return ": ".join(filter(None, (text, self.unmatched(view))))

    def evidence(self, view: View) -> str:
        """Return the first matching line."""
        match = self._first_match(view)
        if match is None:
            return ""
        log, line = match
        return f"{log.name} printed: {log.redactor.mask(line)[:_LINE_SHOWN]}"

    def unmatched(self, view: View) -> str:
        """Describe a name that nothing has, or containers that have printed nothing at all."""
        logs = view.logs.sources
        if any(self._selects(view, log) for log in logs):
            return ""
        if any(host.startswith(self.prefix) for host in view.cluster.world.hosts):
            return f"`{self.prefix}` has printed nothing"
        if no_pod := view.known.no_pod_named(self.namespace, self.prefix):
            return no_pod
        containers = [log.container for log in logs if self._counts(view, log.namespace, log.owner)]
        if containers:
            return f"no log of a container `{self.container}`" + did_you_mean(
                self.container, containers
            )
        return (
            f"the pods of `{self.prefix}` have printed nothing; a container has a log only if it "
            "runs from its image, or has the behaviour `log`"
        )


@classes.frozen(repr=False)
class Restarts(PodPredicate):
    """Containers have been restarted at most a number of times during the goal's period.

    The restarts of all the pods are added up. A pod that replaces a deleted one does not count as a
    restart.

    Attributes:
        prefix: a workload, as ``db`` or ``statefulset/db``, or else how the pods' names begin.
        at_most: the highest acceptable number of restarts.
    """

    prefix: str
    at_most: int = attrs.field(default=0, kw_only=True, validator=at_least(0))
    namespace: str = attrs.field(default="default", kw_only=True)

    def missing(self, view: View) -> str:
        """Describe the restarts, with the end of the container that was restarted last."""
        assert view.records is not None, "every run of a scenario has records"
        count, latest = 0, (0, "")
        for namespace, name in view.known.names("pods"):
            if not self._counts(view, namespace, name):
                continue
            counted: dict[tuple[str, str], int] = {}
            for change in view.records.history("pods", namespace, name):
                for status in container_statuses(change.after or {}):
                    key = uid_of(change.after or {}), status["name"]
                    new = status.get("restartCount", 0) - counted.get(key, 0)
                    counted[key] = counted.get(key, 0) + max(new, 0)
                    if new > 0 and view.clock.seconds(change.at_ns) >= view.since_s:
                        count += new
                        ended = termination(view.records, status)
                        latest = max(latest, (change.at_ns, f"pod {name}: {ended}"))
        if count <= self.at_most:
            return ""
        times = "once" if count == 1 else f"{count} times"
        return (
            f"containers of {self.prefix}* were restarted {times}, and at most {self.at_most} may "
            f"be; the latest was in {latest[1].removesuffix(': ')}"
        )

    def explanation(self, view: View, records: Records) -> Explanation:
        """Explain the restarts."""
        ends = (
            (life, end)
            for life in self._lives(view, records)
            for at_s, _, end in restarts(records, life, last=self.at_most + 1)
            if at_s >= view.since_s
        )
        return about_pods(records, ends)
