"""The encoders and decoders of the classes whose fields are encoded by name."""

from typing import Any

from kactors.wire.decoding import field_decoders
from kactors.wire.encoding import field_encoders
from kactors.wire.errors import EncodeError, Malformed, TooDeep, UnknownField
from kactors.wire.layout import Layout
from kactors.wire.records import record_of, required_keys
from kactors.wire.tables import Decoder, Encoder, Tables


def struct_encoder(layout: Layout, tables: Tables) -> Encoder:
    """Return the encoder of a record or a TypedDict."""
    cls, record = layout.cls, record_of(layout.cls)
    encoders = field_encoders(layout, tables)
    required = () if record else required_keys(cls)

    def encode(value: Any, depth: int) -> Any:
        if depth < 2:
            raise TooDeep(cls.__qualname__)
        if record is not None:
            return record.encode(cls.__name__, value, lambda key, part: encoders[key](part, depth))
        for key in (*required, *value):
            if key not in value or key not in encoders:
                problem = "is not declared" if key in value else "is missing"
                raise EncodeError(f"the key {key!r} of a {cls.__qualname__} {problem}")
        return {key: encoders[key](part, depth) for key, part in value.items()}

    return encode


def struct_decoder(layout: Layout, tables: Tables) -> Decoder:
    """Return the decoder of a record or a TypedDict."""
    cls, record = layout.cls, record_of(layout.cls)
    decoders = field_decoders(layout, tables)
    required = () if record else required_keys(cls)

    def decode(raw: Any, depth: int) -> Any:
        if depth < 2:
            raise TooDeep(cls.__qualname__)
        if record is not None:
            return record.decode(
                raw, lambda key, part: decoders[key](part, depth), strict=tables.strict
            )
        for key in required:
            if key not in raw:
                raise Malformed(f"the key {key!r} of a {cls.__qualname__} is missing")
        if tables.strict and not raw.keys() <= decoders.keys():
            raise UnknownField(cls.__qualname__)
        return {key: decoders[key](part, depth) for key, part in raw.items() if key in decoders}

    return decode
