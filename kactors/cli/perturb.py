"""``kactors perturb``: one controller with stale caches, missed events and crashes."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import nullcontext
from functools import partial
from math import inf
from pathlib import Path
from time import monotonic  # noqa: TID251 - how long the command takes, which no run sees
from typing import IO, TYPE_CHECKING, Any, Final

import attrs
import click

from kactors.cli.options import (
    jobs_option,
    json_option,
    kubernetes_option,
    parse_duration,
    replays_option,
    seed_option,
    strict_option,
)
from kactors.cli.output import echo, is_stdout, write_json
from kactors.cli.perturb_report import as_json, show
from kactors.cli.progress import say_interrupted
from kactors.cli.scenarios import ScenarioFile, broken_files_end, images_option
from kactors.testing.engine.dask_workers import Workers

if TYPE_CHECKING:
    from kactors.cli.failure_files import FailureFiles
    from kactors.evidence.forked_process import Death
    from kactors.operators import Found, Workload
    from kactors.operators.plans import Perturbed
    from kactors.scenario.loader import LoadedScenario
    from kactors.scenario.runner.outcome import Outcome
    from kactors.scenario.scenario import Scenario

__all__ = ["PATTERNS", "as_json", "perturb"]

#: A copy of the patterns of `kactors.operators`, which is imported late.
PATTERNS: Final = ("crash", "stale", "unseen", "reordered", "late", "slow", "conflict", "leaders")
_FOR_SAMPLES: Final = ("deployment", "cert_manager", "upgrade_from", "workload")


@click.command()
@click.argument("scenario", type=ScenarioFile(), required=False)
@click.option(
    "--controller", metavar="NAME", help="Controller to test, such as garbage-collector-controller."
)
@click.option(
    "--program", metavar="COMMAND", help="Program to test, such as 'kopf run -A operator.py'."
)
@click.option(
    "--samples",
    multiple=True,
    type=click.Path(exists=True),
    help="File or folder with the operator's definitions and sample resources, instead of "
    "SCENARIO; can be repeated.",
)
@click.option(
    "--deployment",
    metavar="FILE[:NAME]",
    help="File with the operator's Deployment, and its name if there are several: the program gets "
    "its arguments, variables, mounted Secrets, service account and webhooks.",
)
@click.option("--cert-manager", is_flag=True, help="Run a stand-in for cert-manager in any case.")
@click.option(
    "--upgrade-from", metavar="COMMAND", help="Earlier version of the program to upgrade."
)
@click.option(
    "--workload",
    metavar="TEXT",
    multiple=True,
    help="Perturb only the workloads whose name contains the text; can be repeated.",
)
@kubernetes_option
@click.option(
    "--budget",
    metavar="DURATION",
    callback=parse_duration,
    help="Begin no run after this real time, such as 5m.  [default: try all plans]",
)
@click.option(
    "--pattern",
    "patterns",
    multiple=True,
    type=click.Choice(PATTERNS),
    help="Pattern of faults to try; can be repeated.  [default: all]",
)
@images_option
@seed_option
@jobs_option
@replays_option
@json_option
@strict_option
@click.pass_context
def perturb(
    context: click.Context,
    /,
    budget: float | None,
    patterns: tuple[str, ...],
    seed: int,
    jobs: Workers,
    replays: Path,
    json_file: IO[str] | None,
    *,
    strict: bool,
    **subject: Any,
) -> None:
    """Test a controller with stale caches, missed events and crashes.

    SCENARIO is a file, or a name that `kactors list` shows, such as lifecycle. With --samples,
    each sample resource is created, deleted and created again, scaled, switched and resized
    instead.

    Each workload is run without faults first. Each further run has one disturbance, the likeliest
    first: the controller crashes after a write, restarts with stale caches, misses a state, gets
    one list later than the others, learns late of its own write, stands still after a deletion,
    meets a conflict on each update, or writes after another replica has taken over. Every run has
    to end in the same state as the first, and must not delete data.

    The replay file of a failure is written as soon as it is found. Ctrl-C reports the runs so far.

    Examples:
      kactors perturb lifecycle --controller garbage-collector-controller
      kactors perturb my_scenario.py --program "kopf run -A operator.py"
      kactors perturb --samples deploy/ --deployment deploy/operator.yaml --program ./manager

    Exit status:
      0  all runs ended like the first, and nothing was violated
      1  a run failed
      2  usage error, an unknown scenario or controller, or a failure without faults
      3  inconclusive: no plan was run, a run is missing, or the campaign was interrupted
    """
    from kactors.cli.failure_files import FailureFiles
    from kactors.operators import perturb as perturb_scenario
    from kactors.scenario.loader import located

    _check_usage(context, jobs, subject)
    _check_programs(context, subject)
    assert isinstance(jobs, int), "other workers were refused"
    deadline = monotonic() + (budget or inf)
    with broken_files_end(context):
        tested: Scenario | Sequence[Workload]
        left_out: Sequence[str] = ()
        if subject["samples"]:
            tested, name, files, left_out = _of_samples(subject)
        else:
            tested, name, files = _of_file(subject)
        first = next(iter(files.values()))
        saver = _Saver(files, FailureFiles(replays))
        with nullcontext() if subject["samples"] else located(first.path, first.source):
            result = perturb_scenario(
                tested,
                name,
                seed=seed,
                patterns=patterns or PATTERNS,
                processes=jobs,
                progress=partial(_told, first, _Estimate(deadline)),
                budget_s=deadline - monotonic(),
                on_found=saver.save_at_once,
                on_note=partial(echo, err=True),
            )
        wanted = subject["workload"]
        if wanted and not any(text in name for text in wanted for name in files):
            raise click.UsageError(f"--workload matches none of {', '.join(files)}", context)
    if not result.complete:
        say_interrupted()
    saved = [saver.save(finding) for finding in result.found]
    judgement = result.judgement(left_out, strict=strict)
    write_json(as_json(first.scenario.name, seed, result, saved, judgement), json_file)
    if not is_stdout(json_file):
        show(result, saved, judgement)
    context.exit(judgement.exit_status)


def _check_usage(context: click.Context, jobs: Workers, subject: dict[str, Any]) -> None:
    problem = ""
    misplaced = [name.replace("_", "-") for name in _FOR_SAMPLES if subject[name]]
    if (subject["scenario"] is None) == (not subject["samples"]):
        problem = "give either SCENARIO or --samples FOLDER"
    elif (subject["controller"] is None) == (subject["program"] is None):
        problem = "give either --controller NAME or --program COMMAND"
    elif subject["samples"] and subject["program"] is None:
        problem = "--samples are for an operator: give --program COMMAND"
    elif misplaced and not subject["samples"]:
        problem = f"--{misplaced[0]} needs --samples; a scenario says this in its file"
    elif not isinstance(jobs, int):
        problem = (
            "--engine is for other hunts: these runs continue from one cluster on this machine"
        )
    if problem:
        raise click.UsageError(problem, context)


def _check_programs(context: click.Context, subject: dict[str, Any]) -> None:
    """Refuse a command line that names no program, before a cluster starts."""
    from kactors.programs import ProgramError
    from kactors.programs.command import is_python, parse

    for line in filter(None, (subject["program"], subject["upgrade_from"])):
        try:
            if is_python(line):
                parse(line)
        except ProgramError as problem:
            raise click.UsageError(str(problem), context) from None
        except ValueError as problem:
            raise click.UsageError(f"{line!r} is no command line: {problem}", context) from None


def _of_file(subject: dict[str, Any]) -> tuple[Scenario, str, dict[str, LoadedScenario]]:
    """Return a file's scenario as the options change it, the component's name, and the file."""
    from kactors.scenario.loader import load

    loaded = load(subject["scenario"], subject["images"])
    tested, name = loaded.scenario, subject["controller"]
    if subject["program"] is not None:
        tested = attrs.evolve(tested, programs=(*tested.programs, subject["program"]))
        name = tested.programs[-1].name
    if subject["kubernetes"]:
        topology = attrs.evolve(tested.topology, kubernetes=subject["kubernetes"])
        tested = attrs.evolve(tested, topology=topology)
    return tested, name, {tested.name: loaded}


def _of_samples(
    subject: dict[str, Any],
) -> tuple[Sequence[Workload], str, dict[str, LoadedScenario], list[str]]:
    """Return the first workloads, the program's name, all workloads' files, and unused input."""
    from kactors.operators.samples import Samples

    samples = Samples(
        subject["program"],
        subject["samples"],
        subject["deployment"] or "",
        subject["cert_manager"],
        subject["upgrade_from"] or "",
        subject["kubernetes"],
        subject["workload"],
        subject["images"],
    )
    workloads = samples.workloads()
    for note in samples.installation.notes:
        click.echo(f"note: {note}", err=True)
    installation = samples.installation
    return workloads, installation.program().name, samples.loaded, installation.left_out


@attrs.define
class _Estimate:
    """Estimates the time that is left."""

    deadline: float
    began: float = attrs.Factory(monotonic)

    def text(self, done: int, total: int) -> str:
        """Return the time left for the remaining runs, or within the budget."""
        now = monotonic()
        left_s = max(0.0, min((now - self.began) / done * (total - done), self.deadline - now))
        return f"{left_s:.0f} s" if left_s < 120 else f"{left_s / 60:.0f} min"


def _told(
    loaded: LoadedScenario,
    estimate: _Estimate,
    number: int,
    total: int,
    perturbed: Perturbed,
    result: Outcome | Death,
) -> None:
    """Display the progress, with the workload's name unless it is the first one."""
    from kactors.evidence.forked_process import Death

    if isinstance(result, Death):
        workload, verdict = "", result.why
    else:
        name, verdict = result.scenario.name, result.signature or "held"
        if not (result.signature or result.coverage.faults_started):
            verdict = "its fault never started"
        workload = "" if name == loaded.scenario.name else f"{name}: "
    left = f" ({estimate.text(number, total)} left)" if number < total else ""
    click.echo(f"{number} of {total}{left}: {workload}{perturbed.text}: {verdict}", err=True)


