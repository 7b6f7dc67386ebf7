"""An aiohttp service that charges the wallet for each ticket."""

import asyncio

import aiohttp
from aiohttp import web

SESSION = web.AppKey("session", aiohttp.ClientSession)


async def buy(request: web.Request) -> web.Response:
    url = f"http://wallet.internal:8000/charges/{request.match_info['ticket']}"
    for _ in range(5):
        try:
            async with request.app[SESSION].post(url) as answer:
                return web.Response(status=answer.status, body=await answer.read())
        except aiohttp.ClientError, TimeoutError:
            await asyncio.sleep(0.2)
    return web.Response(status=503)


async def make_app() -> web.Application:
    app = web.Application()
    app[SESSION] = aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(1))
    app.router.add_post("/tickets/{ticket}", buy)
    return app


web.run_app(make_app(), port=8080, print=None)
