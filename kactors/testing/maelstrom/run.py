"""Test runs of programs, with their results and files."""

from __future__ import annotations

import os
import re
import shutil
import sys
from contextlib import suppress
from functools import reduce
from typing import Any, Final
lazy from collections.abc import Callable, Iterator, Mapping, Sequence
lazy from pathlib import Path

import attrs
import orjson

from kactors.checking.events import Event, event_as_json
from kactors.console.git_ignore import make_ignored_folder
from kactors.console.redaction.documents import redact_data, redact_document
from kactors.console.redaction.known import redact
from kactors.console.safe_output import NewFile, replace_files, reports_unwritten
from kactors.evidence.notice import Notice, without_details
from kactors.evidence.verdict import Coverage, Evidence, fault_took_effect
from kactors.faults import FaultPlan, to_yaml
from kactors.runtime.random import stream
from kactors.search import Subject, items_of
from kactors.search.signatures import LAST_WORDS, refined
from kactors.testing.evidence import (
    AcceptingOutcome,
    add_by_signature,
    history_decided,
    history_limits,
)
from kactors.testing.maelstrom.cluster import Cluster
from kactors.testing.maelstrom.messages import json_text
from kactors.testing.maelstrom.process import end_of
from kactors.testing.maelstrom.untested import (
    links_not_needed,
    on_unused_links,
    ran_in_real_time,
    untested_faults,
)
from kactors.testing.maelstrom.workloads import WORKLOADS
from kactors.testing.maelstrom.workloads.workload import Finding, OperationHistory
lazy from kactors.faults.injector import Counts
lazy from kactors.testing.maelstrom.settings import Settings

#: The advice for each code of a finding. The checkers say only what has happened, because the
#: signature by which a replay file recognizes a failure is made from that text. The advice is added
#: afterwards, and so can change between releases.
_ADVICE: Final[Mapping[str, str]] = {
    "availability-too-low": "Answer more requests during faults, or lower --availability",
    "clients-stalled": (
        "Look in the nodes' logs for a request that was never answered; --log-stderr prints more "
        "of them"
    ),
    "duplicate-value": "Check that retries, restarts and other nodes cannot repeat a value",
    "inconsistent-offsets": "Let the nodes agree on each offset before they use it",
    "lost-write": "Acknowledge a write only when it is stored, and retry its replication",
    "no-final-read": "Check that the nodes answer again once the faults have ended",
    "nonmonotonic-poll": "Return the messages in order, from the requested offset on",
    "nonmonotonic-send": "Give each message a higher offset than all earlier ones of its log",
    "not-linearizable": "Let each operation see all writes that were acknowledged before it began",
    "operation-never-succeeded": "Check the handler of that request",
    "poll-skip": "Return a message only when all earlier ones of its log can be returned, too",
    "unseen-write": "Check that polls return all acknowledged messages",
    "unsent-value": "Store only the values of requests that were not refused",
    "wrong-echo": "Answer each request with its own `echo`",
    "wrong-sum": "Check that each acknowledged addition counts exactly once on every node",
}


@attrs.frozen(kw_only=True)
class MaelstromOutcome(AcceptingOutcome):
    """The result of a test.

    Attributes:
        settings: the settings of the run.
        problems: the problems; empty if the program has passed.
        facts: numbers about the run.
        events: the history.
        virtual_s: how long it took in virtual time.
        real_time: whether the programs had the machine's clocks, so that the test took as long.
        faults: the numbers of planned, started and effective faults by kind.
        limits: the limits of the simulation and of the checker that the test has met.
        untested: a gap for each fault that the user has asked for, and that had no effect.
        on_unused_links: the classes of faults that were tested without affecting a message.
        signatures, undecided: as in `Finding`.
        is_complete: whether the run has reached its end, so that its history was checked.
        unwritten: why its files could not be written; empty if they were.
    """

    settings: Settings
    problems: tuple[Notice, ...]
    facts: dict[str, Any]
    events: tuple[Event, ...]
    plan: FaultPlan
    virtual_s: float
    real_time: bool
    faults: dict[str, Counts] = attrs.field(factory=dict)
    limits: tuple[Notice, ...] = ()
    untested: dict[str, Notice] = attrs.field(factory=dict)
    on_unused_links: tuple[str, ...] = ()
    signatures: dict[str, str] = attrs.field(factory=dict)
    undecided: int = 0
    is_complete: bool = True
    unwritten: str = ""

    @property
    def findings(self) -> list[Notice]:
        """All violations."""
        return list(self.problems)

    @property
    def coverage(self) -> Coverage:
        """The parts that the run has tested."""
        started = sum(counts.fired for counts in self.faults.values())
        real_time = [ran_in_real_time(self.plan)] if self.real_time else []
        unused = [*map(links_not_needed, self.on_unused_links)]
        if self.requests:
            idle = "no request was answered: check that the nodes reply, and set 'in_reply_to'"
        else:
            idle = "the clients made no request: give a longer --time-limit, or a higher --rate"
        return Coverage(
            faults_listed=len(self.plan),
            faults_started=started,
            random_faults=self.settings.plan is None,
            untested=self.untested,
            limits=(*self.limits, *real_time, *unused, *history_limits(self.accepted_findings)),
            ended_early=bool(self.new_findings),
            evidence=(
                Evidence(
                    "run-completed",
                    "no run has reached its end: "
                    "fix the failure that ended the runs, even if it is accepted; "
                    "to see it in full, run without its --accept",
                    self.is_complete,
                ),
                Evidence("operation-acknowledged", idle, self.answered > 0),
                history_decided(self.undecided),
                *([fault_took_effect(observed=True)] if unused else []),
            ),
        )

    @property
    def schedule(self) -> Settings:
        """The settings with the drawn faults, which reproduce the run."""
        return attrs.evolve(self.settings, plan=self.plan)

    @property
    def requests(self) -> int:
        """The number of requests."""
        return int(self.facts["requests"])

    @property
    def answered(self) -> int:
        """The number of answered requests."""
        return int(self.facts["answered"])

    @property
    def violation(self) -> Notice | None:
        """The first violation."""
        return self.problems[0] if self.problems else None

    @property
    def violations(self) -> dict[str, Notice]:
        """The first problem with each signature."""
        violations: dict[str, Notice] = {}
        for problem in self.problems:
            signature = self.signatures.get(problem, _signature_of(problem))
            add_by_signature(violations, signature, problem)
        return violations


