"""A bundle of authorities is parsed only when needed, and TLS verifies exactly as without that."""

import ssl

import pytest
import trustme

from kactors.actors import World
from kactors.programs.patches import authorities

TRUSTED, STRANGER = trustme.CA(), trustme.CA()


def in_program(function):
    results = []
    with World() as world:
        world.add_host("a").run_program(lambda: results.append(function()))
        world.run_for(1.0)
    return results[0]


@pytest.fixture
def bundle(tmp_path):
    """Return a large file with one authority, which a program has loaded before."""
    file = tmp_path / "bundle.pem"
    file.write_bytes(b"# a comment\n" * 2000 + TRUSTED.cert_pem.bytes())
    in_program(lambda: ssl.create_default_context(cafile=file))
    return file


def shake_hands(context, authority, then=lambda _client: None):
    serving = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("server").configure_cert(serving)
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = context.wrap_bio(down, up, server_hostname="server")
    then(client)
    for end in (client, serving.wrap_bio(up, down, server_side=True)):
        with pytest.raises(ssl.SSLWantReadError):
            end.do_handshake()
    client.do_handshake()
    return client.getpeercert()["subjectAltName"]


def test_a_context_without_connections_parses_nothing(bundle, monkeypatch):
    loads = []
    monkeypatch.setattr(authorities, "_load", lambda *arguments: loads.append(arguments))

    in_program(lambda: ssl.create_default_context(cafile=bundle))

    assert loads == []


def test_a_context_trusts_what_the_file_had_when_it_was_loaded(bundle):
    context = in_program(lambda: ssl.create_default_context(cafile=bundle))
    bundle.write_bytes(STRANGER.cert_pem.bytes())

    assert shake_hands(context, TRUSTED) == (("DNS", "server"),)
    with pytest.raises(ssl.SSLCertVerificationError):
        shake_hands(context, STRANGER)


def test_a_connection_that_changes_its_context_gets_the_authorities(bundle):
    context = in_program(lambda: ssl.create_default_context(cafile=bundle))

    def switch(client):
        client.context = context

    assert shake_hands(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), TRUSTED, switch)


def test_a_connection_trusts_authorities_that_are_loaded_before_its_handshake(bundle):
    def connect():
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        return shake_hands(context, TRUSTED, lambda _: context.load_verify_locations(bundle))

    assert in_program(connect)


def test_a_context_has_its_authorities_after_a_library_has_replaced_the_class(bundle, monkeypatch):
    context = in_program(lambda: ssl.create_default_context(cafile=bundle))
    monkeypatch.setattr(ssl, "SSLContext", type("Injected", (ssl.SSLContext,), {}))

    assert len(context.get_ca_certs()) == 1


def test_a_context_lists_its_authorities(bundle):
    assert in_program(lambda: len(ssl.create_default_context(cafile=bundle).get_ca_certs())) == 1


def test_a_broken_bundle_fails_each_time_that_it_is_loaded(bundle):
    bundle.write_bytes(b"# a comment\n" * 2000)

    def load():
        with pytest.raises(ssl.SSLError) as error:
            ssl.create_default_context(cafile=bundle)
        return error.value.reason

    assert in_program(load) == in_program(load) == "NO_CERTIFICATE_OR_CRL_FOUND"
