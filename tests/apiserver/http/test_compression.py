"""Large answers are compressed for clients that take it."""

import gzip
import json

import pytest

from tests.apiserver.cluster import Api
from tests.apiserver.http.fronts import Http, play

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("without_default_roles")]

MAPS = "/api/v1/namespaces/default/configmaps"


def test_large_answers_are_compressed_for_who_takes_it() -> None:
    """From 128 KiB on; the bytes inside are the same."""

    async def story(http: Http, _: Api) -> None:
        made = {"metadata": {"name": "large"}, "data": {"x": "x" * 200_000}}
        assert (await http.ask("POST", MAPS, made))[0] == 201
        plain = await http.send("GET", f"{MAPS}/large")
        small = await http.send("GET", f"{MAPS}/large", accept_encoding="deflate, gzip")
        assert dict(small.headers)[b"content-encoding"] == b"gzip"
        assert len(small.body) < len(plain.body) // 10
        assert json.loads(gzip.decompress(small.body)) == json.loads(plain.body)
        none = await http.send("GET", "/version", accept_encoding="gzip")
        assert b"content-encoding" not in dict(none.headers)

    play(story)
