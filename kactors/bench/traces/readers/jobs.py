"""Divides the total request of a job among its pods."""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from math import ceil
from typing import Final

from kactors.bench.traces.events import Amounts, PodArrival, TraceError, make_pod, pod_spec
from kactors.scheduler.requirements import requirements_of
from kactors.scheduler.resources import Resources

#: The most pods or nodes that one row may stand for.
PODS_MAX: Final = 1_000_000
_CORE: Final = 1000


def amounts_of(resources: Resources) -> Amounts:
    """Return the amounts that are not 0, without the number of pods."""
    names = ("cpu", "memory", "ephemeral-storage", *resources.scalars)
    return tuple((name, amount) for name in names if (amount := resources.get(name)))


def shares(requests: Amounts, count: int, totals: Collection[str]) -> Iterator[Amounts]:
    """Yield the requests of each pod; those named in ``totals`` are divided among them.

    Whole cores stay whole if there is one for each pod. The first pods get the remainder.

    Example:
        >>> [*shares((("cpu", 3000), ("memory", 8)), 2, ["cpu"])]
        [(('cpu', 2000), ('memory', 8)), (('cpu', 1000), ('memory', 8))]
    """
    for index in range(count):
        yield (
            tuple(
                (name, _share(name, amount, count, index) if name in totals else amount)
                for name, amount in requests
            )
            if totals and count > 1
            else requests
        )


def _share(name: str, total: int, count: int, index: int) -> int:
    step = _CORE if name == "cpu" and not total % _CORE and total >= count * _CORE else 1
    quotient, remainder = divmod(total // step, count)
    return step * (quotient + (index < remainder))


def divided(jobs: Iterable[PodArrival], sizes: Counter[Amounts]) -> Iterator[PodArrival]:
    """Yield each job as the fewest pods that fit on the most common node that has its resources.

    Args:
        sizes: the number of nodes with each capacity.

    Raises:
        TraceError: a job would have too many pods.
    """
    nodes = [dict(size) for size, _ in sizes.most_common()]
    usual: dict[tuple[str, ...], dict[str, int]] = {}
    for serial, job in enumerate(jobs):
        spec, metadata = job.pod["spec"], job.pod["metadata"]
        requests = amounts_of(requirements_of(spec, metadata["namespace"]).requests)
        names = tuple(name for name, _ in requests)
        if names not in usual:
            usual[names] = next((node for node in nodes if node.keys() >= {*names}), {})
        count = _pods_needed(dict(requests), usual[names])
        if count == 1:
            yield job._replace(gang_size=0)
            continue
        if count > PODS_MAX:
            raise TraceError(
                f"the job {metadata['name']} would need {count:,} nodes: check the units of its "
                "requests, and the size of the nodes"
            )
        for number, amounts in enumerate(shares(requests, count, names)):
            pod = make_pod(
                f"{metadata['name']}-{number}",
                {**spec, "containers": pod_spec(amounts)["containers"]},
                namespace=metadata["namespace"],
                labels=metadata.get("labels"),
                gang=f"{metadata['name']}-job{serial}",
            )
            yield job._replace(pod=pod, gang_size=count, gpu_share=0)


def _pods_needed(requests: dict[str, int], node: dict[str, int]) -> int:
    if not node or all(amount <= node[name] for name, amount in requests.items()):
        return 1
    # Pods get whole cores, so a fraction of a core on a node is of no use.
    room = {**node, "cpu": node.get("cpu", 0) // _CORE * _CORE or node.get("cpu", 0)}
    count = max(-(-amount // room[name]) for name, amount in requests.items())
    # A process cannot be divided, so a job has no more pods than processors.
    return min(count, ceil(requests["cpu"] / _CORE)) if "cpu" in requests else count
