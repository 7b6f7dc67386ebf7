"""Predicates about absence: objects that are gone, and no second leader."""

from collections.abc import Iterable
from typing import Any

import attrs

from kactors.api.meta import is_being_deleted
from kactors.interpreter import classes
from kactors.scenario.assertions.predicates import Predicate, stored
lazy from kactors.controllers.controller_manager import ControllerManager
lazy from kactors.scenario.runner.view import View
lazy from kactors.scenario.why.objects import thing
lazy from kactors.scheduler.scheduler import Scheduler


@classes.frozen(repr=False)
class Gone(Predicate):
    """An object does not exist; without a name, no object of its kind in the namespace.

    Attributes:
        kind: plural name of its kind.
        name: the name of the object; any by default.
        namespace: that of the object, or else ``default``; ignored for cluster-scoped kinds.
        may_never_exist: whether it is expected that the object is never created. Otherwise kactors
            assumes that its name is misspelled, and reports a gap.
    """

    kind: str
    name: str = ""
    namespace: str = ""
    may_never_exist: bool = attrs.field(default=False, kw_only=True)

    def missing(self, view: View) -> str:
        """Describe an object that still exists."""
        for (namespace, name), obj in stored(view, self.kind).items():
            if namespace in ("", self.namespace or "default") and self.name in ("", name):
                going = ", though it is being deleted" if is_being_deleted(obj) else ""
                return f"{thing(self.kind, namespace, name, obj)} still exists{going}"
        return ""

    def unmatched(self, view: View) -> str:
        """Describe an object that has never existed."""
        if self.may_never_exist:
            return ""
        missing = view.known.never_existed(self.kind, self.namespace or "default", self.name)
        if missing and not missing.endswith("?"):
            return f"{missing}; if it must never be created, give may_never_exist=True"
        return missing

    def tests_nothing(self, view: View) -> bool:
        """Return True only if a similar object exists: a goal may mean that none is ever made."""
        return self.unmatched(view).endswith("?")


@classes.frozen(repr=False)
class NoTwoLead(Predicate):
    """No two schedulers, and no two controller managers, act as leaders at the same time.

    A paused component does not count, because it cannot know that its Lease has expired. Nor does
    it count afterwards until its next renewal has succeeded or failed.
    """

    def missing(self, view: View) -> str:
        """Describe the hosts on which leaders act at the same time."""
        hosts = view.cluster.world.hosts
        for part, kind in (("schedulers", Scheduler), ("controller managers", ControllerManager)):
            replicas: Iterable[tuple[str, Any]] = view.cluster.observer.of_kind(kind)
            awake = [
                host
                for host, replica in replicas
                if replica.leading and not (replica.awaits_renewal or hosts[host].machine.paused)
            ]
            if len(awake) > 1:
                return f"{len(awake)} {part} lead at the same time, on {' and '.join(awake)}"
        return ""
