"""The ephemeral volume controller: creates the claims for ephemeral volumes of pods.

Source: kubernetes pkg/controller/volume/ephemeral/controller.go.
"""

from collections.abc import Iterator

from kactors.api.errors import AlreadyExists, ApiError
from kactors.api.meta import (
    controller_ref,
    is_being_deleted,
    is_controlled_by,
    key_of,
    name_of,
    namespace_of,
)
from kactors.api.objects import Object, deep_copy, field
from kactors.client.errors import TerminalError
from kactors.client.events import WARNING
from kactors.controllers.object_controller import ObjectController
from kactors.controllers.persistentvolume.protection import BY_CLAIM, claim_keys


def ephemeral_claims(pod: Object) -> Iterator[Object]:
    """Yield the claims for a pod's ephemeral volumes."""
    for volume in field(pod, "spec", "volumes", default=()):
        template = field(volume, "ephemeral", "volumeClaimTemplate")
        if template is None:
            continue
        metadata: Object = {
            "name": f"{name_of(pod)}-{volume['name']}",
            "namespace": namespace_of(pod),
            "ownerReferences": [controller_ref(pod)],
        }
        for part in ("labels", "annotations"):
            if values := field(template, "metadata", part):
                metadata[part] = dict(values)
        yield {
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": metadata,
            "spec": deep_copy(template["spec"]),
        }


class EphemeralVolumeController(ObjectController):
    """Creates the claims for ephemeral volumes."""

    def setup(self) -> None:
        """Watch pods with ephemeral volumes, and their claims."""
        self.pods = self.observes(
            "pods",
            lambda pod: (key_of(pod),) if any(ephemeral_claims(pod)) else (),
            indexes={BY_CLAIM: claim_keys},
        ).lister
        self.claims = self.observes("persistentvolumeclaims", self._pod_keys).lister

    def _pod_keys(self, claim: Object) -> list[str]:
        pods = self.pods.indexer.by_index(BY_CLAIM, key_of(claim))
        return [key_of(pod) for pod in pods if any(ephemeral_claims(pod))]

    async def reconcile(self, key: str) -> float | None:
        """Create the missing claims of one pod.

        Raises:
            TerminalError: another object owns a claim with this name.
        """
        pod = self.pods.get_by_key(key)
        if pod is None or is_being_deleted(pod):
            return None
        for wanted in ephemeral_claims(pod):
            known = self.claims.get(name_of(wanted), namespace_of(wanted))
            if known is None:
                try:
                    await self.client.resource("persistentvolumeclaims").create(wanted)
                except AlreadyExists:
                    return 1.0  # the cache is behind
                except ApiError as problem:
                    self._report(pod, wanted, f"create PVC {name_of(wanted)}: {problem}")
                    raise
            elif not is_controlled_by(known, pod):
                message = f"PVC {key_of(known)} was not created for pod {key} (pod is not owner)"
                self._report(pod, wanted, message)
                raise TerminalError(message)
        return None

    def _report(self, pod: Object, claim: Object, problem: str) -> None:
        volume = name_of(claim).removeprefix(f"{name_of(pod)}-")
        self.recorder.event(pod, WARNING, "FailedBinding", f"ephemeral volume {volume}: {problem}")
