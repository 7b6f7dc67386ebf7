"""The errors that an apiserver answers with: exceptions, and their ``Status``.

```
KactorsError
├── ApiError                 carries code, reason and details; `status` and `from_status` convert
│   ├── 400 BadRequest      401 Unauthorized      403 Forbidden       404 NotFound
│   ├── 405 MethodNotAllowed                      406 NotAcceptable   409 AlreadyExists, Conflict
│   ├── 410 Expired         413 RequestEntityTooLarge                 415 UnsupportedMediaType
│   ├── 422 Invalid         429 TooManyRequests
│   └── 500 InternalError, ServerTimeout          503 ServiceUnavailable         504 Timeout
├── MalformedQuantity, MalformedSelector, MalformedTime    text that cannot be parsed
├── MalformedPatch, UnknownDirective, PatchFailed          an invalid patch, or one that fails
└── UnknownKind                                            not in the registry
```

Source: kubernetes apimachinery pkg/api/errors/errors.go; the reasons are of meta/v1/types.go.
"""

from collections.abc import Iterable, Sequence
from typing import Any, ClassVar

from kactors.api.field_errors import FieldError, aggregate_texts
from kactors.api.go_text import printed
from kactors.api.objects import Object
from kactors.errors import KactorsError
from kactors.interpreter import classes

#: Maximum characters of causes in an error message: a request may have any number.
_SHOWN_MAX = 1 << 20

#: Upstream's ``Status`` has no field that marks a refusal by a webhook; its message begins so.
BY_WEBHOOK = "admission webhook"


@classes.frozen
class Cause:
    """One cause of a failure: its reason, its message and the field, if it concerns one."""

    reason: str
    message: str
    field: str = ""


@classes.frozen
class StatusDetails:
    """The object, the causes and the time of a failure.

    Attributes:
        kind: the resource (``pods``); of an `Invalid` object, its kind (``Pod``).
        retry_after_s: seconds to wait before a retry; 0 if not given.
    """

    name: str = ""
    group: str = ""
    kind: str = ""
    uid: str = ""
    causes: tuple[Cause, ...] = ()
    retry_after_s: int = 0


def qualified(resource: str, group: str = "") -> str:
    """Return a resource or a kind with its group, as in ``deployments.apps``."""
    return f"{resource}.{group}" if group else resource


class ApiError(KactorsError):
    """An error response of an apiserver; subclasses stand for the known reasons.

    Attributes:
        message: the human-readable message.
        details: details that programs can read.
        code: the HTTP status code.
        reason: upstream's word for this class of errors.
        warnings: the warnings of the request that was refused.
    """

    code: int = 500
    reason: str = ""
    warnings: tuple[str, ...] = ()

    def __init__(
        self, message: str, details: StatusDetails | None = None, *, code: int | None = None
    ) -> None:
        super().__init__(message)
        self.message = message
        self.details = details or StatusDetails()
        if code is not None:
            self.code = code

    @property
    def retry_after_s(self) -> int:
        """The seconds to wait before a retry; 0 if not given."""
        return self.details.retry_after_s

    def has_cause(self, reason: str) -> bool:
        """Return whether one of the causes has this reason."""
        return any(cause.reason == reason for cause in self.details.causes)

    def status(self) -> Object:
        """Return the error as a ``Status`` object."""
        status: Object = {"kind": "Status", "apiVersion": "v1", "metadata": {}}
        status |= {"status": "Failure", "message": self.message}
        if self.reason:
            status["reason"] = self.reason
        if details := _details_object(self.details):
            status["details"] = details
        status["code"] = self.code
        return status


def _details_object(details: StatusDetails) -> Object:
    fields: Object = {
        "name": details.name,
        "group": details.group,
        "kind": details.kind,
        "uid": details.uid,
        "causes": [_cause_object(cause) for cause in details.causes],
        "retryAfterSeconds": details.retry_after_s,
    }
    return {key: value for key, value in fields.items() if value}


def _cause_object(cause: Cause) -> Object:
    fields = {"reason": cause.reason, "message": cause.message, "field": cause.field}
    return {key: value for key, value in fields.items() if value}


class _OfResource(ApiError):
    """Base of errors about a resource, with its name."""

    def __init__(self, resource: str, name: str, message: str, group: str) -> None:
        super().__init__(message, StatusDetails(name=name, group=group, kind=resource))


class NotFound(_OfResource):
    """404: there is no such object, or no such resource."""

    code, reason = 404, "NotFound"

    def __init__(self, resource: str, name: str, *, group: str = "") -> None:
        message = f'{qualified(resource, group)} "{name}" not found'
        super().__init__(resource, name, message, group)


class AlreadyExists(_OfResource):
    """409: an object of this name exists already."""

    code, reason = 409, "AlreadyExists"

    def __init__(self, resource: str, name: str, *, group: str = "") -> None:
        message = f'{qualified(resource, group)} "{name}" already exists'
        super().__init__(resource, name, message, group)


MODIFIED = (
    "the object has been modified; please apply your changes to the latest version and try again"
)
"""The message of a `Conflict` over ``resourceVersion``."""


