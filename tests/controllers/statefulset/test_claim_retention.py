"""Tests of the owners of a StatefulSet's claims."""

import pytest

from kactors.api.meta import controller_ref, owners_of
from kactors.api.objects import Object, replaced
from kactors.controllers.statefulset.claim_retention import has_conflict, with_owner
from tests.controllers.objects import make, pod
from tests.controllers.statefulset.test_decisions import stateful_set

CLAIM = make("v1", "PersistentVolumeClaim", "data-db-0")


@pytest.mark.parametrize(
    ("deleted", "scaled", "ordinal", "owner"),
    [
        ("Retain", "Retain", 0, None),
        ("Retain", "Retain", 5, None),
        ("Delete", "Retain", 0, "StatefulSet"),
        ("Delete", "Retain", 5, "StatefulSet"),
        ("Retain", "Delete", 0, None),
        ("Retain", "Delete", 5, "Pod"),
        ("Delete", "Delete", 0, "StatefulSet"),
        ("Delete", "Delete", 5, "Pod"),
    ],
)
def test_the_policy_says_what_a_claim_goes_with(
    deleted: str, scaled: str, ordinal: int, owner: str | None
) -> None:
    """Of three replicas the sixth is one too many; asked again, there is nothing to change."""
    policy = {"whenDeleted": deleted, "whenScaled": scaled}
    owning = stateful_set(replicas=3, persistentVolumeClaimRetentionPolicy=policy)
    its: Object = pod(f"db-{ordinal}")
    found = with_owner(owning, its, CLAIM)
    assert [owner["kind"] for owner in owners_of(found or CLAIM)] == ([owner] if owner else [])
    if found is not None:
        assert with_owner(owning, its, found) is None


@pytest.mark.parametrize(
    ("changes", "others", "expected"),
    [
        ({}, [], None),
        ({"controller": False}, [], ["db"]),  # an owner that is no controller becomes one
        ({"uid": "stale"}, [], None),  # of a set that is gone
        ({"uid": None, "controller": False}, [], None),
        ({}, ["load"], ["load"]),  # another controller has it
        ({"kind": "Other"}, [], None),
        ({"kind": "Other", "controller": False}, [], ["db", "db"]),
    ],
)
def test_other_owners_are_left_alone(
    changes: Object, others: list[str], expected: list[str] | None
) -> None:
    """Upstream's rows of ``isClaimOwnerUpToDate`` and ``updateClaimOwnerRefForSetAndPod``."""
    policy = {"whenDeleted": "Delete", "whenScaled": "Delete"}
    owning = stateful_set(replicas=3, persistentVolumeClaimRetentionPolicy=policy)
    references = [{**controller_ref(owning), **changes}]
    references += [
        {"apiVersion": "own.io/v1", "kind": "Load", "name": name, "uid": name, "controller": True}
        for name in others
    ]
    found = with_owner(owning, pod("db-0"), replaced(CLAIM, references, "metadata",
                                                     "ownerReferences"))  # fmt: skip
    assert (found and [owner["name"] for owner in owners_of(found)]) == expected


@pytest.mark.parametrize(
    ("kind", "controls", "conflict"),
    [
        ("own.io/v1 Load", True, True),
        ("own.io/v1 Load", False, False),
        ("v1 Pod", True, True),
        ("apps/v1 StatefulSet", True, True),
        ("", True, False),  # the set itself
    ],
)
def test_another_controller_of_a_claim_is_a_conflict(
    kind: str, *, controls: bool, conflict: bool
) -> None:
    """Upstream's rows of ``hasUnexpectedController``; what is retained can be anybody's."""
    policy = {"whenDeleted": "Delete", "whenScaled": "Retain"}
    owning = stateful_set(persistentVolumeClaimRetentionPolicy=policy)
    reference = controller_ref(owning)
    if kind:
        version, name = kind.split()
        reference = {"apiVersion": version, "kind": name, "name": "other", "uid": "x",
                     "controller": controls}  # fmt: skip
    owned = replaced(CLAIM, [reference], "metadata", "ownerReferences")
    assert has_conflict(owning, pod("db-0"), owned) == conflict
    assert not has_conflict(stateful_set(), pod("db-0"), owned)
