"""An interval tree: finds all ranges that contain a key.

It is an AVL tree sorted by (start, end). Each node stores the greatest end in its subtree, so that
a lookup skips subtrees that end before the key. It takes O(log n + m) steps for m results.

Source: Cormen and others, Introduction to Algorithms, section 14.3, Interval trees.
"""

from collections.abc import Iterator
from typing import TypeAlias

from kactors.interpreter import classes

#: (start, whether it is unbounded, end): sorts as ranges do.
_Name: TypeAlias = tuple[bytes, bool, bytes]


@classes.define(eq=False)
class _Node[V]:
    start: bytes
    end: bytes | None
    value: V
    left: "_Node[V] | None" = None
    right: "_Node[V] | None" = None
    height: int = 1
    #: the greatest end of this node and those below; None is no bound.
    reach: bytes | None = None

    @property
    def name(self) -> _Name:
        return _interval_key(self.start, self.end)


class IntervalTree[V]:
    """A mapping from ranges ``[start, end)`` to values; an end of None means no limit."""

    def __init__(self) -> None:
        self._root: _Node[V] | None = None
        self._size = 0

    def __len__(self) -> int:
        return self._size

    def add(self, start: bytes, end: bytes | None, value: V) -> None:
        """Add a range.

        Raises:
            ValueError: the range already exists.
        """
        self._root = _insert_node(self._root, _Node(start, end, value, reach=end))
        self._size += 1

    def remove(self, start: bytes, end: bytes | None) -> None:
        """Remove a range.

        Raises:
            KeyError: the range does not exist.
        """
        self._root = _remove_node(self._root, _interval_key(start, end))
        self._size -= 1

    def stab(self, key: bytes) -> Iterator[V]:
        """Yield the values of all ranges that contain ``key``, sorted by range."""
        path: list[_Node[V]] = []
        node = self._root
        while path or node is not None:
            while node is not None and (node.reach is None or key < node.reach):
                path.append(node)
                node = node.left
            if not path:
                return
            node = path.pop()
            if key < node.start:
                return
            if node.end is None or key < node.end:
                yield node.value
            node = node.right


def _interval_key(start: bytes, end: bytes | None) -> _Name:
    return start, end is None, end or b""


def _height[V](node: _Node[V] | None) -> int:
    return 0 if node is None else node.height


def _refresh_node[V](node: _Node[V]) -> _Node[V]:
    node.height = 1 + max(_height(node.left), _height(node.right))
    node.reach = node.end
    for child in (node.left, node.right):
        if child is not None and node.reach is not None:
            node.reach = None if child.reach is None else max(node.reach, child.reach)
    return node


def _rebalance[V](node: _Node[V]) -> _Node[V]:
    lean = _height(node.left) - _height(node.right)
    if lean > 1:
        assert node.left is not None
        if _height(node.left.left) < _height(node.left.right):
            node.left = _rotated_left(node.left)
        return _rotated_right(node)
    if lean < -1:
        assert node.right is not None
        if _height(node.right.right) < _height(node.right.left):
            node.right = _rotated_right(node.right)
        return _rotated_left(node)
    return _refresh_node(node)


def _rotated_right[V](node: _Node[V]) -> _Node[V]:
    top = node.left
    assert top is not None
    node.left, top.right = top.right, node
    _refresh_node(node)
    return _refresh_node(top)


def _rotated_left[V](node: _Node[V]) -> _Node[V]:
    top = node.right
    assert top is not None
    node.right, top.left = top.left, node
    _refresh_node(node)
    return _refresh_node(top)


def _insert_node[V](node: _Node[V] | None, new: _Node[V]) -> _Node[V]:
    if node is None:
        return new
    if new.name < node.name:
        node.left = _insert_node(node.left, new)
    elif node.name < new.name:
        node.right = _insert_node(node.right, new)
    else:
        raise ValueError(f"the range {new.start!r} .. {new.end!r} is in the tree already")
    return _rebalance(node)


def _remove_node[V](node: _Node[V] | None, name: _Name) -> _Node[V] | None:
    if node is None:
        raise KeyError(name)
    if name < node.name:
        node.left = _remove_node(node.left, name)
    elif node.name < name:
        node.right = _remove_node(node.right, name)
    elif node.left is None:
        return node.right
    elif node.right is None:
        return node.left
    else:
        heir = node.right
        while heir.left is not None:
            heir = heir.left
        heir.right = _remove_node(node.right, heir.name)
        heir.left = node.left
        node = heir
    return _rebalance(node)
