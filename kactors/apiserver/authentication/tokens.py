"""Bearer tokens: JSON web tokens, signed by the cluster.

Two kinds are issued: of service accounts, with the claims of upstream's bound tokens; and of the
cluster's components and nodes, which stand for the client certificates that upstream gives them
(subject and groups, no expiry).

Live clusters sign with ES256, as upstream's do: other services that read tokens know it. Simulated
ones sign with Ed25519. Its signature depends on nothing but the key and the text, so that a cluster
whose key comes from a seed issues the same tokens in every run. Anybody can compute those, so a
simulated cluster behind a real port has a random key, whose tokens have the same lengths.

Source: ``pkg/serviceaccount/claims.go`` and ``jwt.go`` of Kubernetes.
"""

import hashlib
import json
from base64 import urlsafe_b64encode
from functools import cached_property
from typing import Any, Final

import attrs
from cryptography.hazmat.primitives.asymmetric.ec import SECP256R1, EllipticCurvePrivateKey
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
lazy import jwt
lazy from cryptography.hazmat.primitives.serialization import (
    Encoding,
    PublicFormat,
    load_pem_private_key,
)
lazy from jwt import PyJWK

from kactors.api.objects import Object
from kactors.apiserver.authentication.user import User
from kactors.apiserver.errors import BadServerConfig, TokenRefused
from kactors.interpreter import classes

DEFAULT_ISSUER: Final = "https://kubernetes.default.svc.cluster.local"
_PRIVATE: Final = "kubernetes.io"
_ISSUED_MAX: Final = 1000


@classes.frozen
class BoundObject:
    """The object that a token is bound to; the token becomes invalid when it is deleted."""

    kind: str
    name: str
    uid: str


@classes.frozen
class ServiceAccountClaims:
    """The claims of a service account token.

    Attributes:
        namespace, name, uid: identify the service account.
        bound: the object that the token is bound to, or None.
        expires_s: the expiry time, in seconds since the epoch.
        audiences: the services that accept the token.
        id: the token's unique ID; empty in tokens of earlier releases.
        node: the node of the pod that the token is bound to; its UID is empty if the node did not
            exist.
        not_before_s: the time from which a token that was read is valid.
    """

    namespace: str
    name: str
    uid: str
    expires_s: int
    audiences: tuple[str, ...]
    bound: BoundObject | None = None
    id: str = ""
    node: BoundObject | None = None
    not_before_s: int = attrs.field(default=0, eq=False)


