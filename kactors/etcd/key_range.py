"""Key ranges in etcd's notation, and reading large ranges in pages."""

from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final, NamedTuple

from kactors.actors.errors import AnswerTooLargeError
from kactors.etcd.errors import Compacted
from kactors.etcd.messages.kv import KeyValue, Range, RangeResponse, SortOrder, SortTarget
from kactors.wire import evolve

#: A range end that is no bound at all.
FROM_KEY = b"\0"


class KeyRange(NamedTuple):
    """The keys from ``start`` up to, but not including, ``end``.

    Attributes:
        start: the first key.
        end: the key after the last; None for no limit.
        single: whether the range was given as a single key, without a range end.
    """

    start: bytes
    end: bytes | None
    single: bool = False

    @classmethod
    def of(cls, key: bytes, range_end: bytes) -> "KeyRange":
        """Return the range for the fields ``key`` and ``range_end`` of a request.

        A range whose end precedes its start is empty; that is no error.
        """
        if not range_end:
            return cls(key, key + b"\0", single=True)
        return cls(key, None if range_end == FROM_KEY else range_end)

    def __contains__(self, key: object) -> bool:
        assert isinstance(key, bytes)
        return self.start <= key and (self.end is None or key < self.end)

    @property
    def empty(self) -> bool:
        """True if the range contains no keys."""
        return self.end is not None and self.end <= self.start


def prefix_end(prefix: bytes) -> bytes:
    r"""Return the ``range_end`` for the range of all keys with a prefix.

    Example:
        >>> prefix_end(b"/registry/")
        b'/registry0'
        >>> prefix_end(b"a\xff")
        b'b'
    """
    stem = prefix.rstrip(b"\xff")
    return stem[:-1] + bytes([stem[-1] + 1]) if stem else FROM_KEY


#: Keys in the first page; fewer while that is too much.
_PAGE: Final = 4096


#: Attempts of a read whose revision is compacted meanwhile.
_TRIES: Final = 3


Read = Callable[[Range], Awaitable[RangeResponse]]


async def read_range(request: Range, read: Read) -> RangeResponse:
    """Read a range, in pages if the response would be too large; return a single response.

    Raises:
        AnswerTooLargeError: the response is too large, and not sorted by key.
        Compacted: the requested revision was compacted.
        KactorsError: any other error of ``read``.
    """
    try:
        return await read(request)
    except AnswerTooLargeError:
        if not has_pages(request):
            raise
    for _ in range(_TRIES - 1):
        try:
            return await _read_in_pages(request, read)
        except Compacted:
            if request.revision > 0:
                raise
    return await _read_in_pages(request, read)


async def _read_in_pages(request: Range, read: Read) -> RangeResponse:
    kvs: list[KeyValue] = []
    first: RangeResponse | None = None
    async for page in pages(request, read):
        first, last = first or page, page
        kvs += page.kvs
    assert first is not None, "there is one page at least"
    return evolve(first, kvs=tuple(kvs), more=last.more)


def has_pages(request: Range) -> bool:
    """Return whether a range can be read in pages, because it is sorted by key."""
    down = request.sort_order is SortOrder.DESCEND
    return request.sort_target is SortTarget.KEY and not down and bool(request.range_end)


async def pages(request: Range, read: Read) -> AsyncIterator[RangeResponse]:
    """Yield a range in pages, all at the revision of the first.

    Raises:
        AnswerTooLargeError: a single key exceeds the maximum size of a response.
        Compacted: the revision was compacted meanwhile.
        KactorsError: any other error of ``read``.
    """
    page, size, count, first = request, _PAGE, 0, True
    while True:
        limit = min(size, request.limit - count) if request.limit > 0 else size
        try:
            answer = await read(evolve(page, limit=limit))
        except AnswerTooLargeError as error:
            if limit == 1:
                raise
            size = max(1, min(limit // 2, limit * error.limit_bytes // error.size_bytes))
            continue
        count += len(answer.kvs)
        if first:
            # The others are to be read as of the same revision, which not every member may have.
            first = False
            revision = request.revision if request.revision > 0 else answer.header.revision
            page = evolve(page, revision=revision, serializable=False)
        yield answer
        if not answer.more or count == request.limit:
            return
        page = evolve(page, key=answer.kvs[-1].key + b"\0")
