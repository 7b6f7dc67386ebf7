"""Status controller of ValidatingAdmissionPolicies: warns of expressions that have wrong types.

The expressions are checked with the types of the built-in kinds that a policy matches. Warnings do
not change the effect of a policy.

Source: kubernetes pkg/controller/validatingadmissionpolicystatus/controller.go,
staging/src/k8s.io/apiserver/pkg/admission/plugin/policy/validating/typechecking.go.
"""

from itertools import product
from typing import Final

from kactors.api.meta import generation_of
from kactors.api.objects import Object, field
from kactors.api.registry import REGISTRY
from kactors.api.resource import Resource
from kactors.controllers.object_controller import ObjectController
lazy from kactors.api.custom.rule_types import structures_of
lazy from kactors.api.expressions.admission import Environment
lazy from kactors.api.expressions.types import struct

MOST_KINDS: Final = 10
_FAULT: Final = "compilation failed: "


def checked_kinds(policy: Object) -> list[Resource]:
    """Return the kinds for which a policy's expressions are checked, at most ten.

    Rules with a wildcard for groups or versions are skipped. Source: ``typesToCheck``.
    """
    kinds: dict[tuple[str, str, str], Resource] = {}
    for rule in field(policy, "spec", "matchConstraints", "resourceRules", default=()):
        groups, versions = rule.get("apiGroups") or (), rule.get("apiVersions") or ()
        if any("*" in pattern for pattern in (*groups, *versions)):
            continue
        plain = [
            resource for resource in rule.get("resources") or () if not {"*", "/"} & set(resource)
        ]
        for names in product(sorted(groups), sorted(versions), sorted(plain)):
            resource = REGISTRY.find(*names)
            if resource is not None and len(kinds) < MOST_KINDS:
                kinds[resource.group, resource.version, resource.kind] = resource
    return [kinds[key] for key in sorted(kinds)]


def expression_warnings(policy: Object) -> list[Object]:
    """Return the warnings about a policy's expressions, for its status."""
    known = [(kind, _environment(policy, kind)) for kind in checked_kinds(policy)]
    warnings = []
    for index, validation in enumerate(policy["spec"].get("validations") or ()):
        for name in ("expression", "messageExpression"):
            expression, problems = validation.get(name) or "", []
            for kind, environment in known if expression else ():
                if fault := environment.find_fault(expression):
                    version = kind.api_version if kind.group else f"/{kind.version}"
                    message = fault.removeprefix(_FAULT)
                    problems.append(f"{version}, Kind={kind.kind}: {message}\n")
            if problems:
                field_path = f"spec.validations[{index}].{name}"
                warnings.append({"fieldRef": field_path, "warning": "\n".join(problems)})
    return warnings


def _environment(policy: Object, kind: Resource) -> "Environment":
    """Return the variables of expressions for requests about a kind."""
    spec = policy["spec"]
    wanted = spec.get("paramKind") or {}
    environment = Environment.of(params=bool(wanted), variables=True)
    params = REGISTRY.find_kind(wanted.get("apiVersion", ""), wanted.get("kind", ""))
    for name, resource in (("object", kind), ("oldObject", kind), ("params", params)):
        if resource is not None:
            environment.types[name] = struct(resource.schema)
            environment.structures.update(structures_of(resource.schema))
    for variable in spec.get("variables") or ():
        environment.add(variable["name"], variable["expression"])
    return environment


class ValidatingAdmissionPolicyStatusController(ObjectController):
    """Checks the expressions of each policy after a change."""

    def setup(self) -> None:
        """Watch ValidatingAdmissionPolicies."""
        self.policies = self.reconciles("validatingadmissionpolicies").lister

    async def reconcile(self, key: str) -> float | None:
        """Check the expressions of one policy, unless its status covers the present generation."""
        policy = self.policies.get_by_key(key)
        if policy is None:
            return None
        generation = generation_of(policy)
        if generation <= field(policy, "status", "observedGeneration", default=0):
            return None
        warnings = expression_warnings(policy)
        status: Object = {
            **(policy.get("status") or {}),
            "observedGeneration": generation,
            "typeChecking": {"expressionWarnings": warnings} if warnings else {},
        }
        await self.write_status("validatingadmissionpolicies", policy, status)
        return None
