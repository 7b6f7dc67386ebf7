"""Comparison of a Raft implementation's steps with the TLA+ specification of etcd/raft.

Theory of operation
===================

`Specification.step` takes the events of a trace in the form that ``Traceetcdraft.tla`` reads, and
takes the same transition in the specification. If there is no such transition, or if it leads to
another state than the implementation's, it raises a `Deviation`. Messages may be lost, repeated and
reordered. What a member sends leaves it with its next ``Ready``, which makes its state durable
first: a promise that arrives without that is a deviation.

Source: ``tla/etcdraft.tla`` and ``tla/Traceetcdraft.tla`` of etcd-io/raft (Apache 2.0). Four rules
differ. A member that has heard from the leader of a term may refuse its vote to others in that
term, as etcd does. A member may learn from any message that an entry of its log is committed. A
heartbeat moves the commit index of a follower that has committed nothing, too. A crash may take
back what was written last, if no other member has received a vote, a request for one or an
acknowledgement that was sent later.
"""
# The methods for steps are looked up by the names that the trace gives them.
# ruff: noqa: N802

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

import attrs

from kactors.checking.raft_specification_state import (
    CANDIDATE,
    FOLLOWER,
    LEADER,
    NOBODY,
    Durable,
    Key,
    Refused,
    SpecEntry,
    SpecMember,
    need,
)

#: Events with which a member begins; the last of them has the state that it begins with.
_BEGINNING: Final = frozenset({"InitState", "BecomeFollower", "ApplyConfChange"})

#: Messages that leave after the state of which they tell is durable.
_PROMISES: Final = frozenset({"MsgVote", "MsgVoteResp", "MsgAppResp"})

Fields = Mapping[str, Any]


class Deviation(Exception):
    """A step that the specification does not allow.

    Attributes:
        number: the number of the step in the trace, from 1.
    """

    def __init__(self, number: int, event: Fields, why: str) -> None:
        name, member = event["name"], event["nid"]
        super().__init__(f"step {number}, {name} of member {member}: {why}")
        self.number = number
        self.event = event


def _message_identity(message: Fields) -> Key:
    """Return the fields by which the specification identifies a message."""
    kind, reject = message["type"], bool(message.get("reject"))
    route = (kind, message["from"], message["to"], message["term"])
    index, log_term = message.get("index", 0), message.get("logTerm", 0)
    match kind:
        case "MsgApp":
            return (*route, index, log_term, message.get("entries", 0), message.get("commit", 0))
        case "MsgSnap":
            return (*route, message.get("entries", 0))
        case "MsgHeartbeat":
            return (*route, message.get("commit", 0))
        case "MsgVote":
            return (*route, index, log_term)
        case "MsgAppResp":
            return (*route, reject, 0 if reject else index)
        case "MsgHeartbeatResp":
            return route
        case _:
            return (*route, reject)


