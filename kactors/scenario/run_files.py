"""The files around a single run of a scenario: its fault plan, its failure, JUnit and traces."""

from functools import partial
from pathlib import Path

import attrs

from kactors.console.safe_output import NewFile, replace_files, reports_unwritten
from kactors.console.terminal_text import shell_command
from kactors.errors import KactorsError
from kactors.evidence.notice import Notice
from kactors.evidence.trace import Recorder, write_lines
from kactors.scenario.campaigns.seed_runs import run_of
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.loader import LoadedScenario, collected_notices
from kactors.scenario.replay import replay_source
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.search.campaign import Campaign
from kactors.search.failure_files import FailureFiles
from kactors.search.run_summary import Run
from kactors.search.runner import Runner
lazy from kactors.evidence.chrome import write_chrome
lazy from kactors.scenario.chaos_manifests.reader import left_out_warnings, read_fault_file
lazy from kactors.scenario.report import draw
lazy from kactors.search.junit import as_junit


def with_fault_plan(loaded: LoadedScenario, text: str) -> tuple[LoadedScenario, list[Notice]]:
    """Return the scenario with the faults from a file instead of its own, and what was left out.

    Raises:
        InvalidScenario: the file contains no faults.
    """
    scenario = loaded.scenario
    try:
        with collected_notices() as notices:
            fault_file = read_fault_file(
                text, scenario.hosts, scenario.chaos_s, scenario.topology.zones
            )
        changed = attrs.evolve(scenario, faults=fault_file.plan, fault_groups=fault_file.groups)
    except KactorsError as problem:
        raise InvalidScenario(f"--fault-plan: {problem}") from problem
    return attrs.evolve(loaded, scenario=changed), [*notices, *left_out_warnings(fault_file)]


def keep_violations(runner: Runner, environment: RunEnvironment) -> bool:
    """Give the runner the first new violation of a run that goes on; return whether time is up.

    The run has no outcome if it is cut off in the middle of a second.
    """
    if runner.campaign is None and environment.new_violations:
        runner.campaign = Campaign()
        runner.campaign.add(_run_so_far(environment))
    return runner.is_late()


def _run_so_far(environment: RunEnvironment) -> Run:
    name, first = environment.scenario.name, environment.new_violations[0]
    finding = first.finding_in(name)
    return Run(scenario=name, seed=environment.seed, signature=first.signature, text=finding)


def save_first(loaded: LoadedScenario, environment: RunEnvironment, files: FailureFiles) -> str:
    """Save the replay file of a run that continues after a new violation; return a message."""
    first = environment.new_violations[0]
    source = replay_source(loaded, environment.scenario, environment.seed, why=first.text)
    path = files.write(attrs.evolve(_run_so_far(environment), source=source))
    options = () if first is environment.violations[0] else ("--keep-going",)
    again = "" if path is None else f"\n  {shell_command('kactors', 'replay', path, *options)}"
    return f"violated at {first.at_s:.1f} s: {first.text}{again}"


def save_failure(loaded: LoadedScenario, outcome: Outcome, files: FailureFiles) -> Path | None:
    """Write the replay file and the report of a failed run; return the replay file."""
    if not outcome.new_violations:
        return None
    run = run_of(loaded, outcome).until_it_fails(outcome.acceptance).by_failure()[-1]
    return files.write(attrs.evolve(run, page=draw(outcome)))


def junit_of(loaded: LoadedScenario, outcome: Outcome, saved: Path | None) -> str:
    """Return a run as JUnit XML; ``saved`` is its replay file."""
    campaign, again = Campaign(acceptance=outcome.acceptance), outcome.again
    if saved and outcome.command:
        again = shell_command("kactors", "replay", saved)
    campaign.add(attrs.evolve(run_of(loaded, outcome), command=again))
    return as_junit(campaign, judgement=outcome.judgement)


def write_trace(recorder: Recorder, path: Path) -> None:
    """Write the messages of a run: for Perfetto if the name ends in .json, else as JSON lines."""
    writer = write_chrome if path.suffix == ".json" else write_lines
    with reports_unwritten(path):
        replace_files([NewFile(path, partial(writer, recorder.records))])


def save_unrepeatable(
    loaded: LoadedScenario, seed: int, program: str, folder: Path, why: str
) -> Path | None:
    """Write the replay file of a run and its extra program; return its path, or None on failure."""
    programs = (*loaded.scenario.programs, *filter(None, [program]))
    drawn = attrs.evolve(loaded.scenario, programs=programs).drawn(seed)
    source = replay_source(loaded, drawn, seed, why)
    return FailureFiles(folder).write_source(drawn.name, seed, "not repeatable", source)
