"""Tests of the match between claims and volumes."""

from typing import Any

import pytest

from kactors.api.meta import annotations_of, name_of
from kactors.api.objects import Object, replaced
from kactors.api.volume_binding import (
    bound_claim,
    bound_status,
    bound_volume,
    find_volume,
    is_bound_to,
    mismatch,
)
from tests.controllers.objects import make


def claim(size: str = "1Gi", *modes: str, **spec: Any) -> Object:
    """Return a claim of the class ``disks``."""
    wanted = {
        "accessModes": list(modes or ("ReadWriteOnce",)),
        "resources": {"requests": {"storage": size}},
        "storageClassName": "disks",
        "volumeMode": "Filesystem",
        **spec,
    }
    return make("v1", "PersistentVolumeClaim", "box", spec=wanted, status={}, uid="box")


def volume(
    name: str, size: str = "2Gi", *modes: str, phase: str = "Available", **spec: Any
) -> Object:
    """Return a volume of the class ``disks``."""
    wanted = {
        "accessModes": list(modes or ("ReadWriteOnce",)),
        "capacity": {"storage": size},
        "storageClassName": "disks",
        "volumeMode": "Filesystem",
        "hostPath": {"path": "/shelf"},
        **spec,
    }
    made = make("v1", "PersistentVolume", name, spec=wanted, status={"phase": phase})
    return {**made, "metadata": {"name": name, "uid": name, "labels": {"shelf": name}}}


MEANT = {"namespace": "default", "name": "box"}
NO_CLASS = {"volume.beta.kubernetes.io/storage-class": ""}
OF_ANOTHER = {"namespace": "default", "name": "box", "uid": "another"}


@pytest.mark.parametrize(
    ("wanted", "volumes", "found"),
    [
        (claim(), [], None),
        (claim(), [volume("a", "9Gi"), volume("b", "2Gi")], "b"),
        (claim("5Gi"), [volume("a", "2Gi")], None),
        (claim("2Gi"), [volume("a", "2Gi")], "a"),
        (claim("1Gi", "ReadWriteMany"), [volume("a")], None),
        (claim(), [volume("a", "2Gi", "ReadWriteOnce", "ReadWriteMany"), volume("b", "9Gi")], "b"),
        (claim(storageClassName="others"), [volume("a")], None),
        (claim(volumeMode="Block"), [volume("a")], None),
        (claim(selector={"matchLabels": {"shelf": "b"}}), [volume("a"), volume("b")], "b"),
        (claim(), [volume("a", phase="Released")], None),
        (claim(), [volume("a", claimRef=OF_ANOTHER), volume("b", "9Gi")], "b"),
        (claim(), [volume("a"), volume("b", "9Gi", claimRef=MEANT)], "b"),
        (
            claim(),
            [volume("a", "2Gi", "ReadWriteOnce", "ReadWriteMany", claimRef=MEANT), volume("b")],
            "b",
        ),
        (replaced(claim(), NO_CLASS, "metadata", "annotations"), [volume("a")], None),
    ],
)
def test_the_smallest_volume_that_fits_or_the_one_that_is_meant(
    wanted: Object, volumes: list[Object], found: str | None
) -> None:
    """Class, mode, size, access and labels must fit."""
    best = find_volume(wanted, volumes)
    assert (best and name_of(best)) == found


ONCE, READ_ONLY, MANY = "ReadWriteOnce", "ReadOnlyMany", "ReadWriteMany"
SHELVES = {"one": (ONCE,), "two": (ONCE, READ_ONLY), "three": (ONCE, READ_ONLY, MANY)}


