"""Content negotiation: selects the format of a response from the header ``Accept``.

Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/handlers/negotiation`` of Kubernetes, and its
``endpoints/handlers/rest.go``, `RequestScope`.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Final

import attrs

from kactors.api.errors import NotAcceptable
from kactors.api.objects import Object

JSON: Final = "application/json"
YAML: Final = "application/yaml"
PROTOBUF: Final = "application/vnd.kubernetes.protobuf"
ACCEPTED: Final = (JSON, YAML, PROTOBUF)
#: The media types in which watches can send events.
_STREAMED: Final = (JSON, PROTOBUF)

_META: Final = "meta.k8s.io"
_PARTIAL: Final = ("PartialObjectMetadata", "PartialObjectMetadataList")
_VERSIONS: Final = ("v1", "v1beta1")
_AGGREGATED: Final = ("apidiscovery.k8s.io", "v2", "APIGroupDiscoveryList")
#: Maximum length of a cached header.
_LENGTH_MAX: Final = 1024

Conversion = tuple[str, str, str]
"""Group, version and kind as which the client wants an answer."""


@attrs.frozen
class Form:
    """The format of a response.

    Attributes:
        transform: the kind that objects are converted to: ``Table``, ``PartialObjectMetadata`` or a
            list of these; empty for unconverted objects.
        version: the version of that kind.
    """

    media_type: str = JSON
    transform: str = ""
    version: str = "v1"


PLAIN: Final = Form()


@attrs.frozen
class Clause:
    """One media range in an ``Accept`` header.

    Attributes:
        kind: the type before the slash; ``*`` for any.
        subtype: the type after the slash; ``*`` for any.
        weight: the quality value, from 0 to 1.
        parameters: all other parameters.
    """

    kind: str
    subtype: str
    weight: float
    parameters: Mapping[str, str]

    def matches(self, media_type: str) -> bool:
        """Return whether the media range includes a media type, ignoring parameters."""
        kind, _, subtype = media_type.partition("/")
        if self.kind == "*":
            return self.subtype == "*"
        return self.kind == kind and self.subtype in {"*", subtype}

    @property
    def conversion(self) -> Conversion | None:
        """The requested conversion of objects; None if they are not converted."""
        if not {"g", "v", "as"}.intersection(self.parameters):
            return None
        group, version, kind = (self.parameters.get(name, "") for name in ("g", "v", "as"))
        return group, version, kind

    def allows(self, media_type: str) -> bool:
        """Return whether the remaining parameters are supported for a media type."""
        stream, version = (self.parameters.get(name, "") for name in ("stream", "sv"))
        if stream and (stream != "watch" or media_type not in _STREAMED):
            return False
        return version in {"", "v1"}


class NoneAvailable(NotAcceptable):
    """406: the handler supports none of the accepted media types.

    Upstream's web framework returns this error, without going through the API's error handling.
    """

    def status(self) -> Object:
        """Return the ``Status`` object, whose ``details`` are empty."""
        return {**super().status(), "details": {}}


def clauses_of(accept: str) -> list[Clause]:
    """Parse an ``Accept`` header; return its media ranges in order of preference.

    Source: ``github.com/munnerz/goautoneg``. Its comparison is not a consistent order: a wildcard
    comes after a type with a lower weight, so the result depends on Go's algorithm for sorting
    short lists.
    """
    clauses: list[Clause] = []
    for part in accept.split(","):
        media_type, *parameters = part.split(";")
        kind, slash, subtype = (part.strip(" ") for part in media_type.partition("/"))
        if not slash and kind == "*":
            subtype = "*"
        elif not slash or "/" in subtype:
            continue
        named = {
            name.strip(" "): text.strip(" ")
            for name, equals, text in (parameter.partition("=") for parameter in parameters)
            if equals
        }
        clause = Clause(kind, subtype, _parse_weight(named.pop("q", "1")), named)
        index = len(clauses)
        while index and _takes_precedence(clause, clauses[index - 1]):
            index -= 1
        clauses.insert(index, clause)
    return clauses


def _parse_weight(text: str) -> float:
    try:
        return float(text)
    except ValueError:
        return 0.0


def _takes_precedence(clause: Clause, other: Clause) -> bool:
    return (
        clause.weight > other.weight
        or (clause.kind != "*" and other.kind == "*")
        or (clause.subtype != "*" and other.subtype == "*")
    )


def form_of(accept: str, *, tables: bool = True, many: bool = False, protobuf: bool = True) -> Form:
    """Return the format of a resource response that an ``Accept`` header selects.

    If a client accepts the same response in protobuf and in JSON, JSON is chosen, because it is
    much faster to encode here.

    Args:
        tables: whether the response can be converted to a table.
        many: whether the response may be a watch.
        protobuf: whether complete objects have a protobuf form; their metadata always have one.

    Raises:
        NotAcceptable: no accepted format is supported.
    """
    read = _remembered if len(accept) <= _LENGTH_MAX else _negotiate_form
    return read(accept, tables, many, protobuf)


def _negotiate_form(accept: str, tables: bool, many: bool, protobuf: bool) -> Form:
    if not accept.strip():
        return PLAIN
    refuse_unknown(accept, [f"{media_type};stream=watch" for media_type in _STREAMED if many])
    clauses = clauses_of(accept)
    for clause, media_type in _offers(clauses):
        form = _converted(media_type, clause.conversion, tables=tables, protobuf=protobuf)
        if form is not None:
            return _quicker(form, clause, clauses)
    raise _not_acceptable_error()


def _offers(clauses: Iterable[Clause]) -> Iterator[tuple[Clause, str]]:
    """Yield the supported media types for the header's media ranges, in order of preference."""
    for clause in clauses:
        for media_type in ACCEPTED:
            if clause.matches(media_type) and clause.allows(media_type):
                yield clause, media_type


