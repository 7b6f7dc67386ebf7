"""Tests of the form of HTTP responses."""

import pytest

from kactors.runtime import sleep
from tests.apiserver.cluster import Api
from tests.apiserver.http.fronts import Http, play
from tests.apiserver.test_custom_resources import box, definition

pytestmark = pytest.mark.usefixtures("without_default_roles")


def test_lists_of_custom_objects_have_whole_items_and_always_a_token() -> None:
    async def story(http: Http, api: Api) -> None:
        path = "/apis/example.com/v1/namespaces/default/boxes"
        await api.create(definition())
        await sleep(2)
        _, created = await http.ask("POST", path, box(size=1))
        _, listed = await http.ask("GET", path)
        assert listed["items"] == [created]
        assert listed["metadata"]["continue"] == ""

    play(story)
