"""etcd at the level of detail ``fast``: one store, without Raft's messages and without disks.

Each master still has an actor at etcd's address (`member`), which serves etcd's messages and can
crash, pause and be cut off. But all of them share one `kactors.etcd.server.store.Store`
(`shared_store`). Which of them leads, and whether it reaches a quorum, is computed from the state
of the hosts and the links between them (`quorum`). It exists only in the simulated world.
"""
