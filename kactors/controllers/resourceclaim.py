"""The ResourceClaim controller: creates claims for pods from templates, and cleans up.

Source: kubernetes pkg/controller/resourceclaim/controller.go.
"""

from typing import ClassVar, Final

from kactors.api.errors import ApiError, NotFound
from kactors.api.meta import (
    annotations_of,
    finalizers_of,
    is_being_deleted,
    key_of,
    name_of,
    namespace_of,
    owner_of_controller,
    owner_reference,
    uid_of,
)
from kactors.api.objects import Object, deep_copy, field, replaced
from kactors.api.pods import claim_names, is_terminal, used_claims
from kactors.client.errors import ClientError
from kactors.client.events import WARNING
from kactors.controllers.object_controller import ObjectController, OwnWrites
from kactors.controllers.pods import node_of

CLAIMS: Final = "resourceclaims"
CLAIM_NAME: Final = "resource.kubernetes.io/pod-claim-name"
#: The finalizer of a claim that has devices; the scheduler sets it with them.
PROTECTED: Final = "resource.kubernetes.io/delete-protection"
_PODS: Final = "pod:"
_MOST_USERS: Final = 256


def claim_of(pod: Object, name: str, template: Object) -> Object:
    """Return the claim for a pod, created from a template; ``name`` is its name in the pod."""
    wanted: Object = template["spec"]
    metadata: Object = {
        "generateName": f"{name_of(pod)}-{name}-",
        "namespace": namespace_of(pod),
        "annotations": {**(field(wanted, "metadata", "annotations") or {}), CLAIM_NAME: name},
        "ownerReferences": [{**owner_reference(pod), "controller": True}],
    }
    if labels := field(wanted, "metadata", "labels"):
        metadata["labels"] = dict(labels)
    return {
        "apiVersion": template["apiVersion"],
        "kind": "ResourceClaim",
        "metadata": metadata,
        "spec": deep_copy(wanted["spec"]),
    }


def _is_done(pod: Object) -> bool:
    """Return whether a pod does not run, and never will."""
    return is_terminal(pod) or (is_being_deleted(pod) and not node_of(pod))


