"""The pod worker: runs one pod on its node, from start to termination.

Theory of operation
===================

A worker is a sync loop. Each iteration compares the pod's spec with the running containers, reports
the status, executes the actions of `compute_pod_actions`, and sleeps until it is woken or a timer
is due. The next iteration detects all changes since then, even after a restart of the kubelet.

This continues until the pod is deleted, rejected, past its deadline, or has ended by itself. Then
it *terminates*: after the preStop hook its containers get SIGTERM, and SIGKILL at the end of the
grace period, which may be shortened but always counts from the beginning. When no container runs,
the final status is reported, sandbox and volumes are removed, and the pod may be deleted.

A kubelet learns what containers do by listing them once a second (the PLEG). So an exit is seen at
the next relist, and the outcome of an iteration is in the status only with the next one. The exit
of a container that is being stopped is seen at once, but the pod's deletion waits for a relist.

Source: kubernetes pkg/kubelet/pod_workers.go, kubelet.go (SyncPod, SyncTerminatingPod,
SyncTerminatedPod).
"""

from collections.abc import Callable, Collection, Mapping
from math import inf
from typing import Final

import attrs

from kactors.api import costs
from kactors.api.features import enabled
from kactors.api.meta import is_being_deleted, uid_of
from kactors.api.objects import Object
from kactors.api.times import format_time, parse_time
from kactors.client.events import NORMAL, WARNING
from kactors.node.container_starter import ContainerStarter
from kactors.node.container_stopper import ContainerStopper, grace_period
from kactors.node.errors import NetworkNotReady, SandboxFailed, VolumeNotReady
from kactors.node.pod_context import PodContext, PodMounts
from kactors.node.pod_resizer import PodResizer
from kactors.node.pods.actions import Kill, PodActions, compute_pod_actions
from kactors.node.pods.admission import Rejection
from kactors.node.pods.conditions import OWN_CONDITIONS
from kactors.node.pods.container_status import after_reboot, missing_exit_codes
from kactors.node.pods.containers import (
    PodRuntime,
    every_container,
    is_sidecar,
    past_containers,
)
from kactors.node.pods.probes import probe_of
from kactors.node.pods.resize import RESIZE_CONDITIONS
from kactors.node.pods.status import (
    DEADLINE_EXCEEDED,
    STATUSES,
    PodFailure,
    generate_pod_status,
    is_terminal,
    rejected_pod_status,
)
from kactors.node.prober import ProbeCount, Prober
from kactors.node.runtime.cri import ContainerStatus, ProbeKind
from kactors.runtime import CancelScope, Waiter, cancel_scope, current_time, sleep, waiter
from kactors.runtime.clock import NANOSECONDS

_QUICK_RETRY_SECONDS: Final = 2.0
#: The pause while the node has no network. Source: ``backOffOnTransientErrorPeriod``.
_NETWORK_RETRY_SECONDS: Final = 1.0
#: A container may free memory, and a pod may be deleted by force, without waking this worker.
_RESIZE_RETRY_SECONDS: Final = 10.0
_GRACE_SECONDS: Final = 30
#: A shorter pause might be rounded to no time at all, and the worker would spin.
_PAUSE_SECONDS_MIN: Final = 1e-6
_PAUSE_SECONDS_MAX: Final = 1e6
_NO_ACTIONS: Final = PodActions()


