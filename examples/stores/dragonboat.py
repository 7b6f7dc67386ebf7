"""A store on Dragonboat, for ``kactors store``."""

from line_client import store_of

STORE = store_of("build/dragonboat", operations=("snapshot", "transfer", "add_voter", "remove"))
