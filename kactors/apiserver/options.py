"""The options in the query of a request: for lists, watches, writes and deletions.

Source: ``staging/src/k8s.io/apimachinery/pkg/apis/meta/internalversion/validation/validation.go``
and ``pkg/runtime/conversion.go`` beside it, of Kubernetes.
"""

from collections.abc import Mapping
from typing import Final

import attrs

from kactors.api.errors import ApiError, BadRequest, Invalid, MalformedSelector
from kactors.api.features import MINOR, enabled
from kactors.api.field_errors import (
    FieldError,
    forbidden,
    invalid,
    not_supported,
    required,
    too_long,
)
from kactors.api.fields import EVERY_FIELD, FieldSelector
from kactors.api.labels import EVERYTHING, LabelSelector
from kactors.api.objects import Object
from kactors.api.schema import conform
from kactors.interpreter import classes

NOT_OLDER_THAN: Final = "NotOlderThan"
EXACT: Final = "Exact"
_STREAMS_FIRST: Final = 32
_STREAMS_SINCE: Final = 34
_MATCHES: Final = (EXACT, NOT_OLDER_THAN)
_REVISION_MAX: Final = (1 << 63) - 1
ONLY_IF_CORRUPT: Final = "ignoreStoreReadErrorWithClusterBreakingPotential"
_NOT_IF_CORRUPT: Final = (
    "propagationPolicy",
    "orphanDependents",
    "gracePeriodSeconds",
    "preconditions",
)
_DIGITS_MAX: Final = 1000
_MANAGER_BYTES_MAX: Final = 128

Query = Mapping[str, str]


def is_true(query: Query, name: str) -> bool:
    """Return whether a query parameter is true: any value except ``0`` and ``false``.

    Example:
        >>> [is_true({"watch": text}, "watch") for text in ("", "yes", "0", "False")]
        [True, True, False, False]
        >>> is_true({}, "watch")
        False
    """
    text = query.get(name)
    return text is not None and text.lower() not in {"0", "false"}


@classes.frozen
class ListOptions:
    """The options of a list or a watch.

    Attributes:
        labels: the label selector.
        fields: the field selector.
        revision: ``resourceVersion``; None if unset, which means the latest state.
        match: ``resourceVersionMatch``; empty if unset.
        limit: the maximum number of objects in one page; 0 for no limit.
        continue_token: the token of the next page; empty for the first one.
        timeout_s: the duration of a watch in seconds; 0 for the server's default.
        bookmarks: whether the client accepts bookmarks in a watch.
        initial_events: ``sendInitialEvents``; None if unset.
    """

    labels: LabelSelector = EVERYTHING
    fields: FieldSelector = EVERY_FIELD
    revision: int | None = None
    match: str = ""
    limit: int = 0
    continue_token: str = ""
    timeout_s: int = 0
    bookmarks: bool = False
    initial_events: bool | None = None

    def of_old_client(self) -> "ListOptions":
        """Return the options of a watch with the defaults for older clients.

        Source: `SetListOptionsDefaults`, apimachinery/pkg/apis/meta/internalversion/defaults.go.
        """
        begins = self.initial_events is None and not self.revision
        return attrs.evolve(self, initial_events=True) if begins and self.bookmarks else self

    @classmethod
    def parse(cls, query: Query, *, watch: bool = False, minor: int = MINOR) -> "ListOptions":
        """Parse the options in a query, as the release with a minor version does.

        Raises:
            BadRequest: a value is malformed.
            Invalid: the options contradict each other.
        """
        try:
            labels = LabelSelector.parse(query.get("labelSelector", ""))
            fields = FieldSelector.parse(query.get("fieldSelector", ""))
        except MalformedSelector as problem:
            raise BadRequest(str(problem)) from problem
        initial = query.get("sendInitialEvents")
        options = cls(
            labels=labels,
            fields=fields,
            revision=revision_in(query, listing=not watch),
            match=query.get("resourceVersionMatch", ""),
            limit=_query_integer(query, "limit"),
            continue_token=query.get("continue", ""),
            timeout_s=_query_integer(query, "timeoutSeconds"),
            bookmarks=is_true(query, "allowWatchBookmarks"),
            initial_events=None if initial is None else is_true(query, "sendInitialEvents"),
        )
        faults = options._watch_faults(minor) if watch else options._list_faults()
        if faults:
            raise Invalid("ListOptions", "", faults, group="meta.k8s.io")
        return options

    def _list_faults(self) -> list[FieldError]:
        faults = self._version_match_errors() if self.match else []
        if self.initial_events is not None:
            detail = "sendInitialEvents is forbidden for list"
            faults.append(forbidden("sendInitialEvents", detail))
        return faults

    def _version_match_errors(self) -> list[FieldError]:
        path, faults = "resourceVersionMatch", []
        if self.continue_token:
            detail = "resourceVersionMatch is forbidden when continue is provided"
            faults.append(forbidden(path, detail))
        if self.revision is None:
            detail = "resourceVersionMatch is forbidden unless resourceVersion is provided"
            faults.append(forbidden(path, detail))
        if self.match not in _MATCHES:
            faults.append(not_supported(path, self.match, (EXACT, NOT_OLDER_THAN, "")))
        elif self.match == EXACT and self.revision == 0:
            detail = 'resourceVersionMatch "exact" is forbidden for resourceVersion "0"'
            faults.append(forbidden(path, detail))
        return faults

    def _watch_faults(self, minor: int) -> list[FieldError]:
        path, faults = "resourceVersionMatch", []
        if self.initial_events is not None and self.match != NOT_OLDER_THAN:
            detail = "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan"
            faults.append(forbidden(path, detail))
        # The gate was on in 1.32, and off again in 1.33. Clients fall back to a list of any age.
        if self.initial_events is not None and minor < _STREAMS_SINCE and minor != _STREAMS_FIRST:
            detail = "is forbidden for watch unless the WatchList feature gate is enabled"
            faults.append(forbidden("sendInitialEvents", f"sendInitialEvents {detail}"))
        if not self.match:
            return faults
        if self.initial_events is None:
            detail = f"{path} is forbidden for watch unless sendInitialEvents is provided"
            faults.append(forbidden(path, detail))
        if self.match != NOT_OLDER_THAN:
            faults.append(not_supported(path, self.match, (NOT_OLDER_THAN,)))
        if self.continue_token:
            detail = "resourceVersionMatch is forbidden when continue is provided"
            faults.append(forbidden(path, detail))
        return faults


