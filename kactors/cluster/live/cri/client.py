"""The client of a container runtime: gRPC over a Unix socket.

In the table of messages, enumerations are plain integers, which are the same on the wire. Unused
fields are left out, because protobuf skips unknown ones.

Source: kubernetes cri-api pkg/apis/runtime/v1/api.proto, Apache 2.0.
"""

from collections.abc import AsyncIterator, Callable, Mapping
from functools import partial
from typing import Any, Final, NoReturn

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.etcd.grpc.messages import Message, message_classes
from kactors.runtime.live import LiveHost
from kactors.transport.grpc import GrpcClient, GrpcError, StatusCode
from kactors.transport.streams import StreamError, network_of
from kactors.transport.streams.live import LiveStreamNetwork

_OF_SANDBOX: Final = "string pod_sandbox_id=1"
_OF_CONTAINER: Final = "string container_id=1"


RUNTIME: Final[Mapping[str, str]] = {
    "VersionRequest": "string version=1",
    "VersionResponse": (
        "string version=1, string runtime_name=2, string runtime_version=3, "
        "string runtime_api_version=4"
    ),
    "RuntimeCondition": "string type=1, bool status=2, string reason=3, string message=4",
    "RuntimeStatus": "repeated RuntimeCondition conditions=1",
    "StatusRequest": "bool verbose=1",
    "RuntimeHandlerFeatures": "bool recursive_read_only_mounts=1, bool user_namespaces=2",
    "RuntimeHandler": "string name=1, RuntimeHandlerFeatures features=2",
    "RuntimeFeatures": "bool supplemental_groups_policy=1",
    "StatusResponse": (
        "RuntimeStatus status=1, map info=2, repeated RuntimeHandler runtime_handlers=3, "
        "RuntimeFeatures features=4"
    ),
    # -- sandboxes
    "Int64Value": "int64 value=1",
    "UInt64Value": "uint64 value=1",
    "DNSConfig": "repeated string servers=1, repeated string searches=2, repeated string options=3",
    "PortMapping": "int32 protocol=1, int32 container_port=2, int32 host_port=3, string host_ip=4",
    "NamespaceOption": "int32 network=1, int32 pid=2, int32 ipc=3, string target_id=4",
    "SecurityProfile": "int32 profile_type=1, string localhost_ref=2",
    "SELinuxOption": "string user=1, string role=2, string type=3, string level=4",
    "LinuxSandboxSecurityContext": (
        "NamespaceOption namespace_options=1, SELinuxOption selinux_options=2, "
        "Int64Value run_as_user=3, bool readonly_rootfs=4, repeated int64 supplemental_groups=5, "
        "bool privileged=6, Int64Value run_as_group=8, SecurityProfile seccomp=9, "
        "SecurityProfile apparmor=10, int32 supplemental_groups_policy=11"
    ),
    "LinuxPodSandboxConfig": (
        "string cgroup_parent=1, LinuxSandboxSecurityContext security_context=2, map sysctls=3, "
        "LinuxContainerResources overhead=4, LinuxContainerResources resources=5"
    ),
    "PodSandboxMetadata": "string name=1, string uid=2, string namespace=3, uint32 attempt=4",
    "PodSandboxConfig": (
        "PodSandboxMetadata metadata=1, string hostname=2, string log_directory=3, "
        "DNSConfig dns_config=4, repeated PortMapping port_mappings=5, map labels=6, "
        "map annotations=7, LinuxPodSandboxConfig linux=8"
    ),
    "RunPodSandboxRequest": "PodSandboxConfig config=1, string runtime_handler=2",
    "RunPodSandboxResponse": _OF_SANDBOX,
    "StopPodSandboxRequest": _OF_SANDBOX,
    "StopPodSandboxResponse": "",
    "RemovePodSandboxRequest": _OF_SANDBOX,
    "RemovePodSandboxResponse": "",
    "PodSandboxStatusRequest": f"{_OF_SANDBOX}, bool verbose=2",
    "PodIP": "string ip=1",
    "PodSandboxNetworkStatus": "string ip=1, repeated PodIP additional_ips=2",
    "PodSandboxStatus": (
        "string id=1, PodSandboxMetadata metadata=2, int32 state=3, int64 created_at=4, "
        "PodSandboxNetworkStatus network=5, map labels=7, map annotations=8"
    ),
    "PodSandboxStatusResponse": "PodSandboxStatus status=1",
    "PodSandboxFilter": "string id=1, map label_selector=3",
    "ListPodSandboxRequest": "PodSandboxFilter filter=1",
    "PodSandbox": (
        "string id=1, PodSandboxMetadata metadata=2, int32 state=3, int64 created_at=4, "
        "map labels=5, map annotations=6"
    ),
    "ListPodSandboxResponse": "repeated PodSandbox items=1",
    # -- containers
    "ImageSpec": "string image=1, map annotations=2, string user_specified_image=18",
    "KeyValue": "string key=1, bytes value=2",
    "Mount": (
        "string container_path=1, string host_path=2, bool readonly=3, bool selinux_relabel=4, "
        "int32 propagation=5, bool recursive_read_only=8"
    ),
    "Device": "string container_path=1, string host_path=2, string permissions=3",
    "HugepageLimit": "string page_size=1, uint64 limit=2",
    "LinuxContainerResources": (
        "int64 cpu_period=1, int64 cpu_quota=2, int64 cpu_shares=3, int64 memory_limit_in_bytes=4, "
        "int64 oom_score_adj=5, repeated HugepageLimit hugepage_limits=8, map unified=9, "
        "int64 memory_swap_limit_in_bytes=10"
    ),
    "Capability": "repeated string add_capabilities=1, repeated string drop_capabilities=2",
    "LinuxContainerSecurityContext": (
        "Capability capabilities=1, bool privileged=2, NamespaceOption namespace_options=3, "
        "SELinuxOption selinux_options=4, Int64Value run_as_user=5, string run_as_username=6, "
        "bool readonly_rootfs=7, repeated int64 supplemental_groups=8, string apparmor_profile=9, "
        "bool no_new_privs=11, Int64Value run_as_group=12, repeated string masked_paths=13, "
        "repeated string readonly_paths=14, SecurityProfile seccomp=15, "
        "SecurityProfile apparmor=16, int32 supplemental_groups_policy=17"
    ),
    "LinuxContainerConfig": (
        "LinuxContainerResources resources=1, LinuxContainerSecurityContext security_context=2"
    ),
    "ContainerMetadata": "string name=1, uint32 attempt=2",
    "ContainerConfig": (
        "ContainerMetadata metadata=1, ImageSpec image=2, repeated string command=3, "
        "repeated string args=4, string working_dir=5, repeated KeyValue envs=6, "
        "repeated Mount mounts=7, repeated Device devices=8, map labels=9, map annotations=10, "
        "string log_path=11, bool stdin=12, bool stdin_once=13, bool tty=14, "
        "LinuxContainerConfig linux=15, int32 stop_signal=18"
    ),
    "CreateContainerRequest": (
        f"{_OF_SANDBOX}, ContainerConfig config=2, PodSandboxConfig sandbox_config=3"
    ),
    "CreateContainerResponse": _OF_CONTAINER,
    "StartContainerRequest": _OF_CONTAINER,
    "StartContainerResponse": "",
    "StopContainerRequest": f"{_OF_CONTAINER}, int64 timeout=2",
    "StopContainerResponse": "",
    "RemoveContainerRequest": _OF_CONTAINER,
    "RemoveContainerResponse": "",
    "ContainerFilter": "string id=1, string pod_sandbox_id=3, map label_selector=4",
    "ListContainersRequest": "ContainerFilter filter=1",
    "Container": (
        "string id=1, string pod_sandbox_id=2, ContainerMetadata metadata=3, ImageSpec image=4, "
        "string image_ref=5, int32 state=6, int64 created_at=7, map labels=8, map annotations=9"
    ),
    "ListContainersResponse": "repeated Container containers=1",
    "ContainerStatusRequest": f"{_OF_CONTAINER}, bool verbose=2",
    "ContainerStatus": (
        "string id=1, ContainerMetadata metadata=2, int32 state=3, int64 created_at=4, "
        "int64 started_at=5, int64 finished_at=6, int32 exit_code=7, ImageSpec image=8, "
        "string image_ref=9, string reason=10, string message=11, map labels=12, "
        "map annotations=13, string log_path=15, ContainerUser user=18"
    ),
    "LinuxContainerUser": "int64 uid=1, int64 gid=2, repeated int64 supplemental_groups=3",
    "ContainerUser": "LinuxContainerUser linux=1",
    "ContainerStatusResponse": "ContainerStatus status=1",
    "UpdateContainerResourcesRequest": f"{_OF_CONTAINER}, LinuxContainerResources linux=2",
    "UpdateContainerResourcesResponse": "",
    "ReopenContainerLogRequest": _OF_CONTAINER,
    "ReopenContainerLogResponse": "",
    "GetEventsRequest": "",
    "ContainerEventResponse": f"{_OF_CONTAINER}, int32 container_event_type=2, int64 created_at=3",
    # -- programs in containers
    "ExecSyncRequest": f"{_OF_CONTAINER}, repeated string cmd=2, int64 timeout=3",
    "ExecSyncResponse": "bytes stdout=1, bytes stderr=2, int32 exit_code=3",
    "ExecRequest": (
        f"{_OF_CONTAINER}, repeated string cmd=2, bool tty=3, bool stdin=4, bool stdout=5, "
        "bool stderr=6"
    ),
    "ExecResponse": "string url=1",
    "AttachRequest": f"{_OF_CONTAINER}, bool stdin=2, bool tty=3, bool stdout=4, bool stderr=5",
    "AttachResponse": "string url=1",
    "PortForwardRequest": f"{_OF_SANDBOX}, repeated int32 port=2",
    "PortForwardResponse": "string url=1",
    # -- usage
    "ContainerAttributes": "string id=1, ContainerMetadata metadata=2",
    "CpuUsage": (
        "int64 timestamp=1, UInt64Value usage_core_nano_seconds=2, UInt64Value usage_nano_cores=3"
    ),
    "MemoryUsage": "int64 timestamp=1, UInt64Value working_set_bytes=2",
    "FilesystemUsage": "int64 timestamp=1, UInt64Value used_bytes=3",
    "ContainerStats": (
        "ContainerAttributes attributes=1, CpuUsage cpu=2, MemoryUsage memory=3, "
        "FilesystemUsage writable_layer=4"
    ),
    "PodSandboxAttributes": "string id=1, PodSandboxMetadata metadata=2",
    "NetworkInterfaceUsage": (
        "string name=1, UInt64Value rx_bytes=2, UInt64Value rx_errors=3, UInt64Value tx_bytes=4, "
        "UInt64Value tx_errors=5"
    ),
    "NetworkUsage": (
        "int64 timestamp=1, NetworkInterfaceUsage default_interface=2, "
        "repeated NetworkInterfaceUsage interfaces=3"
    ),
    "LinuxPodSandboxStats": "NetworkUsage network=3",
    "PodSandboxStats": "PodSandboxAttributes attributes=1, LinuxPodSandboxStats linux=2",
    "ListPodSandboxStatsRequest": "",
    "ListPodSandboxStatsResponse": "repeated PodSandboxStats stats=1",
    "ContainerStatsFilter": "string id=1",
    "ListContainerStatsRequest": "ContainerStatsFilter filter=1",
    "ListContainerStatsResponse": "repeated ContainerStats stats=1",
}


