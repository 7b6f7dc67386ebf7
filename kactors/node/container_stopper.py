"""The termination of containers: preStop hook, SIGTERM, and SIGKILL after the grace period.

The grace period includes the preStop hook. The container has the rest of it between SIGTERM and
SIGKILL, but at least two seconds. Without a grace period the hook is skipped.
A sidecar gets SIGTERM when the containers before it have ended.

Source: kubernetes pkg/kubelet/kuberuntime/kuberuntime_container.go (killContainer,
executePreStopHook, setTerminationGracePeriod), kuberuntime_termination_order.go.
"""

from collections.abc import Callable, Collection, Iterable
from functools import partial
from math import inf
from typing import Final

import attrs

from kactors.api.objects import Object, field
from kactors.interpreter import classes
from kactors.node.pods.probes import PROBE_FIELDS
from kactors.node.runtime.cri import ContainerRuntime, ContainerStatus, ProbeKind
from kactors.runtime import current_time

MINIMUM_SECONDS: Final = 2.0
_DEFAULT_SECONDS: Final = 30


def grace_period(pod: Object, container: Object, probe: ProbeKind | None = None) -> float:
    """Return the seconds between the decision to stop a container and SIGKILL.

    Args:
        container: the container's entry in the pod's spec.
        probe: the kind of the failed probe, which may define its own grace period.
    """
    deletion = field(pod, "metadata", "deletionGracePeriodSeconds")
    if deletion is not None:
        return float(deletion)
    own = None
    if probe is not None:
        own = field(container, PROBE_FIELDS[probe], "terminationGracePeriodSeconds")
    if own is None:
        own = field(pod, "spec", "terminationGracePeriodSeconds", default=_DEFAULT_SECONDS)
    return float(own)


@classes.define
class _Stop:
    began: float
    hook: float  # seconds that the preStop hook takes
    grace: float
    after: tuple[str, ...]  # containers that must have ended before
    kill_at: float = inf


RunHook = Callable[[ContainerStatus, Object, Callable[[], None]], None]


@classes.define
class ContainerStopper:
    """Stops the containers of one pod.

    Attributes:
        runtime: has them.
        run_hook: carries out a preStop hook of a container, and calls a function when it is done;
            without it, only those that sleep count.
    """

    runtime: ContainerRuntime
    run_hook: RunHook | None = None
    _stops: dict[str, _Stop] = attrs.field(factory=dict, init=False)

    @property
    def busy(self) -> bool:
        """True while a container is being stopped."""
        return bool(self._stops)

    def stops(self, status: ContainerStatus) -> bool:
        """Return whether a container is being stopped."""
        return status.id in self._stops

    def stop(
        self,
        status: ContainerStatus,
        container: Object,
        grace: float,
        after: Iterable[str] = (),
    ) -> None:
        """Begin to stop a container; `advance` carries it out.

        Args:
            status: the status of the running container.
            container: the container's entry in the pod's spec.
            grace: the grace period; see `grace_period`.
            after: the names of containers that must end before this one.
        """
        hook: Object = field(container, "lifecycle", "preStop", default={}) or {}
        seconds = float(field(hook, "sleep", "seconds", default=0))
        stop = self._stops[status.id] = _Stop(current_time(), seconds, grace, tuple(after))
        if self.run_hook is not None and hook and "sleep" not in hook and grace > 0:
            stop.hook = inf
            self.run_hook(status, hook, partial(_done, stop))

    def shorten(self, grace: float) -> None:
        """Limit the grace period of all containers that are being stopped."""
        for stop in self._stops.values():
            if grace < stop.grace:
                stop.grace = grace
                stop.kill_at = min(stop.kill_at, max(stop.began + grace, current_time()))

    def advance(self, running: Collection[ContainerStatus]) -> float:
        """Send signals that are due; return the seconds until the next one.

        Args:
            running: the running containers of the pod.
        """
        now, names = current_time(), {status.name for status in running}
        by_id = {status.id: status for status in running}
        for gone in [container_id for container_id in self._stops if container_id not in by_id]:
            del self._stops[gone]
        pause = inf
        for container_id, stop in tuple(self._stops.items()):
            end = stop.began + stop.grace
            if stop.kill_at == inf:
                begin = min(stop.began + stop.hook, end)
                if begin > now or (end > now and names.intersection(stop.after)):
                    pause = min(pause, (begin if begin > now else end) - now)
                    continue
                self.runtime.stop_container(container_id)
                stop.kill_at = max(end, now + MINIMUM_SECONDS)
            if stop.kill_at <= now:
                self.runtime.kill_container(container_id)
            else:
                pause = min(pause, stop.kill_at - now)
        return pause


def _done(stop: _Stop) -> None:
    """Record that a preStop hook has ended."""
    stop.hook = current_time() - stop.began
