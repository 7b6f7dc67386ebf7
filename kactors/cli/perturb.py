"""``kactors perturb``: one controller with stale caches, missed events and crashes."""

from __future__ import annotations

import os
import shlex
from collections.abc import Sequence
from contextlib import nullcontext
from functools import partial
from hashlib import sha256
from math import inf
from pathlib import Path
from time import monotonic  # noqa: TID251 - how long the command takes, which no run sees
from typing import IO, TYPE_CHECKING, Any, Final

import attrs
import click

from kactors.cli.detail import detail_option
from kactors.cli.options import (
    jobs_option,
    json_option,
    junit_option,
    kubernetes_option,
    parse_duration,
    replays_option,
    report_option,
    seed_option,
    strict_option,
)
from kactors.cli.output import echo, is_stdout, write_json, write_text
from kactors.cli.perturb_report import as_html, as_json, as_junit, show
from kactors.cli.progress import say_interrupted
from kactors.cli.scenarios import ScenarioFile, broken_files_end, images_option
from kactors.search.dask_workers import Workers

if TYPE_CHECKING:
    from kactors.cli.failure_files import FailureFiles
    from kactors.forks.forked_process import Death
    from kactors.operators import Found, Perturbation, Workload
    from kactors.operators.findings import Tried
    from kactors.operators.ledger import Checkpoint
    from kactors.operators.plans import Perturbed
    from kactors.operators.samples import Samples
    from kactors.scenario.loader import LoadedScenario
    from kactors.scenario.runner.outcome import Outcome
    from kactors.scenario.scenario import Scenario

__all__ = ["PATTERNS", "as_json", "perturb"]

