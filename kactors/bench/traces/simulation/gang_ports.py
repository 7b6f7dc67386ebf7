"""Keeps the pods of a gang on different nodes, by a host port that no other gang has.

Every scheduler understands ports. It would understand pod anti-affinity too, but a pod with that
must be tried again after every change, so the time of a replay would no longer be linear.
"""

from typing import Final

from kactors.api.objects import Object
from kactors.api.pods import HostPort

#: These addresses are reserved for documentation, so no recorded pod has them.
_NETWORK: Final = "192.0.2."
_PORTS: Final = 65535


def with_gang_port(spec: Object, number: int) -> Object:
    """Return a pod's spec that cannot share a node with another one of the same number."""
    address, index = divmod(number, _PORTS)
    port = {"containerPort": 1, "hostPort": index + 1, "hostIP": f"{_NETWORK}{address}"}
    first, *others = spec["containers"]
    return {**spec, "containers": [{**first, "ports": [port]}, *others]}


def has_gang_port(ports: tuple[HostPort, ...]) -> bool:
    """Return whether the ports of a pod come from `with_gang_port`."""
    return any(address.startswith(_NETWORK) for _, address, _ in ports)
