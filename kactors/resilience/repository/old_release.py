"""The release that a change replaces, whose own result is the baseline of the new one."""

import json
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

import attrs

from kactors.evidence.notice import Notice
from kactors.forks.forked_process import Progress
from kactors.resilience.check import Check, NoWorkloads
from kactors.resilience.command import BadOptions, Earlier, check_of, read_path, scratch_folders
from kactors.resilience.diagnosis.baseline import Baseline
from kactors.resilience.inputs.gitops.repository import Repository
from kactors.resilience.inputs.reading import Reading
from kactors.resilience.repository.revision import Tree, export, is_added, is_tracked
from kactors.resilience.repository.settings import narrowed, with_absolute_paths
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_rendering import RenderingLost
from kactors.scenario.path_kinds import STDIN


class _NotYetThere(InvalidScenario):
    """The old version lacks a release, so there is no upgrade that could be tested."""


def _without_old_release(tree: Tree, reason: object, baseline: Baseline | None) -> Earlier:
    """Return the notice that a release is checked like a new one."""
    text = f"the version of {tree.title} cannot be checked, so there was no upgrade from it"
    if baseline is None:
        text += ", and no finding counts as known"
    text += (
        f": {' '.join(str(reason).split())}; to test the upgrade, give --from a version without "
        "this problem"
    )
    case = "new" if isinstance(reason, _NotYetThere) else ""
    return Earlier(None, baseline, (Notice("old-release-not-read", text, case=case),))


def earlier_of(
    name: str,
    tree: Tree,
    read: Callable[[], Reading],
    options: Mapping[str, Any],
    look: Progress,
    baseline: Baseline | None = None,
) -> Earlier:
    """Read an old release in its tree, and check it unless there is a baseline.

    Raises:
        KeyboardInterrupt: ``look`` has ended the check, and half a baseline is of no use.
        RenderingLost: a process has died, so regressions would go unseen.
    """
    try:
        with tree.entered():
            old = read()
            check = check_of(Path(name), old, Earlier(), {**options, "fixes": False})
            release = check.release_of(old.source.objects)
            if not release.objects:
                return _without_old_release(tree, "its chart does not install", baseline)
            if baseline is None:
                result = narrowed(check, release).run(
                    old.source.objects, lambda step: look(f"{name} of {tree.title}, {step}")
                )
                if result.interrupted:
                    raise KeyboardInterrupt
                if lost := result.trial.lost:
                    raise RenderingLost(f"{name} of {tree.title}: {lost[0]}")
                baseline = Baseline.parse(json.dumps(result.as_json()), name)
    except NoWorkloads:
        return Earlier(baseline=baseline)
    except InvalidScenario as problem:
        if look(f"{name} of {tree.title}"):  # Ctrl-C also reaches helm, which then fails
            raise KeyboardInterrupt from None
        return _without_old_release(tree, problem, baseline)
    return Earlier(old.source, baseline)


def check_without_workloads(
    name: str, reading: Reading, earlier: Earlier, options: Mapping[str, Any]
) -> Check:
    """Return the check that compares the objects of a release with the old ones, and runs none."""
    check = check_of(Path(), reading, earlier, {**options, "fixes": False})
    check = attrs.evolve(check, name=name, needs_workloads=False)
    return narrowed(check, check.release_of(reading.source.objects))


def earlier_without_workloads(name: str, old: Reading, options: Mapping[str, Any]) -> Earlier:
    """Return an old release whose baseline has what each of its upgrades would bring."""
    check = check_without_workloads(name, old, Earlier(old.source), options)
    result = check.run(old.source.objects)
    return Earlier(old.source, Baseline.parse(json.dumps(result.as_json()), name))


def at_revision(path: Path, options: Mapping[str, Any], look: Progress, new: Reading) -> Earlier:
    """Return what ``--from REVISION`` stands for in the check of a single path.

    Raises:
        KactorsError: there is no such revision, or an option does not fit.
    """
    if path == STDIN or path.is_fifo():
        raise BadOptions(f"--from: there is no file or folder {options['previous']}.")
    has_own_values = bool(options["previous_values"] or options["previous_settings"])
    if has_own_values and not new.has_used_values:
        raise BadOptions("--from-values and --from-set need --from with a chart.")
    given = options["baseline"]
    baseline = given and Baseline.parse(given.read_bytes(), str(given))
    with scratch_folders() as scratch:
        tree, top = export(path, options["previous"], scratch()), Repository(path).root
        inner = path.resolve().relative_to(top)
        if not (tree.top / inner).exists():
            reason: object = _NotYetThere(f"it has no {inner}")
            if not is_added(top, inner, options["previous"]):
                reason = (
                    f"{reason}, which was moved there or is not in Git (--from takes a path, too)"
                )
            return _without_old_release(tree, reason, baseline)
        prefix = "previous_" if has_own_values else ""
        files = options[f"{prefix}values"]
        old_options = with_absolute_paths(options) | {
            "values": tuple(_values_in(tree, top, files, keeps_new_files=has_own_values)),
            "settings": options[f"{prefix}settings"],
            "baseline": None,
        }

        def read() -> Reading:
            old = read_path(inner, old_options, scratch)
            if new.application and not old.has_used_name:
                raise _NotYetThere(f"{inner} has no application {new.application}")
            return old

        return earlier_of(str(inner), tree, read, old_options, look, baseline)


def _values_in(
    tree: Tree, top: Path, files: tuple[Path, ...], *, keeps_new_files: bool
) -> Iterator[Path]:
    """Yield the old version of each values file; one that Git does not know has only one."""
    for file in files:
        # The last part stays, since a link may have led elsewhere.
        absolute = file.parent.resolve() / file.name
        inner = absolute.relative_to(top) if absolute.is_relative_to(top) else None
        if inner and (tree.top / inner).is_file():
            yield inner
        elif keeps_new_files or not (inner and is_tracked(top, inner)):
            yield file.absolute()
