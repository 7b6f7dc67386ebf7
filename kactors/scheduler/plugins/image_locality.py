"""ImageLocality: prefers nodes that have the pod's images, the larger the better.

Source: kubernetes pkg/scheduler/framework/plugins/imagelocality/image_locality.go.
"""

from collections.abc import Mapping
from typing import Final

from kactors.scheduler.framework.cycle_state import CycleState, Handle
from kactors.scheduler.framework.plugin import (
    MAX_NODE_SCORE,
    ScorePlugin,
)
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.pod_info import PodInfo

MIB: Final = 1024 * 1024


#: Bytes; less is not worth considering, more (for each container or image volume) is all the same.
SMALLEST: Final = 23 * MIB
LARGEST: Final = 1000 * MIB


class ImageLocality(ScorePlugin):
    """Prefers nodes that have the pod's images."""

    name = "ImageLocality"

    def __init__(self, handle: Handle) -> None:
        self._handle = handle

    def image_counts(self) -> Mapping[str, int]:
        """Return the number of nodes that have each image."""
        return self._handle.cache.images

    def score(self, _state: CycleState, pod: PodInfo, node: NodeInfo, /) -> int:
        """Return a score from 0 to 100 by the size of the pod's images on the node."""
        images = node.known.images
        if not images:
            return 0
        cache = self._handle.cache
        total = len(cache.snapshot())
        size = sum(
            spread_size(images[name], cache.images[name], total)
            for name in pod.needs.images
            if name in images
        )
        return priority(size, pod.needs.image_sources)


def spread_size(size: int, nodes_with_image: int, nodes: int) -> int:
    """Return an image's size, scaled by the share of nodes that have it.

    Otherwise all pods with a new image would be assigned to the first node that has it.
    """
    return int(size * (nodes_with_image / nodes))


def priority(size: int, image_sources: int) -> int:
    """Return the score for a total image size."""
    largest = LARGEST * image_sources
    size = max(SMALLEST, min(size, largest))
    return MAX_NODE_SCORE * (size - SMALLEST) // (largest - SMALLEST)
