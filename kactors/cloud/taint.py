"""The taint of new nodes, which clusters without a cloud look for, too."""

from typing import Final

from kactors.api.objects import Object, field

UNINITIALIZED_TAINT: Final = "node.cloudprovider.kubernetes.io/uninitialized"


def is_uninitialised(node: Object) -> bool:
    """Return whether a Node is not initialised by the cloud yet."""
    taints = field(node, "spec", "taints", default=())
    return any(taint["key"] == UNINITIALIZED_TAINT for taint in taints)
