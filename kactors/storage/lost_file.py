"""Records of the unsynced changes that power failures have undone."""

from typing import Literal

from kactors.interpreter import classes

LostChange = Literal["creation", "deletion", "rename", "data", "length"]


@classes.frozen
class LostFile:
    """A change of a file or folder that was not synced, and that a power failure has undone.

    Attributes:
        at_ns: the world's time of the power failure.
        path: as the program sees it; for a rename, the new name.
        change: what was undone; ``length`` is a truncation or an extension without data.
        lost_bytes: for ``data``, the sizes of the lost writes together; a write through a mapping
            counts as its whole page.
    """

    at_ns: int
    path: str
    change: LostChange
    lost_bytes: int = 0
