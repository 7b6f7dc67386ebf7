"""The prober: executes the probes of one pod's containers.

After a restart of the kubelet, running containers keep the readiness in their pod's status until a
probe has another result. So a restart does not take pods out of service. Up to 1.34 they are
instead reported as ready until their probes begin, and then have the probes' initial results.

Source: kubernetes pkg/kubelet/prober/prober_manager.go, worker.go, prober.go.
"""

from collections.abc import Callable
from math import ceil, inf
from typing import Any, Final, Protocol

import attrs

from kactors.api.meta import is_true
from kactors.api.objects import Object, field
from kactors.api.pods import all_containers
from kactors.interpreter import classes
from kactors.node.errors import ProbeErrored
from kactors.node.pods.backoff import RESYNC_SECONDS, seconds_to_retry, seconds_to_sync
from kactors.node.pods.containers import PodRuntime
from kactors.node.pods.probes import PROBE_FIELDS, ProbeResult, ProbeTracker, is_started, probe_of
from kactors.node.runtime.cri import ContainerRuntime, ContainerStatus, ProbeKind
from kactors.node.timings import RELIST_SECONDS, Ticker
from kactors.runtime import Host, current_time, sleep
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.interface import AsyncFunction

Key = tuple[str, ProbeKind]

#: A container that started less than this before its kubelet may not have been probed at all.
#: Source: ``kubeletRestartGracePeriod``.
_ADOPTED_SECONDS: Final = 10.0

#: The time for which a readiness probe has its initial result again, after a kubelet's restart.
_FORGOTTEN_SECONDS: Final = 0.03

#: The share of races for a third sync that it wins, as recorded; see `Prober.note_pending_sync`.
_THIRD_SYNC_SHARE: Final = 0.6

#: Source: ``maxProbeRetries``.
_TRIES: Final = 3

_ROUNDING: Final = 1e-9


#: Upper bounds of the buckets for durations, in seconds: the default ones of Prometheus.
DURATIONS: Final = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)


@classes.define
class ProbeCount:
    """The results of one probe of a container so far.

    Attributes:
        successful, failed: their numbers.
        seconds: the sum of the durations of the successful ones.
        within: the number of probes that took at most as long as each of `DURATIONS`.
    """

    successful: int = 0
    failed: int = 0
    seconds: float = 0.0
    within: list[int] = attrs.field(factory=lambda: [0] * len(DURATIONS))

    def note(self, seconds: float, *, success: bool) -> None:
        """Count one result."""
        if not success:
            self.failed += 1
            return
        self.successful += 1
        self.seconds += seconds
        for index, limit in enumerate(DURATIONS):
            self.within[index] += seconds <= limit


class StartSoon(Protocol):
    """Runs a task: `Actor.start_soon`."""

    def __call__(self, async_fn: AsyncFunction, *args: Any, name: str | None = None) -> None:
        """Start ``async_fn(*args)`` as a task."""
        ...


