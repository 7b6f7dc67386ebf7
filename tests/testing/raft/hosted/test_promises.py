"""A member that comes back without what it has promised is a finding, and no other member is."""

import attrs
import pytest

from kactors.testing.raft import (
    Calm,
    Kind,
    Knobs,
    Moment,
    RaftFault,
    Schedule,
    Target,
    explain,
    run,
)
from kactors.testing.raft.hosted.damage import forgetful_election
from kactors.testing.raft.hosted.promises import Durability
from tests.seeds import usually
from tests.testing.raft.hosted.variants import FORGETS, MISTAKES, NO_FAILOVER, STYLES, load_variant

pytestmark = pytest.mark.slow

FOLLOWER_RESTARTS = Schedule(
    faults=(RaftFault(Kind.REBOOT, Target.LAST_VOTER),), warm_up_ms=1500, calm=Calm.NONE
)


@pytest.mark.parametrize(
    ("part", "rule", "damage"),
    [
        ("vote", Durability.VOTE, "were both leaders of term 1"),
        pytest.param("term", Durability.VOTE, "both leaders of term 1", marks=pytest.mark.nightly),
        pytest.param(
            "log", Durability.ENTRY, "without entry", marks=pytest.mark.objects(Durability.ENTRY)
        ),
    ],
)
def test_one_restart_shows_a_broken_promise_and_a_schedule_its_damage(
    tmp_path, monkeypatch, part, rule, damage
):
    raft = load_variant(tmp_path, monkeypatch, FORGETS[part])

    failure = explain(FOLLOWER_RESTARTS, raft, pages=tmp_path)

    assert failure.violation.invariant == rule
    assert damage in str(failure).split("shows the damage: ")[1].splitlines()[0]
    assert "not written, not flushed, not synced, or not read again" in str(failure)


@pytest.mark.objects(Durability.VOTE)
def test_a_vote_in_term_zero_is_a_promise_if_the_terms_begin_below(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, FORGETS["term"], ("0, None,", "-1, None,"))

    violation = run(FOLLOWER_RESTARTS, raft).violation

    assert violation.invariant == Durability.VOTE
    assert violation.text.endswith("in term 0.")


def test_a_term_that_is_not_read_yet_is_not_taken_for_term_zero(tmp_path, monkeypatch):
    glue, *replacements = STYLES["a term of None, and then of -1"]
    raft = load_variant(tmp_path, monkeypatch, *replacements, glue=glue)
    faults = (
        RaftFault(Kind.ISOLATE, span_ms=1500),
        RaftFault(Kind.DROP, after_ms=1400),
        RaftFault(Kind.BOUNCE_ALL, after_ms=1600),
    )

    assert run(Schedule(faults=faults, warm_up_ms=1500, seed=1), raft).violation is None


@pytest.mark.objects(Durability.TERM)
def test_a_term_is_a_promise_even_if_votes_are_not_observed(tmp_path, monkeypatch):
    stale = ("self.term, self.voted_for, self.log]", "min(self.term, 1), self.voted_for, self.log]")
    raft = load_variant(tmp_path, monkeypatch, stale, glue="STATE = {'vote': None}")
    faults = (RaftFault(Kind.ISOLATE, span_ms=1500), RaftFault(Kind.BOUNCE_ALL, after_ms=2500))

    violation = run(Schedule(faults=faults, warm_up_ms=1500), raft).violation

    assert violation.invariant == Durability.TERM
    assert "came back in term 1" in violation.text


def test_a_vote_that_an_election_has_needed_is_a_promise_at_once(tmp_path, monkeypatch):
    """The next entry would save this vote, so only the first check that aims at it shows it."""
    raft = load_variant(tmp_path, monkeypatch, MISTAKES["vote not saved"])
    check = raft.fit(next(raft.further_checks(Knobs())))

    text = str(explain(check, raft, pages=tmp_path))

    assert text.splitlines()[1].strip() == "self.voted_for = candidate"
    assert "reached no file" in text
    assert "without the vote that it had sent" in text


#: A thread saves a little later, and only the answers that promise something wait for that.
_IN_BACKGROUND = """
class Node(Node):
    version = saved = 0

    def save(self):
        self.version += 1

    async def start(self):
        self.spawn(self.write())
        await super().start()

    async def write(self):
        while True:
            await asyncio.sleep(0.03)
            if (version := self.version) > self.saved:
                copy = SimpleNamespace(**vars(self) | {"log": self.log[:]})
                await asyncio.to_thread(super().save.__func__, copy)
                self.saved = version

    async def durable(self):
        version = self.version
        while self.saved < version:
            await asyncio.sleep(0.01)

    async def call(self, peer, method, **arguments):
        term = self.term
        await self.durable()
        return await super().call(peer, method, **arguments) if term == self.term else None
"""
_ANSWER = 'writer.write(json.dumps({"term": self.term, "granted": granted}).encode())'
_CHATTER = 'term = self.term; writer.write(b" "); await self.durable()\n        ' + _ANSWER.replace(
    "self.term", "term"
)
_LATE_LOAD = """
async def start(address, peers, folder):
    arguments = str(address), [str(peer) for peer in peers]
    node = Node(*arguments, "/nowhere")
    yield node
    await asyncio.sleep(TIMEOUT)
    node.__init__(*arguments, folder)
    await node.start()
"""
_SNAPSHOT = """
class Node(Node):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.snapshot = len(self.log)

STATE = {"log": lambda node: node.log[node.snapshot :], "first_index": "snapshot"}
"""
LEGAL = {
    "sends while it saves in the background": (
        _IN_BACKGROUND,
        (_ANSWER, _CHATTER),
        ("import random", "import random\nfrom types import SimpleNamespace"),
    ),
    "reads its files after start has yielded it": (_LATE_LOAD,),
    "restarts from a snapshot": (_SNAPSHOT,),
    "restarts in the next term instead of reading its vote": (
        "",
        ("self.log = saved", "self.log = saved[0] + bool(saved[0]), None, saved[2]"),
    ),
    "shows its leader as its vote, and does not save that": (
        "STATE = {'vote': lambda node: node.voted_for or getattr(node, 'leader', None)}",
        ("start=start,", "leader=self.address, start=start,"),
        ("def append(self, start", "def append(self, leader, start"),
        (
            'self.role = "follower"\n        self.h',
            'self.role, self.leader = "follower", leader\n        self.h',
        ),
    ),
}