class ResourceClaimController(ObjectController):
    """Creates and releases ResourceClaims; keys of pods have a prefix."""

    component: ClassVar[str] = "resource_claim"
    workers: ClassVar[int] = 10

    def setup(self) -> None:
        """Watch pods with claims, ResourceClaims and their templates."""
        self.pods_informer = self.observes("pods", self._keys_of_pod)
        self.pods = self.pods_informer.lister
        claims = self.observes(CLAIMS, self._keys_of_claim)
        self.claims, self.own_writes = claims.lister, OwnWrites(claims)
        self.templates = self.observes("resourceclaimtemplates", lambda _: ()).lister

    def _keys_of_pod(self, pod: Object) -> list[str]:
        keys = [f"{namespace_of(pod)}/{name}" for name in used_claims(pod)]
        return [_PODS + key_of(pod), *keys] if field(pod, "spec", "resourceClaims") else keys

    def _keys_of_claim(self, claim: Object) -> list[str]:
        owner = owner_of_controller(claim)
        if owner is None or owner["kind"] != "Pod":
            return [key_of(claim)]
        return [key_of(claim), f"{_PODS}{namespace_of(claim)}/{owner['name']}"]

    async def reconcile(self, key: str) -> float | None:
        """Create the claims of a pod, or release a claim."""
        if not key.startswith(_PODS):
            if (claim := self.claims.get_by_key(key)) is not None:
                await self._take_back(claim)
            return None
        pod = self.pods.get_by_key(key.removeprefix(_PODS))
        if pod is None or is_being_deleted(pod) or is_terminal(pod):
            return None
        if self.own_writes.behind(key):
            return 1.0
        return await self._make(key, pod)

    async def _make(self, key: str, pod: Object) -> float | None:
        """Create missing claims, and write their names to the pod's status; source: ``syncPod``."""
        generated, names = dict(claim_names(pod)), []
        for pod_claim in pod["spec"].get("resourceClaims") or ():
            name, template_name = pod_claim["name"], pod_claim.get("resourceClaimTemplateName")
            if template_name is None or not self._is_missing(pod, generated.get(name)):
                continue
            claim = self._find_generated_claim(pod, name)
            if claim is None:
                template = self.templates.get(template_name, namespace_of(pod))
                if template is None:
                    cause = (
                        f'resource claim template "{template_name}": '
                        f'resourceclaimtemplate.resource.k8s.io "{template_name}" not found'
                    )
                    self._report_failure(pod, name, cause)
                    return 5.0
                try:
                    claim = await self.client.resource(CLAIMS).create(claim_of(pod, name, template))
                except (ApiError, ClientError) as problem:
                    self._report_failure(pod, name, f"create ResourceClaim : {problem}")
                    raise
                self.own_writes.note(key, claim)
            generated[name] = name_of(claim)
            names.append({"name": name, "resourceClaimName": name_of(claim)})
        if names:  # the patch merges them with the earlier ones
            patch = {"metadata": {"uid": uid_of(pod)}, "status": {"resourceClaimStatuses": names}}
            pods = self.client.resource("pods")
            await pods.patch(name_of(pod), patch, namespace_of(pod), subresource="status")
        await self._reserve(pod, generated)
        return None

    def _report_failure(self, pod: Object, name: str, cause: str) -> None:
        message = f"PodResourceClaim {name}: {cause}"
        self.recorder.event(pod, WARNING, "FailedResourceClaimCreation", message)

    def _is_missing(self, pod: Object, name: str | None) -> bool:
        """Return whether a claim has to be created; an empty name means that none is needed."""
        return name is None or (name != "" and self.claims.get(name, namespace_of(pod)) is None)

    async def _reserve(self, pod: Object, names: dict[str, str]) -> None:
        """Reserve allocated claims for a pod that was bound without the scheduler."""
        if not node_of(pod):
            return
        me = {"resource": "pods", "name": name_of(pod), "uid": uid_of(pod)}
        for name in names.values():
            claim = self.claims.get(name, namespace_of(pod)) if name else None
            users = field(claim or {}, "status", "reservedFor", default=[])
            known = uid_of(pod) in {user["uid"] for user in users}
            if claim is None or known or not field(claim, "status", "allocation"):
                continue
            if len(users) < _MOST_USERS:
                reserved = replaced(claim, [*users, me], "status", "reservedFor")
                await self.client.resource(CLAIMS).update_status(reserved)

    def _find_generated_claim(self, pod: Object, name: str) -> Object | None:
        for claim in self.claims.list(namespace_of(pod)):
            owner = owner_of_controller(claim)
            is_owned = owner is not None and owner["uid"] == uid_of(pod)
            if is_owned and annotations_of(claim).get(CLAIM_NAME) == name:
                return claim
        return None

    async def _take_back(self, claim: Object) -> None:
        """Remove the reservations of ended pods, and delete the claim with its own pod.

        Source: ``syncClaim``.
        """
        client, namespace = self.client.resource(CLAIMS), namespace_of(claim)
        before = field(claim, "status", "reservedFor", default=())
        consumers = [user for user in before if await self._needs_claim(namespace, user)]
        if len(consumers) != len(before):
            claim = await client.update_status(_reserved_for(claim, consumers))
        elif is_being_deleted(claim) and not consumers and field(claim, "status", "allocation"):
            claim = await client.update_status(_reserved_for(claim, []))
        is_free = not field(claim, "status", "allocation") and not consumers
        if is_free and PROTECTED in finalizers_of(claim) and (before or is_being_deleted(claim)):
            finalizers = [finalizer for finalizer in finalizers_of(claim) if finalizer != PROTECTED]
            claim = await client.update(replaced(claim, finalizers, "metadata", "finalizers"))
        owner = owner_of_controller(claim)
        if owner is None or owner["kind"] != "Pod" or consumers or is_being_deleted(claim):
            return
        pod = self.pods.get(owner["name"], namespace)
        if pod is not None and uid_of(pod) == owner["uid"] and _is_done(pod):
            options = {"preconditions": {"uid": uid_of(claim)}}
            try:
                await client.delete(name_of(claim), namespace_of(claim), options=options)
            except NotFound:
                return

    async def _needs_claim(self, namespace: str, user: Object) -> bool:
        """Return whether an entry of ``status.reservedFor`` stays."""
        if user.get("resource") != "pods":
            return True
        pod = self.pods.get(user["name"], namespace)
        if pod is None or uid_of(pod) != user["uid"]:  # the scheduler may have seen it first
            try:
                pod = await self.client.resource("pods").get(user["name"], namespace)
            except NotFound:
                return False
        return uid_of(pod) == user["uid"] and not _is_done(pod)


def _reserved_for(claim: Object, users: list[Object]) -> Object:
    """Return a claim with these reservations; without any, its devices are released."""
    status = {**claim["status"], "reservedFor": users}
    if not users:
        status = {
            name: part for name, part in status.items() if name not in {"reservedFor", "allocation"}
        }
    return replaced(claim, status, "status")
