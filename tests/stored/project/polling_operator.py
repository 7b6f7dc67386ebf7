"""An operator that gives a Database a second ConfigMap if it crashes after the first."""

import json
import os
import ssl
import time
from pathlib import Path
from urllib.request import Request, urlopen

import yaml

KUBECONFIG = yaml.safe_load(Path(os.environ["KUBECONFIG"]).read_text())
SERVER = KUBECONFIG["clusters"][0]["cluster"]["server"]
TOKEN = KUBECONFIG["users"][0]["user"]["token"]
DATABASES = "/apis/example.com/v1/namespaces/default/databases"


def call(method, path, body=None):
    headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}
    request = Request(SERVER + path, body and json.dumps(body).encode(), headers, method=method)
    with urlopen(request, context=ssl._create_unverified_context()) as answer:
        return json.load(answer)


while True:
    for database in call("GET", DATABASES)["items"]:
        if "status" not in database:
            name = database["metadata"]["name"]
            call(
                "POST",
                "/api/v1/namespaces/default/configmaps",
                {"metadata": {"generateName": name}},
            )
            call("PUT", f"{DATABASES}/{name}/status", database | {"status": {"ready": True}})
    time.sleep(5)
