"""NodeResourcesFit and NodeResourcesBalancedAllocation for many nodes at once."""

from collections.abc import Iterator, Mapping, Sequence

import numpy as np
from numpy.typing import NDArray

from kactors.scheduler.plugins.balanced_allocation import NodeResourcesBalancedAllocation
from kactors.scheduler.plugins.node_resources import NodeResourcesFit
from kactors.scheduler.plugins.resource_scores import (
    RequestedToCapacityRatio,
    ScoredResource,
    least_allocated,
)
from kactors.scheduler.requirements import Requirements
from kactors.scheduler.vector.columns import Columns, Floats, Rows, percent

#: For extended resources that are devices, how many each of the rows has and how many are in use.
DeviceColumns = Mapping[str, tuple[Floats, Floats]]


def fit_mask(
    plugin: NodeResourcesFit, needs: Requirements, columns: Columns, rows: Rows | slice
) -> NDArray[np.bool_]:
    """Return for each row whether NodeResourcesFit accepts it."""
    wanted = needs.requests
    mask = columns.used_pods[rows] + 1 <= columns.pods[rows]
    if wanted.cpu_milli:
        mask &= wanted.cpu_milli <= columns.cpu[rows] - columns.used_cpu[rows]
    if wanted.memory_bytes:
        mask &= wanted.memory_bytes <= columns.memory[rows] - columns.used_memory[rows]
    if wanted.ephemeral_bytes:
        mask &= wanted.ephemeral_bytes <= columns.ephemeral[rows] - columns.used_ephemeral[rows]
    for name, amount in wanted.scalars.items():
        if not plugin.ignores(name):
            there, used = columns.scalar(name)
            fits = amount <= there[rows] - used[rows]
            mask &= fits | (there[rows] == 0) if plugin.is_device(name) else fits
    fitting: NDArray[np.bool_] = mask
    return fitting


def shortages(needs: Requirements, columns: Columns) -> Iterator[NDArray[np.bool_]]:
    """Yield masks of the rows by insufficient resource, from which the rejection follows."""
    wanted = needs.requests
    yield columns.used_pods + 1 > columns.pods
    amounts = [
        (wanted.cpu_milli, columns.cpu, columns.used_cpu),
        (wanted.memory_bytes, columns.memory, columns.used_memory),
        (wanted.ephemeral_bytes, columns.ephemeral, columns.used_ephemeral),
        *((amount, *columns.scalar(name)) for name, amount in wanted.scalars.items()),
    ]
    for amount, there, used in amounts:
        if amount:
            yield amount > there - used
            yield amount > there
            yield there == 0


def fit_scores(
    plugin: NodeResourcesFit,
    needs: Requirements,
    columns: Columns,
    rows: Rows | slice,
    devices: DeviceColumns | None = None,
) -> Floats:
    """Return the scores of NodeResourcesFit."""
    least, strategy = plugin.strategy is least_allocated, plugin.strategy
    line = strategy.line if isinstance(strategy, RequestedToCapacityRatio) else None
    total: Floats | float = 0.0
    weights: Floats | float = 0.0
    for resource in plugin.resources:
        there, used, wanted = _amounts(resource, needs, columns, rows, devices, scored=True)
        if there is None:
            continue
        requested = used + wanted
        has_any = there > 0
        everywhere = bool(has_any.all())
        whole = there if everywhere else np.where(has_any, there, 1.0)
        if line is not None:
            used_part = percent(np.minimum(requested, whole), whole).astype(np.intp)
            scores = np.array(line, np.float64)[used_part]
            counts = has_any & (scores > 0)
            total = total + np.where(counts, scores * resource.weight, 0.0)
            weights = weights + np.where(counts, float(resource.weight), 0.0)
            continue
        if least:
            scores = percent(whole - requested, whole)
            np.maximum(scores, 0.0, out=scores)
        else:
            scores = percent(np.minimum(requested, whole), whole)
        if everywhere:
            total = total + scores * resource.weight
            weights = weights + resource.weight
        else:
            total = total + np.where(has_any, scores * resource.weight, 0.0)
            weights = weights + np.where(has_any, float(resource.weight), 0.0)
    if isinstance(total, float):
        return np.zeros(len(columns.cpu[rows]))
    # Sums of a few hundreds: the quotient is exact enough for floor by far.
    if line is not None:
        total, weights = 2.0 * total + weights, 2.0 * weights  # rounds to the nearest
    means: Floats = np.floor(total / np.maximum(weights, 1.0))
    return means


