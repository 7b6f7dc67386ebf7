"""Searches the values of a chart for those that make the change of a fix.

Names only suggest what to try: a value counts if the chart, rendered with it, has the change. The
events then run with the rendered objects, because a value may change more than the patch does,
such as a variable that tells each replica how many there are.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import cached_property, partial, reduce
from itertools import islice
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.controllers.deployment.rolling import limits_of
from kactors.errors import KactorsError
from kactors.resilience.diagnosis.causes import evicted_at_once
from kactors.resilience.inputs.release import Identity, Release, Workload, identity_of
from kactors.resilience.patches import Change
from kactors.scenario.charts.values import ChartValues, Key, joined, parse_values, prefix_of
from kactors.scenario.manifest_files import Origin, Source, leaves_of, origin_in, read_source
from kactors.scenario.manifest_rendering import ChartOptions, RenderingLost, values_in
from kactors.wire.yaml_writer import yaml_text

#: Rendering takes up to a second, and the right value is nearly always among the first.
_TRIES: Final = 6
#: The endings of the names that charts give to a field, if not the field's own name.
_NAMES: Final = {
    "replicas": "(?<!min)(?<!max)replica(s|count)",
    "minReplicas": "minreplica(s|count)",
    "maxReplicas": "maxreplica(s|count)",
    "strategy": "strategy(type)?",
    "updateStrategy": "strategy(type)?",
    "lifecycle": "lifecycle(hooks)?",
    "accessModes": "accessmodes?",
    "storageClassName": "storageclass(name)?",
}
_SWITCHES: Final = ("enabled", "create", "enable")


@attrs.frozen
class Goal:
    """One part of a change.

    Attributes:
        subjects: the objects whose templates probably read the value.
        guesses: a pattern for the name of a value, and what it might have to be.
        is_met: tells whether a release has the change.
    """

    subjects: Sequence[Object]
    guesses: Sequence[tuple[str, Any]]
    is_met: Callable[[Release], bool]


def budget_goal(release: Release, workload: Workload, spare: int) -> Goal:
    """Return the goal that drains may evict a workload's pods, but no more than it can spare."""

    def is_met(new: Release) -> bool:
        same = new.workload(workload.label)
        is_valid = len(new.budgets_of(same)) <= 1
        return is_valid and 1 <= evicted_at_once(new, same, same.replicas) <= max(1, spare)

    least = workload.replicas - 1
    rules: list[Object] = [{}, {"maxUnavailable": 1, "minAvailable": None}, {"minAvailable": least}]
    guesses: list[tuple[str, Any]] = [("pdb|disruptionbudget", rule) for rule in rules]
    if budgets := release.budgets_of(workload):
        guesses += [("^maxunavailable", 1), ("^minavailable", least)]
    return Goal([*budgets, workload.manifest], guesses, is_met)


def patch_goals(change: Change, before: Release, after: Release) -> Iterator[Goal]:
    """Yield a goal for each field that a patch changes; ``after`` is the patched release."""
    target = identity_of(change.document)
    # Each goal is rendered, and a minimum above the old maximum would be invalid.
    fields = sorted(_fields(change.document), key=lambda field: field[0][-1] != "maxReplicas")
    for path, patch in fields:
        old, new = (_field_in(release, target, path) for release in (before, after))
        wanted = patch if isinstance(patch, dict) else new  # a list of values replaces the whole
        needed = wanted if old is not None else _essence_of(path[-1], wanted)
        given = False if patch is False else wanted  # the API server may omit a false field
        guesses = [(_NAMES.get(path[-1], re.escape(path[-1])), given)]
        guesses += [(f"^{re.escape(key[-1])}", part) for key, part in _keys_of(wanted)]
        is_met = partial(_has, target, path, needed)
        if path == ("spec", "strategy") and old == {"type": "Recreate"}:
            is_met = partial(_rolls_as, target, after)  # many charts offer only the type
        if old != new:
            yield Goal([change.document], guesses, is_met)


def _essence_of(name: str, wanted: Any) -> Any:
    """Return the part of a new field that matters; a chart knows its probes and labels best."""
    if name == "topologySpreadConstraints":
        return [{"topologyKey": constraint["topologyKey"]} for constraint in wanted]
    return {} if name == "readinessProbe" else wanted


def _has(target: Identity, path: Key, wanted: Any, release: Release) -> bool:
    return _contains(_field_in(release, target, path), wanted)


