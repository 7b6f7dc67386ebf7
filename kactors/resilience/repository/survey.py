"""The check of all applications below a folder, from their discovery to the outcome."""

import json
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache, partial
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.api.dumps.dump import read_dump
from kactors.api.meta import name_of
from kactors.console.plain_text import listed
from kactors.errors import KactorsError
from kactors.evidence.acceptance import Acceptance, Rule
from kactors.evidence.notice import Notice
from kactors.forks.forked_process import Progress
from kactors.resilience.check import Check, NoWorkloads
from kactors.resilience.command import (
    BadOptions,
    Earlier,
    check_of,
    refuse_contradictions,
    scratch_folders,
)
from kactors.resilience.diagnosis.baseline import Baseline
from kactors.resilience.diagnosis.remarks import is_among
from kactors.resilience.inputs.gitops.repository import Repository
from kactors.resilience.inputs.reading import Reading, has_workloads, with_notes
from kactors.resilience.inputs.resource_table import read_table
from kactors.resilience.report.places import template_in
from kactors.resilience.report.result import Result
from kactors.resilience.repository import comparison
from kactors.resilience.repository.application import Application
from kactors.resilience.repository.discovery import discover
from kactors.resilience.repository.old_release import (
    check_without_workloads,
    earlier_of,
    earlier_without_workloads,
)
from kactors.resilience.repository.outcome import Entry, Outcome, Report, Status
from kactors.resilience.repository.peers import Peers
from kactors.resilience.repository.removal import NO_LOSS, Loss, loss_of, replaced_deployer
from kactors.resilience.repository.renderings import Renderings
from kactors.resilience.repository.revision import Tree, export
from kactors.resilience.repository.settings import narrowed, settings_of, with_absolute_paths
from kactors.scenario.errors import InvalidScenario

