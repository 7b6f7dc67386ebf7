"""The authenticator: identifies users by their bearer tokens.

The result of a signature check never changes, so it is cached for each token. The validity of the
token is checked every time: it must not have expired by the host's clock, and the service
account and what it is bound to must still be there.

Source: ``pkg/serviceaccount/claims.go`` of Kubernetes, `Validate`.
"""

import json
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from kactors.api.errors import Unauthorized
from kactors.api.meta import uid_of
from kactors.api.objects import Object
from kactors.api.times import parse_time
from kactors.apiserver.authentication.tokens import (
    BoundObject,
    ServiceAccountClaims,
    TokenAuthority,
)
from kactors.apiserver.authentication.user import ANONYMOUS, User, service_account_user
from kactors.apiserver.errors import TokenEnded, TokenRefused

_REMEMBERED: Final = 10_000
#: Time for which tokens stay valid after the deletion time of their bound object.
_LEEWAY_NS: Final = 60 * 10**9

Find = Callable[[str, str, str], Awaitable[Object | None]]
"""Finds an object of the core group by resource, namespace and name, wherever it has to look."""


class Authenticator:
    """Identifies users by their bearer tokens.

    Args:
        authority: verifies the signatures of tokens.
        find: looks up service accounts and the objects that tokens are bound to.
        wall_ns: reads the host's wall clock.
        anonymous: whether a request without a token is assigned the user `ANONYMOUS`, instead of
            being refused.
    """

    def __init__(
        self,
        authority: TokenAuthority,
        find: Find,
        wall_ns: Callable[[], int],
        *,
        anonymous: bool = True,
    ) -> None:
        self._authority = authority
        self._find = find
        self._wall_ns = wall_ns
        self._anonymous = anonymous
        self._read: OrderedDict[str, User | ServiceAccountClaims] = OrderedDict()

    @property
    def issuer(self) -> str:
        """The issuer of the cluster's tokens, which is also their default audience."""
        return self._authority.issuer

    async def authenticate(self, token: str) -> User:
        """Return the user of ``token``.

        Raises:
            Unauthorized: the token is invalid.
        """
        if not token:
            if not self._anonymous:
                raise Unauthorized("Unauthorized")
            return ANONYMOUS
        user, _ = await self.review(token)
        return user

    async def review(self, token: str, wanted: Sequence[str] = ()) -> tuple[User, tuple[str, ...]]:
        """Return the user of a token, and those of the ``wanted`` audiences that accept it.

        Args:
            token: the token to check.
            wanted: the audiences to check; by default the cluster's own.

        Raises:
            Unauthorized: the token is invalid, or valid for none of the audiences.
        """
        wanted = tuple(wanted) or (self.issuer,)
        try:
            claims = self._cached_claims(token)
            meant = (self.issuer,) if isinstance(claims, User) else claims.audiences
            audiences = tuple(audience for audience in wanted if audience in meant)
            if not audiences:
                raise TokenEnded(
                    f"token audiences {_quoted_list(meant)} is invalid for the target audiences "
                    f"{_quoted_list(wanted)}"
                )
            user = claims if isinstance(claims, User) else await self._account(claims)
        except TokenRefused as problem:
            raise Unauthorized("Unauthorized") from problem
        return user, audiences

    def known(self, token: str) -> User | None:
        """Return the user of a cached token that needs no further check; None for other tokens."""
        cached = self._read.get(token)
        return cached if isinstance(cached, User) else None

    def _cached_claims(self, token: str) -> User | ServiceAccountClaims:
        claims = self._read.get(token)
        if claims is None:
            claims = self._read[token] = self._authority.read(token)
            if len(self._read) > _REMEMBERED:
                self._read.popitem(last=False)
        else:
            self._read.move_to_end(token)
        return claims

    async def _account(self, claims: ServiceAccountClaims) -> User:
        """Return the user for a service account token.

        Raises:
            TokenEnded: the token is not valid now, or its account or bound object was deleted.
        """
        now_ns = self._wall_ns()
        # Both limits have go-jose's leeway of a minute, for clocks that differ.
        if now_ns + _LEEWAY_NS < claims.not_before_s * 10**9:
            raise TokenEnded("service account token is not valid yet")
        if now_ns - _LEEWAY_NS > claims.expires_s * 10**9:
            raise TokenEnded("service account token has expired")
        account = await self._find("serviceaccounts", claims.namespace, claims.name)
        if account is None or uid_of(account) != claims.uid:
            raise TokenEnded("the service account of the token does not exist any more")
        if _is_deleted(account, now_ns):
            raise TokenEnded(f"service account {claims.namespace}/{claims.name} has been deleted")
        extra: tuple[tuple[str, str], ...] = ()
        if claims.id:
            extra = (("authentication.kubernetes.io/credential-id", f"JTI={claims.id}"),)
        if claims.bound is not None:
            await self._check_bound(claims.namespace, claims.bound, now_ns)
        for named in (claims.bound, claims.node):
            if named is not None and named.kind in {"Pod", "Node"}:
                kind = f"authentication.kubernetes.io/{named.kind.lower()}"
                extra = (*extra, (f"{kind}-name", named.name))
                extra = (*extra, (f"{kind}-uid", named.uid)) if named.uid else extra
        return service_account_user(claims.namespace, claims.name, claims.uid, extra)

    async def _check_bound(self, namespace: str, bound: BoundObject, now_ns: int) -> None:
        resource, bound_namespace = (
            f"{bound.kind.lower()}s",
            "" if bound.kind == "Node" else namespace,
        )
        obj = await self._find(resource, bound_namespace, bound.name)
        if obj is None or uid_of(obj) != bound.uid:
            raise TokenEnded(f"the {bound.kind} of the token does not exist any more")
        if _is_deleted(obj, now_ns):
            raise TokenEnded(f"the {bound.kind} of the token has been deleted")


def _is_deleted(obj: Object, now_ns: int) -> bool:
    deleted = obj["metadata"].get("deletionTimestamp")
    return deleted is not None and parse_time(deleted) + _LEEWAY_NS < now_ns


def _quoted_list(audiences: Sequence[str]) -> str:
    return f"[{' '.join(map(json.dumps, audiences))}]"
