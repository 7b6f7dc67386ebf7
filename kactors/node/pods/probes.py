"""Probes: success and failure thresholds.

The other probes begin when a startup probe has succeeded once. The initial result of liveness is
success, of readiness failure, and of startup unknown.

Source: kubernetes pkg/kubelet/prober/worker.go, results/results_manager.go.
"""

from collections.abc import Mapping
from enum import Enum
from typing import Final

import attrs

from kactors.api.objects import Object
from kactors.interpreter import classes
from kactors.node.pods.environment import expand
from kactors.node.runtime.cri import ProbeKind

PROBE_FIELDS: Final[Mapping[ProbeKind, str]] = {
    ProbeKind.STARTUP: "startupProbe",
    ProbeKind.LIVENESS: "livenessProbe",
    ProbeKind.READINESS: "readinessProbe",
}


def probe_of(container: Object, kind: ProbeKind) -> Object | None:
    """Return a container's probe, with ``$(NAME)`` replaced in its command; None if it has none.

    As upstream, only the literal values in ``env`` count: a variable with ``valueFrom`` is empty,
    and one of ``envFrom`` is unknown. Hooks get no such replacement.

    Source: kubernetes pkg/kubelet/container/helpers.go (ExpandContainerCommandOnlyStatic).
    """
    probe: Object | None = container.get(PROBE_FIELDS[kind])
    if probe is None or "exec" not in probe:
        return probe
    values = {entry["name"]: entry.get("value") or "" for entry in container.get("env") or ()}
    command = [expand(word, values) for word in probe["exec"].get("command") or ()]
    return {**probe, "exec": {"command": command}}


class ProbeResult(Enum):
    """The result of a container's probes."""

    UNKNOWN = "unknown"
    SUCCESS = "success"
    FAILURE = "failure"


ProbeResults = Mapping[tuple[str, ProbeKind], ProbeResult]
"""Results by container id and kind; containers without probes are missing."""

_INITIAL: Final = {
    ProbeKind.STARTUP: ProbeResult.UNKNOWN,
    ProbeKind.LIVENESS: ProbeResult.SUCCESS,
    ProbeKind.READINESS: ProbeResult.FAILURE,
}


@classes.define
class ProbeTracker:
    """The state of one probe for one container instance.

    Attributes:
        spec: the ``Probe`` object.
        result: the latest result.
    """

    kind: ProbeKind
    spec: Object
    result: ProbeResult = attrs.field(init=False)
    _last: bool | None = attrs.field(init=False, default=None)
    _run: int = attrs.field(init=False, default=0)

    def __attrs_post_init__(self) -> None:
        self.forget()

    def forget(self) -> None:
        """Go back to the initial result."""
        self.result = _INITIAL[self.kind]

    def go_on_from(self, before: "ProbeTracker") -> None:
        """Take over the counters of the previous container instance, as upstream does.

        A container that was ready before it crashed is ready again after one success.
        """
        self._last, self._run = before._last, before._run

    @property
    def initial_delay(self) -> float:
        """Seconds from the start of the container to the first probe."""
        return float(self.spec.get("initialDelaySeconds") or 0)

    @property
    def period(self) -> float:
        """Seconds between two executions."""
        return float(self.spec.get("periodSeconds") or 10)

    def note(self, *, success: bool) -> bool:
        """Record one execution; return whether the result has changed."""
        self._run = self._run + 1 if success is self._last else 1
        self._last = success
        name = "successThreshold" if success else "failureThreshold"
        threshold = self.spec.get(name) or (1 if success else 3)
        if self._run < threshold:
            return False
        before = self.result
        self.result = ProbeResult.SUCCESS if success else ProbeResult.FAILURE
        if self.is_settled:
            self._run = 0  # the next start has all its tries
        return self.result is not before

    @property
    def is_settled(self) -> bool:
        """True if no further probes are needed: the container has started, or will be killed."""
        if self.kind is ProbeKind.STARTUP:
            return self.result is not ProbeResult.UNKNOWN
        return self.kind is ProbeKind.LIVENESS and self.result is ProbeResult.FAILURE


def is_started(container: Object, container_id: str, probes: ProbeResults) -> bool:
    """Return whether a running container has started, according to its startup probe."""
    if container.get("startupProbe") is None:
        return True
    return probes.get((container_id, ProbeKind.STARTUP)) is ProbeResult.SUCCESS
