"""The messages that components share without copying them cannot change."""

import importlib

from kactors.api.requests import ApiRequest
from kactors.wire import REGISTRY
from kactors.wire.shapes import (
    FixedTuple,
    Mapping,
    Message,
    Plain,
    RecordShape,
    Sequence,
    Shape,
    Union,
)
from kactors.wire.sharing import _Messages


def changeable(shape: Shape, seen: set[type]) -> bool:
    """Whether something of this shape can change once it was made."""
    match shape:
        case Plain() | Mapping():
            return True
        case Sequence(container, element):
            return container is list or changeable(element, seen)
        case FixedTuple(parts) | Union(parts):
            return any(changeable(part, seen) for part in parts)
        case Message(bases):
            below = [cls for cls in REGISTRY.registered().values() if issubclass(cls, bases)]
            return any(has_changeable_field(cls, seen) for cls in below)
        case RecordShape(cls):
            return "list" in str(cls.__annotations__) or "dict" in str(cls.__annotations__)
        case _:
            return False


def has_changeable_field(cls: type, seen: set[type]) -> bool:
    """Whether a field of a message can change."""
    if cls in seen:
        return False
    seen.add(cls)
    return any(changeable(field.shape, seen) for field in REGISTRY.layout(cls).fields)


def test_nothing_in_a_shared_message_can_change() -> None:
    """Through all that may stand in it; a request with its dict is an example of the others."""
    importlib.import_module("kactors.cluster.simulated")  # declares the messages of all components
    assert has_changeable_field(ApiRequest, set())
    ours = [cls for cls in _Messages.classes if cls.__module__.startswith("kactors.")]
    assert len(ours) >= 10
    assert [cls for cls in ours if has_changeable_field(cls, set())] == []
