"""The CPU, memory and disk usage of pods, which is read at intervals."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final, NoReturn

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.cluster.live.cri.client import CriClient
from kactors.cluster.live.cri.volumes import PodVolumes
from kactors.etcd.grpc.messages import Message
from kactors.node.runtime.cri import InterfaceTraffic
from kactors.transport.grpc import GrpcError

_PERIOD: Final = 10.0
#: Ratio of a pause to the duration of the scan before it: volumes may have many files.
_PAUSE: Final = 20
#: A busy machine makes any scan slow. Source: the kubelet's ``volumeStatsAggPeriod``.
_LONGEST_PAUSE: Final = 60.0
#: Names of interfaces whose traffic does not leave the machine, or is another's, too.
_INNER: Final = ("lo", "veth")


@attrs.frozen
class ContainerUsage:
    """The usage of one container.

    Attributes:
        cpu_milli: millicores, since the look before.
        memory_bytes: the size of its working set.
        disk_bytes: the size of the files outside of its volumes.
        cpu_nanos: processor time since its start.
    """

    cpu_milli: int = 0
    memory_bytes: int = 0
    disk_bytes: int = 0
    cpu_nanos: int = 0


_NOTHING: Final = ContainerUsage()


@attrs.define
class UsageTable:
    """The usage of all containers of a runtime, and of their volumes.

    Attributes:
        changed: called after each look.
        in_volumes: bytes by pod uid and volume name.
        traffic: the traffic of the pods' network interfaces, by pod uid.
    """

    client: CriClient
    volumes: PodVolumes
    changed: Callable[[], None]
    in_volumes: Mapping[str, Mapping[str, int]] = attrs.field(factory=dict)
    traffic: Mapping[str, tuple[InterfaceTraffic, ...]] = attrs.field(factory=dict)
    _usage: Mapping[str, ContainerUsage] = attrs.field(factory=dict)
    _cpu: dict[str, tuple[int, int]] = attrs.field(factory=dict)  # when, and nanoseconds so far

    def of(self, container_id: str) -> ContainerUsage:
        """Return the usage of a container; zeros if it is unknown."""
        return self._usage.get(container_id, _NOTHING)

    def total(self) -> tuple[int, int]:
        """Return the total memory and disk usage in bytes."""
        usages = self._usage.values()
        return sum(usage.memory_bytes for usage in usages), sum(
            usage.disk_bytes for usage in usages
        )

    async def run(self) -> NoReturn:
        """Update the usage regularly, until cancelled."""
        while True:
            began = trio.current_time()
            try:
                await self.look()
            except GrpcError:
                self._usage = {}
            self.in_volumes = await trio.to_thread.run_sync(self.volumes.sizes)
            self.changed()
            pause = (trio.current_time() - began) * _PAUSE
            await trio.sleep(min(max(_PERIOD, pause), _LONGEST_PAUSE))

    async def look(self) -> None:
        """Update the usage of all containers. Raises: `GrpcError`."""
        usages, cpu = {}, {}
        for stats in (await self.client.call("ListContainerStats")).stats:
            name = stats.attributes.id
            at, used = stats.cpu.timestamp, stats.cpu.usage_core_nano_seconds.value
            before = self._cpu.get(name, (at, used))
            cpu[name] = (at, used)
            passed = max(1, at - before[0])
            usages[name] = ContainerUsage(
                round((used - before[1]) * 1000 / passed),
                stats.memory.working_set_bytes.value,
                stats.writable_layer.used_bytes.value,
                used,
            )
        self._usage, self._cpu = usages, cpu
        with suppress(GrpcError):  # older runtimes do not count it
            pods = (await self.client.call("ListPodSandboxStats")).stats
            self.traffic = {pod.attributes.metadata.uid: _traffic(pod) for pod in pods}


def _traffic(pod: Message) -> tuple[InterfaceTraffic, ...]:
    """Return the traffic of a pod's interfaces, the default one first."""
    network = pod.linux.network
    return tuple(
        InterfaceTraffic(
            interface.name,
            interface.rx_bytes.value,
            interface.rx_errors.value,
            interface.tx_bytes.value,
            interface.tx_errors.value,
        )
        for interface in (network.default_interface, *network.interfaces)
        if interface.name
    )


def traffic_in(lines: str) -> tuple[InterfaceTraffic, ...]:
    r"""Parse the traffic in a file ``/proc/PID/net/dev``, without local interfaces.

    Example:
        >>> lines = "Inter-| Receive\n face |bytes\n eth0: 10 1 2 0 0 0 0 0 30 3 4 0 0 0 0 0"
        >>> [(link.name, link.received_bytes, link.sent_bytes) for link in traffic_in(lines)]
        [('eth0', 10, 30)]
    """
    interfaces = []
    for line in lines.splitlines()[2:]:
        name, _, rest = line.strip().partition(":")
        numbers = [int(word) for word in rest.split()]
        if not name.startswith(_INNER):
            interfaces.append(InterfaceTraffic(name, *(numbers[at] for at in (0, 2, 8, 10))))
    return tuple(interfaces)