def _with_advice(finding: Notice) -> Notice:
    """Return a finding with the advice for its code, if there is any."""
    advice = _ADVICE.get(finding.code)
    return finding if advice is None else finding.reworded(f"{finding}. {advice}")


def _signature_of(problem: str) -> str:
    """Return the signature of a problem whose checker has given none."""
    cause = LAST_WORDS.search(problem)  # in the output of a node that has crashed
    lines = cause[0].splitlines() if cause else ()  # Rust says why on a second line
    return reduce(refined, map(without_details, lines), without_details(problem)) or "a problem"


def _unread_nodes(cluster: Cluster) -> Iterator[Notice]:
    """Yield a notice for each node whose final reads have failed."""
    for node in () if cluster.ended_early else sorted(cluster.clients.unread_nodes):
        text = (
            f"the final reads of {node} failed, so its state was not checked: "
            "look in its log for the reason, and let it answer again once the faults have ended"
        )
        is_excused = cluster.has_broken_disk(node) or node in cluster.exited
        yield Notice("node-not-checked", text, case="excused" if is_excused else "")


class ProgramSubject(Subject["Settings", MaelstromOutcome]):
    """A program as a subject of the engine; its tests differ in their seeds.

    Args:
        settings: the settings of the test with seed 0; its folder gets one for each test.
    """

    parts = (items_of("plan"),)
    sums = ("requests", "answered")
    together = 1
    returns_outcomes = True
    limit_s = 3600.0

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self.name = settings.workload
        self._being_shrunk: dict[Path, str | None] = {}

    def draw(self, seed: int, number: int) -> Settings:
        """Return the settings of a test."""
        folder = self._settings.folder / f"{self.name}-{seed + number}"
        # Without stalls, which would change the latencies that the results report.
        return attrs.evolve(self._settings, seed=seed + number, folder=folder, timing="varied")

    def run(self, schedule: Settings) -> MaelstromOutcome:
        """Run a test; its folder replaces that of an earlier one when it is complete."""
        folder = schedule.folder
        new = folder.with_name(f".{folder.name}.new")
        shutil.rmtree(new, ignore_errors=True)  # left by a process that was killed
        with suppress(OSError):  # the start of the first node reports it
            make_ignored_folder(new)
        try:
            outcome = run_test(attrs.evolve(schedule, folder=new))
            signature = self.signature(outcome)
            if self._being_shrunk.get(folder, signature) == signature:
                try:
                    _write_results(outcome)
                    _replace_folder(folder, new)
                except OSError as problem:  # in a worker, which cannot set the exit status
                    outcome = attrs.evolve(outcome, unwritten=problem.strerror or str(problem))
        finally:
            shutil.rmtree(new, ignore_errors=True)
        return attrs.evolve(outcome, settings=schedule)

    def quicker(self, outcome: MaelstromOutcome) -> Callable[[Settings], Settings]:
        """Note that a failure is shrunk: tries without it must not replace its folder."""
        self._being_shrunk[outcome.settings.folder] = self.signature(outcome)
        return super().quicker(outcome)

    def can_shrink(self, outcome: MaelstromOutcome) -> bool:
        """Return False in real time, in which each run takes as long as the first."""
        return len(outcome.plan) > 1 and not outcome.real_time

    def signature(self, outcome: MaelstromOutcome) -> str | None:
        """Return the first violation without names and numbers."""
        return next(iter(outcome.violations), None)

    def accepting(self, schedule: Settings, ids: Sequence[str]) -> Settings:
        """Return a schedule whose run also goes on after these findings."""
        return attrs.evolve(schedule, accepted=(*schedule.accepted, *ids))

    def finding(self, outcome: MaelstromOutcome) -> Notice:
        """Return the first problem."""
        return outcome.problems[0]

    def further_violations(self, outcome: MaelstromOutcome) -> dict[str, Notice]:
        """Return the problems besides the first."""
        return dict(list(outcome.violations.items())[1:])


