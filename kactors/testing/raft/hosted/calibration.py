"""Finds a Raft's state and its election timeout, in two runs before the tests.

In the first, clients write to all members until some commands have arrived everywhere. Of all the
attributes with a usual name, those are chosen that have behaved as their part does. In the second
run the leader is isolated a few times, to see how long the others wait for it.
"""

import os
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from functools import partial
from statistics import median
from typing import Any, Final

import attrs

from kactors.checking.raft_view import Role
from kactors.evidence.acceptance import Acceptance
from kactors.programs.errors import NotSimulated
from kactors.search.error_locations import located
from kactors.testing.raft.adapters.class_adapter.names import LOG
from kactors.testing.raft.adapters.descriptions import describe_exception
from kactors.testing.raft.hosted.glue import BadGlue, Glue, commands_in
from kactors.testing.raft.hosted.member import HostedProcess, Life
from kactors.testing.raft.hosted.stacks import at, stacks_of
from kactors.testing.raft.hosted.state import (
    Layout,
    LogShape,
    Path,
    candidates,
    entries_of,
    follow,
    named_role,
    plain_name,
    plain_number,
    role_key,
    vote_key,
)
from kactors.testing.raft.hosted.world import HostedWorld, reason_of
from kactors.testing.raft.schedules.knobs import Knobs
from kactors.testing.raft.schedules.schedule import Effect, Kind
from kactors.testing.raft.simulation.process import Process
from kactors.testing.raft.simulation.world import Broken, violation_by
lazy from kactors.testing.raft.hosted.implementation import HostedRaft

_MS: Final = 1_000_000
#: The time within which a cluster has to work.
_PATIENCE_NS: Final = 300_000 * _MS
#: Once there is a leader, it has this time, and several times as long as its election has taken.
_LEADER_NS: Final = 10_000 * _MS
_STEPS_MAX: Final = 30_000
#: After so many steps, the calibration makes do with what it has seen.
_STEPS_ENOUGH: Final = 4000
_ALONE_NS: Final = 30_000 * _MS
_STEPS_ALONE: Final = 50
_COMMANDS: Final = 3
#: With a longer log from an earlier run, even the calibration can take minutes.
_OLD_ENTRIES_MAX: Final = 1000
_MISTAKES_MAX: Final = 100
_FAILOVERS: Final = 3
#: Violations are left to the tests, which explain them.
_ALL: Final = Acceptance.of(["*"])
#: The first of two followers times out after about this many of their shortest timeouts.
_FIRST_OF_TWO: Final = 1.2

#: The values of all places that may hold a part of the state; the path is None for a pointer.
Sample = dict[tuple[str, Path | None], Any]


@attrs.frozen
class Survey:
    """The result of the first run.

    Attributes:
        members: the size of the cluster.
        start_ms: the time until the first command was replicated or confirmed; 0 if none was.
        leader_ms: the time until a leader was seen; 0 if none was.
        answers, reads, saves: whether the members confirm writes, have ``read``, and write files.
        timeout: the user's ``ELECTION_TIMEOUT``.
        uses_peers: whether ``start`` reads the argument from which it learns the cluster's size.
        sends_messages: whether they use UDP or ``rpc``, and not only TCP.
        tolerated: the reasons why calls were refused that the members did without.
        errors: clauses about the members' exceptions.
        shadowed: the members' own packages in whose place they got those of kactors.
        leftovers: a sentence about files of an earlier run; empty if there are none.
        turned_off: the parts of the state for which ``STATE`` has None.
    """

    layout: Layout
    members: int
    start_ms: int
    leader_ms: int
    answers: bool
    reads: bool
    saves: bool
    timeout: float | None
    sends_messages: bool
    tolerated: tuple[str, ...]
    errors: tuple[str, ...]
    shadowed: tuple[str, ...]
    uses_peers: bool
    leftovers: str
    turned_off: tuple[str, ...]


