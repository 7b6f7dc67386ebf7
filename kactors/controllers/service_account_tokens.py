"""Writes tokens into Secrets for service accounts, and deletes those whose account is gone.

Most tokens are requested from the apiserver and live for an hour; these are for clients that
need one in a Secret. The apiserver signs them: a token is bound to its Secret, and invalid once
that is deleted.

Source: kubernetes pkg/controller/serviceaccount/tokens_controller.go, where the controller holds
the key itself.
"""

from base64 import b64encode
from collections.abc import Sequence
from typing import ClassVar, Final

from kactors.api.errors import NotFound
from kactors.api.meta import (
    annotations_of,
    is_being_deleted,
    key_of,
    name_of,
    namespace_of,
    uid_of,
)
from kactors.api.objects import Object, replaced
from kactors.controllers.object_controller import ObjectController

OF_ACCOUNT: Final = "kubernetes.io/service-account-token"
ACCOUNT_NAME: Final = "kubernetes.io/service-account.name"
ACCOUNT_UID: Final = "kubernetes.io/service-account.uid"


YEAR_SECONDS: Final = 365 * 24 * 3600


class TokensController(ObjectController):
    """Fills Secrets of the type ``kubernetes.io/service-account-token``.

    Attributes:
        root_ca: certificates that go with each token, as PEM.
    """

    root_ca: ClassVar[str] = ""
    max_retries: ClassVar[int | None] = 10

    def setup(self) -> None:
        """Watch token Secrets and service accounts."""
        secrets = self.observes("secrets", _keys_if_token, indexes={ACCOUNT_NAME: _account_keys_of})
        self.secrets = secrets.indexer
        self.accounts = self.observes("serviceaccounts", self._secret_keys_of_account).lister

    def _secret_keys_of_account(self, account: Object) -> Sequence[str]:
        return self.secrets.index_keys(ACCOUNT_NAME, key_of(account))

    async def reconcile(self, key: str) -> float | None:
        """Add a token to one Secret, or delete the Secret if its account is gone."""
        secret = self.secrets.get(key)
        if secret is None or is_being_deleted(secret) or not _keys_if_token(secret):
            return None
        annotations = annotations_of(secret)
        name, namespace = annotations.get(ACCOUNT_NAME, ""), namespace_of(secret)
        if not name:
            return None
        account = self.accounts.get(name, namespace)
        uid = annotations.get(ACCOUNT_UID, "")
        try:
            if account is None or uid not in {"", uid_of(account)}:
                # The cache may be behind: nothing is deleted without a read from the apiserver.
                account = await self.client.resource("serviceaccounts").get(name, namespace)
        except NotFound:
            await self._delete_secret(secret)
            return None
        if uid not in {"", uid_of(account)}:
            await self._delete_secret(secret)
        elif self._is_incomplete(secret):
            await self._populate_secret(secret, account)
        return None

    def _is_incomplete(self, secret: Object) -> bool:
        data: Object = secret.get("data") or {}
        certificates = b64encode(self.root_ca.encode()).decode()
        current = not certificates or data.get("ca.crt") == certificates
        return not (current and data.get("token") and data.get("namespace"))

    async def _delete_secret(self, secret: Object) -> None:
        options = {"preconditions": {"uid": uid_of(secret)}}
        secrets = self.client.resource("secrets")
        try:
            await secrets.delete(name_of(secret), namespace_of(secret), options=options)
        except NotFound:
            return

    async def _populate_secret(self, secret: Object, account: Object) -> None:
        namespace = namespace_of(secret)
        reference = {
            "apiVersion": "v1",
            "kind": "Secret",
            "name": name_of(secret),
            "uid": uid_of(secret),
        }
        request: Object = {
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenRequest",
            "metadata": {"name": name_of(account), "namespace": namespace},
            "spec": {"boundObjectRef": reference, "expirationSeconds": YEAR_SECONDS},
        }
        accounts = self.client.resource("serviceaccounts")
        data = dict(secret.get("data") or {})
        if not data.get("token"):
            answer = await accounts.create(request, name=name_of(account), subresource="token")
            data["token"] = b64encode(answer["status"]["token"].encode()).decode()
        data["namespace"] = data.get("namespace") or b64encode(namespace.encode()).decode()
        if self.root_ca:
            data["ca.crt"] = b64encode(self.root_ca.encode()).decode()
        filled = replaced(secret, data, "data")
        filled = replaced(filled, uid_of(account), "metadata", "annotations", ACCOUNT_UID)
        await self.client.resource("secrets").update(filled)


def _keys_if_token(secret: Object) -> tuple[str, ...]:
    return (key_of(secret),) if secret.get("type") == OF_ACCOUNT else ()


def _account_keys_of(secret: Object) -> tuple[str, ...]:
    name = annotations_of(secret).get(ACCOUNT_NAME)
    return (f"{namespace_of(secret)}/{name}",) if name and _keys_if_token(secret) else ()
