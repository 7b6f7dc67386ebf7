"""Tells whether two versions of an application deploy the same, and which belong together."""

import json
import re
from base64 import b64decode
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path, PurePosixPath
from typing import Final

from kactors.api.manifest_folders import is_manifest
from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.resilience.inputs.lifecycle import read_lifecycle
from kactors.resilience.inputs.reading import Reading
from kactors.resilience.repository.application import Application, Folder
from kactors.resilience.repository.discovery import LEFT_OUT
from kactors.resilience.repository.revision import Tree

Words = list[str] | None
#: After these warnings, a change may be in what was not read.
_UNSEEN: Final = LEFT_OUT | {"source-replaced", "values-not-read"}
#: A certificate, a long text in Base64 or a password is one word.
_WORD: Final = re.compile(r'-----BEGIN [^"]*?-----END |[A-Za-z0-9+/]{40,}=*|\w+|.')


def has_same_inputs(old: Application, new: Application) -> bool:
    """Return whether two versions depend on the same, so that neither has to be rendered."""
    return new.inputs is not None and old.inputs == new.inputs


def has_moved_inputs(old: Application, new: Application) -> bool:
    """Return whether they depend on the same, which may be in other folders."""

    def contents(inputs: Mapping[str, str]) -> list[tuple[str, str]]:
        return sorted((PurePosixPath(name).name, digest) for name, digest in inputs.items())

    if not (old.inputs and new.inputs):
        return False
    return contents(old.inputs) == contents(new.inputs)


def changed_inputs(old: Application, new: Application) -> list[str]:
    """Return the files and objects that differ."""
    differences = (old.inputs or {}).items() ^ (new.inputs or {}).items()
    return sorted({name for name, _ in differences})


def words_of(reading: Reading) -> Words:
    """Return all that a check would see of a release; None if a part was not read."""
    source = reading.source
    if any(warning.code in _UNSEEN for warning in source.ignored):
        return None
    facts: list[object] = [reading.namespace, reading.options.deployer]
    facts += [reading.options.upgrade_crds, sorted(warning.id for warning in source.ignored)]
    versions: list[Sequence[Object]] = [source.objects]
    if source.chart:  # templates may have branches for upgrades
        lifecycle = read_lifecycle(source.chart, reading.options, source, None)
        versions += lifecycle.upgrades.values()
        facts += [refusal.text for refusal in lifecycle.refusals]
    for objects in versions:
        facts += map(_decoded, sorted(objects, key=_place_of))
    return _WORD.findall(json.dumps(facts, sort_keys=True, default=str))


def renders_the_same(before: Words, after: Words, again: Callable[[], tuple[Words, Words]]) -> bool:
    """Compare two renderings, without the words that differ each time, such as passwords.

    Args:
        again: returns the words of a further rendering of each version.
    """
    if before is None or after is None or len(before) != len(after):
        return False
    if before == after:
        return True
    old, new = again()
    return _steady(before, old) == _steady(after, new)


def _steady(words: list[str], again: Words) -> Sequence[str | None]:
    if again is None or len(again) != len(words):
        return words
    return [word if word == other else None for word, other in zip(words, again, strict=True)]


def _place_of(obj: Object) -> tuple[str, str, str]:
    return obj["kind"], str(obj["metadata"].get("namespace")), name_of(obj)


def _decoded(obj: Object) -> Object:
    """Return a Secret with its texts, so that a random password hides no setting beside it."""
    if obj["kind"] == "Secret":
        with suppress(AttributeError, KeyError, TypeError, ValueError):
            return obj | {"data": {k: b64decode(text).decode() for k, text in obj["data"].items()}}
    return obj


def paired(
    news: Sequence[Application],
    olds: Sequence[Application],
    workloads_of: Callable[[Application], frozenset[object]],
) -> dict[Application, Application]:
    """Return the old version of each application that has one, also if it was moved or renamed."""
    by_name = {old.name: old for old in olds}
    pairs = {
        new: old
        for new in news
        if (old := by_name.get(new.name)) and bool(old.source) == bool(new.source)
    }

    def shares_a_workload(old: Application, new: Application) -> bool:
        return not workloads_of(old).isdisjoint(workloads_of(new))

    for is_match in (has_moved_inputs, shares_a_workload):
        for new in (new for new in news if new.source and new not in pairs):
            # A folder that a deployer takes up or gives up has not moved.
            free = (old for old in olds if old.source and old not in pairs.values())
            free = (old for old in free if new.is_deployed == old.is_deployed)
            if old := next((old for old in free if is_match(old, new)), None):
                pairs[new] = old
    return pairs


def is_left_over(application: Application, tree: Tree, old_tree: Tree) -> bool:
    """Return whether unchanged files only count as an application since nothing uses them."""
    if application.is_deployed:
        return False
    with suppress(OSError):
        files = [path for path in application.paths if (tree.top / path).is_file()]
        return all((tree.top / f).read_bytes() == (old_tree.top / f).read_bytes() for f in files)
    return False


def is_taken_up(old: Application, news: Sequence[Application], tree: Tree) -> bool:
    """Return whether a folder is no application any more since a deployer or an overlay uses it."""
    if not isinstance(old.source, Folder) or old.lineage[1:]:
        return False
    if any(new.lineage[:1] == old.lineage for new in news):  # only deployers are left in it
        return False
    files = filter(Path.is_file, map(tree.top.joinpath, old.source.files))
    return any(old.source.is_package or is_manifest(file) for file in files)
