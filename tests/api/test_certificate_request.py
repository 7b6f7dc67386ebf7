"""Certificate requests as Go reads them."""

from base64 import b64encode

import pytest

from kactors.api.validation.certificates import (
    MalformedCertificateRequest,
    parse_certificate_request,
)

#: Signed by SHA-1. Source: test/integration/etcd/data.go of Kubernetes.
BY_SHA1 = """\
-----BEGIN CERTIFICATE REQUEST-----
MIIByjCCATMCAQAwgYkxCzAJBgNVBAYTAlVTMRMwEQYDVQQIEwpDYWxpZm9ybmlh
MRYwFAYDVQQHEw1Nb3VudGFpbiBWaWV3MRMwEQYDVQQKEwpHb29nbGUgSW5jMR8w
HQYDVQQLExZJbmZvcm1hdGlvbiBUZWNobm9sb2d5MRcwFQYDVQQDEw53d3cuZ29v
Z2xlLmNvbTCBnzANBgkqhkiG9w0BAQEFAAOBjQAwgYkCgYEApZtYJCHJ4VpVXHfV
IlstQTlO4qC03hjX+ZkPyvdYd1Q4+qbAeTwXmCUKYHThVRd5aXSqlPzyIBwieMZr
WFlRQddZ1IzXAlVRDWwAo60KecqeAXnnUK+5fXoTI/UgWshre8tJ+x/TMHaQKR/J
cIWPhqaQhsJuzZbvAdGA80BLxdMCAwEAAaAAMA0GCSqGSIb3DQEBBQUAA4GBAIhl
4PvFq+e7ipARgI5ZM+GZx6mpCz44DTo0JkwfRDf+BtrsaC0q68eTf2XhYOsq4fkH
Q0uA0aVog3f5iJxCa3Hp5gxbJQ6zV6kJ0TEsuaaOhEko9sdpCoPOnRBm2i/XRD2D
6iNh8f8z0ShGsFqjDgFHyF3o+lUyj+UC6H1QW7bn
-----END CERTIFICATE REQUEST-----
"""


def signing(text: str) -> dict:
    return {"spec": {"request": b64encode(text.encode()).decode()}}


def test_a_request_may_be_signed_by_sha1() -> None:
    assert "www.google.com" in parse_certificate_request(signing(BY_SHA1)).subject.rfc4514_string()


def test_a_signature_of_another_key_is_refused() -> None:
    lines = BY_SHA1.splitlines()
    lines[-2] = ("B" if lines[-2][0] == "A" else "A") + lines[-2][1:]
    with pytest.raises(MalformedCertificateRequest, match="the signature is not the key's"):
        parse_certificate_request(signing("\n".join(lines)))


def test_the_block_may_begin_on_any_line_but_only_at_its_start() -> None:
    assert parse_certificate_request(signing(f"Certificate Request:\n{BY_SHA1}"))
    with pytest.raises(MalformedCertificateRequest, match="PEM block type"):
        parse_certificate_request(signing(f" {BY_SHA1}"))
