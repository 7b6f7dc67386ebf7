import time

import httpx
from shop import start

from kactors.testing import sweep


def place_order():
    while True:
        try:
            return httpx.put("http://api:8000/orders/7").raise_for_status()
        except httpx.HTTPError:
            time.sleep(1)


def check_shipping():
    time.sleep(20)
    assert httpx.get("http://api:8000/orders").json() == {"7": True}


def test_every_order_ships():
    sweep(start, place_order, check_shipping, stall=10, settle=1)
