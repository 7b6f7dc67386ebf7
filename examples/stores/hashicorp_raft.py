"""A store on hashicorp/raft, for ``kactors store``."""

from line_client import store_of

STORE = store_of("build/hashicorp-raft")
