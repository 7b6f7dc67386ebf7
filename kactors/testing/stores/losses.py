"""Explains a failure by what was lost: acknowledged writes, and the unsynced data of files."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from kactors.checking import Operation
from kactors.checking.operation import time_text
from kactors.console.plain_text import counted
from kactors.storage.lost_file import LostChange, LostFile
from kactors.testing.stores.registers import lost_writes

_LINES_SHOWN: Final = 8
_CHANGES: Final[Mapping[LostChange, str]] = {
    "creation": "the whole file, whose folder was not synced",
    "deletion": "its deletion",
    "rename": "the rename that gave it this name",
    "length": "a change of its length",
}


class HungWrite(NamedTuple):
    """A write or sync of a file that has begun while the disk of its member was stalled."""

    member: str
    since_ns: int
    path: str


def loss_lines(
    history: Sequence[Operation],
    lost_files: Mapping[str, Sequence[LostFile]],
    hung_writes: Sequence[HungWrite],
) -> Iterator[str]:
    """Yield the lines of a report about the lost writes, and about the files of each member."""
    since_ns = 0
    if lost := lost_writes(history):
        since_ns = lost[0].call_ns
        yield f"Lost: {counted(len(lost), 'acknowledged write')}, first {lost[0]}"
    # A power failure before the first lost write cannot have taken it.
    files = [
        (member, file)
        for member, some in lost_files.items()
        for file in _without_temporary(some)
        if file.at_ns >= since_ns
    ]
    files.sort(key=lambda pair: (pair[1].at_ns, pair[1].change != "data"))
    yield from _section(
        "Power failures discarded what was not synced:",
        [
            f"{member} at {time_text(file.at_ns)}, {file.path}: "
            + (_CHANGES.get(file.change) or counted(file.lost_bytes, "byte"))
            for member, file in files
        ],
    )
    # Data that waits in memory behind such a write is lost without ever being in a file.
    yield from _section(
        "Writes that waited for a stalled disk:",
        [f"{hung.member} from {time_text(hung.since_ns)}, {hung.path}" for hung in hung_writes],
    )


def _without_temporary(files: Sequence[LostFile]) -> list[LostFile]:
    """Leave out the files whose creation and deletion were both undone."""
    created = {(file.at_ns, file.path) for file in files if file.change == "creation"}
    deleted = {(file.at_ns, file.path) for file in files if file.change == "deletion"}
    temporary = created & deleted
    return [file for file in files if (file.at_ns, file.path) not in temporary]


def _section(heading: str, lines: Sequence[str]) -> Iterator[str]:
    if lines:
        yield heading
    yield from (f"  {line}" for line in lines[:_LINES_SHOWN])
    if len(lines) > _LINES_SHOWN:
        yield f"  and {len(lines) - _LINES_SHOWN} more"
