"""An operator without pods, which keeps a ConfigMap for each Timer; arguments change its ways.

* ``spins``: a bug; with a period of 0 it calls a closed port without a pause.
* ``polls``: no bug; it then calls that port ten times a second.
* ``jobs``: no bug; it starts a Job for each new period, and the Job is gone a moment later.
* ``records``: no bug; it copies each new spec into the status.
* ``updates``: no bug; without it, the labels of the ConfigMap are only set at its creation.
"""

# ruff: noqa: TID251 - an ordinary program

import json
import os
import socket
import sys
import time
import urllib.error
import urllib.request
from contextlib import suppress
from pathlib import Path

CONFIG = json.loads(Path(os.environ.get("KUBECONFIG", os.devnull)).read_text() or "null")
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
JOBS = "/apis/batch/v1/namespaces/default/jobs"
TIMERS = "/apis/example.test/v1/namespaces/default/timers"
SEEN = {}


def call(method, path, body=None):
    """Send a request; return None if it fails."""
    url = CONFIG["clusters"][0]["cluster"]["server"] + path
    data = body and json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json"}, method=method)
    with suppress(urllib.error.HTTPError):
        return json.load(urllib.request.urlopen(request))
    return None


def reconcile(name, spec):
    """Do the work for a new spec."""
    config_map = {"metadata": {"name": name, "labels": spec.get("labels", {})}}
    if not call("POST", CONFIG_MAPS, config_map) and "updates" in sys.argv:
        call("PUT", f"{CONFIG_MAPS}/{name}", config_map)
    if "records" in sys.argv:
        call("PUT", f"{TIMERS}/{name}", {**call("GET", f"{TIMERS}/{name}"), "status": spec})
    if "jobs" in sys.argv:
        container = {"name": "tick", "image": "tick:1", "args": [str(spec.get("period"))]}
        pod = {"restartPolicy": "Never", "containers": [container]}
        call("POST", JOBS, {"metadata": {"name": name}, "spec": {"template": {"spec": pod}}})
        call("DELETE", f"{JOBS}/{name}?propagationPolicy=Background")
    for _ in range({"spins": 10**9, "polls": 30}.get(sys.argv[-1], 0) * (spec.get("period") == 0)):
        with suppress(OSError):
            socket.create_connection(("127.0.0.1", 9))
        if "polls" in sys.argv:
            time.sleep(0.1)


if __name__ == "__main__":
    while True:
        for timer in (call("GET", "/apis/example.test/v1/timers") or {}).get("items", ()):
            name, spec = timer["metadata"]["name"], timer.get("spec", {})
            if SEEN.get(name) != spec:
                SEEN[name] = spec
                reconcile(name, spec)
        time.sleep(3)
