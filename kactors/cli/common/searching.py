"""The part of the command line that all search commands share.

A *search*, such as ``kactors hunt`` or ``kactors store``, runs a simulated system many times with
different faults, and looks for a run that fails. The decorator `search_options` gives such a
command the common options, and passes their values to it as one `Search`. The command makes its
runs with ``search.runner``, and reports them with `Search.write`. If it is cut short,
`Search.guarded` writes what is known so far.

The results of all runs together are a `Campaign`. A `Judgement` is the verdict on them (passed,
failed or inconclusive), with its warnings and its exit status.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import wraps
from pathlib import Path
from typing import IO, Any, Final, NoReturn

import attrs
import click

from kactors.cli.common.options import json_option, strict_option
from kactors.cli.common.output import echo, prints_text
from kactors.cli.common.progress import Terminal
from kactors.cli.common.shared_options import (
    Parsed,
    accept_options,
    fault_option,
    is_given,
    junit_option,
    max_time_option,
    replays_option,
    report_option,
    shared_option,
    warn_given,
)
from kactors.console.safe_output import write_baseline, write_json, write_text
from kactors.console.search_options import JOBS, RESUME, RUNS, SEED
from kactors.console.terminal_text import printable
from kactors.errors import KactorsError
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.search.cpu_limit import EndlessLoop
from kactors.search.dask_workers import DaskWorkers, EngineError, Workers
from kactors.search.failure_files import FailureFiles
from kactors.search.limits import TimeUp
from kactors.search.overruns import cut_off_text, killed_if_stuck
from kactors.search.runner import Runner
from kactors.system import platforms
from kactors.system.signals import interrupts
lazy from kactors.evidence.verdict import Judgement
lazy from kactors.faults.names import UnknownFault
lazy from kactors.scenario.report import draw_campaign
lazy from kactors.search.campaign import Campaign
lazy from kactors.search.journal import JournalError
lazy from kactors.search.junit import as_junit
lazy from kactors.search.subject_hunt import failures_text

#: The key in `click.Context.meta` under which ``--engine`` leaves its Dask cluster for ``--jobs``.
_ENGINE: Final = "kactors.engine"


@attrs.define(kw_only=True)
class Search:
    """The shared options of one search command, and the objects that carry them out.

    Attributes:
        runs: the greatest number of runs; None for no limit.
        seed: the random seed with which the search begins.
        max_time: the limit of real time, in seconds.
        faults: the only kinds of faults to inject; empty for the command's default.
        jobs: the number of worker processes, or the Dask cluster of ``--engine``.
        replays: the directory for the replay files, each of which repeats a failed run.
        resume: the file that records finished runs, so that a later command can skip them.
        json_file: the file for the result as JSON.
        junit: the file for the result as JUnit XML.
        report: the file for the result as an HTML page.
        strict: whether a warning makes the verdict inconclusive.
        acceptance: the known findings, gaps and warnings of ``--accept``, which do not count.
        runner: makes the runs on the workers, within the time limit.
        files: saves the replay files.
    """

    runs: int | None = None
    seed: int = 0
    max_time: float | None = None
    faults: tuple[str, ...] = ()
    jobs: Workers = 1
    replays: Path = Path("replays")
    resume: Path | None = None
    json_file: IO[str] | None = None
    junit: IO[str] | None = None
    report: IO[str] | None = None
    strict: bool = False
    acceptance: Acceptance = attrs.field(factory=Acceptance)
    runner: Runner = attrs.field(init=False)
    files: FailureFiles = attrs.field(init=False)
    _has_written: bool = attrs.field(default=False, init=False)

    def __attrs_post_init__(self) -> None:
        self.runner = Runner(
            jobs=self.jobs,
            resume=self.resume,
            strict=self.strict,
            acceptance=self.acceptance,
            display=Terminal(),
        )
        self.runner.limit(self.max_time)
        self.files = FailureFiles(self.replays)

    @property
    def runs_wanted(self) -> int | None:
        """The number of runs; None if only the time is limited."""
        if self.max_time is not None and not is_given("runs"):
            return None  # the default of ``--runs`` must not end a search that was given a time
        return self.runs

    # This ignores a first Ctrl-C: the work is done, so an interrupt would only lose its result.
    @interrupts()
    def write(
        self, campaign: Campaign, body: Any, text: str, judgement: Judgement | None = None
    ) -> None:
        """Write the result in all requested formats.

        Args:
            campaign: the runs, for JUnit XML and HTML.
            body: the object for JSON.
            text: the result for the terminal; may be empty.
            judgement: the verdict, which is added to every format but the text.
        """
        self._has_written = True
        if judgement is not None:
            body = body | judgement.as_json()
        write_json(body, self.json_file)
        if self.junit is not None:
            command = click.get_current_context().command_path
            write_text(as_junit(campaign, command, judgement), self.junit)
        if self.report is not None:
            write_text(draw_campaign(campaign, self.runner.wall_s, judgement), self.report)
        if text and prints_text():  # unless an option such as ``--json -`` has standard output
            echo(text)

    @contextmanager
    def guarded(self) -> Iterator[None]:
        """Return the context of a command's work, which keeps its results however it is ended."""
        # The last resort, `killed_if_stuck`, is for code in C that ignores the time limit's signal.
        with search_errors(), killed_if_stuck(self.runner):
            try:
                yield
            except KeyboardInterrupt as problem:
                # The time limit raises `TimeUp`, which is a `KeyboardInterrupt`, too. Ctrl-C before
                # the first run has nothing to report, and is left to the caller.
                campaign = self.runner.campaign
                if isinstance(problem, TimeUp) or (campaign and campaign.runs):
                    self.end_early(problem)
                raise
            except EndlessLoop as problem:
                # The user's code never returns. That is only an error of the command, unless it
                # would hide failures that were found before.
                if self.runner.campaign and self.runner.campaign.new_failures:
                    self.end_early(problem)
                raise

    def end_early(self, problem: BaseException, activity: str = "the command") -> NoReturn:
        """Report the runs so far as incomplete, and exit with the status of their verdict.

        The runner deals with interrupts during its runs. This is for those that come before or
        after, for example while the user's module is imported or a failure is shrunk.

        Args:
            problem: the exception that has ended the work.
            activity: the work that the time limit has cut off, for the gap.
        """
        runner = self.runner
        campaign = runner.campaign or Campaign()
        campaign.complete = False
        if isinstance(problem, TimeUp):
            runner.cut_off.append(cut_off_text(activity, problem))
        elif isinstance(problem, EndlessLoop):
            echo(f"Error: {problem}", err=True)
        elif isinstance(problem, KeyboardInterrupt):
            runner.interrupted = True
        else:  # a process that prepares the runs has died
            runner.skipped.append(Notice("runs-lost", str(problem)))
        judgement = runner.judge(campaign)
        if not self._has_written:  # a complete result is not replaced by this brief one
            failures = (one for one in judgement.findings if one not in judgement.remarked_findings)
            lines = (judgement.headline, *judgement.warning_lines(), *failures)
            text = "\n".join(lines) + failures_text(campaign)
            if campaign.runs:
                body = campaign.as_json(runner.wall_s) | judgement.as_json()
                lack = "the command was ended early"
            else:
                body = judgement.as_json()
                lack = "no run was made"
            # A baseline is an earlier JSON result to compare with. If ``--json`` names the same
            # file, this incomplete result must not replace it, so the JSON is written separately.
            baseline = click.get_current_context().params.get("baseline")
            write_baseline(body, self.json_file, baseline, lack=lack)
            attrs.evolve(self, json_file=None).write(campaign, {}, "", judgement)
            echo(text, err=not prints_text())
        raise click.exceptions.Exit(judgement.exit_status)