class PodWorker:
    """Runs one pod. An iteration of its sync loop is called a turn.

    Args:
        node: the node's shared services.
        pod: the pod, from an apiserver.

    Attributes:
        pod: the latest version of the pod.
        admitted: whether the pod holds resources of the node. It becomes false again when the pod
            is removed from the API, or when only a volume that cannot be unmounted is left.
        finished: whether its containers, sandbox and volumes are removed.
        past: the final containers of a pod that has ended and is not deleted yet.
    """

    def __init__(self, node: PodContext, pod: Object) -> None:
        self.pod = pod
        self.uid = uid_of(pod)
        self.admitted = False
        self.finished = False
        self.past: tuple[ContainerStatus, ...] = ()
        self._node = node
        self._gone = False
        self._failure: PodFailure | None = None
        self._rejection: Rejection | None = None
        self._terminating_since: float | None = None
        # Ordered sets of container IDs: those that were killed in order to be restarted, and those
        # for which the termination has recorded the Event "Killing".
        self._killed_for_restart: dict[str, None] = {}
        self._killing_reported: dict[str, None] = {}
        self._stopper = ContainerStopper(node.runtime, self._begin_hook)
        self._grace_max = inf
        self._stopped_sandbox = ""
        self._resizer = PodResizer(node, pod, self._stop)
        self._starter = ContainerStarter(node, self._stopper, self._stop_container)
        self._prober = Prober(
            node.runtime,
            node.host,
            node.start_soon,
            self.wake,
            self._record_unhealthy_event,
            node.began,
            self._record_probe_error,
            quick=node.config.timing.quick,
            keeps_results=enabled("KeepProbeResults", node.config.minor),
            relists=node.relists,
        )
        self._mounts = PodMounts(node)
        self._is_woken = False
        self._has_reported = False
        self._is_killed_by_sync = False
        # No turn begins before this time, which is that of the next relist.
        self._not_before = -inf
        self._sleeper: Waiter[None] | None = None
        self._actions_scope: CancelScope | None = None
        self._refresh_scope: CancelScope | None = None

    # -- called by the kubelet -----------------------------------------------------------

    def update(self, pod: Object) -> None:
        """Process a new version of the pod."""
        before, self.pod = self.pod, pod
        if is_being_deleted(pod):
            self._cancel_actions()
        ended = is_terminal(pod.get("status") or {}) and self.runs_on
        # The kubelet's own statuses also come back, and are no reason for a turn.
        if ended or _mutable_parts(before) != _mutable_parts(pod):
            self._mounts.is_stale = True
            self.wake()

    def gone(self) -> None:
        """Process the deletion of the pod from the API."""
        self._gone = True
        self.admitted = False  # even while its containers run; source: ``GetActivePods``
        self._cancel_actions()
        self.wake()

    def fail(self, failure: PodFailure, grace: float) -> None:
        """Terminate the pod because of the node; no effect if it is already terminating.

        Args:
            failure: the reason for the status.
            grace: the maximum grace period of its containers, in seconds.
        """
        if self._terminating_since is None:
            self._failure, self._grace_max = failure, grace
            self._begin_termination()
            self._cancel_actions()
            self.wake()

    def retry_resize(self) -> None:
        """Retry a pending resize, because another pod has left the node or was resized."""
        if self._resizer.pending is not None:
            self.wake()

    @property
    def runs_on(self) -> bool:
        """True if the pod was admitted and is not terminating."""
        return self.admitted and self._terminating_since is None

    @property
    def allocated(self) -> Object:
        """The pod with its allocated resources."""
        return self._resizer.allocated(self.pod)

    @property
    def probes(self) -> Mapping[tuple[str, ProbeKind], ProbeCount]:
        """The results of the pod's probes so far, by container and kind."""
        return self._prober.counts

    def wake(self) -> None:
        """Wake the worker for another turn."""
        self._is_woken = True
        if self._refresh_scope is not None:
            self._refresh_scope.cancel()
        if self._sleeper is not None:
            self._sleeper.wake(None)

    def container_ended(self) -> None:
        """Process the exit of a container: at once if this worker waits for it."""
        if not self._stopper.busy or self._is_killed_by_sync:
            self._await_relist()
        self.wake()

    def _await_relist(self) -> None:
        """Take another turn after the next relist, and none before it."""
        if self._node.relists is not None:
            self._not_before = self._node.relists.after(current_time())
            self._is_woken = True

    def _cancel_actions(self) -> None:
        """Cancel the current work, for example an image pull, because the pod is terminating."""
        if self._actions_scope is not None:
            self._actions_scope.cancel()

    # -- turns ---------------------------------------------------------------------------

    async def run(self) -> None:
        """Run the pod until nothing of it is left on the node."""
        while True:
            if (left := self._not_before - current_time()) > 0:
                await sleep(left)
            await self._node.process.work(costs.SYNC_POD, "pods of the kubelet")
            self._is_woken = False
            pause = await self._turn()
            if self.finished:
                return
            if not self._is_woken and pause > 0:
                self._sleeper = waiter()
                await self._sleeper.wait_for(
                    min(max(pause, _PAUSE_SECONDS_MIN), _PAUSE_SECONDS_MAX), None
                )
                self._sleeper = None

    async def _turn(self) -> float:
        """Execute the next actions; return the seconds until further ones are due."""
        if self._terminating_since is None:
            await self._check_for_termination()
        if self._terminating_since is not None:
            return await self._terminate()
        view = self._runtime_state()
        self._prober.follow(self.pod, view)
        self._resizer.advance(self.pod, view)
        status = self._report_status(view, sandbox_runs=self._node.relists is not None)
        ended = missing_exit_codes(status, view)
        # While a resize is pending, a container that starts gets the allocated resources, not the
        # requested ones.
        pod = self.pod if self._resizer.pending is None else self.allocated
        actions = compute_pod_actions(
            pod, view, self._prober.results, self._killed_for_restart, ended
        )
        if actions.kill_pod and view.running and self._node.relists and not is_terminal(status):
            # The last sidecars are stopped by an ordinary sync, and only a later one sees the end.
            self._is_killed_by_sync = True
            return min(self._stop_all(view.running), self._deadline() - self._wall_seconds())
        if actions.kill_pod or is_terminal(status):
            self._begin_termination()
            self._await_relist()
            return 0.0
        # Cancelled when the pod has to end, so that a hanging pull or mount does not delay that.
        with cancel_scope() as self._actions_scope:
            pause = await self._perform_actions(pod, view, actions, ended)
        was_cancelled = self._actions_scope.cancelled_caught
        self._actions_scope = None
        self._refresh_scope = None
        if was_cancelled or is_being_deleted(self.pod) or self._gone:
            return 0.0
        before, view = view, self._runtime_state()
        if self._node.relists is None:
            self._prober.follow(self.pod, view)
            # A resting pod's status was computed above, and is not computed a second time.
            if actions != _NO_ACTIONS or view != before or self._is_woken or self.pod is not pod:
                self._report_status(view)
        elif view != before:
            pause = 0.0
            # After a sync without errors, the kubelet may ask for a relist of this pod alone.
            if self._starter.waiting or not enabled("PLEGOnDemandRelist", self._node.config.minor):
                self._await_relist()
        pause = min(pause, self._stopper.advance(view.running))
        if self._resizer.is_retried:
            pause = min(pause, _RESIZE_RETRY_SECONDS)
        return max(0.0, min(pause, self._deadline() - self._wall_seconds()))

    def _runtime_state(self) -> PodRuntime:
        runtime = self._node.runtime
        state = runtime.sandboxes(self.uid), runtime.containers(self.uid)
        view = PodRuntime.of(*state, runtime.features)
        if view.sandbox is not None and view.sandbox.id == self._stopped_sandbox:
            return attrs.evolve(view, sandbox=attrs.evolve(view.sandbox, ready=False))
        return view

    def _wall_seconds(self) -> float:
        return self._node.host.clock.wall_ns() / NANOSECONDS

    # -- actions -------------------------------------------------------------------------

    async def _perform_actions(
        self, pod: Object, view: PodRuntime, actions: PodActions, ended: Mapping[str, int]
    ) -> float:
        sandbox_seen_at = inf
        if actions.stop_sandbox and view.sandbox is not None:
            self._stopped_sandbox = view.sandbox.id
        if actions.create_sandbox is not None:
            if self._stopped_sandbox and view.running:
                return inf  # the end of each container wakes this worker
            if self._stopped_sandbox:
                self._node.runtime.remove_sandbox(self._stopped_sandbox)
                self._stopped_sandbox = ""
            pause = await self._prepare(actions.create_sandbox, replaces=bool(ended))
            if pause > 0 or self._node.relists is None:
                return pause
            sandbox_seen_at = self._node.relists.after(current_time())
            view = self._runtime_state()  # the same sync starts the containers
            actions = compute_pod_actions(
                pod, view, self._prober.results, self._killed_for_restart, ended
            )
        if actions.start_over is not None:
            return self._starter.start_over(self.pod, view, ended)
        for kill in actions.kill:
            self._stop(kill)
        killed = self._killed(view) if self._killed_for_restart else []
        for killed_container in killed:
            # This is its restart; after it, the exit code decides.
            del self._killed_for_restart[killed_container.id]
            self._await_relist()
        pause = inf
        if not self._mounts.are_ready(pod):
            pause = await self._mounts.mount(self.pod)
            if not self._mounts.are_ready(pod):
                return pause
        old, names = self._previous_statuses(), [status.name for status in killed]
        for container in actions.start:
            left = await self._starter.start(
                pod, container, view, old, self._mounts.volumes, killed=container["name"] in names
            )
            pause = min(pause, left)
        is_seen = sandbox_seen_at < current_time()
        if is_seen and not enabled("PLEGOnDemandRelist", self._node.config.minor):
            self._prober.note_pending_sync(self._runtime_state())
        return await self._refresh_volumes(pause)

    async def _refresh_volumes(self, pause: float) -> float:
        """Update the files in volumes until other work is due; return the seconds left to rest.

        Upstream does that in the background, so a silent API server must not delay a restart.
        """
        if pause <= 0 or self._is_woken or self._stopper.busy:
            return pause
        until = current_time() + pause
        with cancel_scope(deadline=until) as self._refresh_scope:
            return min(await self._mounts.keep_up(self.pod), until - current_time())
        self._mounts.is_stale = True
        return 0.0

    async def _prepare(self, attempt: int, *, replaces: bool) -> float:
        """Mount the volumes, and create a sandbox, which ``replaces`` one that a reboot took."""
        pause = await self._mounts.mount(self.pod)
        if not self._mounts.are_ready(self.pod):
            return pause
        self._prober.begin()
        if attempt or replaces:
            message = "Pod sandbox changed, it will be killed and re-created."
            self._node.tell(self.pod, NORMAL, "SandboxChanged", message)
        try:
            handler = await self._node.volumes.runtime_handler(self.pod)
            await self._node.runtime.run_pod_sandbox(self.pod, attempt, handler)
        except NetworkNotReady as error:
            self._node.tell(self.pod, WARNING, "NetworkNotReady", f"network is not ready: {error}")
            seconds = _NETWORK_RETRY_SECONDS
            return self._starter.retry_in(self.pod, seconds, quick=_QUICK_RETRY_SECONDS)
        except (SandboxFailed, VolumeNotReady) as error:
            message = f"Failed to create pod sandbox: {error}"
            self._node.tell(self.pod, WARNING, "FailedCreatePodSandBox", message)
            return self._starter.retry_in(self.pod, quick=_QUICK_RETRY_SECONDS)
        return 0.0

    def _stop(self, kill: Kill) -> None:
        """Begin to stop one container."""
        if not self._stopper.stops(kill.container):
            if kill.restart:
                self._killed_for_restart[kill.container.id] = None
            self._stop_container(kill.container, kill.message, kill.probe)

    def _killed(self, view: PodRuntime) -> list[ContainerStatus]:
        """Return the containers that were stopped for a restart and have ended."""
        latest = view.latest.values()
        return [
            status
            for status in latest
            if status.id in self._killed_for_restart and not status.running
        ]

    def _stop_container(
        self, container: ContainerStatus, message: str, probe: ProbeKind | None = None
    ) -> None:
        self._node.tell(self.pod, NORMAL, "Killing", message)
        spec = self._container_spec(container.name)
        self._stopper.stop(container, spec, grace_period(self.pod, spec, probe))

    def _container_spec(self, name: str) -> Object:
        return next((spec for spec in every_container(self.pod) if spec["name"] == name), {})

    def _begin_hook(
        self, container: ContainerStatus, handler: Object, done: Callable[[], None]
    ) -> None:
        """Run a preStop hook in the background."""

        async def run() -> None:
            if not await self._node.runtime.run_hook(container.id, handler):
                self._node.tell(self.pod, WARNING, "FailedPreStopHook", "PreStopHook failed")
            done()
            self.wake()

        self._node.start_soon(run, name=f"preStop hook of {container.name}")

    # -- termination ---------------------------------------------------------------------

    async def _check_for_termination(self) -> None:
        """Check whether the pod has to be terminated, for example because of its deadline."""
        if self._gone or is_being_deleted(self.pod) or is_terminal(self.pod.get("status") or {}):
            self._begin_termination()
            return
        if not self.admitted:
            rejection = None
            known = self._node.runtime.sandboxes(self.uid)
            if not known and not is_terminal(self._node.statuses.get(self.pod)):
                rejection = await self._node.admit(self.allocated)
            if rejection is not None:
                self._node.tell(self.pod, WARNING, rejection.reason, rejection.message)
                self._rejection = rejection
                self._begin_termination()
                return
            self.admitted = True
            if self.allocated is not self.pod:  # a new kubelet admits all pods before any resize
                await sleep(1.0)
        if self._wall_seconds() >= self._deadline():
            message = "Pod was active on the node longer than the specified deadline"
            self._failure = PodFailure(DEADLINE_EXCEEDED, message)
            self._node.tell(self.pod, NORMAL, DEADLINE_EXCEEDED, message)
            self._begin_termination()

    def _deadline(self) -> float:
        """Return the pod's active deadline on the wall clock."""
        seconds = self.pod["spec"].get("activeDeadlineSeconds")
        start = self._node.statuses.get(self.pod).get("startTime")
        if seconds is None or not start:
            return inf
        return float(parse_time(start) / NANOSECONDS + seconds)

    def _begin_termination(self) -> None:
        self._terminating_since = current_time()
        self._killed_for_restart.clear()
        self._resizer.give_up()
        self._prober.end()

    def _grace(self) -> float:
        """Return the seconds from the start of the termination to SIGKILL."""
        metadata = self.pod["metadata"]
        seconds = metadata.get("deletionGracePeriodSeconds")
        if seconds is None:
            seconds = self.pod["spec"].get("terminationGracePeriodSeconds", _GRACE_SECONDS)
        return max(1.0, min(float(seconds), self._grace_max))

    async def _terminate(self) -> float:
        """Continue the termination; return the seconds until the next action."""
        assert self._terminating_since is not None, "nothing is terminated before its end has begun"
        view = self._runtime_state()
        running = view.running
        if not running:
            if not self._node.volumes.unmount(self.uid):
                self.admitted = False  # the scheduler gives its resources to other pods
                self._report_status(view, over=True)  # only the deletion waits for volumes
                return self._mounts.retry_in()
            if view.sandbox is not None:
                await self._node.runtime.stop_sandbox(view.sandbox)
            self._finish(view)
            return 0.0
        left = self._stop_all(running)
        self._prober.follow(self.pod, view)
        self._report_status(view)
        return left

    def _stop_all(self, running: Collection[ContainerStatus]) -> float:
        """Go on stopping the pod's containers; return the seconds until the next signal."""
        for container in running:
            if container.id not in self._killing_reported:
                self._killing_reported[container.id] = None
                self._node.tell(self.pod, NORMAL, "Killing", f"Stopping container {container.name}")
            if not self._stopper.stops(container):
                after = self._ends_before(container.name)
                self._stopper.stop(
                    container, self._container_spec(container.name), self._grace(), after
                )
        self._stopper.shorten(self._grace())
        return self._stopper.advance(running)

    def _ends_before(self, name: str) -> list[str]:
        """Return the containers that must end before a sidecar: regular and later ones."""
        sidecars = [
            container["name"]
            for container in self.pod["spec"].get("initContainers") or ()
            if is_sidecar(container)
        ]
        if name not in sidecars:
            return []
        own = [container["name"] for container in self.pod["spec"]["containers"]]
        return [*own, *sidecars[sidecars.index(name) + 1 :]]

    def _finish(self, view: PodRuntime) -> None:
        """Report the final status, and remove the remaining containers and volumes."""
        self.finished = True
        if not self._gone:
            self._report_status(view, over=True)
            self.past = past_containers(self.pod, view, self._node.statuses.get(self.pod))
        self._prober.stop()
        for sandbox in self._node.runtime.sandboxes(self.uid):
            self._node.runtime.remove_sandbox(sandbox.id)
        for backoff in (self._node.restarts, self._node.pulls):
            backoff.forget(f"{self.uid}/")
        self._node.finished(self.uid)

    # -- the status ----------------------------------------------------------------------

    def _last_reported_status(self) -> Object:
        """Return the last reported status, with the conditions of other components."""
        reported, shown = self._node.statuses.get(self.pod), self.pod.get("status") or {}
        if is_terminal(shown) and not is_terminal(reported):  # another client has ended the pod
            ends = {name: shown[name] for name in ("phase", "reason", "message") if name in shown}
            reported = {**reported, **ends}
        known = shown.get("conditions") or ()
        own = (*OWN_CONDITIONS, *RESIZE_CONDITIONS)
        own_conditions = [
            condition for condition in reported.get("conditions") or () if condition["type"] in own
        ]
        others = [condition for condition in known if condition["type"] not in own]
        return {**reported, "conditions": [*own_conditions, *others]}

    def _previous_statuses(self) -> dict[str, Object]:
        old = self._node.statuses.get(self.pod)
        return {status["name"]: status for name in STATUSES for status in old.get(name) or ()}

    def _report_status(
        self, view: PodRuntime, *, over: bool = False, sandbox_runs: bool = False
    ) -> Object:
        """Compute the pod's status, and return it; a final phase waits while ``sandbox_runs``."""
        if self._gone:
            return {}
        old = self._last_reported_status()
        if not self._has_reported and view.sandbox is None and not is_terminal(old):
            old = after_reboot(old, self._node.booted_ns)
        self._has_reported = True
        if self._killed_for_restart and self._killed(view):
            return old  # it was killed to be restarted, and is not over
        if is_terminal(old) and not view.latest:
            status = old  # it had ended before this kubelet began, and nothing is left to look at
        elif self._rejection is not None:
            now_ns = self._node.host.clock.wall_ns()
            status = rejected_pod_status(self.pod, self._rejection, old, now_ns)
        else:
            status = generate_pod_status(
                self.pod,
                view,
                self._prober.results,
                old=old,
                now_ns=self._node.host.clock.wall_ns(),
                host_ip=",".join(self._node.config.node_ips),
                waiting=self._starter.waiting,
                failure=self._failure,
                over=over,
                minor=self._node.config.minor,
            )
            self._resizer.add_to(status, old, format_time(self._node.host.clock.wall_ns()))
        shown = status
        if sandbox_runs and is_terminal(status) and not is_terminal(old):
            shown = {**status, "phase": old.get("phase") or "Pending"}
        self._node.statuses.set(self.pod, shown, over=self.finished)
        return status

    def _record_unhealthy_event(self, container: str, kind: ProbeKind) -> None:
        status = self._runtime_state().latest.get(container)
        spec = probe_of(self._container_spec(container), kind) or {}
        why = "" if status is None else self._node.runtime.why_unhealthy(status.id, spec)
        message = f"{kind.value.capitalize()} probe failed: {why}"
        self._node.tell(self.pod, WARNING, "Unhealthy", message)

    def _record_probe_error(self, kind: ProbeKind, reason: str) -> None:
        message = f"{kind.value.capitalize()} probe errored and resulted in unknown state: {reason}"
        self._node.tell(self.pod, WARNING, "Unhealthy", message)


def _mutable_parts(pod: Object) -> tuple[object, ...]:
    """Return the parts of a pod that other components may change."""
    metadata = pod["metadata"]
    names = ("annotations", "labels", "deletionTimestamp", "deletionGracePeriodSeconds")
    conditions = (pod.get("status") or {}).get("conditions") or ()
    own = (*OWN_CONDITIONS, *RESIZE_CONDITIONS)
    others = [condition for condition in conditions if condition["type"] not in own]
    return pod["spec"], others, *(metadata.get(name) for name in names)
