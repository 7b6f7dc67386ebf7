"""A live cluster, and programs that know the way in."""

import json
import os
import re
import ssl
from base64 import b64decode
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPSConnection
from itertools import count
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import attrs
import pytest
import yaml

from tests.kubectl.programs import PATIENCE, Program, unpacked
from tests.kubectl.shared import shared_cluster

_NUMBERS = count(1)


@pytest.fixture(scope="session")
def programs() -> Path:
    """Return where kubectl and helm are."""
    return unpacked()


@pytest.fixture(scope="package")
def cluster(programs: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """Yield the directory of a cluster of one master and two nodes."""
    folder = tmp_path_factory.getbasetemp()
    if "PYTEST_XDIST_WORKER" in os.environ:
        folder = folder.parent
    policy = str(Path(__file__).with_name("audit.yaml"))
    options = ("--masters", "1", "--nodes", "2", "--audit-policy-file", policy)
    with shared_cluster(folder / "cluster", *options) as data:
        yield data


@pytest.fixture(scope="package")
def environment(cluster: Path, programs: Path) -> dict[str, str]:
    """Return the variables that lead into the cluster."""
    home = cluster.parent / "home"
    home.mkdir(exist_ok=True)
    return {
        "KUBECONFIG": str(cluster / "kubeconfig"),
        "HOME": str(home),
        "PATH": f"{programs / 'kubectl'}:{programs / 'helm'}:/usr/bin:/bin",
        "GOGC": "off",  # they end soon, and would spend a third of their time collecting garbage
    }


def _ask(cluster: Path, path: str, created: object = None) -> Any:
    """Make a request of the core API; return the answer, or the first event of a watch."""
    config = yaml.safe_load((cluster / "kubeconfig").read_text())
    place, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cadata=b64decode(place["certificate-authority-data"]).decode())
    address = urlsplit(place["server"]).netloc
    headers = {"Authorization": f"Bearer {user['token']}", "Content-Type": "application/json"}
    method, body = ("GET", None) if created is None else ("POST", json.dumps(created))
    with closing(HTTPSConnection(address, timeout=PATIENCE, context=context)) as connection:
        connection.request(method, f"/api/v1/{path}", body, headers)
        with connection.getresponse() as response:
            assert response.status < 300, response.read()
            return json.loads(response.readline())


@pytest.fixture
def namespace(request: pytest.FixtureRequest, cluster: Path) -> str:
    """Make a namespace for one test, and return its name; without kubectl, which starts slowly."""
    name = re.sub(r"[^a-z0-9]+", "-", request.node.name.lower()).strip("-")[:45].strip("-")
    name = f"{name}-{os.getpid()}-{next(_NUMBERS)}"  # workers share the cluster
    _ask(cluster, "namespaces", {"metadata": {"name": name}})
    for resource in ("serviceaccounts", "configmaps"):  # pods need the account and the CA
        assert _ask(cluster, f"namespaces/{name}/{resource}?watch=true")["type"] == "ADDED"
    return name


@pytest.fixture
def kubectl(environment: dict[str, str], programs: Path, namespace: str) -> Program:
    """Return kubectl, for the test's own namespace."""
    return Program(programs / "kubectl" / "kubectl", environment, ("--namespace", namespace))


@pytest.fixture
def helm(kubectl: Program, programs: Path) -> Program:
    """Return helm, for the test's own namespace."""
    return attrs.evolve(kubectl, path=programs / "helm" / "helm")