@pytest.mark.parametrize("style", LEGAL)
def test_a_member_that_keeps_its_promises_passes(tmp_path, monkeypatch, style):
    glue, *replacements = LEGAL[style]
    raft = load_variant(tmp_path, monkeypatch, *replacements, glue=glue)
    faults = (
        RaftFault(Kind.BOUNCE, Target.LAST_VOTER, when=Moment.VOTE),
        RaftFault(Kind.STALLED_DISK, Target.MOST_AHEAD, after_ms=2000, span_ms=900),
        RaftFault(Kind.BOUNCE_ALL, after_ms=800),
    )

    for seed in range(usually(1, nightly=10)):
        storm = Schedule(faults=faults, calm=Calm.NONE, warm_up_ms=0, wind_down_ms=2000, seed=seed)
        for schedule in (storm, raft.fit(forgetful_election(3, seed))):
            assert run(schedule, raft).violation is None


def test_an_answer_counts_for_a_quorum_before_its_sender_has_read_its_files(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, glue=_LATE_LOAD)
    faults = (
        RaftFault(Kind.ISOLATE, Target.MOST_BEHIND, span_ms=9000),
        RaftFault(Kind.BURST),
        RaftFault(Kind.CLOG, after_ms=7, span_ms=100, pick=1),
        RaftFault(Kind.REBOOT, Target.MOST_AHEAD, after_ms=30),
    )
    schedule = Schedule(Knobs(load_ms=0), faults, Calm.NONE, 2000, wind_down_ms=300, seed=4)

    assert run(schedule, raft).violation is None


def test_a_shorter_log_counts_for_a_quorum_while_its_member_is_still_busy(tmp_path, monkeypatch):
    saves_again = "; writer.close(); await writer.wait_closed(); self.save()"
    raft = load_variant(tmp_path, monkeypatch, (_ANSWER, _ANSWER + saves_again))
    faults = (
        RaftFault(Kind.ISOLATE, span_ms=1200),
        RaftFault(Kind.BURST),
        RaftFault(Kind.ISOLATE, Target.MOST_BEHIND, when=Moment.ELECTION, span_ms=9000),
    )
    schedule = Schedule(Knobs(load_ms=0, sync_ms=5), faults, Calm.NONE, 1200, wind_down_ms=2500)

    assert run(schedule, raft).violation is None


#: After the first term, member 5 adopts terms without an answer, and only greets other followers.
_LISTENS = """
class Node(Node):
    async def serve(self, reader, writer):
        if not self.address.endswith("5") or not self.log:
            return await super().serve(reader, writer)
        self.heard.set()
        request = json.loads(await reader.read() or "{}")
        if "leader" in request:
            self.term = max(self.term, request["term"])
            peer = next(peer for peer in self.peers if peer != request["leader"])
            _, greeting = await asyncio.open_connection(*peer.split(":"))
            greeting.write(b"hello")
            greeting.close()
        return writer.close()
"""


def test_a_term_is_not_promised_by_a_message_to_another_follower(tmp_path, monkeypatch):
    names_leader = LEGAL["shows its leader as its vote, and does not save that"][1:3]
    never_campaigns = NO_FAILOVER[0], NO_FAILOVER[0].replace(":", ' and self.address[-1] != "5":')
    raft = load_variant(tmp_path, monkeypatch, *names_leader, never_campaigns, glue=_LISTENS)
    faults = (RaftFault(Kind.ISOLATE, span_ms=1500), RaftFault(Kind.BOUNCE_ALL, after_ms=2500))
    schedule = Schedule(Knobs(members=5), faults, Calm.NONE, warm_up_ms=1500, wind_down_ms=1000)

    outcome = run(schedule, raft)

    assert (outcome.violation, outcome.terms > 1) == (None, True)


def test_a_raft_without_files_has_made_no_promise(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, glue="Node.save = lambda self: None")

    outcome = run(attrs.evolve(FOLLOWER_RESTARTS, wind_down_ms=500), raft)

    assert outcome.violation is None
    assert any("writes no file" in text for text in outcome.limits)
