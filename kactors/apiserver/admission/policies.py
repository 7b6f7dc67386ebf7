"""Selection of the admission policies and their parameters for a request.

Source: ``staging/src/k8s.io/apiserver/pkg/admission/plugin/policy/generic`` of Kubernetes,
`policyDispatcher` and `CollectParams`.
"""

from typing import Any, ClassVar, Final

from kactors.api.codec import decode
from kactors.api.errors import ExpressionError
from kactors.api.labels import LabelSelector
from kactors.api.meta import labels_of, name_of
from kactors.api.objects import Object, field
from kactors.api.resource import Resource
from kactors.apiserver.admission.matching import (
    GROUP,
    Budget,
    conditions_hold,
    matching_form,
    namespace_labels,
    rule_matches,
    selects,
    selects_object,
    variables_of,
)
from kactors.apiserver.admission.plugin import AdmissionRequest, Operation, Plugin
from kactors.apiserver.cache.watch_cache import WatchCache
from kactors.apiserver.cache.watchers import EVERYTHING, Scope
from kactors.apiserver.storage import key_of
from kactors.interpreter import classes
lazy from kactors.api.expressions import evaluate
lazy from kactors.api.expressions.values import Computed
lazy from kactors.apiserver.admission.authorizer import rights_of

_DEFINITIONS: Final = ("apiextensions.k8s.io", "customresourcedefinitions")
_NO_PARAMETERS: Final = (
    "failed to configure binding: no params found for policy binding with `Deny` "
    "parameterNotFoundAction"
)
_NEEDLESS_NAMESPACE: Final = (
    "failed to configure binding: paramRef.namespace must not be provided for a cluster-scoped "
    "`paramKind`"
)
_NO_NAMESPACE: Final = (
    "failed to configure binding: cannot use namespaced paramRef in policy binding that matches "
    "cluster-scoped resources"
)


@classes.frozen
class BoundPolicy:
    """A policy that a binding applies to a request.

    Attributes:
        binding: the binding object; empty if the policy is invalid for every binding.
        form: the resource in the version in which the policy receives the request.
        variables: the variables of its expressions, except the object, which policies may change.
        problem: why the policy cannot be evaluated for any request; empty if it can.
    """

    policy: Object
    binding: Object
    form: Resource
    variables: dict[str, Any]
    problem: str = ""

    @property
    def spec(self) -> Object:
        """The policy's spec."""
        spec: Object = self.policy["spec"]
        return spec

    @property
    def name(self) -> str:
        """The names of the policy and its binding, for messages."""
        if not self.binding:
            return f"'{name_of(self.policy)}'"
        return f"'{name_of(self.policy)}' with binding '{name_of(self.binding)}'"

    @property
    def is_tolerant(self) -> bool:
        """True if failed evaluations are ignored: the ``failurePolicy`` is ``Ignore``."""
        return bool(self.spec.get("failurePolicy") == "Ignore")

    def known(
        self, request: AdmissionRequest, budget: Budget | None = None
    ) -> dict[str, Any] | None:
        """Return all variables for the expressions; None if the policy does not match the request.

        Args:
            request: converted to the version that the policy expects.
            budget: the cost budget for the policy's own variables; a separate one by default.

        Raises:
            ExpressionError: a match condition cannot be evaluated.
        """
        known = {**variables_of(request), **self.variables}
        # Upstream does not pass the namespace to match conditions.
        if not conditions_hold(self.spec.get("matchConditions"), known | {"namespaceObject": None}):
            return None
        return self.with_own_variables(known, budget or Budget())

    def with_own_variables(self, known: dict[str, Any], budget: Budget) -> dict[str, Any]:
        """Return variables including those that the policy defines, which are evaluated lazily."""
        texts = {
            variable["name"]: variable["expression"]
            for variable in self.spec.get("variables") or ()
        }

        def evaluate_variable(name: str) -> Any:
            try:
                return evaluate(texts[name], variables, spend=budget.spend)
            except ExpressionError as problem:
                why = f'composited variable "{name}" fails to evaluate: {problem}'
                raise ExpressionError(why) from problem

        variables = {**known, "variables": Computed(texts, evaluate_variable)}
        return variables


