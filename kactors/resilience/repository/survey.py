"""The check of all applications below a folder, from their discovery to the outcome."""

import json
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.api.dumps.dump import read_dump
from kactors.api.meta import name_of
from kactors.errors import KactorsError
from kactors.evidence.acceptance import Acceptance, WarningText
from kactors.evidence.notice import Notice
from kactors.forks.forked_process import Progress
from kactors.plain_text import listed
from kactors.resilience.check import Check, NoWorkloads
from kactors.resilience.command import (
    BadOptions,
    Earlier,
    check_of,
    refuse_contradictions,
    scratch_folders,
)
from kactors.resilience.diagnosis.limits import Baseline
from kactors.resilience.inputs.gitops.repository import Repository
from kactors.resilience.inputs.reading import Reading, has_workloads, with_notes
from kactors.resilience.inputs.resource_table import read_table
from kactors.resilience.report.places import template_in
from kactors.resilience.report.result import Result
from kactors.resilience.repository import comparison
from kactors.resilience.repository.application import Application
from kactors.resilience.repository.dependents import Dependents
from kactors.resilience.repository.discovery import discover
from kactors.resilience.repository.old_release import (
    check_without_workloads,
    earlier_of,
    earlier_without_workloads,
)
from kactors.resilience.repository.outcome import Entry, Outcome, Report, Status
from kactors.resilience.repository.removal import data_note, read_removed
from kactors.resilience.repository.revision import Tree, export
from kactors.resilience.repository.settings import narrowed, settings_of, with_absolute_paths
from kactors.resilience.terms import Diagnosis
from kactors.scenario.errors import InvalidScenario

_CUT_OFF: Final = "the command ended before its turn: run it again, with more time"
_Scratch = Callable[[], Path]


