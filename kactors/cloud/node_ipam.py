"""Gives each Node a range of addresses for its pods.

Source: kubernetes pkg/controller/nodeipam/ipam/range_allocator.go.
"""

from collections.abc import Iterable
from functools import lru_cache
from ipaddress import IPv4Network, IPv6Network, ip_network
from typing import ClassVar, Final

from kactors.api.meta import name_of
from kactors.api.objects import Object, deep_copy, field
from kactors.api.service_addresses import pod_cidrs_of
from kactors.client.controller import Controller, ControllerContext
from kactors.client.errors import TerminalError
from kactors.client.events import WARNING
from kactors.client.indexer import Lister


def free_range(cluster_cidr: str, prefix: int, taken: Iterable[str], after: str = "") -> str | None:
    """Return the first range that overlaps none of those in use; ``None`` if there is none.

    Args:
        cluster_cidr: the range of all pods, such as ``10.244.0.0/16``.
        prefix: the prefix length of a node's range, such as 24.
        taken: the ranges in use; those outside of the cluster's are ignored.
        after: the range allocated last; the search begins behind it, and wraps around.
    """
    cluster = ip_network(cluster_cidr)
    step = 1 << (cluster.max_prefixlen - prefix)
    base = int(cluster.network_address)
    used: set[int] = set()  # membership only: the order of a set is not used
    for text in taken:
        network = _network(text)
        if network.overlaps(cluster):
            first = max(0, int(network.network_address) - base) // step
            last = (int(network.broadcast_address) - base) // step
            used.update(range(first, last + 1))
    count = 1 << (prefix - cluster.prefixlen)
    start = (int(_network(after).network_address) - base) // step + 1 if after else 0
    for position in range(start, start + count):
        if (number := position % count) not in used:
            address = type(cluster.network_address)(base + number * step)
            return f"{address}/{prefix}"
    return None


@lru_cache(maxsize=1 << 16)
def _network(text: str) -> IPv4Network | IPv6Network:
    """Parse a range; the result is cached."""
    return ip_network(text)


_IPV6_PREFIX: Final = 64


class NodeIpamController(Controller):
    """Allocates pod CIDRs to Nodes, with a single worker to avoid duplicates.

    Args:
        context: see there.
        cluster_cidr: the range of all pods, or two ranges separated by a comma for both IP
            families.
        prefix: the prefix length of a node's IPv4 range; that of an IPv6 range is 64.
    """

    component: ClassVar[str] = "cidrAllocator"
    workers: ClassVar[int] = 1

    _nodes: Lister

    def __init__(self, context: ControllerContext, cluster_cidr: str, prefix: int = 24) -> None:
        super().__init__(context)
        self._cluster_cidr = cluster_cidr
        self._prefix = prefix
        self._assigned: dict[str, list[str]] = {}  # by Node; what the cache may not show yet
        self._last = [""] * len(cluster_cidr.split(","))  # the latest range of each family

    def setup(self) -> None:
        """Watch Nodes without a pod CIDR."""
        self._nodes = self.observes("nodes", _keys_if_without_range).lister

    async def reconcile(self, key: str) -> float | None:
        """Allocate a range to a Node, unless it has one."""
        node = self._nodes.get_by_key(key)
        if node is None or not _keys_if_without_range(node):
            self._assigned.pop(key, None)
            return None
        cidrs = self._assigned.get(key) or self._free_ranges()
        if not cidrs:
            message = f"no range of addresses is free in {self._cluster_cidr}"
            self.recorder.event(node, WARNING, "CIDRNotAvailable", message)
            raise TerminalError(message)
        if key not in self._assigned:
            self._assigned[key] = self._last = cidrs
        updated: Object = deep_copy(node)
        spec = updated.setdefault("spec", {})
        spec["podCIDR"], spec["podCIDRs"] = cidrs[0], cidrs
        await self.client.resource("nodes").update(updated)
        return None

    def _free_ranges(self) -> list[str]:
        """Return a free range for each IP family; empty if one family is exhausted."""
        taken = [cidr for node in self._nodes.list() for cidr in pod_cidrs_of(node)]
        taken += [cidr for node_cidrs in self._assigned.values() for cidr in node_cidrs]
        candidates = [
            free_range(cidr, _IPV6_PREFIX if ":" in cidr else self._prefix, taken, last)
            for cidr, last in zip(self._cluster_cidr.split(","), self._last, strict=True)
        ]
        ranges = [candidate for candidate in candidates if candidate is not None]
        return ranges if len(ranges) == len(candidates) else []


def _keys_if_without_range(node: Object) -> tuple[str, ...]:
    return () if field(node, "spec", "podCIDR", default="") else (name_of(node),)
