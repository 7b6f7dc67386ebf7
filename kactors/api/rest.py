"""The steps of every create and update, which call the strategy of the object's kind.

A create consists of: `fill_namespace`, the strategy's ``default``, mutating admission, `fill_name`
and `fill_system_fields`, `before_create`, validating admission. An update consists of: ``default``,
mutating admission, `before_update`, validating admission.

Source: kubernetes staging/src/k8s.io/apiserver/pkg/registry/rest/{create,update,meta}.go.
"""

from collections.abc import Callable
from functools import partial

from kactors.api.errors import BadRequest, Invalid
from kactors.api.features import VALIDATED_MINOR, enabled
from kactors.api.field_errors import FieldError
from kactors.api.meta import name_of
from kactors.api.names import generate_name
from kactors.api.objects import Object, take_field
from kactors.api.releases import warnings_in
from kactors.api.resource import Resource
from kactors.api.schema.notation import in_notation_of
from kactors.api.schema.types import fill_written
from kactors.api.times import format_time

_OF_THE_SYSTEM = (
    "uid",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "selfLink",
    "resourceVersion",
)
_GRACE = "deletionGracePeriodSeconds"


def fill_namespace(resource: Resource, obj: Object, namespace: str) -> None:
    """Set the namespace of the request in an object; remove it if the kind is cluster-scoped.

    Raises:
        BadRequest: the object is in another namespace.
    """
    meta = obj.setdefault("metadata", {})
    if not resource.namespaced:
        meta.pop("namespace", None)
        return
    own_namespace = meta.get("namespace") or namespace
    if own_namespace != namespace:
        raise BadRequest(
            "the namespace of the provided object does not match the namespace sent on the request"
        )
    meta["namespace"] = namespace


def fill_name(obj: Object, draw: Callable[[int], int]) -> bool:
    """Generate a name if the object has only a ``generateName``; return whether it was done.

    Args:
        obj: an object that the caller may change.
        draw: returns a random integer from 0 to below its argument.
    """
    meta = obj.setdefault("metadata", {})
    if meta.get("name") or not meta.get("generateName"):
        return False
    meta["name"] = generate_name(meta["generateName"], draw)
    return True


def fill_system_fields(obj: Object, *, uid: str, now_ns: int) -> None:
    """Set the system fields of an object, and remove those that the client has set."""
    meta = obj.setdefault("metadata", {})
    for name in _OF_THE_SYSTEM:
        if name in meta:
            del meta[name]
    meta["uid"] = uid
    meta["creationTimestamp"] = format_time(now_ns)


def before_create(resource: Resource, obj: Object, *, is_valid: bool = False) -> list[str]:
    """Prepare ``obj``, which the caller may change, for storage; return the warnings.

    Args:
        is_valid: whether the object is known to be valid, and so is not validated.

    Raises:
        Invalid: the object violates the rules of its kind.
    """
    early = resource.strategy.early_warnings(obj)
    resource.strategy.prepare_for_create(obj)
    try:
        if not is_valid:
            _raise_if_invalid(resource, obj, resource.strategy.validate)
    except Invalid as refusal:
        refusal.warnings = warnings_in(resource.minor, early)
        raise
    _fill_built_in(resource, obj)
    return list(warnings_in(resource.minor, early + resource.strategy.warnings(obj)))


def before_update(
    resource: Resource,
    new: Object,
    old: Object,
    *,
    status: bool = False,
    subresource: str = "",
    now: str = "",
) -> list[str]:
    """Prepare ``new``, which the caller may change, to replace ``old``; return the warnings.

    Args:
        status: whether the subresource ``status`` is updated.
        subresource: the name of another updated subresource; empty for the object itself.
        now: the time, for kinds that record when fields changed.

    Returns:
        Warnings for the client.

    Raises:
        Invalid: the change breaks the rules of its kind.
    """
    strategy = resource.strategy
    after, before = new.setdefault("metadata", {}), old.get("metadata") or {}
    take_field(after, before, "generation")
    if not status and resource.structure is None:
        # Another notation must not count as a change, and a refusal shows what was sent.
        fill_written(resource.schema, new, resource.minor, keeps_lists=True)
        old = in_notation_of(new, old, f"@{resource.schema}")
    if status:
        strategy.prepare_for_status_update(new, old)
    elif subresource:
        strategy.prepare_for_subresource_update(subresource, new, old)
    else:
        strategy.prepare_for_update(new, old)
    if now:
        strategy.set_times(new, old, now)
    _keep_system_fields(after, before)
    if status:
        _raise_if_invalid(resource, new, strategy.validate_status_update, old)
    elif subresource:
        _raise_if_invalid(
            resource, new, partial(strategy.validate_subresource_update, subresource), old
        )
    else:
        _raise_if_invalid(resource, new, strategy.validate_update, old)
    if status:
        if resource.structure is None:  # the other parts are those of the old object
            _fill_built_in(resource, {"status": new.setdefault("status", {})})
        warnings = strategy.status_warnings(new)
    else:
        warnings = strategy.update_warnings(new, old)  # while both have the same notation
        _fill_built_in(resource, new)
    return list(warnings_in(resource.minor, warnings))


def _keep_system_fields(after: Object, before: Object) -> None:
    """Copy the fields that only the system sets from the old metadata to the new."""
    if not after.get("uid"):
        take_field(after, before, "uid")
    for name in ("creationTimestamp", "deletionTimestamp"):
        if name in before:
            after[name] = before[name]
    if (grace := before.get(_GRACE)) is not None:
        after.setdefault(_GRACE, grace)


def _fill_built_in(resource: Resource, obj: Object) -> None:
    """Add the fields that upstream always writes; custom resources have none."""
    if resource.structure is None:
        fill_written(resource.schema, obj, resource.minor)


def _raise_if_invalid(
    resource: Resource, obj: Object, validate: Callable[..., list[FieldError]], *old: Object
) -> None:
    """Raise `Invalid` if an object breaks the rules of the resource's release."""
    token = VALIDATED_MINOR.set(resource.strategy.minor)
    try:
        errors = validate(obj, *old)
    finally:
        VALIDATED_MINOR.reset(token)
    if errors:
        if enabled("DeclarativeMessages", resource.minor):
            errors = list({(error.field, error.body()): error for error in errors}.values())
            errors.sort(key=lambda error: error.is_generated)
        raise Invalid(resource.kind, name_of(obj), errors, group=resource.group)
