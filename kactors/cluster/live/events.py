"""The events that a supervisor reports."""

import shlex
from collections.abc import Callable
from pathlib import Path
from typing import Final

import attrs

#: The beginning of the line for `Ready`, which programs that start ``kactors up`` wait for.
READY_AFTER: Final = "ready after"


@attrs.frozen
class ProcessStarted:
    """A process was started.

    Attributes:
        starts: the number of starts under this name, including this one.
    """

    process: str
    pid: int
    starts: int


@attrs.frozen
class ProcessEnded:
    """A process has ended.

    Attributes:
        why: a description of the exit status or signal, with the last line of the log after a
            failure.
        again_s: seconds until it is started again; ``None`` if it is not.
    """

    process: str
    why: str
    again_s: float | None


@attrs.frozen
class Seen:
    """The health of the cluster, reported after each change.

    Attributes:
        etcd_leader: the master whose member leads; empty if it is unknown.
        apiservers: masters whose apiserver serves.
        nodes: the nodes that are ready.
    """

    etcd_leader: str = ""
    apiservers: tuple[str, ...] = ()
    nodes: tuple[str, ...] = ()


@attrs.frozen
class Reachable:
    """The endpoints for kubectl and other clients.

    Attributes:
        server: the URL of the first apiserver.
        kubeconfig: the file that leads there.
    """

    server: str
    kubeconfig: str


@attrs.frozen
class Ready:
    """The cluster is ready for the first time: all apiservers serve, and all nodes are ready.

    Attributes:
        seconds: since the supervisor began.
    """

    seconds: float


@attrs.frozen
class Stopping:
    """The cluster is being stopped.

    Attributes:
        why: the signal.
    """

    why: str


ClusterEvent = ProcessStarted | ProcessEnded | Reachable | Seen | Ready | Stopping
OnEvent = Callable[[ClusterEvent], None]


#: The names of events in JSON.
EVENT_NAMES = {
    ProcessStarted: "started",
    ProcessEnded: "ended",
    Reachable: "reachable",
    Seen: "seen",
    Ready: "ready",
    Stopping: "stopping",
}


def in_words(event: ClusterEvent) -> str:
    """Describe an event in a sentence."""
    match event:
        case ProcessStarted(process, pid, starts):
            return f"{process}: {'started' if starts == 1 else 'restarted'}, pid {pid}"
        case ProcessEnded(process, why, None):
            return f"{process}: {why}"
        case ProcessEnded(process, why, again_s):
            return f"{process}: {why}; restarting in {again_s:g} s"
        case Seen(leader, apiservers, nodes):
            serving = ", ".join(apiservers) or "none"
            return (
                f"etcd leader: {leader or 'none'}; API servers: {serving}; {len(nodes)} nodes ready"
            )
        case Reachable(_, kubeconfig):
            return (
                f"to use kubectl: export KUBECONFIG={shlex.quote(str(Path(kubeconfig).resolve()))}"
            )
        case Ready(seconds):
            return f"{READY_AFTER} {seconds:.1f} s"
        case Stopping(why):
            return f"{why}: stopping"
