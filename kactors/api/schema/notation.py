"""The comparison of quantities in objects by their amounts: ``1Gi`` equals ``1073741824``.

Source: kubernetes apimachinery pkg/api/equality/semantic.go.
"""

from typing import Any

from kactors.api.quantity import parse_quantity
from kactors.api.schema.types import definition


def in_notation_of(model: Any, value: Any, kind: str) -> Any:
    """Return ``value`` with the texts of ``model`` for all quantities that are equal in both.

    Args:
        kind: the type of both, such as ``@core.v1.PodSpec``.
    """
    if not (model and value) or model == value:
        return value
    match kind[0]:
        case "q" if parse_quantity(model) == parse_quantity(value):
            return model
        case "[" if len(model) == len(value):
            return [in_notation_of(model[at], item, kind[1:]) for at, item in enumerate(value)]
        case "{":
            return {key: in_notation_of(model.get(key), value[key], kind[1:]) for key in value}
        case "@":
            fields = definition(kind[1:]).fields
            return value | {
                key: in_notation_of(model.get(key), item, fields[key].type)
                for key, item in value.items()
                if key in fields and key not in {"metadata", "status"}
            }
    return value
