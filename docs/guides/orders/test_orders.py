import time

import httpx
import pg8000.native

from kactors.testing import add_postgres, add_redis, sweep


def start(world):
    add_postgres(world, migrate="python manage.py migrate --run-syncdb")
    add_redis(world)
    web, worker = world.add_host("web"), world.add_host("worker")
    web.run_program("PORT=8000 gunicorn shop.wsgi", restart_after=1)
    worker.run_program("celery -A shop worker --concurrency 1", restart_after=1)
    world.wait_for_port("web", 8000)
    world.run_for(3)


def place_order():
    try:
        return httpx.post("http://web:8000/orders/7", timeout=30).is_success
    except httpx.HTTPError:
        return False


def count_payments():
    with pg8000.native.Connection("postgres", host="db") as database:
        return database.run("select count(*) from shop_payment")[0][0]


def check(is_placed):
    time.sleep(120)  # Celery looks for unfinished tasks every 100 seconds
    payments = count_payments()
    assert payments <= 1, "the order was charged twice"
    assert payments or not is_placed, "the order was never charged"


def test_an_order_is_charged_once():
    sweep(start, place_order, check)