class Specification:
    """The state of the specification after the steps so far."""

    def __init__(self) -> None:
        self.steps = 0
        self._members: dict[str, SpecMember] = {}
        #: The terms of the entries that were committed.
        self._decided: list[int] = []
        #: Sent messages: their entries, and what the sender had written by then.
        self._messages: dict[Key, tuple[tuple[SpecEntry, ...], int]] = {}

    def step(self, event: Fields) -> None:
        """Execute one step.

        Args:
            event: the value of ``event`` in a line of a trace.

        Raises:
            Deviation: the specification does not allow the step.
        """
        self.steps += 1
        name = event["name"]
        member = self._members.get(event["nid"])
        if member is None:
            member = self._members[event["nid"]] = SpecMember(event["nid"])
        try:
            if not member.begun and name in _BEGINNING:
                self._begin(member, event)
                return
            member.begun = True
            self._decide(member, event)
            self._transition_for(name)(member, event)
        except Refused as why:
            raise Deviation(self.steps, event, str(why)) from None

    def _transition_for(self, name: str) -> Callable[[SpecMember, Fields], None]:
        if name.startswith("Receive"):
            return self._receive_message
        step: Callable[[SpecMember, Fields], None] | None = getattr(self, f"_{name}", None)
        need(step is not None, "there is no such step in the specification")
        assert step is not None
        return step

    # -- the beginning -------------------------------------------------------------------

    def _begin(self, member: SpecMember, event: Fields) -> None:
        """Initialize a member's state from the start of the trace."""
        state = event["state"]
        member.voters = frozenset(event["conf"][0])
        changes = event.get("prop", {}).get("cc", {})
        if event["name"] == "ApplyConfChange" and changes:
            member.voters = frozenset(changes["newconf"])
        member.log = [SpecEntry(1, member.voters)] * event["log"]
        member.term, member.vote = state["term"], state["vote"]
        member.commit, member.role = state["commit"], event["role"]
        member.persist()
        self._decide_entries(member)

    def _decide_entries(self, member: SpecMember) -> None:
        """Record the entries that a member has committed."""
        for index in range(len(self._decided) + 1, member.commit + 1):
            self._decided.append(member.term_at(index))

    def _InitState(self, member: SpecMember, event: Fields) -> None:
        member.role = FOLLOWER
        member.match, member.pending_change = {}, 0
        member.unsent.clear()
        state, length = event["state"], event["log"]
        possible = [durable for durable in member.durable if durable.number >= member.relied_on]
        least = min(len(durable.log) for durable in possible)
        restored = member.durable[-1]
        for candidate in reversed(possible):
            same = (candidate.term, candidate.vote) == (state["term"], state["vote"])
            if same and least <= length <= len(
                candidate.log
            ):  # A part of the last write is enough.
                restored = attrs.evolve(candidate, log=candidate.log[:length])
                break
        # A commit index may be forgotten: nobody relies on it.
        self._restore_durable_state(
            member, attrs.evolve(restored, commit=min(restored.commit, state["commit"]))
        )
        self._compare(member, event)

    @staticmethod
    def _restore_durable_state(member: SpecMember, durable: Durable) -> None:
        member.term, member.vote, member.commit = durable.term, durable.vote, durable.commit
        member.log = list(durable.log)
        member.voters, member.learners = durable.voters, durable.learners
        member.persist()

    # -- steps without a message ---------------------------------------------------------

    def _Ready(self, member: SpecMember, event: Fields) -> None:
        del event
        member.persist()
        for key, entries in member.unsent.items():
            # Of equal messages the first counts: it relies on the least.
            self._messages.setdefault(key, (entries, member.written))
        member.unsent.clear()

    def _BecomeFollower(self, member: SpecMember, event: Fields) -> None:
        if member.made_follower:  # by a message, which is being handled
            member.made_follower = False
            return
        # The parts of a snapshot and their replies are not traced, but they can carry a newer term.
        term = event["state"]["term"]
        is_learned = term > member.term and any(
            other.term >= term for other in self._members.values()
        )
        member.follow(term if is_learned else member.term)
        self._compare(member, event)

    def _BecomeCandidate(self, member: SpecMember, event: Fields) -> None:
        need(member.role != LEADER, "a leader does not campaign")
        need(
            member.name in member.voters, f"it is none of the voters {_members_text(member.voters)}"
        )
        member.role, member.vote = CANDIDATE, member.name
        member.term += 1
        member.granted = set()
        self._compare(member, event, only_term=True)

    def _BecomeLeader(self, member: SpecMember, event: Fields) -> None:
        need(member.role == CANDIDATE, "only a candidate becomes the leader")
        need(
            member.has_quorum(member.granted),
            f"the votes of {_members_text(member.granted)} are no majority of "
            f"{_members_text(member.voters)}",
        )
        member.role = LEADER
        member.match = {member.name: len(member.log)}
        self._compare(member, event)

    def _Replicate(self, member: SpecMember, event: Fields) -> None:
        del event
        need(member.role == LEADER, "only a leader appends an entry of its own")
        member.log.append(SpecEntry(member.term))

    def _Commit(self, member: SpecMember, event: Fields) -> None:
        need(member.role == LEADER, "only a leader decides what is committed")
        held = sorted((member.match.get(voter, 0) for voter in member.voters), reverse=True)
        agreed = held[len(held) // 2]
        if member.term_at(agreed) == member.term:
            member.commit_to(agreed)
        self._compare(member, event)
        self._decide_entries(member)

    def _ChangeConf(self, member: SpecMember, event: Fields) -> None:
        need(member.role == LEADER, "only a leader changes the configuration")
        changes = event["prop"]["cc"].get("changes", ())
        need(len(changes) == 1, "the specification has no joint configurations")
        action, other = changes[0]["action"], {changes[0]["nid"]}
        if member.pending_change:
            member.log.append(SpecEntry(member.term))
            return
        voters, learners = member.voters, member.learners
        match action:
            case "AddNewServer":
                changed = SpecEntry(member.term, voters | other, learners)
            case "AddLearner":
                changed = SpecEntry(member.term, voters, learners | other)
            case _:
                changed = SpecEntry(member.term, voters - other, learners - other)
        member.log.append(changed)
        member.pending_change = len(member.log)

    def _ApplyConfChange(self, member: SpecMember, event: Fields) -> None:
        del event
        for index in range(member.commit, 0, -1):
            entry = member.log[index - 1]
            if entry.voters is not None:
                member.voters, member.learners = entry.voters, entry.learners
                if member.pending_change >= index:
                    member.pending_change = 0
                return
        raise Refused("no change of the configuration is committed")

    def _ReduceNextIndex(self, member: SpecMember, event: Fields) -> None:
        """Do nothing, because the specification has no next index."""

    # -- messages that are sent ----------------------------------------------------------

    def _SendRequestVoteRequest(self, member: SpecMember, event: Fields) -> None:
        message = event["msg"]
        need(member.role == CANDIDATE, "only a candidate asks for votes")
        self._compare(member, event)
        self._check_number("term", message["term"], member.term)
        own = (len(member.log), member.last_term())
        claimed = (message["index"], message["logTerm"])
        need(own == claimed, f"it says that its log ends with {claimed}, and it ends with {own}")
        member.unsent[_message_identity(message)] = ()

    def _SendRequestVoteResponse(self, member: SpecMember, event: Fields) -> None:
        if event["msg"]["from"] == event["msg"]["to"]:
            need(member.role == CANDIDATE, "only a candidate votes for itself")
            member.unsent[_message_identity(event["msg"])] = ()
            return
        self._check_answer(member, event)

    def _SendAppendEntriesResponse(self, member: SpecMember, event: Fields) -> None:
        if event["msg"]["from"] == event["msg"]["to"]:
            need(member.role == LEADER, "only a leader acknowledges its own entries")
            member.unsent[_message_identity({**event["msg"], "index": len(member.log)})] = ()
            return
        answer = event["msg"]
        is_acknowledgement = answer["type"] == "MsgAppResp" and not answer.get("reject")
        is_owed = _message_identity(answer) in member.unsent
        if is_acknowledgement and not is_owed and answer["index"] == event["state"]["commit"]:
            # This answers an early, untraced part of a snapshot that the member does not need.
            self._compare(member, event)
            self._check_number("term", answer["term"], member.term)
            member.unsent[_message_identity(answer)] = ()
        self._check_answer(member, event)

    def _check_answer(self, member: SpecMember, event: Fields) -> None:
        key = _message_identity(event["msg"])
        need(key in member.unsent or key in self._messages, "it owes nobody this answer")

    def _SendAppendEntriesRequest(self, member: SpecMember, event: Fields) -> None:
        message = event["msg"]
        target = message["to"]
        need(member.role == LEADER, "only a leader replicates")
        known = member.voters | member.learners
        need(target in known, f"member {target} is none of {_members_text(known)}")
        self._compare(member, event)
        self._check_number("term", message["term"], member.term)
        entries: tuple[SpecEntry, ...] = ()
        if message["type"] == "MsgHeartbeat":
            least = min(member.commit, member.match.get(target, 0))
            self._check_number("commit index", message["commit"], least)
        elif message["type"] == "MsgSnap":
            entries = tuple(member.log[: message["entries"]])
            self._check_number("number of entries", message["entries"], len(entries))
        else:
            before = message["index"]
            entries = tuple(member.log[before : before + message["entries"]])
            self._check_number("number of entries", message["entries"], len(entries))
            self._check_number("term before them", message["logTerm"], member.term_at(before))
            least = min(member.commit, before + len(entries))
            self._check_number("commit index", message["commit"], least)
        member.unsent[_message_identity(message)] = entries

    @staticmethod
    def _check_number(name: str, actual: int, expected: int) -> None:
        need(actual == expected, f"the {name} is {actual} in the message, and should be {expected}")

    # -- messages that arrive ------------------------------------------------------------

    def _receive_message(self, member: SpecMember, event: Fields) -> None:
        message = event["msg"]
        self._compare(member, event)
        key = _message_identity(message)
        need(key in self._messages, "nobody has sent this message, or it left before it was due")
        entries, written = self._messages[key]
        source = self._members[message["from"]]
        # A refusal promises nothing, so it may leave before its term is on the disk.
        if source is not member and message["type"] in _PROMISES and not message.get("reject"):
            source.relied_on = max(source.relied_on, written)
        was_candidate = member.role == CANDIDATE
        member.made_follower = message["term"] > member.term
        if member.made_follower:
            member.follow(message["term"])
        match message["type"]:
            case "MsgVote":
                self._answer_vote(member, message)
            case "MsgVoteResp":
                if message["term"] == member.term and not message.get("reject"):
                    member.granted.add(message["from"])
            case "MsgAppResp":
                if message["term"] == member.term and not message.get("reject"):
                    source = message["from"]
                    member.match[source] = max(member.match.get(source, 0), message["index"])
            case "MsgApp" | "MsgHeartbeat" | "MsgSnap":
                self._handle_append(member, message, entries)
            case _:
                pass
        member.made_follower |= was_candidate and member.role == FOLLOWER

    @staticmethod
    def _answer_vote(member: SpecMember, message: Fields) -> None:
        newer = (message["logTerm"], message["index"]) >= (member.last_term(), len(member.log))
        granted = (
            message["term"] == member.term and newer and member.vote in {NOBODY, message["from"]}
        )
        if granted and member.led and member.vote == NOBODY:
            member.undecided = message, ()  # It may refuse: its next step will tell.
            return
        if granted:
            member.vote = message["from"]
        _queue_response(member, message, "MsgVoteResp", reject=not granted)

    @staticmethod
    def _handle_append(member: SpecMember, message: Fields, entries: tuple[SpecEntry, ...]) -> None:
        heartbeat = message["type"] == "MsgHeartbeat"
        before = message["index"] if message["type"] == "MsgApp" else 0
        if message["term"] < member.term:
            _queue_response(member, message, "MsgAppResp", reject=True)
            return
        need(member.role != LEADER, f"there are two leaders of term {member.term}")
        member.role, member.led = FOLLOWER, True
        if heartbeat:
            member.commit_to(message["commit"])
            _queue_response(member, message, "MsgHeartbeatResp")
            return
        if before and (before > len(member.log) or member.term_at(before) != message["logTerm"]):
            _queue_response(member, message, "MsgAppResp", reject=True)
            return
        if message["type"] == "MsgSnap" and len(entries) > member.commit:
            member.undecided = message, entries  # It may miss an earlier part of it.
            return
        if before < member.commit:
            # It may stop here, as etcd does, or take what follows: its answer will tell.
            _queue_response(member, message, "MsgAppResp", index=member.commit)
            if before + len(entries) > member.commit:
                member.undecided = message, entries
            return
        _append_replacing(member, message, entries)

    @staticmethod
    def _decide(member: SpecMember, event: Fields) -> None:
        """Vote, or accept the entries after the committed ones, if the next step implies it."""
        if member.undecided is None:
            return
        message, entries = member.undecided
        member.undecided = None
        if message["type"] == "MsgVote":
            member.vote = event["state"]["vote"]
            need(member.vote in {NOBODY, message["from"]}, "it votes for another than who asked")
            _queue_response(member, message, "MsgVoteResp", reject=member.vote == NOBODY)
            return
        if message["type"] == "MsgSnap":
            if event["log"] >= len(entries) <= event["state"]["commit"]:
                _append_replacing(member, message, entries)
            return
        answer = event.get("msg", {})
        if answer.get("type") == "MsgAppResp" and answer["index"] != member.commit:
            _append_replacing(member, message, entries)

    # -- comparing -----------------------------------------------------------------------

    def _compare(self, member: SpecMember, event: Fields, *, only_term: bool = False) -> None:
        """Compare the state in a trace line with that of the specification."""
        state = event["state"]
        index = state["commit"]
        known = member.commit < index <= len(self._decided)
        if known and member.term_at(index) == self._decided[index - 1]:
            member.commit = index
        pairs: list[tuple[str, Any, Any]] = [
            ("role", event["role"], member.role),
            ("term", state["term"], member.term),
        ]
        if not only_term:
            pairs += [
                ("vote", state["vote"], member.vote),
                ("length of the log", event["log"], len(member.log)),
                ("commit index", state["commit"], member.commit),
                ("voters", frozenset(event["conf"][0]), member.voters),
            ]
        for name, actual, expected in pairs:
            if actual != expected:
                shown = (
                    _members_text(side) if name == "voters" else side for side in (actual, expected)
                )
                raise Refused("its {} is {}, and should be {}".format(name, *shown))


def _append_replacing(member: SpecMember, message: Fields, entries: tuple[SpecEntry, ...]) -> None:
    """Append entries, replacing existing ones that differ."""
    before = message["index"] if message["type"] == "MsgApp" else 0
    for index, entry in enumerate(entries, before + 1):
        if member.term_at(index) != entry.term:
            need(index > member.commit, f"entry {index} is committed and would be replaced")
            member.log[index - 1 :] = entries[index - before - 1 :]
            break
    last = before + len(entries)
    member.commit_to(min(message["commit"] if message["type"] == "MsgApp" else last, last))
    _queue_response(member, message, "MsgAppResp", index=last)


def _queue_response(
    member: SpecMember, message: Fields, kind: str, *, reject: bool = False, index: int = 0
) -> None:
    answer = {
        "type": kind,
        "from": member.name,
        "to": message["from"],
        "term": member.term,
        "reject": reject,
        "index": index,
    }
    member.unsent[_message_identity(answer)] = ()


def _members_text(members: Iterable[str]) -> str:
    return ", ".join(sorted(members)) or "nobody"
