"""The findings, the warnings and the verdict of one call of ``kactors bench scheduler``."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Any

import attrs

from kactors.bench.command.options import BenchOptions
from kactors.bench.errors import BenchError
from kactors.bench.notices import remedies
from kactors.console.safe_output import is_baseline, write_baseline
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, Evidence, Judgement, judge
from kactors.runtime.statements import exception_fields
from kactors.search.error_locations import users_line, with_callers


@attrs.define
class Session:
    """The results so far of workloads, or of the replays of a trace.

    Attributes:
        complete: whether every run has come to its end.
        has_scheduled: whether any pod has got a node.
    """

    options: BenchOptions
    findings: list[Notice] = attrs.field(factory=list)
    warnings: list[Notice] = attrs.field(factory=list)
    complete: bool = False
    has_scheduled: bool = False

    def warn(self, warnings: Iterable[Notice]) -> None:
        """Add gaps and warnings, and print the new ones at once, because a benchmark takes long."""
        for warning in warnings:
            if warning not in self.warnings:
                self.warnings.append(warning)
                if not self.options.runner.acceptance.accepts(warning):
                    self.options.display.say(warning.with_kind)

    @contextmanager
    def measuring(self) -> Iterator[None]:
        """Return a context that keeps the results at Ctrl-C, the limit, or a plugin's exception."""
        try:
            with self.options.runner.searching():
                yield
        except (Exception, SystemExit) as problem:
            if isinstance(problem, BenchError) or not users_line(problem):
                raise
            text = f"a plugin has raised {with_callers(problem)}"
            self.findings.append(Notice("exception", text, **exception_fields(problem)))

    @property
    def judgement(self) -> Judgement:
        """The verdict so far."""
        runner = self.options.runner
        errors = [one for one in self.findings if one.code in {"workload-failed", "exception"}]
        if runner.out_of_time:
            lack = "the time limit ended the measurement: raise --max-time"
        elif errors:
            error = errors[0].partition("\n")[0]
            lack = f"the measurement is incomplete: correct this error, even if accepted: {error}"
        else:
            lack = "the measurement is incomplete: run the command again, and let it run to its end"
        evidence = (
            Evidence("measurement-finished", lack, self.complete),
            Evidence(
                "pod-scheduled",
                "no pod was scheduled: check that there are pods, and that they fit on the nodes. "
                "Compare their requests, selectors and tolerations with the nodes of the workload "
                "or the trace",
                self.has_scheduled,
                can_be_waived=True,
            ),
        )
        return judge(
            Coverage(evidence=evidence),
            findings=self.findings,
            warnings=self.warnings,
            acceptance=runner.acceptance,
            interrupted=runner.interrupted,
        )

    def write_json(self, body: dict[str, Any], *, is_final: bool) -> None:
        """Write the results with the verdict; only complete ones replace their own baseline."""
        file, baseline, judgement = self.options.json_file, self.options.baseline, self.judgement
        if is_final or not is_baseline(file, baseline):
            lack = judgement.reason if self.complete else "the measurement is incomplete"
            document = body | judgement.as_json()
            write_baseline(document, file, baseline, lack=lack)

    def conclude(self) -> Judgement:
        """Print the findings, and why the result is inconclusive if it is; return the verdict."""
        judgement, say = self.judgement, self.options.display.say
        unsaid = tuple(warning for warning in judgement.warnings if warning not in self.warnings)
        for line in attrs.evolve(judgement, warnings=unsaid, remarked_findings=()).warning_lines():
            say(line.lstrip())
        for finding in self.findings:
            if not self.options.runner.acceptance.accepts(finding):
                say(finding)
        for line in (*remedies(judgement.findings), *judgement.accept_lines()):
            say(line)
        if judgement.reason:
            say(judgement.headline)
        return judgement