_CUT_OFF: Final = "the command ended before its turn: run it again, with more time (--max-time)"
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
    #: The notices of the baseline as a whole.
    _earlier: list[Notice] = attrs.field(factory=list, init=False)
    #: The settings and the values of ``--accept`` that have had an effect.
    _used: set[tuple[str, str]] = attrs.field(factory=set, init=False)
    _top: Path = attrs.field(factory=Path, init=False)
    _is_done: bool = attrs.field(default=False, init=False)

    @property
    def _acceptance(self) -> Acceptance:
        acceptance: Acceptance = self.options["acceptance"]
        return acceptance

    def outcome(self, *, out_of_time: bool = False) -> Outcome:
        """Return what is known so far."""
        return Outcome(
            root=str(self.root),
            top=self._top,
            previous=str(self.options["previous"] or ""),
            entries=sorted(self._entries.values(), key=lambda entry: entry.name),
            warnings=self._warnings,
            acceptance=self._acceptance.plus(Rule(notice.id) for notice in self._known()),
            strict=self.options["strict"],
            interrupted=not self._is_done,
            out_of_time=out_of_time,
        )

    def _known(self) -> Iterator[Notice]:
        """Yield the findings of applications without a report that the baseline has, too."""
        entries = self._entries.values()
        # An id does not name its application, and must not excuse one whose own check has failed.
        reports = (entry.report.judgement for entry in entries if entry.report)
        failing = {finding.id for report in reports for finding in report.findings}
        for entry in entries:
            findings = (r for r in entry.remarks if r.kind == "finding" and r.id not in failing)
            yield from (finding for finding in findings if is_among(finding, self._earlier))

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
            news = Renderings(tree, self.options, scratch)
            olds = Renderings(old_tree, self.options, scratch) if old_tree else None
            with tree.entered():
                self._settle_all(below, news, olds, scratch)
        self._warnings += self._unused()
        self._is_done = True

    def _settle_all(
        self, below: Path, news: Renderings, olds: Renderings | None, scratch: _Scratch
    ) -> None:
        every = self._discover(news.tree, scratch)
        every_old = self._discover(olds.tree, scratch) if olds else []
        # One that moves into the folder or out of it is neither new nor removed.
        names = {one.name for one in (*every, *every_old) if one.is_below(below)}
        own, own_old = ([one for one in side if one.name in names] for side in (every, every_old))
        for new in own:
            self._entries[new] = Entry(new.name, new.origin, Status.NOT_CHECKED, _CUT_OFF)
        pairs, peers = {}, Peers(self.options, self._progress)
        if olds:
            pairs = self._compare_inputs(own, own_old, news, olds)
            self._compare_renderings(pairs, news, olds)
            changed = {new: pairs.get(new) for new in self._waiting}
            left = [old for new, old in pairs.items() if new.has_left_cluster_of(old)]
            peers.follow(every, changed, [*self._surely_removed(news), *left], news, olds)
            outside = {old.name: old for old in every_old if old.name not in names}
            for new in (*peers.dangling, *peers.unread):
                entry = self._entries.get(new) or Entry(new.name, new.origin, Status.NOT_CHECKED)
                reason = peers.unread.get(new, _CUT_OFF)
                self._entries[new] = attrs.evolve(entry, status=Status.NOT_CHECKED, reason=reason)
                if new.name in outside:
                    pairs[new] = outside[new.name]
        waiting = self._waiting
        for number, new in enumerate(waiting, 1):
            self._settle(new, pairs.get(new), news, olds, peers, f"{number} of {len(waiting)}")
        self._doubt_removals(every, pairs)
        if olds:
            self._name_lost_data(pairs, olds)
        else:
            for name in sorted(self._baselines.keys() - {one.name for one in every}):
                text = (
                    f"{name} of the baseline is no longer deployed, or has another name, and a "
                    "baseline does not say which data goes with it: give --from REVISION to check "
                    "that, or write the baseline again with --json and without --baseline"
                )
                self._warnings.append(
                    Notice("application-removed", text, case="unknown", application=name)
                )

    @property
    def _waiting(self) -> list[Application]:
        return [new for new, entry in self._entries.items() if entry.reason == _CUT_OFF]

    def _surely_removed(self, news: Renderings) -> list[Application]:
        """Return the removed applications, other than those that a broken parent may still have."""
        waiting = self._waiting
        return [
            old
            for old, entry in self._entries.items()
            if entry.status is Status.REMOVED
            if all(news.is_whole(parent) for parent in waiting if old.comes_from(parent))
        ]

    def _read_options(self) -> None:
        """Refuse bad options at once, which would otherwise be blamed on each application."""
        options = self.options
        refuse_contradictions(options)
        list(settings_of(options))
        read_table(options["custom_resources"])
        if options["cluster"]:
            read_dump(options["cluster"])
        if file := options["baseline"]:
            has_old_version = bool(options["previous"])
            self._baselines, self._earlier = _baselines_in(file, has_old_version=has_old_version)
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
        self,
        own: Sequence[Application],
        own_old: Sequence[Application],
        news: Renderings,
        olds: Renderings,
    ) -> dict[Application, Application]:
        """Enter what is unchanged or removed; return the old version of each application."""

        @cache
        def workloads_of(application: Application) -> frozenset[object]:
            self._progress(f"looking for another name of {application.name}")
            with suppress(KactorsError):
                objects = (news if application in own else olds).of(application).source.objects
                return frozenset(
                    (obj["kind"], str(obj["metadata"].get("namespace")), name_of(obj))
                    for obj in objects
                    if has_workloads([obj])
                )
            return frozenset()

        pairs = comparison.paired(own, own_old, workloads_of)
        for new in own:
            old, entry = pairs.get(new), self._entries[new]
            former = old.name if old and old.name != new.name else ""
            is_same = comparison.has_moved_inputs if former else comparison.has_same_inputs
            if is_same(old, new) if old else comparison.is_left_over(new, news.tree, olds.tree):
                entry = attrs.evolve(entry, status=Status.UNCHANGED, reason="")
            self._entries[new] = attrs.evolve(entry, former=former)
            if entry.status is Status.UNCHANGED and not new.source:
                del self._entries[new]
        for old in own_old:
            is_gone = old.source and old not in pairs.values()
            if is_gone and not comparison.is_taken_up(old, own, news.tree):
                self._enter_removal(old)
        return pairs

    def _compare_renderings(
        self, pairs: Mapping[Application, Application], news: Renderings, olds: Renderings
    ) -> None:
        """Enter as unchanged what renders as before, although its inputs differ."""
        for new in self._waiting:
            if new.source and (old := pairs.get(new)):
                self._progress(f"comparing the versions of {new.name}")
                if self._renders_as_before(new, old, news, olds):
                    changed = listed(comparison.changed_inputs(old, new))
                    reason = "it renders as before"
                    if changed:
                        reason += f" after a change of {changed}"
                    entry = self._entries[new]
                    self._entries[new] = attrs.evolve(entry, status=Status.UNCHANGED, reason=reason)

    def _enter_removal(self, old: Application, loss: Loss = NO_LOSS) -> None:
        reason = (
            "it is no longer deployed, and no event tests what depends on it; check that nothing "
            "does"
        )
        if loss.note:
            reason += f". {loss.note}"
        text = f"{old.name}: {reason}"
        notice = Notice("application-removed", text, case=loss.case, application=old.name)
        self._entries[old] = Entry(old.name, old.origin, Status.REMOVED, reason, notice=notice)

    def _name_lost_data(self, pairs: Mapping[Application, Application], olds: Renderings) -> None:
        """Say which data a deployer may take with it that is removed, or gets another name."""
        for one, entry in [*self._entries.items()]:
            old = pairs.get(one)
            if entry.status is Status.REMOVED:
                self._progress(f"looking for the data of {one.name}")
                self._enter_removal(one, loss_of(one, olds))
            elif old and (deployer := replaced_deployer(old, one)):
                self._progress(f"looking for the data of {old.name}")
                case, note = loss_of(old, olds)
                if note:
                    text = f"{deployer} is deleted, as {one.name} replaces it. {note}"
                    remark = Notice("application-removed", text, case=case, application=old.name)
                    self._entries[one] = attrs.evolve(entry, remarks=(*entry.remarks, remark))

    def _doubt_removals(self, news: Sequence[Application], paired: Container[Application]) -> None:
        """Take back the removals below a parent that was not checked, which may still have them."""
        unchecked = [a for a, e in self._entries.items() if e.status is Status.NOT_CHECKED]
        held_up: set[Path] = set()
        for old in (application for application in self._entries if application not in news):
            for parent in unchecked:
                if old.comes_from(parent):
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
        news: Renderings,
        olds: Renderings | None,
        peers: Peers,
        count: str,
    ) -> None:
        """Give an application its status."""
        self._progress(f"{count}: {new.name}")
        entry, dangling = self._entries[new], peers.dangling.get(new, ())
        if new.source is None:
            self._settle_file(new)
            return

        def among_peers(earlier: Earlier) -> Earlier:
            return earlier._replace(diagnoses=dangling, of_peers=peers.objects.get(new, {}))

        try:
            reading = news.of(new)
            earlier = Earlier(baseline=self._baselines.get(old.name if old else new.name))
            if old and olds:
                earlier = earlier_of(
                    old.name,
                    olds.tree,
                    partial(olds.of, old),
                    self.options,
                    lambda step: self.look(f"{count}: {step}"),
                    earlier.baseline,
                )
            try:
                self._check(new, reading, among_peers(earlier), count)
            except NoWorkloads as problem:
                self._entries[new] = self._without_workloads(new, str(problem), earlier)
                had_workloads = earlier.source or earlier.baseline
                if old and olds and not (earlier.warnings or had_workloads):
                    with olds.tree.entered():
                        earlier = earlier_without_workloads(old.name, olds.of(old), self.options)
                    self._compare(new, reading, among_peers(earlier))
                elif dangling:
                    self._compare(new, reading, among_peers(Earlier(reading.source)))
                else:
                    self._enter_remarks(new, problem.remarks)
        except KactorsError as problem:
            origin = template_in(str(problem)) or entry.origin
            self._entries[new] = attrs.evolve(entry, origin=origin, reason=str(problem))

    def _settle_file(self, file: Application) -> None:
        reason = (
            "no application deploys this file: list it in a kustomization, delete it, or accept "
            "that it is not deployed"
        )
        warning = Notice("file-not-deployed", f"{file.name}: {reason}", application=file.name)
        if self._acceptance.accepts(warning):
            self._warnings.append(warning)
            del self._entries[file]
        else:
            self._entries[file] = attrs.evolve(self._entries[file], reason=reason, notice=warning)

    def _renders_as_before(
        self, new: Application, old: Application, news: Renderings, olds: Renderings
    ) -> bool:
        def again() -> tuple[comparison.Words, comparison.Words]:
            with scratch_folders() as scratch:
                with olds.tree.entered():
                    words = comparison.words_of(old.read(self.options, scratch))
                return words, comparison.words_of(new.read(self.options, scratch))

        with suppress(KactorsError):  # the check reports why a version does not render
            reading = news.of(new)
            with olds.tree.entered():
                before = comparison.words_of(olds.of(old))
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
        reason = "it has no old release" if is_new else "".join(earlier.warnings)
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
            self._entries[new] = attrs.evolve(entry, reason="", notice=None, report=report)
            self.on_result(result)
        else:  # no event was run, so the missing evidence says nothing
            gaps = (gap for gap in result.judgement.gaps if gap.code != "missing-evidence")
            self._enter_remarks(new, gaps)

    def _enter_remarks(self, new: Application, remarks: Iterable[Notice]) -> None:
        """Give an application that has no report the findings and the gaps in its input."""
        serious = tuple(remark for remark in dict.fromkeys(remarks) if remark.kind != "warning")
        self._entries[new] = attrs.evolve(self._entries[new], remarks=serious)

    def _without_workloads(self, new: Application, reason: str, earlier: Earlier) -> Entry:
        entry = attrs.evolve(self._entries[new], status=Status.WITHOUT_WORKLOADS, reason=reason)
        if earlier.source or earlier.baseline:
            reason += ". It had workloads before: restore them, or accept this"
            finding = Notice("workloads-gone", reason, application=new.name)
            return attrs.evolve(entry, reason=reason, notice=finding)
        if not self.options["previous"]:
            return entry
        reason += (
            ". It has changed, and no event tests its effect on other applications: review that "
            "yourself"
        )
        warning = Notice("change-not-tested", reason, application=new.name)
        return attrs.evolve(entry, reason=reason, notice=warning)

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
                yield Notice(
                    "ignored-input",
                    f"{option} names no workload: correct the name, or remove the option",
                    input=option,
                )
        yield from self._unused_images()
        rules = [r for r in self._acceptance.rules if ("accept", r.value) not in self._used]
        notices = [notice for entry in entries for notice in entry.notices]
        yield from Acceptance(tuple(rules)).unused(notices, self._warnings)

    def _unused_images(self) -> Iterator[Notice]:
        """Yield a gap for each image that no application has used."""
        reports = [entry.report.judgement for entry in self._entries.values() if entry.report]
        unused = [
            {notice.id: notice for notice in report.warnings if notice.code == "image-unused"}
            for report in reports
        ]
        for key, notice in unused[0].items() if unused else ():
            if all(key in others for others in unused):
                yield notice.in_case("")


def _tree_of(folder: Path) -> tuple[Tree, Path]:
    """Return the repository around a folder, or else the folder, and the folder's path in that."""
    if not folder.is_dir():
        raise BadOptions(f"--all is for folders, and {folder} is not one.")
    repository, absolute = Repository(folder), folder.resolve()
    top = repository.root if repository.has_git else absolute
    return Tree(top, str(folder)), absolute.relative_to(top)


def _baselines_in(file: Path, *, has_old_version: bool) -> tuple[dict[str, Baseline], list[Notice]]:
    """Return the result of each application, and the notices of the whole.

    The results that the old version has to replace are left out.
    """
    try:
        document = json.loads(file.read_bytes())
        notices = [*map(Notice.from_json, document["notices"])]
        results = {
            entry["name"]: entry["result"]
            for entry in document["applications"]
            if entry["result"] and not (has_old_version and entry["verdict"] == "inconclusive")
        }
    except ValueError, TypeError, KeyError, RecursionError:
        raise InvalidScenario(
            f"{file} is not a result of `kactors run ROOT --all --json FILE`: write the baseline "
            "with that command"
        ) from None
    baselines = {name: Baseline.parse(json.dumps(one), str(file)) for name, one in results.items()}
    return baselines, notices
