"""Conversion of objects to tables, or to their metadata only.

Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/handlers/response.go`` of Kubernetes.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from kactors.api.errors import BadRequest, NotAcceptable
from kactors.api.meta import annotations_of
from kactors.api.objects import Object
from kactors.api.printers.columns import AGE, Table
from kactors.api.printers.tables import column_description, columns_of
from kactors.api.printers.workloads import SCALE, row_conditions
from kactors.api.resource import Resource
from kactors.apiserver.handlers.watch import INITIAL_EVENTS_END
from kactors.apiserver.http.media_types import Form
from kactors.apiserver.http.requests import ResourcePath

_TEMPLATE_GENERATION: Final = "deprecated.daemonset.template.generation"
_INCLUDES: Final = ("", "Metadata", "Object", "None")


#: Subresources, and statuses of resources, whose answers have no table.
_WITHOUT_TABLE: Final = frozenset(
    ("approval", "binding", "ephemeralcontainers", "eviction", "finalize", "resize", "token")
)
_WITHOUT_STATUS_TABLE: Final = frozenset(
    ("apiservices", "customresourcedefinitions", "resourceclaims")
)


def has_table(target: ResourcePath, resource: Resource | None) -> bool:
    """Return whether the response to a request can be a table.

    Source: the types below ``pkg/registry`` without `ConvertToTable`.
    """
    if resource is None or resource.structure is not None:
        return True
    if not resource.storage_prefix and set(resource.verbs) == {"create"}:  # reviews
        return False
    if target.subresource == "status":
        return target.resource not in _WITHOUT_STATUS_TABLE
    return target.subresource not in _WITHOUT_TABLE


def partial(obj: Object, version: str) -> Object:
    """Return an object's metadata as a ``PartialObjectMetadata``.

    Source: ``asPartialObjectMetadata``; the annotation is created from a field of the internal
    version.
    """
    metadata = obj.get("metadata") or {}
    annotations = metadata.get("annotations") or {}
    if obj.get("kind") == "DaemonSet" and _TEMPLATE_GENERATION in annotations:
        shown_annotations = {
            key: text for key, text in annotations.items() if key != _TEMPLATE_GENERATION
        }
        metadata = {key: value for key, value in metadata.items() if key != "annotations"}
        if shown_annotations:
            metadata["annotations"] = shown_annotations
    return {
        "kind": "PartialObjectMetadata",
        "apiVersion": f"meta.k8s.io/{version}",
        "metadata": metadata,
    }


class Rows:
    """Converts objects of one resource to a ``Table``.

    Args:
        version: the version of the ``Table``.
        include: the part of the object in each row; ``Metadata`` by default.
        columns: the columns, if they are those of a subresource or of a list.

    Raises:
        BadRequest: ``include`` has an unknown value.
    """

    def __init__(
        self, resource: Resource, version: str, include: str, columns: Table | None = None
    ) -> None:
        if include not in _INCLUDES:
            raise BadRequest(
                "Unable to convert to Table as requested: includeObject: Invalid value: "
                f"\"{include}\": must be 'Metadata', 'Object', 'None', or empty"
            )
        self._columns: Table = columns or columns_of(resource, wide=True)
        self._resource = resource.qualified_name
        #: Upstream's rows of these have a cell more than there are columns.
        self._unnamed: Table = (AGE,) if self._resource == "ipaddresses.networking.k8s.io" else ()
        self._version = version
        self._include = include

    def table(
        self, objects: Sequence[Object], metadata: Object, now_ns: int, *, named: bool = True
    ) -> Object:
        """Return a table, with column definitions if ``named``."""
        return {
            "kind": "Table",
            "apiVersion": f"meta.k8s.io/{self._version}",
            "metadata": metadata,
            "columnDefinitions": self._column_definitions() if named else None,
            "rows": [self._table_row(obj, now_ns) for obj in objects],
        }

    def _column_definitions(self) -> list[Object]:
        return [
            {
                "name": column.name,
                "type": column.type,
                "format": column.format,
                "description": column.description
                or column_description(self._resource, column.name),
                "priority": column.priority if column.wide else 0,
            }
            for column in self._columns
        ]

    def _table_row(self, obj: Object, now_ns: int) -> Object:
        cells = [column.cell(obj, now_ns) for column in (*self._columns, *self._unnamed)]
        shown: Object | None = None
        if self._include == "Object":
            shown = obj
        # This bookmark keeps its metadata, which tells a watch that its initial events are
        # complete.
        elif self._include != "None" or INITIAL_EVENTS_END in annotations_of(obj):
            shown = partial(obj, self._version)
        row: Object = {"cells": cells, "object": shown}
        if self._resource == "pods" and (conditions := row_conditions(obj)):
            row["conditions"] = conditions
        return row


def transformed(
    obj: Object, resource: Resource, form: Form, query: Mapping[str, str], now_ns: int
) -> Object:
    """Convert an object or a list to the format that a client accepts.

    Args:
        obj: the object, or a list whose items have a kind.
        resource: the resource of the object or the items.
        form: a format with a conversion.
        query: the request's query.
        now_ns: the current time, in nanoseconds since 1970.

    Raises:
        NotAcceptable: the conversion is for lists and there is one object, or the reverse.
        BadRequest: the query is malformed.
    """
    items: list[Object] | None = obj.get("items") if obj.get("kind") == resource.list_kind else None
    if form.transform == "Table":
        is_scale = obj["kind"] == "Scale" and obj.get("apiVersion") != resource.api_version
        columns = SCALE if is_scale else columns_of(resource, wide=True, listed=items or ())
        rows = Rows(resource, form.version, query.get("includeObject", ""), columns)
        if items is not None:
            return rows.table(items, obj["metadata"], now_ns)
        revision = {"resourceVersion": obj["metadata"].get("resourceVersion", "")}
        return rows.table([obj], revision, now_ns)
    if (items is not None) != (form.transform == "PartialObjectMetadataList"):
        is_ = "is not a list" if items is None else "is a list"
        package = resource.group.partition(".")[0] or "core"
        raise NotAcceptable(
            f"you requested {form.transform}, but the requested object {is_} "
            f"(*{package}.{obj['kind']})"
        )
    if items is None:
        return partial(obj, form.version)
    partials: Any = [partial(item, form.version) for item in items]
    return {
        "kind": "PartialObjectMetadataList",
        "apiVersion": f"meta.k8s.io/{form.version}",
        "metadata": obj["metadata"],
        "items": partials or None,  # as Go writes a list that was never made
    }