IMAGES: Final[Mapping[str, str]] = {
    "Image": (
        "string id=1, repeated string repo_tags=2, repeated string repo_digests=3, uint64 size=4, "
        "Int64Value uid=5, string username=6, bool pinned=8"
    ),
    "ListImagesRequest": "",
    "ListImagesResponse": "repeated Image images=1",
    "ImageStatusRequest": "ImageSpec image=1, bool verbose=2",
    "ImageStatusResponse": "Image image=1",
    "AuthConfig": (
        "string username=1, string password=2, string auth=3, string server_address=4, "
        "string identity_token=5, string registry_token=6"
    ),
    "PullImageRequest": "ImageSpec image=1, AuthConfig auth=2, PodSandboxConfig sandbox_config=3",
    "PullImageResponse": "string image_ref=1",
    "RemoveImageRequest": "ImageSpec image=1",
    "RemoveImageResponse": "",
}


_PACKAGE: Final = "runtime.v1"


#: Every message by its name, ``RunPodSandboxRequest``.
MESSAGES: Final = message_classes(_PACKAGE, {**RUNTIME, **IMAGES})
_IMAGE_METHODS: Final = ("ListImages", "ImageStatus", "PullImage", "RemoveImage")
_CONNECT_AGAIN_SECONDS: Final = 0.2
_PATIENCE_SECONDS: Final = 120.0


