"""The wire format of messages: encodes frozen attrs classes to msgpack, and decodes them.

Messages are declared with `message`, exceptions that are sent to other actors with `remote_error`.
The encoder and the decoder of a class are generated as Python source when they are first needed.
They check every type, and raise a `WireError` if one is wrong.

A message is encoded as the array ``[tag, field, ...]``. Fields may have these types:

| annotation                               | on the wire                                       |
|------------------------------------------|---------------------------------------------------|
| ``None bool int float str bytes``        | themselves; an int has at most 64 bits            |
| ``datetime date time timedelta``         | an extension type, see `kactors.wire.extensions`  |
| ``UUID Decimal bytearray``               |                                                   |
| an ``Enum`` of ints or of strs           | its value                                         |
| another ``Enum``, a ``Flag``             | an extension with its name, or its number         |
| ``Literal[...]``                         | the value                                         |
| a message or remote error                | its array; of a base class: any message below it  |
| ``object``, or a base class with nothing | any message (below it), known by its tag          |
| but ``__slots__ = ()``                   |                                                   |
| a ``NamedTuple``                         | the array of its fields, without a tag            |
| a dataclass, attrs class, pydantic model | its fields by name, see `kactors.wire.records`    |
| a ``TypedDict``                          | a map                                             |
| ``list[X] tuple[X, ...] tuple[X, Y]``    | an array                                          |
| ``set[X] frozenset[X]``                  | an array, sorted by encoded form                  |
| ``dict[K, V]``                           | a map if K is str or bytes, else the array        |
|                                          | ``[key, value, key, ...]``                        |
| ``X | Y``, ``X | None``                  | whichever it is; no two may have one msgpack type |
| ``Any``                                  | what JSON could hold, and bytes                   |
| a ``NewType``, a ``type`` alias          | what it stands for                                |

Fields with defaults may be added at the end of messages and NamedTuples, and anywhere in records:
readers ignore unknown fields, and use the defaults of missing ones. Values that no annotation
describes, such as plain answers, are encoded by `kactors.wire.any_value`.
"""

from kactors.wire.construct import maker as maker
from kactors.wire.declare import evolve as evolve
from kactors.wire.declare import message as message
from kactors.wire.declare import remote_error as remote_error
from kactors.wire.errors import DeclarationError as DeclarationError
from kactors.wire.errors import DuplicateTag as DuplicateTag
from kactors.wire.errors import EncodeError as EncodeError
from kactors.wire.errors import FrameTooLarge as FrameTooLarge
from kactors.wire.errors import Malformed as Malformed
from kactors.wire.errors import TooDeep as TooDeep
from kactors.wire.errors import UnexpectedMessage as UnexpectedMessage
from kactors.wire.errors import UnknownClass as UnknownClass
from kactors.wire.errors import UnknownField as UnknownField
from kactors.wire.errors import UnknownTag as UnknownTag
from kactors.wire.errors import UnresolvedName as UnresolvedName
from kactors.wire.errors import UnsupportedField as UnsupportedField
from kactors.wire.errors import WireError as WireError
from kactors.wire.limits import DEFAULT_LIMITS as DEFAULT_LIMITS
from kactors.wire.limits import Limits as Limits
from kactors.wire.registry import REGISTRY as REGISTRY
from kactors.wire.registry import Registry as Registry
from kactors.wire.values import decode_value as decode_value
from kactors.wire.values import encode_decoded as encode_decoded
from kactors.wire.values import encode_value as encode_value

encode = REGISTRY.encode
decode = REGISTRY.decode
encode_record = REGISTRY.encode_record
decode_record = REGISTRY.decode_record
tag_of = REGISTRY.tag_of
registered = REGISTRY.registered
schema = REGISTRY.schema
