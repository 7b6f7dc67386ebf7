"""A live cluster, and programs that know the way in."""

import os
import re
from collections.abc import Iterator
from itertools import count
from pathlib import Path

import attrs
import pytest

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


@pytest.fixture
def namespace(request: pytest.FixtureRequest, environment: dict[str, str], programs: Path) -> str:
    """Make a namespace for one test, and return its name."""
    name = re.sub(r"[^a-z0-9]+", "-", request.node.name.lower()).strip("-")[:45].strip("-")
    kubectl = Program(programs / "kubectl" / "kubectl", environment)
    name = f"{name}-{os.getpid()}-{next(_NUMBERS)}"  # workers share the cluster
    kubectl("create", "namespace", name)
    account = ("serviceaccount/default", "--namespace", name)  # pods need it
    kubectl("wait", "--for=create", *account, f"--timeout={PATIENCE}s")
    return name


@pytest.fixture
def kubectl(environment: dict[str, str], programs: Path, namespace: str) -> Program:
    """Return kubectl, for the test's own namespace."""
    return Program(programs / "kubectl" / "kubectl", environment, ("--namespace", namespace))


@pytest.fixture
def helm(kubectl: Program, programs: Path) -> Program:
    """Return helm, for the test's own namespace."""
    return attrs.evolve(kubectl, path=programs / "helm" / "helm")