@attrs.define
class _Saver:
    """Writes the replay files and reports of findings.

    Attributes:
        files: the scenario files by the names of their scenarios.
        names: for each kind of finding, the words in the names of its files.
    """

    files: dict[str, LoadedScenario]
    failures: FailureFiles
    names: dict[tuple[str, ...], str] = attrs.Factory(dict)

    def save_at_once(self, finding: Found) -> None:
        """Save a new finding, and print a message."""
        file = self.save(finding)
        echo(f"  found: {finding.outcome.violations[0].text}", err=True)
        if file is not None:
            click.echo(f"  saved: {file}", err=True)

    def save(self, finding: Found) -> Path | None:
        """Write the files of a finding, replacing those of its kind; return the replay file."""
        from kactors.scenario.campaigns.seed_runs import of_file
        from kactors.scenario.replay import replay_source
        from kactors.scenario.report import draw

        outcome, (scenario, signature, subject) = finding.outcome, finding.kind
        taken = any(kind[:2] == (scenario, signature) for kind in self.names)
        name = self.names.setdefault(finding.kind, f"{signature} {subject}" if taken else signature)
        loaded = self.files[scenario]
        why = f"{finding.perturbed.text}\n{outcome.violations[0].text}"
        source = replay_source(loaded, outcome.scenario, outcome.seed, why, reference=True)
        page = draw(of_file(outcome, loaded))
        return self.failures.write_source(scenario, outcome.seed, name, source, page)
