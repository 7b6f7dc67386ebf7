"""Reads the server and the credentials of a kubeconfig's current context."""

import base64
import json
import os
import ssl
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final
from urllib.parse import urlsplit

import attrs

from kactors.api.objects import Object
from kactors.bench.errors import BenchError
from kactors.bench.workloads.document import read_document
from kactors.cluster.live.data_directory import DataDirectory
from kactors.errors import KactorsError
from kactors.system.decoding import decode_text

#: Fields that change where requests go, or who sends them. To ignore one would be wrong.
_UNSUPPORTED: Final = ("proxy-url", "auth-provider", "username", "as", "as-groups")
_MALFORMED: Final = (AttributeError, LookupError, TypeError, ValueError)


@attrs.frozen(kw_only=True)
class Endpoint:
    """All that is needed to send requests to an API server.

    Attributes:
        prefix: the path before that of each request, as some gateways have one.
        tls: None for unencrypted connections.
    """

    host: str
    port: int
    prefix: str = ""
    tls: ssl.SSLContext | None = None
    server_name: str | None = None
    token: str = ""


@attrs.frozen
class Kubeconfig:
    """The cluster and the user of a file's current context."""

    file: Path
    _cluster: Object
    _user: Object

    @classmethod
    def read(cls, file: Path) -> "Kubeconfig":
        """Read a file, without running its credential plugin.

        Raises:
            BenchError: the file is not a kubeconfig, or needs something that is not supported.
        """
        config = read_document(file).value
        try:
            if not config.get("current-context"):
                raise BenchError(
                    f"{file} has no current-context: choose one with `kubectl config use-context`"
                )
            context = _entry(config, "context", config["current-context"])
            cluster = _entry(config, "cluster", context["cluster"])
            user = _entry(config, "user", context["user"]) if context.get("user") else {}
            address = urlsplit(cluster["server"])
            if address.scheme not in {"http", "https"} or not address.hostname or address.port == 0:
                raise BenchError(
                    f"{file}: the server {cluster['server']!r} is not a URL of HTTPS: give one "
                    "that begins with https://"
                )
            unsupported = [name for name in _UNSUPPORTED if cluster.get(name) or user.get(name)]
        except _MALFORMED as problem:
            raise BenchError(f"{file} is not a complete kubeconfig: {problem!r}") from problem
        if unsupported:
            raise BenchError(
                f"{file}: {unsupported[0]} is not supported: connect directly, with a token, a "
                "client certificate or an exec plugin"
            )
        return cls(file.absolute(), cluster, user)

    @property
    def server(self) -> str:
        """The URL of the API server."""
        return str(self._cluster["server"])

    @property
    def is_of_kactors(self) -> bool:
        """Whether this is the kubeconfig in a data directory of ``kactors up``, for its cluster."""
        data = DataDirectory(self.file.parent)
        try:
            endpoints = data.settings().https.values()
        except KactorsError:
            return False
        return self.file == data.kubeconfig and urlsplit(self.server).netloc in endpoints

    def endpoint(self) -> Endpoint:
        """Load the credentials, which may run the user's credential plugin.

        Raises:
            BenchError: a certificate, a key or a token cannot be read.
        """
        address = urlsplit(self.server)
        secure = address.scheme == "https"
        try:
            issued = self._run_plugin() if self._user.get("exec") else {}
            token = issued.get("token") or self._user.get("token") or ""
            if not token and self._user.get("tokenFile"):
                token = self._read(self._user["tokenFile"])
            return Endpoint(
                host=str(address.hostname),
                port=address.port or (443 if secure else 80),
                prefix=address.path.rstrip("/"),
                tls=self._tls(issued) if secure else None,
                server_name=self._cluster.get("tls-server-name") or None,
                # As client-go, which sends no credentials without encryption.
                token=token.strip() if secure else "",
            )
        except (OSError, subprocess.CalledProcessError, *_MALFORMED) as problem:
            raise BenchError(f"{self.file}: cannot load the credentials: {problem}") from problem

    def _tls(self, issued: Object) -> ssl.SSLContext:
        authority = self._pem(self._cluster, "certificate-authority")
        context = ssl.create_default_context(cadata=authority or None)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # as Go, which needs no key usage of a CA
        if self._cluster.get("insecure-skip-tls-verify") is True:
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        pair = [
            issued.get("clientCertificateData") or self._pem(self._user, "client-certificate"),
            issued.get("clientKeyData") or self._pem(self._user, "client-key"),
        ]
        if any(pair):
            with TemporaryDirectory(prefix="kactors-") as folder:  # OpenSSL takes only files
                Path(folder, "client.pem").write_text("\n".join(pair), encoding="utf-8")
                context.load_cert_chain(Path(folder, "client.pem"), password="")
        return context

    def _pem(self, entry: Object, name: str) -> str:
        """Return the text that an entry has inline or in a file; empty if it has neither."""
        if data := entry.get(f"{name}-data"):
            return base64.b64decode(data).decode()
        path = entry.get(name)
        return self._read(path) if path else ""

    def _read(self, path: str) -> str:
        """Return the text of a file, whose path may be relative to the kubeconfig."""
        return decode_text((self.file.parent / path).read_bytes())

    def _run_plugin(self) -> Object:
        """Return the status of the ExecCredential that the user's plugin prints."""
        plugin = self._user["exec"]
        request = {
            "apiVersion": plugin["apiVersion"],
            "kind": "ExecCredential",
            "spec": {"interactive": False},
        }
        variables = {entry["name"]: entry["value"] for entry in plugin.get("env") or ()}
        program = plugin["command"]
        printed = subprocess.run(  # noqa: S603 - the user's own kubeconfig names it
            [
                self.file.parent / program if "/" in program else program,
                *(plugin.get("args") or ()),
            ],
            env={**os.environ, **variables, "KUBERNETES_EXEC_INFO": json.dumps(request)},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            check=True,
        ).stdout
        return dict(json.loads(printed)["status"])


def _entry(config: Object, kind: str, name: str) -> Object:
    for entry in config.get(f"{kind}s") or ():
        if entry["name"] == name:
            return dict(entry[kind] or {})
    raise LookupError(f"there is no {kind} {name!r}")
