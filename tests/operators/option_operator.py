"""A polling operator for Gizmos; its arguments choose what it does."""

import json
import os
import re
import socket
import sys
import time  # noqa: TID251 - a user's program
import urllib.error
import urllib.request
from pathlib import Path

SERVER = re.search(r'server"?: *"?([^\s",]+)', Path(os.environ["KUBECONFIG"]).read_text())[1]
CORE = "/api/v1/namespaces/default"
GIZMOS = "/apis/example.test/v1/namespaces/default/gizmos"


def call(method, path, body=None):
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    data = body and json.dumps(body).encode()
    request = urllib.request.Request(SERVER + path, data, {"Content-Type": kind}, method=method)
    try:
        return json.load(urllib.request.urlopen(request))
    except urllib.error.HTTPError:
        return None


def ensure(plural, metadata, **content):
    path = f"{CORE}/{plural}"
    found = call("GET", f"{path}/{metadata['name']}")
    return found or call("POST", path, {"metadata": metadata, **content})


def serve(gizmo, owned):
    """The port switches a Service, which a stale Gizmo deletes unless the operator asks again."""
    if port := gizmo["spec"].get("uiPort"):
        ensure("services", owned, spec={"ports": [{"port": port}]})
    elif call("GET", f"{CORE}/services/g"):
        fresh = call("GET", f"{GIZMOS}/g") if "careful" in sys.argv else gizmo
        if fresh and not fresh["spec"].get("uiPort"):
            call("DELETE", f"{CORE}/services/g")


def clean_up(gizmo):
    """One switch makes the deletion take the data along, even that of a later Gizmo."""
    if "deletionTimestamp" not in gizmo["metadata"]:
        if not gizmo["metadata"].get("finalizers"):
            call("PATCH", f"{GIZMOS}/g", {"metadata": {"finalizers": ["example.test/data"]}})
        ensure("secrets", {"name": "data"})
        return
    if gizmo["spec"].get(sys.argv[2]):
        call("DELETE", f"{CORE}/secrets/data")
    call("PATCH", f"{GIZMOS}/g", {"metadata": {"finalizers": None}})


def create_once(owned, handled=set()):  # noqa: B006 - the memory of one life
    """The NetworkPolicy is created again after a restart, and the Service never."""
    if not handled:
        handled.add("g")
        policy = {"metadata": owned, "spec": {"podSelector": {}}}
        call("POST", "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies", policy)
    settings = call("GET", f"{CORE}/configmaps/g")
    if not settings["metadata"].get("labels"):
        ensure("services", owned, spec={"ports": [{"port": 80}]})
        call("PATCH", f"{CORE}/configmaps/g", {"metadata": {"labels": {"served": "yes"}}})


def scale(gizmo, owned):
    """Note the size, and wait for the database before any other pod is touched."""
    call("PATCH", f"{CORE}/configmaps/g", {"data": {"size": str(gizmo["spec"]["replicas"])}})
    container = {"name": "db", "image": "db:1", "ports": [{"containerPort": 7000}]}
    selector = {"schedulerName": "absent"} if "pending" in sys.argv else {}
    pod = ensure("pods", owned, spec={"containers": [container], **selector})
    if pod and pod["status"].get("phase") == "Running":
        with socket.create_connection((pod["status"]["podIP"], 7000)) as database:
            database.sendall(b"members?")
            database.recv(1)


while True:
    for gizmo in (call("GET", f"{GIZMOS}?resourceVersion=0") or {}).get("items", ()):
        uid = gizmo["metadata"]["uid"]
        owner = {"apiVersion": "example.test/v1", "kind": "Gizmo", "name": "g", "uid": uid}
        owned = {"name": "g", "ownerReferences": [owner]}
        if sys.argv[1] == "deletion":
            clean_up(gizmo)
            continue
        ensure("configmaps", owned)
        if sys.argv[1] == "status":
            call("PATCH", f"{GIZMOS}/g", {"status": {"size": gizmo["spec"]["replicas"]}})
        elif sys.argv[1] == "once":
            create_once(owned)
        else:
            {"port": serve, "members": scale}[sys.argv[1]](gizmo, owned)
    time.sleep(2)
