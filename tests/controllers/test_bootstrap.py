"""Tests of the tokens with which nodes join."""

import json
from base64 import b64encode, urlsafe_b64decode

import pytest

from kactors.api.objects import Object
from kactors.api.times import format_time
from kactors.controllers.bootstrap import (
    BootstrapSigner,
    TokenCleaner,
    detached_signature,
    signing_token,
)
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import at, make


def token(name: str, **data: str) -> Object:
    """Return the Secret of a token."""
    parts = {"token-id": name, "token-secret": "s" * 16, **data}
    encoded = {key: b64encode(text.encode()).decode() for key, text in parts.items()}
    kind = "bootstrap.kubernetes.io/token"
    return make("v1", "Secret", f"bootstrap-token-{name}", namespace="kube-system", data=encoded,
                type=kind)  # fmt: skip


SONG = "Hello from the other side. I must have called a thousand times."
PASSCODE = "my voice is my passcode"
SIGNED = "eyJhbGciOiJIUzI1NiIsImtpZCI6ImFiYzEyMyJ9..QSxpUG7Q542CirTI2ECPSZjvBOJURUW5a7XqFpNI958"


@pytest.mark.parametrize(
    ("content", "token_id", "secret", "expected"),
    [
        (SONG, "joshua", PASSCODE, "VShe2taLd-YTrmWuRkcL_8QTNDHYxQIEBsAYYiIj1_8"),
        ("", "joshua", PASSCODE, "7Ui1ALizW4jXphVUB7xUqC9vLYLL9RZeOFfVLoB7Tgk"),
        (SONG, "joshua", "", "UfkqvDGiIFxrMnFseDj9LYJOLNrvjW8aHhF71mvvAs8"),
        ("payload", "abc123", "tokenSecret", SIGNED.rpartition(".")[2]),
    ],
)
def test_a_signature_is_the_one_that_kubeadm_expects(
    content: str, token_id: str, secret: str, expected: str
) -> None:
    """``TestComputeDetachedSignature``: a JWS whose payload is sent apart."""
    header, payload, signature = detached_signature(content, token_id, secret).split(".")
    assert (payload, signature) == ("", expected)
    described = json.loads(urlsafe_b64decode(header + "=="))
    assert described == {"alg": "HS256", "kid": token_id}


@pytest.mark.parametrize(
    ("name", "data", "signs"),
    [
        ("abcdef", {}, True),
        ("abcdefgh", {}, False),
        ("abcdef", {"token-id": "other1"}, False),
        ("abcdef", {"token-id": ""}, False),
        ("abcdef", {"token-secret": ""}, False),
        ("abcdef", {"usage-bootstrap-signing": "false"}, False),
        ("abcdef", {"usage-bootstrap-signing": ""}, False),
        ("abcdef", {"expiration": format_time(at(60))}, True),
        ("abcdef", {"expiration": "2023-11-14T23:14:20+01:00"}, True),
        ("abcdef", {"expiration": format_time(at(0))}, False),
        ("abcdef", {"expiration": "tomorrow"}, False),
    ],
)
def test_a_token_signs_if_all_about_it_is_right(
    name: str, data: dict[str, str], *, signs: bool
) -> None:
    """``TestValidateSecretForSigning``: its name, its parts, its use and its end."""
    secret = token(name, **{"usage-bootstrap-signing": "true", **data})
    assert signing_token(secret, at(0)) == ((name, "s" * 16) if signs else None)


@pytest.mark.parametrize(
    ("before", "signs", "after"),
    [
        ({}, True, {"jws-kubeconfig-abc123": SIGNED}),
        ({"jws-kubeconfig-abc123": SIGNED}, True, {"jws-kubeconfig-abc123": SIGNED}),
        ({"jws-kubeconfig-abc123": "old"}, True, {"jws-kubeconfig-abc123": SIGNED}),
        ({"jws-kubeconfig-abc123": "old"}, False, {}),
    ],
)
def test_signatures_are_written_only_if_they_change(
    before: dict[str, str], after: dict[str, str], *, signs: bool
) -> None:
    """``TestSimpleSign`` and its siblings."""
    with ControlPlane() as plane:
        if signs:
            use = {"token-secret": "tokenSecret", "usage-bootstrap-signing": "true"}
            plane.create("secrets", token("abc123", **use))
        info = make("v1", "ConfigMap", "cluster-info", namespace="kube-public",
                    data={"kubeconfig": "payload", **before})  # fmt: skip
        plane.create("configmaps", info)
        plane.run(BootstrapSigner)
        plane.settle()
        found = plane.objects("configmaps")["kube-public/cluster-info"]["data"]
        assert found == {"kubeconfig": "payload", **after}
        (server,) = plane.servers.values()
        writes = [request for request in server.requests if request.verb == "update"]
        assert len(writes) == (before != after)


def test_tokens_that_may_sign_do_until_they_end() -> None:
    signs = {"usage-bootstrap-signing": "true"}
    with ControlPlane() as plane:
        plane.run(BootstrapSigner, TokenCleaner)
        now_ns = plane.world.hosts["kcm"].machine.clock.wall_ns()
        end = format_time(now_ns + 60 * 10**9)
        for secret in (token("aaaaaa", **signs), token("bbbbbb"),
                     token("cccccc", **signs, expiration=end)):  # fmt: skip
            plane.create("secrets", secret)
        data = {"kubeconfig": "text", "jws-kubeconfig-old": "x"}
        plane.create("configmaps", make("v1", "ConfigMap", "cluster-info", namespace="kube-public",
                                        data=data))  # fmt: skip
        plane.settle()

        def signatures() -> set[str]:
            return set(plane.objects("configmaps")["kube-public/cluster-info"]["data"])

        assert signatures() == {"kubeconfig", "jws-kubeconfig-aaaaaa", "jws-kubeconfig-cccccc"}
        plane.settle(60.0)
        assert len(plane.objects("secrets")) == 2
        assert signatures() == {"kubeconfig", "jws-kubeconfig-aaaaaa"}