@classes.frozen
class WriteOptions:
    """The options of a write.

    Attributes:
        dry_run: whether to validate the request without storing the result.
        field_validation: how to treat unknown fields: Ignore, Warn or Strict.
        field_manager: the name of the field manager; empty if unset.
        force: whether a server-side apply takes over fields of other managers.
        sent: the options as admission webhooks receive them, without a kind.
    """

    dry_run: bool = False
    field_validation: str = "Warn"
    field_manager: str = ""
    force: bool = False
    sent: Object = attrs.field(factory=dict, eq=False)

    @classmethod
    def parse(cls, query: Query, kind: str, *, apply: bool = False) -> "WriteOptions":
        """Parse the options in a query.

        Args:
            kind: the kind of the options, for error messages: ``CreateOptions``, ``UpdateOptions``,
                ...
            apply: whether the request is a server-side apply.

        Raises:
            Invalid: a value is not supported.
        """
        if not query and not apply:
            return _WRITE_AS_USUAL
        faults: list[FieldError] = []
        dry_run = query.get("dryRun")
        if dry_run not in {None, "All"}:
            faults.append(not_supported("dryRun", [dry_run], ("All",)))
        validation = query.get("fieldValidation", "")
        if validation not in {"", "Ignore", "Warn", "Strict"}:
            faults.append(
                not_supported("fieldValidation", validation, ("", "Ignore", "Strict", "Warn"))
            )
        manager = query.get("fieldManager", "")
        faults += _field_manager_errors(manager)
        force = is_true(query, "force")
        if apply and not manager:
            faults.append(required("fieldManager", "is required for apply patch"))
        if "force" in query and kind == "PatchOptions" and not apply:
            faults.append(forbidden("force", "may not be specified for non-apply patch"))
        if faults:
            raise Invalid(kind, "", faults, group="meta.k8s.io")
        sent: Object = {} if dry_run is None else {"dryRun": [dry_run]}
        sent |= {
            name: query[name] for name in ("fieldManager", "fieldValidation") if query.get(name)
        }
        return cls(dry_run == "All", validation or "Warn", manager, force, sent)


_WRITE_AS_USUAL: Final = WriteOptions()


def _field_manager_errors(manager: str) -> list[FieldError]:
    if len(manager.encode()) > _MANAGER_BYTES_MAX:
        return [too_long("fieldManager", _MANAGER_BYTES_MAX)]
    if manager.isprintable():
        return []
    position = [letter.isprintable() for letter in manager].index(False)
    detail = f"invalid character U+{ord(manager[position]):04X} (at position {position})"
    return [invalid("fieldManager", manager, detail)]


