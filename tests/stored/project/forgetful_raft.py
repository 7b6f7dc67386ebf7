"""The guide's Raft, which forgets its log when it restarts."""

import plain_raft


class Raft(plain_raft.Raft):
    def __init__(self, member, peers, disk, rng):
        super().__init__(member, peers, disk, rng)
        self.log = []
