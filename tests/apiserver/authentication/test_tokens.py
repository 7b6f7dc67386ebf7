"""Tests of tokens and of what they prove."""

from collections.abc import Awaitable, Callable, Mapping
from types import MappingProxyType

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.asymmetric.rsa import generate_private_key
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
)

from kactors.api.errors import Unauthorized
from kactors.api.objects import Object
from kactors.apiserver.authentication.authenticator import Authenticator
from kactors.apiserver.authentication.tokens import (
    BoundObject,
    ServiceAccountClaims,
    TokenAuthority,
)
from kactors.apiserver.authentication.user import (
    ANONYMOUS,
    User,
    admin_user,
    node_of,
    node_user,
)
from kactors.apiserver.errors import BadServerConfig, TokenRefused
from kactors.runtime.sim import run

AUTHORITY = TokenAuthority.from_seed(1)
NOW_S = 1_800_000_000
FORM = (Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())


def claims(**changes: object) -> ServiceAccountClaims:
    """Return what a token of the account team/web says."""
    said = {
        "namespace": "team",
        "name": "web",
        "uid": "u1",
        "expires_s": NOW_S + 3600,
        "audiences": (AUTHORITY.issuer,),
        **changes,
    }
    return ServiceAccountClaims(**said)  # type: ignore[arg-type]


def account_token(**changes: object) -> str:
    """Return a token of the account team/web."""
    return AUTHORITY.for_service_account(claims(**changes), now_s=NOW_S)


def finding(objects: Mapping[str, Object]) -> Callable[[str, str, str], Awaitable[Object | None]]:
    """Return a lookup that knows objects by ``resource_name``."""

    async def find(resource: str, namespace: str, name: str) -> Object | None:
        return objects.get(f"{resource}_{name}")

    return find


ACCOUNT: Object = {"metadata": {"name": "web", "namespace": "team", "uid": "u1"}}


def who(
    token: str,
    objects: Mapping[str, Object] = MappingProxyType({}),
    *,
    now_s: int = NOW_S,
    anonymous: bool = True,
) -> User:
    """Return the user of a token at some time, in a cluster with some objects."""
    authenticator = Authenticator(
        AUTHORITY, finding(objects), lambda: now_s * 10**9, anonymous=anonymous
    )
    found: User = run(authenticator.authenticate, token)
    return found


def test_the_same_seed_issues_the_same_tokens() -> None:
    """Tokens of a simulated cluster depend on its seed alone."""
    token = AUTHORITY.for_user(admin_user())

    assert TokenAuthority.from_seed(1).for_user(admin_user()) == token
    assert TokenAuthority.from_seed(2).for_user(admin_user()) != token


def test_what_was_said_is_read() -> None:
    """A token identifies its user, whichever kind it is."""
    bound = BoundObject("Pod", "web-1", "p1")

    assert AUTHORITY.read(AUTHORITY.for_user(node_user("n1"))) == node_user("n1")
    assert AUTHORITY.read(account_token(bound=bound)) == claims(bound=bound)


@pytest.mark.parametrize(
    "token",
    [
        "garbage",
        "a.b.c",
        TokenAuthority.from_seed(2).for_user(admin_user()),
        TokenAuthority.from_seed(1, issuer="https://elsewhere").for_user(admin_user()),
        AUTHORITY.for_user(admin_user())[:-4] + "AAAA",
    ],
)
def test_what_was_not_issued_here_is_refused(token: str) -> None:
    """Garbage, another cluster's key, another issuer, and changed tokens prove nothing."""
    with pytest.raises(TokenRefused):
        AUTHORITY.read(token)
    with pytest.raises(Unauthorized):
        who(token)


@pytest.mark.parametrize(
    ("key", "algorithm"),
    [
        (Ed25519PrivateKey.from_private_bytes(bytes(32)), "EdDSA"),
        (ec.derive_private_key(7, ec.SECP256R1()), "ES256"),
    ],
)
def test_keys_come_from_files(
    key: Ed25519PrivateKey | ec.EllipticCurvePrivateKey, algorithm: str
) -> None:
    one, two = (TokenAuthority.from_pem(key.private_bytes(*FORM)) for _ in range(2))

    token = one.for_user(admin_user())

    assert two.read(token) == admin_user()
    (public,) = jwt.PyJWKSet.from_dict(two.public_keys()).keys
    assert jwt.get_unverified_header(token)["kid"] == public.key_id
    assert jwt.decode(token, public, algorithms=[algorithm])["sub"] == admin_user().name


