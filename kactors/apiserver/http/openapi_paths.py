"""The paths and operations of custom resources in OpenAPI documents.

Source: ``pkg/controller/openapi/builder/builder.go`` of k8s.io/apiextensions-apiserver and
``pkg/endpoints/openapi/openapi.go`` of k8s.io/apiserver.
"""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from kactors.api.objects import Object
from kactors.api.resource import Resource

_PARAMETERS: Final = {
    "allowWatchBookmarks": ("boolean", "Send bookmarks in a watch."),
    "continue": ("string", "Token of the previous part of a list, to get the next one."),
    "dryRun": ("string", "All: process the request, and store nothing."),
    "fieldManager": ("string", "Name of whoever makes this change."),
    "fieldSelector": ("string", "Selects objects by their fields."),
    "fieldValidation": ("string", "What to do about unknown fields: Ignore, Warn or Strict."),
    "force": ("boolean", "Take over fields that other managers apply."),
    "gracePeriodSeconds": ("integer", "Seconds until the object is deleted."),
    "ignoreStoreReadErrorWithClusterBreakingPotential": (
        "boolean",
        "Delete the object even if it cannot be read from storage.",
    ),
    "labelSelector": ("string", "Selects objects by their labels."),
    "limit": ("integer", "Largest number of objects of a list."),
    "name": ("string", "Name of the object."),
    "namespace": ("string", "Namespace of the objects."),
    "orphanDependents": ("boolean", "Deprecated: use propagationPolicy."),
    "pretty": ("string", "If 'true', the response is indented."),
    "propagationPolicy": ("string", "What to do with dependents: Orphan, Background, Foreground."),
    "resourceVersion": ("string", "Version of the data to read."),
    "resourceVersionMatch": ("string", "How resourceVersion applies to a list."),
    "sendInitialEvents": ("boolean", "Begin a watch with the present objects."),
    "shardSelector": ("string", "Selects a part of the objects by a hash."),
    "timeoutSeconds": ("integer", "Seconds after which a list or a watch ends."),
    "watch": ("boolean", "Send changes instead of a list."),
}
_LIST: Final = (
    "allowWatchBookmarks", "continue", "fieldSelector", "labelSelector", "limit",
    "resourceVersion", "resourceVersionMatch", "sendInitialEvents", "shardSelector",
    "timeoutSeconds", "watch",
)  # fmt: skip
_WRITE: Final = ("dryRun", "fieldManager", "fieldValidation")
_DELETE: Final = (
    "dryRun",
    "gracePeriodSeconds",
    "ignoreStoreReadErrorWithClusterBreakingPotential",
    "orphanDependents",
    "propagationPolicy",
)
_TYPES: Final = ("application/json", "application/yaml")
_PATCHES: Final = (
    "application/json-patch+json",
    "application/merge-patch+json",
    "application/apply-patch+yaml",
)


class PathOperation(NamedTuple):
    """One operation at a path.

    Attributes:
        method: the HTTP method.
        name: the value of ``x-kubernetes-action``.
        verb: the verb in the operation's ID and description.
        parameters: the query parameters.
        codes: the status codes with an object in the response, besides 200.
        sent: the schema of the request body, if it is not that of the object.
    """

    method: str
    name: str
    verb: str
    parameters: Sequence[str]
    codes: Sequence[int] = ()
    sent: str = ""


_GET: Final = PathOperation("get", "get", "read", ("resourceVersion",))
_PUT: Final = PathOperation("put", "put", "replace", _WRITE, (201,), "object")
_PATCH: Final = PathOperation("patch", "patch", "patch", (*_WRITE, "force"), (), "patch")
_ON_ALL: Final = (
    PathOperation("get", "list", "list", _LIST),
    PathOperation("post", "post", "create", _WRITE, (201, 202), "object"),
    PathOperation("delete", "deletecollection", "deletecollection", _LIST),
)
_ON_ONE: Final = (
    _GET,
    _PUT,
    PathOperation("delete", "delete", "delete", _DELETE, (202,), "options"),
    _PATCH,
)
_CODES: Final = {200: "OK", 201: "Created", 202: "Accepted"}


class Schemas(NamedTuple):
    """References to the schemas that operations use.

    Attributes:
        object, list: the schemas of the custom kind and of its lists.
        status, options, patch, scale: of ``Status``, ``DeleteOptions``, ``Patch`` and ``Scale``.
        old: whether the document is OpenAPI v2.
    """

    object: Object
    list: Object
    status: Object
    options: Object
    patch: Object
    scale: Object
    old: bool


def custom_paths(resource: Resource, schemas: Schemas) -> Iterator[tuple[str, Object]]:
    """Yield the paths of a custom resource with their operations."""
    root = f"/apis/{resource.group}/{resource.version}"
    within = f"{root}/namespaces/{{namespace}}" if resource.namespaced else root
    writer = _PathWriter(resource, schemas)
    if resource.namespaced:
        yield f"{root}/{resource.plural}", writer.path(_ON_ALL[:1], (), "ForAllNamespaces")
    places: tuple[str, ...] = ("namespace",) if resource.namespaced else ()
    yield f"{within}/{resource.plural}", writer.path(_ON_ALL, places)
    item_path, places = f"{within}/{resource.plural}/{{name}}", ("name", *places)
    yield item_path, writer.path(_ON_ONE, places)
    for name in ("scale", "status"):
        if resource.subresource(name) is not None:
            yield f"{item_path}/{name}", writer.path((_GET, _PUT, _PATCH), places, subresource=name)


