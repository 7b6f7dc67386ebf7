"""Usage: python shop.py a|b|c|d|... [FIRST_PORT]"""

import sys
from contextlib import asynccontextmanager

import uvicorn
from carts import HOSTS, Add, Cart, Get
from fastapi import FastAPI
from fastapi.responses import PlainTextResponse

from kactors.entities import ClusterUnavailable, OutcomeUnknown, open_node

NAME, FIRST_PORT, *_ = *sys.argv[1:], 8000
PORTS = {host: port for port, host in enumerate("abcdef", int(FIRST_PORT))}


@asynccontextmanager
async def lifespan(app):
    peers = {host: f"127.0.0.1:{PORTS[host] + 10}" for host in HOSTS}
    listen = f"127.0.0.1:{PORTS[NAME] + 10}"
    async with open_node([Cart], NAME, peers, f"{NAME}.d", tls=None, listen=listen) as node:
        app.state.client = node
        yield


app = FastAPI(lifespan=lifespan)


@app.post("/carts/{customer}/{item}")
async def add(customer: str, item: str):
    return await app.state.client.ref(Cart, customer).request(Add(item))


@app.get("/carts/{customer}")
async def get(customer: str):
    return await app.state.client.ref(Cart, customer).request(Get())


@app.exception_handler(ClusterUnavailable)
@app.exception_handler(OutcomeUnknown)
def unavailable(_request, error):
    return PlainTextResponse(str(error), status_code=503)


uvicorn.run(app, port=PORTS[NAME], log_level="warning")
