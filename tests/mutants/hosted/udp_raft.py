"""Our core as a key-value server with asyncio, UDP and a journal file, and its functions for hunts.

It is the Raft of the paper with reads by a read index. It uses UDP because the mutants presume a
network that loses, repeats and reorders messages.
"""

import asyncio
import os
import pickle
import random  # noqa: TID251 - a program of a user, whose numbers the simulation seeds
import struct
import zlib
from collections import deque
from pathlib import Path

import attrs

from kactors.raft import Config, Configuration, MemoryLog, Raft, RaftError
from kactors.raft.messages import AppendEntriesReply
from kactors.raft.storage import BOOTSTRAP_INDEX

_TICK_SECONDS = 0.05
_PATIENCE_SECONDS = 2.0
#: The length and the checksum of a record.
_HEADER = struct.Struct("!II")


class Journal:
    """A file of records; a power failure may damage those after the last sync."""

    def __init__(self, folder):
        path = Path(folder, "journal")
        data = path.read_bytes() if path.exists() else b""
        self.records, end = [], 0
        while end + _HEADER.size <= len(data):
            length, checksum = _HEADER.unpack_from(data, end)
            body = data[end + _HEADER.size :][:length]
            if not body or zlib.crc32(body) != checksum:
                break
            self.records.append(pickle.loads(body))
            end += _HEADER.size + length
        self._file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        os.ftruncate(self._file, end)
        directory = os.open(folder, os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)

    def write(self, record):
        body = pickle.dumps(record)
        os.write(self._file, _HEADER.pack(len(body), zlib.crc32(body)) + body)

    def sync(self):
        os.fsync(self._file)


class _Chance:
    def below(self, bound):
        return random.randrange(bound)


class Server(asyncio.DatagramProtocol):
    """One member. The core goes on while a thread syncs the journal."""

    def __init__(self, member, addresses, folder):
        self.addresses, self.journal = addresses, Journal(folder)
        self.storage = MemoryLog.bootstrap(Configuration(voters=tuple(sorted(addresses))))
        for record in self.journal.records:
            self.remember(*record)
        # An empty record, so that each start has another number.
        self.journal.write((None, ()))
        self.journal.sync()
        config = Config(
            member=member,
            boot=len(self.journal.records) + 1,
            chance=lambda _term, _attempt: _Chance(),
            heartbeat_ticks=2,
            pre_vote=False,
            check_quorum=False,
            max_append_entries=2,
            max_inflight_messages=4,
            forward_proposals=False,
        )
        self.raft = Raft(config, self.storage)
        self.unwritten = asyncio.Queue()
        self.data, self.writers, self.readers = {}, {}, deque()
        self.transport = None

    def remember(self, hard_state, entries):
        if hard_state is not None:
            self.storage.hard_state = hard_state
        if entries:
            self.storage.append(entries)

    def connection_made(self, transport):
        self.transport = transport

    def datagram_received(self, data, _address):
        message, sender = pickle.loads(data)
        if isinstance(message, AppendEntriesReply) and not message.success:
            # The refusal of an earlier term has no hint. The leader would go back before the first
            # entry, which all members have, and wait for a snapshot that this server cannot send.
            message = attrs.evolve(message, hint_index=max(message.hint_index, BOOTSTRAP_INDEX))
        self.raft.step(message, sender)
        self.take_work()

    def send(self, messages):
        for member, message in messages:
            data = pickle.dumps((message, self.raft.member))
            self.transport.sendto(data, self.addresses[member])

    def take_work(self):
        while (ready := self.raft.ready()) is not None:
            self.send(ready.messages_now)
            self.unwritten.put_nowait(ready)

    async def tick(self):
        while True:
            await asyncio.sleep(_TICK_SECONDS)
            self.raft.tick()
            self.take_work()

    async def write(self):
        while True:
            batch = [await self.unwritten.get()]
            while not self.unwritten.empty():
                batch.append(self.unwritten.get_nowait())
            for ready in batch:
                if ready.writes:
                    self.journal.write((ready.hard_state, ready.entries))
            if any(ready.must_sync for ready in batch):
                await asyncio.to_thread(self.journal.sync)
            for ready in batch:
                self.remember(ready.hard_state, ready.entries)
                self.send(ready.messages)
                self.apply(ready)
            self.take_work()

    def apply(self, ready):
        for entry in ready.committed:
            key, _, value = entry.data.decode().partition("=")
            self.data[key] = value
            if entry.data in self.writers:
                _settle(self.writers.pop(entry.data), True)
        self.raft.advance(ready)
        self.readers += ready.read_states
        while self.readers and self.readers[0].index <= self.raft.log.applied_index:
            key, answer = self.readers.popleft().context
            _settle(answer, self.data.get(key))

    def entries(self):
        log = self.raft.log
        return [*self.storage.entries(log.first_index, log.offset), *log.unstable]


def _settle(answer, result):
    if not answer.done():  # its client may have given up
        answer.set_result(result)


STATE = {
    "role": "raft.role",
    "term": "raft.term",
    "vote": "raft.vote",
    "log": "entries",
    "commit_index": "raft.log.commit_index",
}


async def start(address, peers, folder):
    addresses = {member.number: tuple(member) for member in (address, *peers)}
    server = Server(address.number, addresses, folder)
    loop = asyncio.get_running_loop()
    await loop.create_datagram_endpoint(lambda: server, local_addr=tuple(address))
    # An assertion of the core ends the process, as it does in our own driver.
    failure = loop.create_future()
    loop.set_exception_handler(lambda _, context: _settle(failure, context.get("exception")))
    yield server
    await asyncio.gather(server.tick(), server.write(), _raise(failure))


async def _raise(failure):
    raise await failure


async def submit(server, key, value):
    command = f"{key}={value}".encode()
    try:
        server.raft.propose(command)
    except RaftError:
        return False
    answer = server.writers[command] = asyncio.get_running_loop().create_future()
    server.take_work()
    return await asyncio.wait_for(answer, _PATIENCE_SECONDS)


async def read(server, key):
    answer = asyncio.get_running_loop().create_future()
    server.raft.read_index((key, answer))
    server.take_work()
    return await asyncio.wait_for(answer, _PATIENCE_SECONDS)
