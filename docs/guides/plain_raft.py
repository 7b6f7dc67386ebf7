"""A Raft as people write it: a class with ``tick``, ``receive`` and ``propose``.

It knows nothing of kactors, which tests it as it is:
``kactors raft hunt --implementation plain_raft:Raft``.
"""


class Raft:
    """One member. It saves its state at once, before any message leaves its outbox."""

    def __init__(self, member, peers, disk, rng):
        self.member, self.peers, self.disk, self.rng = member, peers, disk, rng
        self.term, self.voted_for, self.log = disk.load() or (0, None, [])
        self.state, self.commit_index, self.outbox = "follower", 0, []
        self.votes, self.next, self.match = set(), {}, {}
        self.wait()

    def wait(self):
        """Begin to wait for a leader."""
        self.patience = self.rng.randint(10, 20)

    def save(self):
        """Make the term, the vote and the log durable."""
        self.disk.save(self.term, self.voted_for, self.log)

    def last(self):
        """Return the position of the last entry."""
        return (self.log[-1][0] if self.log else 0, len(self.log))

    def tick(self):
        """Send heartbeats, or stand for election."""
        self.patience -= 1
        if self.state == "leader":
            for peer in self.peers:
                self.replicate(peer)
        elif self.patience <= 0:
            self.term, self.voted_for, self.state = self.term + 1, self.member, "candidate"
            self.votes = {self.member}
            self.save()
            self.wait()
            self.outbox += [(peer, ("request_vote", self.term, self.last())) for peer in self.peers]
            self.count_votes()

    def propose(self, command):
        """Append a command, as leader."""
        if self.state != "leader":
            return False
        self.log.append((self.term, command))
        self.save()
        self.count_copies()
        return True

    def receive(self, sender, message):
        """Handle a message ``(kind, term, ...)``."""
        kind, term, *rest = message
        if term > self.term:
            self.term, self.voted_for, self.state = term, None, "follower"
            self.save()
        getattr(self, f"on_{kind}")(sender, term, *rest)

    def on_request_vote(self, sender, term, last):
        """Vote once in a term, for a log that has all that this one has."""
        granted = term == self.term and self.voted_for in (None, sender) and last >= self.last()
        if granted:
            self.voted_for = sender
            self.save()
            self.wait()
        self.outbox.append((sender, ("vote", self.term, granted)))

    def on_vote(self, sender, term, granted):
        """Count a vote."""
        if granted and term == self.term and self.state == "candidate":
            self.votes.add(sender)
            self.count_votes()

    def count_votes(self):
        """Lead, if a majority wants it."""
        if 2 * len(self.votes) > len(self.peers) + 1:
            self.state = "leader"
            self.next = dict.fromkeys(self.peers, len(self.log))
            self.match = dict.fromkeys(self.peers, 0)
            self.propose(None)

    def replicate(self, peer):
        """Send what a follower lacks, or a heartbeat."""
        start = self.next[peer]
        before = self.log[start - 1][0] if start else 0
        entries = self.log[start : start + 50]
        self.outbox.append((peer, ("append", self.term, start, before, entries, self.commit_index)))

    def on_append(self, sender, term, start, before, entries, committed):
        """Take in entries that follow what is in the log."""
        if term < self.term:
            return
        self.state = "follower"
        self.wait()
        end = start + len(entries)
        fits = start <= len(self.log) and (not start or self.log[start - 1][0] == before)
        if fits:
            for index, entry in enumerate(entries, start):
                if index >= len(self.log) or self.log[index][0] != entry[0]:
                    self.log[index:] = entries[index - start :]
                    self.save()
                    break
            self.commit_index = max(self.commit_index, min(committed, end))
        self.outbox.append((sender, ("appended", self.term, fits, end if fits else start)))

    def on_appended(self, sender, term, fits, end):
        """Note what a follower has."""
        if self.state != "leader" or term != self.term:
            return
        if fits:
            self.match[sender] = max(self.match[sender], end)
            self.next[sender] = max(self.next[sender], end)
            self.count_copies()
        else:
            self.next[sender] = max(0, min(self.next[sender], end) - 1)

    def count_copies(self):
        """Commit what a majority has, if the last of it is of this term."""
        copies = sorted([*self.match.values(), len(self.log)])[len(self.peers) // 2]
        if copies > self.commit_index and self.log[copies - 1][0] == self.term:
            self.commit_index = copies
