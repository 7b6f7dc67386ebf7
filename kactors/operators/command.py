"""A campaign as ``kactors perturb`` runs it: from the command's options to the saved findings."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import nullcontext
from math import inf
from pathlib import Path
from shlex import quote
from typing import Any, Final

import attrs

from kactors.cluster.topology import FAST
from kactors.console.plain_text import listed
from kactors.evidence.notice import Notice
from kactors.forks.forked_process import Death
from kactors.operators.campaign import perturb
from kactors.operators.faults.plans import Perturbed
from kactors.operators.inputs.samples import Samples
from kactors.operators.inputs.workloads import Workload
from kactors.operators.results.findings import Found, Perturbation, Tried
from kactors.operators.results.ledger import Checkpoint
from kactors.scenario.campaigns.seed_runs import of_file
from kactors.scenario.detail import with_detail
from kactors.scenario.errors import ScenarioError
from kactors.scenario.loader import LoadedScenario, load, located
from kactors.scenario.replay import replay_source
from kactors.scenario.report import draw
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.scenario import Scenario
from kactors.search.failure_files import FailureFiles
from kactors.search.inputs import recording
from kactors.search.runner import Runner

_STAND_INS: Final = "stand_ins_template.py"
_NAMED_MAX: Final = 30


class UnknownWorkload(ScenarioError):
    """No workload has one of the names that were asked for."""


@attrs.frozen(kw_only=True)
class Target:
    """The target of a campaign. The attributes are the command's options of the same names."""

    scenario: Path | None = None
    controller: str | None = None
    program: str | None = None
    samples: tuple[str, ...] = ()
    deployment: str | None = None
    values: tuple[str, ...] = ()
    cert_manager: bool = False
    upgrade_from: str | None = None
    workload: tuple[str, ...] = ()
    kubernetes: str | None = None
    images: tuple[str, ...] = ()
    detail: str | None = None


@attrs.frozen
class SavedCampaign:
    """The result of a campaign, with its files.

    Attributes:
        scenario: the name of the first workload.
        files: the replay file of each finding.
        stand_ins: the file with the stand-ins to fill in, if there are any.
        left_out: sentences about input that the campaign did not use.
    """

    result: Perturbation
    scenario: str
    files: tuple[Path | None, ...]
    stand_ins: Path | None
    left_out: Sequence[Notice]


def run_campaign(
    target: Target,
    folder: FailureFiles,
    runner: Runner,
    *,
    seed: int = 0,
    on_searched: Callable[[], object] = lambda: None,
    **options: Any,
) -> SavedCampaign:
    """Run a campaign, and save each finding as soon as it is made.

    Args:
        runner: has the limits, the display, and the file of ``--resume``.
        on_searched: called after the last run, before the final files are written.
        options: further arguments of `perturb`.

    Raises:
        UnknownWorkload: ``target.workload`` matches nothing.
        ScenarioError: the target cannot be tested; see `perturb`.
    """
    say = runner.display.say
    with recording() if runner.resume else nullcontext():
        checkpoint = Checkpoint(runner.resume, repr((seed, attrs.evolve(target, workload=()))), say)
        tested: Scenario | Sequence[Workload]
        with runner.enforced():  # helm runs here, and an operator that creates its CRDs
            samples = _samples_of(target) if target.samples else None
            if samples is not None:
                tested, files = samples.workloads(), samples.loaded
                name = samples.installation.program().name
                for note in samples.installation.notes:
                    say(f"note: {note}")
            else:
                tested, name, files = _scenario_of(target)
        first = next(iter(files.values()))
        saver, progress = _Saver(files, folder, say), _Progress(first.scenario.name, runner)
        with nullcontext() if samples else located(first.path, first.source):
            result = perturb(
                tested,
                name,
                seed=seed,
                progress=progress.after_plan,
                runner=runner,
                on_found=saver.save_at_once,
                on_note=say,
                on_tried=progress.after_change,
                on_total=progress.set_total,
                checkpoint=checkpoint,
                **options,
            )
    on_searched()
    names = samples.names if samples else []
    unmatched = [text for text in target.workload if not any(text in name for name in names)]
    # Only a campaign that gets to its end comes across all names.
    knows_all = result.is_exhaustive and not runner.out_of_time
    if knows_all and unmatched and len(unmatched) == len(target.workload) and not result.found:
        more = ", ..." if len(names) > _NAMED_MAX else ""
        raise UnknownWorkload(f"--workload matches none of {', '.join(names[:_NAMED_MAX])}{more}")
    left_out = samples.installation.left_out if samples else ()
    gaps = [_unmatched(text, names, knows_all=knows_all) for text in unmatched]
    return SavedCampaign(
        result,
        next(iter(files)),
        tuple(map(saver.save, result.found)),
        folder.write_text(_STAND_INS, result.stand_ins) if result.stand_ins else None,
        (*left_out, *gaps),
    )


