"""Requests to a kubelet about its containers: logs, commands, connections to ports.

Input for a command or a port is sent in separate requests, `Input`, each after the response to the
previous one; the output is a stream.

Source: ``pkg/kubelet/server/server.go`` of Kubernetes, whose paths these messages stand for.
"""

from kactors.actors.request import Request, StreamRequest
from kactors.wire import message

#: The size of the pieces in which long input is sent.
INPUT_BYTES = 1 << 20


@message("kubelet.output")
class Output:
    """Output of a container.

    Attributes:
        error: whether the bytes come from standard error.
        status: the exit status of a command; the last word of its stream.
        problem: the reason if the command could not be started.
    """

    data: bytes = b""
    error: bool = False
    status: int | None = None
    problem: str = ""


@message("kubelet.container_logs")
class ContainerLogs(StreamRequest[Output]):
    """Requests the log of a container.

    Attributes:
        follow: go on with what it prints from now on.
        previous: whether to return the log of the previous instance.
        tail_lines: only so many of the last lines; None for all.
        since_ns: only what was printed since, by the node's wall clock.
        timestamps: put the time before each line.
        limit_bytes: end after so many; 0 for no limit.
    """

    pod_uid: str
    container: str
    follow: bool = False
    previous: bool = False
    tail_lines: int | None = None
    since_ns: int = 0
    timestamps: bool = False
    limit_bytes: int = 0


@message("kubelet.execute")
class Execute(StreamRequest[Output]):
    """Requests to run a command in a container.

    Attributes:
        session: names it in `Input`; unique on the kubelet.
        pod_uid, container: where.
        command: with its arguments.
        stdin: whether anything will be typed; without, its input is at its end from the beginning.
        tty: whether it gets a terminal.
    """

    session: str
    pod_uid: str
    container: str
    command: tuple[str, ...]
    stdin: bool = True
    tty: bool = False


@message("kubelet.attach")
class Attach(StreamRequest[Output]):
    """Requests the further output of a container, and optionally sends input to it.

    The attributes are those of `Execute`.
    """

    session: str
    pod_uid: str
    container: str


@message("kubelet.port_forward")
class PortForward(StreamRequest[Output]):
    """Requests a connection to a port of a pod; the attributes are those of `Execute`."""

    session: str
    pod_uid: str
    port: int


@message("kubelet.taken")
class Taken:
    """The answer to `Input`.

    Attributes:
        open: whether more is taken.
    """

    open: bool


@message("kubelet.input")
class Input(Request[Taken]):
    """Input for a command or a port.

    Attributes:
        session: the session of the command or the connection.
        data: empty at the end of the stream.
        resize: the data is the new size of the client's terminal, as JSON.
    """

    session: str
    data: bytes
    resize: bool = False


@message("kubelet.answer")
class Answer:
    """The text with which a simulated container answers HTTP requests."""

    text: str


@message("kubelet.get_answer")
class GetAnswer(Request[Answer]):
    """Requests the `Answer` of a container.

    Attributes:
        pod_uid, container: the container that is asked.
    """

    pod_uid: str
    container: str


@message("kubelet.page_part")
class PagePart:
    """A part of a page: the first contains the status and the type, each a piece of the body."""

    data: bytes
    status: int = 0
    content_type: str = ""


@message("kubelet.get_page")
class GetPage(StreamRequest[PagePart]):
    """Requests a page of the kubelet's HTTP server; see `kactors.node.server`."""

    path: str


@message("kubelet.container_usage")
class ContainerUsage:
    """The resources that one running container uses.

    Attributes:
        cpu_milli: millicores.
        memory_bytes: the size of its working set.
    """

    pod_uid: str
    container: str
    cpu_milli: int
    memory_bytes: int


@message("kubelet.usage")
class Usage:
    """The answer to `GetUsage`: the usage of every running container on the node."""

    containers: tuple[ContainerUsage, ...]


@message("kubelet.get_usage")
class GetUsage(Request[Usage]):
    """Requests the resource usage of the containers on a node.

    Source: the kubelet's ``/metrics/resource``.
    """


@message("kubelet.shut_down_done")
class ShutDownDone:
    """The answer to `ShutDown`.

    Attributes:
        left: the number of pods that have not ended in time.
    """

    left: int


@message("kubelet.shut_down")
class ShutDown(Request[ShutDownDone]):
    """Announces that the node's machine will be switched off; answered when its pods have ended.

    Attributes:
        grace_seconds: the time until the shutdown.
        critical_seconds: the part of it that is kept for critical pods, which end last.

    Source: the kubelet's ``shutdownGracePeriod``, ``shutdownGracePeriodCriticalPods``.
    """

    grace_seconds: float = 30.0
    critical_seconds: float = 10.0
