"""Static pods, which a node runs without an apiserver.

Each has a *mirror pod* in the API, which shows its status. A deleted mirror pod is created again.

Source: kubernetes pkg/kubelet/config/common.go (applyDefaults), pkg/kubelet/pod/mirror_client.go,
pkg/kubelet/kubelet.go (SyncPod).
"""

from collections.abc import Callable
from hashlib import sha256
from typing import Final, NoReturn

from kactors.api.codec import encode
from kactors.api.defaults import default_pod
from kactors.api.errors import ApiError, NotFound
from kactors.api.meta import annotations_of, is_being_deleted, name_of, namespace_of, uid_of
from kactors.api.objects import Object, deep_copy
from kactors.api.placement import NO_EXECUTE
from kactors.client.errors import ClientError
from kactors.client.rest import Client
from kactors.runtime import Event, move_on_after

MIRROR: Final = "kubernetes.io/config.mirror"
HASH: Final = "kubernetes.io/config.hash"
SOURCE: Final = "kubernetes.io/config.source"
_RETRY_SECONDS: Final = 10.0


def static_pod(manifest: Object, node: str) -> Object:
    """Return the static pod for a manifest, with a uid derived from manifest and node."""
    metadata: Object = manifest.get("metadata") or {}
    uid = sha256(encode(manifest) + node.encode()).hexdigest()[:32]
    spec: Object = deep_copy(manifest["spec"])
    default_pod({"spec": spec})
    bears = {"operator": "Exists", "effect": NO_EXECUTE}
    annotations = {**(metadata.get("annotations") or {}), HASH: uid, SOURCE: "file"}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            **metadata,
            "name": f"{metadata['name']}-{node}",
            "namespace": metadata.get("namespace") or "default",
            "uid": uid,
            "annotations": annotations,
        },
        "spec": {
            **spec,
            "nodeName": node,
            "tolerations": [*(spec.get("tolerations") or ()), bears],
        },
    }


class StaticPods:
    """The static pods of one node, and their mirror pods in the API.

    Args:
        client: the client for the apiservers.
        node: returns the Node, which owns the mirror pods; ``None`` if it is unknown.

    Attributes:
        mirrors: the mirror pods by the uid of their static pod.
    """

    def __init__(
        self, client: Client, pods: tuple[Object, ...], node: Callable[[], Object | None]
    ) -> None:
        self.mirrors: dict[str, Object] = {}
        self._resource = client.resource("pods")
        self._pods = {uid_of(pod): pod for pod in pods}
        self._node = node
        self._changed = Event()

    def own_uid(self, uid: str) -> str:
        """Return the uid of the static pod for a mirror pod; for other pods, their own uid."""
        return next((own for own, mirror in self.mirrors.items() if uid_of(mirror) == uid), uid)

    def take(self, pod: Object) -> bool:
        """Process a pod of the API; return whether it is a mirror pod."""
        own = annotations_of(pod).get(MIRROR)
        if own is None:
            return False
        self.mirrors[own] = pod
        if own not in self._pods or is_being_deleted(pod):
            self._changed.set()
        return True

    def removed(self, pod: Object) -> bool:
        """Process the deletion of a pod from the API; return whether it was a mirror pod."""
        own = annotations_of(pod).get(MIRROR)
        if own is None:
            return False
        if uid_of(self.mirrors.get(own) or pod) == uid_of(pod):
            self.mirrors.pop(own, None)
        self._changed.set()
        return True

    async def run(self) -> NoReturn:
        """Create a mirror pod for each static pod, and delete all others."""
        while True:
            pause = _RETRY_SECONDS
            try:
                await self._sync_mirror_pods()
            except ApiError, ClientError:
                pause = 1.0
            with move_on_after(pause):
                await self._changed.wait()
            self._changed = Event()

    async def _sync_mirror_pods(self) -> None:
        for own, mirror in tuple(self.mirrors.items()):
            if own not in self._pods or is_being_deleted(mirror):
                options = {"gracePeriodSeconds": 0, "preconditions": {"uid": uid_of(mirror)}}
                try:
                    await self._resource.delete(
                        name_of(mirror), namespace_of(mirror), options=options
                    )
                except NotFound:
                    self.mirrors.pop(own, None)
        node = self._node()
        for own, pod in self._pods.items():
            if own not in self.mirrors and node is not None:
                try:
                    self.mirrors[own] = await self._resource.create(_mirror_pod_of(pod, node))
                except ApiError:
                    continue  # it is refused, or the one before is on its way out


def _mirror_pod_of(pod: Object, node: Object) -> Object:
    owner = {
        "apiVersion": "v1",
        "kind": "Node",
        "name": name_of(node),
        "uid": uid_of(node),
        "controller": True,
    }
    metadata = {key: value for key, value in pod["metadata"].items() if key != "uid"}
    annotations = {**metadata["annotations"], MIRROR: uid_of(pod)}
    return {**pod, "metadata": {**metadata, "annotations": annotations, "ownerReferences": [owner]}}