def balance_scores(
    plugin: NodeResourcesBalancedAllocation,
    needs: Requirements,
    columns: Columns,
    rows: Rows | slice,
    devices: DeviceColumns | None = None,
) -> Floats:
    """Return the scores of NodeResourcesBalancedAllocation."""
    without: list[tuple[Floats, NDArray[np.bool_]]] = []
    with_pod: list[tuple[Floats, NDArray[np.bool_]]] = []
    for resource in plugin.resources:
        there, used, wanted = _amounts(resource, needs, columns, rows, devices, scored=False)
        if there is None:
            continue
        has_any = there > 0
        whole = np.where(has_any, there, 1.0)
        without.append((np.minimum(used / whole, 1.0), has_any))
        with_pod.append((np.minimum((used + wanted) / whole, 1.0), has_any))
    if not without:
        return np.full(len(columns.cpu[rows]), 75.0 if plugin.scores_change else 100.0)
    if not plugin.scores_change:
        return _balance(with_pod)
    difference = 50.0 + _balance(with_pod) - _balance(without)
    return 50.0 + np.floor(difference / 2.0)


def _amounts(
    resource: ScoredResource,
    needs: Requirements,
    columns: Columns,
    rows: Rows | slice,
    devices: DeviceColumns | None,
    *,
    scored: bool,
) -> tuple[Floats | None, Floats, float]:
    """Return the allocatable, used and requested amounts of a resource; None if it is ignored."""
    wanted = needs.requests
    match resource.name:
        case "cpu" if scored:
            return columns.cpu[rows], columns.scored_cpu[rows], needs.alone.cpu_milli
        case "memory" if scored:
            return columns.memory[rows], columns.scored_memory[rows], needs.alone.memory_bytes
        case "cpu":
            return columns.cpu[rows], columns.used_cpu[rows], wanted.cpu_milli
        case "memory":
            return columns.memory[rows], columns.used_memory[rows], wanted.memory_bytes
        case "ephemeral-storage":
            used = columns.used_ephemeral[rows]
            return columns.ephemeral[rows], used, wanted.ephemeral_bytes
        case name:
            amount = wanted.scalars.get(name, 0)
            if not amount:
                return None, np.zeros(0), 0.0
            there, used = columns.scalar(name)
            there, used = there[rows], used[rows]
            if devices and name in devices:
                count, in_use = devices[name]
                there, used = np.where(there > 0, there, count), np.where(there > 0, used, in_use)
            return there, used, amount


def _balance(fractions: Sequence[tuple[Floats, NDArray[np.bool_]]]) -> Floats:
    """Return the score of `kactors.scheduler.plugins.resource_scores.balance` for each row.

    The operations have the same order, so the results are identical to the last bit.
    """
    if len(fractions) == 2 and fractions[0][1].all() and fractions[1][1].all():
        # The usual case: every row has both resources.
        half = np.abs((fractions[0][0] - fractions[1][0]) / 2.0)
        return np.trunc((1.0 - half) * 100.0)
    count = np.zeros_like(fractions[0][0])
    total = np.zeros_like(count)
    for fraction, there in fractions:
        count += there
        total += np.where(there, fraction, 0.0)
    mean = total / np.maximum(count, 1.0)
    squares = np.zeros_like(count)
    for fraction, there in fractions:
        squares += np.where(there, (fraction - mean) * (fraction - mean), 0.0)
    deviation = np.sqrt(squares / np.maximum(count, 1.0))
    if len(fractions) >= 2:
        # Of two, half their difference: the root of the mean square may differ in the last bit.
        deviation = np.where(count == 2, _half_difference(fractions), deviation)
    return np.trunc((1.0 - deviation) * 100.0)


def _half_difference(fractions: Sequence[tuple[Floats, NDArray[np.bool_]]]) -> Floats:
    """Return half the difference between two fractions for each row."""
    signed = np.zeros_like(fractions[0][0])
    seen = np.zeros_like(signed)
    for fraction, there in fractions:
        signed += np.where(there, np.where(seen == 0, fraction, -fraction), 0.0)
        seen += there
    return np.abs(signed / 2.0)
