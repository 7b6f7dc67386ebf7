"""The bank goes through a rollout, two drains and the loss of a node, and the money adds up."""

import json
import random
import sys
import time
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from kactors.cluster import Image
from kactors.scenario import (
    Always,
    At,
    Bounce,
    Calls,
    Clients,
    Drain,
    Eventually,
    FasterThan,
    FaultPlan,
    For,
    History,
    Ready,
    Running,
    Scenario,
    Served,
    SetImage,
    Topology,
    Uncordon,
    manifests,
)
from kactors.testing import Get, Put

from _certificates import certificate_secret

HERE = Path(__file__).resolve().parent
#: The Dockerfile's command with this machine's Python; `--images` replaces it by the built image.
IMAGE = Image(
    names=["bank"],
    root="",
    entrypoint=[sys.executable, "-m", "uvicorn", "app:app"],
    directory=str(HERE),
)
#: Without it, the two drains could evict both DNS servers of the cluster.
DNS_BUDGET = {
    "apiVersion": "policy/v1",
    "kind": "PodDisruptionBudget",
    "metadata": {"name": "coredns", "namespace": "kube-system"},
    "spec": {"maxUnavailable": 1, "selector": {"matchLabels": {"k8s-app": "kube-dns"}}},
}


def ask(method: str, path: str) -> int:
    with closing(HTTPConnection("bank", timeout=3)) as bank:
        bank.request(method, path)
        response = bank.getresponse()
        if response.status != 200:
            raise HTTPException(f"status {response.status}")
        return json.load(response)


def customer(history: History) -> None:
    """Pay 10 from each of many new accounts to one of a few shops, and count the money."""
    shops = [f"{history.name}-shop-{number}" for number in range(3)]
    payers: list[str] = []
    while history.in_chaos:
        payers.append(payer := f"{history.name}-payer-{len(payers)}")
        with history.operation(Put(payer, 10)):
            ask("POST", f"/accounts/{payer}/transfers?to={random.choice(shops)}&amount=10")
        time.sleep(0.5)
    history.wait_until_settled()
    time.sleep(10)  # for the posts that are still under way
    paid = 0
    while payers:
        with history.operation(Get(payers[-1])) as read:
            debit = 1000 - ask("GET", f"/accounts/{payers[-1]}")
            read.result = debit or None
            paid += debit
            payers.pop()
        time.sleep(0.01)
    received = sum(ask("GET", f"/accounts/{shop}") - 1000 for shop in shops)
    print(f"{paid} were paid, and {received} were received")
    assert paid == received, f"{paid} were paid, but {received} were received"


SCENARIO = Scenario(
    name="bank",
    topology=Topology.of(masters=1, nodes=3),
    workload=[
        DNS_BUDGET,
        certificate_secret("bank-certificates", ["bank-0", "bank-1", "bank-2"]),
        *manifests(HERE / "bank.yaml"),
    ],
    images=[IMAGE],
    clients=[Clients(customer)],
    calls=[Calls("bank", path="/accounts/ann", period_s=2)],
    script=[
        SetImage("bank", kind="statefulsets", image="bank:2", at_s=2),
        Drain("n1", at_s=40),
        Drain("n3", at_s=42),
        Uncordon("n1", at_s=48),
        Uncordon("n3", at_s=62),
    ],
    faults=FaultPlan([Bounce("n1", start=At(70), end=For(15))]),
    goals=[
        Always("a majority runs", Running("bank", pods=2)),
        Always("the rollout and the drains lose no call", Served("bank"), until=67),
        Eventually("the rollout ends", Ready("bank", image="bank:2"), after=2, within=60),
        Eventually("transfers go on", FasterThan("customer", 1, share=0.3), after=76, within=8),
        Eventually("all calls are served again", Served("bank"), after=85),
    ],
    come_up_s=90,
    chaos_s=86,
)
