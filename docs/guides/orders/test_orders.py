import time

import httpx
from shop import start

from kactors.testing import sweep


def place_orders():
    for order in range(2):
        while True:
            try:
                httpx.put(f"http://api:8000/orders/{order}").raise_for_status()
                break
            except httpx.HTTPError:
                time.sleep(1)


def check_shipping():
    time.sleep(20)
    assert httpx.get("http://api:8000/orders").json() == {"0": True, "1": True}


def test_every_order_ships():
    sweep(start, place_orders, check_shipping, stall=10, settle=2)