@classes.frozen
class DeleteOptions:
    """The options of a deletion.

    Attributes:
        grace_s: ``gracePeriodSeconds``; None for the kind's default.
        uid: the required UID; empty for any.
        resource_version: the required ``resourceVersion``; empty for any.
        propagation: Orphan, Background or Foreground; empty for the kind's default.
        orphan_dependents: the deprecated ``orphanDependents``; None if unset.
        dry_run: whether to validate the request without deleting anything.
        sent: the options as admission webhooks receive them, without a kind.
        only_if_corrupt: whether to delete an object that cannot be decoded, and no other.
    """

    grace_s: int | None = None
    uid: str = ""
    resource_version: str = ""
    propagation: str = ""
    orphan_dependents: bool | None = None
    dry_run: bool = False
    sent: Object = attrs.field(factory=dict, eq=False)
    only_if_corrupt: bool = False

    @classmethod
    def parse(cls, query: Query, body: Object | None, minor: int = MINOR) -> "DeleteOptions":
        """Parse the options in a body, or those in the query if there is no body.

        Args:
            body: the decoded body, or None.
            minor: the second number of the release.

        Raises:
            BadRequest: a value is malformed.
            Invalid: a value is not supported, or two contradict each other.
        """
        sent = _deletion_in(query) if body is None else conform("meta.v1.DeleteOptions", body).obj
        required = sent.get("preconditions") or {}
        propagation = sent.get("propagationPolicy")
        orphan = sent.get("orphanDependents")
        dry_run = sent.get("dryRun") or []
        faults = _delete_faults(propagation, orphan, dry_run)
        is_known = enabled("AllowUnsafeMalformedObjectDeletion", minor)
        if only_if_corrupt := is_known and bool(sent.get(ONLY_IF_CORRUPT)):
            faults += [
                invalid(ONLY_IF_CORRUPT, True, f"cannot be set together with .{name}")
                for name in _NOT_IF_CORRUPT
                if name in sent
            ]
        if faults:
            raise Invalid("DeleteOptions", "", faults, group="meta.k8s.io")
        return cls(
            sent.get("gracePeriodSeconds"),
            required.get("uid", ""),
            required.get("resourceVersion", ""),
            propagation or "",
            orphan,
            bool(dry_run),
            sent,
            only_if_corrupt,
        )


def _deletion_in(query: Query) -> Object:
    """Return the ``DeleteOptions`` in a query."""
    options: Object = {}
    if "gracePeriodSeconds" in query:
        options["gracePeriodSeconds"] = _parse_int64(query["gracePeriodSeconds"])
    for name in ("orphanDependents", ONLY_IF_CORRUPT):
        if name in query:
            options[name] = is_true(query, name)
    if "propagationPolicy" in query:
        options["propagationPolicy"] = query["propagationPolicy"]
    if preconditions := {name: query[name] for name in ("uid", "resourceVersion") if name in query}:
        options["preconditions"] = preconditions
    if "dryRun" in query:
        options["dryRun"] = [query["dryRun"]]
    return options


def _delete_faults(
    propagation: str | None, orphan: bool | None, dry_run: list[object]
) -> list[FieldError]:
    faults = []
    if propagation is not None and orphan is not None:
        detail = "orphanDependents and deletionPropagation cannot be both set"
        faults.append(invalid("propagationPolicy", propagation, detail))
    known = ("Foreground", "Background", "Orphan")
    if propagation is not None and propagation not in known:
        faults.append(not_supported("propagationPolicy", propagation, (*known, "nil")))
    if any(item != "All" for item in dry_run):
        faults.append(not_supported("dryRun", dry_run, ("All",)))
    return faults


def revision_in(query: Query, *, listing: bool = False) -> int | None:
    """Return the ``resourceVersion`` in a query; None if unset.

    Raises:
        ApiError: the value is malformed. The code is 400 for a list, and 500 for other requests.
    """
    text = query.get("resourceVersion", "")
    if not text:
        return None
    if not (text.isascii() and text.isdigit() and int(text[:_DIGITS_MAX]) <= _REVISION_MAX):
        fault = (
            f'resourceVersion: Invalid value: "{text}": strconv.ParseUint: parsing "{text}": '
            "invalid syntax"
        )
        raise BadRequest(f"invalid resource version: {fault}") if listing else ApiError(fault)
    return int(text)


def _query_integer(query: Query, name: str) -> int:
    text = query.get(name)
    return 0 if text is None else max(0, _parse_int64(text))


def _parse_int64(text: str) -> int:
    digits = text[1:] if text[:1] in {"-", "+"} else text
    if not (digits.isascii() and digits.isdigit()):
        raise BadRequest(f'strconv.ParseInt: parsing "{text}": invalid syntax')
    if len(digits) > _DIGITS_MAX or abs(revision := int(text)) > _REVISION_MAX:
        raise BadRequest(f'strconv.ParseInt: parsing "{text}": value out of range')
    return revision