@pytest.mark.parametrize(
    ("modes", "taken", "found"),
    [
        ((ONCE,), (), "one"),
        ((ONCE, READ_ONLY), (), "two"),
        ((MANY, ONCE, READ_ONLY), (), "three"),
        ((MANY,), (), "three"),
        ((ONCE,), ("one",), "two"),
        ((ONCE,), ("one", "two"), "three"),
        ((READ_ONLY,), ("one",), "two"),
    ],
)
def test_the_volume_with_the_fewest_other_modes_fits_best(
    modes: tuple[str, ...], taken: tuple[str, ...], found: str
) -> None:
    """Upstream's rows for volumes of one size; the order of modes says nothing."""
    volumes = [
        volume(name, "10G", *can, **({"claimRef": OF_ANOTHER} if name in taken else {}))
        for name, can in reversed(SHELVES.items())
    ]
    best = find_volume(claim("1G", *modes), volumes)
    assert best is not None
    assert name_of(best) == found


@pytest.mark.parametrize(
    ("size", "more", "found"),
    [
        ("1E", {}, "large"),
        ("8E", {}, "larger"),
        ("9E", {}, None),
        ("1G", {"volumeAttributesClassName": ""}, "large"),
        ("1G", {"volumeAttributesClassName": "silver"}, "silver"),
        ("1G", {"volumeAttributesClassName": "gold"}, None),
    ],
)
def test_large_sizes_and_classes_of_attributes(size: str, more: Object, found: str | None) -> None:
    """Upstream's rows; no class of attributes and an empty one are the same."""
    volumes = [
        volume("larger", "8E"),
        volume("large", "2E"),
        volume("silver", "100G", volumeAttributesClassName="silver"),
    ]
    best = find_volume(claim(size, **more), volumes)
    assert (best and name_of(best)) == found


def test_a_delayed_claim_gets_only_what_is_meant_for_it() -> None:
    """The scheduler chooses among the others."""
    assert find_volume(claim(), [volume("a")], delayed=True) is None
    meant = volume("b", claimRef=MEANT)
    assert find_volume(claim(), [volume("a"), meant], delayed=True) is meant


def test_binding_is_written_on_both_sides_once() -> None:
    """Annotations mark the sides that the controller chose."""
    bound = bound_volume(volume("a"), claim())
    assert bound is not None
    assert is_bound_to(bound, claim())
    assert annotations_of(bound) == {"pv.kubernetes.io/bound-by-controller": "yes"}
    assert bound_volume(bound, claim()) is None

    own = bound_claim(claim(), bound)
    assert own is not None
    assert annotations_of(own)["pv.kubernetes.io/bound-by-controller"] == "yes"
    assert bound_claim(own, bound) is None
    chosen = bound_claim(claim(volumeName="a"), bound)
    assert chosen is not None
    assert annotations_of(chosen) == {"pv.kubernetes.io/bind-completed": "yes"}


def test_a_chosen_volume_that_does_not_fit_is_named_with_the_reason() -> None:
    assert mismatch(volume("a"), claim()) == ""
    assert mismatch(volume("a"), claim("3Gi")) == "requested PV is too small"
    assert mismatch(volume("a"), claim(volumeMode="Block")) == "incompatible volumeMode"
    other = replaced(volume("a"), "x", "spec", "storageClassName")
    assert mismatch(other, claim()) == "storageClassName does not match"
    assert mismatch(volume("a"), claim("1Gi", "ReadOnlyMany")) == "incompatible accessMode"
    deleted = replaced(volume("a"), "2026-01-01T00:00:00Z", "metadata", "deletionTimestamp")
    assert mismatch(deleted, claim()) == 'the volume is marked for deletion "a"'


@pytest.mark.parametrize(
    ("phase", "known", "expected"),
    [("Pending", None, "gold"), ("Pending", "silver", "gold"), ("Bound", "silver", "silver")],
)
def test_a_claim_gets_the_attributes_class_of_its_volume(
    phase: str, known: str | None, expected: str
) -> None:
    """When it is bound, so that quotas see it; later the class is the resizer's to change."""
    before = {"phase": phase} | ({"currentVolumeAttributesClassName": known} if known else {})
    status = bound_status(
        {**claim(), "status": before}, volume("a", volumeAttributesClassName="gold")
    )
    assert status["currentVolumeAttributesClassName"] == expected
