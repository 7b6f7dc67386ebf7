"""The verb patch: merge patches, JSON patches and strategic merge patches.

Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/handlers/patch.go`` of Kubernetes.
"""

import re
from typing import Any, Final

import orjson

from kactors.api.errors import BadRequest, Invalid, UnsupportedMediaType
from kactors.api.field_errors import invalid
from kactors.api.go_text import printed
from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.api.patch import JSON, MERGE, STRATEGIC, apply_patch
from kactors.api.patch.apply import APPLY
from kactors.api.resource import Structure
from kactors.api.schema.conform import json_type
from kactors.apiserver.handlers.bodies import check_size, other_kind_text, shaped
from kactors.interpreter import classes
from kactors.wire import WireError, decode_value

_ACCEPTED: Final = (JSON, MERGE, STRATEGIC, APPLY)


#: The first fields of metadata in upstream's order; the others are sorted.
_META: Final = (
    "name", "generateName", "namespace", "uid", "resourceVersion", "generation",
    "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds", "labels",
    "annotations", "ownerReferences", "finalizers", "managedFields",
)  # fmt: skip


_OPERATION: Final = ("op", "path", "from", "value")
_MISTYPED: Final = re.compile(r"json: cannot unmarshal (\w+)(?: (\S+))? into Go .* of type (.+)")
_GO_KINDS: Final = {
    "array": ("slice", "[]interface {}"),
    "object": ("map", "map[string]interface {}"),
}
_NUMBERS: Final = ("int32", "int64", "float64")
_PARTS: Final = {"[]": "slice from", "map[": "map from", "v1.": "struct from:"}


@classes.frozen
class Patch:
    """A patch for objects of one kind.

    Attributes:
        content_type: the media type, which determines the kind of patch.
        operations: the decoded patch: a list for a JSON patch, else an object.
        validation: how to treat unknown fields in the result: Ignore, Warn or Strict.
        warnings: a list to which warnings for the client are added.
        minor: the second number of the release whose fields the kind has.
    """

    content_type: str
    operations: Any
    kind: str
    api_version: str
    schema: str | Structure
    validation: str
    warnings: list[str]
    minor: int

    def apply(self, old: Object) -> Object:
        """Return a patched copy of an object.

        Raises:
            ApiError: the patch cannot be applied, or the result violates the schema.
        """
        del self.warnings[:]  # of an attempt before, on another version
        if isinstance(self.schema, str):
            patched = apply_patch(self.content_type, old, self.operations, self.schema)
        else:
            if self.content_type == STRATEGIC:
                raise UnsupportedMediaType((JSON, MERGE, APPLY))
            patched = apply_patch(self.content_type, old, self.operations, "")
        self._check_kind(patched, old)
        self._check_operations(patched)
        try:
            return shaped(
                patched,
                self.kind,
                self.api_version,
                self.schema,
                minor=self.minor,
                validation=self.validation,
                warnings=self.warnings,
            )
        except BadRequest as problem:
            shown, why = self._text(patched), str(problem)
            if self.content_type == STRATEGIC:
                shown, why = printed(self.operations), _restoring(why)
            raise Invalid("", "", [invalid("patch", shown, why)]) from problem

    def _check_operations(self, patched: Object) -> None:
        """Report unknown fields in the operations of a JSON patch."""
        if self.content_type != JSON or self.validation == "Ignore":
            return
        unknown = [
            f'json patch unknown field "[{index}].{name}"'
            for index, operation in enumerate(self.operations or ())
            for name in operation or ()
            if name not in _OPERATION
        ]
        if unknown and self.validation == "Strict":
            why = f"strict decoding error: {', '.join(unknown)}"
            raise Invalid("", "", [invalid("patch", self._text(patched), why)])
        self.warnings.extend(unknown)

    def _check_kind(self, patched: Object, old: Object) -> None:
        """Refuse a patch that changes the kind or version of an object.

        A strategic merge patch of a built-in kind cannot change them.

        Raises:
            Invalid: the kind or version differs.
        """
        kind, version = patched.get("kind"), patched.get("apiVersion")
        other_kind = bool(kind) and kind != old.get("kind", self.kind)
        other_version = bool(version) and version != old.get("apiVersion", self.api_version)
        if self.content_type == STRATEGIC or not (other_kind or other_version):
            return
        kind_and_version = str(kind or self.kind), str(version or self.api_version)
        if isinstance(self.schema, str):
            why = other_kind_text(
                kind_and_version[1], kind_and_version[0], f"{self.api_version}/{self.kind}"
            )
            raise Invalid("", "", [invalid("patch", self._text(patched), why)])
        faults = []
        if other_kind:
            faults.append(invalid("kind", kind, f"must be {self.kind}"))
        if other_version:
            faults.append(invalid("apiVersion", version, f"must be {self.api_version}"))
        raise Invalid(
            kind_and_version[0],
            name_of(patched),
            faults,
            group=kind_and_version[1].rpartition("/")[0],
        )

    def _text(self, patched: Object) -> str:
        """Return a patched object as text in upstream's format, for error messages.

        Top-level fields are sorted; those of the metadata only in custom objects.
        """
        shown, meta = dict(sorted(patched.items())), patched.get("metadata")
        if isinstance(meta, dict):
            order = _META if isinstance(self.schema, str) else ()
            first = {name: meta[name] for name in order if name in meta}
            shown["metadata"] = {**first, **dict(sorted(meta.items()))}
        return orjson.dumps(shown).decode()


