"""Controller references: adoption of orphans, and release of objects that have stopped matching.

An object that no controller owns and that an owner's selector matches is adopted; one that it
controls and that its selector matches no more is released. An owner that is being deleted adopts
nothing. What another controller owns is left alone, whatever its labels.

Source: kubernetes pkg/controller/controller_ref_manager.go.
"""

from collections.abc import Callable, Iterable

from kactors.api.labels import LabelSelector
from kactors.api.meta import (
    controller_ref,
    finalizers_of,
    is_being_deleted,
    labels_of,
    owner_of_controller,
    owners_of,
    uid_of,
)
from kactors.api.objects import Object
from kactors.interpreter import classes


@classes.frozen
class Claims:
    """The objects of an owner, with the patches that adopt and release objects.

    Attributes:
        owned: objects that it controls and that match its selector.
        adopt: orphans that match; they are its own when the apiserver has agreed.
        release: objects that it controls and that do not match.
    """

    owned: tuple[Object, ...]
    adopt: tuple[Object, ...]
    release: tuple[Object, ...]


def claim(
    owner: Object,
    selector: LabelSelector,
    objects: Iterable[Object],
    *,
    also: Callable[[Object], bool] = lambda _: True,
) -> Claims:
    """Return which of the objects the owner keeps, adopts and releases.

    Args:
        owner: the owner, which may be terminating.
        selector: the owner's.
        objects: objects of one kind in the owner's namespace; those of other controllers are
            ignored.
        also: a further condition for adoption, such as a matching name.
    """
    owned: list[Object] = []
    adopt: list[Object] = []
    release: list[Object] = []
    leaving = is_being_deleted(owner)
    for obj in objects:
        matches = selector.matches(labels_of(obj)) and also(obj)
        reference = owner_of_controller(obj)
        if reference is not None:
            if reference.get("uid") != uid_of(owner):
                continue
            if matches:
                owned.append(obj)
            elif not leaving:
                release.append(obj)
        elif matches and not leaving and not is_being_deleted(obj):
            adopt.append(obj)
    return Claims(tuple(owned), tuple(adopt), tuple(release))


def adoption_patch(obj: Object, owner: Object, finalizer: str = "") -> Object:
    """Return the merge patch that makes ``owner`` the controller of ``obj``.

    It contains the uid, so that another object of the same name is not adopted, and the resource
    version, because a merge patch replaces the whole list of owners (and of finalizers, if one is
    added).
    """
    owners = [reference for reference in owners_of(obj) if reference.get("uid") != uid_of(owner)]
    patch = _patch_owners(obj, [*owners, controller_ref(owner)])
    if finalizer and finalizer not in finalizers_of(obj):
        patch["metadata"]["finalizers"] = [*finalizers_of(obj), finalizer]
    return patch


def release_patch(obj: Object, owner: Object) -> Object:
    """Return the merge patch that removes ``owner`` from the owner references of ``obj``."""
    return _patch_owners(
        obj, [reference for reference in owners_of(obj) if reference.get("uid") != uid_of(owner)]
    )


def _patch_owners(obj: Object, owners: list[Object]) -> Object:
    metadata = obj["metadata"]
    return {
        "metadata": {
            "uid": metadata["uid"],
            "resourceVersion": metadata["resourceVersion"],
            "ownerReferences": owners or None,
        }
    }