def _not_acceptable_error() -> NotAcceptable:
    types = ", ".join(ACCEPTED)
    return NotAcceptable(f"only the following media types are accepted: {types}")


def refuse_unknown(
    accept: str, streams: Sequence[str] = (), *, written: Sequence[str] = ACCEPTED
) -> None:
    """Refuse a header that accepts none of a handler's media types.

    Args:
        streams: further types, which are only listed in the error message.
        written: the types that the handler supports.

    Raises:
        NotAcceptable: the header contains neither one of ``written`` nor ``*/*``.
    """
    kinds = {part.partition(";")[0].strip() for part in accept.split(",")}
    if accept.strip() and kinds.isdisjoint(("*/*", *written)):
        types = ", ".join([*written, *streams])
        raise NoneAvailable(f"406: Not Acceptable\n\nAvailable representations: {types}")


def _converted(
    media_type: str, conversion: Conversion | None, *, tables: bool, protobuf: bool
) -> Form | None:
    """Return the format for a requested conversion, or None if it is not supported."""
    if conversion is None:
        if media_type == PROTOBUF and not protobuf:
            return None
        return PLAIN if media_type == JSON else Form(media_type)
    group, version, kind = conversion
    if group != _META or version not in _VERSIONS:
        return None
    if kind in _PARTIAL or (kind == "Table" and tables and media_type != PROTOBUF):
        return Form(media_type, kind, version)
    return None


def _quicker(form: Form, clause: Clause, clauses: Sequence[Clause]) -> Form:
    """Return JSON instead of protobuf if the client also accepts it."""
    if form.media_type != PROTOBUF:
        return form
    for other in clauses:
        if other.weight and other.matches(JSON) and other.conversion == clause.conversion:
            return attrs.evolve(form, media_type=JSON) if form.transform else PLAIN
    return form


_remembered = lru_cache(maxsize=256)(_negotiate_form)


def document_form(accept: str) -> Form:
    """Return the format of a response without conversions, such as the list of all groups.

    Raises:
        NotAcceptable: no accepted format is supported.
    """
    if not accept.strip():
        return PLAIN
    refuse_unknown(accept)
    clauses = clauses_of(accept)
    for clause, media_type in _offers(clauses):
        if clause.conversion is None:
            return _quicker(Form(media_type), clause, clauses)
    raise _not_acceptable_error()


def status_form(accept: str) -> Form:
    """Return the format of an error response; JSON if no accepted format is supported.

    Source: ``endpoints/handlers/responsewriters/writers.go``, `WriteObjectNegotiated`.
    """
    read = _remembered_status if len(accept) <= _LENGTH_MAX else _status_form
    return read(accept)


def _status_form(accept: str) -> Form:
    try:
        return document_form(accept)
    except NotAcceptable:
        return PLAIN


_remembered_status = lru_cache(maxsize=256)(_status_form)


def aggregated_form(accept: str) -> Form | None:
    """Return the format of the aggregated discovery document; None if it was not requested.

    Source: ``endpoints/discovery/aggregated/negotiation.go``. Version ``v2beta1`` of that document
    is gone: clients that know no later one get the documents of the groups.
    """
    clauses = clauses_of(accept)
    for clause, media_type in _offers(clauses):
        if clause.conversion == _AGGREGATED:
            return _quicker(Form(media_type), clause, clauses)
    return None