class _PathWriter:
    """Generates the operations of one resource."""

    def __init__(self, resource: Resource, schemas: Schemas) -> None:
        group = resource.group.removesuffix(".k8s.io")
        self._resource = resource
        self._schemas = schemas
        self._tag = f"{_camel(group, upper=False)}_{_camel(resource.version, upper=False)}"
        self._prefix = _camel(group, upper=True) + _camel(resource.version, upper=True)

    def path(
        self,
        actions: Sequence[PathOperation],
        places: Sequence[str],
        end: str = "",
        subresource: str = "",
    ) -> Object:
        """Return the operations at a path.

        Args:
            places: the path parameters.
            end: the suffix of the operation IDs.
            subresource: the subresource in the path; empty for the object itself.
        """
        alone = actions[0].parameters if len(actions) == 1 else ()
        operations: Object = {
            action.method: self._describe_operation(action, end, subresource, own=not alone)
            for action in actions
        }
        common = [
            _describe_parameter(name, old=self._schemas.old, location="path") for name in places
        ]
        common += [
            _describe_parameter(name, old=self._schemas.old) for name in sorted([*alone, "pretty"])
        ]
        return {**operations, "parameters": common}

    def _describe_operation(
        self, action: PathOperation, end: str, subresource: str, *, own: bool
    ) -> Object:
        resource, old = self._resource, self._schemas.old
        kind, verb = resource.kind, action.verb
        scope = "Namespaced" if resource.namespaced and not end else ""
        if verb == "deletecollection":
            verb, scope = "delete", f"Collection{scope}"
        operation: Object = {
            "description": _operation_description(action.verb, kind, subresource),
            "tags": [self._tag],
            "operationId": f"{verb}{self._prefix}{scope}{kind}{subresource.capitalize()}{end}",
            "x-kubernetes-action": action.name,
            "x-kubernetes-group-version-kind": {
                "group": resource.group,
                "version": resource.version,
                "kind": kind,
            },
        }
        parameters = (
            [_describe_parameter(parameter, old=old) for parameter in action.parameters]
            if own
            else []
        )
        consumed = _PATCHES if action.sent == "patch" else _TYPES
        if old:
            operation |= {"consumes": [*consumed], "produces": [*_TYPES], "schemes": ["https"]}
        if action.sent:
            required = {"required": True} if action.sent != "options" else {}
            sent = self._schema_named(action.sent, subresource)
            if old:
                body = {"name": "body", "in": "body", **required, "schema": sent}
                parameters.insert(0, body)
            else:
                operation["requestBody"] = {**_content_by_media_type(consumed, sent), **required}
        if parameters:
            operation["parameters"] = parameters
        answer = "object"
        if action.verb in {"delete", "deletecollection"}:
            answer = "status"
        elif action.verb == "list":
            answer = "list"
        shown = self._schema_named(answer, subresource)
        operation["responses"] = {
            str(code): {
                "description": _CODES[code],
                **({"schema": shown} if old else _content_by_media_type(_TYPES, shown)),
            }
            for code in (200, *action.codes)
        }
        operation["responses"]["401"] = {"description": "Unauthorized"}
        return operation

    def _schema_named(self, name: str, subresource: str) -> Object:
        schema: Object = getattr(self._schemas, name)
        return self._schemas.scale if name == "object" and subresource == "scale" else schema


def _content_by_media_type(types: Sequence[str], schema: Object) -> Object:
    return {"content": {media_type: {"schema": schema} for media_type in types}}


def _describe_parameter(name: str, *, old: bool, location: str = "query") -> Object:
    kind, description = _PARAMETERS[name]
    schema: Object = {"type": kind, "uniqueItems": True}
    parameter: Object = {"name": name, "in": location, "description": description}
    if location == "path":
        parameter["required"] = True
    return parameter | (schema if old else {"schema": schema})


def _operation_description(verb: str, kind: str, subresource: str) -> str:
    of = f" {subresource} of" if subresource else ""
    if verb in {"read", "replace"}:
        return f"{verb}{of} the specified {kind}"
    if verb == "patch":
        return f"partially update{of} the specified {kind}"
    if verb == "list":
        return f"list objects of kind {kind}"
    if verb == "deletecollection":
        return f"delete collection of {kind}"
    plural = kind.endswith("s") and not kind.endswith("ss")
    article = "an " if kind[:1].lower() in "aeiou" else "a "
    return f"{verb} {'' if plural else article}{kind}"


def _camel(text: str, *, upper: bool) -> str:
    """Convert a name to camel case: ``stable.example.com`` becomes ``stableExampleCom``."""
    letters = []
    for at, character in enumerate(text):
        if character.isalpha() or character == "_" or (at and character.isdigit()):
            letters.append(character.upper() if upper else character)
            upper = False
        else:
            upper = True
    return "".join(letters)
