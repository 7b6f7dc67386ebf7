"""The results of a perturbation, with the evidence that a maintainer needs."""

import json
import re
from bisect import bisect_left
from collections.abc import Sequence
from contextlib import suppress
from fnmatch import fnmatchcase
from math import inf
from typing import Final

import attrs

from kactors.evidence.verdict import Coverage, Judgement, judge
from kactors.operators.observation import Observed
from kactors.operators.plans import Perturbed
from kactors.operators.stage import Trial
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.script.etcd_steps import AnyStep
from kactors.scenario.script.steps import Patch

Line = tuple[float, str]
"""A text with its scenario time."""

_FIELD: Final = re.compile(r" has (?:no )?([^ ,]+)")
_HISTORY_MAX: Final = 8
_LOG_BEFORE: Final = 4
_LOG_AFTER: Final = 3
_LOG_UNUSUAL: Final = 6
#: Words with digits, such as times and identifiers.
_VARIABLE: Final = re.compile(r"\b(?=\w*\d)\w+")
_LOG_RECENT_S: Final = 5.0
#: Lines that a program prints this soon after its first one only say that it starts.
_LOG_START_S: Final = 3.0
#: The place of a call in a stack trace of Go.
_GO_FRAME: Final = re.compile(r"\t\S+\.go:\d+")
#: The time and the place in lines of logfmt, behind which a report would cut off the message.
_LOG_PREFIX: Final = re.compile(r'\b(?:ts|time|caller|source)=(?:"[^"]*"|\S+) (?=.*\bmsg=)')
_LOG_FIELDS: Final = ("level", "log.level", "msg", "message", "error")
#: Lines with the level of errors, in the formats of zap, logfmt and klog.
_ERROR: Final = re.compile(r"^error: |\bERROR\b|level=error|^E\d{4} ")
_REPEATS_MIN: Final = 3
_ERROR_MAX: Final = 300


@attrs.frozen
class Evidence:
    """The events that led to a violation.

    Attributes:
        subject: the object that the violation is about, such as ``Secret tls``; empty if unknown.
        steps: the steps of the scenario.
        history: the changes of the object.
        usual: its changes in the run without faults.
        log: the lines that programs have printed around the disturbance.
        field: the path in the object that differs, if the violation is about one.
    """

    subject: str = ""
    steps: tuple[Line, ...] = ()
    history: tuple[Line, ...] = ()
    usual: tuple[Line, ...] = ()
    log: tuple[Line, ...] = ()
    field: str = ""


@attrs.frozen
class Found:
    """A violation, with the plans that cause it.

    Attributes:
        perturbed: the first of them.
        outcome: the outcome of the smallest run that fails in the same way.
        count: the number of equal findings.
        cpu_s: the CPU time until the first of them had failed, without that of executables.
    """

    perturbed: Perturbed
    outcome: Outcome
    count: int
    evidence: Evidence = Evidence()
    cpu_s: float = 0.0

    @property
    def kind(self) -> tuple[str, str, str]:
        """The scenario, signature, object and field, by which equal findings are merged."""
        subject = re.sub(r"\d+", "0", f"{self.evidence.subject} {self.evidence.field}".strip())
        return self.outcome.scenario.name, self.outcome.signature, subject


@attrs.frozen
class Perturbation:
    """The result of a campaign.

    Attributes:
        plans: the number of plans by pattern.
        found: the violations, the most frequent first.
        lost: processes that died, in words.
        complete: False if Ctrl-C ended it: plans may be missing, and failures larger than need be.
        untried: the number of plans for which no time was left.
        workloads: the names of the scenarios that were perturbed.
        skipped: the scenarios that were not, each with the reason.
        warnings: the lasting errors and the needless work of the component even without faults.
        unreached: the workloads for which no time was left.
        coverage: what the runs with faults have tested.
    """

    component: str
    plans: dict[str, int]
    found: tuple[Found, ...]
    lost: tuple[str, ...] = ()
    complete: bool = True
    untried: int = 0
    workloads: tuple[str, ...] = ()
    skipped: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    unreached: tuple[str, ...] = ()
    coverage: Coverage = attrs.field(factory=Coverage)

    @property
    def runs(self) -> int:
        """The number of plans that were run."""
        return sum(self.plans.values()) - self.untried

    def judgement(self, left_out: Sequence[str] = (), *, strict: bool = False) -> Judgement:
        """Return the verdict of the campaign.

        Args:
            left_out: sentences about input that the campaign did not use.
        """
        total = sum(self.plans.values())
        untried = [f"only {self.runs} of {total} plans were run"] if self.untried else []
        return judge(
            self.coverage,
            violated=bool(self.found),
            interrupted=not self.complete,
            lost=len(self.lost),
            warnings=(*untried, *self.lost, *self.skipped, *left_out, *self.warnings),
            strict=strict,
        )


