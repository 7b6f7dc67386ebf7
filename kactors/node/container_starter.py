"""The start of one container: back-off, image pull, environment and creation.

Source: kubernetes pkg/kubelet/kuberuntime/kuberuntime_container.go (startContainer),
pkg/kubelet/images/image_manager.go.
"""

from collections.abc import Callable, Iterable, Mapping
from contextlib import nullcontext, suppress
from functools import partial
from math import inf
from typing import Final

from kactors.api.features import enabled
from kactors.api.meta import name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.pods import all_containers
from kactors.api.times import format_duration
from kactors.client.events import NORMAL, WARNING
from kactors.images.names import invalid_reference
from kactors.node.container_stopper import ContainerStopper
from kactors.node.errors import (
    ConfigMissing,
    ContainerNotStarted,
    ImagePullError,
    MalformedBehaviour,
    NoSuchContainer,
    VolumeNotReady,
)
from kactors.node.node_status import allocatable_of
from kactors.node.pod_context import PodContext
from kactors.node.pods.backoff import backoff_key, seconds_to_retry, seconds_to_sync
from kactors.node.pods.container_status import RESTARTING_ALL, Waiting, next_attempt
from kactors.node.pods.containers import PodRuntime, unused_sandboxes
from kactors.node.pods.environment import environment_of
from kactors.node.pods.mounts import mounts_of
from kactors.node.pods.volumes import Reference, image_volumes
from kactors.node.runtime.cri import ContainerStatus, SandboxStatus, VolumeDir
from kactors.runtime import Random, current_time, move_on_after
from kactors.runtime.clock import NANOSECONDS

#: The pause after a sync that has failed, before jitter. Source: ``backOffPeriod``.
RETRY_SECONDS: Final = 10.0
_SOON: Final = 1.0


