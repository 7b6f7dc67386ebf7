"""Controllers for bootstrap tokens, with which joining nodes verify the cluster.

Source: kubernetes pkg/controller/bootstrap/bootstrapsigner.go, tokencleaner.go, util.go;
staging/src/k8s.io/cluster-bootstrap/token/jws/jws.go, util/secrets/secrets.go.
"""

import hashlib
import hmac
import json
import re
from base64 import b64decode, urlsafe_b64encode
from typing import Final

from kactors.api.errors import Conflict, MalformedTime, NotFound
from kactors.api.meta import is_being_deleted, key_of, name_of, namespace_of, uid_of
from kactors.api.objects import Object, field, replaced
from kactors.api.times import parse_time
from kactors.controllers.object_controller import ObjectController
from kactors.controllers.pods import SECOND

TOKEN: Final = "bootstrap.kubernetes.io/token"  # noqa: S105 - the type of a Secret
CLUSTER_INFO: Final = "cluster-info"
PUBLIC: Final = "kube-public"
SYSTEM: Final = "kube-system"
_SIGNATURE: Final = "jws-kubeconfig-"
_NAME: Final = re.compile(r"bootstrap-token-([a-z0-9]{6})")


def _decoded_field(secret: Object, name: str) -> str:
    return b64decode(field(secret, "data", name, default="")).decode("utf-8", "replace")


def detached_signature(content: str, token_id: str, token_secret: str) -> str:
    """Return the signature of a text by a token, as a JWS with detached content."""
    header = _base64url(
        json.dumps({"alg": "HS256", "kid": token_id}, separators=(",", ":")).encode()
    )
    signed = f"{header}.{_base64url(content.encode())}".encode()
    return (
        f"{header}..{_base64url(hmac.new(token_secret.encode(), signed, hashlib.sha256).digest())}"
    )


def _base64url(data: bytes) -> str:
    return urlsafe_b64encode(data).rstrip(b"=").decode()


def expires_at(secret: Object) -> int | None:
    """Return the expiry time of a token, in nanoseconds since 1970; ``None`` for never."""
    text = _decoded_field(secret, "expiration")
    try:
        return parse_time(text) if text else None
    except MalformedTime:
        return 0  # a malformed time is over


def signing_token(secret: Object, now_ns: int) -> tuple[str, str] | None:
    """Return the ID and secret of a token that may sign; ``None`` for other Secrets.

    Source: ``validateSecretForSigning``.
    """
    name = _NAME.fullmatch(name_of(secret))
    token_id, token_secret = (
        _decoded_field(secret, "token-id"),
        _decoded_field(secret, "token-secret"),
    )
    end = expires_at(secret)
    if (
        name is None
        or name[1] != token_id
        or not token_secret
        or (end is not None and end <= now_ns)
        or _decoded_field(secret, "usage-bootstrap-signing") != "true"
    ):
        return None
    return token_id, token_secret


def _is_bootstrap_token(secret: Object) -> bool:
    return secret.get("type") == TOKEN and namespace_of(secret) == SYSTEM


class BootstrapSigner(ObjectController):
    """Signs the kubeconfig in the ConfigMap ``cluster-info`` with each signing token."""

    def setup(self) -> None:
        """Watch bootstrap tokens and the ConfigMap."""
        self.secrets = self.observes(
            "secrets", lambda secret: (PUBLIC,) if _is_bootstrap_token(secret) else ()
        )
        self.config_maps = self.observes(
            "configmaps",
            lambda config_map: (
                (PUBLIC,) if key_of(config_map) == f"{PUBLIC}/{CLUSTER_INFO}" else ()
            ),
        ).lister

    async def reconcile(self, key: str) -> float | None:
        """Update the signatures."""
        config_map = self.config_maps.get(CLUSTER_INFO, key)
        content = field(config_map or {}, "data", "kubeconfig")
        if config_map is None or content is None:
            return None
        data = {
            name: text
            for name, text in config_map["data"].items()
            if not name.startswith(_SIGNATURE)
        }
        now_ns = self.now_ns()
        for secret in filter(_is_bootstrap_token, self.secrets.lister.list(SYSTEM)):
            if token := signing_token(secret, now_ns):
                data[_SIGNATURE + token[0]] = detached_signature(content, *token)
        if data != config_map["data"]:
            await self.client.resource("configmaps").update(replaced(config_map, data, "data"))
        return None


class TokenCleaner(ObjectController):
    """Deletes expired bootstrap tokens."""

    def setup(self) -> None:
        """Watch bootstrap tokens."""
        self.secrets = self.observes(
            "secrets", lambda secret: (key_of(secret),) if _is_bootstrap_token(secret) else ()
        ).lister

    async def reconcile(self, key: str) -> float | None:
        """Delete a token if it has expired; otherwise return the seconds until then."""
        secret = self.secrets.get_by_key(key)
        end = None if secret is None or is_being_deleted(secret) else expires_at(secret)
        if secret is None or end is None:
            return None
        if (wait := (end - self.now_ns()) / SECOND) > 0:
            return wait
        options = {"preconditions": {"uid": uid_of(secret)}}
        try:
            await self.client.resource("secrets").delete(name_of(secret), SYSTEM, options=options)
        except Conflict, NotFound:
            return None  # it is gone, or another has its name
        return None
