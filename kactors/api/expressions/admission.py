"""The variables of the expressions in webhooks, admission policies and device selectors.

Source: ``staging/src/k8s.io/dynamic-resource-allocation/cel/compile.go`` of Kubernetes.
"""

from collections.abc import Sequence
from functools import cache, lru_cache
from typing import Final

import attrs

from kactors.api.expressions import check_expression
from kactors.api.expressions.checker import mixed_literals
from kactors.api.expressions.cost import estimate_cost
from kactors.api.expressions.errors import CompilationError, ExpressionError
from kactors.api.expressions.types import (
    BOOL,
    DYN,
    ERROR,
    INT,
    STRING,
    TIMESTAMP,
    Declared,
    Type,
    list_of,
    map_of,
    opaque,
    read_type,
    struct,
)

_VARIABLES: Final = "kubernetes.variables"
_AUTHORIZER: Final = {
    "authorizer": opaque("kubernetes.authorization.Authorizer"),
    "authorizer.requestResource": opaque("kubernetes.authorization.ResourceCheck"),
}


@attrs.define(eq=False)
class Environment:
    """The variables and functions that the expressions of a policy or webhook can use.

    Attributes:
        structures: the fields of structures, by the names of their types.
    """

    types: dict[str, Type]
    structures: dict[str, Declared]

    @classmethod
    def of(cls, *, params: bool = False, variables: bool = False) -> "Environment":
        """Return the environment for the expressions about a request.

        Args:
            params: whether the variable ``params`` exists.
            variables: whether expressions can define variables with `add`.
        """
        types = {
            "object": DYN,
            "oldObject": DYN,
            "namespaceObject": struct("kubernetes.Namespace"),
            "request": struct("kubernetes.AdmissionRequest"),
            **_AUTHORIZER,
        }
        structures = dict(_structures())
        if params:
            types["params"] = DYN
        if variables:
            types["variables"] = struct(_VARIABLES)
            structures[_VARIABLES] = Declared(struct(_VARIABLES))
        return cls(types, structures)

    def add(self, name: str, expression: str) -> str:
        """Define a variable by an expression; return the error, empty if there is none."""
        fault, result_type = self._problem_and_type(expression)
        self.structures[_VARIABLES].fields[name] = Declared(_variable_type(result_type))
        return fault

    def without_authorizer(self) -> "Environment":
        """Return an environment without ``authorizer``, for message expressions."""
        types = {name: declared for name, declared in self.types.items() if name not in _AUTHORIZER}
        return Environment(types, self.structures)

    def with_patches(self) -> "Environment":
        """Return an environment in which expressions can create objects and JSON patches."""
        return Environment({**self.types, "Object": DYN, "JSONPatch": DYN}, self.structures)

    def find_fault(self, expression: str, wanted: Sequence[str] = ()) -> str:
        """Return why an expression does not compile, or has a wrong type; empty if it is valid.

        Args:
            wanted: the allowed types; all by default.
        """
        fault, result_type = self._problem_and_type(expression)
        shown = "null_type" if result_type.kind == "null" else str(result_type)
        if fault or not wanted or shown in wanted:
            return fault
        kinds = wanted[0] if len(wanted) == 1 else f"one of [{' '.join(wanted)}]"
        return f"must evaluate to {kinds} but got {shown}"

    def _problem_and_type(self, expression: str) -> tuple[str, Type]:
        try:
            root = check_expression(expression, self.types, self.structures, binds=False)
        except ExpressionError as problem:
            return f"compilation failed: {problem}", ERROR
        if issues := list(mixed_literals(root)):
            return f"compilation failed: {CompilationError(expression, issues)}", ERROR
        return "", root.type


def _variable_type(kind: Type) -> Type:
    """Return what a variable keeps of its expression's type: only scalars, lists and maps."""
    if kind.kind in {"opaque", "struct", "type"}:
        return DYN
    return attrs.evolve(kind, parameters=tuple(map(_variable_type, kind.parameters)))