class ContainerStarter:
    """Starts the containers of one pod.

    Args:
        node: the node's shared services.
        stopper: stops the pod's containers.
        stop: begins to stop a container, with its hook and grace period.

    Attributes:
        waiting: why containers were not started, by name.
    """

    def __init__(
        self,
        node: PodContext,
        stopper: ContainerStopper,
        stop: Callable[[ContainerStatus, str], None],
    ) -> None:
        self.waiting: dict[str, Waiting] = {}
        self._node = node
        self._stopper = stopper
        self._stop = stop
        self._pull_failed: dict[str, float] = {}
        self._random: Random | None = None

    async def start(
        self,
        pod: Object,
        container: Object,
        view: PodRuntime,
        old: Mapping[str, Object],
        volumes: Mapping[str, VolumeDir],
        *,
        killed: bool = False,
    ) -> float:
        """Start one container if its back-off is over; return the seconds until the next check.

        Args:
            container: the container's entry in the pod's spec; it is not running.
            view: the pod's sandbox and containers in the runtime.
            old: the container statuses reported last, by name.
            volumes: the mounted directories by volume name.
            killed: whether the kubelet has stopped the container to restart it; then the back-off
                depends on the failure before.
        """
        assert view.sandbox is not None, f"{name_of(pod)} has no sandbox to start anything in"
        node, name, uid = self._node, container["name"], uid_of(pod)
        last = (view.previous if killed else view.latest).get(name)
        key = backoff_key(pod, container)
        ended = 0.0 if last is None else (last.finished_ns or 0) / NANOSECONDS
        now = node.host.clock.wall_ns() / NANOSECONDS
        if ended and (left := node.restarts.left(key, ended, now)) > 0:
            return self._back_off(pod, container, node.restarts.seconds(key), left)
        if last is not None:  # an attempt counts even if it fails; source: ``doBackOff``
            node.restarts.next(key, ended, now)
        for needed in (*_with_images_of_volumes(pod, container), container):
            pause = await self._pull(pod, needed)
            if pause > 0:
                return pause
        try:
            await node.volumes.read_environment(pod, container, restarts=name in view.latest)
            environment = self._environment(pod, container, view.sandbox, volumes)
        except (ConfigMissing, VolumeNotReady) as error:
            self.waiting[name] = Waiting("CreateContainerConfigError", str(error))
            node.tell(pod, WARNING, "Failed", f"Error: {error}")
            return self.retry_in(pod)
        attempt = 0 if self._is_purged(pod, name, view) else next_attempt(view, name, old)
        try:
            mounts = mounts_of(pod, container, volumes, environment)
            started = await node.runtime.start_container(
                view.sandbox.id, pod, container, attempt, mounts, environment
            )
        except (MalformedBehaviour, NoSuchContainer) as error:
            self.waiting[name] = Waiting("CreateContainerError", str(error))
            node.tell(pod, WARNING, "Failed", f"Error: {error}")
            return self.retry_in(pod)
        except ContainerNotStarted as error:
            self.waiting[name] = Waiting(error.reason, str(error))
            node.tell(pod, WARNING, "Failed", f"Error: {error}")
            return self.retry_in(pod)
        self.waiting.pop(name, None)
        # One dead container stays, for `lastState` and `kubectl logs --previous`.
        self._remove_older(uid, name, attempt - 1)
        self._record_detailed_event(pod, "Created", "Container created")
        node.tell(pod, NORMAL, "Started", "Container started")
        hook = field(container, "lifecycle", "postStart", default=None)
        if hook and not await node.runtime.run_hook(started.id, hook):
            node.tell(pod, WARNING, "FailedPostStartHook", "PostStartHook failed")
            self.waiting[name] = Waiting("PostStartHookError", "PostStartHook failed")
            # Stopped in the ordinary way, with its grace period and restart policy, as upstream.
            self._stop(started, "FailedPostStartHook")
        return 0.0  # it may be what others have waited for

    def _is_purged(self, pod: Object, name: str, view: PodRuntime) -> bool:
        """Return whether no record is left of an init container's starts in an earlier sandbox.

        The first one is started by the sync that removes them all, which still knows its count.

        Source: ``purgeInitContainers``.
        """
        later = [spec["name"] for spec in pod["spec"].get("initContainers") or ()][1:]
        is_missing = name not in view.latest and self.waiting.get(name) != RESTARTING_ALL
        return is_missing and name in later

    def retry_in(
        self, pod: Object, seconds: float = RETRY_SECONDS, *, quick: float = RETRY_SECONDS
    ) -> float:
        """Return the seconds until the next sync after one that has failed.

        Args:
            seconds: the pause that upstream's kubelet intends.
            quick: the result with quick timings.
        """
        if self._node.config.timing.quick:
            return quick
        return seconds_to_retry(seconds, self._jitter(pod))

    def _jitter(self, pod: Object) -> Random:
        if self._random is None:
            self._random = self._node.host.random("pod sync", uid_of(pod))
        return self._random

    def _back_off(self, pod: Object, container: Object, seconds: float, left: float) -> float:
        """Record that a restart has to wait; return the seconds until the next sync.

        Only that sync puts ``CrashLoopBackOff`` into the status.
        """
        config, is_news = self._node.config, self._record_back_off(pod, container["name"], seconds)
        if config.timing.quick:
            return seconds_to_sync(left, self._jitter(pod))
        knows_end = enabled("BackOffExpiration", config.minor)
        pause = self.retry_in(pod, left if knows_end else RETRY_SECONDS)
        probe = container.get("livenessProbe") or container.get("readinessProbe")
        if is_news and probe:  # it finds the container stopped, and that result causes a sync
            return min(pause, (probe.get("periodSeconds") or 10) * self._jitter(pod).random())
        return pause

    def _record_detailed_event(self, pod: Object, reason: str, message: str) -> None:
        if self._node.config.detailed_events:
            self._node.tell(pod, NORMAL, reason, message)

    def start_over(self, pod: Object, view: PodRuntime, lost: Iterable[str] = ()) -> float:
        """Remove all containers of a pod, so that it restarts with its init containers.

        Running containers get SIGTERM, and SIGKILL two seconds later; hooks are not executed.
        Ephemeral containers, the pod's address and its volumes stay. There is no back-off, because
        it would count from the end of containers that are removed.

        Args:
            view: the pod's sandbox and containers in the runtime.
            lost: the names of containers that have run, and that the runtime no longer has.

        Returns:
            In how many seconds to look again.
        """
        own = {spec["name"] for spec in all_containers(pod)}
        running = [status for status in view.running if status.name in own]
        for status in running:
            if not self._stopper.stops(status):
                self._node.tell(pod, NORMAL, "Killing", "killing")
                self._stopper.stop(status, {}, 0.0)
        if running:
            return self._stopper.advance(view.running)
        self.waiting |= {name: RESTARTING_ALL for name in lost if name in own}
        for status in self._node.runtime.containers(uid_of(pod)):
            if status.name in own:
                self.waiting[status.name] = RESTARTING_ALL
                self._node.runtime.remove_container(status.id)
        return 0.0

    def _record_back_off(self, pod: Object, name: str, seconds: float) -> bool:
        """Note why a container waits; return whether that is new."""
        pod_text = f"{name_of(pod)}_{namespace_of(pod)}({uid_of(pod)})"
        pause = format_duration(round(seconds * NANOSECONDS))
        message = f"back-off {pause} restarting failed container={name} pod={pod_text}"
        if self.waiting.get(name) == Waiting("CrashLoopBackOff", message):
            return False
        self.waiting[name] = Waiting("CrashLoopBackOff", message)
        text = f"Back-off restarting failed container {name} in pod {pod_text}"
        self._node.tell(pod, WARNING, "BackOff", text)
        return True

    def _environment(
        self,
        pod: Object,
        container: Object,
        sandbox: SandboxStatus,
        volumes: Mapping[str, VolumeDir],
    ) -> dict[str, str]:
        """Return the environment of a container. Raises: `ConfigMissing`."""
        node, namespace = self._node, namespace_of(pod)
        hosts, ips = ([{"ip": ip} for ip in ips] for ips in (node.config.node_ips, sandbox.ips))
        status = {"hostIP": hosts[0]["ip"], "hostIPs": hosts, "podIP": sandbox.ip, "podIPs": ips}
        return environment_of(
            {**pod, "status": status},
            container,
            lambda reference: node.volumes.known(namespace, reference),
            allocatable=allocatable_of(node.config),
            services=node.runtime.service_variables(
                "" if pod["spec"].get("enableServiceLinks") is False else namespace
            ),
            read_file=partial(node.runtime.read_volume, pod, volumes),
        )

    def _remove_older(self, uid: str, name: str, keep: int) -> None:
        """Remove old instances of a container, except for the latest two, and empty sandboxes."""
        runtime = self._node.runtime
        for status in runtime.containers(uid):
            if status.name == name and status.attempt < keep and not status.running:
                runtime.remove_container(status.id)
        for sandbox in unused_sandboxes(runtime.sandboxes(uid), runtime.containers(uid)):
            runtime.remove_sandbox(sandbox.id)

    async def _secrets(self, pod: Object) -> dict[str, Object | None]:
        """Return the image pull secrets of a pod by name; ``None`` for those that are missing."""
        volumes, namespace = self._node.volumes, namespace_of(pod)
        secrets: dict[str, Object | None] = {}
        for pull_secret in pod["spec"].get("imagePullSecrets") or ():
            if name := pull_secret.get("name"):
                reference, secrets[name] = Reference("secrets", name, optional=True), None
                with suppress(VolumeNotReady):
                    with move_on_after(volumes.timeout_for(namespace, reference)):
                        await volumes.read(namespace, reference)
                    secrets[name] = volumes.known(namespace, reference)
        return secrets

    async def _pull_with_secrets(self, pod: Object, container: Object) -> None:
        """Pull an image, and warn of missing secrets. Raises: as the runtime's ``pull_image``."""
        node, secrets = self._node, await self._secrets(pod)
        missing = ", ".join(name for name, secret in secrets.items() if secret is None)
        warns = not enabled("PullSecretEventOnFailure", node.config.minor)
        try:
            await node.runtime.pull_image(pod, container, [*filter(None, secrets.values())])
        except ImagePullError:
            warns |= container.get("imagePullPolicy") != "Never"
            raise
        finally:
            if missing and warns:
                message = (
                    f"Unable to retrieve some image pull secrets ({missing}); attempting to pull "
                    "the image may not succeed."
                )
                node.tell(pod, WARNING, "FailedToRetrieveImagePullSecret", message)

    async def _pull(self, pod: Object, container: Object) -> float:
        """Pull the image if necessary; return 0 if it is there, else the seconds until a retry."""
        node, image, name = self._node, container["image"], container["name"]
        policy = container.get("imagePullPolicy") or "IfNotPresent"
        if invalid := invalid_reference(image):
            why = f'couldn\'t parse image name "{image}": {invalid}'
            message = f'Failed to apply default image tag "{image}": {why}'
            self.waiting[name] = Waiting("InvalidImageName", message)
            node.tell(pod, WARNING, "InspectFailed", message)
            node.tell(pod, WARNING, "Failed", "Error: InvalidImageName")
            return self.retry_in(pod)
        if node.runtime.has_image(pod, container) and policy != "Always":
            present = f'Container image "{image}" already present on machine'
            present = f"{present} and can be accessed by the pod"
            self._record_detailed_event(pod, "Pulled", present)
            return 0.0
        began = current_time()
        key = f"{uid_of(pod)}/{image}"
        failed = self._pull_failed.get(image, -inf)
        left = node.pulls.left(key, failed, current_time()) if failed > -inf else 0.0
        if left > 0 and policy != "Never":
            message = f'Back-off pulling image "{image}"'
            if (before := self.waiting.get(name)) and before.reason == "ErrImagePull":
                node.tell(pod, NORMAL, "BackOff", message)
                node.tell(pod, WARNING, "Failed", "Error: ImagePullBackOff")
                message = f"{message}: {before.reason}: {before.message}"
                self.waiting[name] = Waiting("ImagePullBackOff", message)
            elif not before or before.reason != "ImagePullBackOff":
                self.waiting[name] = Waiting("ImagePullBackOff", message)
            if node.config.timing.quick:
                return seconds_to_sync(left, self._jitter(pod), RETRY_SECONDS)
            return self.retry_in(pod)
        try:
            async with nullcontext() if policy == "Never" else node.pull_lock:
                if policy == "Always" or (policy != "Never" and image not in node.runtime.images()):
                    node.tell(pod, NORMAL, "Pulling", f'Pulling image "{image}"')
                await self._pull_with_secrets(pod, container)
        except MalformedBehaviour as error:
            self.waiting[name] = Waiting("CreateContainerError", str(error))
            node.tell(pod, WARNING, "Failed", f"Error: {error}")
            return self.retry_in(pod)
        except ImagePullError as error:
            if policy == "Never":
                self.waiting[name] = Waiting("ErrImageNeverPull", str(error))
                node.tell(pod, WARNING, "ErrImageNeverPull", str(error))
                node.tell(pod, WARNING, "Failed", "Error: ErrImageNeverPull")
                return self.retry_in(pod)  # nothing was tried that could be too much
            now = self._pull_failed[image] = current_time()
            node.pulls.next(key, now, now)
            self.waiting[name] = Waiting("ErrImagePull", str(error))
            node.tell(pod, WARNING, "Failed", f'Failed to pull image "{image}": {error}')
            node.tell(pod, WARNING, "Failed", "Error: ErrImagePull")
            return self.retry_in(pod, quick=_SOON)
        took = current_time() - began
        self._record_detailed_event(
            pod, "Pulled", f'Successfully pulled image "{image}" in {took:.3f}s'
        )
        return 0.0


def _with_images_of_volumes(pod: Object, container: Object) -> list[Object]:
    """Return copies of a container with the images of its image volumes in place of its own.

    Source: kubernetes pkg/kubelet/kuberuntime/kuberuntime_manager.go (getImageVolumes).
    """
    return [
        {
            **container,
            "image": volume["image"]["reference"],
            "imagePullPolicy": volume["image"].get("pullPolicy"),
        }
        for volume in image_volumes(pod, container)
    ]
