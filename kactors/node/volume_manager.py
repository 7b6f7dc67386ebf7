"""The volume manager: mounts the volumes of pods, and updates their files.

Objects are read from an apiserver's cache, and cached for a minute for all pods of the node; a new
or changed pod reads them again. New content replaces the old one as a whole, so a container never
sees a mixture of both.

Source: kubernetes pkg/kubelet/util/manager/cache_based_manager.go,
pkg/kubelet/token/token_manager.go.
"""

from collections.abc import Callable, Mapping
from math import inf
from typing import Final

from kactors.api.errors import ApiError, NotFound
from kactors.api.meta import name_of, namespace_of, uid_of
from kactors.api.objects import Object
from kactors.api.times import parse_time
from kactors.client.errors import ClientError
from kactors.client.rest import Client
from kactors.interpreter import classes
from kactors.node.claimed_volumes import ClaimedVolumes
from kactors.node.errors import SandboxFailed, VolumeNotReady
from kactors.node.pods.environment import environment_references
from kactors.node.pods.volumes import (
    Reference,
    TokenWanted,
    certificate_sources,
    is_written_by_cluster,
    references_of,
    tokens_of,
    volume_files,
)
from kactors.node.runtime.cri import VolumeDir
from kactors.runtime import Clock, current_time, move_on_after
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.random import Random
lazy from kactors.node.pod_certificates import PodCertificates, trust_bundle_files

_CACHE_MAX: Final = 4096
_DAY_NS: Final = 86_400 * NANOSECONDS
#: Nearly every pod mounts this ConfigMap, so reading it again would cost a request for each.
_ROOT_CA: Final = "kube-root-ca.crt"


@classes.frozen
class _Cached:
    obj: Object | None
    read_at: float


