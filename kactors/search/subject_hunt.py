"""Hunts in any subject: schedules are run, and one with each failure is saved and shrunk."""

import sys
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.console.plain_text import counted
from kactors.console.redaction.known import redact
from kactors.console.terminal_text import shell_command
from kactors.evidence.acceptance import NOTHING_ACCEPTED, Acceptance, Rule
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, Judgement
from kactors.faults.injector import started_injectors
from kactors.search.campaign import Campaign, Failure
from kactors.search.cpu_limit import EndlessLoop, endless_loops_end
from kactors.search.failure_files import FailureFiles, file_name, slug_of
from kactors.search.limits import TimeUp
from kactors.search.overruns import in_time
from kactors.search.replay_file import SavedFailure, SubjectSource, source_text
from kactors.search.run_summary import MISSED, RUNS_MIN, Run, fault_evidence, run_of, run_schedules
from kactors.search.runner import Group, Runner
from kactors.search.subject import Subject, shrink_schedule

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
        further: the signature of the failure, if it is not the first violation of its run.
    """

    number: int
    schedule: Any
    outcome: Any
    file: Path | None = None
    further: str = ""

    @property
    def command(self) -> str:
        """The command that replays it; empty without a file."""
        return "" if self.file is None else shell_command("kactors", "replay", self.file)


@attrs.define(kw_only=True)
class SubjectHunt:
    """The search for a failing schedule of one subject.

    Attributes:
        seed: the seed of the series of schedules.
        shrinks: whether the failing schedule is shrunk.
        keep_going: whether to go on after a failure, and to group the failures by their cause.
        on_run: called with each run, in their order.
        on_found: called with a failure as soon as it is saved, before it is shrunk.
        subject: the one that the source has created.
    """

    source: SubjectSource
    runner: Runner
    files: FailureFiles
    seed: int = 0
    shrinks: bool = True
    keep_going: bool = False
    on_run: Callable[[Run], object] = lambda _: None
    on_found: Callable[[FailedSchedule], object] = lambda _: None
    subject: Subject[Any, Any] = attrs.field(init=False)
    #: The saved failures by id; the one at which a hunt stops has the key "".
    _saved: dict[str, FailedSchedule] = attrs.field(init=False, factory=dict)

    def __attrs_post_init__(self) -> None:
        with self.runner.enforced():
            self.subject = self.source.subject()

    def run(
        self, runs: int | None, failed_check: tuple[int, Any] | None = None
    ) -> tuple[Campaign, FailedSchedule | None]:
        """Run schedules until one fails and all before it have passed; then shrink that one.

        With `keep_going`, all schedules are run, and one is shrunk for each different failure. The
        first of them is returned beside the campaign. An accepted failure is only saved.

        Args:
            runs: the number of schedules; None to go on until the time is over.
            failed_check: the negative number and the outcome of a schedule that has failed before
                the series; it counts as the first run.

        Raises:
            EndlessLoop: a schedule never ends.
        """
        subject, runner, acceptance = self.subject, self.runner, self.runner.acceptance
        campaign = runner.campaign = Campaign(unit="schedule", acceptance=acceptance)
        runner.wanted, total = runs, runs or UNLIMITED

        all_runs = self.files.subfolder("runs")

        def add_run(run: Run) -> bool:
            is_shown = subject.returns_outcomes and run.seed == total - 1
            is_saved = self.keep_going and run.signature
            if run.outcome is None and (is_shown or is_saved):  # a journal has no outcomes
                run = self._with_outcome(run, campaign)
            if not self.keep_going:
                run = run.until_it_fails(acceptance)
            campaign.add(run)
            self.on_run(run)
            if self.keep_going and run.signature:
                self._save_run(all_runs, run, campaign.failures_of(run))
            runner.has_stopped = run.fails(acceptance) and not self.keep_going
            return runner.has_stopped

        size, arguments = runner.group_size(total, subject.together), self.source.job()
        groups = (
            Group(subject.name, (*arguments, self.seed), tuple(range(first, end)), "schedule")
            for first in range(0, total, size)
            for end in (min(first + size, total),)
        )
        is_over = False
        if failed_check is not None:
            check = run_of(subject, *failed_check)
            is_over = add_run(check)
            self._save_at_once(None, check)
        if not is_over:
            runner.make_runs(
                run_schedules,
                groups,
                add_run,
                kind=Run,
                total=total,
                at_once=self._save_at_once,
                preload=self.source.modules(),
            )
        campaign.complete = runner.complete
        for name, coverage in campaign.coverage.items():
            campaign.coverage[name] = _coverage_of_hunt(campaign, coverage)
        concluded = [(failure, self._conclude(failure)) for failure in campaign.failures.values()]
        new = (failed for failure, failed in concluded if not failure.is_accepted)
        return campaign, next(new, None)

    def _with_outcome(self, run: Run, campaign: Campaign) -> Run:
        """Repeat a run of the journal; if that is interrupted, it counts as it is."""
        try:
            with started_injectors() as injectors:
                outcome = self.subject.run(self.subject.draw(self.seed, run.seed))
        except KeyboardInterrupt:
            campaign.add(run)
            raise
        return run_of(self.subject, run.seed, outcome, injectors)

    def _conclude(self, failure: Failure) -> FailedSchedule:
        """Shrink the smallest schedule with a failure, and save it."""
        subject, runner, run = self.subject, self.runner, failure.run
        # A journal has no outcomes. This run has ended before, so no limit needs to cut it off.
        outcome = run.outcome or subject.run(subject.draw(self.seed, run.seed))
        schedule = outcome.schedule
        further = run.signature if run.signature in subject.further_violations(outcome) else ""
        is_over = runner.interrupted or runner.shrinking_cut_short
        if self.shrinks and not (is_over or failure.is_accepted) and subject.can_shrink(outcome):
            runs = self.source.shrinking_runs
            schedule, outcome = shrink_in_time(
                runner, subject, outcome, runs, further=further, cause=run.finding.id
            )
            failure.shrunk_faults = subject.faults(schedule)
        failed = self._save(run, schedule, outcome)
        failure.file = failed.file
        return failed

    def run_one(self, schedule: Any, number: int = 0) -> tuple[Campaign, Any]:
        """Run one schedule and save it if it fails; return it as a campaign, and its outcome."""
        with self.runner.enforced():
            campaign, outcome = run_alone(self.subject, schedule, number, self.runner.acceptance)
        self.runner.campaign, self.runner.acceptance = campaign, campaign.acceptance
        for failure in campaign.failures.values():
            failure.file = self._save(failure.run, schedule, outcome).file
        return campaign, outcome

    def _save_at_once(self, _group: Group | None, run: Run) -> None:
        """Save a failure that comes before all known ones, while earlier runs may still go on."""
        if run.outcome is None:
            return
        accepts = self.runner.acceptance.accepts
        for failed in run.by_failure():
            known = self._saved.get(self._key_of(failed))
            if not accepts(failed.finding) and (known is None or run.seed < known.number):
                self.on_found(self._save(failed, run.outcome.schedule, run.outcome))

    def _key_of(self, run: Run) -> str:
        is_one_of_many = self.keep_going or self.runner.acceptance.accepts(run.finding)
        return run.finding.id if is_one_of_many else ""

    def _save_run(self, files: FailureFiles, run: Run, failures: Sequence[Failure]) -> None:
        """Write the replay file of any failing run, and note it with each of its failures."""
        schedule = run.outcome.schedule
        with suppress(TypeError):  # of which `_save` warns
            text = source_text(self.source, schedule, run.signature, run.text)
            name = f"{self._name()}_{self.seed}_{_label(run.seed)}.json"
            if file := files.write_text(name, text):
                for failure in failures:
                    failure.commands[run.seed] = shell_command("kactors", "replay", file)

    def _name(self) -> str:
        return slug_of(self.subject.name) or "subject"

    def _is_own(self, saved: SavedFailure) -> bool:
        return any(failed.file == saved.path for failed in self._saved.values())

    def _save(self, run: Run, schedule: Any, outcome: Any) -> FailedSchedule:
        """Write the replay file of a run's failure, in the place of the one before."""
        number, signature, key = run.seed, run.signature, self._key_of(run)
        further = signature if signature in self.subject.further_violations(outcome) else ""
        violation = self.subject.further_violations(outcome).get(further, str(outcome.violation))
        seed = getattr(schedule, "seed", f"{self.seed}_{number}")
        name = f"{self._name()}_{slug_of(str(seed))}"
        # Hunts with other options may have saved another failure of the same schedule.
        other = SavedFailure.read(self.files.folder / f"{name}.json")
        if key or (
            other and other.fields.get("signature") != redact(signature) and not self._is_own(other)
        ):
            name = file_name(self._name(), _label(number), signature)
        earlier = self._saved.get(key)
        try:
            text = source_text(self.source, schedule, signature, violation)
        except TypeError as problem:
            file = None
            if not self._saved:
                self.runner.display.say(f"Warning: the failure cannot be saved: {problem}")
        else:
            file = self.files.write_text(f"{name}.json", text)
        if file is not None and earlier is not None and earlier.file and earlier.file != file:
            earlier.file.unlink(missing_ok=True)
        self._saved[key] = FailedSchedule(number, schedule, outcome, file, further)
        return self._saved[key]


