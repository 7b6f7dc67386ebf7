"""The actor system of a host whose requests and streams take shortcuts."""

from functools import partial
from typing import Any

from kactors.actors.shortcuts.requests import ShortOutgoing
from kactors.actors.shortcuts.streams import ShortStreamTable
from kactors.actors.shortcuts.ways import Shortcuts
from kactors.actors.system import System


class ShortSystem(System):
    """A system in a world with shortcuts; the other arguments are those of `System`."""

    def __init__(self, shortcuts: Shortcuts, *arguments: Any, **options: Any) -> None:
        self._new_stream_table = partial(ShortStreamTable, shortcuts, self)
        self._new_outgoing = partial(ShortOutgoing, shortcuts, self)
        super().__init__(*arguments, **options)
