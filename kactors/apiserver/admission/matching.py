"""Matching of requests with the rules of webhooks and admission policies.

Source: ``pkg/admission/plugin/webhook/{rules,predicates}`` of k8s.io/apiserver.
"""

from collections.abc import Callable, Sequence
from typing import Any, Final

import attrs

from kactors.api.errors import ExpressionError
from kactors.api.labels import LabelSelector
from kactors.api.meta import labels_of
from kactors.api.objects import Object
from kactors.api.resource import Conversion, Resource, scale_of, set_scale
from kactors.apiserver.admission.plugin import AdmissionRequest, Plugin
from kactors.apiserver.backend import Backend
from kactors.interpreter import classes
lazy from kactors.api.expressions import evaluate
lazy from kactors.apiserver.converter import Converter

# The budget of a policy: what its expressions may cost together for one request.
#
# Source: ``staging/src/k8s.io/apiserver/pkg/apis/cel/config.go`` of Kubernetes.


_WHOLE: Final = 10_000_000
CONDITIONS: Final = 2_500_000
"""The maximum cost of all ``matchConditions`` together."""


class OutOfBudget(ExpressionError):
    """The expressions exceed their cost budget."""

    def __init__(self) -> None:
        super().__init__(
            "validation failed due to running out of cost budget, no further validation rules "
            "will be run"
        )


@classes.define
class Budget:
    """The cost budget of expressions.

    Attributes:
        left: the remaining budget; negative after it was exceeded.
    """

    left: int = _WHOLE

    def spend(self, cost: int) -> None:
        """Subtract a cost from the budget."""
        self.left -= cost

    def check(self) -> None:
        """Raise `OutOfBudget` if the budget was exceeded."""
        if self.left < 0:
            raise OutOfBudget


GROUP: Final = "admissionregistration.k8s.io"
_ALL: Final = "*"


def rule_matches(rule: Object, request: AdmissionRequest, resource: Resource) -> bool:
    """Return whether a webhook or policy rule matches a request, as if it were for ``resource``."""
    if not _includes_or_wildcard(rule.get("operations"), request.operation.value):
        return False
    if not _includes_or_wildcard(rule.get("apiGroups"), resource.group):
        return False
    if not _includes_or_wildcard(rule.get("apiVersions"), resource.version):
        return False
    scope = rule.get("scope") or _ALL
    if scope != _ALL and (scope == "Namespaced") != resource.namespaced:
        return False
    return any(
        _rule_names_resource(pattern, request, resource) for pattern in rule.get("resources") or ()
    )


def names_resource(rule: Object, group: str, plural: str) -> bool:
    """Return whether a rule is about a resource, or about one of its subresources."""
    names = [name.partition("/")[0] for name in rule.get("resources") or ()]
    return _includes_or_wildcard(rule.get("apiGroups"), group) and _includes_or_wildcard(
        names, plural
    )


def _includes_or_wildcard(values: Any, wanted: str) -> bool:
    return _ALL in (values or ()) or wanted in (values or ())


def _rule_names_resource(text: str, request: AdmissionRequest, resource: Resource) -> bool:
    plural, _, subresource = text.partition("/")
    return plural in {_ALL, resource.plural} and (subresource in {_ALL, request.subresource})


def selects(selector: Object | None, labels: dict[str, str]) -> bool:
    """Return whether a label selector matches; a missing selector matches everything."""
    return not selector or LabelSelector.from_object(selector).matches(labels)


def selects_object(selector: Object | None, request: AdmissionRequest) -> bool:
    """Return whether a label selector matches the old or the new object of a request.

    The options of a connection have no labels: only a selector without conditions matches them.
    """
    if not any((selector or {}).values()):
        return True
    if request.subresource == "scale":  # a Scale does not have the labels of its object
        return selects(selector, {})
    objects = (obj for obj in (request.object, request.old) if obj and "metadata" in obj)
    return any(selects(selector, labels_of(obj)) for obj in objects)


async def namespace_labels(plugin: Plugin, request: AdmissionRequest) -> dict[str, str] | None:
    """Return the labels of a request's namespace; None if the request has no namespace.

    For a request on a namespace itself, these are the new labels of that namespace.
    """
    if request.is_on("", "namespaces") and request.object is not None:
        return labels_of(request.object)
    namespace = request.shown_namespace
    namespace_object = await plugin.find("namespaces", "", namespace) if namespace else None
    return None if namespace_object is None else labels_of(namespace_object)


def conditions_hold(conditions: Any, variables: dict[str, Any]) -> bool:
    """Return whether all ``matchConditions`` are true.

    Raises:
        ExpressionError: a condition cannot be evaluated, and no other one is false.
    """
    problems = []
    budget = Budget(CONDITIONS)
    for condition in conditions or ():
        try:
            if evaluate_named(condition["expression"], variables, budget) is not True:
                return False
        except OutOfBudget:
            raise
        except ExpressionError as problem:
            problems.append(str(problem))
    if problems:
        raise ExpressionError(problems[0] if len(problems) == 1 else f"[{', '.join(problems)}]")
    return True


