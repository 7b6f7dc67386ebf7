"""A Raft implementation by its name: its checks before a hunt, and the files of its failures."""

from collections.abc import Callable, Generator
from contextlib import closing, suppress
from pathlib import Path
from shlex import join
from typing import Any, Final, Self

import attrs
import cattrs

from kactors.console.redaction.files import replace_report
from kactors.evidence.notice import Notice
from kactors.search.cpu_limit import EndlessLoop, endless_loops_end
from kactors.search.overruns import in_time
from kactors.search.replay_file import Explanation, SavedFailure, SubjectSource, relative_to_here
from kactors.search.runner import Runner
from kactors.search.subject_hunt import FailedSchedule
from kactors.search.user_code import Reference, import_from
from kactors.testing.raft.adapters.load import load_implementation
from kactors.testing.raft.checks.adapter_check import (
    NOT_REPEATABLE,
    BrokenImplementation,
    check_adapter,
    checks_of,
    purpose_of,
)
from kactors.testing.raft.run import RaftOutcome
from kactors.testing.raft.saved_schedule import read_schedule
from kactors.testing.raft.schedules.schedule import Schedule
from kactors.testing.raft.subject import EVERYTHING, RaftSubject, Scope
from kactors.testing.raft.survive import NoViolation, explain

_NOT_REPEATED: Final = f"This failure did not happen again: {NOT_REPEATABLE}."
_CHECK_FAILED: Final = (
    "This is one of the first checks, which have only the simplest faults, so the mistake is "
    "probably in the basic protocol, in how it syncs its state, or in how it is connected."
)


