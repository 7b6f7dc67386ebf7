"""Objects with a fault or two, and what Kubernetes says of them, for each API group.

The first line of a file of ``cases`` names the source of its rules. Each other line is
``[kind, patch, errors, operation, warnings]``: a merge patch of the valid object in
``tests.api.kinds.objects``, and what is said then. Without an operation the object is created;
``update`` or a subresource changes the stored one. Long texts are cut off at an ellipsis.

The cases are those of Kubernetes 1.36. ``newest.jsonl`` has answers of 1.37 that differ from them.
"""

import json
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any, Final

import pytest

from kactors.api.errors import Invalid
from kactors.api.objects import Object, deep_copy
from kactors.api.patch.merge_patch import apply_merge_patch
from kactors.api.releases import internal_registry
from kactors.api.rest import before_create, before_update, fill_system_fields
from tests.api.kinds.objects import received, sent

FILES = sorted((Path(__file__).parent / "cases").glob("*.jsonl"))
UID: Final = "00000000-0000-0000-0000-000000000001"


def create(obj: Object, minor: int) -> tuple[Object, list[str]]:
    """Return what is stored of a client's object, and the warnings."""
    registry = internal_registry(minor)
    made = received(obj, registry)
    fill_system_fields(made, uid=UID, now_ns=0)
    return made, before_create(registry.by_name(obj["kind"]), made)


@cache
def stored(kind: str, minor: int) -> Object:
    """Return the valid object of a kind as it is stored."""
    return create(sent(kind), minor)[0]


def answer(kind: str, patch: Object, operation: str, minor: int) -> list[str]:
    """Return the warnings about a changed object.

    Raises:
        Invalid: it is refused.
    """
    if operation == "create":
        return create(apply_merge_patch(sent(kind), patch), minor)[1]
    registry, old = internal_registry(minor), deep_copy(stored(kind, minor))
    new = received(apply_merge_patch(old, patch), registry)
    own = operation if operation not in {"update", "status"} else ""
    return before_update(
        registry.by_name(kind), new, old, status=operation == "status", subresource=own
    )


def said(kind: str, patch: Object, operation: str, minor: int) -> tuple[list[str], list[str]]:
    """Return errors and warnings, as messages have them."""
    try:
        return [], answer(kind, patch, operation, minor)
    except Invalid as refusal:
        causes = refusal.status()["details"]["causes"]
        return [f"{cause['field']}: {cause['message']}" for cause in causes], list(refusal.warnings)


def agree(found: list[str], expected: list[str]) -> bool:
    """Return whether texts are the same, as far as they are given."""
    pairs = zip(found, expected, strict=False)
    return len(found) == len(expected) and all(
        text.startswith(known[:-1]) if known.endswith("…") else text == known
        for text, known in pairs
    )


def differences(path: Path) -> Iterator[tuple[Any, ...]]:
    """Yield the cases of a file that end differently, with what was said."""
    for line in path.read_text(encoding="utf-8").splitlines()[1:]:
        kind, patch, errors, *rest = json.loads(line)
        operation, warnings = (*rest, "create", [])[:2] if len(rest) != 1 else (rest[0], [])
        found = said(kind, patch, operation, 37 if path.stem == "newest" else 36)
        if not (agree(found[0], errors) and agree(found[1], warnings)):
            yield kind, patch, operation, errors, warnings, found


@pytest.mark.parametrize("path", FILES, ids=lambda path: path.stem)
def test_objects_with_faults(path: Path) -> None:
    """Errors and warnings are those of Kubernetes, in the same order."""
    assert list(differences(path)) == []


def test_other_texts_are_told_apart() -> None:
    """A case with another error is a difference."""
    assert said("Pod", {"spec": {"containers": None}}, "create", 36) == (
        ["spec.containers: Required value"], [])  # fmt: skip
    assert not agree(["spec.containers: Required value"], ["spec.containers: Invalid…"])
    assert not agree([], ["spec.containers: Required value"])
