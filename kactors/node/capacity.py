"""The default resources of a node, in a separate module because topologies need no more."""

from collections.abc import Mapping
from typing import Final

DEFAULT_CAPACITY: Final[Mapping[str, str]] = {
    "cpu": "4",
    "memory": "16Gi",
    "ephemeral-storage": "100Gi",
    "pods": "110",
}