def _unmatched(value: str, names: Sequence[str], *, knows_all: bool) -> Notice:
    """Return the gap that a value of ``--workload`` has selected nothing."""
    if knows_all:
        rest = ": correct it, or leave it out to test all. The workloads are"
    else:
        rest = " so far: correct it, or raise --max-time or --runs. Those so far are"
    text = f"--workload {quote(value)} matches no workload{rest} {listed(names, most=8)}"
    return Notice("no-such-workload", text, value=value)


def _samples_of(target: Target) -> Samples:
    return Samples(
        target.program or "",
        target.samples,
        target.deployment or "",
        target.cert_manager,
        target.upgrade_from or "",
        target.kubernetes,
        target.workload,
        target.images,
        target.values,
        target.detail or FAST,
    )


def _scenario_of(target: Target) -> tuple[Scenario, str, dict[str, LoadedScenario]]:
    """Return a file's scenario as the options change it, the component's name, and the file."""
    assert target.scenario is not None, "a target without samples has a scenario"
    loaded = load(target.scenario, target.images)
    tested, name = loaded.scenario, target.controller or ""
    if target.program is not None:
        tested = attrs.evolve(tested, programs=(*tested.programs, target.program))
        name = tested.programs[-1].name
    programs = tuple(
        attrs.evolve(one, must_pause=True) if one.name == name else one for one in tested.programs
    )
    tested = attrs.evolve(tested, programs=programs)
    if target.kubernetes:
        topology = attrs.evolve(tested.topology, kubernetes=target.kubernetes)
        tested = attrs.evolve(tested, topology=topology)
    return with_detail(tested, target.detail), name, {tested.name: loaded}


@attrs.define
class _Progress:
    """Says how far a campaign is.

    Attributes:
        first: the name of the first workload, which the lines leave out.
        total: the number of plans; 0 until all workloads have run without faults. An estimate
            would jump around, because one workload may have fifty times the plans of another.
    """

    first: str
    runner: Runner
    total: int = 0

    def set_total(self, total: int) -> None:
        """Note the number of plans."""
        self.total = total

    def _position(self, done: int) -> str:
        """Return the number of a plan, the total, and the time left, as far as they are known."""
        left_s = self.runner.left_s
        if done <= self.total:
            left_s = min(self.runner.wall_s / done * (self.total - done), left_s)
        left = f"{left_s:.0f} s" if left_s < 120 else f"{left_s / 60:.0f} min"
        count = f"{done} of {self.total}" if done <= self.total else str(done)
        return f"{count} ({left} left)" if 0 < left_s < inf else count

    def after_change(self, number: int, tried: Tried) -> None:
        """Announce a change of a spec."""
        self.runner.display.say(f"{self._position(number)}: {tried.workload}: {tried.text}")

    def after_plan(
        self, number: int, known: int, perturbed: Perturbed, result: Outcome | Death
    ) -> None:
        """Announce a run with faults."""
        if isinstance(result, Death):
            workload, verdict = "", result.why
        else:
            name, verdict = result.scenario.name, result.signature or "held"
            if not (result.signature or result.coverage.faults_started):
                verdict = "its fault never started"
            workload = "" if name == self.first else f"{name}: "
        self.total = self.total and known
        self.runner.display.say(f"{self._position(number)}: {workload}{perturbed.text}: {verdict}")


@attrs.define
class _Saver:
    """Writes the replay files and reports of findings.

    Attributes:
        files: the scenario files by the names of their scenarios.
        names: for each kind of finding, the words in the names of its files.
    """

    files: Mapping[str, LoadedScenario]
    folder: FailureFiles
    say: Callable[[str], None]
    names: dict[tuple[str, ...], str] = attrs.Factory(dict)

    def save_at_once(self, finding: Found) -> None:
        """Save a new finding, and announce it."""
        file = self.save(finding)
        self.say(f"  found: {finding.outcome.violations[0].text}")
        if file is not None:
            self.say(f"  saved: {file}")

    def save(self, finding: Found) -> Path | None:
        """Write the files of a finding, replacing those of its kind; return the replay file."""
        outcome, (scenario, signature, subject) = finding.outcome, finding.kind
        if finding.evidence.is_panic:  # panics also differ by their lines
            subject = finding.evidence.field
        taken = any(kind[:2] == (scenario, signature) for kind in self.names)
        words = f"{signature} {subject or 'other'}" if taken else signature
        name = self.names.setdefault((scenario, signature, subject), words)
        loaded = self.files[scenario]
        why = f"{finding.perturbed.text}\n{outcome.violations[0].text}"
        if options := finding.replay_options:
            why += f"\nAn accepted violation comes first, so replay this with {' '.join(options)}"
        has_reference = finding.perturbed.pattern != "spec"
        source = replay_source(loaded, outcome.scenario, outcome.seed, why, reference=has_reference)
        page = draw(of_file(outcome, loaded))
        return self.folder.write_source(scenario, outcome.seed, name, source, page)