@classes.frozen
class _Token:
    text: str
    made_ns: int
    until_ns: int

    def fresh(self, now_ns: int) -> bool:
        """Return whether the token is younger than both a day and 80 % of its lifetime."""
        return now_ns - self.made_ns < min((self.until_ns - self.made_ns) * 4 // 5, _DAY_NS)


class VolumeManager:
    """Mounts the volumes of the pods on one node.

    Args:
        client: the client for the apiservers.
        volumes: a dictionary for the mounted directories, by pod uid and volume name.
        keep_seconds: the time for which objects are cached.
        claimed: mounts PersistentVolumes; without it, they are empty directories.
        chance: the source of keys that repeat with the seed; None for secure keys.
    """

    def __init__(
        self,
        client: Client,
        volumes: dict[str, dict[str, VolumeDir]],
        clock: Clock,
        keep_seconds: float,
        claimed: ClaimedVolumes | None = None,
        allocatable: Mapping[str, str] = frozendict(),
        chance: Callable[[], Random] | None = None,
    ) -> None:
        self._chance = chance
        self._certificates: PodCertificates | None = None
        self._client = client
        self._volumes = volumes
        self._clock = clock
        self._keep_seconds = keep_seconds
        self._claimed = claimed
        self._allocatable = allocatable
        self._cache: dict[tuple[str, Reference], _Cached] = {}
        self._tokens: dict[tuple[str, TokenWanted], _Token] = {}

    async def mount(self, pod: Object, *, has_changed: bool = False) -> dict[str, VolumeDir]:
        """Mount or update the volumes of a pod; return their directories by name.

        Args:
            has_changed: whether the pod has. Operators annotate theirs to get a new Secret sooner.

        Raises:
            VolumeNotReady: an object does not exist, or no apiserver answers.
        """
        namespace, uid = namespace_of(pod), uid_of(pod)
        again = has_changed or uid not in self._volumes
        for reference in references_of(pod):
            await self.read(namespace, reference, again=again and reference.name != _ROOT_CA)
        for wanted in tokens_of(pod):
            await self._refresh_token(pod, wanted)
        certificates: dict[str, dict[str, bytes]] = {}
        for name, source in certificate_sources(pod):
            certificates.setdefault(name, {}).update(
                await self._certificate_files(pod, name, source)
            )
        claimed = {} if self._claimed is None else await self._claimed.mount(pod)
        # From here on nothing waits: all volumes change at one instant.
        mounted, problems = self._volumes.get(uid, {}), []
        for volume in pod["spec"].get("volumes") or ():
            try:
                files = volume_files(
                    pod,
                    volume,
                    lambda reference: self.known(namespace, reference),
                    lambda wanted: self._tokens[uid, wanted].text,
                    self._allocatable,
                )
            except VolumeNotReady as problem:
                problems.append(problem)  # the other volumes are still updated
                continue
            name = volume["name"]
            files = {**files, **certificates.get(name, {})}
            if name in claimed:
                mounted[name] = claimed[name]
            elif name not in mounted:
                mounted[name] = VolumeDir(files)
            elif is_written_by_cluster(volume):
                mounted[name].files = files
        if problems:
            raise problems[0]
        self._volumes[uid] = mounted
        return mounted

    async def _certificate_files(
        self, pod: Object, volume: str, source: Object
    ) -> dict[str, bytes]:
        if "clusterTrustBundle" in source:
            return await trust_bundle_files(self._client, source["clusterTrustBundle"])
        if self._certificates is None:
            self._certificates = PodCertificates(
                self._client, self._chance() if self._chance else None
            )
        now_ns = self._clock.wall_ns()
        return await self._certificates.files(pod, volume, source["podCertificate"], now_ns)

    def unmount(self, uid: str) -> bool:
        """Unmount the volumes of a pod; return whether all of them are unmounted."""
        if self._claimed is not None and not self._claimed.unmount(uid):
            return False
        self._volumes.pop(uid, None)
        if self._certificates is not None:
            self._certificates.forget(uid)
        for key in [key for key in self._tokens if key[0] == uid]:
            del self._tokens[key]
        return True

    async def runtime_handler(self, pod: Object) -> str:
        """Return the handler of a pod's RuntimeClass; empty if it names none.

        Raises:
            SandboxFailed: the runtime class does not exist.
            VolumeNotReady: no apiserver answers.

        Source: kubernetes pkg/kubelet/runtimeclass/runtimeclass_manager.go.
        """
        name = pod["spec"].get("runtimeClassName")
        if not name:
            return ""
        reference = Reference("runtimeclasses", name)
        await self.read("", reference)
        runtime_class = self.known("", reference)
        if runtime_class is None:
            raise SandboxFailed(
                f'failed to get sandbox runtime: RuntimeClass.node.k8s.io "{name}" not found'
            )
        return str(runtime_class["handler"])

    async def read_environment(self, pod: Object, container: Object, *, restarts: bool) -> None:
        """Read the objects for a container's environment, for `known`. Raises: `VolumeNotReady`.

        Upstream watches them, so a container that ``restarts`` waits only briefly for known ones.
        """
        namespace = namespace_of(pod)
        for reference in environment_references(container):
            with move_on_after(self.timeout_for(namespace, reference) if restarts else inf):
                await self.read(namespace, reference, again=True)

    def timeout_for(self, namespace: str, reference: Reference) -> float:
        """Return how long to wait for an object if its cached version would do as well."""
        return 1.0 if (namespace, reference) in self._cache else inf

    def known(self, namespace: str, reference: Reference) -> Object | None:
        """Return an object from the cache; ``None`` if it did not exist."""
        return self._cache[namespace, reference].obj

    async def read(self, namespace: str, reference: Reference, *, again: bool = False) -> None:
        """Read an object into the cache, unless it is there and less than a minute old.

        Args:
            again: whether to read it in any case.

        Raises:
            VolumeNotReady: no apiserver has responded, and no earlier value is known.
        """
        cached = self._cache.get((namespace, reference))
        now = current_time()
        keep_seconds = 0 if again else self._keep_seconds
        if cached and cached.obj is not None and now - cached.read_at < keep_seconds:
            return
        try:
            obj = await self._get_or_none(namespace, reference)
        except (ApiError, ClientError) as error:
            if cached is not None:
                return  # what was known goes on to be believed
            raise VolumeNotReady(f"{reference.name} could not be read: {error}") from error
        if len(self._cache) >= _CACHE_MAX:
            self._cache.pop(next(iter(self._cache)))
        self._cache[namespace, reference] = _Cached(obj, now)

    async def _get_or_none(self, namespace: str, reference: Reference) -> Object | None:
        resource = self._client.resource(reference.resource)
        try:
            return await resource.get(reference.name, namespace, revision=0)
        except NotFound:
            return None

    async def _refresh_token(self, pod: Object, wanted: TokenWanted) -> None:
        key = (uid_of(pod), wanted)
        held = self._tokens.get(key)
        now_ns = self._clock.wall_ns()
        if held is not None and held.fresh(now_ns):
            return
        spec: Object = {
            "expirationSeconds": wanted.seconds,
            "audiences": [wanted.audience] if wanted.audience else [],
            "boundObjectRef": {
                "apiVersion": "v1",
                "kind": "Pod",
                "name": name_of(pod),
                "uid": uid_of(pod),
            },
        }
        request = {
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenRequest",
            "metadata": {"namespace": namespace_of(pod)},
            "spec": spec,
        }
        account = pod["spec"].get("serviceAccountName") or "default"
        accounts = self._client.resource("serviceaccounts")
        try:
            answer = await accounts.create(request, name=account, subresource="token")
        except (ApiError, ClientError) as error:
            if held is not None and now_ns < held.until_ns:
                return
            raise VolumeNotReady(f"no token for {account}: {error}") from error
        until = answer["status"].get("expirationTimestamp")
        until_ns = parse_time(until) if until else now_ns + wanted.seconds * NANOSECONDS
        self._tokens[key] = _Token(answer["status"]["token"], now_ns, until_ns)
