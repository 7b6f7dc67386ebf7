"""Claim retention: owners of a StatefulSet's volume claims, which decide when these are deleted.

Source: kubernetes pkg/controller/statefulset/stateful_set_utils.go, isClaimOwnerUpToDate and
updateClaimOwnerRefForSetAndPod; stateful_pod_control.go.
"""

from collections.abc import Iterable

from kactors.api.meta import (
    api_version_of,
    controller_ref,
    kind_of,
    name_of,
    owners_of,
    uid_of,
)
from kactors.api.objects import Object, field, replaced
from kactors.client.errors import ClientError
from kactors.controllers.statefulset.identity import first_ordinal, ordinal_of


class ClaimLeaves(ClientError):
    """A claim is being deleted, so that no new pod can use it."""


def is_stale(stateful_set: Object, pod: Object, claim: Object) -> bool:
    """Return whether the claim of a new pod will be deleted with an earlier pod of that name.

    Source: ``PodClaimIsStale``.
    """
    _, scaled = _policy(stateful_set)
    return scaled == "Delete" and any(_names(owner, pod) for owner in owners_of(claim))


def has_conflict(stateful_set: Object, pod: Object, claim: Object) -> bool:
    """Return whether another controller owns a claim, in conflict with the retention policy."""
    return set(_policy(stateful_set)) != {"Retain"} and any(
        owner.get("controller") and not (_names(owner, stateful_set) or _names(owner, pod))
        for owner in owners_of(claim)
    )


def with_owner(stateful_set: Object, pod: Object, claim: Object) -> Object | None:
    """Return a claim with the owner that the retention policy demands; ``None`` if unchanged.

    With ``whenDeleted: Delete`` the StatefulSet owns its claims. With ``whenScaled: Delete`` a pod
    beyond the number of replicas owns its claims. Claims of another controller are not changed.
    """
    before = owners_of(claim)
    others: list[Object] = []
    for reference in before:
        named = next((owner for owner in (stateful_set, pod) if _names(reference, owner)), None)
        if named is None:
            others.append(reference)
        elif reference.get("uid") != uid_of(named):
            return None  # it belongs to a predecessor, and the garbage collector deletes it
    owner = _owner(stateful_set, pod)
    taken = any(other.get("controller") for other in others)
    after = others if owner is None or taken else [*others, controller_ref(owner)]
    if _uids_and_controller_flags(before) == _uids_and_controller_flags(after):
        return None
    return replaced(claim, after, "metadata", "ownerReferences")


def _policy(stateful_set: Object) -> tuple[str, str]:
    """Return the retention policies for the deletion and for the scaling of the set."""
    policy: Object = field(stateful_set, "spec", "persistentVolumeClaimRetentionPolicy", default={})
    return policy.get("whenDeleted", "Retain"), policy.get("whenScaled", "Retain")


def _owner(stateful_set: Object, pod: Object) -> Object | None:
    """Return the object whose deletion deletes a claim; ``None`` if there is none."""
    deleted, scaled = _policy(stateful_set)
    if scaled == "Delete":
        ordinal = ordinal_of(stateful_set, pod)
        start = first_ordinal(stateful_set)
        replicas: int = field(stateful_set, "spec", "replicas", default=1)
        if ordinal is not None and not start <= ordinal < start + replicas:
            return pod
    return stateful_set if deleted == "Delete" else None


def _names(reference: Object, owner: Object) -> bool:
    """Return whether a reference names an owner, regardless of the uid."""
    names = (reference.get("apiVersion"), reference.get("kind"), reference.get("name"))
    return names == (api_version_of(owner), kind_of(owner), name_of(owner))


def _uids_and_controller_flags(references: Iterable[Object]) -> list[tuple[str | None, bool]]:
    return [(reference.get("uid"), bool(reference.get("controller"))) for reference in references]
