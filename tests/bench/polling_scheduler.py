"""A scheduler that is not ours: once a second it binds each of its pods to the first node."""

import argparse
import base64
import json
import os
import ssl
import time  # noqa: TID251 - a user's program
import urllib.error
import urllib.request
from contextlib import suppress
from pathlib import Path


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--scheduler-name", default="default-scheduler")
    parser.add_argument("--exit", type=int)
    arguments = parser.parse_args()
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
        time.sleep(1)


if __name__ == "__main__":
    main()