def _rolls_as(target: Identity, patched: Release, release: Release) -> bool:
    """Return whether a Deployment's limits come to the same numbers of pods in both releases."""
    wanted, actual = (_field_in(one, target, ()) for one in (patched, release))
    return actual is not None and limits_of(actual) == limits_of(wanted)


def _fields(patch: Object, path: Key = ()) -> Iterator[tuple[Key, Any]]:
    """Yield the fields of a patch at the depth at which charts offer them; see `_field_in`."""
    for key, value in patch.items():
        if key in {"metadata", "spec", "template"}:
            yield from _fields(value, (*path, key))
        elif key in {"containers", "initContainers", "webhooks"}:
            for item in value:
                yield from _fields(item, (*path, key, item.get("name", "")))
        elif key not in {"apiVersion", "kind", "name", "namespace"}:
            yield (*path, key), value


def _field_in(release: Release, target: Identity, path: Key) -> Any:
    return _value_at(next((o for o in release.objects if identity_of(o) == target), None), path)


def _value_at(value: Any, path: Key) -> Any:
    """Return the value at a path, in which the items of lists go by their names."""
    for key in path:
        if isinstance(value, list):
            value = {item.get("name"): item for item in value if isinstance(item, dict)}
        value = value.get(key) if isinstance(value, dict) else None
    return value


def _contains(found: Any, wanted: Any) -> bool:
    if isinstance(wanted, dict) and isinstance(found, dict):
        return all(_contains(found.get(key), value) for key, value in wanted.items())
    if isinstance(wanted, list) and isinstance(found, list):
        return len(found) == len(wanted) and all(map(_contains, found, wanted, strict=True))
    return bool(found == wanted) or (wanted is None and found in ([], {}))


def _keys_of(values: Any) -> Iterator[tuple[Key, Any]]:
    """Yield the members of nested maps, but not those in lists."""
    for path, value in leaves_of(values):
        if all(isinstance(part, str) for part in path):
            yield tuple(map(str, path)), value


def _forms_of(wanted: Any, present: Any) -> Iterator[Any]:
    """Yield the forms in which a chart may take a value, judging by the one that it has."""
    if isinstance(present, str) and isinstance(wanted, list | dict):
        if isinstance(wanted, dict) and "type" in wanted:
            yield wanted["type"]
        elif isinstance(wanted, list) and len(wanted) == 1 and isinstance(wanted[0], str):
            yield wanted[0]
        elif wanted:
            yield yaml_text(wanted)
    elif isinstance(present, bool) and not isinstance(wanted, bool):
        if isinstance(wanted, dict):
            yield True
    elif isinstance(present, dict) and isinstance(wanted, dict):
        switch = {key: True for key in _SWITCHES if present.get(key) is False}
        yield from (switch, switch | wanted)
    elif present == {} and isinstance(wanted, list):  # the wrong kind of empty default is common
        yield wanted
    elif isinstance(present, dict) and isinstance(wanted, list) and len(wanted) == 1:
        if isinstance(item := wanted[0], dict):  # the chart builds the only item from a map
            yield from _forms_of({key: item[key] for key in item if key in present}, present)
    elif not isinstance(present, dict) or wanted is None:
        yield wanted


def _news_in(values: Object, present: Any) -> Object:
    """Return the values that differ from the present ones."""
    news: Object = {}
    for key, value in values.items():
        old = present.get(key) if isinstance(present, dict) else None
        if isinstance(value, dict) and value:
            news |= {key: inner} if (inner := _news_in(value, old)) else {}
        elif value not in (old, {}) and not (value is None and old == ""):
            news[key] = value
    return news