def end_without_result(
    context: click.Context, problem: BaseException, activity: str = "the command"
) -> NoReturn:
    """End any command that has no run to report; see `Search.end_early`."""
    options = context.params
    search = Search(json_file=options.get("json_file"), junit=options.get("junit"))
    search.end_early(problem, activity)


def _parse_engine(context: click.Context, parameter: click.Parameter, value: str | None) -> None:
    """Store the Dask cluster of ``--engine``, which click parses first, for `_workers`."""
    if value is None:
        return
    try:
        context.meta[_ENGINE] = DaskWorkers.at(value)
    except EngineError as problem:
        raise click.BadParameter(str(problem), context, parameter) from None


def _workers(context: click.Context, _parameter: click.Parameter, jobs: int) -> Workers:
    """Return the value of ``--jobs``, or in its place the Dask cluster of ``--engine``."""
    workers: Workers = context.meta.get(_ENGINE, jobs)
    return workers


def search_options[CommandT: Callable[..., Any]](
    runs: int | None,
    *,
    runs_text: str = "",
    faults_text: str = "all",
    has_verdict: bool = True,
    has_engine: bool = True,
) -> Callable[[CommandT], CommandT]:
    """Return a decorator that adds the shared options, and passes them as the argument ``search``.

    Args:
        runs: the default of ``--runs``; None for no limit.
        runs_text: describes that default in the help.
        faults_text: describes the default of ``--fault`` in the help.
        has_verdict: whether to offer ``--strict`` and ``--accept``.
        has_engine: whether to show ``--engine``; otherwise the command has to refuse it.
    """
    options: list[Callable[[Any], Any]] = [
        shared_option(
            RUNS,
            default=runs,
            default_text=runs_text or f"{runs}, or as many as --max-time allows",
        ),
        shared_option(SEED, default=0),
        max_time_option(),
        fault_option(default_text=faults_text),
        shared_option(
            JOBS,
            "-j",
            default=platforms.usable_cores,
            default_text="one for each core",
            callback=_workers,
        ),
        click.option(
            "--engine",
            metavar="dask://HOST:PORT",
            callback=_parse_engine,
            is_eager=True,
            expose_value=False,
            hidden=not has_engine,
            help="Run on the workers of this Dask cluster instead of local processes.",
        ),
        replays_option,
        shared_option(RESUME),
        report_option,
        junit_option,
        json_option,
    ]
    if has_verdict:
        options += [strict_option, accept_options]

    def add_options(command: CommandT) -> CommandT:
        @wraps(command)
        def call(*arguments: Any, **values: Any) -> Any:
            # click passes each option by name. Those that `Search` has are taken out of the rest.
            names = [field.name for field in attrs.fields(Search) if field.name in values]
            search = Search(**{name: values.pop(name) for name in names})
            if not isinstance(search.jobs, int):
                warn_given(["jobs"], "with --engine, whose workers have their own numbers of cores")
            with search.guarded():
                return command(*arguments, search=search, **values)

        decorated: Any = call
        for option in reversed(options):  # as if they were written one above the other
            decorated = option(decorated)
        return decorated  # type: ignore[no-any-return]  # the command, with more options

    return add_options