def _replace_folder(folder: Path, new: Path) -> None:
    """Put a new folder in the place of another; the earlier one is removed only afterwards."""
    if not folder.exists():
        new.rename(folder)
        return
    earlier = folder.with_name(f"{folder.name}.replaced-{os.getpid()}")
    try:
        folder.rename(earlier)
        new.rename(folder)
    finally:
        if not folder.exists():
            earlier.rename(folder)
        shutil.rmtree(earlier, ignore_errors=True)


def run_test(settings: Settings) -> MaelstromOutcome:
    """Test a program as a cluster with a workload and faults; check the clients' results."""
    workload = WORKLOADS[settings.workload](settings, stream(settings.seed, "workload"))
    cluster = Cluster(settings, workload)
    try:
        cluster.run()
        faults = {} if cluster.injector is None else cluster.injector.counts()
        untested = untested_faults(cluster, settings)
        needless = tuple(dict.fromkeys(fault.kind for fault in on_unused_links(cluster)))
    finally:
        cluster.close()
    events = tuple(cluster.clients.history)
    history = OperationHistory(events, cluster.clients.final_from)
    finding, never_done = Finding(()), []
    if not cluster.ended_early:
        finding, never_done = workload.check(history), list(history.never_done())
    signatures = {str(text): re.sub(r"\d+", "the", text.partition(";")[0]) for text in never_done}
    asked = sum(event.type == "invoke" for event in events)
    answered = sum(event.type == "ok" for event in events)
    problems = [*cluster.failures.values(), *never_done, *finding.problems]
    if asked and settings.availability is not None and answered / asked < settings.availability:
        share = 1000 * answered // asked / 1000  # rounded down, so that it never shows as enough
        text = f"available for {share:.1%} of the requests, less than {settings.availability:.1%}"
        problems.append(Notice("availability-too-low", text))
    signatures |= finding.signatures
    for problem in problems:
        signatures[_with_advice(problem)] = signatures.get(problem, _signature_of(problem))
    problems = [_with_advice(problem) for problem in problems]
    facts = {
        "requests": asked,
        "answered": answered,
        **finding.facts,
        "messages between nodes": cluster.between_nodes,
        "per request": round(cluster.between_nodes / max(1, asked), 2),
    }
    return MaelstromOutcome(
        settings=settings,
        problems=tuple(problems),
        facts=facts,
        events=events,
        plan=FaultPlan() if cluster.injector is None else cluster.injector.plan,
        virtual_s=cluster.world.time,
        real_time=cluster.real_time,
        faults=faults,
        limits=(*cluster.world.simulation.limits_met, *_unread_nodes(cluster)),
        untested=untested,
        on_unused_links=needless,
        signatures=signatures,
        undecided=finding.undecided,
        is_complete=not cluster.ended_early,
    )


def save(outcome: MaelstromOutcome) -> None:
    """Write ``history.jsonl``, ``results.json`` and, if there were faults, ``faults.yaml``."""
    with reports_unwritten(outcome.settings.folder):
        _write_results(outcome)


def logs_of(settings: Settings, size: int = sys.maxsize) -> dict[str, str]:
    """Return what each node of a test has written to standard error, or its last bytes."""
    files = {name: settings.folder / f"{name}.log" for name in settings.nodes}
    return {
        name: end_of(file, size)
        for name, file in files.items()
        if file.is_file()  # missing if another machine ran the test
    }


def _write_results(outcome: MaelstromOutcome) -> None:
    folder = outcome.settings.folder
    make_ignored_folder(folder)  # another machine may have run it
    lines = [json_text(event_as_json(event)) for event in outcome.events]
    body = {
        "valid": not outcome.problems,
        "workload": outcome.settings.workload,
        "seed": outcome.settings.seed,
        "problems": list(outcome.problems),
        **outcome.facts,
    }
    files = [
        NewFile(folder / "history.jsonl", redact_document("\n".join(lines) + "\n")),
        NewFile(
            folder / "results.json", orjson.dumps(redact_data(body), option=orjson.OPT_INDENT_2)
        ),
    ]
    for name, log in logs_of(outcome.settings).items():  # the nodes write them by themselves
        if (shown := redact(log)) != log:
            files.append(NewFile(folder / f"{name}.log", shown))
    faults = folder / "faults.yaml"
    replace_files([*files, NewFile(faults, to_yaml(outcome.plan))] if outcome.plan else files)
    if not outcome.plan:
        faults.unlink(missing_ok=True)
