"""Finds a scheduler's configuration in a file: by itself, or in a ConfigMap among manifests."""

from collections.abc import Iterable, Iterator
from typing import Any, Final, NamedTuple

from kactors.api.objects import Object
from kactors.scheduler.errors import ConfigurationError
from kactors.wire.documents import MalformedDocument, read_documents

KIND: Final = "KubeSchedulerConfiguration"
NONE_FOUND: Final = f"this is not a {KIND}: write one, or a ConfigMap that contains one"


class _Found(NamedTuple):
    place: str
    content: Object | MalformedDocument


def configuration_in(documents: Iterable[Any]) -> Object | None:
    """Return the KubeSchedulerConfiguration in some documents; None if they have none.

    Raises:
        ConfigurationError: there are different ones, or that of a ConfigMap is not valid YAML.
    """
    candidates = [
        candidate
        for number, document in enumerate(documents, 1)
        for candidate in _search(document, f"document {number}")
    ]
    # A script beside the configuration may mention its kind, and need not be YAML.
    candidates = [entry for entry in candidates if isinstance(entry.content, dict)] or candidates
    if not candidates:
        return None
    place, content = candidates[0]
    if isinstance(content, MalformedDocument):
        raise ConfigurationError(f"{place}, line {content.line}: {content.problem}")
    if any(other.content != content for other in candidates):
        places = " and ".join(other.place for other in candidates)
        raise ConfigurationError(f"{places} have different configurations: keep one {KIND}")
    return content


def _search(document: Any, place: str) -> Iterator[_Found]:
    match document:
        case {"kind": kind} if kind == KIND:
            yield _Found(place, document)
        case {"items": [*items]} | [*items]:
            for number, item in enumerate(items, 1):
                yield from _search(item, f"item {number} of {place}")
        case {"data": dict(data)}:  # the items of a ConfigMapList have no kind
            for key, text in data.items():
                inside = f"the key {key} of {place}"
                try:
                    for inner in (
                        read_documents(text) if isinstance(text, str) and KIND in text else ()
                    ):
                        yield from _search(inner.value, inside)
                except MalformedDocument as problem:
                    yield _Found(inside, problem)
