"""The bank and the chat over HTTP; bank.yaml shows the environment that `uvicorn app:app` needs."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from os import environ
from typing import Annotated

from fastapi import FastAPI, Query, Request, Response, WebSocket
from fastapi.responses import PlainTextResponse
from kactors.entities import (
    BacklogFull,
    ClusterUnavailable,
    EventsMissed,
    OutcomeUnknown,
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
        yield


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


@app.websocket("/rooms/{name}")
async def follow(
    socket: WebSocket, name: str, after: Annotated[int | None, Query(ge=0, lt=10**18)] = None
) -> None:
    async def send_lines() -> None:
        try:
            async for number, text in app.state.node.ref(Room, name).subscribe(after):
                await socket.send_json({"number": number, "text": text})
        except (EventsMissed, ClusterUnavailable) as error:
            await socket.send_json({"error": str(error)})
            await socket.close()

    await socket.accept()
    sending = asyncio.create_task(send_lines())
    await socket.receive()  # until the client leaves or the server stops
    sending.cancel()


@app.get("/ready")
async def ready() -> Response:
    return Response(status_code=200 if app.state.node.is_ready else 503)


@app.get("/metrics")
async def metrics() -> Response:
    return PlainTextResponse(app.state.node.metrics())
