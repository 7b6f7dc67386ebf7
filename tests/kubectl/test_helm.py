"""Charts with the real helm."""

import json
from pathlib import Path

import pytest

from tests.kubectl.programs import PATIENCE, Program
from tests.kubectl.webhook import refusing

pytestmark = [pytest.mark.slow, pytest.mark.live]

CHART = str(Path(__file__).parent / "chart")
WAIT = ("--wait", "--timeout", f"{PATIENCE}s")


def color(kubectl: Program) -> str:
    """Return what the release's ConfigMap says."""
    return kubectl("get", "configmap", "shop", "-o", "jsonpath={.data.color}")


def test_a_release_from_its_installation_to_its_end(helm: Program, kubectl: Program) -> None:
    """Its hook runs before each version; waiting means that it works."""
    installed = json.loads(helm("install", "shop", CHART, *WAIT, "-o", "json"))
    assert installed["info"]["status"] == "deployed"
    assert kubectl("get", "deployment", "shop").splitlines()[1].split()[1] == "1/1"
    first = kubectl("get", "job", "shop-prepare", "-o", "jsonpath={.metadata.uid}")
    helm("upgrade", "shop", CHART, "--set", "color=blue,replicas=2", *WAIT)
    assert color(kubectl) == "blue"
    assert kubectl("get", "deployment", "shop").splitlines()[1].split()[1] == "2/2"
    assert kubectl("get", "job", "shop-prepare", "-o", "jsonpath={.metadata.uid}") != first
    assert kubectl("get", "bx").splitlines()[1].split() == ["shop", "2"]
    assert "how big it is" in kubectl("explain", "box.spec.size")
    helm("rollback", "shop", "1", *WAIT)
    assert color(kubectl) == "red"
    history = json.loads(helm("history", "shop", "-o", "json"))
    assert [record["status"] for record in history] == ["superseded", "superseded", "deployed"]
    assert "shop-0.1.0" in helm("list")
    assert 'color: "red"' in helm("get", "manifest", "shop")
    helm("uninstall", "shop", "--wait")
    assert "not found" in kubectl.refused("get", "deployment", "shop")


def test_what_the_server_refuses_fails_the_release(helm: Program) -> None:
    """The message is the server's."""
    assert "spec.replicas" in helm.refused("install", "bad", CHART, "--set", "replicas=-1")


@pytest.mark.nightly
def test_a_chart_with_a_webhook(helm: Program, kubectl: Program) -> None:
    """The webhook of one version decides about the next; a failed upgrade goes back."""
    with refusing("blue") as webhook:
        settings = (
            "--set", f"webhook.port={webhook.port}",
            "--set", f"webhook.authority={webhook.authority}",
        )  # fmt: skip
        helm("install", "shop", CHART, *settings, *WAIT)
        refused = helm.refused("upgrade", "shop", CHART, *settings, "--set", "color=blue", *WAIT)
        assert "blue is no colour for a shop" in refused
        assert color(kubectl) == "red"
        helm("upgrade", "shop", CHART, *settings, "--set", "color=green", *WAIT)
        assert color(kubectl) == "green"
        assert "shop" in webhook.asked
        helm("rollback", "shop", "1", *WAIT)
        assert color(kubectl) == "red"
        helm("uninstall", "shop", "--wait")
    assert "not found" in kubectl.refused("get", "configmap", "shop")
