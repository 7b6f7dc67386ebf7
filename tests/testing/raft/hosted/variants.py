"""The guide's Raft over TCP and its module for the harness, with some of their lines replaced."""

import zlib
from pathlib import Path

from kactors.testing.raft.adapters.load import load_implementation

GUIDES = Path(__file__).parents[4] / "docs" / "guides"
#: Spares a test the run that measures this.
MEASURED = "ELECTION_TIMEOUT = 0.417\n"


def write_variant(folder, *replacements, glue=""):
    """Write one module with the Raft, the guide's functions and ``glue``; return its name."""
    functions = (GUIDES / "tcp_raft_hunt.py").read_text().replace("from tcp_raft import Node", "")
    source = (GUIDES / "tcp_raft.py").read_text() + functions
    for old, new in replacements:
        assert old in source, old
        source = source.replace(old, new)
    source += glue
    # Implementations are loaded once for each name.
    name = f"variant_{zlib.crc32(f'{folder}{source}'.encode())}"
    Path(folder, f"{name}.py").write_text(source)
    return name


def load_variant(folder, monkeypatch, *replacements, glue="", measures=False):
    """Load a variant; unless it ``measures``, with the timeout of the guide's Raft."""
    glue = glue if measures else MEASURED + glue
    name = write_variant(folder, *replacements, glue=glue)
    monkeypatch.syspath_prepend(folder)
    return load_implementation(name)


#: For each mistake, the replacement that plants it.
MISTAKES = {
    "no fsync": ("os.fsync(file.fileno())", "pass"),
    "no fsync of the folder": ("os.fsync(folder)", "pass"),
    "vote not saved": (
        "self.voted_for = candidate\n        self.save()",
        "self.voted_for = candidate",
    ),
    "entries not saved": (
        "self.log[start:] = entries\n            self.save()",
        "self.log[start:] = entries",
    ),
    "second vote": ("self.voted_for not in (None, candidate) or last", "last"),
    "vote for an old log": (" or last < self.last()", ""),
    "minority commits": ("[len(self.peers) // 2]", "[-1]"),
    "answer before the commit": (
        "await self.execute({key: value})",
        "self.spawn(self.execute({key: value}))\n        assert self.role == 'leader'",
    ),
    "false refusal": (
        "set_exception(TimeoutError())",
        "set_exception(__import__('kactors.testing.raft').testing.raft.CommandRefused())",
    ),
    "local read": (
        "return (await self.execute(None)).get(key)",
        "assert self.role == 'leader'\n        return self.data.get(key)",
    ),
    "no step back": ("start //= 2", "await asyncio.sleep(TIMEOUT / 4)"),
}

#: Calls wait for their answers across elections, which is correct by itself.
PATIENT = ("asyncio.timeout(TIMEOUT):", "asyncio.timeout(40 * TIMEOUT):")
#: For each kind of answer, the replacements by which one of an earlier term is counted.
LATE_ANSWERS = {
    "acknowledgement": [
        ("if term == self.term else", 'if term == self.term or self.role == "leader" else')
    ],
    "vote": [
        ("if term == self.term else", 'if term == self.term or method == "vote" else'),
        ('(self.term, self.role) == (term, "candidate")', 'self.role == "candidate"'),
        ("self.replicate(peer, term))", "self.replicate(peer, self.term))"),
    ],
}

#: For each part of the state, the replacement by which a member does not read it at its start.
FORGETS = {
    "vote": ("self.log = saved", "self.log = saved[0], None, saved[2]"),
    "term": ("self.log = saved", "self.log = 0, None, saved[2]"),
    "log": ("self.log = saved", "self.log = *saved[:2], []"),
}
#: Only members without entries campaign, so that no leader is ever replaced.
NO_FAILOVER = (
    'if self.role != "leader":\n                    ',
    "if not self.log:\n                    ",
)

