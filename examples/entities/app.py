"""The bank and the chat over HTTP; bank.yaml shows the environment that `uvicorn app:app` needs."""

import asyncio
import json
import signal
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from os import environ
from typing import Annotated

from fastapi import FastAPI, Query, Request, Response
from fastapi.responses import PlainTextResponse, StreamingResponse
from kactors.entities import (
    BacklogFull,
    ClusterUnavailable,
    EventsMissed,
    Node,
    OutcomeUnknown,
    Subscription,
    open_node,
)

from bank import Account, Balance, Overdrawn, Transfer
from chat import Room, Say

STATUSES = {Overdrawn: 409, BacklogFull: 429, ClusterUnavailable: 503, OutcomeUnknown: 504}


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    name, peers, folder = environ["NAME"], json.loads(environ["PEERS"]), environ["DATA"]
    tls, listen = environ["CERTIFICATES"], environ.get("LISTEN")
    async with open_node([Account, Room], name, peers, folder, tls=tls, listen=listen) as node:
        app.state.node = node
        app.state.stopping = asyncio.create_task(pass_on_signal(node))
        yield


async def pass_on_signal(node: Node) -> None:
    """Hear the signal before uvicorn, which waits for all responses before it ends the lifespan."""
    signal.raise_signal(await node.wait_for_signal())


async def next_event(subscription: Subscription) -> tuple[int, str]:
    event = asyncio.ensure_future(anext(subscription))
    try:
        await asyncio.wait([event, app.state.stopping], return_when=asyncio.FIRST_COMPLETED)
        if not event.done():
            raise ClusterUnavailable("the server is stopping")
        return event.result()
    finally:
        event.cancel()


async def error_response(_: Request, error: Exception) -> Response:
    return PlainTextResponse(str(error), STATUSES[type(error)])


app = FastAPI(lifespan=lifespan, exception_handlers=dict.fromkeys(STATUSES, error_response))


@app.post("/accounts/{name}/transfers")
async def transfer(name: str, to: str, amount: Annotated[int, Query(gt=0, lt=10**18)]) -> int:
    return await app.state.node.ref(Account, name).request(Transfer(to, amount))


@app.get("/accounts/{name}")
async def balance(name: str) -> int:
    return await app.state.node.ref(Account, name).request(Balance())


@app.post("/rooms/{name}")
async def say(name: str, text: str) -> int:
    return await app.state.node.ref(Room, name).request(Say(text))


@app.get("/rooms/{name}")
async def follow(
    name: str, after: Annotated[int | None, Query(ge=0, lt=10**18)] = None
) -> Response:
    async def lines() -> AsyncIterator[str]:
        subscription = app.state.node.ref(Room, name).subscribe(after)
        try:
            while True:
                number, text = await next_event(subscription)
                yield json.dumps({"number": number, "text": text}) + "\n"
        except (EventsMissed, ClusterUnavailable) as error:
            yield json.dumps({"error": str(error)}) + "\n"

    return StreamingResponse(lines(), media_type="application/x-ndjson")


@app.get("/ready")
async def ready() -> Response:
    return Response(status_code=200 if app.state.node.is_ready else 503)


@app.get("/metrics")
async def metrics() -> Response:
    return PlainTextResponse(app.state.node.metrics())