@attrs.frozen
class RaftSource(SubjectSource):
    """The implementation under test.

    Attributes:
        implementation: ``MODULE:NAME``; empty for that of kactors.
        pages: the directory for the diagram and the text of a failure.
    """

    kind = "raft"

    implementation: str = ""
    scope: Scope = EVERYTHING
    pages: Path = Path()

    def job(self) -> tuple[Callable[..., RaftSubject], tuple[Any, ...]]:
        """Return the class of the subject, and its arguments."""
        tested = load_implementation(self.implementation)
        # A Raft on simulated hosts is sent with its calibration, which a worker would repeat.
        is_hosted = hasattr(tested, "world_class")
        return RaftSubject, (tested if is_hosted else self.implementation, self.scope)

    def modules(self) -> tuple[str, ...]:
        """Return the modules that the workers need."""
        # A module that starts members is imported only by these, within the simulation.
        reference = Reference.parse(self.implementation)
        if reference.name and not reference.is_file:
            return "kactors.testing.raft", reference.place
        return ("kactors.testing.raft",)

    def fields_of(self, schedule: Schedule) -> dict[str, Any]:
        """Return the name of the implementation, the schedule, and the sizes for shrinking."""
        sizes = {"members": self.scope.members} if self.scope.members else {}
        name = Reference.parse(self.implementation).moved(relative_to_here)
        fields = cattrs.unstructure(schedule)
        del fields["origin"]  # the file lists the faults, whoever has chosen them
        return {"implementation": name, **sizes, "schedule": fields}

    @classmethod
    def from_saved(cls, saved: SavedFailure, scratch: Path) -> tuple[Self, Schedule]:
        """Load the implementation, and return it with the schedule."""
        del scratch
        implementation = saved.other_subject or saved.fields["implementation"]
        implementation = Reference.parse(implementation).moved(saved.locate)
        import_from(saved.directory)
        subject = RaftSubject(implementation)
        signature = str(saved.fields.get("signature"))
        schedule = read_schedule(saved.fields["schedule"], subject, signature)
        converter = cattrs.Converter(detailed_validation=False)
        scope = Scope(members=converter.structure(saved.fields.get("members", ()), tuple[int, ...]))
        return cls(implementation, scope, saved.path.parent), schedule

    def failed_check(
        self, runner: Runner, on_outcome: Callable[[RaftOutcome], object] = lambda _: None
    ) -> tuple[int, RaftOutcome] | None:
        """Run the first checks; return the negative number and the outcome of one that fails.

        Args:
            runner: shows the progress, and ends the checks when its time is over.
            on_outcome: called after each check, before a failure is repeated.

        Raises:
            BrokenImplementation: the implementation cannot be driven, or its runs do not repeat.
        """
        subject = RaftSubject(self.implementation, self.scope)
        tested = subject.implementation

        def until_late(checks: list[Schedule]) -> Generator[Schedule]:
            with runner.display.progress("making the first checks", len(checks)) as advance:
                for done, check in enumerate(checks):
                    if runner.is_late():
                        text = (
                            f"the time limit ended the first checks after {done} of {len(checks)}: "
                            "raise --max-time"
                        )
                        runner.skipped.append(Notice("cut-off", text))
                        return
                    advance(0, purpose_of(check))
                    yield check
                    advance(1, None)

        failed: list[RaftOutcome] = []

        def note(outcome: RaftOutcome) -> None:
            if outcome.violation is not None:
                failed.append(outcome)
            on_outcome(outcome)

        try:
            with runner.enforced(), endless_loops_end(subject.limit_s):
                count = len(checks_of(tested, self.scope.members))
                checks = [subject.draw(0, -1 - index) for index in range(count)]
                with closing(until_late(list(dict.fromkeys(checks)))) as timely:
                    check_adapter(tested, timely, note)
        except EndlessLoop as endless:
            raise BrokenImplementation(f"{tested.name} cannot be tested: {endless}") from None
        except KeyboardInterrupt:
            if not failed:
                raise
            with in_time(runner, "the repetition of a failed check"):
                raise  # so that the runner takes note of it, while the violation stands
        return (-1 - checks.index(failed[0].schedule), failed[0]) if failed else None

    def _with_size(self, text: str, schedule: Schedule) -> str:
        """Return the text of a failure, with a caution if the cluster may have a wrong size."""
        reason = getattr(load_implementation(self.implementation), "fixed_size", "")
        if self.scope.members or not reason:
            return text
        caution = f"This failure may only be due to a cluster of {schedule.knobs.members}. {reason}"
        caution += " Give their number with --members."
        return text.replace("\n\n", f"\n\n{caution}\n\n", 1)

    def explain(self, schedule: Schedule, outcome: RaftOutcome) -> Explanation:
        """Return the transcript of a failure, and draw its diagram in `pages`."""
        if outcome.violation is None:
            length = f"{outcome.virtual_s:.3f} s of virtual time, {outcome.steps:,} steps"
            if outcome.unfinished:
                length += f", after which the run was ended early: {outcome.unfinished}"
            return Explanation(f"No violation in {length}.\n{schedule}")
        tested = load_implementation(self.implementation)
        try:
            failure = explain(schedule, tested, pages=self.pages, with_limits=False)
        except NoViolation:
            return Explanation(f"{outcome.violation}\n{_NOT_REPEATED}")
        page = "" if failure.page is None else failure.page.read_text(encoding="utf-8")
        return Explanation(self._with_size(str(failure), schedule), page)

    def document(self, failed: FailedSchedule, seed: int) -> str:
        """Write the diagram of a hunt's failure and a text beside it; return that text."""
        tested = load_implementation(self.implementation)
        try:
            failure = explain(failed.schedule, tested, pages=self.pages, with_limits=False)
        except NoViolation:
            return f"{failed.outcome.violation}\n{_NOT_REPEATED}"
        lines = [self._with_size(str(failure), failed.schedule), ""]
        if failed.number < 0:
            lines.append(_CHECK_FAILED)
        if failed.command:
            lines.append(f"Again: {failed.command}")
        lines += [f"The whole schedule again: {self.command_of(seed, failed.number)} --no-shrink"]
        text = "\n".join(lines)
        if failure.page is not None:
            with suppress(OSError):  # the text is printed in any case
                replace_report(failure.page.with_suffix(".txt"), f"{text}\n")
        return text

    def command_of(self, seed: int, number: int) -> str:
        """Return the command that draws and runs one schedule of a hunt."""
        scope = self.scope
        words = ["kactors", "raft", "replay", str(abs(number))]
        if number >= 0:
            words += ["--seed", str(seed)]
        if self.implementation:
            words += ["--implementation", self.implementation]
        if scope.members:
            words += ["--members", f"{scope.members[0]}:{scope.members[-1]}"]
        if scope.faults:
            words += ["--fault", ",".join(kind.label for kind in scope.faults)]
        if scope.safety_only:
            words += ["--only", "safety"]
        if scope.aims(number, load_implementation(self.implementation)):
            words.append("--aimed")
        if number < 0:
            words.append("--check")
        words += [f"--accept={value}" for value in scope.accepted]
        if scope.specification:
            words.append("--spec")
        return join(words)
