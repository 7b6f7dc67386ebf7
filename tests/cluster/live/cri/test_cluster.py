"""A cluster with real containers: Deployments, Services, names and Jobs work as elsewhere.

`tests.cluster.live.cri.whole` runs it; each test looks at a part of the result.
"""

import json
from typing import Any

import pytest

from tests.cluster.live.cri.whole import has_figures

pytestmark = [pytest.mark.slow, pytest.mark.containers, pytest.mark.live]

Facts = dict[str, Any]


def test_nothing_went_wrong(whole: Facts) -> None:
    assert "problem" not in whole, whole
    assert whole["problems"] == []


def test_pods_are_real_containers_with_addresses_of_their_own(whole: Facts) -> None:
    assert len(set(whole["ids"])) == 2
    assert all(identifier.startswith("containerd://") for identifier in whole["ids"])
    assert len(set(whole["ips"])) == 2
    assert whole["runtime"].startswith("containerd://")


def test_containers_find_services_by_name_and_by_variables(whole: Facts) -> None:
    web, kubernetes, srv, missing, variables, servers, answer, token = whole["asked"]
    assert kubernetes == "10.96.0.1"
    assert variables == f"{web} 80 10.96.0.1"
    assert srv == "1"
    assert int(missing) > 0
    assert servers == "2"
    assert answer == "web"
    assert token == "token"


def test_a_pod_that_fills_its_volume_is_evicted(whole: Facts) -> None:
    assert whole["evicted"] == [
        ["Evicted", 'Usage of EmptyDir volume "scratch" exceeds the limit "1Mi". ']
    ]


def test_containers_outlive_their_kubelet(whole: Facts) -> None:
    assert len(set(whole["ids again"]) & set(whole["ids"])) == 1  # the other pod was deleted
    assert whole["restarts"] == [0, 0]


def test_a_node_serves_its_kubelets_pages_to_whom_an_apiserver_lets(whole: Facts) -> None:
    anybody, nobody, health, summary, refused, run, probes, metrics, logs = whole["kubelet"]
    assert anybody[0] == 403
    assert "user=system:anonymous, verb=get, resource=nodes" in anybody[1]
    assert nobody == [401, "Unauthorized"]
    assert health == [200, "ok"]
    assert "user=system:anonymous, verb=create, resource=nodes" in refused[1]
    assert run[0] == 200
    assert run[1].startswith("uid=0")
    _, page, status = whole["executed"]
    assert page.startswith("\1web-")
    assert '"status":"Success"' in status
    assert whole["attached"]
    assert "200 OK" in whole["forwarded"]
    assert 'probe_type="Readiness"' in probes[1]
    assert "kubelet_running_pods" in metrics[1]
    assert "default_web-" in logs[1]
    assert has_figures(summary[1])
    assert json.loads(summary[1])["node"]["network"]["name"] == "eth0"


def test_nothing_is_left_of_the_cluster(whole: Facts) -> None:
    assert whole["after"] == whole["before"]
