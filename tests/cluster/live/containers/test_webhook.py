"""An admission webhook whose program runs in a pod, behind a Service."""

import base64
import json
import sys
from itertools import count
from pathlib import Path

import pytest
import trio  # noqa: TID251 - processes are live
import trustme

from kactors.api.errors import ApiError
from kactors.api.objects import Object
from kactors.client.errors import ClientError
from kactors.client.rest import Client
from kactors.cluster.live.access import connect_to_cluster
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.manifests import apply
from tests.cluster.live.running import PATIENCE, up
from tests.cluster.live.test_up import persistently

pytestmark = [pytest.mark.slow, pytest.mark.live]

#: Serves a webhook that refuses everything red: ``server.py HOST PORT CERTIFICATE``.
SERVER = """
import json, ssl, sys
from http.server import BaseHTTPRequestHandler, HTTPServer

class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        asked = json.loads(self.rfile.read(int(self.headers["content-length"])))["request"]
        allowed = asked["object"]["data"]["color"] != "red"
        answer = {
            "apiVersion": "admission.k8s.io/v1",
            "kind": "AdmissionReview",
            "response": {"uid": asked["uid"], "allowed": allowed},
        }
        body = json.dumps(answer).encode()
        self.send_response(200)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

server = HTTPServer((sys.argv[1], int(sys.argv[2])), Handler)
context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
context.load_cert_chain(sys.argv[3])
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""
LABELS = {"app": "judge"}
CONTAINER = {"name": "judge", "image": "example.org/judge", "ports": [{"containerPort": 8443}]}
POD: Object = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "judge", "labels": LABELS},
    "spec": {"containers": [CONTAINER]},
}
SERVICE: Object = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "judge"},
    "spec": {"selector": LABELS, "ports": [{"port": 443, "targetPort": 8443}]},
}


def configuration(authority: trustme.CA) -> Object:
    """Return the configuration of the webhook."""
    bundle = base64.b64encode(authority.cert_pem.bytes()).decode()
    service = {"name": "judge", "namespace": "default"}
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": ["configmaps"],
    }
    hook = {
        "name": "judge.example.org",
        "clientConfig": {"service": service, "caBundle": bundle},
        "rules": [rule],
        "objectSelector": {"matchLabels": {"judged": "yes"}},
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    return {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": "judge"},
        "webhooks": [hook],
    }


def painted(name: str, color: str) -> Object:
    """Return a ConfigMap that the webhook judges."""
    metadata = {"name": name, "namespace": "default", "labels": {"judged": "yes"}}
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": metadata,
        "data": {"color": color},
    }


async def refusal(client: Client) -> ApiError:
    """Return the webhook's refusal, once its configuration counts and its program answers."""
    with trio.fail_after(PATIENCE):
        for number in count():
            try:
                await client.resource("configmaps").create(painted(f"red-{number}", "red"))
            except ApiError as problem:
                if "denied the request" in str(problem):
                    return problem
            except ClientError:
                pass
            await trio.sleep(0.2)
    raise AssertionError("the loop ends by returning")


@pytest.mark.nightly
def test_a_webhook_in_a_pod_judges_requests(tmp_path: Path) -> None:
    authority = trustme.CA(key_type=trustme.KeyType.RSA)
    issued = authority.issue_cert("judge.default.svc", key_type=trustme.KeyType.RSA)
    certificate, server = tmp_path / "certificate.pem", tmp_path / "server.py"
    certificate.write_bytes(issued.private_key_and_cert_chain_pem.bytes())
    server.write_text(SERVER)
    command = [sys.executable, str(server), "$(HOST)", "$(PORT)", str(certificate)]
    images = tmp_path / "images.yaml"
    images.write_text(json.dumps({"images": {"example.org/judge": {"command": command}}}))

    async def main() -> None:
        options = ("--masters", "1", "--nodes", "1", "--runtime", "process", "--images")
        async with up(tmp_path / "data", *options, str(images)) as running:
            await running.until_ready()
            async with connect_to_cluster(DataDirectory(tmp_path / "data"), "client-1") as access:
                manifests = (POD, SERVICE, configuration(authority))
                await persistently(lambda: apply(access.client, manifests))
                assert "judge.example.org" in str(await refusal(access.client))
                await access.client.resource("configmaps").create(painted("a", "blue"))

    trio.run(main)
