"""Objects and their bytes.

The apiserver that accepts a write encodes the object once, without ``metadata.resourceVersion``,
because the revision is not known before the write. All others pass on these bytes together with the
revision, and the decoder combines the two.

Decoded objects are shared within a process: the same bytes at the same revision give the same
object as long as it is in use, so it must not be changed. Equal specs and equal statuses of
different objects are shared as well, because the pods of one workload hardly differ in them, except
in a version that was handed over. In the paranoid mode each caller gets its own copy; if a run then
ends differently, some code has changed a shared object.
"""

import re
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import lru_cache
from itertools import islice
from sys import intern
from typing import Any, Final

import msgpack

from kactors.api.errors import BadRequest, InternalError
from kactors.api.objects import Object
from kactors.wire import (
    DEFAULT_LIMITS,
    Limits,
    WireError,
    decode_value,
    encode_decoded,
    encode_value,
)
from kactors.wire.encoding import FAILURES, pack
from kactors.wire.sharing import separate

__all__ = [
    "Memo",
    "decode",
    "decode_patch",
    "decode_request",
    "encode",
    "encode_value",
    "hand_over",
    "is_paranoid",
    "paranoid",
]

_RECENT = 512
"""The number of decoded objects that are kept for sharing even if nothing else holds them.

Few, because memory that is freed soon is still in the processor's caches when it is used again.
"""


_SHARED_PARTS = frozenset({"spec", "status"})
_SHARED_SPECS = 1024
"""The maximum of these that are kept for sharing with later versions and other objects."""

_HANDED_MAX = 256
_HANDED_BYTES_MAX = 16 << 10
"""The limits on the objects that wait for their first `decode`, which may never come."""


class _Mode:
    paranoid = False


class _Shared:
    """A cache of decoded objects by their bytes and revisions, the latest last."""

    objects: dict[tuple[bytes, int], Object] = {}  # noqa: RUF012 - there is one table in a process
    handed: dict[bytes, Object] = {}  # noqa: RUF012 - as above; see `hand_over`
    swept_at = 2 * _RECENT  # at this number, objects that nothing holds are looked for
    old = 0  # the number of objects that were held at the last search; they come first
    all_swept_at = 2 * _RECENT  # if so many are old, they are searched as well


_example: dict[int, Object] = {0: {}}
_UNHELD = sys.getrefcount(_example[0])
"""The number of references to an object that only a dict holds."""


def encode(obj: Object, limits: Limits = DEFAULT_LIMITS, *, conformed: bool = False) -> bytes:
    """Return the bytes of ``obj``, without its resource version.

    Args:
        limits: the limits of its size and depth.
        conformed: whether ``obj`` was decoded and has the form of its kind, so that its keys need
            no check.

    Raises:
        EncodeError: the object contains a value that JSON cannot represent.
        TooDeep, FrameTooLarge: the object exceeds ``limits``.
    """
    metadata = obj.get("metadata")
    if metadata and "resourceVersion" in metadata:
        unversioned = {key: value for key, value in metadata.items() if key != "resourceVersion"}
        obj = {**obj, "metadata": unversioned}
    return encode_decoded(obj, limits) if conformed else encode_value(obj, limits)


def decode(body: bytes, revision: int = 0) -> Object:
    """Return the object of ``body``, with ``revision`` as its resource version unless that is 0.

    The bytes are not validated, because they come from `encode`. The object is shared and must not
    be changed.

    Raises:
        InternalError: the bytes are no object, because another client of etcd has written them.
    """
    try:
        if _Mode.paranoid:
            return _decode_with_revision(body, revision)
        shared = _Shared.objects.get((body, revision))
        return _decode_shared(body, revision) if shared is None else shared
    except (ValueError, TypeError, AttributeError, msgpack.UnpackException) as problem:
        raise InternalError(f"StorageError: corrupt object: {problem}") from problem


def hand_over(obj: Object, body: bytes) -> None:
    """Let the next `decode` of ``body`` use the parts of ``obj``, which must not change any more.

    ``body`` is the result of `encode` for ``obj``. Its watch event comes a moment after a write,
    and decoding would build the same few dozen dicts and lists again.
    """
    if len(body) <= _HANDED_BYTES_MAX and not _Mode.paranoid:
        if len(_Shared.handed) >= _HANDED_MAX:
            _Shared.handed.clear()
        _Shared.handed[body] = obj


def decode_request(body: bytes) -> Object:
    """Return the object that a client sent, which the caller may change.

    Raises:
        BadRequest: the bytes are no object, or too many, or too deep.
    """
    value = decode_patch(body)
    if not isinstance(value, dict):
        type_name = type(value).__name__
        raise BadRequest(f"the body of the request must be an object, {type_name} was found")
    return value


