"""The steps of a scenario as commands of kubectl."""

import json
from collections.abc import Iterator
from typing import Final

from kactors.client.resources import STRATEGIC_MERGE_PATCH
from kactors.scenario import (
    Apply,
    Delete,
    Drain,
    DrainInTurn,
    Patch,
    Scale,
    SetImage,
    Uncordon,
)

#: The time after which a request of a step is given up, on both sides.
REQUEST_TIMEOUT_S: Final = 3


def kubectl_commands(step: object) -> Iterator[tuple[tuple[str, ...], str]]:
    """Yield the arguments and the input of each command that a step stands for."""
    is_plain = getattr(step, "namespace", "") in {"", "default"}
    match step if is_plain else None:
        case Apply(manifests):
            # Without these flags kubectl would first spend seconds on the OpenAPI documents.
            arguments = ("apply", "--server-side", "--validate=false", "--filename=-")
            if manifests:
                yield arguments, "".join(map(json.dumps, manifests))
        case Delete(name, kind=kind, propagation=propagation):
            cascade = f"--cascade={propagation.lower() or 'background'}"
            yield ("delete", kind, name, cascade, "--wait=false", "--ignore-not-found"), ""
        case Patch(name, kind=kind, patch=patch, subresource="") if (
            step.content_type == STRATEGIC_MERGE_PATCH
        ):
            yield ("patch", kind, name, "--patch", json.dumps(patch)), ""
        case Scale(name, kind=kind, replicas=replicas):
            yield ("scale", kind, name, f"--replicas={replicas}"), ""
        case SetImage(name, kind=kind, image=image) if not step.behaviour:
            yield ("set", "image", kind, name, f"*={image}"), ""
        case Drain(node, patience_s=patience_s):
            yield ("drain", node, "--ignore-daemonsets", f"--timeout={patience_s:g}s"), ""
        case Uncordon(node):
            yield ("uncordon", node), ""
        case DrainInTurn(nodes):
            for node in nodes:
                yield from kubectl_commands(Drain(node, at_s=0, patience_s=step.patience_s))
                yield from kubectl_commands(Uncordon(node, at_s=0))
        case _:
            raise ValueError(f"{step!r} has no form on a real cluster")
