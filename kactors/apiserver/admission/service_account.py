"""ServiceAccount: sets the service account of pods and mounts its token.

Source: ``plugin/pkg/admission/serviceaccount`` of Kubernetes.
"""

from collections.abc import Iterator
from typing import ClassVar, Final

from kactors.api.errors import ApiError
from kactors.api.meta import annotations_of, name_of
from kactors.api.names import generate_name
from kactors.api.objects import Object, field
from kactors.apiserver.admission.plugin import AdmissionRequest, Operation, Plugin
from kactors.apiserver.authorization.node import MIRROR_POD
from kactors.apiserver.authorization.pod_references import secrets_of
from kactors.runtime import sleep

#: The directory of the service account token in containers.
MOUNT_PATH: Final = "/var/run/secrets/kubernetes.io/serviceaccount"
ROOT_CA_CONFIG_MAP: Final = "kube-root-ca.crt"


#: A little more than an hour, by which upstream recognises tokens that it may extend.
TOKEN_SECONDS: Final = 3607
_VOLUME_PREFIX: Final = "kube-api-access-"
#: Seconds between looks for the account ``default``, which a new namespace is about to get.
_PAUSES: Final = (0.15,) * 9


class ServiceAccount(Plugin):
    """The admission plugin ServiceAccount."""

    operations: ClassVar[tuple[Operation, ...]] = (Operation.CREATE, Operation.UPDATE)
    resources = frozenset({"pods", "pods/ephemeralcontainers"})

    async def admit(self, request: AdmissionRequest) -> None:
        """Set the service account, token volume and image pull secrets of a new pod.

        Raises:
            Forbidden: the service account does not exist, or the pod may not use a secret.
        """
        if request.operation is not Operation.CREATE:
            return
        pod = request.new
        spec = pod.setdefault("spec", {})
        if MIRROR_POD in annotations_of(pod):
            _check_mirror(request, spec)
            return
        if not spec.get("serviceAccountName"):
            spec["serviceAccountName"] = "default"
        spec["serviceAccount"] = spec["serviceAccountName"]
        account = await self._account(request, spec)
        if _should_automount(account, spec):
            self._mount_token(spec)
        if not spec.get("imagePullSecrets") and account.get("imagePullSecrets"):
            spec["imagePullSecrets"] = [
                dict(reference) for reference in account["imagePullSecrets"]
            ]
        if fault := secret_fault(account, spec):
            raise request.refusal(fault)

    async def validate(self, request: AdmissionRequest) -> None:
        """Check the service account and the secrets of a new pod or ephemeral container.

        Raises:
            Forbidden: the pod has no service account, or may not use a secret.
            ApiError: an ephemeral container may not use a secret.
        """
        is_new = request.operation is Operation.CREATE
        if not is_new and request.subresource != "ephemeralcontainers":
            return
        spec: Object = request.new.get("spec") or {}
        if is_new and MIRROR_POD in annotations_of(request.new):
            _check_mirror(request, spec)
            return
        account = await self._account(request, spec)
        if fault := secret_fault(account, spec, ephemeral=not is_new):
            # Upstream returns 500 for ephemeral containers, without a reason.
            raise request.refusal(fault) if is_new else ApiError(fault)

    async def _account(self, request: AdmissionRequest, spec: Object) -> Object:
        """Return the service account of a pod, or raise `Forbidden`."""
        name = spec.get("serviceAccountName")
        if not name:
            pod_key = f"{request.namespace}/{name_of(request.new)}"
            raise request.refusal(f"no service account specified for pod {pod_key}")
        account = await self.find("serviceaccounts", request.namespace, name)
        pauses = iter(_PAUSES)
        while account is None and name == "default" and (pause := next(pauses, 0)):
            await sleep(pause)
            account = await self.find("serviceaccounts", request.namespace, name)
        if account is None:
            raise request.refusal(
                f"error looking up service account {request.namespace}/{name}: "
                f'serviceaccount "{name}" not found'
            )
        return account

    def _mount_token(self, spec: Object) -> None:
        containers = [*(spec.get("initContainers") or ()), *(spec.get("containers") or ())]
        lacking = [container for container in containers if not _has_mount(container)]
        if not lacking:
            return
        volumes = spec.get("volumes") or ()
        present = (volume.get("name", "") for volume in volumes)
        name = next((name for name in present if name.startswith(_VOLUME_PREFIX)), "")
        if not name:
            name = generate_name(_VOLUME_PREFIX, self.backend.chance.below)
            spec["volumes"] = [*volumes, _token_volume(name)]
        for container in lacking:
            mount = {"name": name, "readOnly": True, "mountPath": MOUNT_PATH}
            container["volumeMounts"] = [*(container.get("volumeMounts") or ()), mount]