def _coverage_of_hunt(campaign: Campaign, coverage: Coverage) -> Coverage:
    """Return the coverage of the runs, with what only the hunt as a whole shows."""
    # Only the subject knows whether a violation ends its run, so this is no lack of evidence.
    if coverage.ended_early and not campaign.new_failures:
        text = (
            "every run had an accepted violation, so what comes after it may be untested: "
            "fix that violation to test the rest"
        )
        warning = Notice("check-incomplete", text, case="accepted", check="after-accepted")
        coverage = attrs.evolve(coverage, limits=(*coverage.limits, warning))
    if campaign.held < RUNS_MIN:
        untested = {
            key: gap for key, gap in coverage.untested.items() if not key.startswith(MISSED)
        }
        coverage = attrs.evolve(coverage, untested=untested)
    return coverage.requiring(*fault_evidence(campaign.faults))


def _label(number: int) -> str:
    """Return a schedule's number for a file name; the checks before a series have negative ones."""
    return f"check_{-number}" if number < 0 else str(number)


def run_alone(
    subject: Subject[Any, Any],
    schedule: Any,
    number: int = 0,
    acceptance: Acceptance = NOTHING_ACCEPTED,
) -> tuple[Campaign, Any]:
    """Run one schedule in this process; return it as a campaign, and its outcome.

    Raises:
        EndlessLoop: the schedule never ends.
    """
    with endless_loops_end(subject.limit_s), started_injectors() as injectors:
        outcome = subject.run(schedule)
    run = run_of(subject, number, outcome, injectors)
    # The schedule of a replay file also has what its hunt has accepted.
    acceptance = acceptance.plus(Rule(finding.id) for finding in run.accepted)
    campaign = Campaign(unit="schedule", acceptance=acceptance)
    campaign.add(run.until_it_fails(acceptance))
    return campaign, outcome