def _restoring(fault: str) -> str:
    """Return upstream's message for a wrong type in a strategic merge patch.

    Source: ``staging/src/k8s.io/apimachinery/pkg/runtime/converter.go`` of Kubernetes.

    Args:
        fault: the message for the same error in other requests.
    """
    if (mistyped := _MISTYPED.fullmatch(fault)) is None:
        return fault
    json_type, number, wanted = mistyped.groups()
    if json_type == "number":
        json_type = "float64" if "." in (number or "") else "int64"
    kind, name = _GO_KINDS.get(json_type, (json_type, json_type))
    for begin, description in _PARTS.items():
        if wanted.startswith(begin):
            return f"cannot restore {description} {kind}"
    if wanted == "resource.Quantity":
        return fault
    convertible = name in _NUMBERS and (wanted in _NUMBERS or (name, wanted) == ("int64", "string"))
    return f"cannot convert {name} to {wanted}" if convertible else f"unrecognized type: {wanted}"


def read_patch(body: bytes, content_type: str) -> Any:
    """Decode the body of a patch request.

    Raises:
        UnsupportedMediaType: the media type is not a supported kind of patch.
        RequestEntityTooLarge: the body is too large.
        BadRequest: the patch is malformed.
    """
    if content_type not in _ACCEPTED:
        raise UnsupportedMediaType(_ACCEPTED)
    check_size(body)
    try:
        patch = decode_value(body)
    except WireError as problem:
        raise BadRequest(f"the patch could not be read: {problem}") from problem
    if patch is not None and (fault := _misfit(patch, content_type)):
        begin = "" if content_type == STRATEGIC else "error decoding patch: "
        raise BadRequest(f"{begin}json: cannot unmarshal {fault}")
    return patch


def _misfit(patch: Any, content_type: str) -> str:
    """Return Go's error message for a patch whose JSON has a wrong type; empty if it is right."""
    if content_type != JSON:
        if isinstance(patch, dict):
            return ""
        return f"{json_type(patch)} into Go value of type map[string]interface {{}}"
    if not isinstance(patch, list):
        return f"{json_type(patch)} into Go value of type []handlers.jsonPatchOp"
    wrong = next((operation for operation in patch if not isinstance(operation, dict | None)), None)
    return "" if wrong is None else f"{json_type(wrong)} into Go value of type handlers.jsonPatchOp"
