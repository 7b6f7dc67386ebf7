"""Bodies in protobuf, as kubectl 1.37 sends them."""

from base64 import b64decode
from contextlib import suppress
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.api.errors import BadRequest
from kactors.apiserver.http.protobuf import decode_protobuf

DEPLOYMENT = (
    "azhzAAoVCgdhcHBzL3YxEgpEZXBsb3ltZW50ErIBChsKAWQSABoAIgAqADIAOABCAFoICgNhcHASAWQShAEIAhIKCggK"
    "A2FwcBIBZBpsChoKABIAGgAiACoAMgA4AEIAWggKA2FwcBIBZBJOEjAKBW5naW54EgduZ2lueDoxKgAyCgoAEAAYUCIA"
    "KgBCAGoAcgCAAQCIAQCQAQCiAQAaADIAQgBKAFIAWABgAGgAggEAigEAmgEAwgEAIgIKACgAOAAaDAgAEAAYACAAKAA4"
    "ABoAIgA="
)
BODIES = {
    "a Secret": (
        "azhzAAoMCgJ2MRIGU2VjcmV0Eh0KEQoBcxIAGgAiACoAMgA4AEIAEgYKAWsSAXYaABoAIgA=",
        {"metadata": {"name": "s"}, "data": {"k": "dg=="}},
    ),
    "quantities": (
        (
            "azhzAAoTCgJ2MRINUmVzb3VyY2VRdW90YRIwChEKAXESABoAIgAqADIAOABCABIZCgoKA2NwdRIDCgExCgsKBHBvZHMS"
            "AwoBMhoAGgAiAA=="
        ),
        {"metadata": {"name": "q"}, "spec": {"hard": {"cpu": "1", "pods": "2"}}, "status": {}},
    ),
    "a number or a text": (
        (
            "azhzAAogCglwb2xpY3kvdjESE1BvZERpc3J1cHRpb25CdWRnZXQSNgoRCgFwEgAaACIAKgAyADgAQgASFQoJCAEQABoD"
            "NTAlEggKBgoBYRIBYhoKCAAYACAAKAAwABoAIgA="
        ),
        {
            "metadata": {"name": "p"},
            "spec": {"minAvailable": "50%", "selector": {"matchLabels": {"a": "b"}}},
            "status": {
                "disruptionsAllowed": 0,
                "currentHealthy": 0,
                "desiredHealthy": 0,
                "expectedPods": 0,
            },
        },
    ),
    "fields that JSON has a level higher": (
        (
            "azhzAAofChRuZXR3b3JraW5nLms4cy5pby92MRIHSW5ncmVzcxJEChEKAWkSABoAIgAqADIAOABCABIrGikKB2Zvby5j"
            "b20SHgocChoKAS8SDSILCgNzdmMSBAoAEFAaBlByZWZpeBoCCgAaACIA"
        ),
        {
            "metadata": {"name": "i"},
            "spec": {
                "rules": [
                    {
                        "host": "foo.com",
                        "http": {
                            "paths": [
                                {
                                    "path": "/",
                                    "pathType": "Prefix",
                                    "backend": {"service": {"name": "svc", "port": {"number": 80}}},
                                }
                            ]
                        },
                    }
                ]
            },
            "status": {"loadBalancer": {}},
        },
    ),
}


@pytest.mark.parametrize("name", BODIES)
def test_a_body_says_what_its_json_would(name: str) -> None:
    """Fields that JSON leaves out when they are empty are left out."""
    body, expected = BODIES[name]
    found = decode_protobuf(b64decode(body))
    del found["apiVersion"], found["kind"]
    assert found == expected


def test_a_deployment_is_read() -> None:
    """Lists, maps, numbers and what is within them."""
    found: Any = decode_protobuf(b64decode(DEPLOYMENT))
    assert (found["apiVersion"], found["kind"]) == ("apps/v1", "Deployment")
    assert found["spec"]["replicas"] == 2
    assert found["spec"]["selector"] == {"matchLabels": {"app": "d"}}
    (container,) = found["spec"]["template"]["spec"]["containers"]
    assert container == {
        "name": "nginx",
        "image": "nginx:1",
        "ports": [{"containerPort": 80}],
        "resources": {},
    }


@pytest.mark.slow
@given(st.data())
def test_any_bytes_end_in_an_object_or_in_a_refusal(data: st.DataObject) -> None:
    body = bytearray(b64decode(DEPLOYMENT))
    for _ in range(data.draw(st.integers(1, 8))):
        place = data.draw(st.integers(4, len(body) - 1))
        body[place] = data.draw(st.integers(0, 255))
    end = data.draw(st.integers(4, len(body)))
    with suppress(BadRequest):
        assert isinstance(decode_protobuf(bytes(body[:end])), dict)
