"""The fixed worker: an order stays in Redis until the ledger has booked it."""

import time
from urllib.request import Request, urlopen

from redis import Redis, RedisError

queue = Redis("redis", socket_timeout=7, decode_responses=True)


def book(order: str) -> None:
    time.sleep(0.7)  # the payment
    while True:
        try:
            urlopen(Request(f"http://ledger/orders/{order}", method="PUT"), timeout=3).close()
        except OSError as error:
            print(f"{order}: {error}")
            time.sleep(1)
        else:
            return


while True:
    try:
        if order := queue.lindex("taken", -1) or queue.brpoplpush("orders", "taken", timeout=5):
            book(order)
            queue.lrem("taken", 1, order)
    except RedisError as error:
        print(error)
        time.sleep(1)
