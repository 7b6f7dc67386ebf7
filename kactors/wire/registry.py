"""The registry of message classes, with their encoders and decoders."""

import re
import sys
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, Final, overload

from msgpack import unpackb

from kactors.wire.decoding import compile_decoder
from kactors.wire.encoding import FAILURES as PACK_FAILURES
from kactors.wire.encoding import compile_encoder, pack, unpackable
from kactors.wire.errors import (
    DeclarationError,
    DuplicateTag,
    EncodeError,
    FrameTooLarge,
    Malformed,
    TooDeep,
    UnexpectedMessage,
    UnknownTag,
    UnresolvedName,
    WireError,
)
from kactors.wire.layout import Layout, inner_layouts, message_layout, record_layout, struct_layout
from kactors.wire.limits import DEFAULT_LIMITS, Buffer, Limits, explained, unpack
from kactors.wire.limits import FAILURES as UNPACK_FAILURES
from kactors.wire.records import is_built_in
from kactors.wire.shapes import Struct
from kactors.wire.structs import struct_decoder, struct_encoder
from kactors.wire.tables import Decoder, Encoder, Memo, Tables

_TAG: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}")


class Registry:
    """The message classes of a program by tag; by default `kactors.wire.REGISTRY`.

    A separate registry represents another version of a program, for instance in a test of
    communication between two versions.
    """

    def __init__(self) -> None:
        self._variants: list[Registry] = []
        self._set_up({}, {}, exact=False, strict=False)

    def exact(self, *, strict: bool) -> "Registry":
        """Return a view of the same classes that uses the format of `kactors.wire.exact`.

        Args:
            strict: whether it refuses an unknown field that has not its default, and writes a value
                with its own type instead of the declared one.
        """
        variant = Registry()
        variant._set_up(self._tables.classes, self._tables.tags, exact=True, strict=strict)
        self._variants.append(variant)
        return variant

    def _set_up(
        self, classes: dict[str, type], tags: dict[type, str], *, exact: bool, strict: bool
    ) -> None:
        self.is_strict = strict
        self.is_message: Callable[[type], bool] = tags.__contains__
        # In the exact format, a key that is declared as str may be the member of an enumeration.
        self._unpack = partial(unpackb, strict_map_key=False) if exact else unpackb
        self._tables = Tables(
            classes=classes,
            tags=tags,
            exact=exact,
            strict=strict,
            encoders=Memo(self._message_encoder),
            decoders=Memo(self._message_decoder),
            record_encoders=Memo(self._record_encoder),
            record_decoders=Memo(self._record_decoder),
        )
        self._layouts: Memo[type, Layout] = Memo(
            lambda cls: message_layout(cls, self.tag_of(cls), self.is_message)
        )
        self._encoders = self._tables.encoders
        self._decoders = self._tables.decoders

    def add(self, cls: type, tag: str) -> None:
        """Register an attrs class under ``tag``.

        A class replaces an earlier one with the same tag if its module and name are the same,
        because the module was then loaded again. Objects of the old class can still be encoded.

        Raises:
            DuplicateTag: another class has the tag.
            DeclarationError: the tag, or a field's annotation, is no good. Annotations that
                mention later names are looked at when the class is first used.
        """
        if not _TAG.fullmatch(tag):
            raise DeclarationError(
                f"{tag!r} cannot be the tag of {cls.__qualname__}: up to 64 letters, "
                f"digits, dots, dashes and underscores, as in 'etcd.put'"
            )
        before = self._tables.classes.get(tag)
        if before is not None and _qualified_name(before) != _qualified_name(cls):
            raise DuplicateTag(tag, first=_qualified_name(before), second=_qualified_name(cls))
        self._tables.classes[tag] = cls
        self._tables.tags[cls] = tag
        self._layouts.pop(cls, None)
        for registry in (self, *self._variants):
            registry._decoders.pop(tag, None)
        if is_built_in(cls):
            return
        try:
            list(inner_layouts(self.layout(cls), self.is_message))
        except UnresolvedName:
            return
        except DeclarationError:
            del self._tables.classes[tag], self._tables.tags[cls]
            if before is not None:
                self._tables.classes[tag] = before
            raise
        if before and getattr(sys.modules.get(cls.__module__), cls.__name__, None) is before:
            del self._layouts[cls]  # its forward references still mean the module's old classes

    def registered(self) -> Mapping[str, type]:
        """Return the classes by tag, sorted."""
        return frozendict(sorted(self._tables.classes.items()))

    def tag_of(self, cls: type) -> str:
        """Return the tag of a message class.

        Raises:
            EncodeError: the class is not registered.
        """
        try:
            return self._tables.tags[cls]
        except KeyError:
            if cls is type:
                raise EncodeError("a class is not a message: call it to make one") from None
            raise EncodeError(
                f"{_qualified_name(cls)} is not registered: decorate it with @message or "
                "@remote_error"
            ) from None

    def class_of(self, tag: str) -> type:
        """Return the class with a tag.

        Raises:
            UnknownTag: there is none.
        """
        try:
            return self._tables.classes[tag]
        except KeyError:
            raise UnknownTag(tag) from None

    def layout(self, cls: type) -> Layout:
        """Return the layout of a message class.

        Raises:
            EncodeError: the class is not registered.
            DeclarationError: an annotation is no good.
        """
        return self._layouts[cls]

    def schema(self, cls: type) -> str:
        """Return a description of a message class: ``tag(field: type, ...)``."""
        return str(self.layout(cls))

    def encode(self, message: object, limits: Limits = DEFAULT_LIMITS) -> bytes:
        """Encode a message.

        Raises:
            EncodeError: the class is not registered, or a field has another type than declared.
            TooDeep, FrameTooLarge: the object exceeds ``limits``.
        """
        try:
            data = pack(self._encoders[type(message)](message, limits.depth))
        except PACK_FAILURES as error:
            raise self._blamed(message, limits, error) from error
        if len(data) > limits.size_bytes:
            raise FrameTooLarge(len(data), limit_bytes=limits.size_bytes)
        return data

    @overload
    def decode(self, data: Buffer, expect: None = None, limits: Limits = ...) -> object: ...

    @overload
    def decode[T](self, data: Buffer, expect: type[T], limits: Limits = ...) -> T: ...

    def decode(
        self, data: Buffer, expect: type | None = None, limits: Limits = DEFAULT_LIMITS
    ) -> object:
        """Decode a message, as a new object.

        Whatever ``data`` contains, only the errors listed are raised.

        Args:
            expect: the class of the message, or a base class.
            limits: the limits for size and nesting.

        Raises:
            Malformed: the data is not a message, or a field has another type than declared.
            UnknownTag: the class of the message is not registered.
            UnexpectedMessage: the message has another class than expected.
            TooDeep, FrameTooLarge: the object exceeds ``limits``.
        """
        if len(data) > limits.size_bytes:
            raise FrameTooLarge(len(data), limit_bytes=limits.size_bytes)
        try:
            raw = self._unpack(data)
        except UNPACK_FAILURES as error:
            raise explained(data, error) from error
        if type(raw) is not list or not raw or type(tag := raw[0]) is not str:
            raise Malformed(
                f"{len(data)} bytes are msgpack, but not an array that begins with a tag"
            )
        try:
            message = self._decoders[tag](raw, limits.depth)
        except RecursionError:
            raise TooDeep(f"a message with the tag {raw[0]!r}") from None
        if expect is not None and not isinstance(message, expect):
            raise UnexpectedMessage(message, expected=expect)
        return message

    def encode_record(self, record: tuple[Any, ...], limits: Limits = DEFAULT_LIMITS) -> bytes:
        """Encode a NamedTuple; see `encode`."""
        try:
            data = pack(self._tables.record_encoders[type(record)](record, limits.depth))
        except PACK_FAILURES as error:
            raise unpackable(type(record).__qualname__, error) from error
        if len(data) > limits.size_bytes:
            raise FrameTooLarge(len(data), limit_bytes=limits.size_bytes)
        return data

    def decode_record[T](self, data: Buffer, cls: type[T], limits: Limits = DEFAULT_LIMITS) -> T:
        """Decode a NamedTuple of class ``cls``; see `decode`."""
        raw = unpack(data, limits, self._unpack)
        if type(raw) is not list:
            raise Malformed(
                f"{len(data)} bytes are msgpack, but not the array of a {cls.__qualname__}"
            )
        try:
            record: T = self._tables.record_decoders[cls](raw, limits.depth)
        except RecursionError:
            raise TooDeep(cls.__qualname__) from None
        return record

    def _message_encoder(self, cls: type) -> Encoder:
        return compile_encoder(self.layout(cls), self._tables)

    def _message_decoder(self, tag: str) -> Decoder:
        return compile_decoder(self.layout(self.class_of(tag)), self._tables)

    def _record_encoder(self, cls: type | Struct) -> Encoder:
        if isinstance(cls, Struct):
            return struct_encoder(struct_layout(cls, self.is_message), self._tables)
        return compile_encoder(record_layout(cls, self.is_message), self._tables)

    def _record_decoder(self, cls: type | Struct) -> Decoder:
        if isinstance(cls, Struct):
            return struct_decoder(struct_layout(cls, self.is_message), self._tables)
        return compile_decoder(record_layout(cls, self.is_message), self._tables)

    def _blamed(self, message: object, limits: Limits, error: Exception) -> WireError:
        """Return the error for the field that msgpack could not encode."""
        layout = self.layout(type(message))
        try:
            packable = self._encoders[type(message)](message, limits.depth)
        except PACK_FAILURES:
            # The stack ended; or it is in a frozenset, whose elements are packed to sort them.
            return unpackable(layout.cls.__qualname__, error)
        for field, part in zip(layout.fields, packable[layout.head :], strict=True):
            try:
                pack(part)
            except PACK_FAILURES:
                return unpackable(field.path, error)
        return unpackable(layout.cls.__qualname__, error)  # one array less was just not too deep


def _qualified_name(cls: type) -> str:
    return f"{cls.__module__}.{cls.__qualname__}"


#: The messages of this program.
REGISTRY: Final = Registry()