@attrs.define(eq=False)
class Survey:
    """The check of a repository, whose `outcome` can be had at any time.

    Attributes:
        options: those of the command, by the names of its parameters.
        look: takes the progress; returns True to end the check early.
        on_result: takes the result of each application.
    """

    root: Path
    options: Mapping[str, Any] = attrs.field(converter=with_absolute_paths)
    look: Progress
    on_result: Callable[[Result], None]
    _entries: dict[Application, Entry] = attrs.field(factory=dict, init=False)
    _warnings: list[Notice] = attrs.field(factory=list, init=False)
    _baselines: dict[str, Baseline] = attrs.field(factory=dict, init=False)
    #: The settings and the values of ``--accept`` that have had an effect.
    _used: set[tuple[str, str]] = attrs.field(factory=set, init=False)
    _top: Path = attrs.field(factory=Path, init=False)
    _readings: dict[Application, Reading | KactorsError] = attrs.field(factory=dict, init=False)
    _dependents: Dependents = attrs.field(init=False)
    _is_done: bool = attrs.field(default=False, init=False)

    def __attrs_post_init__(self) -> None:
        self._dependents = Dependents(self.options)

    @property
    def _acceptance(self) -> Acceptance:
        acceptance: Acceptance = self.options["acceptance"]
        return acceptance.plus(map(WarningText, self.options["accept_warning"]))

    def outcome(self, *, out_of_time: bool = False) -> Outcome:
        """Return what is known so far."""
        return Outcome(
            root=str(self.root),
            top=self._top,
            previous=str(self.options["previous"] or ""),
            entries=sorted(self._entries.values(), key=lambda entry: entry.name),
            warnings=self._warnings,
            acceptance=self._acceptance,
            strict=self.options["strict"],
            interrupted=not self._is_done,
            out_of_time=out_of_time,
        )

    def run(self) -> None:
        """Check each application that has changed.

        Raises:
            KactorsError: an option is invalid.
            KeyboardInterrupt: ``look`` has ended the check.
        """
        self._read_options()
        tree, below = _tree_of(self.root)
        with scratch_folders() as scratch:
            old_tree = None
            if isinstance(previous := self.options["previous"], Path):
                old_tree, old_below = _tree_of(previous)
                if old_below != below:  # they are no two checkouts of one repository
                    tree, old_tree = (Tree(p.resolve(), str(p)) for p in (self.root, previous))
                    below = Path()
            elif previous:
                old_tree = export(self.root, previous, scratch())
            self._top = tree.top
            with tree.entered():
                news = every = self._discover(tree, scratch)
                olds = every_old = self._discover(old_tree, scratch) if old_tree else []
                # One that moves into the folder or out of it is neither new nor removed.
                names = {one.name for one in (*news, *olds) if one.is_below(below)}
                news, olds = ([one for one in side if one.name in names] for side in (news, olds))
                for new in news:
                    self._entries[new] = Entry(new.name, new.origin, Status.NOT_CHECKED, _CUT_OFF)
                pairs = self._compare_inputs(news, olds, tree, old_tree) if old_tree else {}
                waiting = [new for new, entry in self._entries.items() if entry.reason == _CUT_OFF]
                if old_tree:
                    self._read_ahead(waiting, scratch)
                for number, new in enumerate(waiting, 1):
                    self._settle(new, pairs.get(new), old_tree, f"{number} of {len(waiting)}")
                self._doubt_removals(news, pairs)
                if old_tree:
                    self._read_removed(old_tree)
                    self._settle_dependents(every, every_old, pairs, old_tree)
                else:
                    self._warnings += self._missing_from_baseline(every)
        self._warnings += self._unused()
        self._is_done = True

    def _read_options(self) -> None:
        """Refuse bad options at once, which would otherwise be blamed on each application."""
        options = self.options
        refuse_contradictions(options)
        list(settings_of(options))
        read_table(options["custom_resources"])
        if options["cluster"]:
            read_dump(options["cluster"])
        if file := options["baseline"]:
            self._baselines = _baselines_in(file, has_old_version=bool(options["previous"]))
        self.options = {**options, "baseline": None}

    def _progress(self, activity: str) -> None:
        if self.look(activity):
            raise KeyboardInterrupt

    def _discover(self, tree: Tree, scratch: _Scratch) -> list[Application]:
        with tree.entered():
            every = discover(
                self.options,
                scratch,
                lambda path: self._progress(f"finding the applications of {tree.title}: {path}"),
            )
        self._progress(f"found the applications of {tree.title}")  # Ctrl-C also ends renderings
        return every

    def _compare_inputs(
        self, news: Sequence[Application], olds: Sequence[Application], tree: Tree, old_tree: Tree
    ) -> dict[Application, Application]:
        """Enter what is unchanged or removed; return the old version of each application."""

        @cache
        def workloads_of(application: Application) -> frozenset[object]:
            self._progress(f"looking for another name of {application.name}")
            side = tree if application in news else old_tree
            with suppress(KactorsError), side.entered(), scratch_folders() as scratch:
                objects = application.read(self.options, scratch).source.objects
                return frozenset(
                    (obj["kind"], str(obj["metadata"].get("namespace")), name_of(obj))
                    for obj in objects
                    if has_workloads([obj])
                )
            return frozenset()

        pairs = comparison.paired(news, olds, workloads_of)
        for new in news:
            old, entry = pairs.get(new), self._entries[new]
            former = old.name if old and old.name != new.name else ""
            is_same = comparison.has_moved_inputs if former else comparison.has_same_inputs
            if is_same(old, new) if old else comparison.is_left_over(new, tree, old_tree):
                entry = attrs.evolve(entry, status=Status.UNCHANGED, reason="")
            self._entries[new] = attrs.evolve(entry, former=former)
            if entry.status is Status.UNCHANGED and not new.source:
                del self._entries[new]
        for old in olds:
            is_gone = old.source and old not in pairs.values()
            if is_gone and not comparison.is_taken_up(old, news, tree):
                self._enter_removal(old)
        return pairs

    def _read_ahead(self, changed: Sequence[Application], scratch: _Scratch) -> None:
        """Render the changed applications of clusters, between which objects may move."""
        for new in (new for new in changed if new.destination):
            self._progress(f"rendering {new.name}")
            try:
                self._readings[new] = reading = new.read(self.options, scratch)
            except KactorsError as problem:
                self._readings[new] = problem
            else:
                self._dependents.add_new(new, reading)

    def _enter_removal(self, old: Application, note: str = "") -> None:
        reason = "it is no longer deployed, and no event tests what depends on it"
        reason += f". {note}" * bool(note)
        warning = Notice("application-removed", f"{old.name}: {reason}", application=old.name)
        self._entries[old] = Entry(old.name, old.origin, Status.REMOVED, reason, warning=warning)

    def _read_removed(self, old_tree: Tree) -> None:
        for old, entry in [*self._entries.items()]:
            if entry.status is Status.REMOVED:
                self._progress(f"looking for the data of {old.name}")
                reading = read_removed(old, old_tree, self.options)
                self._enter_removal(old, data_note(reading))
                if reading:
                    self._dependents.add_old(old, reading, old.name)

    def _missing_from_baseline(self, every: Sequence[Application]) -> Iterator[Notice]:
        for name in sorted(self._baselines.keys() - {one.name for one in every}):
            text = f"{name} of the baseline is no longer deployed, or has another name"
            yield Notice("application-removed", text, application=name)

    def _settle_dependents(
        self,
        every: Sequence[Application],
        every_old: Sequence[Application],
        pairs: Mapping[Application, Application],
        old_tree: Tree,
    ) -> None:
        """Check the applications that need what the change takes from others."""
        changed = [new for new, e in self._entries.items() if e.status is not Status.UNCHANGED]
        for new, found in self._dependents.find(every, changed, self._progress):
            reason = found if isinstance(found, str) else _CUT_OFF
            former = self._entries[new].former if new in self._entries else ""
            entry = Entry(new.name, new.origin, Status.NOT_CHECKED, reason, former=former)
            self._entries[new] = entry
            if not isinstance(found, str):
                # Only those in the given folder have been paired.
                old = pairs.get(new) or next((o for o in every_old if o.name == new.name), None)
                self._settle(new, old, old_tree, "a dependent", tuple(found))

    def _doubt_removals(self, news: Sequence[Application], paired: Container[Application]) -> None:
        """Take back the removals below a parent that was not checked, which may still have them."""
        unchecked = [a for a, e in self._entries.items() if e.status is Status.NOT_CHECKED]
        held_up: set[Path] = set()
        for old in (application for application in self._entries if application not in news):
            for parent in unchecked:
                if parent.lineage and old.lineage[: len(parent.lineage)] == parent.lineage:
                    reason = f"it came from {parent.name}, which was not checked: correct that"
                    self._entries[old] = Entry(
                        old.name, old.origin, Status.NOT_CHECKED, reason, parent=parent.name
                    )
                    held_up |= old.paths
        # Without their deployer, the folders of these look like further applications.
        for new, entry in [*self._entries.items()]:
            is_left_over = entry.status is Status.UNCHANGED and new not in paired
            if is_left_over and new.origin.file in held_up:
                del self._entries[new]

    def _settle(
        self,
        new: Application,
        old: Application | None,
        old_tree: Tree | None,
        count: str,
        dangling: tuple[Diagnosis, ...] = (),
    ) -> None:
        """Give an application its status; one with dangling references is checked in any case."""
        self._progress(f"{count}: {new.name}")
        entry = self._entries[new]
        if new.source is None:
            self._settle_file(new)
            return
        try:
            with scratch_folders() as scratch:
                reading = self._readings.get(new) or new.read(self.options, scratch)
                if isinstance(reading, KactorsError):
                    raise reading
                earlier = Earlier(baseline=self._baselines.get(old.name if old else new.name))
                if old and old_tree:
                    read_old = cache(lambda: old.read(self.options, scratch))
                    is_same = self._renders_as_before(new, reading, old, read_old, old_tree)
                    if is_same and not dangling:
                        changed = listed(comparison.changed_inputs(old, new))
                        reason = "it renders as before" + f", in spite of {changed}" * bool(changed)
                        entry = attrs.evolve(entry, status=Status.UNCHANGED, reason=reason)
                        self._entries[new] = entry
                        return
                    earlier = earlier_of(
                        old.name, old_tree, read_old, self.options,
                        lambda step: self.look(f"{count}: {step}"), earlier.baseline,
                    )  # fmt: skip
                    if not earlier.warnings:
                        self._dependents.add_old(old, read_old(), new.name)
                of_peers = self._dependents.objects_beside(new)
                earlier = earlier._replace(diagnoses=dangling, of_peers=of_peers)
                try:
                    self._check(new, reading, earlier, count)
                except NoWorkloads as problem:
                    self._entries[new] = self._without_workloads(new, str(problem), earlier)
                    if old and old_tree and not (earlier.warnings or self._entries[new].finding):
                        with old_tree.entered():
                            earlier = earlier_without_workloads(old.name, read_old(), self.options)
                    elif dangling:
                        earlier = Earlier(reading.source)
                    else:
                        return
                    earlier = earlier._replace(diagnoses=dangling, of_peers=of_peers)
                    self._compare(new, reading, earlier)
        except KactorsError as problem:
            origin = template_in(str(problem)) or entry.origin
            self._entries[new] = attrs.evolve(entry, origin=origin, reason=str(problem))

    def _settle_file(self, file: Application) -> None:
        reason = (
            "no application deploys this file: list it in a kustomization, delete it, or accept "
            "that it is not deployed"
        )
        warning = Notice("file-not-deployed", f"{file.name}: {reason}", application=file.name)
        if self._acceptance.accepts(warning, "warning"):
            self._warnings.append(warning)
            del self._entries[file]
        else:
            self._entries[file] = attrs.evolve(self._entries[file], reason=reason, warning=warning)

    def _renders_as_before(
        self,
        new: Application,
        reading: Reading,
        old: Application,
        read_old: Callable[[], Reading],
        old_tree: Tree,
    ) -> bool:
        def again() -> tuple[comparison.Words, comparison.Words]:
            with scratch_folders() as scratch:
                with old_tree.entered():
                    words = comparison.words_of(old.read(self.options, scratch))
                return words, comparison.words_of(new.read(self.options, scratch))

        with suppress(InvalidScenario):  # the check reports why the old one does not render
            with old_tree.entered():
                before = comparison.words_of(read_old())
            after = comparison.words_of(reading)
            if not reading.has_used_values:  # only charts are random
                return before is not None and before == after
            return comparison.renders_the_same(before, after, again)
        return False

    def _check(self, new: Application, reading: Reading, earlier: Earlier, count: str) -> None:
        objects, entry = reading.source.objects, self._entries[new]
        check = attrs.evolve(check_of(Path(), reading, earlier, self.options), name=new.name)
        try:
            check = narrowed(check, check.release_of(objects))
            early: list[Result] = []
            try:
                result = check.run(
                    objects, lambda step: self.look(f"{count}: {new.name}, {step}"), early.append
                )
            except KeyboardInterrupt:
                if not early:
                    raise
                result = attrs.evolve(early[0], interrupted=True)
        except NoWorkloads:
            raise
        except InvalidScenario as problem:
            raise with_notes(problem, reading.source.ignored) from None
        self._note_use(check, result)
        is_new = self.options["previous"] and not (earlier.source or earlier.warnings)
        reason = "".join(earlier.warnings) or "it has no old release" * bool(is_new)
        self._entries[new] = attrs.evolve(
            entry, status=Status.CHECKED, reason=reason, report=Report.of(result, new.origin)
        )
        self.on_result(result)
        if result.interrupted:
            raise KeyboardInterrupt

    def _compare(self, new: Application, reading: Reading, earlier: Earlier) -> None:
        """Give an application without workloads a report if its change is a mistake."""
        check = check_without_workloads(new.name, reading, earlier, self.options)
        result = check.run(reading.source.objects)
        self._note_use(check, result)
        if result.judgement.verdict == "violated":
            report = Report.of(result, new.origin)
            entry = self._entries[new]
            self._entries[new] = attrs.evolve(entry, reason="", warning=None, report=report)
            self.on_result(result)

    def _without_workloads(self, new: Application, reason: str, earlier: Earlier) -> Entry:
        entry = attrs.evolve(self._entries[new], status=Status.WITHOUT_WORKLOADS, reason=reason)
        if earlier.source or earlier.baseline:
            reason += ". It had workloads before: restore them, or accept this"
            finding = Notice("workloads-gone", reason, application=new.name)
            return attrs.evolve(entry, reason=reason, finding=finding)
        if not self.options["previous"]:
            return entry
        reason += ". It has changed, and no event tests its effect on other applications"
        warning = Notice("change-not-tested", reason, application=new.name)
        return attrs.evolve(entry, reason=reason, warning=warning)

    def _note_use(self, check: Check, result: Result) -> None:
        self._used.update(settings_of(attrs.asdict(check, recurse=False)))
        judgement = result.judgement
        findings = [*judgement.accepted_findings, *(n for f in result.findings for n in f.notices)]
        unused = Acceptance(result.acceptance.rules).unused(findings, judgement.accepted_warnings)
        values = {rule.value for rule in result.acceptance.rules}
        values -= {warning.fields["value"] for warning in unused}
        self._used.update(("accept", value) for value in values)

    def _unused(self) -> Iterator[Notice]:
        """Yield the options that fit no application; any may be meant for one that was skipped."""
        entries = self._entries.values()
        if any(entry.status in {Status.UNCHANGED, Status.NOT_CHECKED} for entry in entries):
            return
        for key, setting in settings_of(self.options):
            if (key, setting) not in self._used:
                option = f"--{key.replace('_', '-')} {setting}"
                yield Notice("ignored-input", f"{option} names no workload", input=option)
        rules = [r for r in self._acceptance.rules if ("accept", r.value) not in self._used]
        findings = [entry.finding for entry in entries if entry.finding]
        warnings = [*self._warnings, *(entry.warning for entry in entries if entry.warning)]
        yield from Acceptance(tuple(rules)).unused(findings, warnings)


def _tree_of(folder: Path) -> tuple[Tree, Path]:
    """Return the repository around a folder, or else the folder, and the folder's path in that."""
    if not folder.is_dir():
        raise BadOptions(f"--all is for folders, and {folder} is not one.")
    repository, absolute = Repository(folder), folder.resolve()
    top = repository.root if repository.has_git else absolute
    return Tree(top, str(folder)), absolute.relative_to(top)


def _baselines_in(file: Path, *, has_old_version: bool) -> dict[str, Baseline]:
    """Return the result of each application, without those that the old version has to replace."""
    try:
        results = {
            entry["name"]: entry["result"]
            for entry in json.loads(file.read_bytes())["applications"]
            if entry["result"] and not (has_old_version and entry["verdict"] == "inconclusive")
        }
    except (ValueError, TypeError, KeyError, RecursionError):
        raise InvalidScenario(
            f"{file} is not a result of `kactors run ROOT --all --json FILE`"
        ) from None
    return {name: Baseline.parse(json.dumps(one), str(file)) for name, one in results.items()}
