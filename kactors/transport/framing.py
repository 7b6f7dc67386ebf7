"""Frames: encode envelopes to a byte stream, and decode them from it. Does no I/O.

A frame is a length (4 bytes, big-endian, of the body alone) and a body. There are three
bodies, all msgpack:

* the first frame of each direction is a *hello* (`kactors.transport.channel`);
* an *envelope* is the array of its fields, addresses being arrays of two strings;
* a *control* is a single small integer, a `Control`.

All input is validated: lengths are checked before any byte is stored, every field is checked for
type and range, and a decoder stops at the first invalid frame.
"""

from collections.abc import Sequence
from enum import IntEnum
from struct import Struct
from typing import Any, Final

import msgpack

from kactors.transport.envelope import Address, Envelope, Kind
from kactors.transport.errors import FrameTooLarge, InvalidEnvelopeError, MalformedFrame

HEADER: Final = Struct(">I")
FRAME_BYTES_MAX: Final = 16 * 2**20
"""The default bound of a frame's body."""

HOST_LENGTH_MAX: Final = 253
"""Maximum characters of a host name, as in DNS."""

NAME_LENGTH_MAX: Final = 2100
"""Maximum characters of an actor's name."""

# Wide enough for nanoseconds and counters, and a signed 64-bit integer in every language.
_INTEGER_MAX: Final = 2**63 - 1
_KIND_MAX: Final = max(Kind)
_FIELDS: Final = len(Envelope._fields)
_STRING_BYTES_MAX: Final = 4 * NAME_LENGTH_MAX
_KNOWN_ADDRESSES_MAX: Final = 4096

_pack = msgpack.Packer().pack
_new_envelope = tuple.__new__  # the class's own __new__ would unpack and repack its arguments


class Control(IntEnum):
    """A control frame, which carries no envelope; the numbers are part of the wire format."""

    PING = 1
    PONG = 2
    GOODBYE = 3


def frame(body: bytes) -> bytes:
    """Return ``body`` prefixed with its length."""
    return HEADER.pack(len(body)) + body


PING: Final = frame(_pack(int(Control.PING)))
PONG: Final = frame(_pack(int(Control.PONG)))
GOODBYE: Final = frame(_pack(int(Control.GOODBYE)))


def unpack(body: bytes, *, fields_max: int) -> Any:
    """Decode ``body`` from msgpack: integers, strings, bytes and tuples of them.

    Without the limits, a short body could declare a large array, which the unpacker would allocate
    before reading its items.

    Raises:
        MalformedFrame: the bytes are not exactly one msgpack value, or exceed a limit.
    """
    try:
        return msgpack.unpackb(
            body,
            use_list=False,
            max_array_len=fields_max,
            max_map_len=0,
            max_ext_len=0,
            max_str_len=_STRING_BYTES_MAX,
            max_bin_len=len(body),
        )
    except (ValueError, TypeError) as error:  # what msgpack raises has no common base below these
        raise MalformedFrame(f"{len(body)} bytes are no frame: {error}") from error


def address_fault(pair: object) -> str | None:
    """Return the reason why ``pair`` is no `Address`, or None."""
    if not (isinstance(pair, tuple) and len(pair) == 2):
        return f"an address is an array of host and name, not {pair!r:.80}"
    host, name = pair
    if not (isinstance(host, str) and isinstance(name, str)):
        return f"an address is two strings, not {pair!r:.80}"
    if not 0 < len(host) <= HOST_LENGTH_MAX or "/" in host:
        return f"a host has 1 to {HOST_LENGTH_MAX} characters and no slash, not {host!r:.80}"
    if not 0 < len(name) <= NAME_LENGTH_MAX:
        return f"an actor's name has 1 to {NAME_LENGTH_MAX} characters, not {name!r:.80}"
    return None


def _scalars_fit(fields: Sequence[Any]) -> bool:
    """True if the fields beside the addresses have their types and ranges; no bool is an int."""
    kind, _, source_incarnation, _, target_incarnation, id_, number, deadline_ns, payload = fields
    return (
        (type(kind) is int or type(kind) is Kind)
        and 0 <= kind <= _KIND_MAX
        and type(source_incarnation) is int
        and 0 <= source_incarnation <= _INTEGER_MAX
        and type(target_incarnation) is int
        and 0 <= target_incarnation <= _INTEGER_MAX
        and type(id_) is int
        and 0 <= id_ <= _INTEGER_MAX
        and type(number) is int
        and 0 <= number <= _INTEGER_MAX
        and type(deadline_ns) is int
        and -1 <= deadline_ns <= _INTEGER_MAX
        and type(payload) is bytes
    )


def _scalar_fault(fields: Sequence[Any]) -> str:
    """Return the error of the field, other than an address, that is out of range."""
    envelope = Envelope(*fields)
    kind, payload = envelope.kind, envelope.payload
    if not (type(kind) in (int, Kind) and 0 <= kind <= _KIND_MAX):
        return f"kind is 0 to {_KIND_MAX}, not {kind!r:.80}"
    if type(payload) is not bytes:
        return f"payload is bytes, not {payload!r:.80}"
    for name in ("source_incarnation", "target_incarnation", "id", "number"):
        value = getattr(envelope, name)
        if not (type(value) is int and 0 <= value <= _INTEGER_MAX):
            return f"{name} is 0 to {_INTEGER_MAX}, not {value!r:.80}"
    return f"deadline_ns is -1 to {_INTEGER_MAX}, not {envelope.deadline_ns!r:.80}"


