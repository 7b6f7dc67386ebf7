"""A key-value store on Raft, with asyncio, TCP and files. It knows nothing of kactors."""

import asyncio
import json
import os
import random
from pathlib import Path

TIMEOUT = 0.5  # seconds; an election begins after one to two of these without a leader


class NotLeader(Exception):
    """The member has not accepted a request."""


class Node:
    """One member. Addresses are written as ``host:port``."""

    def __init__(self, address, peers, folder):
        self.address, self.peers, self.file = address, peers, Path(folder, "state.json")
        saved = json.loads(self.file.read_text()) if self.file.exists() else (0, None, [])
        self.term, self.voted_for, self.log = saved
        self.role, self.commit_index, self.data = "follower", 0, {}
        self.clients, self.tasks, self.match = {}, set(), {}
        self.heard, self.news = asyncio.Event(), {peer: asyncio.Event() for peer in peers}

    async def start(self):
        """Listen, and begin to wait for a leader."""
        self.server = await asyncio.start_server(self.serve, *self.address.split(":"))
        self.spawn(self.watch_leader())

    def spawn(self, coroutine):
        """Run a coroutine in the background."""
        task = asyncio.create_task(coroutine)
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)

    def save(self):
        """Make the term, the vote and the log durable."""
        draft = self.file.with_suffix(".new")
        with draft.open("w") as file:
            file.write(json.dumps([self.term, self.voted_for, self.log]))
            file.flush()
            os.fsync(file.fileno())
        draft.replace(self.file)
        folder = os.open(self.file.parent, os.O_RDONLY)
        os.fsync(folder)
        os.close(folder)

    async def call(self, peer, method, **arguments):
        """Call a method of another member; return None if it does not answer in this term."""
        term, writer = self.term, None
        try:
            async with asyncio.timeout(TIMEOUT):
                reader, writer = await asyncio.open_connection(*peer.split(":"))
                writer.write(json.dumps({"method": method, "term": term, **arguments}).encode())
                writer.write_eof()
                reply = json.loads(await reader.read())
        except OSError, ValueError:
            return None
        finally:
            if writer is not None:
                writer.close()
        self.see(reply["term"])
        return reply["granted"] if term == self.term else None

    async def serve(self, reader, writer):
        """Answer one call."""
        try:
            request = json.loads(await reader.read())
        except OSError, ValueError:
            return writer.close()
        term = request.pop("term")
        self.see(term)
        granted = term == self.term and getattr(self, request.pop("method"))(**request)
        writer.write(json.dumps({"term": self.term, "granted": granted}).encode())
        return writer.close()

    def see(self, term):
        """Become a follower if another member is in a later term."""
        if term > self.term:
            self.term, self.voted_for, self.role = term, None, "follower"
            self.save()
            while self.clients:  # the next leader may or may not commit their commands
                self.clients.popitem()[1].set_exception(TimeoutError())

    def last(self):
        """Return the position of the last entry."""
        return [self.log[-1]["term"] if self.log else 0, len(self.log)]

    async def watch_leader(self):
        """Stand for election whenever no leader is heard."""
        while True:
            self.heard.clear()
            try:
                async with asyncio.timeout(random.uniform(TIMEOUT, 2 * TIMEOUT)):
                    await self.heard.wait()
            except TimeoutError:
                if self.role != "leader":
                    self.term, self.voted_for, self.role = self.term + 1, self.address, "candidate"
                    self.save()
                    self.votes = 0
                    for member in (self.address, *self.peers):
                        self.spawn(self.ask_for_vote(member, self.term))

    async def ask_for_vote(self, member, term):
        """Count one vote, and lead if a majority wants it."""
        request = {"candidate": self.address, "last": self.last()}
        granted = member == self.address or await self.call(member, "vote", **request)
        if granted and (self.term, self.role) == (term, "candidate"):
            self.votes += 1
            if 2 * self.votes > len(self.peers) + 1:
                self.role, self.match = "leader", dict.fromkeys(self.peers, 0)
                self.add(None)
                for peer in self.peers:
                    self.spawn(self.replicate(peer, term))

    def vote(self, candidate, last):
        """Vote once in a term, for a log that has all that this one has."""
        if self.voted_for not in (None, candidate) or last < self.last():
            return False
        self.voted_for = candidate
        self.save()
        self.heard.set()
        return True

    async def replicate(self, peer, term):
        """Send a follower what it lacks, or a heartbeat."""
        start = len(self.log) - 1
        while self.term == term:
            self.news[peer].clear()
            before, entries = self.log[start - 1]["term"] if start else 0, self.log[start:]
            fits = await self.call(
                peer,
                "append",
                start=start,
                before=before,
                entries=entries,
                commit=self.commit_index,
            )
            if fits:
                start = self.match[peer] = start + len(entries)
                self.count_copies()
            if fits is False:
                start //= 2
            else:
                timer = asyncio.get_running_loop().call_later(TIMEOUT / 4, self.news[peer].set)
                await self.news[peer].wait()
                timer.cancel()

    def append(self, start, before, entries, commit):
        """Take in entries that follow what is in the log."""
        self.role = "follower"
        self.heard.set()
        if start > len(self.log) or (start and self.log[start - 1]["term"] != before):
            return False
        if self.log[start : start + len(entries)] != entries:
            self.log[start:] = entries
            self.save()
        self.apply(min(commit, start + len(entries)))
        return True

    def add(self, command):
        """Append a command, as leader."""
        self.log.append({"term": self.term, "command": command})
        self.save()
        for news in self.news.values():
            news.set()
        self.count_copies()

    def count_copies(self):
        """Commit what a majority has, if the last of it is of this term."""
        copies = sorted([*self.match.values(), len(self.log)])[len(self.peers) // 2]
        if copies and self.log[copies - 1]["term"] == self.term:
            self.apply(copies)

    def apply(self, commit):
        """Apply the committed entries, and answer the clients that wait for them."""
        while self.commit_index < commit:
            self.data.update(self.log[self.commit_index]["command"] or {})
            self.commit_index += 1
            if self.commit_index in self.clients:
                self.clients.pop(self.commit_index).set_result(dict(self.data))

    async def execute(self, command):
        """Commit a command; return the data after it."""
        if self.role != "leader":
            raise NotLeader
        result = self.clients[len(self.log) + 1] = asyncio.get_running_loop().create_future()
        self.add(command)
        return await result

    async def put(self, key, value):
        """Write a value."""
        await self.execute({key: value})

    async def get(self, key):
        """Read a value. The read goes through the log, so that it cannot be stale."""
        return (await self.execute(None)).get(key)
