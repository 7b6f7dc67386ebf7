"""Hunts in any subject: schedules run until one fails, and that one is saved and shrunk."""

from collections.abc import Callable, Sequence
from pathlib import Path
from shlex import quote
from typing import Any, Final

import attrs

from kactors.evidence.verdict import Judgement
from kactors.search.campaign import Campaign, Run, run_of, run_schedules
from kactors.search.cpu_limit import endless_loops_end
from kactors.search.failure_files import FailureFiles, slug_of
from kactors.search.replay_file import SubjectSource, source_text
from kactors.search.runner import Group, Runner
from kactors.search.subject import Subject, shrink

_NOT_SHRUNK: Final = "the schedule below is not fully shrunk."
#: The number of schedules of a hunt that only its time limits.
UNLIMITED: Final = 1_000_000


@attrs.frozen
class FailedSchedule:
    """A schedule that has violated a property.

    Attributes:
        number: its place in the series.
        schedule: the smallest that fails in the same way.
        file: its replay file; None if that could not be written.
    """

    number: int
    schedule: Any
    outcome: Any
    file: Path | None = None

    @property
    def command(self) -> str:
        """The command that replays it; empty without a file."""
        return "" if self.file is None else f"kactors replay {quote(str(self.file))}"


@attrs.define(kw_only=True)
class SubjectHunt:
    """The search for a failing schedule of one subject.

    Attributes:
        seed: the seed of the series of schedules.
        shrinks: whether the failing schedule is shrunk.
        on_run: called with each run, in their order.
        on_found: called with a failure as soon as it is saved, before it is shrunk.
        subject: the one that the source has created.
    """

    source: SubjectSource
    runner: Runner
    files: FailureFiles
    seed: int = 0
    shrinks: bool = True
    on_run: Callable[[Run], object] = lambda _: None
    on_found: Callable[[FailedSchedule], object] = lambda _: None
    subject: Subject[Any, Any] = attrs.field(init=False)
    _first: FailedSchedule | None = attrs.field(init=False, default=None)

    def __attrs_post_init__(self) -> None:
        self.subject = self.source.subject()

    def run(self, runs: int | None) -> tuple[Campaign, FailedSchedule | None]:
        """Run schedules until one fails and all before it have passed; then shrink that one.

        Args:
            runs: the number of schedules; None to go on until the time is over.

        Raises:
            EndlessLoop: a schedule never ends.
        """
        campaign, subject, runner = Campaign(unit="schedule"), self.subject, self.runner
        runner.wanted, total = runs, runs or UNLIMITED

        def add_run(run: Run) -> bool:
            campaign.add(run)
            self.on_run(run)
            return bool(run.signature)

        size, arguments = runner.group_size(total, subject.together), self.source.job()
        groups = (
            Group(subject.name, (*arguments, self.seed), tuple(range(first, end)), "schedule")
            for first in range(0, total, size)
            for end in (min(first + size, total),)
        )
        runner.make_runs(
            run_schedules, groups, add_run, kind=Run, total=total, at_once=self._save_at_once,
            options=self.source.fingerprint(), preload=self.source.modules(),
        )  # fmt: skip
        campaign.complete = runner.complete
        for failure in campaign.failures.values():
            number = failure.run.seed
            outcome = failure.run.outcome or subject.run(subject.draw(self.seed, number))
            schedule = outcome.schedule
            if self.shrinks and not runner.interrupted and subject.can_shrink(outcome):
                schedule, outcome = shrink_in_time(
                    runner, subject, outcome, self.source.shrinking_runs
                )
                failure.shrunk_faults = subject.faults(schedule)
            failed = self._save(number, schedule, outcome)
            failure.file = failed.file
            return campaign, failed
        return campaign, None

    def run_one(self, schedule: Any, number: int = 0) -> tuple[Campaign, Any]:
        """Run one schedule and save it if it fails; return it as a campaign, and its outcome."""
        campaign, outcome = run_alone(self.subject, schedule, number)
        for failure in campaign.failures.values():
            failure.file = self._save(number, schedule, outcome).file
        return campaign, outcome

    def _save_at_once(self, _group: Group, run: Run) -> None:
        """Save a failure that comes before all known ones, while earlier runs may still go on."""
        is_first = self._first is None or run.seed < self._first.number
        if run.outcome is not None and run.signature and is_first:
            self.on_found(self._save(run.seed, run.outcome.schedule, run.outcome))

    def _save(self, number: int, schedule: Any, outcome: Any) -> FailedSchedule:
        """Write the replay file of a failure, in the place of the one before."""
        seed = getattr(schedule, "seed", f"{self.seed}_{number}")
        name = f"{slug_of(self.subject.name) or 'subject'}_{slug_of(str(seed))}.json"
        signature = str(self.subject.signature(outcome))
        try:
            text = source_text(self.source, schedule, signature, str(outcome.violation))
        except TypeError as problem:
            file = None
            if self._first is None:
                self.runner.display.say(f"Warning: the failure cannot be saved: {problem}")
        else:
            file = self.files.write_text(name, text)
        if file is not None and self._first is not None and self._first.file not in {None, file}:
            assert self._first.file is not None, "see the condition"
            self._first.file.unlink(missing_ok=True)
        self._first = FailedSchedule(number, schedule, outcome, file)
        return self._first


def run_alone(subject: Subject[Any, Any], schedule: Any, number: int = 0) -> tuple[Campaign, Any]:
    """Run one schedule in this process; return it as a campaign, and its outcome.

    Raises:
        EndlessLoop: the schedule never ends.
    """
    with endless_loops_end(subject.limit_s):
        outcome = subject.run(schedule)
    campaign = Campaign(unit="schedule")
    campaign.add(run_of(subject, number, outcome))
    return campaign, outcome


def shrink_in_time(
    runner: Runner,
    subject: Subject[Any, Any],
    outcome: Any,
    runs: int | None = None,
    on_try: Callable[[Any], object] = lambda _: None,
) -> tuple[Any, Any]:
    """Return the smallest failing schedule and its outcome, until Ctrl-C or the time limit.

    Args:
        runs: the maximum number of runs.
        on_try: called after each run with the smallest schedule so far.
    """

    def note_interrupt() -> None:
        runner.shrinking_cut_short = True
        runner.display.say(f"Interrupted: {_NOT_SHRUNK}")

    with runner.display.progress("shrinking the schedule", runs) as advance:

        def note_try(best: Any) -> None:
            advance(1, f"{subject.faults(best)} faults left")
            on_try(best)

        smallest = shrink(
            subject, outcome,
            runs=runs, progress=note_try, interrupted=note_interrupt, is_late=runner.is_late,
        )  # fmt: skip
    if runner.is_late():
        runner.shrinking_cut_short = True
        runner.display.say(f"The time limit has passed: {_NOT_SHRUNK}")
    return smallest


def untested_faults(campaign: Campaign, kinds: Sequence[str] | None = None) -> list[str]:
    """Return a warning about the kinds of faults that had no effect, unless the hunt ended early.

    Args:
        kinds: these kinds; by default those that were planned in some schedule.
    """
    kinds = campaign.faults_without_effect if kinds is None else kinds
    if campaign.failures or not campaign.runs or not campaign.complete or not kinds:
        return []
    return [f"these faults never had an effect, so they were not tested: {', '.join(kinds)}"]


def verdict_text(judgement: Judgement, result: str) -> str:
    """Return the beginning of a hunt's output: its result, and directly below it the warnings.

    Args:
        result: the sentence for a pass, or the description of the failure.
    """
    headline = judgement.headline if judgement.reason else result
    return "\n".join((headline, *judgement.warning_lines()))