class Conflict(_OfResource):
    """409: the object was changed since the client read it."""

    code, reason = 409, "Conflict"

    def __init__(self, resource: str, name: str, why: str = MODIFIED, *, group: str = "") -> None:
        message = f'Operation cannot be fulfilled on {qualified(resource, group)} "{name}": {why}'
        super().__init__(resource, name, message, group)


class Forbidden(_OfResource):
    """403: the user has no permission, or the state of the cluster forbids the request."""

    code, reason = 403, "Forbidden"

    def __init__(self, resource: str, name: str, why: str, *, group: str = "") -> None:
        subject = f"{qualified(resource, group)} " if resource else ""
        quoted = f'"{name}" ' if resource and name else ""
        is_ = "is " if resource else ""
        super().__init__(resource, name, f"{subject}{quoted}{is_}forbidden: {why}", group)

    def status(self) -> Object:
        """Return the ``Status`` object, which always contains ``details``."""
        return {"details": {}, **super().status()}


class Invalid(ApiError):
    """422: the object is invalid; each error is a cause.

    Attributes:
        errors: the field errors; empty if the error was received as a ``Status``, see
            ``details.causes``.
    """

    code, reason = 422, "Invalid"
    errors: tuple[FieldError, ...] = ()

    def __init__(
        self, kind: str, name: str, errors: Iterable[FieldError], *, group: str = ""
    ) -> None:
        self.errors = tuple(errors)
        subject = f'{qualified(kind, group)} "{name}" is invalid'
        causes: list[Cause] = []
        texts: list[str] = []
        size = 0
        for error in self.errors:
            body = error.body()[:_SHOWN_MAX]
            size += len(body) + len(error.field)
            if texts and size > _SHOWN_MAX:
                texts.append(f"and {len(self.errors) - len(causes)} more")
                break
            causes.append(Cause(error.type.value, body, error.field))
            texts.append(f"{error.field}: {body}")
        super().__init__(
            f"{subject}: {aggregate_texts(texts)}" if texts else subject,
            StatusDetails(name=name, group=group, kind=kind, causes=tuple(causes)),
        )


class Unprocessable(Invalid):
    """422: the request is valid, but cannot be carried out."""

    def status(self) -> Object:
        """Return the ``Status`` object, with empty ``details``."""
        return {**super().status(), "details": {}}


def unprocessable(why: str) -> ApiError:
    """Return the error for a valid request that cannot be carried out.

    Upstream returns it for patches that cannot be applied, without a reason.
    """
    error = Unprocessable.__new__(Unprocessable)
    message = "the server rejected our request due to an error in our request"
    ApiError.__init__(error, message)
    error.add_note(why)
    return error


class BadRequest(ApiError):
    """400: the request is malformed."""

    code, reason = 400, "BadRequest"


class Unauthorized(ApiError):
    """401: the requester is unknown."""

    code, reason = 401, "Unauthorized"

    def __init__(self, message: str = "Unauthorized") -> None:
        super().__init__(message)


class MethodNotAllowed(_OfResource):
    """405: the resource does not have this verb."""

    code, reason = 405, "MethodNotAllowed"

    def __init__(self, resource: str, verb: str, *, group: str = "") -> None:
        message = f'{verb} is not supported on resources of kind "{qualified(resource, group)}"'
        super().__init__(resource, "", message, group)


class NotAcceptable(ApiError):
    """406: the response is not available in any content type that the client accepts."""

    code, reason = 406, "NotAcceptable"


class Expired(ApiError):
    """410: the requested state is too old to be served; list again."""

    code, reason = 410, "Expired"


class RequestEntityTooLarge(ApiError):
    """413: the request body is too large."""

    code, reason = 413, "RequestEntityTooLarge"

    def __init__(self, message: str) -> None:
        super().__init__(f"Request entity too large: {message}")


class UnsupportedMediaType(ApiError):
    """415: the content type of the body is not supported by this resource."""

    code, reason = 415, "UnsupportedMediaType"

    def __init__(self, accepted: Sequence[str]) -> None:
        types = ", ".join(accepted)
        super().__init__(
            "the body of the request was in an unknown format - "
            f"accepted media types include: {types}"
        )


class _Later(ApiError):
    """Base of errors that name a time to wait before a retry."""

    prefix: ClassVar[str] = ""

    def __init__(self, message: str, *, retry_after_s: int = 0) -> None:
        super().__init__(self.prefix + message, StatusDetails(retry_after_s=retry_after_s))


class TooManyRequests(_Later):
    """429: too many requests, or an eviction that a disruption budget forbids."""

    code, reason = 429, "TooManyRequests"


class InternalError(_Later):
    """500: an internal error of the apiserver."""

    code, reason, prefix = 500, "InternalError", "Internal error occurred: "


class ServerTimeout(ApiError):
    """500: an operation did not end in time; it may be tried again."""

    code, reason = 500, "ServerTimeout"

    def __init__(
        self, resource: str, operation: str, *, group: str = "", retry_after_s: int = 0
    ) -> None:
        super().__init__(
            f"The {operation} operation against {qualified(resource, group)} could not be "
            "completed at this time, please try again.",
            StatusDetails(name=operation, group=group, kind=resource, retry_after_s=retry_after_s),
        )