def _should_automount(account: Object, spec: Object) -> bool:
    for settings in (spec, account):
        if settings.get("automountServiceAccountToken") is not None:
            return bool(settings["automountServiceAccountToken"])
    return True


def _has_mount(container: Object) -> bool:
    mounts = container.get("volumeMounts") or ()
    return any(mount.get("mountPath") == MOUNT_PATH for mount in mounts)


def _token_volume(name: str) -> Object:
    namespace = {"apiVersion": "v1", "fieldPath": "metadata.namespace"}
    token = {"expirationSeconds": TOKEN_SECONDS, "path": "token"}
    certificate = {"key": "ca.crt", "path": "ca.crt"}
    return {
        "name": name,
        "projected": {
            "defaultMode": 0o644,
            "sources": [
                {"serviceAccountToken": token},
                {"configMap": {"name": ROOT_CA_CONFIG_MAP, "items": [certificate]}},
                {"downwardAPI": {"items": [{"path": "namespace", "fieldRef": namespace}]}},
            ],
        },
    }


def _check_mirror(request: AdmissionRequest, spec: Object) -> None:
    """Refuse a mirror pod that refers to a service account, its tokens, or secrets."""
    if spec.get("serviceAccountName"):
        raise request.refusal("a mirror pod may not reference service accounts")
    if any(secrets_of(request.new)):
        raise request.refusal("a mirror pod may not reference secrets")
    for volume in field(request.new, "spec", "volumes", default=()):
        for source in field(volume, "projected", "sources", default=()):
            if source.get("serviceAccountToken"):
                raise request.refusal(
                    "a mirror pod may not use ServiceAccountToken volume projections"
                )


_ANNOTATION: Final = "kubernetes.io/enforce-mountable-secrets"
_TRUE: Final = ("1", "t", "T", "TRUE", "true", "True")
_KINDS: Final = {"initContainers": "init container", "containers": "container"}
_EPHEMERAL: Final = {"ephemeralContainers": "ephemeral container"}


def secret_fault(account: Object, spec: Object, *, ephemeral: bool = False) -> str:
    """Return an error for a secret that a pod may not use; empty if all are allowed.

    Source: ``plugin/pkg/admission/serviceaccount/admission.go`` of Kubernetes,
    `limitSecretReferences`.

    Args:
        account: the pod's service account.
        ephemeral: check only the ephemeral containers.
    """
    if annotations_of(account).get(_ANNOTATION) not in _TRUE:
        return ""
    allowed = {reference.get("name") for reference in account.get("secrets") or ()}
    refused = f"is not allowed because service account {name_of(account)} does not reference that"
    for referrer, name in _references(spec, ephemeral=ephemeral):
        if name not in allowed:
            return f'{referrer} secret.secretName="{name}" {refused} secret'
    if ephemeral:
        return ""
    pulls = {reference.get("name") for reference in account.get("imagePullSecrets") or ()}
    for index, secret in enumerate(spec.get("imagePullSecrets") or ()):
        if secret.get("name") not in pulls:
            subject = f'imagePullSecrets[{index}].name="{secret.get("name", "")}"'
            return f"{subject} {refused} imagePullSecret"
    return ""


def _references(spec: Object, *, ephemeral: bool) -> Iterator[tuple[str, str]]:
    """Yield a description and the name of each reference to a secret."""
    for volume in () if ephemeral else spec.get("volumes") or ():
        if volume.get("secret") is not None:
            yield "volume with", volume["secret"].get("secretName", "")
    for kind, description in (_EPHEMERAL if ephemeral else _KINDS).items():
        for container in spec.get(kind) or ():
            subject = f"{description} {container.get('name', '')} with"
            for variable in container.get("env") or ():
                if (key := field(variable, "valueFrom", "secretKeyRef")) is not None:
                    name = variable.get("name", "")
                    yield f"{subject} envVar {name} referencing", key.get("name", "")
            for source in container.get("envFrom") or ():
                if (secret_ref := source.get("secretRef")) is not None:
                    yield f"{subject} envFrom referencing", secret_ref.get("name", "")
