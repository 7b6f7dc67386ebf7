"""The hunt in scenario files: many seeds of each, and then the shrinking of the failures."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial
from itertools import groupby, takewhile
from math import inf
from pathlib import Path
from time import monotonic, time  # noqa: TID251 - a time limit is real time, which no run sees
from typing import Final

import attrs

from kactors.console.terminal_text import shell_command
from kactors.evidence.verdict import Coverage, Judgement
from kactors.scenario.campaigns.seed_runs import further_signature, run_group, spread_seeds
from kactors.scenario.campaigns.shrink_file import shrink_failure
from kactors.scenario.detail import is_exact_seed
from kactors.scenario.errors import BrokenFile
from kactors.scenario.loader import find_files, load
from kactors.scenario.runner.run_environment import SHARED, beginning_of
from kactors.scenario.scenario import Scenario
from kactors.scenario.shipped import replay_command
from kactors.scenario.storms.selection import storm_faults
from kactors.search.campaign import Campaign
from kactors.search.failure_files import FailureFiles
from kactors.search.job_files import YAML_SUFFIXES, split_selector
from kactors.search.limits import GRACE_S
from kactors.search.run_summary import Run
from kactors.search.runner import Group, Runner
from kactors.search.saved_runs import Smaller

#: Seeds of a hunt that only its time limits.
_UNLIMITED: Final = 10_000
#: The part of a time limit that is kept for shrinking as soon as there is a failure.
_FOR_SHRINKING: Final = 1 / 3
#: The modules that are imported once for all workers.
_PRELOAD: Final = (shrink_failure.__module__,)
#: The same for a hunt with enough runs to pay for one more start of a cluster.
_WARM: Final = (f"{__package__}.warm_start", *_PRELOAD)
#: The attributes of a hunt that are arguments of `run_file`.
_SETTINGS: Final = ("reference", "keep_going", "futures", "images", "detail", "lean", "faults")


def seeds_for(runs: int | None, first: int) -> tuple[int, ...]:
    """Return the seeds for a number of runs; for None, more than any time limit allows."""
    return tuple(first + seed for seed in spread_seeds(runs or _UNLIMITED))


@attrs.define(kw_only=True)
class ScenarioHunt:
    """A hunt in scenario files.

    Attributes:
        shrinks: whether one run of each failure is shrunk after the search.
        reference, keep_going, futures, images, detail, lean, faults: see `run_file`.
    """

    runner: Runner
    files: FailureFiles
    shrinks: bool = False
    reference: bool = False
    keep_going: bool = False
    futures: int = 0
    images: tuple[str, ...] = ()
    detail: str | None = None
    lean: bool | None = None
    faults: tuple[str, ...] = attrs.field(default=(), converter=storm_faults)
    # Runs that share a start are also counted by starts: 20 failures of 30 runs may have one cause.
    _campaign: Campaign = attrs.field(factory=partial(Campaign, alike=SHARED), init=False)

    def run(
        self, paths: Sequence[Path], seeds: Sequence[int], *, open_ended: bool = False
    ) -> tuple[Campaign, Judgement]:
        """Run each scenario with each seed; return the results and their verdict.

        Args:
            open_ended: only the time limit is meant to end the hunt, so no seed is missed.

        Raises:
            BrokenFile: a scenario cannot be run.
        """
        runner, campaign, until = self.runner, self._campaign, self.runner.until
        runner.campaign, campaign.acceptance = campaign, runner.acceptance
        files = list(dict.fromkeys(find_files(paths)))
        with runner.enforced():  # a broken one is found now
            scenarios = {path: load(path).scenario for path in files}
        # Results are grouped by name, so scenarios that share one are told apart by their files.
        uses = Counter(scenario.name for scenario in scenarios.values())
        labels = {
            path: f"{scenario.name} ({path})"
            for path, scenario in scenarios.items()
            if uses[scenario.name] > 1
        }
        names = {labels.get(path, scenario.name): path for path, scenario in scenarios.items()}
        fast = {
            path for path in files if (self.detail or scenarios[path].topology.detail) == "fast"
        }
        total = len(seeds) * len(files)
        runner.wanted = None if open_ended else total
        settings = {name: getattr(self, name) for name in _SETTINGS}
        settings["acceptance"] = runner.acceptance
        runner.may_fork = all(_is_only_data(*pair) for pair in scenarios.items())
        runner.make_runs(
            partial(run_group, **settings),
            _groups(files, fast, labels, seeds, runner.group_size(total, SHARED)),
            partial(self._add, names),
            kind=Run,
            activity="running scenarios",
            total=total,
            options=repr(settings),
            preload=_WARM if total >= SHARED else _PRELOAD,
            at_once=partial(self._save_at_once, until),
        )
        if self.shrinks and not runner.interrupted:
            runner.until = until
            try:
                self._shrink(names)
            except BrokenFile as problem:  # the results of the search are still valid
                runner.display.say(f"Warning: not all failures were shrunk: {problem}")
        campaign.complete = runner.complete
        for name in names if campaign.runs else ():
            campaign.coverage.setdefault(name, Coverage(runs=0))
        return campaign, runner.judge(campaign, campaign.named_without_effect(self.faults))

    def _add(self, paths: dict[str, Path], run: Run) -> None:
        self._campaign.add(run)
        for failure in self._campaign.failures_of(run):
            failure.commands[run.seed] = self._command_for(paths[run.scenario], run)
            if failure.run.seed == run.seed:  # the smallest of those that fail alike is kept
                failure.file = self.files.keep(failure.run)
                failure.options = _replay_options(failure.run)

    def _command_for(self, path: Path, run: Run) -> str:
        """Return the command that repeats one run of this hunt, and saves its files."""
        words: list[object] = ["kactors", "hunt", path, "--seeds", f"{run.seed}:{run.seed + 1}"]
        if self.reference:
            words.append("--reference")
        if self.keep_going:
            words.append("--keep-going")
        words += [f"--accept={finding.id}" for finding in run.accepted]
        if self.futures:
            words.append(f"--futures={self.futures}")
        if self.detail:
            words.append(f"--detail={self.detail}")
        if self.lean is not None:
            words.append("--lean" if self.lean else "--no-lean")
        words += [f"--images={image}" for image in self.images]
        return shell_command(*words, *(f"--fault={name}" for name in self.faults))

    def _save_at_once(self, until: float, group: Group, run: Run) -> None:
        for failed in run.by_failure():
            if self.files.add(failed) and not self.runner.acceptance.accepts(failed.finding):
                self._announce(until, group, failed)

    def _announce(self, until: float, group: Group, run: Run) -> None:
        """Announce a new kind of failure; keep some of the time for shrinking it."""
        runner = self.runner
        if self.shrinks and runner.until == until < inf:
            runner.until -= _FOR_SHRINKING * (runner.wall_s + until - monotonic())
        # The file may yet be replaced by that of a lower seed, so the token is shown as well.
        file = self.files.found[run.cause][1]
        saved = "" if file is None else f"  saved: {file}\n"
        again = replay_command(run.replay, run.scenario, Path(group.name), self.images)
        again = " ".join((again, *_replay_options(run)))
        headline = f"violated by {run.scenario}, seed {run.seed}: {run.text}"
        runner.display.say(f"{headline}\n{saved}  {again}")

    def _shrink(self, files: dict[str, Path]) -> None:
        """Shrink one run of each failure, and update its replay file."""
        runner = self.runner
        groups = {
            Group(
                failure.run.signature,
                (
                    str(files[failure.run.scenario]),
                    failure.run.replay,
                    failure.run.finding.id if further_signature(failure.run.source) else "",
                ),
                (failure.run.seed,),
            ): failure
            for failure in self._campaign.new_failures
        }

        def replace_with_smaller(group: Group, smaller: Smaller) -> None:
            failure = groups[group]
            # The token stays, because the scenario's own file cannot repeat the smaller run.
            text = failure.run.finding.reworded(smaller.text)
            failure.run = attrs.evolve(failure.run, text=text, source=smaller.source)
            failure.shrunk_faults = smaller.faults
            failure.file = self.files.write(failure.run)

        # The workers watch the time themselves, so that each returns its smallest run so far.
        until = time() + runner.until - monotonic()
        shrinking = attrs.evolve(
            runner, resume=None, until=runner.until + GRACE_S, lost=[], out_of_time=False
        )
        shrink = partial(shrink_failure, reference=self.reference, images=self.images)
        shrinking.make_runs(
            partial(shrink, acceptance=runner.acceptance, until=until),
            takewhile(lambda _: time() < until, groups),
            lambda _: None,
            kind=Smaller,
            activity="shrinking failures",
            total=len(groups),
            preload=_PRELOAD,
            at_once=replace_with_smaller,
        )
        runner.interrupted = shrinking.interrupted
        if groups and time() >= until:
            runner.display.say(
                "The time limit ended the shrinking: continue with kactors shrink FILE."
            )


def _is_only_data(path: Path, scenario: Scenario) -> bool:
    """Return whether a scenario was loaded without any of the user's code, which may have state."""
    is_yaml = split_selector(path)[0].suffix.lower() in YAML_SUFFIXES
    return is_yaml and not (scenario.controllers or scenario.programs or scenario.images)


def _replay_options(run: Run) -> tuple[str, ...]:
    """Return the options without which a replay could end at an earlier violation."""
    accepted = (f"--accept={one.id}" for one in run.accepted if one.id != run.finding.id)
    return ("--keep-going", *accepted) if further_signature(run.source) else ()


def _groups(
    files: Sequence[Path],
    fast: Collection[Path],
    labels: Mapping[Path, str],
    seeds: Sequence[int],
    size: int,
) -> Iterator[Group]:
    """Yield neighbouring seeds, which begin alike, of each file.

    Args:
        fast: the files that run at ``fast``. Their exact seed comes last in its group, so that the
            others need only one start.
    """
    for _, group in groupby(seeds, beginning_of):
        alike = tuple(group)
        exact_last = tuple(sorted(alike, key=is_exact_seed))
        for first in range(0, len(alike), size):
            for path in files:
                ordered = exact_last if path in fast else alike
                arguments = (str(path), labels[path]) if path in labels else (str(path),)
                yield Group(str(path), arguments, ordered[first : first + size])