def decode_patch(body: bytes, limits: Limits = DEFAULT_LIMITS) -> Any:
    """Decode a client's patch: an object, or a list of operations.

    Raises:
        BadRequest: the bytes are no value, or too many, or too deep.
    """
    try:
        return decode_value(body, limits)
    except WireError as error:
        raise BadRequest(f"the body of the request could not be read: {error}") from error


@contextmanager
def paranoid() -> Iterator[None]:
    """Disable sharing: while the context is open, each call of `decode` returns a new object."""
    before, _Mode.paranoid = _Mode.paranoid, True
    try:
        with separate():
            yield
    finally:
        _Mode.paranoid = before


def is_paranoid() -> bool:
    """Return whether each call of `decode` returns a new object; see `paranoid`."""
    return _Mode.paranoid


def _decode_with_revision(body: bytes, revision: int) -> Object:
    return _with_revision(msgpack.unpackb(body, strict_map_key=False), revision)


def _with_revision(obj: Any, revision: int) -> Object:
    if revision:
        metadata = obj.get("metadata")
        if metadata is None:
            metadata = obj["metadata"] = {}
        metadata["resourceVersion"] = str(revision)
    versioned: Object = obj
    return versioned


def _decode_shared(body: bytes, revision: int) -> Object:
    """Decode an object, and keep it for other callers with the same version."""
    handed = _Shared.handed.pop(body, None) if revision else None
    if handed is None:
        obj = _decode_parts(body)
    else:
        obj = {**handed, "metadata": dict(handed["metadata"])}
        obj["metadata"].pop("resourceVersion", None)  # so that the new one is the last key
    if len(_Shared.objects) >= _Shared.swept_at:
        _forget_unheld()
    versioned = _Shared.objects[body, revision] = _with_revision(obj, revision)
    return versioned


def _decode_parts(body: bytes) -> Object:
    """Decode an object, whose spec and status are shared with equal ones."""
    fields = msgpack.Unpacker(None, strict_map_key=False, max_buffer_size=len(body))
    fields.feed(body)
    obj: Object = {}
    for _ in range(fields.read_map_header()):
        name = intern(fields.unpack())
        if name in _SHARED_PARTS:
            begin = fields.tell()
            fields.skip()
            obj[name] = _unpack(body[begin : fields.tell()])
        else:
            obj[name] = fields.unpack()
    return obj


def _forget_unheld() -> None:
    """Remove cached objects that are used nowhere else, except for the latest.

    Most are replaced within a moment, so those that were held before are searched less often.
    """
    objects = _Shared.objects
    whole = _Shared.old >= _Shared.all_swept_at
    young = len(objects) - _Shared.old
    for key in list(islice(reversed(objects), _RECENT, None if whole else max(young, _RECENT))):
        if sys.getrefcount(objects[key]) <= _UNHELD:
            del objects[key]
    _Shared.old = len(objects) - _RECENT
    _Shared.swept_at = len(objects) + _RECENT
    if whole:
        _Shared.all_swept_at = _Shared.old + max(_RECENT, _Shared.old // 4)


@lru_cache(maxsize=_SHARED_SPECS)
def _unpack(data: bytes) -> Any:
    return msgpack.unpackb(data, strict_map_key=False)


_MOST: Final = 1024
_ANY_NAME: Final = bytes(21)
_TOKEN_VOLUME: Final = re.compile(b"kube-api-access-[a-z0-9]{5}")


class Memo[T]:
    """A bounded cache of results that are computed from plain values.

    Dicts with another order of keys count as different, and so do ``1`` and ``True``; tuples count
    as lists. When there are too many values, all are discarded.

    The pods of one workload have equal specs, and a template is checked with every change of the
    object that it is in. Packing a value and looking for the bytes takes a tenth of the time of
    checking it.

    Args:
        most: the maximum number of results.
    """

    def __init__(self, most: int = _MOST) -> None:
        self._most = most
        self._results: dict[bytes, T] = {}

    def __len__(self) -> int:
        return len(self._results)

    def get(self, key: bytes | None) -> T | None:
        """Return the cached result; None if there is none."""
        return None if key is None else self._results.get(key)

    def put(self, key: bytes | None, finding: T) -> None:
        """Cache a result; do nothing if the key is None."""
        if key is None:
            return
        if len(self._results) >= self._most:
            self._results.clear()
        self._results[key] = finding

    @staticmethod
    def key_of(value: Any) -> bytes | None:
        """Return the cache key of a plain value; None if it is nested too deeply."""
        try:
            return pack(value)
        except (TypeError, *FAILURES):
            return None

    @staticmethod
    def key_of_pod_spec(spec: Any) -> bytes | None:
        """Return the cache key of a pod's spec, which ignores the name of its token volume.

        That name is random for each pod, so it differs even between pods of one workload.
        """
        key = Memo.key_of(spec)
        match = None if key is None else _TOKEN_VOLUME.search(key)
        if key is None or match is None or _ANY_NAME in key:
            return key
        return key.replace(match[0], _ANY_NAME) + b"any"