_RPC = """
async def start(address, peers, folder, rpc):
    node = Node(str(address), [str(peer) for peer in peers], folder)

    async def call(peer, method, **arguments):
        term = node.term
        try:
            their_term, granted = await rpc(peer, "handle", term, method, arguments)
        except TimeoutError:
            return None
        node.see(their_term)
        return granted if term == node.term else None

    def handle(term, method, arguments):
        node.see(term)
        return node.term, term == node.term and getattr(node, method)(**arguments)

    node.call, node.handle = call, handle
    yield node
    await node.watch_leader()
"""

#: The guide's plain class, whose thread spins for the last millisecond before each tick.
_THREADS = (
    (GUIDES / "plain_raft.py").read_text()
    + """
import pickle, socket, threading, time
del read

class Disk:
    def __init__(self, folder):
        self.path = Path(folder, "state")

    def load(self):
        return pickle.loads(self.path.read_bytes()) if self.path.exists() else None

    def save(self, *state):
        with open(f"{self.path}.new", "wb") as file:
            file.write(pickle.dumps(state))
            file.flush()
            os.fsync(file.fileno())
        os.replace(f"{self.path}.new", self.path)
        os.sync()

def start(address, peers, folder):
    raft = Raft(address.number, [peer.number for peer in peers], Disk(folder), random)
    raft.lock, udp = threading.Lock(), socket.socket(type=socket.SOCK_DGRAM)
    udp.bind(("localhost", 9000 + address.number))

    def step(method, *arguments):
        with raft.lock:
            method(*arguments)
            while raft.outbox:
                peer, message = raft.outbox.pop(0)
                udp.sendto(pickle.dumps(message), ("localhost", 9000 + peer))

    def receive():
        while True:
            data, (_, port) = udp.recvfrom(65_000)
            step(raft.receive, port - 9000, pickle.loads(data))

    threading.Thread(target=receive).start()
    yield raft
    due = threading.Event()
    while True:
        threading.Timer(0.04, due.set).start()
        time.sleep(0.039)
        while not due.is_set():
            pass
        due.clear()
        step(raft.tick)

def submit(raft, command):
    with raft.lock:
        if not raft.propose(command):
            return False
        entry, index = raft.log[-1], len(raft.log)
    for _ in range(20):
        time.sleep(0.05)
        if raft.commit_index >= index:
            return raft.log[index - 1] == entry
"""
)

_STUBBORN = """
import threading, time

async def stubborn_task():
    while True:
        try: await asyncio.sleep(1)
        except: pass

def stubborn_thread():
    while True:
        try: time.sleep(1)
        except: pass
"""

_CALLBACK = """
def submit(node, key, value, answer):
    task = asyncio.create_task(node.put(key, value))
    task.add_done_callback(lambda task: answer(task.exception() or True))
"""

#: Shows only the entries after a snapshot, with their indexes, and under private names.
_COMPACTING = """
STATE = {"log": lambda node: [
    (entry["command"], index, entry["term"]) for index, entry in enumerate(node.log, 1)
][max(0, node.commit_index // 8 * 8 - 8):]}
"""

#: Keeps the last entry of its snapshot as a placeholder without a command, also after a restart.
_WITH_PLACEHOLDER = """
def log(node):
    first = max(0, node.commit_index // 8 * 8 - 8)
    return [
        (index, entry["term"], entry["command"] if index > first else None)
        for index, entry in enumerate([{"term": 0}, *node.log])
    ][first:]

STATE = {"log": log}
"""

#: Compacts in the step that commits, and keeps its first placeholder, which has no term.
_WITH_BLANK = """
STATE = {"first_index": "base", "log": lambda node: [None, *node.log[node.base:]]}
Node.base = 0
"""

#: Raises its first index, saves, and only then drops the entries; twice in a row.
_IN_TWO_STEPS = """
STATE = {"first_index": "base", "log": lambda node: node.log[node.cut:]}
Node.base = Node.cut = 0

def compact(node):
    for _ in range(2 if node.commit_index > node.base + 8 else 0):
        node.base += 2
        node.save()
        node.cut += 2
"""

