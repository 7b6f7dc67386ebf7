"""The fragmentation of resources: how much of what is free is of no use to the workload's pods.

Source: Weng et al., "Beware of Fragmentation: Scheduling GPU-Sharing Workloads with Fragmentation
Gradient Descent", USENIX ATC 2023, which defines this measure for GPUs.
"""

from collections import Counter
from collections.abc import Callable, Collection, Sequence
from itertools import islice
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

#: The number of pod sizes that stand for the workload, for each resource: the most frequent ones.
SIZES_MAX: Final = 64


class SharedGpus(NamedTuple):
    """The single GPUs of nodes, if pods share them.

    Attributes:
        column: the index of their resource.
        whole: the amount of one GPU.
        parts: for each node, what is left of each GPU that is partly used.
    """

    column: int
    whole: int
    parts: Sequence[Collection[int]]


def fragmentation(
    free: Sequence[Sequence[int]],
    sizes: Counter[tuple[int, ...]],
    resources: int,
    gpus: SharedGpus | None = None,
    closed_nodes: Callable[[int], NDArray[np.bool_]] | None = None,
) -> list[float]:
    """Return for each resource the share of its free amount on nodes where a pod does not fit.

    The share is the mean over the pods that request the resource. A pod does not fit if the node
    lacks any resource, so free GPUs on a node without free CPU count as fragmented. So does
    the rest of a shared GPU that is too small for the pod, even if another GPU of the node will do.

    Args:
        free: the free amounts of each node.
        sizes: the number of pods by their requests, in the same order of resources.
        resources: the number of resources.
        closed_nodes: if it is given, each size has one more number at its end, for which this
            tells the nodes that such a pod may not use at all.

    Example:
        >>> fragmentation([[1], [3]], Counter({(2,): 1}), 1)
        [0.25]
    """
    room = np.array(free, np.float64).reshape(-1, resources).clip(min=0).T.copy()
    by_frequency = sizes.most_common()
    typical = [
        dict(islice((pair for pair in by_frequency if pair[0][column]), SIZES_MAX))
        for column in range(resources)
    ]
    kinds = [*dict.fromkeys(size for counts in typical for size in counts)]
    requests = np.array([size[:resources] for size in kinds], np.float64).reshape(-1, resources)
    # These arrays have one row for each kind of pod.
    too_small = np.logical_or.reduce(room < requests[:, :, None], axis=1)
    unusable = np.zeros_like(requests)
    if closed_nodes is not None and kinds:
        too_small |= [closed_nodes(size[resources]) for size in kinds]
    if gpus is not None:
        owners = np.repeat(np.arange(len(free)), [len(parts) for parts in gpus.parts])
        parts = np.array([part for parts in gpus.parts for part in parts], np.float64)
        for row, wanted in enumerate(size[gpus.column] for size in kinds):
            useless_parts = np.where(parts < min(wanted, gpus.whole), parts, 0.0)
            slivers = np.bincount(owners, useless_parts, len(free))
            too_small[row] |= room[gpus.column] - slivers < wanted
            unusable[row, gpus.column] = slivers[~too_small[row]].sum()
    # Unlike a matrix product, this needs no copy of the mask as floats.
    unusable += np.einsum("kn,rn->kr", too_small, room)
    of_size, shares = dict(zip(kinds, unusable.tolist(), strict=True)), []
    for column, total in enumerate(room.sum(axis=1).tolist()):
        pods = sum(typical[column].values())
        wasted = sum(of_size[size][column] * count for size, count in typical[column].items())
        shares.append(wasted / pods / total if pods and total else 0.0)
    return shares