class CriClient:
    """Calls the methods of a container runtime, and reconnects after its restart.

    Args:
        host: the host, whose tasks maintain the connection.
        socket: the path of the runtime's socket.
    """

    def __init__(self, host: LiveHost, socket: str) -> None:
        self.socket = socket
        self._host = host
        self._client: GrpcClient | None = None
        self._connected = trio.Event()
        self._lost = trio.Event()
        host.spawn(self._keep, name="connection to the container runtime")

    async def _keep(self) -> NoReturn:
        """Connect to the runtime's socket, and reconnect whenever the connection ends."""
        network = network_of(self._host)
        assert isinstance(network, LiveStreamNetwork), "containers are for clusters in real time"
        while True:
            try:
                stream = await network.connect_unix(self.socket)
            except StreamError:
                await trio.sleep(_CONNECT_AGAIN_SECONDS)
                continue
            self._lost = trio.Event()
            async with GrpcClient.connected(stream) as client:
                self._client = client
                self._connected.set()
                await self._lost.wait()
            self._client, self._connected = None, trio.Event()
            await trio.sleep(_CONNECT_AGAIN_SECONDS)

    async def _wait_for_client(self, seconds: float) -> GrpcClient:
        with trio.move_on_after(seconds):
            while self._client is None:
                await self._connected.wait()
        if self._client is None:
            raise GrpcError(StatusCode.UNAVAILABLE, f"nothing answers at {self.socket}")
        return self._client

    async def call(
        self, method: str, *, seconds: float = _PATIENCE_SECONDS, **fields: Any
    ) -> Message:
        """Call a method with the given fields in its request; return the response.

        Raises:
            GrpcError: the runtime refuses, does not respond in time, or does not run.
        """
        client = await self._wait_for_client(seconds)
        request = MESSAGES[f"{method}Request"](**fields).SerializeToString()
        try:
            answer = await client.call(_grpc_method_path(method), request, timeout=seconds)
        except GrpcError as error:
            if error.code is StatusCode.UNAVAILABLE:
                self._lost.set()
            raise
        return MESSAGES[f"{method}Response"].FromString(answer)

    async def events(self) -> AsyncIterator[Message]:
        """Yield container events until the runtime ends the stream.

        Raises:
            GrpcError: the runtime has no events, or does not run.
        """
        client = await self._wait_for_client(_PATIENCE_SECONDS)
        async with client.open(_grpc_method_path("GetContainerEvents")) as call:
            await call.send(MESSAGES["GetEventsRequest"]().SerializeToString())
            call.end()
            async for event in call:
                yield MESSAGES["ContainerEventResponse"].FromString(event)


