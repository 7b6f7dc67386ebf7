"""Indices of pods by label, and of selectors by the labels that they require.

In a large cluster a selector matches few pods, and few selectors match a pod. The index finds both
without checking all others.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from kactors.api.labels import LabelSelector
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.pod_info import PodInfo

Pair = tuple[str, str]
#: A namespace, perhaps with a label.
Key = tuple[str, ...]

#: The operators of requirements that only match pods with one of the values.
_EXACT: Final = frozenset({"in", "=", "=="})


def _wanted(selector: LabelSelector) -> Iterator[list[Pair]]:
    """Yield groups of labels; a matching pod has at least one label of each group."""
    for requirement in selector.requirements:
        if requirement.operator in _EXACT:
            yield [(requirement.key, value) for value in dict.fromkeys(requirement.values)]


class PodsByLabel:
    """The pods on some nodes, by namespace and label."""

    def __init__(self, nodes: Iterable[NodeInfo]) -> None:
        self._nodes_by_key: dict[Key, dict[str, NodeInfo]] = {}
        self._namespaces: dict[str, None] = {}
        for node in nodes:
            for pod in node.pods.values():
                self.add(pod, node)

    def add(self, pod: PodInfo, node: NodeInfo) -> None:
        """Add a pod on a node."""
        self._namespaces[pod.namespace] = None
        for key in _index_keys(pod):
            self._nodes_by_key.setdefault(key, {})[pod.uid] = node

    def remove(self, pod: PodInfo) -> None:
        """Remove a pod."""
        for key in _index_keys(pod):
            pods = self._nodes_by_key[key]
            del pods[pod.uid]
            if not pods:
                del self._nodes_by_key[key]

    def candidates(
        self, namespaces: Iterable[str] | None, selector: LabelSelector
    ) -> Iterator[tuple[PodInfo, NodeInfo]]:
        """Yield the pods that a selector may match, with their nodes.

        Args:
            namespaces: the namespaces of the pods; None for all.
        """
        if selector.nothing:
            return
        groups = list(_wanted(selector))
        for namespace in self._namespaces if namespaces is None else dict.fromkeys(namespaces):
            options = [[(namespace, *pair) for pair in group] for group in groups]
            for key in min(options, key=self._count, default=[(namespace,)]):
                for uid, node in self._nodes_by_key.get(key, {}).items():
                    yield node.pods[uid], node

    def _count(self, keys: Iterable[Key]) -> int:
        """Return the number of entries under these keys."""
        return sum(len(self._nodes_by_key.get(key, ())) for key in keys)


def _index_keys(pod: PodInfo) -> Iterator[Key]:
    namespace = pod.namespace
    yield (namespace,)
    for key, value in pod.labels.items():
        yield namespace, key, value


class SelectorIndex[T]:
    """An index of items with selectors, by the labels that these require."""

    #: Up to this number of items, a scan is faster than a lookup.
    FEW: Final = 4

    def __init__(self) -> None:
        self._all: list[T] = []
        self._nodes_by_key: dict[Key, list[T]] = {}

    def __len__(self) -> int:
        return len(self._all)

    def add(self, namespaces: Iterable[str] | None, selector: LabelSelector, item: T) -> None:
        """Add an item with its selector.

        Args:
            namespaces: the namespaces in which the selector applies; None for all.
            item: the item that `matching` returns.
        """
        if selector.nothing:
            return
        self._all.append(item)
        places: Sequence[str] = ("",) if namespaces is None else tuple(dict.fromkeys(namespaces))
        options = [
            [(scope, *pair) for scope in places for pair in group] for group in _wanted(selector)
        ]
        # Labels that many selectors want say little: the least wanted ones are taken.
        for key in min(options, key=self._count, default=[(scope,) for scope in places]):
            self._nodes_by_key.setdefault(key, []).append(item)

    def _count(self, keys: Iterable[Key]) -> int:
        """Return the number of entries under these keys."""
        return sum(len(self._nodes_by_key.get(key, ())) for key in keys)

    def matching(self, namespace: str, labels: Mapping[str, str]) -> list[T]:
        """Return all items whose selectors match a pod, and maybe others: callers check each."""
        matches: list[T] = []
        for scope in ("", namespace) if namespace else ("",):
            if (scope,) in self._nodes_by_key:
                matches += self._nodes_by_key[scope,]
            for key, value in labels.items():
                wanted = self._nodes_by_key.get((scope, key, value))
                if wanted is not None:
                    matches += wanted
        return matches

    def around(self, namespace: str, labels: Mapping[str, str]) -> list[T]:
        """Return the same as `matching`, or all items if there are few, because that is faster."""
        return self._all if len(self._all) <= self.FEW else self.matching(namespace, labels)


class LabelledNumbers:
    """An index of numbered pods by label, for selectors."""

    def __init__(self) -> None:
        self._nodes_by_key: dict[Key, list[int]] = {}
        self._namespaces: dict[str, None] = {}

    def add(self, pod: PodInfo, number: int) -> None:
        """Add the number of a pod, or of all pods with the same labels."""
        self._namespaces[pod.namespace] = None
        for key in _index_keys(pod):
            self._nodes_by_key.setdefault(key, []).append(number)

    def candidates(self, namespaces: Iterable[str] | None, selector: LabelSelector) -> list[int]:
        """Return the numbers of the pods that a selector may match.

        Args:
            namespaces: the namespaces of the pods; None for all.
        """
        if selector.nothing:
            return []
        groups, index = list(_wanted(selector)), self._nodes_by_key
        result: list[int] = []
        for namespace in self._namespaces if namespaces is None else dict.fromkeys(namespaces):
            options = [[(namespace, *pair) for pair in group] for group in groups]
            for key in min(options, key=self._count, default=[(namespace,)]):
                result += index.get(key, ())
        return result

    def _count(self, keys: Iterable[Key]) -> int:
        """Return the number of entries under these keys."""
        return sum(len(self._nodes_by_key.get(key, ())) for key in keys)
