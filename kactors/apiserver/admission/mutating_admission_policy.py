"""MutatingAdmissionPolicy: changes objects by CEL expressions of users.

A mutation is a JSON patch, or a configuration that is merged with the object as server-side apply
merges it.

Source: ``staging/src/k8s.io/apiserver/pkg/admission/plugin/policy/mutating`` of Kubernetes.
"""

from collections.abc import Iterator
from typing import Any

import attrs

from kactors.api.errors import (
    ApiError,
    Cause,
    ExpressionError,
    InternalError,
    MalformedPatch,
    PatchFailed,
)
from kactors.api.go_text import quoted
from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.api.patch.apply.managers import Path, print_path
from kactors.api.patch.apply.merge import find_fault, merge
from kactors.api.patch.apply.shapes import Shape, shape_of
from kactors.api.patch.json_patch import OtherValue, apply_json_patch
from kactors.api.schema import conform
from kactors.apiserver.admission.matching import Budget, converted, evaluate_named, taken_over
from kactors.apiserver.admission.plugin import AdmissionRequest
from kactors.apiserver.admission.policies import BoundPolicy, PolicyPlugin
lazy from kactors.api.expressions.values import Made


class MutatingAdmissionPolicy(PolicyPlugin):
    """The admission plugin for MutatingAdmissionPolicies."""

    policies = "mutatingadmissionpolicies"
    bindings = "mutatingadmissionpolicybindings"

    async def admit(self, request: AdmissionRequest) -> None:
        """Apply the policies that are bound to the request.

        A mutation that fails is left out; if the ``failurePolicy`` is ``Fail``, the request is
        refused after all others have been tried.

        Raises:
            ApiError: a policy with the ``failurePolicy`` ``Fail`` cannot be evaluated.
        """
        if request.object is None:
            return
        problems: list[tuple[str, str]] = []
        for bound in await self.bound(request):
            if bound.problem:
                if not bound.is_tolerant:
                    problems.append((_denial_message(bound, bound.problem), "Forbidden"))
                continue
            name = f"policy {bound.name} {name_of(bound.variables['params'] or {})}"
            if not request.reinvocation.is_due(name, request.object):
                continue
            seen = await converted(self.backend, request, bound.form)
            mutated, failed = mutate(bound, seen)
            if not bound.is_tolerant:
                problems += [(_denial_message(bound, failure), "Invalid") for failure in failed]
            if changed := mutated != seen.object:
                await taken_over(self.backend, request, bound.form, mutated)
            policy = bound.spec.get("reinvocationPolicy") or "Never"
            request.reinvocation.note(name, request.object, policy=policy, changed=changed)
        if problems:
            raise _denial(request, problems)


def _denial_message(bound: BoundPolicy, problem: str) -> str:
    name = bound.name if bound.binding else quoted(name_of(bound.policy))
    return f"policy {name} denied request: {problem}"


def _denial(request: AdmissionRequest, problems: list[tuple[str, str]]) -> ApiError:
    """Return the error of a request that policies deny, with messages and reasons."""
    details = attrs.evolve(
        request.refusal("").details, causes=tuple(Cause("", message) for message, _ in problems)
    )
    error = ApiError(problems[0][0], details, code=403)
    error.reason = problems[0][1]
    return error


def mutate(bound: BoundPolicy, request: AdmissionRequest) -> tuple[Object, list[str]]:
    """Return the object as changed by one policy, and a message for each failed mutation."""
    mutated, problems, budget = request.new, [], Budget()
    try:
        variables = bound.known(request, budget)
    except ExpressionError as problem:
        return mutated, [str(problem)]
    if variables is None:
        return mutated, []
    for mutation in bound.spec.get("mutations") or ():
        try:
            seen = bound.with_own_variables({**variables, "object": mutated}, budget)
            mutated = _mutated(mutation, mutated, seen, request, budget)
        except PatchFailed as problem:
            problems.append(f"JSON Patch: {problem}")
        except (ExpressionError, ApiError, MalformedPatch) as problem:
            problems.append(str(problem))
    return mutated, problems


def _mutated(
    mutation: Object,
    obj: Object,
    known: dict[str, Any],
    request: AdmissionRequest,
    budget: Budget,
) -> Object:
    """Return an object changed by one mutation.

    Raises:
        PatchFailed, ExpressionError, ApiError, MalformedPatch: the mutation failed.
    """
    resource = request.body
    form = resource.structure
    if mutation["patchType"] == "JSONPatch":
        operations = evaluate_named(mutation["jsonPatch"]["expression"], known, budget)
        for operation in operations:
            value = operation.get("value")
            _check_names(value, value.name if isinstance(value, Made) else "")
        try:
            mutated = apply_json_patch(obj, _json_value(operations))
        except OtherValue:
            return obj
    else:
        config = evaluate_named(mutation["applyConfiguration"]["expression"], known, budget)
        _check_names(config, "Object")
        mutated = _merged(shape_of(resource.schema) if form is None else form.shape, obj, config)
    if form is not None:
        return form.conform(mutated).obj
    conformed = conform(resource.schema, mutated, resource.minor)
    if conformed.unknown:
        fields = ", ".join(f'unknown field "{path}"' for path in conformed.unknown)
        raise InternalError(f"strict decoding error: {fields}")
    return conformed.obj


def _check_names(result: Any, path: str) -> None:
    """Refuse an apply configuration whose type names do not match its fields."""
    faults = list(_type_name_errors(result, path))
    if faults:
        raise ExpressionError("type mismatch: " + "\n".join(faults))


def _type_name_errors(result: Any, path: str) -> Iterator[str]:
    if isinstance(result, Made):
        if result.name != path:
            yield (
                f"unexpected type name {quoted(result.name)}, expected {quoted(path)}, which "
                "matches field name path from root Object type"
            )
        for name, value in result.items():
            yield from _type_name_errors(value, f"{path}.{name}")
    elif isinstance(result, list | dict):
        for value in result if isinstance(result, list) else result.values():
            yield from _type_name_errors(value, path)


def _json_value(value: Any) -> Any:
    """Return the result of an expression as a JSON value."""
    if isinstance(value, list):
        return [_json_value(item) for item in value]
    return (
        {key: _json_value(item) for key, item in value.items()}
        if isinstance(value, dict)
        else value
    )


def _merged(shape: Shape, obj: Object, config: Any) -> Object:
    """Return an object merged with an apply configuration, which must not set atomic values."""
    applied = {**_json_value(config), "apiVersion": obj["apiVersion"], "kind": obj["kind"]}
    fault = find_fault(shape, applied)
    if fault:
        fault = f"failed to convert patch object to typed object: {fault}"
    elif atomic := list(_atomic(shape, applied, ())):
        rule = "may not mutate atomic arrays, maps or structs"
        fault = f"invalid ApplyConfiguration: {rule}: {', '.join(atomic)}"
    if fault:
        raise ExpressionError(f"error applying patch: {fault}")
    merged: Object = merge(shape, obj, applied)
    return merged


def _atomic(shape: Shape, value: Any, path: Path) -> Iterator[str]:
    """Yield the paths of atomic lists and maps in an apply configuration."""
    if not isinstance(value, list | dict):
        return
    if shape.atomic:
        yield print_path(path)
    if isinstance(value, list):
        for index, item in enumerate(value):
            yield from _atomic(shape.item, item, (*path, f"i:{index}"))
        return
    for name, item in value.items():
        if shape.named and (child := shape.child(name)) is not None:
            yield from _atomic(child, item, (*path, f"f:{name}"))
