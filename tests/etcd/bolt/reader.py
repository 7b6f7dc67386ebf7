"""A reader of bbolt files that shares nothing with their writer."""

import struct
from collections.abc import Iterator


def buckets(data: bytes) -> dict[bytes, dict[bytes, bytes]]:
    """Return what a file holds, after checking that every page has exactly one place."""
    magic, version, size, _, root, _, free, pages, _ = struct.unpack_from("<IIIIQQQQQ", data, 16)
    assert (magic, version, size) == (0xED0CDAED, 2, 4096)
    assert len(data) == pages * size
    seen = [0, 1, free]
    found: dict[bytes, dict[bytes, bytes]] = {}
    for name, value, is_bucket in _items(data, root, seen):
        assert is_bucket
        below = struct.unpack_from("<Q", value)[0]
        items = [(key, value) for key, value, _ in _items(data, below, seen)]
        assert [key for key, _ in items] == sorted(dict(items))
        found[name] = dict(items)
    assert sorted(seen) == list(range(pages))
    return found


def _items(data: bytes, page: int, seen: list[int]) -> Iterator[tuple[bytes, bytes, bool]]:
    start = page * 4096
    number, kind, count, more = struct.unpack_from("<QHHI", data, start)
    assert number == page
    assert kind != 1 or count > 1, "bbolt panics when it rebalances an only child"
    seen += range(page, page + more + 1)
    for place in range(start + 16, start + 16 + 16 * count, 16):
        if kind == 1:
            at, size, child = struct.unpack_from("<IIQ", data, place)
            (first, *_) = _items(data, child, [])
            assert first[0] == data[place + at : place + at + size]
            yield from _items(data, child, seen)
        else:
            assert kind == 2
            flags, at, size, length = struct.unpack_from("<IIII", data, place)
            end = place + at + size
            yield data[place + at : end], data[end : end + length], bool(flags)
