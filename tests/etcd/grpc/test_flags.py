"""The flags for clients mean what they mean to etcd."""

import ssl
from datetime import UTC, datetime
from pathlib import Path

import pytest

from kactors.etcd.grpc.flags import front_of
from kactors.transport.ca import Authority


@pytest.mark.parametrize("client_cert_auth", [False, True])
def test_a_trusted_ca_makes_client_certificates_mandatory(
    tmp_path: Path, client_cert_auth: bool
) -> None:
    now = datetime(2025, 1, 1, tzinfo=UTC)
    authority = Authority.create("test", now=now)
    authority.save(tmp_path)
    authority.issue("m1", now=now).save(tmp_path)
    cert, key, ca = (tmp_path / name for name in ("m1.crt", "m1.key", "ca.crt"))
    front = front_of("https://m1:2379", cert, key, ca, client_cert_auth=client_cert_auth)
    assert front is not None
    assert front.tls is not None
    assert front.tls.verify_mode is ssl.CERT_REQUIRED
    assert front.users_by_certificate is client_cert_auth
