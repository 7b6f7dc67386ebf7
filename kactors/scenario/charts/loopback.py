"""Runs a client of Kubernetes, and answers its requests on a loopback port while it runs."""

import json
import secrets  # noqa: TID251 - other users of the machine must not guess the token
import selectors
import socket
import subprocess
import time  # noqa: TID251 - the client is a real process
from base64 import b64encode
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, suppress
from functools import partial
from http import HTTPStatus
from pathlib import Path
from tempfile import TemporaryFile
from typing import Final

from kactors.api.objects import Object
from kactors.console.redaction.passwords import REDACTED
from kactors.system.signals import uninterrupted
from kactors.transport.http.messages import MalformedMessage, Request, head_of
from kactors.transport.http.server import HttpLimits, RequestParser

Answer = Callable[[str, str], Object | None]
"""Takes the target and the ``Accept`` header of a GET; returns None if nothing is there."""

#: The file with the address and the token, in the client's working directory.
KUBECONFIG: Final = "kactors-kubeconfig"
_LIMITS: Final = HttpLimits(head_bytes=1 << 16, body_bytes=0)
#: A pipe would not show the client's end: a script around it may close or hand on its streams.
_POLL_S: Final = 0.01


def run_client(
    command: Sequence[str],
    folder: Path,
    environment: Mapping[str, str],
    answer: Answer,
    timeout: float,
) -> subprocess.CompletedProcess[bytes]:
    """Run a command in a private folder. Neither it nor the port outlives the call.

    Raises:
        OSError, subprocess.TimeoutExpired: the command does not start, or does not end in time.
    """
    deadline = time.monotonic() + timeout
    variables = {**environment, "KUBECONFIG": str(folder / KUBECONFIG)}
    with ExitStack() as stack:
        selector = stack.enter_context(selectors.DefaultSelector())
        port = _Port(selector, stack, answer, timeout)
        (folder / KUBECONFIG).touch(0o600)
        (folder / KUBECONFIG).write_text(port.kubeconfig(), encoding="utf-8")
        output = stack.enter_context(TemporaryFile(dir=folder))
        errors = stack.enter_context(TemporaryFile(dir=folder))
        with uninterrupted():
            process = stack.enter_context(
                subprocess.Popen(  # noqa: S603 - the user's own program, without a shell
                    command,
                    cwd=folder,
                    env=variables,
                    stdin=subprocess.DEVNULL,
                    stdout=output,
                    stderr=errors,
                )
            )
            stack.callback(process.wait)  # after Ctrl-C, Popen itself waits only for a moment
            stack.callback(process.kill)
        while process.poll() is None:
            if time.monotonic() > deadline:
                raise subprocess.TimeoutExpired(command, timeout)
            for key, _ in selector.select(_POLL_S):
                key.data()
        output.seek(0)
        errors.seek(0)
        text = errors.read().replace(port.token.encode(), REDACTED.encode())
        return subprocess.CompletedProcess(command, process.returncode, output.read(), text)


class _Port:
    """An HTTP server for GET requests with a token.

    `http.server` would need a thread for each open connection, and the answers come from a
    simulation, which has only one.
    """

    def __init__(
        self, selector: selectors.BaseSelector, stack: ExitStack, answer: Answer, timeout: float
    ) -> None:
        self.token = secrets.token_hex()
        self._selector, self._stack, self._answer, self._timeout = selector, stack, answer, timeout
        self._listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        self._listener.setblocking(False)
        selector.register(self._listener, selectors.EVENT_READ, self._accept)

    def kubeconfig(self) -> str:
        """Return the client's configuration.

        The token is in the URL, from which Go makes basic authentication: client-go sends the
        credentials of a kubeconfig's user only over TLS.
        """
        server = f"http://helm:{self.token}@127.0.0.1:{self._listener.getsockname()[1]}"
        config = {
            "clusters": [{"name": "kactors", "cluster": {"server": server}}],
            "contexts": [{"name": "kactors", "context": {"cluster": "kactors"}}],
            "current-context": "kactors",
        }
        return json.dumps(config)

    def _accept(self) -> None:
        with suppress(BlockingIOError, ConnectionError):
            client = self._stack.enter_context(self._listener.accept()[0])
            client.settimeout(self._timeout)
            read = partial(self._read, client, RequestParser(_LIMITS))
            self._selector.register(client, selectors.EVENT_READ, read)

    def _read(self, client: socket.socket, parser: RequestParser) -> None:
        with suppress(ConnectionError, MalformedMessage):
            if self._serve(client, parser):
                return
        self._selector.unregister(client)
        client.close()

    def _serve(self, client: socket.socket, parser: RequestParser) -> bool:
        """Answer the requests that have arrived; return whether the connection stays open."""
        data = client.recv(_LIMITS.head_bytes)
        parser.feed(data)
        while parser.requests:
            status, document = self._respond(parser.requests.popleft())
            client.sendall(_response(status, document))
            if status not in {HTTPStatus.OK, HTTPStatus.NOT_FOUND}:
                return False
        return bool(data)

    def _respond(self, request: Request) -> tuple[HTTPStatus, Object | None]:
        credentials = b"Basic " + b64encode(f"helm:{self.token}".encode())
        if not secrets.compare_digest(request.header(b"authorization").encode(), credentials):
            return HTTPStatus.UNAUTHORIZED, None
        if request.method != "GET":
            return HTTPStatus.METHOD_NOT_ALLOWED, None
        document = self._answer(request.target, request.header(b"accept"))
        return HTTPStatus.NOT_FOUND if document is None else HTTPStatus.OK, document


def _response(status: HTTPStatus, document: Object | None) -> bytes:
    media_type = "application/json"
    if document and document.get("kind") == "APIGroupDiscoveryList":
        media_type += ";g={};v={};as=APIGroupDiscoveryList".format(
            *document["apiVersion"].split("/")
        )
    body = b"" if document is None else json.dumps(document, default=str).encode()
    headers = [(b"content-type", media_type.encode()), (b"content-length", b"%d" % len(body))]
    return head_of(status, headers) + body
