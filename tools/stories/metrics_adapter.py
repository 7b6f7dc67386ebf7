"""Serves metrics to real autoscalers, from the annotations that simulated ones read."""

import json
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Final

from kactors.api.objects import Object, field
from kactors.controllers.podautoscaler.metrics import METRIC
from tools.stories.actions import create
from tools.stories.player import ControlPlane, request_for
from tools.stories.story import namespace_of

_VERSIONS: Final = {"custom.metrics.k8s.io": "v1beta2", "external.metrics.k8s.io": "v1beta1"}


def _document(plane: ControlPlane, path: str) -> Object | None:
    match path.partition("?")[0].split("/")[2:]:
        case [group, version]:
            resources = [{"name": "load", "namespaced": True, "kind": "Metric", "verbs": ["get"]}]
            head = {"apiVersion": "v1", "kind": "APIResourceList"}
            return {**head, "groupVersion": f"{group}/{version}", "resources": resources}
        case [group, version, "namespaces", namespace, *of_pods, metric]:
            items = [
                {"describedObject": {"name": obj["metadata"]["name"]}, "value": value}
                for obj in plane.objects("pods" if of_pods else "namespaces")
                if (value := field(obj, "metadata", "annotations", METRIC + metric))
                and namespace_of(obj) == namespace
            ]
            kind = "MetricValueList" if of_pods else "ExternalMetricValueList"
            if items:
                return {"apiVersion": f"{group}/{version}", "kind": kind, "items": items}
    return None


def serve_metrics(plane: ControlPlane, work: Path) -> None:
    """Start the adapter with the certificate in a folder, and register it with the API server."""

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def do_GET(self) -> None:
            document = _document(plane, self.path)
            body = json.dumps(document).encode() if document else b""
            self.send_response_only(200 if document else 404)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(work / "tls.crt", work / "tls.key")
    server = ThreadingHTTPServer(("127.0.0.1", 443), Handler)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    actions = [
        create("services", "metrics", spec={"type": "ExternalName", "externalName": "127.0.0.1"})
    ]
    for group, version in _VERSIONS.items():
        spec = {
            "group": group,
            "version": version,
            "service": {"namespace": "kube-system", "name": "metrics"},
            "insecureSkipTLSVerify": True,
            "groupPriorityMinimum": 100,
            "versionPriority": 100,
        }
        actions.append(create("apiservices", f"{version}.{group}", spec=spec))
    for action in actions:
        response = plane.call(request_for(action, "kube-system"))
        assert response.code == 201, response
