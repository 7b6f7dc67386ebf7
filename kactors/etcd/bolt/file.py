"""The file format of bbolt: buckets of sorted keys, each stored as a B+ tree of pages.

Theory of operation
===================

The file begins with two meta pages, which refer to the page of the root bucket. So the position of
every page must be known before the first one is written. `BoltFile` therefore iterates over its
items twice: first to compute the layout from their sizes, then to write them. It stores only the
first key of each page, and no items.

Source: ``internal/common/page.go``, ``meta.go`` and ``inode.go`` of etcd-io/bbolt.
"""

from collections.abc import Callable, Iterable, Iterator
from struct import Struct
from typing import Final

import attrs

PAGE_BYTES: Final = 4096


_BRANCH, _LEAF, _META, _FREELIST = 0x01, 0x02, 0x04, 0x10
_IS_BUCKET: Final = 0x01
_MAGIC: Final = 0xED0CDAED
_VERSION: Final = 2


_PAGE_HEAD: Final = Struct("<QHHI")
_LEAF_ELEMENT: Final = Struct("<IIII")
_BRANCH_ELEMENT: Final = Struct("<IIQ")
_BUCKET: Final = Struct("<QQ")
_META_BODY: Final = Struct("<IIIIQQQQQ")
_ELEMENT_BYTES: Final = 16  # of either kind


Item = tuple[bytes, bytes]
Items = Callable[[], Iterable[Item]]
"""Returns the items of a bucket, sorted by key; the same ones each time."""


@attrs.define
class _Page:
    """The layout of one page.

    Attributes:
        id: the number of the page.
        count: the number of elements.
        size: the size in bytes, including the header.
    """

    id: int
    first: bytes
    count: int
    size: int

    @property
    def pages(self) -> int:
        """The number of consecutive pages that it occupies, because large items overflow."""
        return -(-self.size // PAGE_BYTES)


@attrs.define
class _Tree:
    """The pages of one bucket by level; the last one is the root."""

    items: Items
    levels: list[list[_Page]]

    @property
    def root(self) -> int:
        return self.levels[-1][0].id


class BoltFile:
    """A bbolt file with several buckets.

    Attributes:
        size_bytes: the size of the file, available after `plan` is exhausted.
    """

    def __init__(self, buckets: dict[bytes, Items]) -> None:
        self._buckets = buckets
        self._trees: dict[bytes, _Tree] = {}
        self._next_id = 3  # after two meta pages and the free list

    @property
    def size_bytes(self) -> int:
        """The size of the file in bytes."""
        return self._next_id * PAGE_BYTES

    def plan(self) -> Iterator[None]:
        """Compute the layout; yields regularly, so that the caller can run other tasks."""
        for name in sorted(self._buckets):
            tree = _Tree(self._buckets[name], [[]])
            yield from self._plan_leaves(tree)
            while len(tree.levels[-1]) > 1:
                tree.levels.append(self._plan_branches(tree.levels[-1]))
            self._trees[name] = tree
        names = [(name, _BUCKET.pack(tree.root, 0)) for name, tree in self._trees.items()]
        self._outermost = _Tree(lambda: names, [[]])
        yield from self._plan_leaves(self._outermost)

    def _plan_leaves(self, tree: _Tree) -> Iterator[None]:
        pages = tree.levels[0]
        page = _Page(self._next_id, b"", 0, _PAGE_HEAD.size)
        for key, value in tree.items():
            size = _ELEMENT_BYTES + len(key) + len(value)
            if page.count and page.size + size > PAGE_BYTES:
                self._append_page(page, pages)
                yield
                page = _Page(self._next_id, b"", 0, _PAGE_HEAD.size)
            if not page.count:
                page.first = key
            page.count += 1
            page.size += size
        self._append_page(page, pages)

    def _plan_branches(self, below: list[_Page]) -> list[_Page]:
        pages: list[_Page] = []
        page = _Page(self._next_id, below[0].first, 0, _PAGE_HEAD.size)
        for child in below:
            size = _ELEMENT_BYTES + len(child.first)
            # bbolt panics at a branch with one child, so the page overflows instead.
            if page.count > 1 and child is not below[-1] and page.size + size > PAGE_BYTES:
                self._append_page(page, pages)
                page = _Page(self._next_id, child.first, 0, _PAGE_HEAD.size)
            page.count += 1
            page.size += size
        self._append_page(page, pages)
        return pages

    def _append_page(self, page: _Page, pages: list[_Page]) -> None:
        pages.append(page)
        self._next_id += page.pages

    def write(self) -> Iterator[bytes]:
        """Yield the file, page by page."""
        root = self._outermost.root
        for number in (0, 1):
            yield _meta_page(number, root, self._next_id)
        yield _pad_to_page(_PAGE_HEAD.pack(2, _FREELIST, 0, 0))
        for tree in self._trees.values():
            yield from _leaf_pages(tree, is_bucket=False)
            for below, level in zip(tree.levels, tree.levels[1:], strict=False):
                yield from _branch_pages(below, level)
        yield from _leaf_pages(self._outermost, is_bucket=True)


def _meta_page(number: int, root: int, pages: int) -> bytes:
    body = _META_BODY.pack(_MAGIC, _VERSION, PAGE_BYTES, 0, root, 0, 2, pages, number)
    checksum = 0xCBF29CE484222325  # FNV-1a
    for byte in body:
        checksum = (checksum ^ byte) * 0x100000001B3 & (1 << 64) - 1
    return _pad_to_page(
        _PAGE_HEAD.pack(number, _META, 0, 0) + body + checksum.to_bytes(8, "little")
    )


def _leaf_pages(tree: _Tree, *, is_bucket: bool) -> Iterator[bytes]:
    items = iter(tree.items())
    flags = _IS_BUCKET if is_bucket else 0
    for page in tree.levels[0]:
        elements: list[bytes] = []
        data: list[bytes] = []
        at = page.count * _ELEMENT_BYTES
        for number in range(page.count):
            key, value = next(items)
            offset = at - number * _ELEMENT_BYTES  # counted from the element itself
            elements.append(_LEAF_ELEMENT.pack(flags, offset, len(key), len(value)))
            data += (key, value)
            at += len(key) + len(value)
        yield _encode_page(page, _LEAF, elements, data)


def _branch_pages(below: list[_Page], level: list[_Page]) -> Iterator[bytes]:
    children = iter(below)
    for page in level:
        elements: list[bytes] = []
        data: list[bytes] = []
        at = page.count * _ELEMENT_BYTES
        for number in range(page.count):
            child = next(children)
            offset = at - number * _ELEMENT_BYTES
            elements.append(_BRANCH_ELEMENT.pack(offset, len(child.first), child.id))
            data.append(child.first)
            at += len(child.first)
        yield _encode_page(page, _BRANCH, elements, data)


def _encode_page(page: _Page, kind: int, elements: list[bytes], data: list[bytes]) -> bytes:
    head = _PAGE_HEAD.pack(page.id, kind, page.count, page.pages - 1)
    return _pad_to_page(b"".join([head, *elements, *data]))


def _pad_to_page(data: bytes) -> bytes:
    return data + bytes(-len(data) % PAGE_BYTES)
