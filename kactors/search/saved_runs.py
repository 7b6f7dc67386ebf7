"""Replays and shrinks the saved failure of a subject."""

from collections.abc import Callable
from typing import Any

import attrs

from kactors.console.redaction.known import redact
from kactors.evidence.notice import Notice
from kactors.search.campaign import Campaign
from kactors.search.overruns import in_time
from kactors.search.replay_file import Explanation, SavedFailure, SubjectSource, source_text
from kactors.search.runner import Runner
from kactors.search.subject import findings_of
from kactors.search.subject_hunt import run_alone, shrink_in_time


@attrs.frozen
class Smaller:
    """A simplified failing run.

    Attributes:
        signature: the kind of failure.
        text: the text of its first violation.
        source: the text of its replay file.
        replay: the replay token of a scenario; empty for other subjects.
        faults: the number of remaining faults.
        runs: the number of runs during the search.
        complete: False if Ctrl-C or the time limit ended the search: a smaller one may exist.
        has_secrets: whether ``source`` may contain the data of Secrets or the values of variables.
    """

    signature: str
    text: str
    source: str
    replay: str
    faults: int
    runs: int
    complete: bool = True
    has_secrets: bool = False


@attrs.frozen
class Replayed:
    """The result of a replay.

    Attributes:
        campaign: has the one run.
        warnings: a sentence if the run has failed in another way than the saved one.
    """

    campaign: Campaign
    explanation: Explanation
    warnings: tuple[Notice, ...]

    def as_json(self, saved: SavedFailure) -> dict[str, Any]:
        """Return the JSON object of ``kactors replay --json``."""
        failures = self.campaign.new_failures or self.campaign.failures.values()
        run = next((failure.run for failure in failures), None)
        return {
            "subject": saved.kind,
            "file": str(saved.path),
            "signature": run.signature if run else None,
            "text": run.finding if run else None,
            "explanation": self.explanation.text,
        }


def replay_saved(
    saved: SavedFailure, source: SubjectSource, schedule: Any, runner: Runner
) -> Replayed:
    """Run the schedule of a replay file.

    Raises:
        KactorsError: the subject cannot run it.
    """
    subject = source.subject()
    schedule = subject.accepting(schedule, [rule.value for rule in runner.acceptance.rules])
    campaign, outcome = run_alone(subject, schedule, acceptance=runner.acceptance)
    runner.acceptance = campaign.acceptance
    warnings = []
    for failure in campaign.failures.values():
        failure.file = saved.path
    earlier = saved.fields.get("signature")
    if campaign.new_failures and earlier and not subject.has_failure(outcome, str(earlier)):
        text = (
            f"this failure differs from the saved one, which was: {earlier}. "
            "If your code has changed, the saved failure may be fixed: look at the new one. "
            "Another version of kactors may also describe the same failure differently"
        )
        warnings.append(Notice("other-failure", text))
    explanation = Explanation("\n".join(campaign.findings))
    with in_time(runner, "the explanation of the run"):
        explanation = source.explain(schedule, outcome)
    return Replayed(campaign, explanation, tuple(warnings))


def shrink_saved(
    source: SubjectSource,
    schedule: Any,
    runner: Runner,
    runs_max: int,
    on_smaller: Callable[[Smaller], object],
    saved_signature: str = "",
) -> tuple[Smaller, Explanation] | None:
    """Shrink the schedule of a replay file; return None if it does not fail.

    Args:
        on_smaller: called with each simpler failing run, beginning with the original one.
        saved_signature: that of the file, which selects one of several violations of the run.

    Raises:
        KactorsError: the subject cannot run it.
    """
    subject = source.subject()
    _, outcome = run_alone(subject, schedule)
    if outcome.violation is None:
        return None
    by_saved_text = {redact(one): one for one in subject.further_violations(outcome)}
    further = by_saved_text.get(redact(saved_signature), "")
    signature, runs, best = further or str(subject.signature(outcome)), 1, outcome.schedule

    def as_smaller(smallest: Any) -> Smaller:
        text = subject.further_violations(outcome).get(further, str(outcome.violation))
        file_text = source_text(source, smallest, signature, text)
        return Smaller(signature, text, file_text, "", subject.faults(smallest), runs)

    def note_try(smallest: Any) -> None:
        nonlocal runs, best
        runs += 1
        if smallest is not best:
            best = smallest
            on_smaller(as_smaller(best))

    on_smaller(as_smaller(best))
    cause = (findings_of(subject, outcome)[further] if further else subject.finding(outcome)).id
    best, outcome = shrink_in_time(runner, subject, outcome, runs_max - 1, note_try, further, cause)
    smaller = attrs.evolve(as_smaller(best), complete=not runner.shrinking_cut_short)
    return smaller, source.explain(best, outcome)
