"""The names of a simulated disk: what is seen, and what survives a power failure.

The creation, renaming or deletion of a file is durable after its directory was synced. Before that,
each such change may survive a crash or not, but none survives without the changes that it depends
on: a rename is lost if the creation of the file is lost, and a directory stays if its files do.
"""

from collections.abc import Iterator

from kactors.interpreter import classes
from kactors.storage.disk_faults import Chance
from kactors.storage.errors import ancestors_of, parent_of
from kactors.storage.medium import Content


@classes.frozen
class NameChange:
    """A change of file names that is not durable yet.

    Attributes:
        number: counts the changes on this disk.
        node: the file of the added name; None for a directory.
    """

    number: int
    removed: str | None = None
    added: str | None = None
    node: Content | None = None

    def names(self) -> Iterator[str]:
        """Yield the names that change."""
        if self.removed is not None:
            yield self.removed
        if self.added is not None:
            yield self.added

    def directories(self) -> set[str]:
        """Return the directories in which names change."""
        return set(map(parent_of, self.names()))

    def destination(self) -> tuple[str, ...]:
        """Return the directories without which a move between directories would lose its file."""
        return ancestors_of(self.added) if self.added and len(self.directories()) > 1 else ()

    def apply(self, names: dict[str, Content | None]) -> None:
        """Apply the change to the names on the medium."""
        if self.removed is not None:
            names.pop(self.removed, None)
        if self.added is not None:
            names[self.added] = self.node


class Names:
    """The file tree of a simulated disk: a `Content` for each path, None for a directory.

    Attributes:
        seen: the names that operations see.
        last_number: the number of the latest change; `settle` takes it.
    """

    __slots__ = ("_durable", "_pending", "last_number", "seen")

    def __init__(self) -> None:
        self.seen: dict[str, Content | None] = {"": None}
        self._durable: dict[str, Content | None] = {"": None}
        self._pending: list[NameChange] = []
        self.last_number = 0

    def contents(self) -> list[Content]:
        """Return every file's content once, in the order of the files' creation."""
        return [node for node in dict.fromkeys(self.seen.values()) if node is not None]

    def is_directory(self, name: str) -> bool:
        """Return whether ``name`` is a directory."""
        return name in self.seen and self.seen[name] is None

    def children(self, directory: str) -> tuple[str, ...]:
        """Return the names in ``directory``, sorted."""
        return tuple(
            sorted(
                name.rpartition("/")[2]
                for name in self.seen
                if name and parent_of(name) == directory
            )
        )

    def change(
        self, *, removed: str | None = None, added: str | None = None, node: Content | None = None
    ) -> None:
        """Change the names that programs see, and queue the same change for the medium."""
        self.last_number += 1
        change = NameChange(self.last_number, removed, added, node)
        change.apply(self.seen)
        self._pending.append(change)

    def settle(self, directory: str, number: int) -> None:
        """Make the changes in ``directory`` up to ``number``, and what they build on, durable."""
        settled: list[NameChange] = []
        waiting: list[NameChange] = []
        built_on: dict[str, None] = {}
        removed: set[str | None] = set()
        for change in reversed(self._pending):
            directories = change.directories()
            if (
                (directory in directories and change.number <= number)
                or directories & removed
                or any(name in built_on for name in change.names())
            ):
                removed.add(change.removed)
                built_on.update(dict.fromkeys((*change.names(), *change.destination())))
                settled.append(change)
            else:
                waiting.append(change)
        for change in reversed(settled):
            change.apply(self._durable)
        self._pending = waiting[::-1]

    def crash(self, chance: Chance) -> None:
        """Drop the queued changes but a random part; programs then see the durable names."""
        lost: dict[str, None] = {}
        with_losses: set[str] = set()
        not_removed: set[str | None] = set()  # a new directory of such a name never existed
        for change in self._pending:
            builds_on_lost = any(name in lost for name in (*change.names(), *change.destination()))
            builds_on_lost |= not not_removed.isdisjoint(change.directories())
            if not builds_on_lost and change.removed not in with_losses and chance.below(2):
                change.apply(self._durable)
            else:
                lost.update(dict.fromkeys(change.names()))
                not_removed.add(change.removed)
                with_losses |= change.directories()
        self._pending = []
        directories = {name for name, node in self._durable.items() if node is None}
        reachable = {
            name: node
            for name, node in self._durable.items()
            if not name or directories.issuperset(ancestors_of(name))
        }
        self._durable = reachable
        self.seen = dict(reachable)
