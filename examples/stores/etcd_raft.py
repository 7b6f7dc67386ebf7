"""A store on etcd-io/raft, for ``kactors store``."""

from line_client import store_of

STORE = store_of("build/etcd-raft")
