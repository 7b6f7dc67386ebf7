"""Image garbage collection: what goes, and when.

The cases are those of kubernetes pkg/kubelet/images/image_gc_manager_test.go (Apache License 2.0).
"""

from collections.abc import Callable, Iterable

import attrs

from kactors.node.image_gc import ImageGarbageCollector
from kactors.node.runtime.cri import ContainerState, ContainerStatus
from kactors.runtime import sleep
from kactors.runtime.sim import run

MIB = 1024 * 1024


def using(image: str) -> ContainerStatus:
    """Return a container that runs an image."""
    return ContainerStatus(
        id=f"of {image}", sandbox_id="s", pod_uid="u", name="main", image=image, attempt=0,
        state=ContainerState.RUNNING, started_ns=0,
    )  # fmt: skip


@attrs.define
class Disk:
    """A disk with images, and containers that use some of them and write nothing."""

    sizes: dict[str, int]
    in_use: tuple[str, ...] = ()
    others: int = 0

    def containers(self) -> tuple[ContainerStatus, ...]:
        """Return the containers."""
        return tuple(using(image) for image in self.in_use)

    def images(self) -> dict[str, int]:
        """Return the images."""
        return self.sizes

    def used(self) -> int:
        """Return the bytes of the images and of all else."""
        return self.others + sum(self.sizes.values())

    def remove_unused_images(self, kept: Iterable[str] = ()) -> None:
        """Remove the others."""
        wanted = {*kept, *self.in_use}
        self.sizes = {name: size for name, size in self.sizes.items() if name in wanted}


def play(disk: Disk, capacity: int, story: Callable[[ImageGarbageCollector], object],
         warnings: list[str] | None = None) -> None:  # fmt: skip
    """Find the images, wait for ten minutes, and go on."""

    async def main() -> None:
        told = [] if warnings is None else warnings
        images = ImageGarbageCollector(disk, capacity, disk.used, lambda _, text: told.append(text))
        images.collect()
        await sleep(600)
        story(images)

    run(main)


def test_nothing_goes_below_85_percent() -> None:
    """``TestGarbageCollectBelowLowThreshold``."""
    disk = Disk({"a": 400, "b": 440})
    play(disk, 1000, ImageGarbageCollector.collect)
    assert disk.sizes == {"a": 400, "b": 440}


def test_images_go_until_80_percent_are_used() -> None:
    """Those that nothing uses; ``TestGarbageCollectBelowSuccess``."""
    disk = Disk({"a": 30, "b": 30, "c": 30, "d": 760}, in_use=("a", "d"))
    play(disk, 1000, ImageGarbageCollector.collect)
    assert disk.sizes == {"a": 30, "d": 760}


def test_a_disk_that_is_full_of_other_things_is_reported() -> None:
    """``TestGarbageCollectNotEnoughFreed``."""
    capacity, told = 10 * 1024 * MIB, list[str]()
    disk = Disk({"a": 500 * MIB}, others=capacity - capacity // 20 - 500 * MIB)
    play(disk, capacity, ImageGarbageCollector.collect, told)
    assert disk.sizes == {}
    assert told[-1] == (
        "Insufficient free disk space on the node's image filesystem (95% of 10.0 GiB used). "
        "Failed to free sufficient space by deleting unused images (freed 524288000 bytes). "
        "Investigate disk usage, as it could be used by active images, logs, volumes, or other "
        "data."
    )


def test_an_image_that_was_just_found_stays() -> None:
    """``TestDeleteUnusedImagesLimitByImageLiveTime``, ``TestGarbageCollectImageNotOldEnough``."""
    disk = Disk({"a": 1, "b": 2, "c": 3}, in_use=("c",))

    def story(images: ImageGarbageCollector) -> None:
        disk.sizes = {**disk.sizes, "new": 4}
        images.remove_unused()

    play(disk, 1000, story)
    assert disk.sizes == {"c": 3, "new": 4}


def test_the_least_recently_used_goes_first() -> None:
    """``TestFreeSpaceRemoveByLeastRecentlyUsed``, ``TestFreeSpaceTiesBrokenByDetectedTime``."""
    disk = Disk({"late": 300, "early": 300, "never": 300}, in_use=("late", "early"))

    async def main() -> None:
        images = ImageGarbageCollector(disk, 1000, disk.used, lambda *_: None)
        for in_use, left in (
            (("late", "early"), {"late", "early"}),
            (("late",), {"late", "early"}),
            ((), {"late"}),
        ):
            disk.in_use = in_use
            disk.others = 1000 - sum(disk.sizes.values()) if not in_use else 0
            images.collect()
            await sleep(600)
            images.collect()
            assert set(disk.sizes) == left

    run(main)
