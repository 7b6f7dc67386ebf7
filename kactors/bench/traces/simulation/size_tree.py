"""Finds the first of many waiting items that is small enough, without looking at all of them.

A size has several numbers, so no sorted list will do. This is a k-d tree in the form of a binary
trie over their interleaved bits, which needs no rebalancing. Each subtree knows its first place and
the least of each number, and a search skips it if even these are too large.
"""

import struct
from collections.abc import Callable
from heapq import heappop, heappush
from typing import Any, Final, NamedTuple

Size = tuple[int, ...]
#: The last bits of a path, which tell items of equal size apart.
_SERIAL_BITS: Final = 48


class _Subtree(NamedTuple):
    """A leaf with an item, or two subtrees whose paths first differ at ``bit``."""

    first: Any
    least: Size
    path: int
    bit: int = -1
    children: "tuple[_Subtree, ...]" = ()
    item: Any = None


class SizeTree[T]:
    """Items, each of which has a size and a place of its own in an order.

    Example:
        >>> tree = SizeTree()
        >>> for place, size in enumerate([(8, 1), (1, 8), (3, 3), (2, 2)]):
        ...     tree.add(f"pod-{place}", size, place)
        >>> tree.first(lambda size: max(size) <= 4)
        'pod-2'
    """

    def __init__(self) -> None:
        self._root: _Subtree | None = None
        self._paths: dict[T, int] = {}
        self._serial = 0

    def __len__(self) -> int:
        return len(self._paths)

    def add(self, item: T, size: Size, place: Any) -> None:
        """Add an item, or give it another place."""
        if item not in self._paths:
            self._serial += 1
            self._paths[item] = _interleaved(size) << _SERIAL_BITS | self._serial
        leaf = _Subtree(place, size, self._paths[item], item=item)
        self._root = leaf if self._root is None else _with(self._root, leaf)

    def discard(self, item: T) -> None:
        """Remove an item; no error if it is not here."""
        if self._root is not None and item in self._paths:
            self._root = _without(self._root, self._paths.pop(item))

    def first(self, fits: Callable[[Size], bool]) -> T | None:
        """Return the first item that fits; if a size fits, all smaller ones must fit too."""
        heap = [] if self._root is None else [self._root]
        while heap:
            tree = heappop(heap)
            if fits(tree.least):
                if not tree.children:
                    item: T = tree.item
                    return item
                for child in tree.children:
                    heappush(heap, child)
        return None


def _interleaved(size: Size) -> int:
    """Interleave the bits of some numbers as floats, so that their units do not matter."""
    count = len(size)
    codes = struct.unpack(f"{count}I", struct.pack(f"{count}f", *size))
    gap = "0" * (count - 1)
    return sum(int(gap.join(f"{code:b}"), 2) << index for index, code in enumerate(codes))


def _joined(one: _Subtree, other: _Subtree, bit: int) -> _Subtree:
    children = (one, other) if one.path < other.path else (other, one)
    least = tuple(map(min, one.least, other.least, strict=True))
    return _Subtree(min(one.first, other.first), least, one.path, bit, children)


def _with(tree: _Subtree, leaf: _Subtree) -> _Subtree:
    bit = (tree.path ^ leaf.path).bit_length() - 1
    if bit > tree.bit:
        return _joined(tree, leaf, bit)
    if not tree.children:
        return leaf
    side = leaf.path >> tree.bit & 1
    return _joined(_with(tree.children[side], leaf), tree.children[1 - side], tree.bit)


def _without(tree: _Subtree, path: int) -> _Subtree | None:
    if not tree.children:
        return None
    side = path >> tree.bit & 1
    rest, other = _without(tree.children[side], path), tree.children[1 - side]
    return other if rest is None else _joined(rest, other, tree.bit)
