"""Tests of OpenID Connect discovery, and of streams that there are not."""

import json

import jwt
import pytest

from tests.apiserver.cluster import ADMIN, Api
from tests.apiserver.http.fronts import Http, play

pytestmark = pytest.mark.usefixtures("without_default_roles")


def test_others_can_verify_tokens() -> None:
    """With the keys at the address that the configuration names."""

    async def story(http: Http, _: Api) -> tuple[bytes, bytes]:
        found = await http.send("GET", "/.well-known/openid-configuration")
        keys = await http.send("GET", "/openid/v1/jwks")
        assert (found.status, keys.status) == (200, 200)
        assert keys.content_type == "application/jwk-set+json"
        return found.body, keys.body

    configuration, keys = map(json.loads, play(story))
    assert configuration["jwks_uri"] == "https://a1:6443/openid/v1/jwks"
    (key,) = jwt.PyJWKSet.from_dict(keys).keys
    assert jwt.get_unverified_header(ADMIN)["kid"] == key.key_id
    algorithms = configuration["id_token_signing_alg_values_supported"]
    claims = jwt.decode(ADMIN, key, algorithms=algorithms)
    assert claims["iss"] == configuration["issuer"]
    assert "d" not in keys["keys"][0], "the private key stays private"
