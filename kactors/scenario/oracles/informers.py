"""The oracle for informers: caches never go back, and are complete in the end."""

from typing import ClassVar, Final

import attrs

from kactors.api.fields import FieldSelector
from kactors.api.labels import LabelSelector
from kactors.api.meta import key_of, labels_of, revision_of, split_key
from kactors.api.objects import Object
from kactors.api.resource import Resource
from kactors.client.resources import GroupVersionResource
from kactors.interpreter import classes
from kactors.scenario.oracle import Oracle, Scene
from kactors.scenario.runner.ground_truth import Change
lazy from kactors.client.informer import SharedInformer
lazy from kactors.client.reflector import Selection
lazy from kactors.scenario.why.objects import thing

#: Writes within this time before the end may not have reached a cache yet.
_UNDER_WAY_NS: Final = 2_000_000_000


class Informers(Oracle):
    """Components' caches never go back in time, and are up to date when all faults are over.

    These are the guarantees Ordered and Reliable of etcd's watch, between an apiserver and the
    informers of schedulers, controllers, kubelets and proxies. Catches k8s#55587 and #106102 (a
    deletion that was never delivered because a watch was broken) and k8s#59848 (a reader that goes
    back in time with an outdated replica).
    """

    name: ClassVar[str] = "informers"
    awaits_clients: ClassVar[bool] = True

    def __init__(self, scene: Scene) -> None:
        super().__init__(scene)
        self._listened: dict[SharedInformer, None] = {}
        #: (resource, key) -> true time of the latest change.
        self._changed_ns: dict[tuple[str, str], int] = {}
        scene.truth.on_change.append(self._on_change)

    def _on_change(self, change: Change) -> None:
        obj = change.after or change.before
        assert obj is not None, "a change of nothing"
        self._changed_ns[change.resource, key_of(obj)] = change.at_ns

    def look(self) -> None:
        """Add event handlers to new informers."""
        now: dict[SharedInformer, None] = {}
        for host, component, informers in self.scene.cluster.observer.informers():
            for resource, _, informer in informers.entries():
                now[informer] = None
                if informer not in self._listened:
                    informer.add_handler(_Order(self, f"{component} on {host}", resource.resource))
        self._listened = now

    def waits(self) -> bool:
        """Return whether an informer on a core host is outdated."""
        return bool(self._first_difference())

    def finish(self, *, converged: bool) -> None:
        """Compare the informers on core hosts with the stored objects."""
        problem = self._first_difference() if converged else ""
        if problem:
            self.object_to("an informer differs for good", problem)

    def _first_difference(self) -> str:
        """Return the first difference between an informer and the store; empty if there is none."""
        for host, component, informers in self.scene.cluster.observer.informers():
            if host not in self.scene.core:
                continue
            for resource, selection, informer in informers.entries():
                problem = self.difference(resource, selection, informer)
                if problem:
                    return f"{component} on {host} works with outdated data: {problem}"
        return ""

    def difference(
        self, resource: GroupVersionResource, selection: Selection, informer: SharedInformer
    ) -> str:
        """Return the difference between one informer and the store; empty if there is none."""
        if not informer.has_synced():
            return f"it never got its first list of {resource.resource}: {informer.problem}"
        plural = resource.resource
        followed = {(kind.group, kind.plural): kind for kind in self.scene.truth.resources()}
        if (resource.group, plural) not in followed:  # a kind of another group has its name
            return ""
        stored = self._stored(followed[resource.group, plural], selection)
        held = {key_of(obj): revision_of(obj) for obj in informer.indexer.list()}
        late_ns = self.scene.now_ns - _UNDER_WAY_NS
        for key in {**held, **stored}:
            mine, true = held.get(key), stored.get(key)
            if mine != true and self._changed_ns.get((plural, key), 0) < late_ns:
                subject = thing(plural, *split_key(key))
                has = (
                    f"it has {subject} of revision {mine}" if mine else f"its copy lacks {subject}"
                )
                truth = f"revision {true} has been stored" if true else f"{subject} has been gone"
                return f"{has}, though for more than {_UNDER_WAY_NS / 1e9:g} s {truth}"
        return ""

    def _stored(self, resource: Resource, selection: Selection) -> dict[str, int]:
        """Return the revisions of the selected stored objects, by key."""
        labels = LabelSelector.parse(selection.label_selector)
        fields = FieldSelector.parse(selection.field_selector)
        return {
            key_of(obj): revision_of(obj)
            for (namespace, _), obj in self.scene.truth.objects(resource.plural).items()
            if selection.namespace in {"", namespace}
            and labels.matches(labels_of(obj))
            and fields.matches_object(obj, resource.field_labels)
        }


@classes.define
class _Order:
    """An event handler that checks the order of revisions.

    Attributes:
        oracle: called with each objection.
        whose: component and host.
        resource: the resource of the informer.
    """

    oracle: Oracle
    whose: str
    resource: str
    _gone: dict[str, int] = attrs.field(factory=dict)

    def on_add(self, obj: Object, *, is_in_initial_list: bool) -> None:
        """Compare the revision with the last known one of this name."""
        del is_in_initial_list
        self._check_not_older(obj, self._gone.pop(key_of(obj), 0))

    def on_update(self, old: Object, new: Object) -> None:
        """Compare the revision with the last known one."""
        self._check_not_older(new, revision_of(old))

    def on_delete(self, obj: Object, *, final_state_unknown: bool) -> None:
        """Store the revision of the deletion, or the earliest possible one if it was missed."""
        self._gone[key_of(obj)] = revision_of(obj) + final_state_unknown

    def _check_not_older(self, obj: Object, before: int) -> None:
        if revision_of(obj) < before:
            self.oracle.object_to(
                "an informer goes back in time",
                f"{self.whose} went back in time: it was told of "
                f"{thing(self.resource, *split_key(key_of(obj)))} at revision {revision_of(obj)}, "
                f"after it had seen revision {before}",
            )
