"""The objects that operators would create for the custom resources of a release."""

import re
from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property
from typing import Final

import attrs

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, field, put
from kactors.api.registry import REGISTRY
from kactors.console.plain_text import listed
from kactors.evidence.notice import Notice
from kactors.resilience.inputs import rollouts
from kactors.resilience.inputs.resource_table import (
    Entry,
    Rule,
    Table,
    expanded,
    holds,
    matches,
    scopes_of,
    values_at,
)
from kactors.resilience.patches import Change, patch_of
from kactors.resilience.terms import as_field
from kactors.scenario.manifest_files import leaves_of

ANY: Final = "*"
_CONTAINERS: Final = ("spec", "template", "spec", "containers")
_NO_OPERATOR: Final = "custom resources had no operator, so whatever it would create was not tested"
_DETAILS: Final = {
    ("Secret", "ConfigMap"): "placeholders stood in for the data of {}",
    ("Pod",): "the pods of {} did not run",
    (ANY,): "objects that are named after or in {} may exist, as the effects are unknown (see "
    "--custom-resources)",
}
#: Source: KEDA apis/keda/v1alpha1, ``defaultHPAMaxReplicas``.
_DEFAULT_MAX: Final = 100
_NAME: Final = re.compile(r"\w[\w.-]*")


def title_of(obj: Object) -> str:
    """Return the kind and the name of an object."""
    return f"{rollouts.kind_of(obj)} {name_of(obj)}"


def derives_from(name: str, stem: str) -> bool:
    """Return whether a name is another one, perhaps with words before and after it."""
    return f"-{stem}-".replace(".", "-") in f"-{name}-".replace(".", "-")


@attrs.frozen(eq=False, slots=False)
class Product:
    """An object that an operator creates. Its namespace, name, keys and labels are patterns.

    Attributes:
        kind: `ANY` for a guess, which stands for all objects that are named after ``name``, or
            that the owner mentions.
        labels: those of a pod, as ``key=value``; `ANY` among them says that there are more.
    """

    owner: Object
    kind: str
    namespace: str
    name: str
    keys: tuple[str, ...] = (ANY,)
    labels: tuple[str, ...] = ()

    @cached_property
    def mentions(self) -> set[tuple[str | int, str]]:
        """The texts in the owner, each with its key."""
        body = {key: value for key, value in self.owner.items() if key != "metadata"}
        return {(path[-1], value) for path, value in leaves_of(body) if isinstance(value, str)}

    def is_named(self, name: str) -> bool:
        """Return whether it may have a name."""
        if self.kind != ANY:
            return matches(name, [self.name])
        return derives_from(name, self.name) or self.is_told(name)

    def is_told(self, name: str) -> bool:
        """Return whether a name is its own, or is in its owner."""
        return name == self.name or any(name == text for _, text in self.mentions)

    def is_selected_by(self, selector: Mapping[str, str]) -> bool:
        """Return whether a Service's selector agrees with all that is known of a pod's labels."""
        known = {label.partition("=")[0] for label in self.labels}
        wanted = [f"{k}={v}" for k, v in selector.items() if k in known or ANY not in known]
        return bool(wanted) and all(matches(label, {*self.labels} - {ANY}) for label in wanted)


@attrs.frozen(eq=False)
class Scaler:
    """A custom resource that acts as a HorizontalPodAutoscaler."""

    owner: Object
    rule: Rule

    @property
    def name(self) -> str:
        """The name of the autoscaler that stands in for it."""
        return f"{self.owner['kind'].lower()}-{name_of(self.owner)}"

    def count(self, key: str) -> int | None:
        """Return the replicas in the field ``min``, ``max`` or ``fixed``, if it has a number."""
        text = str(next(values_at(self.owner, *self.rule[key]), ""))
        return int(float(text)) if re.fullmatch(r"\d{1,9}(\.0)?", text) else None

    @property
    def spec(self) -> Object | None:
        """The spec of the autoscaler; None if it is paused, or names no workload.

        It never scales to zero, because the workload is tested while it has clients.
        """
        kinds, names = (expanded(self.owner, self.rule[key]) for key in ("kind", "name"))
        fixed = self.count("fixed")
        is_valid = kinds and names and all(map(_NAME.fullmatch, (kinds[0], names[0])))
        if not is_valid or (not fixed and holds(self.owner, self.rule["pausedIf"])):
            return None
        least = fixed or self.count("min") or 1
        # Unlike the default metric, this one needs no requests in the containers.
        usage = {"name": "cpu", "target": {"type": "AverageValue", "averageValue": "1k"}}
        return {
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": kinds[0], "name": names[0]},
            "minReplicas": least,
            "maxReplicas": max(least, fixed or self.count("max") or _DEFAULT_MAX),
            "metrics": [{"type": "Resource", "resource": usage}],
        }

    def patch_for(self, spec: Object) -> Change:
        """Return the patch of the custom resource that gives its autoscaler other bounds."""
        fields: Object = {}
        for key in ("min", "max"):
            for path in self.rule[key][:1] if f"{key}Replicas" in spec else ():
                put(fields, spec[f"{key}Replicas"], *path.split("."))
        return patch_of(self.owner, fields)

    def warnings(self) -> Iterator[str]:
        """Yield a sentence about its stand-in, and one for each setting that was not followed."""
        title = title_of(self.owner)
        for key in ("min", "max", "fixed"):
            if self.count(key) is None and [*values_at(self.owner, *self.rule[key])]:
                yield f"{self.rule[key][0]} of {title} was ignored, as it is no number of replicas"
        if self.spec is None:
            yield f"{title} had no effect, as it is paused or names no workload"
        elif self.count("fixed") == 0 or not (self.count("fixed") or self.count("min")):
            yield f"{title} may scale to zero, but its workload was only tested while it has pods"
        else:
            yield f"an autoscaler without load stood in for {title}"


