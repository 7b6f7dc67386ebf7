"""A store on raft-rs, for ``kactors store``."""

from line_client import store_of

STORE = store_of("build/raft-rs")
