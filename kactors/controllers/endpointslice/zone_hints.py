"""Zone hints: assign a Service's endpoints to clients in proportion to the CPUs of each zone.

Theory of operation
===================

``service.kubernetes.io/topology-mode: Auto`` routes clients to endpoints in their own zone, without
overloading any endpoint. So each zone is *allocated* endpoints in proportion to its CPU cores, and
enough of them that none is overloaded by more than 20 %. Endpoints serve their own zone first;
zones with more than their share give some to zones with less. Slices without other changes keep
their hints as long as every zone has its minimum. If no allocation is possible there are no hints,
and clients use all endpoints.

Source: kubernetes staging/src/k8s.io/endpointslice/topologycache (topologycache.go, sliceinfo.go,
utils.go, event.go).
"""

import math
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import attrs

from kactors.api.meta import annotations_of, is_true, labels_of, name_of
from kactors.api.objects import Object, field
from kactors.api.quantity import parse_quantity
from kactors.controllers.endpointslice.slices import Changes, Group, families, of_family, plan
from kactors.controllers.service_endpoints import Endpoint
from kactors.interpreter import classes

_ANNOTATIONS: Final = (
    "service.kubernetes.io/topology-aware-hints",
    "service.kubernetes.io/topology-mode",
)
_ZONE: Final = "topology.kubernetes.io/zone"
CONTROL_PLANE_LABELS: Final = (
    "node-role.kubernetes.io/control-plane",
    "node-role.kubernetes.io/master",
)
_OVERLOAD: Final = 0.2

NO_ZONE: Final = "One or more endpoints do not have a zone specified"
NO_NODES: Final = (
    "Insufficient Node information: allocatable CPU or zone not specified on one or more nodes"
)
TOO_FEW: Final = "Insufficient number of endpoints"
TOO_UNEVEN: Final = (
    "Unable to allocate minimum required endpoints to each zone without exceeding overload "
    "threshold"
)

Numbers = dict[str, int]
"""Numbers of endpoints by zone."""


@classes.frozen
class Allocation:
    """The minimum, maximum and ideal number of endpoints for one zone."""

    minimum: int = 0
    maximum: int = 0
    desired: float = 0.0


def wants_zone_hints(service: Object) -> bool:
    """Return whether the annotation of a Service enables zone hints."""
    annotations = annotations_of(service)
    value = next((annotations[name] for name in _ANNOTATIONS if name in annotations), "")
    return value in {"Auto", "auto"}


def cpu_ratios(nodes: Iterable[Object]) -> dict[str, float]:
    """Return the share of each zone in all CPUs; empty if unknown, or if there is only one zone."""
    cpu_by_zone: Numbers = {}
    for node in nodes:
        labels = labels_of(node)
        if any(label in labels for label in CONTROL_PLANE_LABELS) or not is_true(node, "Ready"):
            continue
        cpu = parse_quantity(field(node, "status", "allocatable", "cpu", default="0")).milli_value()
        zone = labels.get(_ZONE)
        if not (zone and cpu):
            return {}
        cpu_by_zone[zone] = cpu_by_zone.get(zone, 0) + cpu
    total = sum(cpu_by_zone.values())
    return (
        {zone: cpu_by_zone[zone] / total for zone in sorted(cpu_by_zone)}
        if len(cpu_by_zone) > 1
        else {}
    )


def allocate(ratios: Mapping[str, float], count: int) -> dict[str, Allocation] | str:
    """Return how many of ``count`` endpoints each zone should get, or why that is impossible."""
    if not ratios:
        return NO_NODES
    numbers = f" ({count} endpoints, {len(ratios)} zones)"
    if len(ratios) > count:
        return TOO_FEW + numbers
    least = {zone: math.ceil(ratio * count / (1 + _OVERLOAD)) for zone, ratio in ratios.items()}
    spare = count - sum(least.values())
    if spare < 0:
        return TOO_UNEVEN + numbers
    return {
        zone: Allocation(least[zone], least[zone] + spare, max(ratio * count, least[zone]))
        for zone, ratio in ratios.items()
    }


def exchange(
    allocations: Mapping[str, Allocation], hinted: Mapping[str, int]
) -> tuple[Numbers, Numbers]:
    """Return how many endpoints some zones give to others, and how many the others receive.

    Args:
        allocations: the desired numbers.
        hinted: the present numbers.
    """
    more = {
        zone: allocation.desired - hinted.get(zone, 0) for zone, allocation in allocations.items()
    }
    gives = {zone: -number for zone, number in more.items() if number < 0}
    needs = {zone: number for zone, number in more.items() if number > 0}
    giving: Numbers = {}
    receiving: Numbers = {}
    while gives and needs:
        giver, needy = max(gives, key=gives.__getitem__), max(needs, key=needs.__getitem__)
        least, most = sorted((gives[giver], needs[needy]))
        if most < 1.0 or least < 0.5:
            break
        giving[giver] = giving.get(giver, 0) + 1
        receiving[needy] = receiving.get(needy, 0) + 1
        gives[giver] -= 1
        needs[needy] -= 1
    return giving, receiving


