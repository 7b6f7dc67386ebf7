"""The two releases of a change, and what the new one assumes beyond the old one."""

import re
from functools import cached_property
from typing import Final, NamedTuple

import attrs

from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.resilience.inputs.release import Identity, Release, Workload, identity_of
from kactors.resilience.runs.installation import Installation
from kactors.resilience.runs.upgrades import REPLACED, Upgrade
from kactors.resilience.terms import Cause, Diagnosis, Severity

#: In shorter words, another letter usually makes another word, as in ``cpu`` and ``gpu``.
_LONG_WORD: Final = 5
#: Words in which each letter has a meaning: a variant such as ``b``, or a model such as ``m5a``.
_CODE: Final = re.compile(r"[a-z]|[a-z]{1,2}\d+[a-z]*")


class NewAssumption(NamedTuple):
    """Something that only the new release needs, and does not provide.

    Attributes:
        text: a sentence without a full stop.
        mistake: the diagnosis, if the change itself shows that the assumption is wrong.
    """

    text: str
    mistake: Diagnosis | None = None


@attrs.frozen(eq=False, slots=False)
class Change:
    """The change from the old release of an installation to its own."""

    installation: Installation

    @property
    def new(self) -> Release:
        """The new release."""
        return self.installation.release

    @cached_property
    def old(self) -> Release:
        """The old release."""
        lifecycle = self.installation.lifecycle
        installed = {identity_of(obj): obj for obj in lifecycle.previous or ()}
        others = (obj for obj in lifecycle.previous_given if identity_of(obj) not in installed)
        return Release(tuple(installed.values()), left_out=tuple(others), table=self.new.table)

    @cached_property
    def _former_identities(self) -> dict[Identity, Identity]:
        return {
            identity_of(new.manifest): identity_of(old.manifest)
            for old, new in Upgrade(self.installation).pairs
            if name_of(old.manifest) != name_of(new.manifest) + REPLACED
        }

    def former_identity(self, obj: Object) -> Identity:
        """Return the identity that an object of the new release had; it may have been renamed."""
        return self._former_identities.get(identity_of(obj), identity_of(obj))

    @cached_property
    def predecessors(self) -> dict[Workload, Workload]:
        """The old version of each workload and Job that has one."""
        old = {identity_of(w.manifest): w for w in (*self.old.workloads, *self.old.jobs)}
        return {
            owner: old[identity]
            for owner in (*self.new.workloads, *self.new.jobs)
            if (identity := self.former_identity(owner.manifest)) in old
        }

    def mistake(
        self, cause: Cause, subject: Object, title: str, *, effect: str, remedy: str, detail: str
    ) -> NewAssumption:
        """Return a wrong assumption of an object in the new release."""
        label = next((w.label for w in self.new.workloads if w.manifest is subject), "")
        diagnosis = Diagnosis(
            Severity.BROKEN,
            cause,
            title,
            self.new.custom.source_of(subject),
            workload=label,
            effect=effect,
            remedy=remedy,
            detail=detail,
        )
        return NewAssumption(title, diagnosis)


def container_pairs(old: Workload, new: Workload) -> list[tuple[Object | None, Object]]:
    """Return each container with its old version: that of its name, or else that in its place."""
    pairs = []
    for part in ("containers", "initContainers"):
        before = {container["name"]: container for container in old.spec.get(part) or ()}
        after = {container["name"]: container for container in new.spec.get(part) or ()}
        renamed = (container for name, container in before.items() if name not in after)
        pairs += [(before.get(name) or next(renamed, None), after[name]) for name in after]
    return pairs


def is_typo(one: str, other: str) -> bool:
    """Return whether two names differ only by a slip of the hand.

    Other digits make another name, such as that of the next version.

    Example:
        >>> [is_typo("shop-db", name) for name in ("shoop-db", "sohp-db", "shop_db", "shop-db2")]
        [True, True, True, False]
    """
    if one == other:
        return False
    # The x of a size is meant, as in m5.xlarge.
    first, second = (re.sub(r"[-_.]|x+(?=large|small)", "", name.lower()) for name in (one, other))
    if first == second:
        return one.count("x") == other.count("x")
    words, others = ({*re.split("[-_./]", name.lower())} for name in (one, other))
    if words != others and all(map(_CODE.fullmatch, words ^ others)):
        return False
    removed, added = first, second
    while removed and removed[:1] == added[:1]:
        removed, added = removed[1:], added[1:]
    while removed and removed[-1:] == added[-1:]:
        removed, added = removed[:-1], added[:-1]
    if not (removed + added).isalpha():
        return False
    if len(removed) == len(added) == 1:
        words = {*re.findall("[a-z]+", one.lower())} - {*re.findall("[a-z]+", other.lower())}
        return any(len(word) >= _LONG_WORD for word in words)
    return len(removed + added) == 1 or (len(removed) == 2 and removed == added[::-1])