def test_a_key_that_signs_no_tokens_is_said_to_be_something_else() -> None:
    """RSA, another curve, and what is no key at all."""
    others = (generate_private_key(65537, 2048), ec.derive_private_key(7, ec.SECP384R1()))
    for wrong in (b"no key", *(other.private_bytes(*FORM) for other in others)):
        with pytest.raises(BadServerConfig):
            TokenAuthority.from_pem(wrong)


def test_no_token_is_anonymous_or_nobody() -> None:
    """A request without credentials is anonymous, unless the cluster refuses such requests."""
    assert who("") == ANONYMOUS
    with pytest.raises(Unauthorized):
        who("", anonymous=False)


def test_a_service_account_is_a_user_in_groups() -> None:
    found = who(account_token(), {"serviceaccounts_web": ACCOUNT})

    assert found.name == "system:serviceaccount:team:web"
    assert found.groups == (
        "system:serviceaccounts",
        "system:serviceaccounts:team",
        "system:authenticated",
    )


@pytest.mark.parametrize(
    ("now_s", "account", "changes"),
    [
        (NOW_S + 3661, ACCOUNT, {}),
        (NOW_S - 61, ACCOUNT, {}),
        (NOW_S, None, {}),
        (NOW_S, {"metadata": {"uid": "u2"}}, {}),
        (NOW_S, ACCOUNT, {"audiences": ("https://vault",)}),
        (NOW_S, ACCOUNT, {"bound": BoundObject("Pod", "web-1", "p1")}),
    ],
    ids=["expired", "not-yet-valid", "account-gone", "account-made-anew", "for-others", "pod-gone"],
)
def test_a_token_counts_only_while_what_it_says_is_so(
    now_s: int, account: Object | None, changes: dict[str, object]
) -> None:
    """It ends with its time, its account and its pod, and works only where it is meant for."""
    objects = {} if account is None else {"serviceaccounts_web": account}
    with pytest.raises(Unauthorized):
        who(account_token(**changes), objects, now_s=now_s)


@pytest.mark.parametrize("now_s", [NOW_S - 60, NOW_S + 3660])
def test_clocks_may_differ_by_a_minute(now_s: int) -> None:
    assert who(account_token(), {"serviceaccounts_web": ACCOUNT}, now_s=now_s).name.endswith("web")


def test_a_token_bound_to_a_pod_ends_a_minute_after_the_pod_had_to() -> None:
    """Containers that are shutting down can still speak."""
    bound = account_token(bound=BoundObject("Pod", "web-1", "p1"))
    alive: Object = {"metadata": {"name": "web-1", "uid": "p1"}}
    dying: Object = {"metadata": {**alive["metadata"], "deletionTimestamp": "2027-01-15T08:00:00Z"}}

    found = who(bound, {"serviceaccounts_web": ACCOUNT, "pods_web-1": alive})

    assert dict(found.extra)["authentication.kubernetes.io/pod-name"] == "web-1"
    objects = {"serviceaccounts_web": ACCOUNT, "pods_web-1": dying}
    assert who(bound, objects, now_s=NOW_S + 60).uid == "u1"
    with pytest.raises(Unauthorized):
        who(bound, objects, now_s=NOW_S + 61)


def test_nodes_are_known_by_name_and_group() -> None:
    """A name alone makes no node."""
    assert node_of(node_user("n1")) == "n1"
    assert node_of(User("system:node:n1")) == ""
    assert node_of(User("n1", ("system:nodes",))) == ""


def test_a_simulated_token_is_that_of_pyjwt_and_another_replica_reads_it():
    key, user = Ed25519PrivateKey.from_private_bytes(bytes(32)), User("zoë", ("a", "b"))
    token = TokenAuthority(key).for_user(user)
    to_jwk = jwt.get_algorithm_by_name("EdDSA").to_jwk
    private, public = (jwt.PyJWK.from_json(to_jwk(one)) for one in (key, key.public_key()))
    signed = jwt.decode(token, public, ["EdDSA"])

    assert token == jwt.encode(signed, private, "EdDSA", jwt.get_unverified_header(token))
    assert TokenAuthority(key).read(token) == user


def test_a_token_ends_although_a_finalizer_holds_its_account() -> None:
    held = {"metadata": {**ACCOUNT["metadata"], "deletionTimestamp": "2027-01-15T08:00:00Z"}}
    assert who(account_token(), {"serviceaccounts_web": held}, now_s=NOW_S + 60).uid == "u1"
    with pytest.raises(Unauthorized):
        who(account_token(), {"serviceaccounts_web": held}, now_s=NOW_S + 61)
