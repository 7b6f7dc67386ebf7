"""A store on Openraft, for ``kactors store``."""

from line_client import store_of

STORE = store_of("build/openraft")
