"""The three kinds of patches, by the content type that a request names.

Source: kubernetes staging/src/k8s.io/apiserver/pkg/endpoints/handlers/patch.go.
"""

from collections.abc import Sequence
from typing import Any

from kactors.api.errors import (
    ApiError,
    BadRequest,
    Invalid,
    MalformedPatch,
    PatchFailed,
    UnmergeablePatch,
    UnsupportedMediaType,
    unprocessable,
)
from kactors.api.field_errors import invalid
from kactors.api.go_text import HEAD_TYPE, json_text
from kactors.api.objects import Object
from kactors.api.patch.json_patch import apply_json_patch as apply_json_patch
from kactors.api.patch.merge_patch import apply_merge_patch as apply_merge_patch
from kactors.api.patch.merge_patch import create_merge_patch as create_merge_patch
from kactors.api.patch.strategic import apply_strategic_patch as apply_strategic_patch
from kactors.api.patch.two_way import create_strategic_patch as create_strategic_patch
from kactors.api.schema.conform import json_type

__all__ = [
    "JSON",
    "MERGE",
    "STRATEGIC",
    "apply_json_patch",
    "apply_merge_patch",
    "apply_patch",
    "apply_strategic_patch",
    "create_merge_patch",
    "create_strategic_patch",
]

JSON = "application/json-patch+json"
MERGE = "application/merge-patch+json"
STRATEGIC = "application/strategic-merge-patch+json"


def apply_patch(
    content_type: str,
    obj: Object,
    patch: Any,
    definition: str,
    *,
    accepted: Sequence[str] = (JSON, MERGE, STRATEGIC),
) -> Object:
    """Return ``obj`` with ``patch`` applied; neither is changed.

    Args:
        obj: the object before the patch.
        patch: a list of operations, or an object.
        definition: the structure of ``obj``, which determines how lists are merged.
        accepted: the content types that the resource takes.

    Raises:
        BadRequest: the patch is malformed.
        ApiError: 422, the patch does not apply.
        UnsupportedMediaType: the type of the patch is not supported.
    """
    if content_type not in accepted:
        raise UnsupportedMediaType(accepted)
    try:
        if content_type == JSON:
            patched = apply_json_patch(obj, patch)
        elif content_type == MERGE:
            patched = apply_merge_patch(obj, patch)
        else:
            patched = apply_strategic_patch(obj, patch, definition)
    except UnmergeablePatch as error:
        raise ApiError(str(error)) from error
    except MalformedPatch as error:
        raise BadRequest(str(error)) from error
    except PatchFailed as error:
        raise unprocessable(str(error)) from error
    return _require_object(patched)


def _require_object(patched: Any) -> Object:
    if not isinstance(patched, dict):
        why = f"json: cannot unmarshal {json_type(patched)} into Go value of type {HEAD_TYPE}"
        fault = f"couldn't get version/kind; json parse error: {why}"
        raise Invalid("", "", [invalid("patch", json_text(patched), fault)])
    return patched