def add_zone_hints(
    changes: Changes, existing: Sequence[Object], ratios: Mapping[str, float]
) -> tuple[Changes, str]:
    """Return the changes with zone hints, and an empty text; without hints, the reason.

    Args:
        changes: the changes of the slices of one IP family, without hints.
        existing: the present slices.
        ratios: see `cpu_ratios`.
    """
    touched = {name_of(endpoint_slice) for endpoint_slice in (*changes.update, *changes.delete)}
    unchanged = [
        endpoint_slice for endpoint_slice in existing if name_of(endpoint_slice) not in touched
    ]
    written = [*changes.create, *changes.update]
    ready = sum(
        _is_ready(end)
        for endpoint_slice in (*written, *unchanged)
        for end in endpoint_slice.get("endpoints") or ()
    )
    allocations = allocate(ratios, ready)
    if isinstance(allocations, str):
        return _without_hints(changes, unchanged), allocations
    hinted: Numbers = {}
    outdated = [
        endpoint_slice
        for endpoint_slice in unchanged
        if not _count_hints(endpoint_slice, hinted, allocations)
    ]
    written += outdated
    ends = [
        end
        for endpoint_slice in written
        for end in endpoint_slice.get("endpoints") or ()
        if _is_ready(end)
    ]
    if not all(end.get("zone") for end in ends):
        return _without_hints(changes, unchanged), NO_ZONE
    for end in ends:
        hinted[end["zone"]] = hinted.get(end["zone"], 0) + 1
    giving, receiving = exchange(allocations, hinted)
    create = tuple(
        [_hinted(endpoint_slice, giving, receiving) for endpoint_slice in changes.create]
    )
    update = [
        _hinted(endpoint_slice, giving, receiving)
        for endpoint_slice in (*changes.update, *outdated)
    ]
    update = [
        endpoint_slice for endpoint_slice in update if endpoint_slice not in outdated
    ]  # those could not do better
    return Changes(create, tuple(update), changes.delete), ""


def plan_by_zone(
    service: Object,
    wanted: Mapping[Group, Sequence[Endpoint]],
    existing: Sequence[Object],
    ratios: Mapping[str, float],
) -> tuple[Changes, dict[str, str]]:
    """Return the result of `plan` with zone hints, and why IP families have none.

    Args:
        service: the Service, which has a selector.
        wanted: see `desired`; without hints.
        existing: all slices of the Service that this controller manages.
        ratios: see `cpu_ratios`.
    """
    changes = plan(service, wanted, [without_hints(endpoint_slice) for endpoint_slice in existing])
    all_changes, reasons = Changes(), dict[str, str]()
    for family in families(service):
        there = of_family(existing, family)
        hinted, reasons[family] = add_zone_hints(changes.of_family(family), there, ratios)
        all_changes = all_changes.plus(hinted)
    return all_changes, reasons


def _is_ready(endpoint: Object) -> bool:
    return field(endpoint, "conditions", "ready") is True


def _without_hints(changes: Changes, unchanged: Iterable[Object]) -> Changes:
    hinted = (
        endpoint_slice
        for endpoint_slice in unchanged
        if any("hints" in end for end in endpoint_slice.get("endpoints") or ())
    )
    return attrs.evolve(changes, update=(*changes.update, *map(without_hints, hinted)))


def without_hints(piece: Object) -> Object:
    """Return a slice without zone hints."""
    ends = piece.get("endpoints") or ()
    bare = [{name: end[name] for name in end if name != "hints"} for end in ends]
    return {**piece, "endpoints": bare}


def _count_hints(piece: Object, hinted: Numbers, allocations: Mapping[str, Allocation]) -> bool:
    """Count the hints of a slice; return False if it has to change."""
    counts: Numbers = {}
    for end in piece.get("endpoints") or ():
        if _is_ready(end):
            zones = [zone["name"] for zone in field(end, "hints", "forZones", default=())]
            if not zones:
                return False
            for zone in zones:
                counts[zone] = counts.get(zone, 0) + 1
    for zone, number in counts.items():
        if zone not in allocations or number + hinted.get(zone, 0) > allocations[zone].maximum:
            return False
    hinted.update({zone: number + hinted.get(zone, 0) for zone, number in counts.items()})
    return True


def _hinted(piece: Object, giving: Numbers, receiving: Numbers) -> Object:
    """Return a slice with a zone hint for each endpoint, and update the remaining exchanges."""
    ends = []
    for end in without_hints(piece)["endpoints"]:
        if _is_ready(end):
            zone = end["zone"]
            if giving.get(zone):
                giving[zone] -= 1
                zone = next(needy_zone for needy_zone, number in receiving.items() if number)
                receiving[zone] -= 1
            end = {**end, "hints": {"forZones": [{"name": zone}]}}
        ends.append(end)
    return {**piece, "endpoints": ends}
