"""The result of a run, and its JSON object."""

from collections.abc import Iterable
from pathlib import Path
from typing import Any

import attrs

from kactors.evidence.acceptance import NOTHING_ACCEPTED, Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import (
    Coverage,
    Evidence,
    Judgement,
    Verdict,
    fault_took_effect,
    judge,
)
from kactors.faults.injector import Counts
from kactors.interpreter import classes
from kactors.scenario.runner.logs import LogTail, SourceLog
from kactors.scenario.runner.timeline import GoalOutcome, Timeline
from kactors.scenario.scenario import Scenario
from kactors.scenario.shipped import replay_command
from kactors.scenario.why.explanation import Explanation
from kactors.scenario.why.pods import PodFate
lazy from kactors.scenario.runner.event_list import events_of


@classes.frozen
class Violation:
    """A violated goal or invariant.

    Attributes:
        by: the checker that objects: ``goal``, ``liveness``, ``bug``, or the name of an oracle.
        signature: the text that identifies the violation when its details change.
        text: a description of the promise and of its violation; a `Notice` if the signature does
            not identify the cause.
        at_s: scenario time.
        why: the fates of the pods that the text names.
        logs: the last lines of the containers and programs that are involved.
        explanation: its trigger, what keeps it from ending, and the fields to change.
        names_scenario: whether its id has the name of the scenario. That of a deadlock, for
            example, is the same wherever the program runs.
    """

    by: str
    signature: str
    text: str
    at_s: float
    why: tuple[PodFate, ...] = ()
    logs: tuple[LogTail, ...] = ()
    explanation: Explanation = attrs.field(factory=Explanation)
    names_scenario: bool = True

    @property
    def goal(self) -> str:
        """The name of the violated goal; empty for other violations."""
        return self.signature.partition(": ")[2] if self.by == "goal" else ""

    @property
    def finding(self) -> Notice:
        """The violation with its code and its fields, apart from the name of its scenario."""
        if isinstance(self.text, Notice):
            return self.text
        if self.by == "goal":
            return Notice("goal-violated", self.text, goal=self.goal)
        promise = self.signature.partition(": ")[2].replace(":", "")
        return Notice("invariant-violated", self.text, check=self.by, invariant=promise)

    def finding_in(self, scenario: str) -> Notice:
        """Return the violation with the id by which it can be accepted in a scenario."""
        return self.finding.within(scenario=scenario) if self.names_scenario else self.finding

    def details(self) -> list[str]:
        """Return the explanation and the logs as lines for a terminal."""
        logs = (line for tail in self.logs for line in tail.text_lines())
        return [*self.explanation.lines(), *logs]

    def as_json(self) -> dict[str, Any]:
        """Return the JSON object, without the id and the code; see the manual."""
        own = attrs.asdict(
            self, filter=attrs.filters.exclude("why", "explanation", "names_scenario")
        )
        why = [fate.as_json() for fate in self.why]
        return own | {"why": why, "explanation": self.explanation.as_json()}


