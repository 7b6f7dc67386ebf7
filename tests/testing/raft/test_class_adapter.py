"""Plain classes as Rafts under test: in the shapes that people write, and with their mistakes."""

# ruff: noqa: ARG005 - the arguments are those of the methods that are replaced

import time  # noqa: TID251 - read by a class under test
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from kactors.search.cpu_limit import EndlessLoop, endless_loops_end
from kactors.testing.raft import explain, hunt
from kactors.testing.raft.adapters.class_adapter import ClassRaft, UnknownShape
from kactors.testing.raft.adapters.class_adapter.disk import ClassStorage, Disk, LogReader
from kactors.testing.raft.adapters.class_adapter.names import role_of
from kactors.testing.raft.adapters.load import NoImplementation, load_implementation
from kactors.testing.raft.checks.adapter_check import (
    BrokenImplementation,
    check_adapter,
    elects_alone,
)
from tests.guides.programs import load

Plain: Any = load("plain_raft").Raft


class Returning(Plain):  # type: ignore[misc]
    """Returns its messages."""

    outbox: list[Any]

    def tick(self) -> Any:
        """Yield messages."""
        super().tick()
        yield from self._sent()

    def receive(self, sender: int, message: Any) -> list[Any]:
        """Return messages."""
        super().receive(sender, message)
        return self._sent()

    def _sent(self) -> list[Any]:
        sent, self.outbox = self.outbox, []
        return list(sent)


class Named(Plain):  # type: ignore[misc]
    """Uses other names, numbers for roles, dictionaries for messages, and a callback to send."""

    def __init__(self, node_id: int, cluster: list[int], store: Any, rng: Any, send: Any) -> None:
        peers = [name for name in cluster if name != node_id]
        super().__init__(node_id, peers, store, rng)
        self._send = send

    @property
    def current_role(self) -> int:
        """Return a number."""
        return ["follower", "candidate", "leader"].index(self.state)

    def on_message(self, message: dict[str, Any]) -> None:
        """Handle a message that names its sender."""
        super().receive(message["from"], message["body"])
        self._flush()

    def on_tick(self) -> None:
        """Let time pass."""
        super().tick()
        self._flush()

    def _flush(self) -> None:
        sent, self.outbox[:] = list(self.outbox), []
        for to, body in sent:
            self._send(to, {"from": self.member, "body": body})


# A class that has only these names.
Renamed = type(
    "Renamed",
    (),
    {
        "__init__": lambda self, node_id, cluster, store, rng, send: setattr(
            self, "inner", Named(node_id, cluster, store, rng, send)
        ),
        "on_tick": lambda self: self.inner.on_tick(),
        "on_message": lambda self, message: self.inner.on_message(message),
        "submit": lambda self, command: self.inner.propose(command),
        "currentTerm": property(lambda self: self.inner.term),
        "votedFor": property(lambda self: self.inner.voted_for),
        "commitIndex": property(lambda self: self.inner.commit_index),
        "entries": property(lambda self: self.inner.log),
        "role": property(lambda self: self.inner.current_role),
    },
)


class Saving(Plain):  # type: ignore[misc]
    """Returns the state to save, and saves nothing itself."""

    outbox: list[Any]

    def __init__(self, me: int, peers: list[int], saved: Any, rng: Any) -> None:
        disk = SimpleNamespace(load=lambda: saved, save=lambda *_: None)
        super().__init__(me, peers, disk, rng)

    def tick(self) -> Any:
        """Return state and messages."""
        super().tick()
        return self._ready()

    def receive(self, sender: int, message: Any) -> Any:
        """Return state and messages."""
        super().receive(sender, message)
        return self._ready()

    def propose(self, command: Any) -> Any:
        """Return state and messages."""
        super().propose(command)
        return self._ready()

    def _ready(self) -> Any:
        messages, self.outbox = self.outbox, []
        return {"save": (self.term, self.voted_for, self.log), "send": messages}


class Slow(Plain):  # type: ignore[misc]
    """Counts milliseconds."""

    def wait(self) -> None:
        """Wait for 150 to 300 of them."""
        self.patience = self.rng.randint(150, 300)


@pytest.mark.slow
@pytest.mark.parametrize("made", [Plain, Returning, Renamed, Saving])
def test_classes_of_many_shapes_are_tested_as_they_are(made: Any) -> None:
    implementation = ClassRaft(made)

    assert check_adapter(implementation) is None
    assert elects_alone(implementation)
    result = hunt(3, range(2), implementation)
    assert result.found is None, result.found
    assert result.acknowledged > 0


class Logging(Slow):
    """Writes down when something happens, and counts milliseconds."""

    def tick(self) -> None:
        """Let a millisecond pass."""
        self.latest = time.time()
        super().tick()


@pytest.mark.slow
def test_time_is_scaled_to_the_class() -> None:
    """An election takes about as long as with other implementations."""
    assert ClassRaft(Logging).pace == ClassRaft(Slow).pace
    assert ClassRaft(Plain).pace.calls == 1
    assert 8 <= ClassRaft(Slow).pace.calls <= 22


class Forgetful(Plain):  # type: ignore[misc]
    """Forgets its vote at a restart."""

    def __init__(self, member: int, peers: list[int], disk: Any, rng: Any) -> None:
        super().__init__(member, peers, disk, rng)
        self.voted_for = None