#: A copy of the patterns of `kactors.operators`, which is imported late.
PATTERNS: Final = (
    "crash",
    "stale",
    "unseen",
    "reordered",
    "late",
    "slow",
    "conflict",
    "leaders",
    "spec",
)
_STAND_INS: Final = "stand_ins_template.py"
_NAMED_MAX: Final = 30
_FOR_SAMPLES: Final = ("deployment", "cert_manager", "upgrade_from", "workload", "values")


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
    help="File, folder, chart or kustomization with the operator's CRDs, RBAC manifests and sample "
    "resources, instead of SCENARIO; can be repeated.",
)
@click.option(
    "--deployment",
    metavar="PATH[:NAME]",
    help="Path with the operator's Deployment, and its name if there are several: the program gets "
    "its arguments, variables, mounted Secrets, service account and webhooks.",
)
@click.option(
    "--values",
    multiple=True,
    type=click.Path(exists=True, dir_okay=False),
    help="File with values for the charts; can be repeated.",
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
    "--cpu-budget",
    metavar="DURATION",
    callback=parse_duration,
    help="Begin no run after this CPU time of all processes, however busy the machine is.",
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
@detail_option
@json_option
@report_option
@junit_option
@click.option(
    "--resume",
    type=click.Path(dir_okay=False, path_type=Path),
    metavar="FILE",
    help="Record finished runs in this file, and skip those that it already has.",
)
@strict_option
@click.pass_context
def perturb(
    context: click.Context,
    /,
    budget: float | None,
    cpu_budget: float | None,
    patterns: tuple[str, ...],
    seed: int,
    jobs: Workers,
    replays: Path,
    json_file: IO[str] | None,
    report: IO[str] | None,
    junit: IO[str] | None,
    resume: Path | None,
    *,
    strict: bool,
    **subject: Any,
) -> None:
    """Test a controller with stale caches, missed events and crashes.

    SCENARIO is a file, or a name that `kactors list` shows, such as lifecycle. With --samples,
    each sample resource is created, deleted and created again, scaled, switched and resized
    instead, and the fields of its schema are changed and changed back. Without --program, the
    operator runs from its Deployment's image, which --images has to give.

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
    _check_usage(context, jobs, subject)
    _check_programs(context, subject)
    assert isinstance(jobs, int), "other workers were refused"
    options = {
        "seed": seed,
        "patterns": patterns or PATTERNS,
        "processes": jobs,
        "cpu_budget_s": cpu_budget or inf,
    }
    with broken_files_end(context):
        result, saver, left_out = _run(
            subject, options, monotonic() + (budget or inf), replays, resume
        )
    if not result.complete:
        say_interrupted()
    saved = [saver.save(finding) for finding in result.found]
    stand_ins = (
        saver.failures.write_text(_STAND_INS, result.stand_ins) if result.stand_ins else None
    )
    judgement = result.judgement(left_out, strict=strict)
    write_json(as_json(next(iter(saver.files)), seed, result, saved, judgement), json_file)
    if report is not None:
        write_text(as_html(result, saved, judgement), report)
    if junit is not None:
        write_text(as_junit(result, saved, judgement), junit)
    if not any(map(is_stdout, (json_file, report, junit))):
        show(result, saved, judgement, stand_ins)
    context.exit(judgement.exit_status)


def _run(
    subject: dict[str, Any],
    options: dict[str, Any],
    deadline: float,
    replays: Path,
    resume: Path | None,
) -> tuple[Perturbation, _Saver, Sequence[str]]:
    """Run the campaign; return its result, the writer of its files, and the unused input."""
    from kactors.cli.failure_files import FailureFiles
    from kactors.operators import perturb as perturb_scenario
    from kactors.scenario.loader import located

    tested: Scenario | Sequence[Workload]
    samples = _samples(subject) if subject["samples"] else None
    if samples is not None:
        tested, name, files = (
            samples.workloads(),
            samples.installation.program().name,
            samples.loaded,
        )
        for note in samples.installation.notes:
            echo(f"note: {note}", err=True)
    else:
        tested, name, files = _of_file(subject)
    first = next(iter(files.values()))
    saver, estimate = _Saver(files, FailureFiles(replays)), _Estimate(deadline)
    with nullcontext() if samples else located(first.path, first.source):
        result = perturb_scenario(
            tested,
            name,
            progress=partial(_told, first, estimate),
            budget_s=deadline - monotonic(),
            on_found=saver.save_at_once,
            on_note=partial(echo, err=True),
            on_tried=estimate.tell,
            on_total=partial(setattr, estimate, "total"),
            checkpoint=_checkpoint(resume, first, subject, options["seed"]) if resume else None,
            **options,
        )
    wanted, names = subject["workload"], samples.names if samples else ()
    if wanted and not any(text in name for text in wanted for name in names):
        more = ", ..." * (len(names) > _NAMED_MAX)
        raise click.UsageError(f"--workload matches none of {', '.join(names[:_NAMED_MAX])}{more}")
    return result, saver, samples.installation.left_out if samples else ()


def _checkpoint(
    file: Path, first: LoadedScenario, subject: dict[str, Any], seed: int
) -> Checkpoint:
    """Open the file of ``--resume``, which is only valid for the same manifests and programs."""
    from kactors.operators.ledger import Checkpoint
    from kactors.scenario.build import build_id

    commands = [program.program for program in first.scenario.programs]
    words = [word for line in commands if isinstance(line, str) for word in shlex.split(line)]
    paths = [*words, *subject["images"], *subject["samples"]]
    # Files and their times, because hashing an executable or an image would take seconds.
    times = [(path, os.stat(path).st_mtime_ns) for path in paths if os.path.isfile(path)]  # noqa: PTH113, PTH116 - any word may come
    options = sorted((key, str(value)) for key, value in subject.items() if key != "workload")
    identity = repr((build_id(), seed, first.source, first.scenario.workload, times, options))
    return Checkpoint(file, sha256(identity.encode()).hexdigest())


def _check_usage(context: click.Context, jobs: Workers, subject: dict[str, Any]) -> None:
    problem = ""
    misplaced = [name.replace("_", "-") for name in _FOR_SAMPLES if subject[name]]
    if (subject["scenario"] is None) == (not subject["samples"]):
        problem = "give either SCENARIO or --samples FOLDER"
    elif subject["samples"] and (
        subject["controller"] or not (subject["program"] or subject["images"])
    ):
        problem = (
            "--samples are for an operator: give --program COMMAND, or its image with --images"
        )
    elif subject["scenario"] and (subject["controller"] is None) == (subject["program"] is None):
        problem = "give either --controller NAME or --program COMMAND"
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
    from kactors.scenario.detail import with_detail
    from kactors.scenario.loader import load

    loaded = load(subject["scenario"], subject["images"])
    tested, name = loaded.scenario, subject["controller"]
    if subject["program"] is not None:
        tested = attrs.evolve(tested, programs=(*tested.programs, subject["program"]))
        name = tested.programs[-1].name
    if subject["kubernetes"]:
        topology = attrs.evolve(tested.topology, kubernetes=subject["kubernetes"])
        tested = attrs.evolve(tested, topology=topology)
    if subject["detail"]:
        tested = with_detail(tested, subject["detail"])
    return tested, name, {tested.name: loaded}


def _samples(subject: dict[str, Any]) -> Samples:
    from kactors.operators.samples import Samples

    return Samples(
        subject["program"] or "",
        subject["samples"],
        subject["deployment"] or "",
        subject["cert_manager"],
        subject["upgrade_from"] or "",
        subject["kubernetes"],
        subject["workload"],
        subject["images"],
        subject["values"],
        subject["detail"] or "fast",
    )


@attrs.define
class _Estimate:
    """Shows how far a campaign is.

    Attributes:
        total: the number of plans; 0 until all workloads have run without faults. An estimate
            would jump around, because one workload may have fifty times the plans of another.
    """

    deadline: float
    began: float = attrs.Factory(monotonic)
    total: int = 0

    def text(self, done: int) -> str:
        """Return the number of a plan, the total, and the time left, as far as they are known."""
        now = monotonic()
        left_s = self.deadline - now
        if done <= self.total:
            left_s = min((now - self.began) / done * (self.total - done), left_s)
        left = f"{left_s:.0f} s" if left_s < 120 else f"{left_s / 60:.0f} min"
        count = f"{done} of {self.total}" if done <= self.total else str(done)
        return f"{count} ({left} left)" if 0 < left_s < inf else count

    def tell(self, number: int, tried: Tried) -> None:
        """Display a change of a spec."""
        echo(f"{self.text(number)}: {tried.workload}: {tried.text}", err=True)


def _told(
    loaded: LoadedScenario,
    estimate: _Estimate,
    number: int,
    _known: int,
    perturbed: Perturbed,
    result: Outcome | Death,
) -> None:
    """Display the progress, with the workload's name unless it is the first one."""
    from kactors.forks.forked_process import Death

    if isinstance(result, Death):
        workload, verdict = "", result.why
    else:
        name, verdict = result.scenario.name, result.signature or "held"
        if not (result.signature or result.coverage.faults_started):
            verdict = "its fault never started"
        workload = "" if name == loaded.scenario.name else f"{name}: "
    click.echo(f"{estimate.text(number)}: {workload}{perturbed.text}: {verdict}", err=True)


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
        source = replay_source(
            loaded,
            outcome.scenario,
            outcome.seed,
            why,
            reference=finding.perturbed.pattern != "spec",
        )
        page = draw(of_file(outcome, loaded))
        return self.failures.write_source(scenario, outcome.seed, name, source, page)
