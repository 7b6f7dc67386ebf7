"""Recognizes the changes of a sample that a similar sample gets already."""

import json
from collections.abc import Hashable

import attrs

from kactors.api.meta import kind_of
from kactors.api.objects import Object
from kactors.operators.inputs.field_values import MARKER
from kactors.operators.runs.observation import Observed
from kactors.operators.specs.changes import SpecChange, value_at
from kactors.scenario.manifest_files import leaves_of


@attrs.define
class Twins:
    """The experiments that were planned for the samples so far.

    Samples are twins if they have the same kind, version and switches, and if the operator creates
    objects of the same kinds and with the same fields for them. It then probably runs the same code
    for both, so a change has the same effect, unless they differ in the part that it changes.
    """

    _planned: dict[Hashable, set[str]] = attrs.Factory(dict)

    def without_repetitions(
        self, stored: Object, observed: Observed, changes: list[SpecChange], victims: list[str]
    ) -> tuple[list[SpecChange], list[str]]:
        """Return the changes and the objects to delete that no earlier twin has, and note them.

        Args:
            observed: the creation of the sample.
        """
        spec = stored.get("spec") or {}
        switches = frozenset(leaf for leaf in leaves_of(spec) if isinstance(leaf[1], bool))
        created = (event for _, event in observed.writes if event.effect == "created")
        layouts = tuple(sorted((event.resource, event.layout) for event in created))
        key = (stored["apiVersion"], kind_of(stored), switches, layouts)
        earlier = self._planned.get(key, set())
        texts = {change: _text_of(change, spec) for change in changes}
        kinds = {title: title.partition(" ")[0] for title in victims}
        self._planned[key] = {*earlier, *texts.values(), *kinds.values()}
        return (
            [change for change in changes if texts[change] not in earlier],
            [title for title in victims if kinds[title] not in earlier],
        )


def _text_of(change: SpecChange, spec: Object) -> str:
    """Return the edits without their markers, each with the whole part of the spec it is in."""
    edits = [(edit.path, edit.value, value_at(spec, edit.path[:1])) for edit in change.edits]
    return MARKER.sub("", json.dumps(edits, sort_keys=True))
