"""Image garbage collection: removes unused images before the disk is full.

When 85 % of the disk are used, images are removed until 80 % are used, beginning with the least
recently used ones. Images that were first seen less than two minutes ago stay, because a container
may be about to use them.

Source: kubernetes pkg/kubelet/images/image_gc_manager.go.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from math import inf
from typing import Final, Protocol

from kactors.interpreter import classes
from kactors.node.runtime.cri import ContainerStatus
from kactors.runtime import current_time

PERIOD_SECONDS: Final = 300.0
"""Between two collections; source: ``ImageGCPeriod``."""

_HIGH_PERCENT: Final = 85
_LOW_PERCENT: Final = 80
_MIN_AGE_SECONDS: Final = 120.0


class DiskUsageSource(Protocol):
    """The disk usage of a container runtime."""

    def containers(self) -> Sequence[ContainerStatus]:
        """Return all containers, including those that have ended."""
        ...

    def images(self) -> Mapping[str, int]:
        """Return the size of each image in bytes."""
        ...

    def remove_unused_images(self, in_use: Iterable[str] = ()) -> None:
        """Remove unused images, except for ``in_use``."""
        ...


@classes.define
class _Record:
    found_at: float
    used_at: float = -inf


class ImageGarbageCollector:
    """Removes images by the time of their last use.

    Args:
        runtime: stores the images.
        capacity: the size of the disk in bytes; 0 if it is unknown.
        used: returns the used bytes of the disk.
        tell: records a warning about the node, with a reason and a message.
    """

    def __init__(
        self,
        runtime: DiskUsageSource,
        capacity: int,
        used: Callable[[], int],
        tell: Callable[[str, str], None],
    ) -> None:
        self._runtime = runtime
        self._capacity = capacity
        self._used = used
        self._tell = tell
        self._records: dict[str, _Record] = {}

    def collect(self) -> None:
        """Remove unused images if the disk is nearly full; source: ``GarbageCollect``."""
        unused = self._unused()
        if not self._capacity:
            return
        available = max(0, self._capacity - self._used())
        percent = 100 - available * 100 // self._capacity
        if percent < _HIGH_PERCENT:
            return
        wanted = self._capacity * (100 - _LOW_PERCENT) // 100 - available
        freed = self._free(unused, wanted)
        if freed < wanted:
            self._tell(
                "FreeDiskSpaceFailed",
                "Insufficient free disk space on the node's image filesystem "
                f"({percent}% of {_size_text(self._capacity)} used). Failed to free sufficient "
                f"space by deleting unused images (freed {freed} bytes). Investigate disk usage, "
                "as it could be used by active images, logs, volumes, or other data.",
            )

    def remove_unused(self) -> None:
        """Remove all images that no container uses; source: ``DeleteUnusedImages``."""
        self._free(self._unused(), inf)

    def _unused(self) -> list[str]:
        """Update the record of image use; return unused images, the longest unused first.

        Source: ``detectImages``, ``imagesInEvictionOrder``.
        """
        now, images = current_time(), self._runtime.images()
        self._records = {name: self._records.get(name) or _Record(now) for name in images}
        used = {container.image for container in self._runtime.containers()}
        for name in used & images.keys():
            self._records[name].used_at = now
        unused = [name for name in images if name not in used]
        return sorted(
            unused, key=lambda name: (self._records[name].used_at, self._records[name].found_at)
        )

    def _free(self, images: Sequence[str], wanted: float) -> int:
        """Remove images until ``wanted`` bytes are free; return how many are."""
        now, sizes, freed, gone = current_time(), dict(self._runtime.images()), 0, set()
        for name in images:
            if freed >= wanted:
                break
            if now - self._records[name].found_at >= _MIN_AGE_SECONDS:
                freed += sizes[name]
                gone.add(name)
        if gone:
            self._runtime.remove_unused_images([name for name in sizes if name not in gone])
        return freed


def _size_text(size: int) -> str:
    """Return a size in the format of upstream's ``formatSize``."""
    if size < 1024:
        return f"{size} B"
    amount = float(size)
    for unit in ("KiB", "MiB", "GiB"):
        amount /= 1024
        if amount < 1024:
            return f"{amount:.1f} {unit}"
    return f"{amount / 1024:.1f} TiB"