class _SurveyWorld(HostedWorld):
    """A world that samples the members, from the moment of their start."""

    def __init__(self, implementation: "HostedRaft", members: int) -> None:
        super().__init__(implementation, Knobs(members=members, load_ms=0), 1)
        self.acceptance = _ALL
        self.samples: list[Sample] = []
        self.problems: dict[str, str] = {}
        self.glue: Glue | None = None
        self.refusals: dict[str, None] = {}
        self.ending: Exception | None = None

    def started(self, life: Life) -> None:
        """Sample a new member."""
        self.glue = life.glue
        life.call(partial(self._sample, life), lambda _: None)

    def ended(self, process: HostedProcess, life: Life, error: Exception) -> None:
        """Refuse a member that does not even start."""
        name = self.implementation.name
        if isinstance(error, ModuleNotFoundError) and f"{name}.".startswith(f"{error.name}."):
            self.unsupported = BadGlue(
                "there is no such module in this directory; for a class, write MODULE:NAME"
            )
        elif isinstance(error, BadGlue):
            self.unsupported = error
        elif life.node is None:
            what = "cannot be started" if life.glue else "cannot be imported"
            self.unsupported = BadGlue(f"it {what}:\n{describe_exception(error)}")
        else:  # a failure that the tests will explain
            self.ending = error
            self._ignores(violation_by(process.member, error))
            process.stop()

    def refused(self, error: NotSimulated) -> None:
        """Go on, to see whether the members work without a call that cannot be simulated."""
        self.refusals[reason_of(error)] = None

    def give_up(self, error: BaseException) -> None:
        """Refuse a Raft that cannot be simulated even without faults."""
        raise BadGlue(f"{self.implementation.name} cannot be tested: {error}")

    def cannot_start(self) -> bool:
        """Return whether all members are still starting, in a loop that only logs an error."""
        return all(
            one.core.node is None and one.core.printed_mistakes().total() >= _MISTAKES_MAX
            for one in self.running
        )

    def causes(self) -> tuple[str, ...]:
        """Return the first exceptions that the members did not handle, or else have printed."""
        printed = {text: None for one in self.running for text in one.core.printed_mistakes()}
        unhandled = [f"a member did not handle {error.summary}" for error in self.errors.values()]
        return tuple(unhandled or (f"a member printed {text}" for text in printed))[:3]

    def written(self) -> list[str]:
        """Return the files that the first member has written."""
        files = self.member(1).host.files
        files.adopt_changes()  # those of SQLite
        entries = files.mirror.entries()
        return sorted(name for name in entries if entries[name] and "__pycache__" not in name)

    def leftovers(self) -> str:
        """Return a sentence if the machine has some of those files, too."""
        names = ", ".join([*filter(os.path.isfile, self.written())][:3])
        return names and (
            f"the members write files that already exist, such as {names}, so they may begin with "
            "the state of an earlier run: move these files away"
        )

    def _sample(self, life: Life) -> Sample:
        assert life.glue is not None, "the member has started"
        pointers, sample = life.glue.pointers, {}
        given = {*pointers, "role_value"} if "role" in pointers else {*pointers}
        guesses = [(part, path) for part, path in candidates(life.node) if part not in given]
        for part, path in [*((part, None) for part in pointers if pointers[part]), *guesses]:
            try:
                value = part == "compaction" or follow(life.node, path or pointers[part])
                sample[part, path] = _copy(part, value)
            except Exception as error:  # noqa: BLE001 - whatever the user's attribute raises
                if path is None:
                    self.problems[part] = f"{type(error).__name__}: {located(error)}"
        self.samples.append(sample)
        return sample

    def sample_all(self) -> list[Sample]:
        """Return a sample of each member that has started."""
        results: list[Any] = []
        for process in self.running:
            if process.core.node is not None:
                process.core.call(partial(self._sample, process.core), results.append)
        for _ in range(100):
            self.run_for(_MS if not results else 100 * _MS)
            if len(results) == sum(process.core.node is not None for process in self.running):
                break
        return [result for result in results if isinstance(result, dict)]


