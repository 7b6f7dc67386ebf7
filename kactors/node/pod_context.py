"""The services that all pods of a node share, and the mounting of a pod's volumes."""

from collections.abc import Awaitable, Callable, Mapping
from math import inf
from typing import Final

import attrs

from kactors.api.objects import Object
from kactors.client.events import WARNING, EventRecorder
from kactors.interpreter import classes
from kactors.node.config import KubeletConfig
from kactors.node.errors import VolumeNotAttached, VolumeNotReady
from kactors.node.pods.admission import Rejection
from kactors.node.pods.backoff import BackOff
from kactors.node.pods.resize import PendingResize
from kactors.node.pods.volumes import as_mounted, needs_objects
from kactors.node.prober import StartSoon
from kactors.node.runtime.cri import ContainerRuntime, VolumeDir
from kactors.node.status_manager import StatusManager
from kactors.node.timings import Ticker
from kactors.node.volume_manager import VolumeManager
from kactors.runtime import Host, Lock, current_time, sleep
from kactors.runtime.hardware import Process


@classes.frozen(kw_only=True)
class PodContext:
    """The services of a node that its pod workers share.

    Attributes:
        host: clock and chance.
        runtime: runs the containers.
        volumes: mounts.
        statuses: takes each new status.
        recorder: writes Events, if there are any.
        start_soon: runs tasks.
        admit: returns why the node rejects a pod, or ``None``.
        resize: returns why a pod cannot have the resources that it asks for, or ``None``.
        finished: called with the uid of a pod of which nothing is left.
        relists: the times at which the kubelet lists the containers; ``None`` with quick timings,
            with which it sees each change at once.
        booted_ns: when the runtime started, on the wall clock.
        began: when the kubelet started, on the monotonic clock.
        restarts, pulls: back-offs, by pod uid and what failed.
        pull_lock: images are pulled one at a time, so that one is whole rather than ten half.
        process: the kubelet's process, to which workers charge their turns.
    """

    config: KubeletConfig
    host: Host
    runtime: ContainerRuntime
    volumes: VolumeManager
    statuses: StatusManager
    recorder: EventRecorder | None
    start_soon: StartSoon
    admit: Callable[[Object], Awaitable[Rejection | None]]
    resize: Callable[[Object], PendingResize | None]
    finished: Callable[[str], None]
    relists: Ticker | None
    booted_ns: int
    began: float = attrs.field(factory=current_time)
    restarts: BackOff = attrs.field(factory=BackOff)
    pulls: BackOff = attrs.field(factory=BackOff)
    pull_lock: Lock = attrs.field(factory=Lock)
    process: Process = attrs.field(init=False)

    @process.default
    def _start_process(self) -> Process:
        return self.host.hardware.start_process("kubelet")

    def tell(self, pod: Object, kind: str, reason: str, message: str) -> None:
        """Record an Event about a pod, if there is a recorder."""
        if self.recorder is not None:
            self.recorder.event(pod, kind, reason, message)


#: The period at which attachments are checked; with quick timings, also the pause after a failure.
_RETRY_SECONDS: Final = 2.0
#: The first and the longest pause after a failure. Source: ``exponentialbackoff``.
_BACK_OFF_SECONDS: Final = (0.5, 122.0)
#: A worker sees its new volumes at its second look. Source: ``podAttachAndMountRetryInterval``.
_POLL_SECONDS: Final = 0.3
#: Upstream's ``podAttachAndMountTimeout``.
ATTACH_SECONDS: Final = 123.0


class PodMounts:
    """Mounts the volumes of one pod.

    Args:
        node: the node's shared services.

    Attributes:
        volumes: the mounted directories, by volume.
        is_stale: the pod has changed, which its files may have to show.
    """

    def __init__(self, node: PodContext) -> None:
        self.volumes: Mapping[str, VolumeDir] = {}
        self.is_stale = False
        self._node = node
        self._needs_objects = False
        self._mounted_at = -inf
        self._attach_since = inf
        self._back_off = 0.0

    def are_ready(self, pod: Object) -> bool:
        """Return whether all volumes have been mounted; an ephemeral container may need more."""
        more = as_mounted(pod)["spec"]["volumes"] if "ephemeralContainers" in pod["spec"] else ()
        return self._mounted_at > -inf and all(volume["name"] in self.volumes for volume in more)

    async def mount(self, pod: Object) -> float:
        """Mount or update the volumes; return the seconds until a retry, or ``inf`` if done."""
        pod = as_mounted(pod)
        has_changed, self.is_stale, self._needs_objects = self.is_stale, False, needs_objects(pod)
        try:
            self.volumes = await self._node.volumes.mount(pod, has_changed=has_changed)
        except VolumeNotAttached:
            now = current_time()
            self._attach_since = min(self._attach_since, now)
            if now - self._attach_since >= ATTACH_SECONDS:
                self._attach_since = now
                names = [volume["name"] for volume in pod["spec"].get("volumes") or ()]
                self._node.tell(
                    pod,
                    WARNING,
                    "FailedMount",
                    f"Unable to attach or mount volumes: unmounted volumes=[{' '.join(names)}], "
                    "unattached volumes=[], failed to process volumes=[]: "
                    "timed out waiting for the condition",
                )
            return _RETRY_SECONDS
        except VolumeNotReady as error:
            self._node.tell(pod, WARNING, "FailedMount", f"MountVolume.SetUp failed: {error}")
            return self.retry_in()
        if self.volumes and self._mounted_at == -inf and not self._node.config.timing.quick:
            await sleep(_POLL_SECONDS)
        self._mounted_at, self._back_off = current_time(), 0.0
        return inf

    def retry_in(self) -> float:
        """Record a failure to mount or unmount; return the seconds until the next attempt."""
        first, longest = _BACK_OFF_SECONDS
        self._back_off = min(2 * self._back_off or first, longest)
        return _RETRY_SECONDS if self._node.config.timing.quick else self._back_off

    async def keep_up(self, pod: Object) -> float:
        """Update the files in the volumes if it is time; return the seconds until the next time."""
        every = self._node.config.sync_seconds if self._needs_objects else inf
        is_due = self.is_stale or current_time() >= self._mounted_at + every
        if is_due and (pause := await self.mount(pod)) < inf:
            return pause
        return max(_RETRY_SECONDS, self._mounted_at + every - current_time())