class Prober:
    """Executes the probes of one pod.

    Args:
        runtime: executes single probes.
        host: the host, with its clock and random streams.
        start_soon: starts the task of a probe.
        changed: called when a result has changed.
        unhealthy: called after each failure with the container and the kind of the probe.
        began: the start time of the kubelet, on the monotonic clock.
        errored: called with the kind of a probe that could not be executed, and the reason.
        quick: whether containers are followed from their start, and not from a relist. They are
            then left alone for their first second.
        keeps_results: whether the results of an earlier kubelet last. Otherwise each probe falls
            back to its initial result when it is first due, which makes the pod unready.
        relists: the times at which the kubelet lists its containers.

    Attributes:
        counts: the results so far, by the name of the container and the kind of the probe.
    """

    def __init__(
        self,
        runtime: ContainerRuntime,
        host: Host,
        start_soon: StartSoon,
        changed: Callable[[], None],
        unhealthy: Callable[[str, ProbeKind], None],
        began: float = -inf,
        errored: Callable[[ProbeKind, str], None] = lambda _kind, _reason: None,
        *,
        quick: bool = False,
        keeps_results: bool = True,
        relists: Ticker | None = None,
    ) -> None:
        self._relists = relists
        self._quick = quick
        self._keeps_results = keeps_results
        self._runtime = runtime
        self._host = host
        self._start_soon = start_soon
        self._changed = changed
        self._unhealthy = unhealthy
        self._began = began
        self._errored = errored
        self._trackers: dict[Key, ProbeTracker] = {}
        self._latest: dict[Key, ProbeTracker] = {}  # by the container's name, not its id
        self.counts: dict[Key, ProbeCount] = {}
        self._since: float | None = None
        self._only_readiness = False
        self._with_third_sync: list[str] = []
        self._blocked_until = -inf  # before this relist, upstream's worker could not sync again

    @property
    def results(self) -> dict[Key, ProbeResult]:
        """The results, by container id and kind."""
        return {key: tracker.result for key, tracker in self._trackers.items()}

    def follow(self, pod: Object, view: PodRuntime) -> None:
        """Start the probes of running containers, and stop all others.

        Args:
            pod: the pod, whose status contains the results of an earlier kubelet.
            view: the pod's running containers.
        """
        # The first status is computed before the probes exist, as if the containers had none.
        is_unprobed = self._since is None and not self._keeps_results
        if self._since is None and not self._only_readiness:
            self._since = current_time()
        self._note_syncs(0)
        running = {status.id: status for status in view.running}
        for key in [key for key in self._trackers if key[0] not in running]:
            del self._trackers[key]
        specs = {spec["name"]: spec for spec in all_containers(pod)}
        for status in running.values():
            container = specs.get(status.name, {})
            for kind, name in PROBE_FIELDS.items():
                key = (status.id, kind)
                if name not in container or key in self._trackers:
                    continue
                if (spec := probe_of(container, kind)) is None:
                    continue
                known = is_unprobed or (
                    self._is_adopted(status) and _has_succeeded(pod, status.name, kind)
                )
                is_started_already = known and kind is ProbeKind.STARTUP
                if self._since is None:
                    # The pod was terminating before this kubelet began, so it gets no probes. A
                    # container without probes is ready, unless its earlier results are kept.
                    tracker = self._trackers[key] = ProbeTracker(kind, spec)
                    if known or not (self._is_adopted(status) and kind is ProbeKind.READINESS):
                        tracker.result = ProbeResult.SUCCESS
                elif not self._only_readiness or kind is ProbeKind.READINESS or is_started_already:
                    self._start_probe(key, container, spec, status, known=known)

    def begin(self) -> None:
        """Count the intervals of the probes from now, when a new pod's volumes are mounted."""
        if not self._latest:
            self._since = current_time()

    def note_pending_sync(self, view: PodRuntime) -> None:
        """Record that a relist has seen the new sandbox before these containers ran.

        The sync that it has caused sees them running, and their start causes a second one. If that
        is taken from the queue before a probe's initial result is added, a third one follows.
        """
        self._note_syncs(2)
        self._race_for_third_sync([status.id for status in view.running])

    def _note_syncs(self, further: int) -> None:
        """Record the present sync, and a number of further ones; each needs a relist before it."""
        if self._relists is not None:
            until = self._relists.after(current_time()) + further * RELIST_SECONDS
            self._blocked_until = max(self._blocked_until, until)

    def _race_for_third_sync(self, ids: list[str]) -> None:
        if self._host.random("third sync", *ids).random() < _THIRD_SYNC_SHARE:
            self._with_third_sync = ids

    def end(self) -> None:
        """Run only readiness probes from now on: the pod is being terminated.

        A container that has passed its startup probe stays started, and so can stay ready.
        """
        self._only_readiness = True
        for key, tracker in tuple(self._trackers.items()):
            has_started = key[1] is ProbeKind.STARTUP and tracker.result is ProbeResult.SUCCESS
            if key[1] is not ProbeKind.READINESS and not has_started:
                del self._trackers[key]

    def stop(self) -> None:
        """Stop all probes."""
        self._trackers.clear()

    def _start_probe(
        self, key: Key, container: Object, spec: Object, status: ContainerStatus, *, known: bool
    ) -> None:
        tracker = self._trackers[key] = ProbeTracker(key[1], spec)
        named = (status.name, key[1])
        if (before := self._latest.get(named)) is not None:
            tracker.go_on_from(before)
        self._latest[named] = tracker
        is_kept = self._keeps_results or self._only_readiness or key[1] is ProbeKind.LIVENESS
        forgets = known and not is_kept
        if known:
            tracker.result = ProbeResult.SUCCESS
            if key[1] is ProbeKind.STARTUP and not forgets:
                return  # a container starts once
        waits = self._first_waits(tracker, status)
        name = f"{key[1].value} probe of {status.name}"
        ask = self._forget_and_ask if forgets else self._ask
        self._start_soon(ask, key, tracker, container, status, *waits, name=name)

    def _first_waits(self, tracker: ProbeTracker, status: ContainerStatus) -> tuple[float, int]:
        """Return the seconds until a container's first probe, and the number of syncs after it.

        Probes are due at fixed intervals from the start of the pod. But each sync triggers the
        readiness probe of an unready container, and its intervals count from there. One sync sees
        the container running, and the probe's initial result causes another, a relist later.
        Probes within the initial delay are skipped: with a delay of 5 s and a period of 10 s, a
        container is ready 11 s after it was seen.

        Source: ``worker.run``, ``UpdatePodStatus``.
        """
        now, age, period = current_time(), self._age(status), tracker.period
        assert self._since is not None, "probes begin when their pod is followed"
        due = self._since
        if self._since - self._began < period:
            # Many are probed for the first time when a kubelet starts: not all at once.
            # Upstream has no limit, but a simulated kubelet is new even in a cluster that is not.
            due += min(period, RESYNC_SECONDS) * self._host.random("probe", status.id).random()
        seen = now + max(0.0, RELIST_SECONDS - age) if self._quick else now
        if not self._quick:  # The delay counts from ``startedAt``, which has only whole seconds.
            age += status.started_ns % NANOSECONDS / NANOSECONDS
        earliest = max(seen, now + tracker.initial_delay - age)
        if tracker.kind is ProbeKind.READINESS:
            due = max(due, seen)
            if not self._quick and tracker.result is not ProbeResult.SUCCESS:
                for syncs in (2, 1) if status.id in self._with_third_sync else (1,):
                    if due >= earliest:
                        return due - now, syncs
                    due += RELIST_SECONDS
        if due < earliest:
            due += ceil((earliest - due) / period - _ROUNDING) * period
        if self._is_triggered_by_syncs(tracker):
            random = self._host.random("syncs", status.id)
            due = min(due, now + seconds_to_sync(earliest - now, random, RESYNC_SECONDS))
        return max(0.0, due - now), 0

    def _is_triggered_by_syncs(self, tracker: ProbeTracker) -> bool:
        """Return whether the periodic syncs of an unready pod come sooner than its probe."""
        is_unready = (
            tracker.kind is ProbeKind.READINESS and tracker.result is not ProbeResult.SUCCESS
        )
        return is_unready and tracker.period > RESYNC_SECONDS

    def _age(self, status: ContainerStatus) -> float:
        """Return for how many seconds a container has run."""
        return (self._host.clock.wall_ns() - status.started_ns) / NANOSECONDS

    def _is_adopted(self, status: ContainerStatus) -> bool:
        """Return whether a container was started before this kubelet."""
        return self._age(status) > current_time() - self._began + _ADOPTED_SECONDS

    async def _forget_and_ask(
        self,
        key: Key,
        tracker: ProbeTracker,
        container: Object,
        status: ContainerStatus,
        wait: float,
        syncs: int,
    ) -> None:
        """Drop the result of an earlier kubelet, and run the probe.

        A startup probe skips its first turn, at which the status still says that it has succeeded.
        """
        await sleep(wait)
        is_startup = key[1] is ProbeKind.STARTUP
        if not (is_startup and self._only_readiness):  # a terminating container stays started
            tracker.forget()
            self._changed()
            wait = tracker.period if is_startup else _FORGOTTEN_SECONDS
            await self._ask(key, tracker, container, status, wait, syncs)

    async def _ask(
        self,
        key: Key,
        tracker: ProbeTracker,
        container: Object,
        status: ContainerStatus,
        wait: float,
        syncs: int,
    ) -> None:
        """Run one probe of a container periodically until its result is final."""
        container_id, kind = key
        await sleep(wait)
        # A turn that was skipped has set the initial result already.
        initial_at = current_time() if wait < tracker.period else None
        while self._trackers.get(key) is tracker:
            asked = current_time()
            is_due = kind is ProbeKind.STARTUP or is_started(container, container_id, self.results)
            if is_due and (success := await self._execute(container_id, tracker)) is not None:
                if self._trackers.get(key) is not tracker:
                    return
                count = self.counts.setdefault((container["name"], kind), ProbeCount())
                count.note(current_time() - asked, success=success)
                if not success:
                    self._unhealthy(container["name"], kind)
                if tracker.note(success=success):
                    self._changed()
                if kind is ProbeKind.STARTUP and tracker.result is ProbeResult.SUCCESS:
                    self._with_third_sync = []
                    if asked == initial_at and self._relists is not None:
                        if asked < self._blocked_until:  # so each of the two results gets a sync
                            self._race_for_third_sync([container_id])
                        # The initial result has just caused a sync, and the next needs a relist.
                        await sleep(self._relists.after(current_time()) - current_time())
                        readiness = self.results.get((container_id, ProbeKind.READINESS))
                        if readiness is ProbeResult.SUCCESS:
                            return
                    self._ask_readiness(container, status)
                    return
                if tracker.is_settled:
                    return
            is_triggered = syncs > 0 and tracker.result is not ProbeResult.SUCCESS
            interval, syncs = RELIST_SECONDS if is_triggered else tracker.period, syncs - 1
            if self._is_triggered_by_syncs(tracker):
                random = self._host.random("syncs", status.id, int(asked))
                interval = min(interval, seconds_to_retry(RESYNC_SECONDS, random))
            # The interval includes the time that the probe has taken.
            await sleep(max(0.0, interval - (current_time() - asked)))

    async def _execute(self, container_id: str, tracker: ProbeTracker) -> bool | None:
        """Return whether a probe succeeds; None if all tries have errored, which has no effect."""
        for tries_left in reversed(range(_TRIES)):
            try:
                return await self._runtime.probe(container_id, tracker.kind, tracker.spec)
            except ProbeErrored as error:
                if not tries_left:
                    self._errored(tracker.kind, str(error))
        return None

    def _ask_readiness(self, container: Object, status: ContainerStatus) -> None:
        """Probe the readiness of a started container immediately."""
        key = (status.id, ProbeKind.READINESS)
        if (waiting := self._trackers.get(key)) is not None:
            self._start_probe(key, container, waiting.spec, status, known=False)


def _has_succeeded(pod: Object, name: str, kind: ProbeKind) -> bool:
    """Return the result of a probe according to the pod's status.

    Source: ``setReadyStateOnKubeletRestart``: it asks for the pod's readiness, not the container's.
    """
    if kind is ProbeKind.READINESS:
        return is_true(pod, "Ready")
    statuses = (
        status
        for part in ("containerStatuses", "initContainerStatuses")
        for status in field(pod, "status", part, default=())
    )
    return any(status["name"] == name and bool(status.get("started")) for status in statuses)