def shrink_in_time(
    runner: Runner,
    subject: Subject[Any, Any],
    outcome: Any,
    runs: int | None = None,
    on_try: Callable[[Any], object] = lambda _: None,
    further: str = "",
    cause: str = "",
) -> tuple[Any, Any]:
    """Return the smallest failing schedule and its outcome, until Ctrl-C or the time limit.

    Args:
        runs: the maximum number of runs.
        on_try: called after each run with the smallest schedule so far.
        further, cause: as in `shrink_schedule`.
    """

    def note_interrupt() -> None:
        runner.shrinking_cut_short = True
        if isinstance(problem := sys.exception(), EndlessLoop):
            runner.display.say(f"A smaller schedule was {problem}, so {_NOT_SHRUNK}")
        elif not isinstance(problem, TimeUp):
            runner.display.say(f"Interrupted: {_NOT_SHRUNK}")

    smallest = outcome.schedule, outcome
    with (
        in_time(runner, "a run of the shrinking"),
        runner.display.progress("shrinking the schedule", runs) as advance,
    ):

        def note_try(best: Any) -> None:
            advance(1, f"{subject.faults(best)} faults left")
            on_try(best)

        smallest = shrink_schedule(
            subject,
            outcome,
            further=further,
            cause=cause,
            each_run=partial(endless_loops_end, subject.limit_s),
            runs=runs,
            progress=note_try,
            interrupted=note_interrupt,
            is_late=runner.is_late,
        )
    if runner.is_late():
        runner.shrinking_cut_short = True
        runner.display.say(f"The time limit has passed: {_NOT_SHRUNK}")
    return smallest


def untested_faults(campaign: Campaign, kinds: Sequence[str] | None = None) -> list[Notice]:
    """Return a warning for each kind of fault that had no effect, unless the hunt ended early.

    Args:
        kinds: these kinds; by default those that were planned in some schedule.
    """
    kinds = campaign.faults_without_effect if kinds is None else kinds
    if campaign.new_failures or not campaign.runs or not campaign.complete:
        return []
    text = "this kind of fault never had an effect, so it was not tested"
    advice = "Make more runs (--runs)"
    return [
        Notice("fault-without-effect", f"{text}: {kind}. {advice}", case="drawn", fault=kind)
        for kind in kinds
    ]


def failures_text(campaign: Campaign) -> str:
    """Return a paragraph with each failure and its runs; of a single one, only its id."""
    failed = campaign.runs - campaign.held
    if failed < 2 and len(campaign.failures) < 2:
        return "".join(f"\n{failure.id_line}" for failure in campaign.new_failures)
    lines = ["", "", f"{failed} of {campaign.runs} runs failed:"]
    for failure in campaign.failures.values():
        run = failure.run
        lines.append(f"  schedule {run.seed}, {counted(failure.count, 'run')}: {run.signature}")
        details = (*run.text.splitlines(), failure.again, *failure.other_runs(campaign.unit))
        lines += [f"    {line}" for line in (*details, failure.id_line) if line]
    return "\n".join(lines)


def verdict_text(judgement: Judgement, result: str) -> str:
    """Return the beginning of a hunt's output: its result, and directly below it the remarks.

    Args:
        result: the sentence for a pass, or the description of the failure.
    """
    # The result describes the runs, so it would read as a pass if none of them has the finding.
    has_only_remarks = judgement.findings and judgement.findings == judgement.remarked_findings
    headline = judgement.headline if judgement.reason or has_only_remarks else result
    return "\n".join((headline, *judgement.warning_lines()))
