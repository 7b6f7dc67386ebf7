"""A scheduler that is not ours: once a second it binds each of its pods to the first node."""

import argparse
import base64
import json
import os
import ssl
import threading  # noqa: TID251 - a user's program
import time  # noqa: TID251 - a user's program
import urllib.error
import urllib.request
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

BOUND = []


class Metrics(BaseHTTPRequestHandler):
    """Claims that each binding has taken 3 ms."""

    def do_GET(self):
        name, count = "scheduler_scheduling_attempt_duration_seconds", len(BOUND)
        buckets = {"0.002": 0, "0.004": count, "+Inf": count}
        lines = [f'{name}_bucket{{result="scheduled",le="{le}"}} {n}' for le, n in buckets.items()]
        lines.append(f'{name}_sum{{result="scheduled"}} {0.003 * count}')
        self.send_response(200)
        self.send_header("Content-Length", str(len(body := "\n".join(lines).encode())))
        self.end_headers()
        self.wfile.write(body)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--scheduler-name", default="default-scheduler")
    parser.add_argument("--exit", type=int)
    if "WITH_METRICS" in os.environ:
        parser.add_argument("--listen-address")
        parser.add_argument("--enable-metrics")
    arguments = parser.parse_args()
    if "WITH_METRICS" in os.environ:
        host, _, port = arguments.listen_address.partition(":")
        server = HTTPServer((host, int(port)), Metrics)
        threading.Thread(target=server.serve_forever, daemon=True).start()
    if arguments.exit:
        raise SystemExit(arguments.exit)
    config = json.loads(Path(os.environ["KUBECONFIG"]).read_text())
    cluster, token = config["clusters"][0]["cluster"], config["users"][0]["user"]["token"]
    authority = base64.b64decode(cluster.get("certificate-authority-data", "")).decode()
    context = ssl.create_default_context(cadata=authority) if authority else None
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}

    def call(path, body=None):
        data = body and json.dumps(body).encode()
        request = urllib.request.Request(f"{cluster['server']}/api/v1/{path}", data, headers)
        with urllib.request.urlopen(request, context=context) as answer:
            return json.load(answer)

    while True:
        pods, nodes = call("pods?fieldSelector=spec.nodeName=")["items"], call("nodes")["items"]
        for pod in pods if nodes else ():
            name, namespace = pod["metadata"]["name"], pod["metadata"]["namespace"]
            if pod["spec"]["schedulerName"] == arguments.scheduler_name:
                binding = {
                    "metadata": {"name": name},
                    "target": {"name": nodes[0]["metadata"]["name"]},
                }
                with suppress(urllib.error.HTTPError):
                    call(f"namespaces/{namespace}/pods/{name}/binding", binding)
                    BOUND.append(name)
        time.sleep(1)


if __name__ == "__main__":
    main()
