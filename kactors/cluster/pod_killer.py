"""The faults of pods, containers and their processes in a simulated cluster."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import Any, Final

from kactors.actors.world_host import WorldHost
from kactors.api.errors import ApiError
from kactors.api.meta import name_of, namespace_of, uid_of
from kactors.api.objects import Object
from kactors.client.errors import ClientError
from kactors.client.rest import Client
from kactors.cluster.errors import NotReady
from kactors.cluster.observer import Observer
from kactors.cluster.pod_query import PodQuery
from kactors.faults.services import DeletePods, KillContainers, KillProcess, OutOfMemory
from kactors.node.runtime.cri import ContainerStatus
from kactors.node.runtime.simulated import SimulatedRuntime
from kactors.runtime import sleep

#: The kinds of faults that `PodKiller` applies.
POD_FAULTS: Final = (DeletePods, KillContainers, KillProcess, OutOfMemory)

#: The user as which faults change objects: the audit tells them from administrators.
FAULT_INJECTOR: Final = "fault-injector"

#: Seconds between two looks for containers that have been started again.
_LOOK_S: Final = 0.1


def container_name(pod: Object, container: str) -> str:
    """Return the name that the field ``container`` of a fault has in a pod; empty for all."""
    return str(pod["spec"]["containers"][0]["name"]) if container == "#0" else container


class PodKiller:
    """Applies faults of pods.

    Args:
        observer: finds the cluster's pods and containers.
        connect: returns a client on that host, given fields of its configuration.
    """

    def __init__(self, host: WorldHost, observer: Observer, connect: Callable[..., Client]) -> None:
        self._host = host
        self._observer = observer
        self._connect = connect
        self._active: dict[str, None] = {}
        self._felt: dict[str, None] = {}

    def begin_fault(self, owner: str, fault: Any) -> None:
        """Select the pods of a fault, and delete or kill them."""
        assert isinstance(fault, POD_FAULTS), fault
        try:
            pods = PodQuery.parse(fault.pods).pods_of(self._observer.objects)
        except NotReady:  # etcd has never started, so there are no pods
            return
        if isinstance(fault, DeletePods):
            self._host.machine.spawn(self._delete, owner, pods, fault.grace)
            return
        names = {uid_of(pod): container_name(pod, fault.container) for pod in pods}
        if isinstance(fault, KillContainers):
            self._active[owner] = None
            self._host.machine.spawn(self._kill, owner, names)
        else:
            self._host.machine.spawn(self._strike_once, owner, names, fault)

    def end_fault(self, owner: str) -> None:
        """End a fault."""
        self._active.pop(owner, None)

    def felt(self, owner: str) -> bool:
        """Return whether a pod was deleted, or a container killed."""
        return owner in self._felt

    async def _delete(self, owner: str, pods: list[Object], grace: float | None) -> None:
        """Delete pods through the API."""
        options = None if grace is None else {"gracePeriodSeconds": round(grace)}
        client = self._connect(on_request=partial(self._observer.note_request, owner))
        for pod in pods:
            with suppress(ApiError, ClientError):  # it may be gone, or the apiservers
                await client.resource("pods").delete(
                    name_of(pod), namespace_of(pod), options=options
                )
                self._felt[owner] = None

    async def _kill(self, owner: str, names: Mapping[str, str]) -> None:
        """Kill the pods' containers again and again while the fault is active."""
        while owner in self._active:
            for runtime, container in self._running(names):
                self._note_kill(owner, container)
                runtime.kill_container(container.id)
            await sleep(_LOOK_S)

    async def _strike_once(
        self, owner: str, names: Mapping[str, str], fault: KillProcess | OutOfMemory
    ) -> None:
        for runtime, container in self._running(names):
            note_kill = partial(self._note_kill, owner, container)
            if isinstance(fault, KillProcess):
                runtime.signal_process(container.id, fault.process, fault.signal, note_kill)
            else:
                runtime.kill_container(container.id, "OOMKilled")
                note_kill()

    def _note_kill(self, owner: str, container: ContainerStatus) -> None:
        self._felt[owner] = None
        for listener in self._observer.on_kill:
            listener(owner, container)

    def _running(
        self, names: Mapping[str, str]
    ) -> Iterator[tuple[SimulatedRuntime, ContainerStatus]]:
        """Yield running containers with their runtimes, given a name or "" for each pod's UID."""
        for _, life in self._observer.lives():
            for container in life.runtime.containers():
                if container.running and names.get(container.pod_uid) in {"", container.name}:
                    yield life.runtime, container
