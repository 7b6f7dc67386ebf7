"""Checks of what a request says about the stored object: its name, UID and version."""

from kactors.api.errors import ApiError, BadRequest, Conflict, Invalid
from kactors.api.field_errors import invalid
from kactors.api.go_text import quoted
from kactors.api.meta import name_of, resource_version_of, uid_of
from kactors.api.objects import Object
from kactors.apiserver.registry.write import Write


def check_uid(write: Write, new: Object, old: Object) -> None:
    """Raise `Conflict` if the client has sent another UID than the object's."""
    uid = uid_of(new)
    if uid and not write.is_patch and uid != (actual := uid_of(old)):
        why = f"Precondition failed: UID in precondition: {uid}, UID in object meta: {actual}"
        raise storage_conflict(write, why)


def storage_conflict(write: Write, why: str) -> Conflict:
    """Return the error with which upstream's storage layer refuses a write."""
    return write.conflict(
        f"StorageError: invalid object, Code: 4, Key: {write.key.decode()}, "
        f"ResourceVersion: 0, AdditionalErrorMsg: {why}"
    )


def check_version(write: Write, new: Object, old: Object) -> None:
    """Check the ``resourceVersion`` that the client has sent; empty or 0 matches any.

    Raises:
        Conflict: the object has another version.
        Invalid: the version is missing, and the kind requires one.
    """
    revision = revision_of(new)
    if revision and revision != revision_of(old):
        raise write.conflict()
    if not revision and not write.resource.strategy.allow_unconditional_update:
        fault = invalid("metadata.resourceVersion", 0, "must be specified for an update")
        raise Invalid(write.resource.plural, write.name, [fault], group=write.resource.group)


def check_unversioned(version: str) -> None:
    """Refuse a new object with a ``resourceVersion``; malformed ones are ignored."""
    if version.isascii() and version.isdigit() and version.strip("0"):
        raise ApiError("resourceVersion should not be set on objects to be created")


def revision_of(obj: Object) -> int:
    """Return an object's ``resourceVersion`` as a number, or 0 if it has none.

    Source: ``staging/src/k8s.io/apiserver/pkg/storage/api_object_versioner.go``.
    """
    version = resource_version_of(obj)
    if not version:
        return 0
    if not (version.isascii() and version.isdigit()):
        raise ApiError(f"strconv.ParseUint: parsing {quoted(version)}: invalid syntax")
    digits = version.lstrip("0")
    if len(digits) > 20 or int(digits or "0") >> 64:
        raise ApiError(f"strconv.ParseUint: parsing {quoted(version)}: value out of range")
    return int(digits or "0")


def check_name(obj: Object, name: str) -> None:
    """Check that an object has the name in the path of its request.

    Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/handlers/rest.go``, `checkName`.

    Raises:
        BadRequest: the name is missing, or differs.
    """
    actual = name_of(obj)
    if not actual:
        raise BadRequest(
            f"the name of the object ({name} based on URL) was undeterminable: name must be "
            "provided"
        )
    if actual != name:
        raise BadRequest(
            f"the name of the object ({actual}) does not match the name on the URL ({name})"
        )
