"""The Service rules in the kernel, and access to Services from the machine."""

import json
from contextlib import suppress
from functools import partial
from typing import Final

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.actors import Actor
from kactors.api.service_addresses import family_of
from kactors.cluster.live.containers.services import ServiceForwarder, splice
from kactors.cluster.live.network.conntrack import forget_stale
from kactors.cluster.live.network.policies import RulesRefused, apply_rules
from kactors.cluster.live.network.service_rules import HostPort, NodeView, Rules, service_rules
from kactors.node.machine import Life, NodeMachine
from kactors.node.proxy.table import ANY_ADDRESS, Location, ServiceTable
from kactors.runtime import current_host, sleep
from kactors.transport.http.messages import Response
from kactors.transport.http.server import Exchange, HttpConnection, HttpLimits
from kactors.transport.streams import ByteStream, Listener, StreamError, accept_all, network_of

SERVICE_RULES: Final = "service-rules"
_LOOK_SECONDS: Final = 0.1
_AGAIN_SECONDS: Final = 2.0
_CONNECT_SECONDS: Final = 10.0


class ServiceRules(Actor):
    """Updates the nftables rules after changes of the node's Service table.

    Args:
        view: the properties of the node, without host ports.
    """

    def __init__(self, machine: NodeMachine, view: NodeView) -> None:
        self._machine = machine
        self._view = view
        self._written: dict[str, Rules] = {}

    async def on_start(self) -> None:
        """Start to write the rules."""
        self._life: Life = self._machine.enter(self.host)
        self.start_soon(self._follow, name="rules of Services")

    async def _follow(self) -> None:
        """Rewrite the node's rules whenever Services or host ports change."""
        seen: tuple[int, tuple[HostPort, ...]] | None = None
        while True:
            ports = tuple(getattr(self._life.runtime, "host_ports", tuple)())
            state = (self._life.services.changes, ports)
            if state != seen:
                try:
                    await self._write_rules(ports)
                    seen = state
                except RulesRefused:
                    self._written.clear()
                    await sleep(_AGAIN_SECONDS)
            await sleep(_LOOK_SECONDS)

    async def _write_rules(self, ports: tuple[HostPort, ...]) -> None:
        view = attrs.evolve(self._view, host_ports=ports)
        for family in map(family_of, self._machine.node_ips):
            before = self._written.get(family)
            names = None if before is None else before.names
            rules = service_rules(self._life.services, view, family, names)
            if before is None or rules != before:
                await apply_rules(rules.text)
                self._written[family] = rules
                with suppress(OSError):  # the next change tries again
                    await trio.to_thread.run_sync(
                        forget_stale, self._life.services, family, self._machine.node_ips
                    )


class ContainerForwarder(ServiceForwarder):
    """Gives users of the machine access to Services, at the addresses of `ServiceForwarder`.

    It connects to the Service's own address, because the node's rules select the endpoint.
    """

    async def _connect(self, location: Location, client: ByteStream) -> None:
        """Forward a client's connection to its destination."""
        ip, port, _ = location
        if ip in ANY_ADDRESS.values():  # any of the node's own will do
            family = next(candidate for candidate, address in ANY_ADDRESS.items() if address == ip)
            own = self._machine.node_ips
            ip = next(address for address in own if family_of(address) == family)
        try:
            with trio.fail_after(_CONNECT_SECONDS):
                server = await network_of(self.host).connect(ip, port)
            await splice(client, server)
        except StreamError, trio.TooSlowError:
            pass  # the client sees its connection end
        finally:
            await client.aclose()


HEALTH_CHECKS: Final = "service-health-checks"


def _health_check_ports(table: ServiceTable) -> dict[int, str]:
    """Return the Services with a health check node port, by port."""
    rules = (rule for key in table.services for rule in table.rules_of(key))
    return {
        rule.port.health_check_node_port: rule.port.service
        for rule in rules
        if rule.port.health_check_node_port
    }


class ServiceHealthChecks(Actor):
    """Serves the health check node ports of a node.

    Each such Service has a port on all nodes, its ``healthCheckNodePort``: it answers 200 where
    there are endpoints, and 503 elsewhere.

    Source: kubernetes pkg/proxy/healthcheck/service_health.go.
    """

    def __init__(self, machine: NodeMachine) -> None:
        self._machine = machine
        self._listeners: dict[int, Listener] = {}
        self._services: dict[int, str] = {}

    async def on_start(self) -> None:
        """Listen at the health check ports of Services."""
        self._life: Life = self._machine.enter(self.host)
        self.start_soon(self._follow, name="health checks of Services")

    async def _follow(self) -> None:
        """Open and close health check ports as Services change."""
        seen = -1
        while True:
            table = self._life.services
            if table.changes != seen:
                seen = table.changes
                self._services = _health_check_ports(table)
                for port in sorted(self._listeners.keys() - self._services.keys()):
                    await self._listeners.pop(port).aclose()
                for port in sorted(self._services.keys() - self._listeners.keys()):
                    with suppress(StreamError):  # another program has that port
                        await self._open_listener(port)
            await sleep(_LOOK_SECONDS)

    async def _open_listener(self, port: int) -> None:
        listener = await network_of(self.host).listen(port, host=self._machine.node_ip)
        self._listeners[port] = listener
        self.start_soon(self._accept, port, listener, name=f"health checks at {port}")

    async def _accept(self, port: int, listener: Listener) -> None:
        """Accept connections at a health check port."""

        def start_serving(stream: ByteStream) -> None:
            self.start_soon(self._serve, port, stream, name="health check")

        with suppress(StreamError):  # it was closed
            await accept_all(listener, start_serving)

    async def _serve(self, port: int, stream: ByteStream) -> None:
        """Serve one HTTP connection."""
        wall_ns = current_host().clock.wall_ns
        await HttpConnection(stream, partial(self._answer, port), HttpLimits(), wall_ns).run()

    async def _answer(self, port: int, exchange: Exchange) -> Response:
        """Respond with the number of the Service's local endpoints: 200, or 503 if none."""
        del exchange
        service = self._services.get(port, "")
        count = self._life.services.local_endpoints(service)
        namespace, _, name = service.partition("/")
        health = {
            "service": {"namespace": namespace, "name": name},
            "localEndpoints": count,
            "serviceProxyHealthy": True,
        }
        headers = (
            (b"x-content-type-options", b"nosniff"),
            (b"x-load-balancing-endpoint-weight", b"%d" % count),
        )
        body = json.dumps(health, indent="\t").encode()
        return Response(200 if count else 503, body, headers=headers)