@pytest.mark.slow
def test_a_bug_of_a_plain_class_is_found() -> None:
    """The vote of a term is given twice."""
    found = hunt(0, range(60), ClassRaft(Forgetful)).found

    assert found is not None
    assert found.violation is not None
    assert found.violation.invariant == "a member votes for one candidate in a term"


def _changed(**methods: Callable[..., Any]) -> Any:
    return type("Changed", (Plain,), methods)


def _restores_no_log(self: Any) -> None:
    """Begin each life with an empty log, although the disk has one."""
    if not hasattr(self, "patience"):
        self.log = []
    self.patience = self.rng.randint(10, 20)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("methods", "sentence"),
    [
        ({"save": lambda self: None}, "has saved nothing on its disk"),
        ({"wait": _restores_no_log}, "After a restart the last entry of member"),
        ({"tick": lambda self: None}, "starts no election in 20,000 ticks"),
        ({"on_vote": lambda self, *_: None}, "No leader was ever elected"),
        ({"count_copies": lambda self: None}, "commit index never advances"),
        ({"on_append": lambda self, *_: 1 // 0}, "ZeroDivisionError"),
        ({"receive": lambda self: None}, "takes 0 arguments: use (sender, message)"),
        ({"__init__": lambda self, peers, quorum: None}, "needs the argument 'quorum'"),
        (
            {"__init__": lambda self, peers: None},
            "has no attribute like role, term, vote, commit_index",
        ),
    ],
)
def test_a_mistake_in_the_basics_is_told_in_a_sentence(
    methods: dict[str, Any], sentence: str, tmp_path: Path
) -> None:
    try:
        implementation = ClassRaft(_changed(**methods))
        outcome = check_adapter(implementation)
    except (UnknownShape, BrokenImplementation) as problem:
        told = str(problem)
    else:
        assert outcome is not None
        told = str(explain(outcome.schedule, implementation, pages=tmp_path))

    assert sentence in told


def test_a_class_that_asks_the_clock_for_chance_is_told_apart() -> None:
    """Two runs with one seed are compared."""
    runs = iter(range(10**9))

    class Chancy(Plain):  # type: ignore[misc]
        def wait(self) -> None:
            self.patience = 10 + next(runs) % 11

    with pytest.raises(BrokenImplementation, match="two runs with the same seed differ"):
        check_adapter(ClassRaft(Chancy))


@pytest.mark.slow
def test_an_endless_loop_is_interrupted() -> None:
    """The message names the line."""

    class Endless(Plain):  # type: ignore[misc]
        def tick(self) -> None:
            super().tick()
            while self.state == "leader":
                pass

    with (
        pytest.raises(EndlessLoop, match=r"is there an endless loop\? \(in test_class_adapter.py:"),
        endless_loops_end(0.5),
    ):
        check_adapter(ClassRaft(Endless))


def test_a_disk_takes_state_in_many_forms() -> None:
    log = [(1, b"7"), (2, b"8")]
    forms: list[Callable[[Any], None]] = [
        lambda disk: disk.save(2, 3, log),
        lambda disk: disk.save((2, 3, log)),
        lambda disk: disk.save(term=2, vote=3, log=log),
        lambda disk: disk.write({"current_term": 2, "voted_for": 3, "entries": log}),
        lambda disk: disk.save(SimpleNamespace(currentTerm=2, votedFor=3, log=log)),
        lambda disk: [disk.put("term", 2), disk.put("vote", 3), disk.put("log", log)],  # type: ignore[list-item]
        lambda disk: disk.save(b"a form of its own"),
    ]
    for save in forms:
        storage = ClassStorage(LogReader())
        disk = Disk(storage, lambda: None, lambda: {"term": 2, "vote": 3, "log": log})
        save(disk)
        assert (storage.term, storage.vote, storage.last_index) == (2, 3, 2)
        assert storage.entry(2) == (2, b"8")
        assert storage.entry(3) is None
        assert (disk.term, disk.voted_for, disk.log) == (2, 3, log)


def test_logs_are_read_in_many_forms() -> None:
    """Of tuples, dictionaries and objects; some begin with a placeholder."""
    for entry in (
        (4, b"7"), (b"7", 4), (1, 4, b"7"), {"term": 4, "cmd": b"7"}, {"t": 4, "op": ("put", b"7")},
        SimpleNamespace(term=4, data=b"7"),
    ):  # fmt: skip
        assert LogReader().entry([entry], 1) == (4, b"7")
        assert LogReader(1).entry([None, entry], 1) == (4, b"7")
    assert LogReader().entry([(4, None)], 1) == (4, b"")


def test_roles_have_many_forms() -> None:
    """Texts, numbers, and classes of states."""
    leading = type("LeaderState", (), {})()
    assert {str(role_of(role)) for role in ("LEADER", "Leader", 2, leading)} == {"leader"}
    with pytest.raises(UnknownShape, match="use 'follower', 'candidate' and 'leader'"):
        role_of("boss")


def test_a_class_is_loaded_by_its_name() -> None:
    assert isinstance(load_implementation("plain_raft:Raft"), ClassRaft)


def test_a_module_that_exits_cannot_be_used(tmp_path, monkeypatch) -> None:
    (tmp_path / "exiting_raft.py").write_text("raise SystemExit\n")
    monkeypatch.syspath_prepend(tmp_path)

    with pytest.raises(NoImplementation, match="cannot be imported: SystemExit"):
        load_implementation("exiting_raft:Raft")
