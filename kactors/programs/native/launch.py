"""The description of how to start an executable: its command, environment and credentials."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

import attrs

ALL_CAPABILITIES: Final = (1 << 41) - 1


@attrs.frozen
class Launch:
    """A command with its environment and working directory.

    Attributes:
        words: the command line; a first word without a slash is looked up in the PATH.
        environment: all of its variables.
        directory: its working directory, which is made if it is missing.
        user: its user's number.
        group: its group's number.
        groups: its supplementary groups.
        capabilities: the mask of those that it can ever have, within the host's namespaces.
            CAP_SYS_ADMIN is never among them.
        no_new_privileges: whether set-user-ID programs keep its user.
        file: the executable, if that is not the first word.
    """

    words: Sequence[str]
    environment: Mapping[str, str] = attrs.field(factory=dict)
    directory: str = "/"
    user: int = 0
    group: int = 0
    groups: Sequence[int] = ()
    capabilities: int = ALL_CAPABILITIES
    no_new_privileges: bool = False
    file: str = ""