class FrameEncoder:
    """Turns envelopes into frames, and refuses those that a decoder would refuse."""

    __slots__ = ("_known",)

    def __init__(self) -> None:
        self._known: dict[Address, None] = {}  # addresses found good; bounded

    def encode(self, envelope: Envelope) -> bytes:
        """Return the frame of ``envelope``.

        Raises:
            InvalidEnvelopeError: a field has the wrong type or is out of its range.
        """
        if envelope.source not in self._known:
            self._validate_new_address(envelope.source)
        if envelope.target not in self._known:
            self._validate_new_address(envelope.target)
        if not _scalars_fit(envelope):
            raise InvalidEnvelopeError(f"{_scalar_fault(envelope)}: build the envelope accordingly")
        body: bytes = _pack(envelope)
        return HEADER.pack(len(body)) + body

    def _validate_new_address(self, address: Address) -> None:
        fault = address_fault(address)
        if fault is not None:
            raise InvalidEnvelopeError(f"{fault}: build the envelope accordingly")
        if len(self._known) >= _KNOWN_ADDRESSES_MAX:
            self._known.clear()
        self._known[address] = None


class FrameDecoder:
    """Decodes frames from a stream of bytes.

    Pass it data, then request frames until there are no more. The result does not depend on how the
    data was split. Each byte is copied a limited number of times, even if they arrive one by one,
    and at most one frame and the last piece of data are stored.

    Attributes:
        frame_bytes_max: the bound of the next frames' bodies; may be set at any time.
    """

    __slots__ = ("_data", "_known", "_need", "_offset", "_tail", "frame_bytes_max")

    def __init__(self, *, frame_bytes_max: int = FRAME_BYTES_MAX) -> None:
        self.frame_bytes_max = frame_bytes_max
        self._data = b""  # where frames are cut from, beginning at _offset
        self._offset = 0
        self._tail = bytearray()  # an incomplete frame, while _data is used up
        self._need = 0  # how long _tail must be before it is worth looking at
        self._known: dict[tuple[str, str], Address] = {}  # addresses found good; bounded

    @property
    def held_bytes(self) -> int:
        """The number of buffered bytes that have not been decoded yet."""
        return len(self._data) - self._offset + len(self._tail)

    def feed(self, data: bytes) -> None:
        """Add the next bytes of the stream."""
        if self._tail:
            self._tail += data
            if len(self._tail) < self._need:
                return
            data = bytes(self._tail)
            self._tail.clear()
        elif self._offset < len(self._data):
            data = self._data[self._offset :] + data
        self._data = data
        self._offset = 0

    def next_body(self) -> bytes | None:
        """Return the body of the next frame; None until all of its bytes were fed.

        Raises:
            FrameTooLarge: the frame is longer than ``frame_bytes_max``.
        """
        data, start = self._data, self._offset + HEADER.size
        if start > len(data):
            if not self._tail:  # otherwise the length that it needs is known already
                self._keep_incomplete_frame(HEADER.size)
            return None
        (length,) = HEADER.unpack_from(data, self._offset)
        if length > self.frame_bytes_max:
            raise FrameTooLarge(
                f"a frame announces {length} bytes where {self.frame_bytes_max} are allowed: "
                "send less at once, or raise frame_bytes_max on both sides"
            )
        end: int = start + length
        if end > len(data):
            self._keep_incomplete_frame(HEADER.size + length)
            return None
        self._offset = end
        return data[start:end]

    def _keep_incomplete_frame(self, need: int) -> None:
        self._tail += self._data[self._offset :]
        self._data, self._offset, self._need = b"", 0, need

    def next_frame(self) -> Envelope | Control | None:
        """Return the next envelope or control; None until all of its bytes were fed.

        Raises:
            FrameTooLarge: the frame is longer than ``frame_bytes_max``.
            MalformedFrame: the frame is neither an envelope nor a control.
        """
        begin = self._offset
        body = self.next_body()
        if body is None:
            return None
        try:
            fields = unpack(body, fields_max=_FIELDS)
            if type(fields) is tuple:
                return self._parse_envelope(fields)
            return self._parse_control(fields)
        except MalformedFrame:
            self._offset = begin  # a bad frame is never got past
            raise

    def _parse_envelope(self, fields: tuple[Any, ...]) -> Envelope:
        if len(fields) != _FIELDS:
            raise MalformedFrame(f"an envelope has {_FIELDS} fields, this one {len(fields)}")
        if not _scalars_fit(fields):
            raise MalformedFrame(_scalar_fault(fields))
        kind, source, source_life, target, target_life, id_, number, deadline, payload = fields
        known = self._known
        try:
            source = known.get(source) or self._intern_address(source)
            target = known.get(target) or self._intern_address(target)
        except TypeError as error:  # an empty map is msgpack too, and not hashable
            raise MalformedFrame(f"an address is an array of strings: {error}") from error
        return _new_envelope(
            Envelope,
            (kind, source, source_life, target, target_life, id_, number, deadline, payload),
        )

    def _parse_control(self, value: object) -> Control:
        if type(value) is int and Control.PING <= value <= Control.GOODBYE:
            return Control(value)
        raise MalformedFrame(f"a frame is an envelope or a control, not {value!r:.80}")

    def _intern_address(self, pair: object) -> Address:
        fault = address_fault(pair)
        if fault is not None:
            raise MalformedFrame(fault)
        assert isinstance(pair, tuple), "address_fault lets only pairs of strings pass"
        if len(self._known) >= _KNOWN_ADDRESSES_MAX:
            self._known.clear()
        address = self._known[pair] = Address(*pair)
        return address
