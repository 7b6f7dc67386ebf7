"""Probes and hooks of real containers: commands, and requests to the pod's address.

Source: kubernetes pkg/probe/exec/exec.go, pkg/kubelet/lifecycle/handlers.go.
"""

import json
from collections.abc import Sequence
from typing import Final

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.api.objects import Object
from kactors.cluster.live.cri.client import CriClient
from kactors.cluster.live.cri.table import ContainerTable
from kactors.cluster.live.cri.volumes import PodVolumes
from kactors.node.errors import ProbeErrored
from kactors.node.runtime.addresses import describe_timeout
from kactors.node.runtime.port_probes import call_hook, probe_port
from kactors.runtime.live import LiveHost
from kactors.transport.grpc import GrpcError, StatusCode
from kactors.transport.streams import network_of

#: Source: ``maxRespBodyLength`` of the probes for commands.
_OUTPUT_MAX: Final = 10 * 1024


@attrs.frozen
class Prober:
    """Executes the probes of one node's containers.

    Attributes:
        host: the host of the node; its network is the runtime's.
        client: the client of the runtime.
    """

    host: LiveHost
    client: CriClient

    async def ask(
        self,
        container_id: str,
        ip: str,
        ports: tuple[Object, ...],
        probe: Object,
        seconds: float,
        *,
        is_hook: bool = False,
    ) -> str:
        """Execute a probe; return its error, or an empty text if it succeeds.

        Args:
            ports: the ports that the container declares.
            probe: a ``Probe``, or the handler of a hook.
            seconds: the timeout.

        Raises:
            ProbeErrored: the command or the port of a probe does not exist.
        """
        if "exec" in probe:
            return await self._run_exec_probe(
                container_id, probe["exec"].get("command") or (), seconds
            )
        send = call_hook if is_hook else probe_port
        return await send(network_of(self.host), ip, ports, probe, seconds)

    async def _run_exec_probe(
        self, container_id: str, command: Sequence[str], seconds: float
    ) -> str:
        try:
            answer = await self.client.call(
                "ExecSync",
                container_id=container_id,
                cmd=command,
                timeout=max(1, round(seconds)),
                seconds=seconds + 5.0,
            )
        except GrpcError as problem:
            if problem.code is StatusCode.DEADLINE_EXCEEDED or "timed out" in str(problem):
                return describe_timeout(command, seconds)
            raise ProbeErrored(str(problem)) from problem
        if answer.exit_code == 0:
            return ""
        output = (answer.stdout + answer.stderr)[:_OUTPUT_MAX].decode(errors="replace")
        return output or f"command terminated with exit code {answer.exit_code}"


_HOOK_SECONDS: Final = 3600.0


@attrs.frozen
class ContainerHealth:
    """Probes and hooks of the containers of one node.

    Attributes:
        prober: asks them.
        volumes: has the ports that they declare.
    """

    prober: Prober
    table: ContainerTable
    volumes: PodVolumes
    _whys: dict[tuple[str, str], str] = attrs.field(factory=dict)

    async def probe(self, container_id: str, probe: Object) -> bool:
        """Execute a probe; return whether it succeeds."""
        why = await self._run_probe(container_id, probe, float(probe.get("timeoutSeconds") or 1))
        if why:
            self._whys[container_id, _probe_key(probe)] = why
        else:
            self._whys.pop((container_id, _probe_key(probe)), None)
        return not why

    def why_unhealthy(self, container_id: str, probe: Object) -> str:
        """Return the error of the last failed probe, and forget it."""
        return self._whys.pop((container_id, _probe_key(probe)), "")

    async def run_hook(self, container_id: str, handler: Object) -> bool:
        """Run a lifecycle hook; return whether it succeeded."""
        if "sleep" in handler:
            await trio.sleep(float(handler["sleep"].get("seconds") or 0))
            return True
        try:
            return not await self._run_probe(container_id, handler, _HOOK_SECONDS, is_hook=True)
        except ProbeErrored:
            return False

    async def _run_probe(
        self, container_id: str, probe: Object, seconds: float, *, is_hook: bool = False
    ) -> str:
        container = self.table.containers.get(container_id)
        sandbox = None if container is None else self.table.sandboxes.get(container.sandbox_id)
        if container is None or not container.running or sandbox is None:
            return "the container does not run"
        ports = self.volumes.ports_of(container.pod_uid, container.name)
        return await self.prober.ask(
            container_id, sandbox.ip, ports, probe, seconds, is_hook=is_hook
        )


def _probe_key(probe: Object) -> str:
    return json.dumps(probe, sort_keys=True)