def _grpc_method_path(method: str) -> str:
    service = "ImageService" if method in _IMAGE_METHODS else "RuntimeService"
    return f"/{_PACKAGE}.{service}/{method}"


#: Kubelets end containers themselves, see `kactors.node.container_stopper`.
NEVER_KILL: Final = 86_400
_AGAIN_SECONDS: Final = 1.0
_TRIES: Final = 60


@attrs.frozen
class PersistentRequests:
    """Requests to the runtime that are retried if they fail, up to `_TRIES` attempts in all.

    Attributes:
        done: called when one has been carried out.
    """

    host: LiveHost
    client: CriClient
    done: Callable[[], None]

    def begin(self, method: str, **fields: Any) -> None:
        """Call a method in the background, as `finish` does."""
        self.host.spawn(partial(self.finish, method, **fields), name=method)

    async def finish(self, method: str, **fields: Any) -> None:
        """Call a method with retries; a missing container or sandbox counts as success."""
        for _ in range(_TRIES):
            try:
                await self.client.call(method, seconds=NEVER_KILL, **fields)
            except GrpcError as problem:
                if problem.code is StatusCode.NOT_FOUND or "not found" in str(problem):
                    return
                await trio.sleep(_AGAIN_SECONDS)
            else:
                break
        self.done()
