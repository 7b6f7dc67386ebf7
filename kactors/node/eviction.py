"""The eviction manager: monitors a node's memory and disk, and evicts pods under pressure.

It checks the node whenever the node's status is due. A condition stays for five minutes after the
last shortage, so that the scheduler does not immediately assign pods like the evicted ones.

Source: kubernetes pkg/kubelet/eviction/eviction_manager.go (synchronize).
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from kactors.api.features import enabled
from kactors.api.objects import Object
from kactors.api.quantity import value
from kactors.client.events import WARNING
from kactors.node.config import KubeletConfig
from kactors.node.image_gc import ImageGarbageCollector
from kactors.node.machine import Life
from kactors.node.node_status import huge_page_bytes
from kactors.node.pod_context import PodContext
from kactors.node.pods.pressure import (
    CONDITIONS,
    DISK,
    EVICTED,
    MEMORY,
    Shortage,
    Usage,
    is_critical,
    message_of,
    on_disk,
    over_limit,
    over_volume_limit,
    rank,
    shortage_of,
)
from kactors.node.pods.status import PodFailure
from kactors.runtime import current_time

GRACE_SECONDS: Final = 1.0
#: The longest wait for an evicted pod before the next eviction; source: ``podCleanupTimeout``.
_CLEANUP_SECONDS: Final = 30.0
_UNITS: Final = (MEMORY, DISK)


class EvictionManager:
    """Evicts pods when a node runs out of memory or disk space.

    Args:
        life: reports the usage of containers, volumes and the disk.
        context: records events.
        active: returns the running pods.
        evict: evicts a pod, given the reason and the grace period.
        node: returns the Node, for events.

    Attributes:
        images: removes those that are not needed.
    """

    def __init__(
        self,
        config: KubeletConfig,
        life: Life,
        context: PodContext,
        active: Callable[[], Sequence[Object]],
        evict: Callable[[Object, PodFailure, float], None],
        node: Callable[[], Object | None],
    ) -> None:
        self._volumes = life.volumes
        self._disk = life.disk
        self._config = config
        self._runtime = runtime = life.runtime
        self._context = context
        self._active = active
        self._evict = evict
        self._node = node
        self._capacity = {name: value(config.capacity.get(name, "0")) for name in _UNITS}
        runtime.node_memory = self._capacity[MEMORY]
        # Huge pages count as used, not as less capacity, on which percentages are based.
        huge = huge_page_bytes(config) if enabled("HugepageAwareEviction", config.minor) else 0
        # The threshold also applies to the pods' cgroup; source: ``addAllocatableThresholds``.
        self._set_aside = max(huge, value(config.reserved.get(MEMORY, "0")))
        self._used_disk = partial(life.disk.used, self._capacity[DISK])
        runtime.limit_pulls(partial(life.disk.has_room, self._capacity[DISK]))
        self.images = ImageGarbageCollector(
            runtime, self._capacity[DISK], self._used_disk, self._warn
        )
        self._observed: dict[str, float] = {}  # conditions, and when there was a shortage last
        self._victim = ""  # the UID of the pod that was evicted last
        self._cleanup_until = 0.0

    def look(self) -> None:
        """Check the available resources, and evict a pod if one is insufficient.

        Pods above their own storage limits are evicted first, and all at once. If several resources
        are short, only the first is reclaimed: memory before disk space.
        """
        if current_time() < self._cleanup_until and any(
            container.running for container in self._runtime.containers(self._victim)
        ):
            return
        shortages = map(self._shortage_of, _UNITS) if self._short_at_most() else ()
        short = [shortage for shortage in shortages if shortage is not None]
        for shortage in short:
            self._observed[CONDITIONS[shortage.resource]] = current_time()
            if shortage.resource == DISK:
                self._disk.note_shortage()
        if (self._runtime.writes and self._evict_over_limits()) or not short:
            return
        self._warn("EvictionThresholdMet", f"Attempting to reclaim {short[0].resource}")
        if short[0].resource == DISK:
            self.images.remove_unused()
            if not any(map(self._shortage_of, _UNITS)):
                return
        self._reclaim(short[0])

    def _evict_over_limits(self) -> bool:
        """Evict pods that exceed their limits on disk usage; return whether there were any.

        Source: ``localStorageEviction``; it sets no condition ``DisruptionTarget``.
        """
        evicted = False
        for pod in self._active():
            uid = pod["metadata"]["uid"]
            written = self._runtime.volume_sizes(uid, self._volumes.get(uid, {}))
            message = over_volume_limit(pod, written) or over_limit(
                pod, self._usage_by_container(pod, DISK), on_disk(pod, written)
            )
            if message and not is_critical(pod):
                self._evict(pod, PodFailure(EVICTED, message), GRACE_SECONDS)
                evicted = True
        return evicted

    def _short_at_most(self) -> bool:
        """Return whether a shortage is possible, from quick estimates that are never too low."""
        memory, disk = self._runtime.used_at_most
        short = zip(_UNITS, (memory + self._set_aside, disk), strict=True)
        return self._disk.is_filled or any(
            shortage_of(name, self._config.eviction_hard, self._capacity[name], used)
            for name, used in short
        )

    def _shortage_of(self, resource: str) -> Shortage | None:
        if resource == DISK:
            used = self._used_disk()
        else:
            used = self._set_aside + sum(
                self._container_usage(container.id, resource)
                for container in self._runtime.containers()
            )
        thresholds = self._config.eviction_hard
        return shortage_of(resource, thresholds, self._capacity[resource], used)

    def _container_usage(self, container_id: str, resource: str) -> int:
        if resource == DISK:
            return self._runtime.written(container_id)
        return self._runtime.usage(container_id)[1]

    def _usage_by_container(self, pod: Object, resource: str) -> Usage:
        containers = self._runtime.containers(pod["metadata"]["uid"])
        return {
            container.name: self._container_usage(container.id, resource)
            for container in containers
        }

    def _usage_of(self, pod: Object, resource: str) -> Usage:
        """Return the usage of a pod's containers, and under the empty name that of its volumes."""
        usage, uid = dict(self._usage_by_container(pod, resource)), pod["metadata"]["uid"]
        if resource == DISK:
            usage[""] = on_disk(pod, self._runtime.volume_sizes(uid, self._volumes.get(uid, {})))
        return usage

    def _reclaim(self, shortage: Shortage) -> None:
        """Evict the first pod in the order of eviction that may be evicted."""
        resource = shortage.resource
        for pod in rank(self._active(), resource, lambda pod: self._usage_of(pod, resource)):
            if not is_critical(pod):
                message = message_of(shortage, pod, self._usage_by_container(pod, resource))
                self._evict(pod, PodFailure(EVICTED, message, disruption=True), GRACE_SECONDS)
                self._victim = pod["metadata"]["uid"]
                self._cleanup_until = current_time() + _CLEANUP_SECONDS
                return

    def _warn(self, reason: str, message: str) -> None:
        """Record a warning about the node."""
        node = self._node()
        if node is not None:
            self._context.tell(node, WARNING, reason, message)

    @property
    def conditions(self) -> tuple[str, ...]:
        """The pressure conditions of the node, which last for minutes after a shortage."""
        oldest = current_time() - self._config.pressure_seconds
        return tuple(sorted(name for name, at in self._observed.items() if at >= oldest))