@classes.frozen(kw_only=True)
class Outcome:
    """The result of one run.

    Attributes:
        scenario: the scenario as it was run, with the plan of a storm.
        violations: the violations in the order of time.
        digest: the digest of all messages; empty for live runs.
        virtual_s: the duration of the run; that of a simulated one is virtual.
        wall_s: the real duration.
        faults: the numbers of planned, started and effective faults by kind.
        probes: the number of hits of each probe.
        replay: the token.
        timeline: the state of each second, and all events.
        file: the file of the scenario, if any.
        about: the docstring of the scenario's file.
        command: repeats the run, if its token is not enough: the faults were from another file.
        interrupted: the run was ended before its time; it did not hold, even without a violation.
        real_images: the images of pods whose containers were real programs.
        explanations: the fates of the pods that ``--why`` names.
        explanation: one explanation for those pods.
        pods: the fates of pods that ended, restarted or did not run since time 0.
        simulated_images: the images of the other pods outside ``kube-system``.
        coverage: what the run has tested.
        strict: whether warnings make the run inconclusive.
        acceptance: the findings, gaps and warnings that are known, and do not fail the run.
        logs: the logs of all containers and programs.
        out_of_time: whether it was the time limit that has ended an ``interrupted`` run.
    """

    scenario: Scenario
    seed: int
    violations: tuple[Violation, ...]
    goals: tuple[GoalOutcome, ...]
    digest: str
    events: int
    virtual_s: float
    wall_s: float
    faults: dict[str, Counts]
    probes: dict[str, int]
    replay: str
    timeline: Timeline
    file: Path | None = None
    about: str = ""
    command: str = ""
    interrupted: bool = False
    real_images: tuple[str, ...] = ()
    explanations: tuple[PodFate, ...] = ()
    explanation: Explanation = attrs.field(factory=Explanation)
    pods: tuple[PodFate, ...] = attrs.field(default=(), repr=False)
    simulated_images: tuple[str, ...] = ()
    coverage: Coverage = attrs.field(factory=Coverage)
    strict: bool = False
    acceptance: Acceptance = NOTHING_ACCEPTED
    logs: tuple[SourceLog, ...] = attrs.field(default=(), repr=False, eq=False)
    out_of_time: bool = False

    @property
    def summary(self) -> str:
        """The first paragraph of the scenario's description, on one line."""
        return " ".join(self.about.strip().partition("\n\n")[0].split())

    @property
    def again(self) -> str:
        """The shell command that repeats the run."""
        scenario = self.scenario
        command = self.command or replay_command(
            self.replay, scenario.name, self.file, scenario.image_paths
        )
        # Otherwise the repetition would end at an accepted violation.
        accepted = (f"--accept={finding.id}" for finding in self.judgement.accepted_findings)
        return " ".join((command, *accepted))

    @property
    def real_time(self) -> bool:
        """True if the run used a live cluster, and so cannot be repeated exactly."""
        return not self.digest

    @property
    def detail(self) -> str:
        """The level of detail at which the run took place; ``live`` for one in real time."""
        return "live" if self.real_time else self.scenario.topology.detail

    @property
    def lean(self) -> bool:
        """True if Events and brief statuses were not stored."""
        return self.scenario.topology.lean and not self.real_time

    @property
    def detail_text(self) -> str:
        """The level of detail for people, with the reason if it is not the requested one."""
        text = f"detail: {self.detail}"
        if self.scenario.exact_because:
            text += f", because {self.scenario.exact_because}"
        if self.lean:
            text += " (lean: no Events and no brief statuses were stored)"
        return text

    @property
    def verdict(self) -> Verdict:
        """``held``, ``violated`` or ``inconclusive``."""
        return self.judgement.verdict

    def finding_of(self, violation: Violation) -> Notice:
        """Return a violation of this run with the id by which it can be accepted."""
        return violation.finding_in(self.scenario.name)

    @property
    def new_violations(self) -> list[Violation]:
        """The violations that are not accepted."""
        return [one for one in self.violations if not self.acceptance.accepts(self.finding_of(one))]

    @property
    def fault_evidence(self) -> tuple[Evidence, ...]:
        """The evidence that a fault took effect, unless the scenario tests steps or a load."""
        if not self.coverage.faults_listed or self.timeline.steps or self.scenario.load:
            return ()
        has_struck = any(span.has_struck for span in self.timeline.faults)
        return (fault_took_effect(observed=has_struck),)

    @property
    def judgement(self) -> Judgement:
        """The verdict with its reason, its notices and its exit status."""
        # The random faults of one seed may well miss. A hunt needs one that does not.
        evidence = () if self.coverage.random_faults else self.fault_evidence
        return judge(
            {self.scenario.name: self.coverage.requiring(*evidence)},
            findings=map(self.finding_of, self.violations),
            acceptance=self.acceptance,
            interrupted=self.interrupted,
            out_of_time=self.out_of_time,
            strict=self.strict,
        )

    @property
    def warnings(self) -> tuple[Notice, ...]:
        """The gaps and the warnings: a sentence for each untested part, and for each limit."""
        return self.coverage.warnings

    def with_warnings(self, warnings: Iterable[Notice]) -> "Outcome":
        """Return the outcome with further gaps and warnings."""
        untested = {**{str(warning): warning for warning in warnings}, **self.coverage.untested}
        return attrs.evolve(self, coverage=attrs.evolve(self.coverage, untested=untested))

    @property
    def signature(self) -> str:
        """The signature of the first violation; empty if there is none."""
        return self.violations[0].signature if self.violations else ""

    def beginning_with(self, signature: str) -> "Outcome":
        """Return the outcome with the violations of one signature, or id, before the others."""
        ordered = sorted(
            self.violations,
            key=lambda one: signature not in {one.signature, self.finding_of(one).id},
        )
        return attrs.evolve(self, violations=tuple(ordered))

    @property
    def ratio(self) -> float:
        """The ratio of virtual to real time."""
        return self.virtual_s / self.wall_s if self.wall_s else 0.0

    def as_json(self) -> dict[str, Any]:
        """Return the JSON object of ``kactors run --json``; see the manual."""
        return {
            "scenario": self.scenario.name,
            "about": self.summary,
            "seed": self.seed,
            **self.judgement.as_json(),
            "complete": not self.interrupted,
            "violations": [
                one.as_json() | {"id": self.finding_of(one).id, "code": one.finding.code}
                for one in self.violations
            ],
            "goals": [attrs.asdict(goal) for goal in self.goals],
            "steps": [attrs.asdict(step) for step in self.timeline.steps],
            "why": [fate.as_json() for fate in self.explanations],
            "explanation": self.explanation.as_json(),
            "detail": self.detail,
            "exact_because": self.scenario.exact_because or None,
            "lean": self.lean,
            "digest": self.digest,
            "events": self.events,
            "virtual_s": round(self.virtual_s, 3),
            "wall_s": round(self.wall_s, 3),
            "ratio": round(self.ratio, 1),
            "availability": [row.as_json() for row in self.timeline.availability],
            "log": [attrs.asdict(event) for event in events_of(self)],
            "faults": {kind: attrs.asdict(counts) for kind, counts in self.faults.items()},
            "probes": dict(sorted(self.probes.items())),
            "real_images": list(self.real_images),
            "simulated_images": list(self.simulated_images),
            "replay": self.replay,
            "replay_command": self.again,
            "plan": self.scenario.plan.to_python(),
            "knobs": dict(self.scenario.topology.knobs),
        }
