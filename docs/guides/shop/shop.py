"""Every order that the shop accepts is booked, whatever happens to its nodes."""

import time
from http.client import HTTPConnection, HTTPException

from kactors.scenario import Clients, History, Scenario, Storm, Topology, manifests
from kactors.testing import Get, Put


def ask(method: str, order: str) -> int:
    front = HTTPConnection("front", timeout=3)
    front.request(method, f"/orders/{order}")
    status = front.getresponse().status
    if status >= 500:
        raise HTTPException(f"status {status}")
    return status


def customer(history: History) -> None:
    orders = []
    while history.in_chaos:
        orders.append(f"order-{len(orders)}")
        with history.operation(Put(orders[-1], "booked")):
            ask("PUT", orders[-1])
        time.sleep(1)
    history.wait_until_settled()
    time.sleep(40)  # for the worker to empty the queue
    while orders:
        with history.operation(Get(orders[-1])) as read:
            read.result = "booked" if ask("GET", orders[-1]) == 200 else None
            orders.pop()
        time.sleep(0.1)


SCENARIO = Scenario(
    name="shop",
    topology=Topology.of(masters=1, nodes=3),
    workload=manifests("shop.yaml"),
    clients=[Clients(customer)],
    faults=Storm(("bounce", "reboot", "pause", "partition", "loss"), most=3, knobs=False),
    chaos_s=20,
)