@cache
def _structures() -> dict[str, Declared]:
    """Return the types of a request and of its namespace."""
    texts = list_of(STRING)
    structures: dict[str, Declared] = {}

    def declare_structure(name: str, /, **fields: Type) -> Type:
        kind = struct(f"kubernetes.{name}")
        structures[kind.name] = Declared(
            kind, fields={field: Declared(field_type) for field, field_type in fields.items()}
        )
        return kind

    kind = declare_structure("GroupVersionKind", group=STRING, version=STRING, kind=STRING)
    resource = declare_structure(
        "GroupVersionResource", group=STRING, version=STRING, resource=STRING
    )
    user = declare_structure(
        "UserInfo", username=STRING, uid=STRING, groups=texts, extra=map_of(STRING, texts)
    )
    declare_structure(
        "AdmissionRequest",
        kind=kind,
        resource=resource,
        subResource=STRING,
        requestKind=kind,
        requestResource=resource,
        requestSubResource=STRING,
        name=STRING,
        namespace=STRING,
        operation=STRING,
        userInfo=user,
        dryRun=BOOL,
        options=DYN,
    )
    condition = declare_structure(
        "NamespaceCondition",
        status=STRING,
        type=STRING,
        lastTransitionTime=TIMESTAMP,
        message=STRING,
        reason=STRING,
    )
    metadata = declare_structure(
        "NamespaceMetadata",
        name=STRING,
        generateName=STRING,
        namespace=STRING,
        labels=map_of(STRING, STRING),
        annotations=map_of(STRING, STRING),
        UID=STRING,
        creationTimestamp=TIMESTAMP,
        deletionGracePeriodSeconds=INT,
        deletionTimestamp=TIMESTAMP,
        generation=INT,
        resourceVersion=STRING,
        finalizers=texts,
    )
    declare_structure(
        "Namespace",
        metadata=metadata,
        spec=declare_structure("NamespaceSpec", finalizers=texts),
        status=declare_structure("NamespaceStatus", conditions=list_of(condition), phase=STRING),
    )
    return structures


_ANY: Final = Type("dyn", "any")
_DEVICE: Final = struct("kubernetes.DRADevice")


#: Maximum lengths of a domain, a name and a driver; maximum sizes of attributes and maps.
_DOMAIN_MAX, _NAME_MAX, _DRIVER_MAX, _ATTRIBUTE_MAX, _ENTRIES_MAX = 63, 32, 63, 64, 32
_COST_MAX: Final = 1_000_000


def _by_domain_and_name(value: Declared) -> Declared:
    """Return the type of device attributes or capacities: a map by domain, then by name."""
    inner = Declared(
        map_of(STRING, value.type),
        fields={"*": value} if value.type == _ANY else {},
        key=Declared(STRING, elements_max=_NAME_MAX),
        item=value,
        elements_max=_ENTRIES_MAX,
    )
    key = Declared(STRING, elements_max=_DOMAIN_MAX)
    return Declared(map_of(STRING, inner.type), key=key, item=inner, elements_max=_ENTRIES_MAX)


_DECLARED: Final = Declared(
    _DEVICE,
    fields={
        "driver": Declared(STRING, elements_max=_DRIVER_MAX),
        "attributes": _by_domain_and_name(Declared(_ANY, elements_max=_ATTRIBUTE_MAX)),
        "capacity": _by_domain_and_name(Declared(read_type("kubernetes.Quantity"))),
        "allowMultipleAllocations": Declared(BOOL),
    },
)


class TooExpensive(ExpressionError):
    """The estimated cost of a device selector is too high."""


@lru_cache(maxsize=1024)
def find_device_fault(expression: str) -> str:
    """Return why an expression is not a valid device selector; empty if it is.

    Raises:
        TooExpensive: the expression is valid, but its estimated cost is too high.
    """
    try:
        root = check_expression(expression, {"device": _DEVICE}, {_DEVICE.name: _DECLARED})
    except ExpressionError as problem:
        return f"compilation failed: {problem}"
    if root.type not in {BOOL, _ANY}:
        return f"must evaluate to bool or the unknown type, not {root.type}"
    if estimate_cost(root, _DECLARED) > _COST_MAX:
        raise TooExpensive("too complex, exceeds cost limit")
    return ""