@attrs.define(eq=False, slots=False)
class ValueSearch:
    """The search in one chart.

    Attributes:
        source: the chart's objects with the user's values and those that were found.
        found: the values that were found so far.
    """

    chart: Path
    options: ChartOptions
    source: Source
    found: Object = attrs.field(factory=dict)

    def find(
        self, goals: Sequence[Goal], build: Callable[[Source], Release]
    ) -> tuple[Object, Release] | None:
        """Add values that meet all goals; return them with the release, or None if there are none.

        Args:
            build: makes a release of rendered objects.
        """
        values: Object = {}
        rendered = None
        for number, goal in enumerate(goals, 1):
            if rendered and goal.is_met(rendered[1]):
                continue
            for candidate in islice(self._candidates(goal), _TRIES):
                rendered = self._render(joined(values, candidate), build)
                if rendered and all(earlier.is_met(rendered[1]) for earlier in goals[:number]):
                    values = joined(values, candidate)
                    break
            else:
                return None
        if rendered is None:
            return None
        self.source, self.found = rendered[0], joined(self.found, values)
        return values, rendered[1]

    def overridden_settings(self) -> list[str]:
        """Return the keys of ``--set`` that would win over a file with the found values."""
        keys = [key for key, value in _keys_of(self.found) if not isinstance(value, dict)]
        given = self._settings()
        return [
            name for name in given if any(f"{name}.".startswith(".".join((*k, ""))) for k in keys)
        ]

    def origin_of(self, obj: Object) -> Origin | None:
        """Return the template of an object; unlike Helm, name a dependency's folder."""
        origin = origin_in(self.source.origins, obj)
        if origin is None or origin.file.exists():
            return origin
        path = origin.file.relative_to(self.chart).parts
        printed = path[: 2 * len(prefix_of(path))]
        folder = self._values.folders.get(printed, printed)
        return Origin(self.chart.joinpath(*folder, *path[len(printed) :]))

    def _settings(self) -> dict[str, Any]:
        """Return the values of ``--set`` by their keys; the items of lists are not read."""
        pairs = re.findall(r"(?:^|,)([^,=\[]+)(?:\[|=([^,]*))", ",".join(self.options.settings))
        return {key: _setting_value(text) for key, text in pairs}

    def _render(
        self, values: Object, build: Callable[[Source], Release]
    ) -> tuple[Source, Release] | None:
        overrides = [*self.options.overrides, joined(self.found, values)]
        options = attrs.evolve(self.options, overrides=overrides, earlier=self.source)
        try:
            source = read_source(self.chart, options)
            return source, build(source)
        except RenderingLost:
            raise
        except KactorsError:  # the chart's schema or an API server refuses the guess
            return None

    @cached_property
    def _values(self) -> ChartValues:
        return ChartValues.read(self.chart)

    def _present(self) -> Object:
        """Return the values in effect."""
        present = self._values.defaults
        for file in self.options.values:
            present = joined(present, parse_values(values_in(Path(file))))
        for name, value in self._settings().items():
            present = joined(present, _nested(tuple(name.split(".")), value))
        return reduce(joined, (*map(dict, self.options.overrides), self.found), present)

    def _candidates(self, goal: Goal) -> Iterator[Object]:
        """Yield different values that may meet a goal, the likeliest first."""
        origins = (origin_in(self.source.origins, o) for o in goal.subjects)
        templates = [origin.file.relative_to(self.chart).parts for origin in origins if origin]
        if not templates:
            return
        mentions, present = self._values.mentions, self._present()
        prefix = prefix_of(templates[0])
        near = [key for template in templates for key in mentions.get(template, ())]
        uses = Counter(key[:length] for key in near for length in range(1, len(key) + 1))
        keys = [key for key, _ in _keys_of(present)]
        keys += [key[:n] for read in mentions.values() for key in read for n in (-1, len(key))]
        name = re.sub(r"[-.]", "", name_of(goal.subjects[-1]))

        def closeness(key: Key) -> tuple[bool, int, int]:
            """Return whether its templates read it, and how much they and its name fit its map."""
            scope = key[len(prefix) : -1]
            named = sum(len(part) for part in scope if part.lower().replace("-", "") in name)
            return key in uses, named, uses[key[:-1]] if scope else 1

        own = [key for key in dict.fromkeys(keys) if key[:-1][: len(prefix)] == prefix and key]
        seen: list[Object] = [{}]
        for key in sorted(filter(lambda k: any(closeness(k)), own), key=closeness, reverse=True):
            for pattern, wanted in goal.guesses:
                if re.search(f"({pattern})$", key[-1], re.IGNORECASE):
                    for form in _forms_of(wanted, _value_at(present, key)):
                        if (candidate := _news_in(_nested(key, form), present)) not in seen:
                            seen.append(candidate)
                            yield candidate


def _setting_value(text: str) -> Any:
    if not text or text.startswith("{"):
        return ...  # it differs from every guess
    words = {"true": True, "false": False, "null": None}
    return int(text) if text.isdecimal() else words.get(text, text)


def _nested(key: Key, value: Any) -> Object:
    return {key[0]: _nested(key[1:], value) if key[1:] else value}
