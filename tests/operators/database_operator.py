"""An operator of Databases, to be run as a script; each argument adds a bug or a feature.

* ``by-name``: the finalizer deletes the Secret by its name alone.
* ``one-check``: it makes five Secrets, and one check guards the third and the fourth.
* ``goes-on``: after the finalizer, it makes the Secret again if that has gone with its owner.
* ``elect``: it works only while it holds a Lease.
* ``generated``: it makes a Secret with a generated name, unless it finds one.
* ``uncached``: with ``goes-on``, it does so even when it is fast.
* ``timer``: it makes a last ConfigMap after a minute, or at once after a restart.
* ``slow-start``: it needs ten seconds to start.
* ``replaces``: it deletes its Secret, and makes a new one, when ``spec.storage`` is another.
* ``streams``: it begins with a streaming list, and reads no cache.
* ``old``: the version before the label ``version``.
"""

# ruff: noqa: T201, TID251 - an ordinary program

import hashlib
import json
import os
import secrets
import ssl
import sys
import time
import urllib.error
import urllib.request
from functools import cache
from pathlib import Path
from typing import Any

NAMESPACE = os.environ.get("WATCH_NAMESPACE", "default")
CORE = f"/api/v1/namespaces/{NAMESPACE}"
DATABASES = f"/apis/example.com/v1/namespaces/{NAMESPACE}/databases"
LEASES = f"/apis/coordination.k8s.io/v1/namespaces/{NAMESPACE}/leases"
LEASE_S = 4


@cache
def connection() -> tuple[str, str, ssl.SSLContext | None]:
    """Return the address of the API, the token and the TLS context."""
    if "KUBECONFIG" in os.environ:
        config = json.loads(Path(os.environ["KUBECONFIG"]).read_text(encoding="utf-8"))
        return config["clusters"][0]["cluster"]["server"], config["users"][0]["user"]["token"], None
    account = Path("/var/run/secrets/kubernetes.io/serviceaccount")
    context = ssl.create_default_context(cadata=(account / "ca.crt").read_text())
    server = f"https://{os.environ['KUBERNETES_SERVICE_HOST']}"
    return server, (account / "token").read_text(), context


def call(method: str, path: str, body: object = None) -> Any:
    """Send a request; return None if the object is missing, or exists already."""
    server, token, context = connection()
    headers = {
        "Authorization": f"Bearer {token}",
        "Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json",
    }
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(server + path, data, headers, method=method)
    try:
        return json.load(urllib.request.urlopen(request, context=context))
    except urllib.error.HTTPError as problem:
        if problem.code in {404, 409}:
            return None
        raise


def ensure(kind: str, name: str, **content: object) -> Any:
    """Return an object, which is created if it is missing."""
    body = {"metadata": {"name": name}, **content}
    return call("GET", f"{CORE}/{kind}/{name}") or call("POST", f"{CORE}/{kind}", body)


def reconcile(database: Any) -> None:
    """Give a Database its Secrets and its ConfigMap."""
    metadata = database["metadata"]
    name = metadata["name"]
    owner = {"apiVersion": "example.com/v1", "kind": "Database", "name": name}
    owned = {"name": name, "ownerReferences": [{**owner, "uid": metadata["uid"]}]}
    if "deletionTimestamp" in metadata:
        began_s = time.monotonic()
        if "by-name" in sys.argv:
            print("deleting the password of", name)
            call("DELETE", f"{CORE}/secrets/{name}")
        change = {"resourceVersion": metadata["resourceVersion"], "finalizers": None}
        call("PATCH", f"{DATABASES}/{name}", {"metadata": change})
        is_cached = time.monotonic() - began_s <= 1 and "uncached" not in sys.argv
        if "goes-on" in sys.argv and not is_cached:
            time.sleep(0.5 if "uncached" in sys.argv else 0)  # for the garbage collector
            ensure("secrets", name, metadata=owned)
        return
    is_new = "finalizers" not in metadata
    if is_new:
        call("PATCH", f"{DATABASES}/{name}", {"metadata": {"finalizers": ["example.com/data"]}})
    if "generated" in sys.argv and not call("GET", f"{CORE}/secrets?labelSelector=key")["items"]:
        generated = {"generateName": f"{name}-key-", "labels": {"key": name}}
        call("POST", f"{CORE}/secrets", {"metadata": generated})
    more = {"metadata": owned} if "goes-on" in sys.argv else {}
    secret = ensure("secrets", name, stringData={"password": secrets.token_hex()}, **more)
    if "one-check" in sys.argv:
        ensure("secrets", f"{name}-users")
        if not call("GET", f"{CORE}/secrets/{name}-tls"):
            ensure("secrets", f"{name}-tls")
            ensure("secrets", f"{name}-tls-internal")
        ensure("secrets", f"{name}-key")
    if secret:
        data = {
            "checksum": hashlib.sha256(secret["data"]["password"].encode()).hexdigest(),
            "version": "1" if "old" in sys.argv else "2",
        }
        if (ensure("configmaps", name, data=data) or {}).get("data") != data:
            call("PATCH", f"{CORE}/configmaps/{name}", {"data": data})
    if "timer" in sys.argv:
        time.sleep(60 if is_new else 0)
        ensure("configmaps", f"{name}-done")
    if "by-name" in sys.argv:  # a write without effect, which is not the cause of the next change
        call("PATCH", f"{DATABASES}/{name}", {})


def replace_secret(database: Any) -> None:
    """Give a Database a new Secret if its storage has another size."""
    name, labels = database["metadata"]["name"], {"storage": database["spec"]["storage"]}
    metadata = {"name": name, "labels": labels}
    if ensure("secrets", name, metadata=metadata)["metadata"]["labels"] != labels:
        call("DELETE", f"{CORE}/secrets/{name}")
        ensure("secrets", name, metadata=metadata)


def leads(seen: dict[str, float]) -> bool:
    """Take or renew the Lease; ``seen`` has the time at which each version was first read."""
    spec = {"holderIdentity": os.environ["HOSTNAME"], "leaseDurationSeconds": LEASE_S}
    spec["leaseTransitions"] = int(time.time())
    lease = call("GET", f"{LEASES}/operator")
    if lease is None:
        return bool(call("POST", LEASES, {"metadata": {"name": "operator"}, "spec": spec}))
    since = seen.setdefault(lease["metadata"]["resourceVersion"], time.monotonic())
    mine = lease["spec"]["holderIdentity"] == spec["holderIdentity"]
    free = mine or time.monotonic() - since > LEASE_S
    return free and bool(call("PUT", f"{LEASES}/operator", {**lease, "spec": spec}))


def main() -> None:
    """Reconcile each change; as with an informer, the first list may come from any cache."""
    query, seen, handled = "?resourceVersion=0", {}, set()
    if "streams" in sys.argv:  # without ConfigMaps, the answer is a single bookmark
        options = "sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=1"
        call("GET", f"{CORE}/configmaps?watch=1&timeoutSeconds=1&labelSelector=none&{options}")
        query = ""
    time.sleep(10 if "slow-start" in sys.argv else 0)
    while True:
        if "elect" not in sys.argv or leads(seen):
            for database in (call("GET", DATABASES + query) or {}).get("items", ()):
                if database["metadata"]["resourceVersion"] not in handled:
                    handled.add(database["metadata"]["resourceVersion"])
                    (replace_secret if "replaces" in sys.argv else reconcile)(database)
            query = ""
        time.sleep(2)


if __name__ == "__main__":
    main()