#: Drops entries in the step that appends others, saves, and only then raises its first index.
_WHILE_SAVING = """
STATE = {"first_index": "base", "log": lambda node: node.log[node.cut:]}

class Node(Node):
    base = cut = 0

    def save(self):
        self.cut = max(self.cut, self.commit_index - 8)
        super().save()
        self.base = self.cut
"""

_LATE_TERM = """
async def start(address, peers, folder):
    node = Node(str(address), [str(peer) for peer in peers], folder)
    term, node.term = node.term, None
    yield node
    node.term = await asyncio.sleep(0.01, term)
    await node.start()
    await node.server.serve_forever()
"""

#: For each legal style, further code and the replacements.
STYLES = {
    "rpc": (_RPC,),
    "threads and UDP": (_THREADS,),
    "loops that swallow every exception": (
        _STUBBORN,
        ("await node.start()", "await node.start()\n    node.spawn(stubborn_task())"),
        (
            "    return node\n",
            "    threading.Thread(target=stubborn_thread).start()\n    return node\n",
        ),
    ),
    "a callback": (_CALLBACK,),
    "compaction": (_COMPACTING,),
    "compaction with a placeholder": (
        _WITH_PLACEHOLDER,
        ("self.voted_for, self.log]", "self.voted_for, self.log, self.commit_index]"),
        ("(0, None, [])", "(0, None, [], 0)"),
        ("self.log = saved", "self.log, committed = saved"),
        (
            '"follower", 0, {}',
            (
                '"follower", committed, {}\n'
                '        for entry in self.log[:committed]: self.data |= entry["command"] or {}'
            ),
        ),
    ),
    "compaction with a blank placeholder": (
        _WITH_BLANK,
        (
            "while self.commit_index <",
            (
                "if commit == self.commit_index + 1 > self.base + 8: self.base = commit\n"
                "        while self.commit_index <"
            ),
        ),
    ),
    "compaction in two steps": (
        _IN_TWO_STEPS,
        ("while self.commit_index <", "compact(self)\n        while self.commit_index <"),
    ),
    "compaction while it saves": (_WHILE_SAVING,),
    "a term of None, and then of -1": (_LATE_TERM, ("0, None,", "-1, None,")),
    "a list of the applied entries": (
        "",
        ("saved = json", "self.applied_entries = []\n        saved = json"),
        (
            "self.commit_index += 1",
            "self.applied_entries.append(self.log[self.commit_index]); self.commit_index += 1",
        ),
    ),
    "numbers as roles": (
        "",
        ('"follower"', "7"),
        ('"candidate"', "8"),
        ('"leader"', "9"),
        ("{8: self", '{"candidate": self'),
    ),
    "flags as roles": (
        (
            "Node.is_leader = property(lambda node: node.office == 'leader')\n"
            "Node.is_candidate = property(lambda node: node.office == 'candidate')"
        ),
        (".role", ".office"),
    ),
    "an initial term of -1 and private names": (
        "",
        ("(0, None, [])", "(-1, -1, [])"),
        ("self.term", "self.__currentTerm"),
    ),
    "the term is saved before the office is given up": (
        "",
        (
            'self.term, self.voted_for, self.role = term, None, "follower"\n',
            (
                "self.term = term\n            self.save()\n"
                '            self.voted_for, self.role = None, "follower"\n'
            ),
        ),
    ),
    "a follower's vote goes to its leader, and its commit index goes back": (
        (
            "STATE = {'commit_index': lambda node: node.commit_index - "
            "(node.role != 'leader') * (len(node.log) % 2) * bool(node.commit_index)}"
        ),
        ("start=start,", "leader=self.address, start=start,"),
        ("def append(self, start", "def append(self, leader, start"),
        (
            'self.role = "follower"\n        self.heard',
            'self.role, self.voted_for = "follower", leader\n        self.heard',
        ),
    ),
}
