"""Patches of Python's library, which give programs on simulated hosts the data of their host.

Each function of the library is replaced once in the whole process. The new function looks up the
running program (`kactors.programs.current`); if there is none, it calls the original.
The basic patches also apply to users' code without asyncio (`kactors.programs.plain_code`).
"""

from kactors.programs.patches.replacing import install as install
from kactors.programs.patches.replacing import install_basics as install_basics