def evidence_of(perturbed: Perturbed, trial: Trial, faultless: Observed) -> Evidence:
    """Return the evidence for the violation of a run."""
    observed, violation = trial.observed, trial.outcome.violations[0]
    titles = [difference.title for difference in trial.differences]
    # The write that a crash has prevented is the likeliest cause, also of other violations.
    prevented = perturbed.between[-1].title if perturbed.between else ""
    is_cause = prevented in titles and trial.differences[0].topic != "data"
    subject = prevented if is_cause else next(iter(titles), "")
    title = subject or prevented
    at_s = violation.at_s if violation.by == "program" else perturbed.at_s
    if trial.differences and trial.differences[0].topic == "data":
        deletions = [
            event for event in observed.events if (event.title, event.effect) == (title, "deleted")
        ]
        at_s = next((deletion.at_s for deletion in deletions if deletion.at_s >= at_s), at_s)
    steps = sorted((step.at_s, _step_summary(step)) for step in trial.outcome.scenario.script)
    history, usual = _history(observed, title), _history(faultless, title)
    field = _FIELD.match(trial.differences[0].text.removeprefix(subject)) if subject else None
    panic = _panic(observed.log) if violation.by == "program" else ()
    log = panic or _around(observed.log, at_s, faultless.log)
    return Evidence(subject, tuple(steps), history, usual, log, field[1] if field else "")


def _step_summary(step: AnyStep) -> str:
    if not isinstance(step, Patch):
        return step.summary
    if isinstance(step.patch, dict):
        return f"{step.summary}: {json.dumps(step.patch)}"
    changes = (f"{change.get('path')} = {json.dumps(change.get('value'))}" for change in step.patch)
    return f"{step.summary}: {', '.join(changes)}"


def _history(observed: Observed, title: str) -> tuple[Line, ...]:
    """Return an object's last changes; if they are many, only its creations and deletions."""
    events = [
        event
        for event in observed.events
        if fnmatchcase(event.title, title)  # a part of a name that varies is a star
        and (
            event.write
            or event.effect != "changed"
            or any("spec." in path for path in event.fields)
        )
    ]
    if len(events) > _HISTORY_MAX:
        events = [*(event for event in events[:-1] if event.effect != "changed"), events[-1]]
    return tuple((round(event.at_s, 3), str(event)) for event in events[-_HISTORY_MAX:])


def readable(log: Sequence[Line]) -> list[Line]:
    """Return a log without stack traces; of lines in JSON, only level, message and error."""
    lines = []
    for at_s, text in log:
        if text.startswith("{"):
            with suppress(ValueError):
                entry = json.loads(text)
                parts = [str(entry[key]) for key in _LOG_FIELDS if key in entry]
                text = ": ".join(parts) if parts[1:] else text
        if " " in text and not text[0].isspace():
            lines.append((round(at_s, 3), _LOG_PREFIX.sub("", text)))
    return lines


def lasting_error(observed: Observed) -> str:
    """Return an error that a program logs again and again after its last write; empty if none.

    Such a program has stopped halfway, so runs with faults never reach the rest of its work.
    """
    last_write_s = max((write.at_s for write, _ in observed.writes), default=0.0)
    errors = [
        text for at_s, text in readable(observed.log) if at_s > last_write_s and _ERROR.search(text)
    ]
    if len(errors) < _REPEATS_MIN:
        return ""
    half = _ERROR_MAX // 2  # the cause is usually at the end
    last = " ".join(errors[-1].split())
    return last if len(last) <= _ERROR_MAX else f"{last[:half]} ... {last[-half:]}"


def _panic(log: Sequence[Line]) -> tuple[Line, ...]:
    """Return the last panic of Go in a log, with the lines before it and its innermost calls."""
    starts = [number for number, (_, text) in enumerate(log) if text.startswith("panic: ")]
    if not starts:
        return ()
    frames = [
        (round(at_s, 3), f"at {frame[0].strip()}")
        for at_s, text in log[starts[-1] :]
        if (frame := _GO_FRAME.match(text)) and "runtime/panic.go" not in text
    ]
    return (*readable(log[: starts[-1] + 1])[-_LOG_BEFORE:], *frames[:_LOG_UNUSUAL])


def _around(log: Sequence[Line], at_s: float, usual_log: Sequence[Line]) -> tuple[Line, ...]:
    """Return the lines of a log around a time, and the last ones that the usual log lacks."""
    lines = readable(log)
    middle = bisect_left(lines, round(at_s, 3) + 0.001, key=lambda line: line[0])
    before = [line for line in lines[:middle][-_LOG_BEFORE:] if line[0] >= at_s - _LOG_RECENT_S]
    firsts: dict[str, Line] = {}  # operators repeat an error with each attempt
    for line in lines[middle:]:
        firsts.setdefault(_VARIABLE.sub("", line[1]), line)
    usual: dict[str, float] = {}
    for line_s, text in readable(usual_log):
        usual.setdefault(_VARIABLE.sub("", text), line_s)
    started_s = min(min(usual.values(), default=0.0) + _LOG_START_S, 0.0)
    after = list(firsts.items())
    # Of the lines with which a program starts, one shows the restart.
    after[1:] = [(text, line) for text, line in after[1:] if usual.get(text, inf) >= started_s]
    unusual = [line for text, line in after[_LOG_AFTER:] if text not in usual]
    return (*before, *(line for _, line in after[:_LOG_AFTER]), *unusual[-_LOG_UNUSUAL:])
