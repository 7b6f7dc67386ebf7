"""Runs unmodified programs on simulated hosts, in virtual time and from one seed.

In the order of reading: `factory` (which `WorldHost.run_program` calls), `program` (which it
creates), `placement` (whether that needs a real process), `processes` (one execution of it, and its
threads), `loops` (asyncio in virtual time), `network`, `files` and `imports` (its resources), and
`patches` (the replacements in Python's library that lead to them).
"""

lazy from kactors.programs.errors import NeedsProcess as NeedsProcess
lazy from kactors.programs.errors import NotSimulated as NotSimulated
lazy from kactors.programs.errors import ProgramError as ProgramError
lazy from kactors.programs.factory import name_of as name_of
lazy from kactors.programs.factory import run_program as run_program
lazy from kactors.programs.lives import Exit as Exit
lazy from kactors.programs.program import Program as Program