class PolicyPlugin(Plugin):
    """Base of the admission plugins for validating and mutating policies."""

    operations: ClassVar[tuple[Operation, ...]] = tuple(Operation)
    policies: ClassVar[str]
    bindings: ClassVar[str]

    def __init_subclass__(cls) -> None:
        cls.configured_by = (GROUP, cls.bindings)

    async def bound(self, request: AdmissionRequest) -> list[BoundPolicy]:
        """Return the policies that apply to a request, once for each of their parameter objects."""
        bindings = self.backend.caches.of(GROUP, self.bindings)
        if request.resource.group == GROUP:
            return []
        namespace = None
        if request.namespace:
            namespace = await self.find("namespaces", "", request.namespace)
        labels = await namespace_labels(self, request)
        policies = self.backend.caches.of(GROUP, self.policies)
        bound_policies: list[BoundPolicy] = []
        for entry in bindings.select(EVERYTHING):
            binding = entry.object
            policy = policies.get("", field(binding, "spec", "policyName", default=""))
            if policy is None:
                continue
            spec = policy.object["spec"]
            constraints = spec.get("matchConstraints") or {}
            form = self.form_of(constraints, request, labels)
            further = field(binding, "spec", "matchResources")
            if form and (further is None or self.form_of(further, request, labels)):
                bound_policies += await self._bind_parameters(
                    policy.object, binding, form, request, namespace
                )
        return bound_policies

    def form_of(
        self, constraints: Object, request: AdmissionRequest, labels: dict[str, str] | None
    ) -> Resource | None:
        """Return the resource version in which a request matches; None if it does not.

        Args:
            constraints: the ``MatchResources`` of a policy or binding.
            labels: the labels of its namespace; None if it has no namespace.
        """
        if labels is not None and not selects(constraints.get("namespaceSelector"), labels):
            return None
        if not selects_object(constraints.get("objectSelector"), request):
            return None
        policy = constraints.get("matchPolicy")

        def about(field: str) -> Resource | None:
            """Return the form of the request that the rules in a field match."""
            rules = constraints.get(field) or ()
            return matching_form(self.backend, request, policy, rules, _rule_matches)

        if about("excludeResourceRules"):
            return None
        return about("resourceRules") if constraints.get("resourceRules") else request.requested

    async def _bind_parameters(
        self,
        policy: Object,
        binding: Object,
        form: Resource,
        request: AdmissionRequest,
        namespace: Object | None,
    ) -> list[BoundPolicy]:
        kind, ref = policy["spec"].get("paramKind"), binding["spec"].get("paramRef")
        variables = {
            "namespaceObject": namespace,
            "params": None,
            **rights_of(self.backend.authorizer, request),
        }
        source = self._cache_of_kind(kind) if kind else None
        if kind and source is None:
            problem = (
                "failed to configure policy: failed to find resource referenced by paramKind: "
                f"'{_kind_text(kind)}'"
            )
            return [BoundPolicy(policy, {}, form, variables, problem)]
        if source is None or not ref:
            return [BoundPolicy(policy, binding, form, variables)]
        cache, namespaced = source
        if ref.get("namespace") and not namespaced:
            return [BoundPolicy(policy, binding, form, variables, _NEEDLESS_NAMESPACE)]
        scope_namespace = (ref.get("namespace") or request.shown_namespace) if namespaced else ""
        if namespaced and not scope_namespace:
            return [BoundPolicy(policy, binding, form, variables, _NO_NAMESPACE)]
        parameters = await self._parameters(ref, cache, scope_namespace)
        if not parameters and ref.get("parameterNotFoundAction") != "Allow":
            return [BoundPolicy(policy, binding, form, variables, _NO_PARAMETERS)]
        return [
            BoundPolicy(policy, binding, form, {**variables, "params": obj}) for obj in parameters
        ]

    async def _parameters(self, ref: Object, cache: WatchCache, namespace: str) -> list[Object]:
        """Return the objects that a ``paramRef`` selects."""
        if not ref.get("name"):
            selector = LabelSelector.from_object(ref.get("selector") or {})
            entries = cache.select(
                Scope(namespace), lambda entry: selector.matches(labels_of(entry.object))
            )
            return [entry.object for entry in entries]
        if (cached := cache.get(namespace, ref["name"])) is not None:
            return [cached.object]
        # An object that was just created may not have reached the cache.
        stored = await self.backend.storage.get(key_of(cache.prefix, namespace, ref["name"]))
        return [] if stored is None else [decode(stored.body, stored.revision)]

    def _cache_of_kind(self, kind: Object) -> tuple[WatchCache, bool] | None:
        """Return the cache of a kind, and whether the kind is namespaced; None if unknown."""
        caches, version = self.backend.caches, str(kind.get("apiVersion"))
        resource = self.backend.registry.find_kind(version, str(kind.get("kind")))
        if resource is not None:
            return caches.of(resource.group, resource.plural), resource.namespaced
        group = version.partition("/")[0]
        for entry in caches.of(*_DEFINITIONS).select(EVERYTHING):
            spec = entry.object["spec"]
            if (spec["group"], spec["names"]["kind"]) == (group, kind.get("kind")):
                plural = spec["names"]["plural"]
                cache = caches.find(group, plural)
                return None if cache is None else (cache, spec["scope"] == "Namespaced")
        return None


def _kind_text(kind: Object) -> str:
    group, _, version = str(kind.get("apiVersion")).rpartition("/")
    return f"{group}/{version}, Kind={kind.get('kind')}"


def _rule_matches(rule: Object, request: AdmissionRequest, form: Resource) -> bool:
    names = rule.get("resourceNames")
    return rule_matches(rule, request, form) and (not names or request.name in names)
