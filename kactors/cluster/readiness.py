"""Finds the parts of a starting cluster that are not ready yet."""

from collections.abc import Callable
from contextlib import suppress

from kactors.actors import RequestError, System, World
from kactors.api.meta import is_true, name_of
from kactors.api.objects import Object, field
from kactors.apiserver.messages import Health
from kactors.client.rest import Client
from kactors.cloud.taint import is_uninitialised
from kactors.cluster.addresses import apiservers
from kactors.cluster.dns import COREDNS_NAME
from kactors.cluster.topology import Topology
from kactors.controllers.node_lifecycle.decisions import NOT_READY, taints_of
from kactors.interpreter import classes


def is_starting(node: Object) -> bool:
    """Return whether a node has a taint of starting or unready nodes."""
    return is_uninitialised(node) or any(taint["key"] == NOT_READY for taint in taints_of(node))


def takes_pods(node: Object) -> bool:
    """Return whether a node is ready, without a taint of starting nodes.

    A node that has just started is ready a moment before its taint is removed. Pods that are
    created in between would all be scheduled to the first node that loses the taint.
    """
    return is_true(node, "Ready") and not is_starting(node)


@classes.frozen
class Readiness:
    """Asks a cluster whether it is ready.

    Attributes:
        admin: returns an administrator's client on the actor system of a host.
    """

    topology: Topology
    admin: Callable[[System], Client]

    async def unready(self, system: System) -> list[str]:
        """Return the apiservers, or else the nodes or DNS servers, that are not ready."""
        waiting = []
        for replica in apiservers(self.topology):
            with suppress(RequestError):
                if (await system.ref(replica).request(Health(), timeout=1.0)).ready:
                    continue
            waiting.append(str(replica))
        if waiting or not self.topology.nodes:
            return waiting
        client = self.admin(system)
        # Asked often, so of a replica's memory; only what it finds complete is read from etcd, too.
        return await self._unready_parts(client, 0) or await self._unready_parts(client, None)

    async def _unready_parts(self, client: Client, revision: int | None) -> list[str]:
        """Return the nodes that take no pods yet, or the unready DNS servers, at ``revision``."""
        nodes = await client.resource("nodes").list_shared(revision=revision)
        ready = {name_of(node) for node in nodes.items if takes_pods(node)}
        waiting = [f"node {name}" for name in self.topology.node_names if name not in ready]
        return waiting or await self._unready_dns(client, revision)

    async def _unready_dns(self, client: Client, revision: int | None) -> list[str]:
        wanted = self.topology.dns_servers
        if not wanted:
            return []
        listed = await client.resource("deployments").list("kube-system", revision=revision)
        status = (
            field(deployment, "status")
            for deployment in listed.items
            if name_of(deployment) == COREDNS_NAME
        )
        available = next(status, None) or {}
        missing = wanted - available.get("availableReplicas", 0)
        return [f"{missing} of {wanted} DNS servers"] if missing > 0 else []


def crash_loop_reasons(world: World) -> list[str]:
    """Return the reasons for stopped hosts whose components have failed too often."""
    reasons = dict(world.given_up)  # the latest of each
    return [
        f"{host} has given up: {reason}"
        for host, reason in reasons.items()
        if not world.hosts[host].machine.up
    ]
