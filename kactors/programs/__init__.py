"""Runs unmodified programs on simulated hosts, in virtual time and from one seed.

In the order of reading: `factory` (which `WorldHost.run_program` calls), `program` (which it
creates), `placement` (whether that needs a real process), `processes` (one execution of it, and its
threads), `loops` (asyncio in virtual time), `network`, `files` and `imports` (its resources), and
`patches` (the replacements in Python's library that lead to them).
"""

from typing import TYPE_CHECKING

from kactors.interpreter.exports import export_on_demand

if TYPE_CHECKING:
    from kactors.programs.errors import NeedsProcess as NeedsProcess
    from kactors.programs.errors import NotSimulated as NotSimulated
    from kactors.programs.errors import ProgramError as ProgramError
    from kactors.programs.factory import name_of as name_of
    from kactors.programs.factory import run_program as run_program
    from kactors.programs.lives import Exit as Exit
    from kactors.programs.program import Program as Program
else:
    export_on_demand(__name__)