class CustomResources:
    """The custom resources among some objects, with their effects.

    Attributes:
        entries: each custom resource with its entry in the table; None if its kind is unknown.
        rollouts: the Rollouts for which Deployments stand, by their namespaces and names.
    """

    def __init__(self, objects: Iterable[Object], table: Table) -> None:
        objects = list(objects)
        replaced = {_key_of(o) for o in objects if rollouts.kind_of(o) != o["kind"]}
        self.rollouts = {
            _key_of(o): o for o in objects if rollouts.is_rollout(o) and _key_of(o) in replaced
        }
        self.entries = [(obj, table.entry_of(obj)) for obj in objects if is_custom(obj)]
        self.products = [p for obj, entry in self.entries for p in _products_of(obj, entry)]
        self.scalers = [
            Scaler(obj, rule) for obj, entry in self.entries if entry for rule in entry.scales
        ]

    def of_kind(self, kind: str, namespace: str) -> list[Product]:
        """Return the products of a kind in a namespace; the guesses for `ANY`."""
        return [p for p in self.products if p.kind == kind and matches(namespace, [p.namespace])]

    def named(self, kind: str, namespace: str, name: str) -> list[Product]:
        """Return the products with a name; the guesses that fit it for the kind `ANY`."""
        return [product for product in self.of_kind(kind, namespace) if product.is_named(name)]

    def may_create(self, kind: str, namespace: str, name: str) -> bool:
        """Return whether an operator creates an object, or plausibly might."""
        return bool(self.named(kind, namespace, name) or self.named(ANY, namespace, name))

    def scaler_of(self, obj: Object) -> Scaler | None:
        """Return the custom resource for which an object is the autoscaler."""
        scalers = self.scalers if obj["kind"] == "HorizontalPodAutoscaler" else ()
        return next((s for s in scalers if (namespace_of(s.owner), s.name) == _key_of(obj)), None)

    def _rollout_of(self, obj: Object) -> Object | None:
        return self.rollouts.get(_key_of(obj)) if obj["kind"] == "Deployment" else None

    def source_of(self, obj: Object) -> Object:
        """Return the object that the user has to edit in order to change another one."""
        if rollout := self._rollout_of(obj):
            return rollouts.target_of(obj, rollout)
        scaler = self.scaler_of(obj)
        return scaler.owner if scaler else obj

    def redirected(self, change: Change) -> Change:
        """Return a change with the same effect that applies to an object which the user has.

        Raises:
            InvalidScenario: that object has no such setting.
        """
        if rollout := self._rollout_of(change.document):
            return rollouts.redirected(change, rollout)
        scaler = self.scaler_of(change.document)
        return scaler.patch_for(change.document["spec"]) if scaler else change

    @property
    def _without_operator(self) -> list[Object]:
        return [obj for obj, _ in self.entries if obj not in self.rollouts.values()]

    @property
    def workloads(self) -> list[str]:
        """The titles of those with a pod template of the user's that is not simulated."""
        return [title_of(obj) for obj in self._without_operator if _has_template(obj)]

    def warnings(self) -> Iterator[Notice]:
        """Yield the warning about the effects that are missing or guessed without operators."""
        objects = self._without_operator
        products = [product for product in self.products if product.owner in objects]
        parts = [f"{_NO_OPERATOR}: {listed(map(title_of, objects))}"]
        for kinds, text in _DETAILS.items():
            if titles := [title_of(p.owner) for p in products if p.kind in kinds]:
                parts.append(text.format(listed(titles, len(titles))))
        parts += [text for scaler in self.scalers for text in scaler.warnings()]
        parts.append("test what is missing in a real cluster")
        if objects:
            # A further resource of a known kind is a new cause only if it has a pod template.
            names = as_field(title_of(o) if _has_template(o) else o["kind"] for o in objects)
            case = "" if self.workloads else "auxiliary"
            yield Notice("operator-not-run", "; ".join(parts), case=case, names=names)


def _key_of(obj: Object) -> tuple[str, str]:
    return namespace_of(obj), name_of(obj)


def _has_template(obj: Object) -> bool:
    return bool(field(obj, *_CONTAINERS) or field(obj, "spec", "workloadRef"))


def is_custom(obj: Object) -> bool:
    """Return whether the API group of an object is not built into Kubernetes."""
    group = obj["apiVersion"].rpartition("/")[0]
    return "." in group and not any(resource.group == group for resource in REGISTRY)


def _products_of(obj: Object, entry: Entry | None) -> Iterator[Product]:
    if entry is None:
        yield Product(obj, ANY, namespace_of(obj), name_of(obj))
    for rule in entry.produces if entry else ():
        for scope in scopes_of(obj, rule):
            keys = expanded(scope, rule["keys"])
            if not keys or holds(scope, rule["moreKeysIf"]):
                keys.append(ANY)
            labels = expanded(scope, rule["labels"])
            for given in values_at(scope, *rule["labelsFrom"]):
                labels += [f"{k}={v}" for k, v in given.items()] if isinstance(given, dict) else []
            yield from (
                Product(obj, kind, namespace, name, tuple(keys), tuple(labels))
                for kind in expanded(scope, rule["kind"])
                for namespace in expanded(scope, rule["namespace"]) or [namespace_of(obj)]
                for name in expanded(scope, rule["name"] or ["{metadata.name}"])
            )