class TokenAuthority:
    """Issues and verifies the tokens of one cluster.

    Args:
        key: the private key that signs tokens.
        issuer: identifies the cluster in tokens, and is their default audience.
    """

    def __init__(
        self, key: Ed25519PrivateKey | EllipticCurvePrivateKey, issuer: str = DEFAULT_ISSUER
    ) -> None:
        self.issuer = issuer
        self._key = key
        self._public = key.public_key()
        if isinstance(key, Ed25519PrivateKey):
            self._algorithm = "EdDSA"
            raw = key.public_key().public_bytes_raw()
        else:
            self._algorithm = "ES256"
            raw = self._public.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
        self._headers = {"kid": hashlib.sha256(raw).hexdigest()[:16]}
        #: The payloads of the first tokens that were signed here, which need no verification.
        self._issued: dict[str, bytes] = {}

    @classmethod
    def from_seed(cls, seed: int, issuer: str = DEFAULT_ISSUER) -> "TokenAuthority":
        """Return an authority whose key follows from a seed, for clusters without a real port."""
        text = f"kactors service account key {seed}"
        raw = hashlib.blake2b(text.encode(), digest_size=32).digest()
        return cls(Ed25519PrivateKey.from_private_bytes(raw), issuer)

    @classmethod
    def generate(cls) -> "TokenAuthority":
        """Return an authority with a new secret key, for a simulated cluster behind a real port."""
        return cls(Ed25519PrivateKey.generate())

    @classmethod
    def from_pem(cls, pem: bytes, issuer: str = DEFAULT_ISSUER) -> "TokenAuthority":
        """Return an authority with a private key in PEM format.

        Raises:
            BadServerConfig: the text contains no key for ES256 or Ed25519.
        """
        try:
            key = load_pem_private_key(pem, password=None)
        except (ValueError, TypeError) as problem:
            raise BadServerConfig(f"the key file holds no private key: {problem}") from problem
        if isinstance(key, Ed25519PrivateKey):
            return cls(key, issuer)
        if isinstance(key, EllipticCurvePrivateKey) and isinstance(key.curve, SECP256R1):
            return cls(key, issuer)
        raise BadServerConfig(
            f"the key file holds a {type(key).__name__}: make a key for ES256, for instance with "
            "`openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256`"
        )

    # Issuing ----------------------------------------------------------------------------------

    def for_user(self, user: User) -> str:
        """Return a token without expiry for a component, a node or a human user."""
        return self._sign_token({"iss": self.issuer, "sub": user.name, "groups": list(user.groups)})

    def for_service_account(self, claims: ServiceAccountClaims, *, now_s: int) -> str:
        """Return a service account token that is valid from ``now_s`` on."""
        private: dict[str, Any] = {
            "namespace": claims.namespace,
            "serviceaccount": {"name": claims.name, "uid": claims.uid},
        }
        if claims.bound is not None:
            bound = claims.bound
            private[bound.kind.lower()] = {"name": bound.name, "uid": bound.uid}
        if claims.node is not None:
            private["node"] = {"name": claims.node.name, "uid": claims.node.uid}
        signed: dict[str, Any] = {
            "aud": list(claims.audiences),
            "exp": claims.expires_s,
            "iat": now_s,
            "iss": self.issuer,
            _PRIVATE: private,
            "nbf": now_s,
            "sub": f"system:serviceaccount:{claims.namespace}:{claims.name}",
        }
        return self._sign_token({**signed, "jti": claims.id} if claims.id else signed)

    def reissue(self, token: str, origin: "TokenAuthority") -> str:
        """Return a token of this authority with the claims of one that ``origin`` has signed.

        Raises:
            TokenRefused: the signature is invalid.
        """
        return self._sign_token(json.loads(origin._verified_payload(token)))

    def _sign_token(self, claims: dict[str, Any]) -> str:
        if not isinstance(self._key, Ed25519PrivateKey):
            return jwt.encode(claims, self._signing_jwk, self._algorithm, self._headers)
        # PyJWT gives the same token, but loading it takes longer than all tokens of a simulation.
        payload = _compact_json(claims)
        signed = f"{self.prefix}{_base64(payload)}"
        token = f"{signed}.{_base64(self._key.sign(signed.encode()))}"
        if len(self._issued) < _ISSUED_MAX:
            self._issued[token] = payload
        return token

    @cached_property
    def prefix(self) -> str:
        """The text with which all tokens of this authority begin: their header and a dot."""
        header = {"alg": self._algorithm, **self._headers, "typ": "JWT"}
        return f"{_base64(_compact_json(header))}."

    def public_keys(self) -> Object:
        """Return the keys that verify the tokens, as a JSON Web Key Set."""
        jwk = self._as_jwk(self._public)
        return {"keys": [{"use": "sig", **jwk, **self._headers, "alg": self._algorithm}]}

    def _as_jwk(self, key: object) -> dict[str, Any]:
        return jwt.get_algorithm_by_name(self._algorithm).to_jwk(key, as_dict=True)

    @cached_property
    def _signing_jwk(self) -> "PyJWK":
        return jwt.PyJWK(self._as_jwk(self._key), self._algorithm)

    @cached_property
    def _verifying_jwk(self) -> "PyJWK":
        return jwt.PyJWK(self._as_jwk(self._public), self._algorithm)

    # Reading ----------------------------------------------------------------------------------

    def read(self, token: str) -> User | ServiceAccountClaims:
        """Verify a token's signature, but not its expiry, and return its claims.

        Raises:
            TokenRefused: the signature is invalid.
        """
        payload = self._issued.get(token) or self._verified_payload(token)
        claims = json.loads(payload)  # the cluster has signed it, so it is one of its own
        if claims["iss"] != self.issuer:
            raise TokenRefused(f"the token was issued by {claims['iss']!r}, not {self.issuer!r}")
        if _PRIVATE in claims:
            return _parse_account_claims(claims)
        return User(claims["sub"], tuple(claims["groups"]))

    def _verified_payload(self, token: str) -> bytes:
        try:  # Only the signature is checked: times count by the host's clock, not the machine's.
            payload: bytes = jwt.api_jws.decode(token, self._verifying_jwk, [self._algorithm])
        except jwt.PyJWTError as problem:
            raise TokenRefused(f"the token is not valid: {problem}") from problem
        return payload


def _compact_json(value: dict[str, Any]) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode()


def _base64(data: bytes) -> str:
    return urlsafe_b64encode(data).rstrip(b"=").decode()


def _parse_account_claims(claims: dict[str, Any]) -> ServiceAccountClaims:
    private = claims[_PRIVATE]
    account = private["serviceaccount"]
    bound = node = None
    for kind in ("Pod", "Secret", "Node"):
        if (claim := private.get(kind.lower())) is None:
            continue
        reference = BoundObject(kind, claim["name"], claim["uid"])
        if bound is None:
            bound = reference
        else:
            node = reference
    return ServiceAccountClaims(
        private["namespace"],
        account["name"],
        account["uid"],
        claims["exp"],
        tuple(claims["aud"]),
        bound,
        claims.get("jti", ""),
        node,
        claims.get("nbf", 0),
    )
