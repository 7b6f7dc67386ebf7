"""The result of a run, and its JSON object."""

from collections.abc import Iterable
from pathlib import Path
from typing import Any, Literal

import attrs

from kactors import classes
from kactors.evidence.verdict import Coverage, Judgement, judge
from kactors.faults.injector import Counts
from kactors.scenario.runner.logs import LogTail, SourceLog
from kactors.scenario.runner.timeline import GoalOutcome, Timeline
from kactors.scenario.scenario import Scenario
from kactors.scenario.shipped import replay_command
from kactors.scenario.why.pods import Explanation

Verdict = Literal["held", "violated", "inconclusive", "interrupted"]


@classes.frozen
class Violation:
    """A violated goal or invariant.

    Attributes:
        by: the checker that objects: ``goal``, ``liveness``, ``bug``, or the name of an oracle.
        signature: the text that identifies the violation when its details change.
        text: a description of the promise and of its violation.
        at_s: scenario time.
        why: the explanations of the pods that the text names.
        logs: the last lines of the containers and programs that are involved.
    """

    by: str
    signature: str
    text: str
    at_s: float
    why: tuple[Explanation, ...] = ()
    logs: tuple[LogTail, ...] = ()

    def details(self) -> list[str]:
        """Return the explanations and the logs as lines for a terminal."""
        why = [line for explanation in self.why for line in explanation.lines()]
        return why + [line for tail in self.logs for line in tail.text_lines()]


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
        pods: the explanations of pods that ended, restarted or did not run since time 0.
        simulated_images: the images of the other pods outside ``kube-system``.
        coverage: what the run has tested.
        strict: whether warnings make the run inconclusive.
        logs: the logs of all containers and programs.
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
    explanations: tuple[Explanation, ...] = ()
    pods: tuple[Explanation, ...] = attrs.field(default=(), repr=False)
    simulated_images: tuple[str, ...] = ()
    coverage: Coverage = attrs.field(factory=Coverage)
    strict: bool = False
    logs: tuple[SourceLog, ...] = attrs.field(default=(), repr=False, eq=False)

    @property
    def summary(self) -> str:
        """The first paragraph of the scenario's description, on one line."""
        return " ".join(self.about.strip().partition("\n\n")[0].split())

    @property
    def again(self) -> str:
        """The shell command that repeats the run."""
        scenario = self.scenario
        return self.command or replay_command(
            self.replay, scenario.name, self.file, scenario.image_paths
        )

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
        reason = self.scenario.exact_because
        lean = " (lean: no Events and no brief statuses were stored)" * self.lean
        return f"detail: {self.detail}{f', because {reason}' if reason else ''}{lean}"

    @property
    def verdict(self) -> Verdict:
        """``held``, ``violated`` or ``inconclusive``; ``interrupted`` is a kind of the last."""
        return "interrupted" if self.interrupted and not self.violations else self.judgement.verdict

    @property
    def judgement(self) -> Judgement:
        """The verdict with its reason, its warnings and its exit status."""
        violated = bool(self.violations)
        return judge(
            self.coverage, violated=violated, interrupted=self.interrupted, strict=self.strict
        )

    @property
    def warnings(self) -> tuple[str, ...]:
        """A sentence for each part that was not tested, and for each limit that was met."""
        return self.coverage.warnings

    def with_warnings(self, warnings: Iterable[str]) -> "Outcome":
        """Return the outcome with further parts that were not tested."""
        untested = {warning: warning for warning in warnings} | self.coverage.untested
        return attrs.evolve(self, coverage=attrs.evolve(self.coverage, untested=untested))

    @property
    def signature(self) -> str:
        """The signature of the first violation; empty if there is none."""
        return self.violations[0].signature if self.violations else ""

    def beginning_with(self, signature: str) -> "Outcome":
        """Return the outcome with the violations of one signature before the others."""
        ordered = sorted(self.violations, key=lambda violation: violation.signature != signature)
        return attrs.evolve(self, violations=tuple(ordered))

    @property
    def ratio(self) -> float:
        """The ratio of virtual to real time."""
        return self.virtual_s / self.wall_s if self.wall_s else 0.0

    def as_json(self) -> dict[str, Any]:
        """Return the JSON object of ``kactors run --json``; see the manual."""
        from kactors.scenario.runner.event_list import events_of

        return {
            "scenario": self.scenario.name,
            "about": self.summary,
            "seed": self.seed,
            **self.judgement.as_json(),
            "verdict": self.verdict,
            "violations": [attrs.asdict(violation) for violation in self.violations],
            "goals": [attrs.asdict(goal) for goal in self.goals],
            "steps": [attrs.asdict(step) for step in self.timeline.steps],
            "why": [explanation.as_json() for explanation in self.explanations],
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