@contextmanager
def search_errors() -> Iterator[None]:
    """Turn the errors of a search that users can remedy into messages without a traceback.

    These are an unknown ``--fault``, an unusable file for ``--resume`` (the journal), a problem of
    the Dask cluster, and an endless loop in the user's code.
    """
    try:
        yield
    except EOFError as problem:  # which click would take for Ctrl-D, and print only "Aborted!"
        raise RuntimeError(f"the code under test has raised {problem!r}") from problem
    except KactorsError as problem:
        if isinstance(problem, UnknownFault):
            raise click.UsageError(f"--fault: {printable(str(problem))}") from None
        if isinstance(problem, JournalError):
            echo(f"Error: {problem}", err=True)
            raise click.exceptions.Exit(click.UsageError.exit_code) from None
        if isinstance(problem, EngineError | EndlessLoop):
            raise click.ClickException(str(problem)) from None
        raise


def shrink_option[CommandT: Callable[..., Any]](
    default: bool | None = True, text: str = ""
) -> Callable[[CommandT], CommandT]:
    """Return the option ``--shrink``.

    Args:
        default: None if it depends on the system under test.
        text: describes such a default in the help.
    """
    shown = text or ("shrink" if default else "no-shrink")
    return click.option(
        "--shrink/--no-shrink",
        default=default,
        help=f"Shrink a failure to the faults that it needs.  [default: {shown}]",
    )


#: The option ``--keep-going``, for the searches that otherwise end at their first failure.
all_failures_option: Final = click.option(
    "--keep-going",
    is_flag=True,
    help="Continue after the first failing run, and report each different failure.",
)


def _parse_seeds(value: str) -> range:
    """Parse ``A:B``."""
    first, _, end = value.partition(":")
    if first.isdecimal() and end.isdecimal() and int(first) < int(end):
        return range(int(first), int(end))
    raise ValueError(
        f"{value!r} is not a range A:B with A below B, such as 0:100; for a number, use --runs"
    )


#: The option ``--seeds``, which a command receives as a sequence of integers, or as None.
seeds_option: Final = click.option(
    "--seeds",
    type=Parsed(_parse_seeds),
    metavar="A:B",
    help="Run exactly the seeds from A up to, but not including, B, instead of --runs and --seed.",
)


def check_seeds(seeds: Sequence[int] | None, search: Search) -> None:
    """End the command if ``--seeds`` contradicts ``--runs`` or ``--seed``."""
    if seeds is None:
        return
    for name, value in (("runs", len(seeds)), ("seed", seeds[0])):
        if is_given(name) and getattr(search, name) != value:
            raise click.UsageError(f"--seeds and --{name} contradict each other: give one of them")
