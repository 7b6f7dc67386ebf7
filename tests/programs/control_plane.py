"""A controller manager or a scheduler, of the standard library alone: ``control_plane.py manager``.

The manager looks after ReplicaSets, and after what pods need to start. With ``--extra=N`` it makes
N pods too many, and says that all is well.
"""

import json
import os
import sys
import time
import uuid
from datetime import UTC, datetime
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit

PART = sys.argv[1]
OPTIONS = dict(argument[2:].partition("=")[::2] for argument in sys.argv[2:])
with Path(OPTIONS["kubeconfig"]).open(encoding="utf-8") as file:
    SERVER = urlsplit(json.load(file)["clusters"][0]["cluster"]["server"]).netloc
IDENTITY = f"{os.environ['HOSTNAME']}_{uuid.uuid4()}"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
LEASE = f"kube-{'scheduler' if PART == 'scheduler' else 'controller-manager'}"
LEASE_SECONDS = 15
ACCOUNT = "replicaset-controller"


ACCOUNTS = "/api/v1/namespaces/kube-system/serviceaccounts"
TOKENS: dict[str, str] = {}


def ask(method: str, path: str, body: object = None, *, account: str = "") -> tuple[int, dict]:
    """Make a request, also as a service account; return the status and the object."""
    connection = HTTPConnection(SERVER, timeout=10)
    headers = {"Content-Type": "application/json" if method != "PATCH" else MERGE}
    if account:
        if account not in TOKENS:
            ask("POST", ACCOUNTS, {"metadata": {"name": account}})
            TOKENS[account] = ask("POST", f"{ACCOUNTS}/{account}/token", {"spec": {}})[1]["status"][
                "token"
            ]
        headers["Authorization"] = f"Bearer {TOKENS[account]}"
    connection.request(method, path, body and json.dumps(body), headers)
    answer = connection.getresponse()
    found = json.loads(answer.read())
    connection.close()
    if answer.status >= 500:
        raise OSError(found)
    return answer.status, found


MERGE = "application/merge-patch+json"


def leads() -> bool:
    """Take or renew the Lease; return whether it is ours."""
    now = datetime.fromtimestamp(time.time(), UTC)
    status, lease = ask("GET", f"{LEASES}/{LEASE}")
    if status == 404:
        lease = {"metadata": {"name": LEASE}, "spec": {}}
    spec = lease["spec"]
    if spec.get("holderIdentity", IDENTITY) != IDENTITY:
        renewed = datetime.fromisoformat(spec["renewTime"])
        if (now - renewed).total_seconds() < LEASE_SECONDS:
            return False
    time_text = now.strftime("%Y-%m-%dT%H:%M:%S.%fZ")
    spec |= {"holderIdentity": IDENTITY, "renewTime": time_text}
    if status == 404:
        return ask("POST", LEASES, lease)[0] == 201
    return ask("PUT", f"{LEASES}/{LEASE}", lease)[0] == 200


def prepare() -> None:
    """Do what pods need: a service account in each namespace, and nodes without taints."""
    for namespace in ask("GET", "/api/v1/namespaces")[1]["items"]:
        place = f"/api/v1/namespaces/{namespace['metadata']['name']}/serviceaccounts"
        if ask("GET", f"{place}/default")[0] == 404:
            ask("POST", place, {"metadata": {"name": "default"}})
    for node in ask("GET", "/api/v1/nodes")[1]["items"]:
        conditions = node["status"].get("conditions", ())
        ready = any(
            (condition["type"], condition["status"]) == ("Ready", "True")
            for condition in conditions
        )
        if ready and node["spec"].get("taints"):
            name = node["metadata"]["name"]
            ask(
                "PATCH",
                f"/api/v1/nodes/{name}",
                {"spec": {"taints": None}},
                account="node-controller",
            )


def reconcile(replica_set: dict) -> None:
    """Create or delete one pod if their number is wrong, and write the status."""
    metadata, spec = replica_set["metadata"], replica_set["spec"]
    pods = f"/api/v1/namespaces/{metadata['namespace']}/pods"
    mine = [
        pod
        for pod in ask("GET", pods)[1]["items"]
        if pod["metadata"].get("ownerReferences", [{}])[0].get("uid") == metadata["uid"]
        and "deletionTimestamp" not in pod["metadata"]
    ]
    wanted = spec["replicas"] + int(OPTIONS.get("extra", 0))
    for _ in range(wanted - len(mine)):
        owner = {
            "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": metadata["name"],
            "uid": metadata["uid"], "controller": True, "blockOwnerDeletion": True,
        }  # fmt: skip
        template = spec["template"]
        about = template["metadata"] | {
            "generateName": f"{metadata['name']}-",
            "ownerReferences": [owner],
        }
        ask("POST", pods, {"metadata": about, "spec": template["spec"]}, account=ACCOUNT)
    for pod in mine[wanted:]:
        ask("DELETE", f"{pods}/{pod['metadata']['name']}", account=ACCOUNT)
    ready = [
        pod
        for pod in mine[:wanted]
        for condition in pod["status"].get("conditions", ())
        if (condition["type"], condition["status"]) == ("Ready", "True")
    ]
    number = min(len(ready), spec["replicas"])
    status = {
        "replicas": min(len(mine), spec["replicas"]), "readyReplicas": number,
        "availableReplicas": number, "fullyLabeledReplicas": min(len(mine), spec["replicas"]),
        "observedGeneration": metadata["generation"],
        "terminatingReplicas": 0,
    }  # fmt: skip
    place = f"/apis/apps/v1/namespaces/{metadata['namespace']}/replicasets/{metadata['name']}"
    if status.items() - replica_set.get("status", {}).items():
        ask("PUT", f"{place}/status", replica_set | {"status": status}, account=ACCOUNT)


def manage() -> None:
    """Do the work of a controller manager once."""
    prepare()
    for obj in ask("GET", "/apis/apps/v1/replicasets")[1]["items"]:
        reconcile(obj)


def schedule() -> None:
    """Bind each pod that waits to the first node."""
    node = ask("GET", "/api/v1/nodes")[1]["items"][0]["metadata"]["name"]
    for pod in ask("GET", "/api/v1/pods?fieldSelector=spec.nodeName=")[1]["items"]:
        name, namespace = pod["metadata"]["name"], pod["metadata"]["namespace"]
        target = {"target": {"kind": "Node", "name": node}, "metadata": {"name": name}}
        ask("POST", f"/api/v1/namespaces/{namespace}/pods/{name}/binding", target)


while True:
    try:
        if leads():
            schedule() if PART == "scheduler" else manage()
    except OSError as problem:
        sys.stderr.write(f"the apiserver does not answer: {problem}\n")
    time.sleep(1)