def evaluate_named(text: str, variables: dict[str, Any], budget: Budget) -> Any:
    """Evaluate an expression that has a name.

    Raises:
        ExpressionError: the evaluation failed; the message contains the expression's name.
        OutOfBudget: the evaluation exceeds the cost budget.
    """
    try:
        value = evaluate(text, variables, spend=budget.spend)
    except ExpressionError as problem:
        budget.check()
        raise ExpressionError(f"expression '{text}' resulted in error: {problem}") from problem
    budget.check()
    return value


def variables_of(request: AdmissionRequest) -> dict[str, Any]:
    """Return the variables that expressions can use, such as ``object`` and ``request``."""
    return {"object": request.object, "oldObject": request.old, "request": review_of(request)}


def review_of(request: AdmissionRequest, uid: str = "") -> Object:
    """Return the ``AdmissionReview`` request for a webhook, without the objects."""
    attributes: Object = {
        "uid": uid,
        "kind": _kind(request, request.resource),
        "resource": _group_version_resource(request.resource),
        "requestKind": _kind(request, request.requested),
        "requestResource": _group_version_resource(request.requested),
        **({"name": request.name} if request.name else {}),
        "operation": request.operation.value,
        "userInfo": request.user.info(),
        "dryRun": request.dry_run,
        "options": request.options,
    }
    if namespace := request.shown_namespace:
        attributes["namespace"] = namespace
    if request.subresource:
        attributes |= {
            "subResource": request.subresource,
            "requestSubResource": request.subresource,
        }
    return attributes


def _kind(request: AdmissionRequest, resource: Resource) -> Object:
    """Return the kind of the request's body; some subresources have one of their own."""
    obj = request.object or request.old or {}
    if request.subresource and obj.get("kind") not in {None, request.resource.kind}:
        group, _, version = str(obj["apiVersion"]).rpartition("/")
        return {"group": group, "version": version, "kind": obj["kind"]}
    return {"group": resource.group, "version": resource.version, "kind": resource.kind}


def _group_version_resource(resource: Resource) -> Object:
    return {"group": resource.group, "version": resource.version, "resource": resource.plural}


Matches = Callable[[Object, AdmissionRequest, Resource], bool]
"""Returns whether a rule is about a request, if that were for a certain resource."""


def matching_form(
    backend: Backend,
    request: AdmissionRequest,
    policy: str | None,
    rules: Sequence[Object],
    matches: Matches = rule_matches,
) -> Resource | None:
    """Return the resource version in which a rule matches a request; None if no rule does.

    A rule names versions. With ``matchPolicy: Equivalent`` it is also about requests in the other
    versions that have the same objects, which are converted to the version that it names.

    Source: ``staging/src/k8s.io/apiserver/pkg/admission/plugin/webhook/generic/webhook.go`` of
    Kubernetes, `ShouldCallHook`.

    Args:
        policy: the ``matchPolicy``; ``Equivalent`` by default.
        rules: the rules, of which the first match counts.
        matches: returns whether one rule matches.
    """
    if any(matches(rule, request, request.requested) for rule in rules):
        return request.requested
    if policy == "Exact" or not rules:
        return None
    others = [
        form
        for form in backend.forms_of(request.resource)
        if form.api_version != request.requested.api_version
    ]
    return next((form for rule in rules for form in others if matches(rule, request, form)), None)


async def converted(
    backend: Backend, request: AdmissionRequest, form: Resource
) -> AdmissionRequest:
    """Return a request with its objects converted to the version of a resource.

    Raises:
        InternalError: the conversion webhook failed.
    """
    if request.subresource == "scale":
        paths = request.resource.scale_paths
        scale, before = _scale(request.new, paths), _scale(request.existing, paths)
        return attrs.evolve(request, resource=form, object=scale, old=before)
    converter = _converter(backend, request, form)
    if converter is None:
        return request

    async def convert_object(obj: Object | None) -> Object | None:
        if obj is None or obj.get("kind") != request.resource.kind:  # such as an Eviction
            return obj
        return (await converter.from_stored([obj]))[0]

    new, old = await convert_object(request.object), await convert_object(request.old)
    return attrs.evolve(request, resource=form, object=new, old=old)


def _scale(obj: Object, paths: Sequence[str]) -> Object:
    scale = scale_of(obj, paths)
    return scale if scale["spec"]["replicas"] else scale | {"spec": {}}


async def taken_over(
    backend: Backend, request: AdmissionRequest, form: Resource, mutated: Object
) -> None:
    """Replace the request's object with ``mutated``, which has the version of ``form``.

    Raises:
        InternalError: the conversion webhook failed.
    """
    if request.subresource == "scale":
        set_scale(request.new, mutated, request.resource.scale_paths)
        return
    converter = _converter(backend, request, form)
    if converter is not None and mutated.get("kind") == request.resource.kind:
        mutated = await converter.to_stored(mutated)
    request.replace(mutated)


def _converter(backend: Backend, request: AdmissionRequest, form: Resource) -> "Converter | None":
    """Return the converter from the objects' version to ``form``; None if they are the same."""
    own, conversion = request.resource, form.conversion
    if form.api_version == own.api_version:
        return None
    if form.structure is not None:  # neither version need be the stored one
        conversion = Conversion(
            own,
            lambda obj: obj | {"apiVersion": own.api_version},
            lambda obj: obj | {"apiVersion": form.api_version},
            webhook=conversion.webhook if conversion else None,
        )
    if conversion is None:
        return None
    return Converter(form, conversion, backend.uid, backend.resolve_service)