@contextmanager
def _noticing[WorldT: HostedWorld](world: WorldT) -> Iterator[WorldT]:
    """Close a world after its run, and pass on to the implementation what has gone wrong in it."""
    with closing(world):
        yield world
        survived = list(world.survived())
    world.implementation.violations += (*world.accepted.values(), *survived)


def _copy(part: str, value: Any) -> Any:
    if part == "log":
        return entries_of(value)
    if part in {"role", "role_value"}:
        return role_key(value)
    return vote_key(value) if part == "vote" else plain_number(value)


def learn_imports(implementation: "HostedRaft") -> None:
    """Start one member alone, so that the others need not import its libraries in vain."""
    with closing(_SurveyWorld(implementation, 3)) as world, suppress(BadGlue):  # see `survey`
        world.steps_max = _STEPS_ALONE
        world.member(1).start()
        while world.now_ns < _ALONE_NS and world.running and not world.is_exhausted:
            world.run_for(_MS + world.now_ns)
            implementation.libraries.learn_from(process.core.program for process in world.running)
            if not implementation.libraries:
                break


def survey(implementation: "HostedRaft", members: int) -> Survey:
    """Run a cluster without faults, and find out how its members keep their state.

    Raises:
        BadGlue: the members cannot be started, or ``STATE`` points to nothing.
    """
    with _noticing(_SurveyWorld(implementation, members)) as world:
        world.steps_max, leader_ns, end_ns = _STEPS_ENOUGH, 0, _PATIENCE_NS
        world.begin()
        span_ns, start_ns, latest = 20 * _MS, 0, world.sample_all()
        while world.now_ns < end_ns and world.running and not world.is_exhausted:
            lengths = (len(logs[0]) for logs in _columns(latest, "log").values())
            if max(lengths, default=0) > _OLD_ENTRIES_MAX and (leftovers := world.leftovers()):
                raise BadGlue(f"{implementation.name} cannot be tested: {leftovers}")
            replicated = max(world.clients.acknowledged, _replicated(latest))
            start_ns = start_ns or (world.now_ns if replicated else 0)
            if replicated >= _COMMANDS or world.cannot_start():
                break
            if not leader_ns and 0 in map(_rank, _columns(latest, "role").values()):
                leader_ns, end_ns = world.now_ns, min(end_ns, _LEADER_NS + 5 * world.now_ns)
            # The timeout is probably long by now, so members that poll may sleep longer.
            world.timeout_ns = max(world.timeout_ns, world.now_ns // 2)
            for process in world.running:
                world.clients.write(process)
            world.run_for(span_ns)
            span_ns += 0 if replicated else span_ns // 3
            latest = world.sample_all()
        world.steps_max += _STEPS_MAX
        steps = world.steps
        for span_ns in [world.now_ns // 10] * 10:  # so that all have committed everything
            world.run_for(span_ns if start_ns and world.steps < steps + _STEPS_ENOUGH else 0)
        world.steps_max += _STEPS_MAX
        latest = world.sample_all() or world.samples[-1:]
        if world.refusals and not start_ns:
            raise BadGlue(f"{implementation.name} cannot be tested: {next(iter(world.refusals))}")
        if world.ending is not None and not latest:
            ending = describe_exception(world.ending)
            raise BadGlue(f"{implementation.name} ends right after its start:\n{ending}")
        if world.glue is None or any(process.core.node is None for process in world.running):
            why = "; ".join(world.causes()) or "yield the member before the call that runs forever"
            places = {at(one.lines): None for one in stacks_of(world) if one.lines}
            waits = "".join(f"\nA thread or a task waits{place}" for place in places)
            raise BadGlue(f"start() of {implementation.name} does not return: {why}{waits}")
        for part, pointer in world.glue.pointers.items():
            if pointer and not any((part, None) in sample for sample in latest):
                raise BadGlue(
                    f"STATE[{part!r}] cannot be read: {world.problems.get(part)}; "
                    "correct that entry of STATE"
                )
        implementation.libraries.learn_from(process.core.program for process in world.running)
        return Survey(
            _layout_of(world.samples, latest),
            members,
            start_ns // _MS,
            leader_ns // _MS,
            answers=world.clients.acknowledged > 0,
            reads=world.glue.read is not None,
            saves=bool(world.written()),
            timeout=world.glue.election_timeout,
            sends_messages=world.network.sent > 0,
            tolerated=tuple(world.refusals),
            errors=world.causes(),
            shadowed=world.glue.shadowed(),
            uses_peers=world.glue.uses_peers(),
            leftovers=world.leftovers(),
            turned_off=tuple(part for part, pointer in world.glue.pointers.items() if not pointer),
        )


def _columns(samples: Sequence[Sample], part: str) -> dict[Path | None, list[Any]]:
    """Return the values of each place of a part that all samples have; a vote may be missing."""
    needed = any if part == "vote" else all
    return {
        path: [sample.get((kind, path)) for sample in samples]
        for one in samples
        for kind, path in one
        if kind == part and needed((kind, path) in sample for sample in samples)
    }


def _commands(log: list[Any]) -> int:
    return sum(bool(commands_in(entry)) for entry in log)


def _replicated(latest: Sequence[Sample]) -> int:
    """Return the number of commands that most members have in a log."""
    logs = _columns(latest, "log").values()
    return max((sorted(map(_commands, column))[len(column) // 2] for column in logs), default=0)


def _layout_of(samples: Sequence[Sample], latest: Sequence[Sample]) -> Layout:
    """Choose a place for each part: the first that has behaved like it, or else the first."""
    paths: dict[str, Path | None] = {}

    def first_value(part: str, path: Path | None) -> Any:
        return next(sample[part, path] for sample in samples if (part, path) in sample)

    for part in ("term", "commit_index", "first_index", "vote"):
        columns = {
            path: column
            for path, column in _columns(latest, part).items()
            if all(
                " at 0x" not in str(value) if part == "vote" else type(value) in (int, type(None))
                for value in column
            )
            and (part != "vote" or "True" not in column)
        }
        changed = [path for path in columns if {*columns[path]} != {first_value(part, path)}]
        # Of several copies, such as one in a class for the disk, some may lag behind.
        if part == "term":
            changed = [path for path in changed if len({*columns[path]}) == 1] or changed
        elif part == "vote":
            changed.sort(key=lambda path: (path or ())[:-1] != (paths.get("term") or ())[:-1])
        if columns:
            paths[part] = [*changed, *columns][0]
    roles: Mapping[str, Role] = {}
    for path, column in sorted(_columns(latest, "role").items(), key=lambda item: _rank(item[1])):
        if _rank(column) < 3:
            paths["role"], roles = path, _roles_of(column)
            if column[0] in ("True", "False") and (flags := _columns(latest, "candidacy")):
                paths["candidacy"] = next(iter(flags))
            break
    paths |= {} if "role" in paths else _role_by_values(samples, latest)
    terms = _columns(latest, "term").get(paths.get("term", ()), [None])
    shape, other_logs = None, []
    # The log that the protocol works on may lie deeper than a copy, such as a cache of the disk.
    usual = [(*map(plain_name, (paths.get("commit_index") or ())[:-1]), name) for name in LOG]
    places = _columns(latest, "log")
    for path in sorted(places, key=lambda path: tuple(map(plain_name, path or ())) not in usual):
        logs = [sample["log", path] for sample in samples if ("log", path) in sample]
        if (found := LogShape.of(logs, max(terms, key=bool))) and shape is None:
            paths["log"], shape = path, found
        elif found and path:
            other_logs.append(".".join(path))
    if shape is None:
        paths.pop("commit_index", None)
        paths.pop("first_index", None)
    elif snapshots := _columns(latest, "compaction"):
        paths["compaction"] = next(iter(snapshots))
    commit, log = (("commit_index", paths.get("commit_index", ())), ("log", paths.get("log", ())))
    # No member may have committed more than it has, and at times one has committed all of it.
    offsets = [
        len(sample[log]) - sample[commit]
        for sample in samples
        if log in sample and sample.get(commit) is not None
    ]
    # If `start` returns only after the election, the first vote that is seen is a real one.
    is_late = "term" in paths and first_value("term", paths["term"]) in filter(None, terms)
    no_vote = first_value("vote", paths["vote"]) if "vote" in paths and not is_late else None
    # Lower offsets are those of compacted logs.
    first_offsets = [offset for offset in offsets if offset >= min(0, offsets[0] - 1)]
    return Layout(
        paths,
        roles,
        no_vote,
        shape,
        commit_offset=min(first_offsets, default=0),
        first_index=(first_value("first_index", None) or 0) if "first_index" in paths else 0,
        other_logs=tuple(other_logs),
    )


def _role_by_values(samples: Sequence[Sample], latest: Sequence[Sample]) -> dict[str, Path | None]:
    """Return the path of a role with any name; unlike a setting, it has to show an election."""
    for path, column in _columns(latest, "role_value").items():
        at_first = (one.get(("role_value", path), "") for one in samples[: len(latest)])
        if _rank(column) == 0 and Role.LEADER not in map(named_role, at_first):
            return {"role": path}
    return {}


def _rank(column: list[str]) -> int:
    """Return how well the values of a cluster fit a role: 0 is the best, and 3 not at all."""
    if column.count("True") > 1 or "None" in column:  # such as the leader's address
        return 3
    roles = [named_role(key) for key in column]
    if all(roles) and column[0] not in ("True", "False"):
        return 0 if roles.count(Role.LEADER) == 1 else 2
    return 1 if _roles_of(column) or Role.LEADER in roles else 3


def _roles_of(column: list[str]) -> dict[str, Role]:
    """Return the roles of values such as numbers: the leader's is the one that no other has."""
    counts = Counter(column).most_common()
    if any(map(named_role, column)) or len(counts) != 2 or counts[1][1] != 1:
        return {}
    return {counts[0][0]: Role.FOLLOWER, counts[1][0]: Role.LEADER}


def failover_ms(implementation: "HostedRaft", found: Survey) -> int | None:
    """Return the election timeout, by the time until a leader is replaced; None if none is."""
    waits: list[int] = []
    knobs = Knobs(members=found.members, load_ms=0)
    start_ns = (found.start_ms or found.leader_ms) * _MS
    patience_ns = min(_PATIENCE_NS, max(_PATIENCE_NS // 5, 20 * start_ns))
    with _noticing(HostedWorld(implementation, knobs, 1)) as world, suppress(Broken):
        world.acceptance = _ALL
        world.steps_max = _STEPS_MAX
        world.timeout_ns = max(world.timeout_ns, start_ns // 2)
        world.begin()
        world.run_for(2 * start_ns)
        while (leader := world.leader()) is not None:
            others = [process for process in world.running if process is not leader]
            links = [(leader.member, other.member) for other in others]
            began_ns, before = world.now_ns, _roles_and_terms(others)
            world.network.cut(
                cut := Effect(Kind.ISOLATE), [*links, *(link[::-1] for link in links)]
            )
            while _roles_and_terms(others) == before:
                if world.now_ns - began_ns > patience_ns or world.is_exhausted:
                    return _timeout_ms(waits)
                world.run_for(max(_MS, (world.now_ns - began_ns) // 20))
            waits.append(world.now_ns - began_ns)
            if len(waits) == _FAILOVERS or world.steps > 2 * _STEPS_ENOUGH:
                break
            world.network.mend(cut)
            world.run_for(max(6 * waits[-1], 1000 * _MS))
    return _timeout_ms(waits)


def _timeout_ms(waits: list[int]) -> int | None:
    return max(10, round(median(waits) / _FIRST_OF_TWO / _MS)) if waits else None


def _roles_and_terms(processes: Sequence[Process]) -> list[tuple[Role, int] | None]:
    views = [process.view for process in processes]
    return [None if view is None else (view.role, view.term) for view in views]
