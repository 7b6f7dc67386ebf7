"""An operator that keeps a Service and a ConfigMap for each Widget; each argument adds a bug.

* ``merges``: it adds annotations to the Service, and never removes one.
* ``once``: it sets the port only when it creates the Service.
* ``ignores``: it does not read ``spec.service.labels``.
* ``crashes``: it needs ``spec.service``, which is optional.
* ``remembers``: it does not create a Service a second time.
* ``expects``: it does not start if a Service that it has created is missing.
* ``panic=MESSAGE@FUNCTION``: in that case, it ends once as a Go program does; may be repeated.
* ``spins``: in that case, it prints without a pause.
* ``expires``: it no longer runs 50 seconds after it has created the Service.
* ``forces``: it keeps a StatefulSet, and deletes its pod by force when the port changes.
* ``declines``: no bug; it refuses to change the port, and says so.
* ``defaults``: no bug; it works only if the ConfigMap ``widget-defaults`` exists.
* ``greeted``: no bug; it first reads the greeting of its database.
* ``installs``: no bug; it creates its CRD, which it reads from ``crd.json``.
* ``monitors``: no bug; it does not start without the CRD of ServiceMonitors.
* ``notes``: no bug; it notes in the spec that the Service has had labels.
* ``pod``: it keeps a pod with ``spec.pod`` as its spec, and never changes or replaces it.
"""

# ruff: noqa: T201, TID251 - an ordinary program

import json
import os
import socket
import sys
import time
import urllib.error
import urllib.request
from datetime import datetime
from pathlib import Path

CONFIG = json.loads(Path(os.environ.get("KUBECONFIG", os.devnull)).read_text() or "null")
CORE = "/api/v1/namespaces/default"


def call(method, path, body=None):
    """Send a request; return None if it fails."""
    url = CONFIG["clusters"][0]["cluster"]["server"] + path
    data = body and json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json"}, method=method)
    try:
        return json.load(urllib.request.urlopen(request))
    except urllib.error.HTTPError:
        return None


def has_greeted(metadata):
    """Start the database, and wait for its first byte."""
    pod = call("GET", f"{CORE}/pods/{metadata['name']}")
    if not pod:
        spec = {"containers": [{"name": "db", "image": "db:1", "ports": [{"containerPort": 3306}]}]}
        call("POST", f"{CORE}/pods", {"metadata": metadata, "spec": spec})
    elif pod["status"].get("phase") == "Running":
        with socket.create_connection((pod["status"]["podIP"], 3306)) as connection:
            return connection.recv(1)
    return False


def restart_by_force(metadata, *, is_changed):
    """Keep a StatefulSet whose pod is slow to stop, and do not wait for that."""
    labels, slow = {"app": "db"}, {"behaviour.kactors.dev/stop-seconds": "20"}
    pod = {"containers": [{"name": "db", "image": "db:1"}]}
    template = {"metadata": {"labels": labels, "annotations": slow}, "spec": pod}
    spec = {"selector": {"matchLabels": labels}, "template": template}
    path = "/apis/apps/v1/namespaces/default/statefulsets"
    call("POST", path, {"metadata": metadata, "spec": spec})
    if is_changed:
        call("DELETE", f"{CORE}/pods/{metadata['name']}-0?gracePeriodSeconds=0")


def reconcile(widget):
    """Make the Service what the Widget asks for."""
    name, uid = widget["metadata"]["name"], widget["metadata"]["uid"]
    owner = {"apiVersion": "example.test/v1", "kind": "Widget", "name": name, "uid": uid}
    metadata = {"name": name, "ownerReferences": [owner]}
    if "defaults" in sys.argv and not call("GET", f"{CORE}/configmaps/widget-defaults"):
        return
    if "greeted" in sys.argv and not has_greeted(metadata):
        return
    spec = widget["spec"]
    if "pod" in sys.argv and not call("GET", f"{CORE}/pods/{name}"):
        pod = {"containers": [{"name": "db", "image": "db:1"}], **spec.get("pod", {})}
        call("POST", f"{CORE}/pods", {"metadata": metadata, "spec": pod})
    wish = spec["service"] if "crashes" in sys.argv else spec.get("service", {})
    if "notes" in sys.argv and wish.get("labels") and "noted" not in spec:
        noted = {**widget, "spec": {**spec, "noted": True}}
        call("PUT", f"/apis/example.test/v1/namespaces/default/widgets/{name}", noted)
    old = call("GET", f"{CORE}/services/{name}")
    annotations, port = wish.get("annotations", {}), wish.get("port", 80)
    if old and "forces" in sys.argv:
        restart_by_force(metadata, is_changed=port != old["spec"]["ports"][0]["port"])
    if old and "expires" in sys.argv:
        created = datetime.fromisoformat(old["metadata"]["creationTimestamp"])
        assert time.time() < created.timestamp() + 50, "expired"
    if old and "merges" in sys.argv:
        annotations = old["metadata"].get("annotations", {}) | annotations
    if old and {"once", "declines"} & {*sys.argv} and port != old["spec"]["ports"][0]["port"]:
        port = old["spec"]["ports"][0]["port"]
        if "declines" in sys.argv:
            print("a change of the port is not supported")
    labels = {} if "ignores" in sys.argv else wish.get("labels", {})
    service = {"metadata": {**metadata, "annotations": annotations, "labels": labels}}
    service["spec"] = {"ports": [{"port": port}]}
    if old:
        service["metadata"]["resourceVersion"] = old["metadata"]["resourceVersion"]
        call("PUT", f"{CORE}/services/{name}", service)
    elif call("POST", f"{CORE}/configmaps", {"metadata": metadata}) or "remembers" not in sys.argv:
        call("POST", f"{CORE}/services", service)


def stumble():
    """Meet the bugs of a start between the creation of the ConfigMap and that of the Service."""
    if not call("GET", f"{CORE}/configmaps/w") or call("GET", f"{CORE}/services/w"):
        return
    while "spins" in sys.argv:
        print("no Service")
    leases = "/apis/coordination.k8s.io/v1/namespaces/default/leases"  # no part of the end state
    for panic in (word for word in sys.argv if word.startswith("panic=")):
        message, function = panic.removeprefix("panic=").split("@")
        if call("POST", leases, {"metadata": {"name": function}}):
            sys.exit(f"panic: runtime error: {message}\n\nmain.{function}()\n\t/app/main.go:7")


if __name__ == "__main__":
    while "installs" in sys.argv and not call("GET", "/apis/example.test/v1/widgets"):
        definition = json.loads(Path("crd.json").read_text())
        call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
        time.sleep(1)
    if "monitors" in sys.argv and not call("GET", "/apis/monitoring.coreos.com/v1/servicemonitors"):
        sys.exit('no matches for kind "ServiceMonitor" in version "monitoring.coreos.com/v1"')
    if "expects" in sys.argv and call("GET", f"{CORE}/configmaps/w"):
        assert call("GET", f"{CORE}/services/w"), "no Service"
    if any(word.startswith(("panic=", "spins")) for word in sys.argv):
        stumble()
    while True:
        for item in (call("GET", "/apis/example.test/v1/widgets") or {}).get("items", ()):
            reconcile(item)
        time.sleep(3)