class ServiceUnavailable(_Later):
    """503: this apiserver cannot serve the request; another one might."""

    code, reason = 503, "ServiceUnavailable"


TOO_LARGE_RESOURCE_VERSION = "ResourceVersionTooLarge"
"""The cause of a `Timeout` that met a revision from the future."""


class Timeout(ApiError):
    """504: the request timed out; it may still be carried out."""

    code, reason = 504, "Timeout"

    def __init__(
        self, message: str, *, retry_after_s: int = 0, causes: tuple[Cause, ...] = ()
    ) -> None:
        details = StatusDetails(retry_after_s=retry_after_s, causes=causes)
        super().__init__(f"Timeout: {message}", details)


_CLASSES: tuple[type[ApiError], ...] = (
    AlreadyExists, BadRequest, Conflict, Expired, Forbidden, InternalError, Invalid,
    MethodNotAllowed, NotAcceptable, NotFound, RequestEntityTooLarge, ServerTimeout,
    ServiceUnavailable, Timeout, TooManyRequests, Unauthorized, UnsupportedMediaType,
)  # fmt: skip
_BY_REASON: dict[str, type[ApiError]] = {
    error_class.reason: error_class for error_class in _CLASSES
}
_BY_REASON["Gone"] = Expired
_BY_CODE: dict[int, type[ApiError]] = {
    error_class.code: error_class for error_class in _CLASSES if error_class.code not in {409, 500}
}


def from_status(status: Object) -> ApiError:
    """Return the exception for a ``Status``, of the class that belongs to its reason."""
    details: Object = status.get("details") or {}
    causes = tuple(
        Cause(cause.get("reason", ""), cause.get("message", ""), cause.get("field", ""))
        for cause in details.get("causes") or ()
    )
    # An answer without a reason, such as a proxy's, still has a code.
    cls = _BY_REASON.get(status.get("reason", "")) or _BY_CODE.get(status.get("code", 0), ApiError)
    # The constructors below `ApiError` make a message; here there is one already.
    error = cls.__new__(cls)
    ApiError.__init__(
        error,
        status.get("message", ""),
        StatusDetails(
            name=details.get("name", ""),
            group=details.get("group", ""),
            kind=details.get("kind", ""),
            uid=details.get("uid", ""),
            causes=causes,
            retry_after_s=details.get("retryAfterSeconds", 0),
        ),
        code=status.get("code") or cls.code,
    )
    return error


class MalformedDuration(KactorsError, ValueError):
    """A text is not a valid duration; the message is Go's."""


class MalformedQuantity(KactorsError, ValueError):
    """A text is not a valid quantity, for example ``1.5GiB``."""

    def __init__(self, text: Any) -> None:
        super().__init__(
            f"{text!r} was given as a quantity; quantities must match the regular expression "
            "'^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"
        )


class MalformedSelector(KactorsError, ValueError):
    """A label or field selector is invalid; the message is upstream's.

    Attributes:
        errors: the faulty fields of a selector that was an object.
    """

    def __init__(self, message: str, errors: Sequence[FieldError] = ()) -> None:
        super().__init__(message)
        self.errors = tuple(errors)


class MalformedTime(KactorsError, ValueError):
    """A text is not a time in the format of RFC 3339."""

    def __init__(self, text: Any) -> None:
        super().__init__(
            f"{text!r} was given as a time; write it as in '2006-01-02T15:04:05Z' (RFC 3339)"
        )


class MalformedPatch(KactorsError, ValueError):
    """The body of a patch request is not a valid patch."""


class PatchConflict(KactorsError):
    """A patch changes fields that others have changed to another value."""

    def __init__(self, fields: Sequence[str]) -> None:
        super().__init__(
            f"others have changed {', '.join(fields)} since the last manifest: apply it with "
            "--overwrite to replace that"
        )
        self.fields = tuple(fields)


class UnmergeablePatch(MalformedPatch):
    """A strategic merge patch cannot be merged; upstream answers 500."""


class UnknownDirective(UnmergeablePatch):
    """A strategic merge patch contains an unknown ``$patch`` directive."""

    def __init__(self, directive: Any, found_in: Any) -> None:
        super().__init__(f"unknown patch type: {printed(directive)} in map: {printed(found_in)}")


class PatchFailed(KactorsError):
    """A patch cannot be applied: a test in it failed, or a path in it does not exist."""


class UnknownKind(KactorsError, LookupError):
    """The registry has no such resource or kind; ``kind`` has its name if a kind was asked for."""

    def __init__(
        self, asked: str, why: str = "there is no such entry in the registry", *, kind: str = ""
    ) -> None:
        super().__init__(f"{asked} was asked for; {why}")
        self.asked = asked
        self.kind = kind


class ExpressionError(KactorsError, ValueError):
    """An expression that cannot be compiled, or evaluated with the given values."""
