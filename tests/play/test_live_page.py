"""The page of a cluster that runs in real time."""

from collections.abc import Callable
from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.play.live_page import _LivePage, _Store
from kactors.runtime import current_host
from kactors.runtime.live import run
from kactors.runtime.sim.world import EPOCH_NS

pytestmark = pytest.mark.live

METADATA = {"name": "a", "namespace": "prod", "uid": "1", "resourceVersion": "1"}


def with_pending_pod(look: Callable[[_LivePage], Any]) -> Any:
    """Return what a function finds on the page of a cluster with one pod and one node."""

    async def main() -> Any:
        page = _LivePage("live", ["m1"])
        pod: Object = {"metadata": METADATA, "spec": {"containers": [{"name": "a", "image": "a"}]}}
        page.objects.change("pods", {**pod, "status": {"phase": "Pending"}})
        page.objects.change("nodes", {"metadata": {**METADATA, "namespace": ""}, "status": {}})
        return look(page)

    return run(main)


def test_the_scheduler_is_asked_about_a_pending_pod() -> None:
    assert with_pending_pod(lambda page: page.questions.why("a", "prod"))["conclusion"]


def test_an_object_has_only_its_own_events() -> None:
    def reasons(page: _LivePage) -> list[str]:
        for kind, namespace in (("Pod", "prod"), ("Pod", "preprod"), ("Service", "prod")):
            reason = f"{kind}-{namespace}"
            about = {"kind": kind, "namespace": namespace, "name": "a"}
            event = {"metadata": {**METADATA, "name": reason}, "involvedObject": about}
            page.objects.change("events", {**event, "reason": reason})
        return [row["reason"] for row in page.questions.object("pods", "a", "prod")["events"]]

    assert with_pending_pod(reasons) == ["Pod-prod"]


def test_an_event_of_this_moment_is_shown_at_the_time_of_the_clock() -> None:
    def error_s(page: _LivePage) -> float:
        now = page.now()
        return (current_host().clock.wall_ns() - EPOCH_NS) / 1e9 - now["zero_s"] - now["now_s"]

    assert abs(with_pending_pod(error_s)) < 60


def node(name: str, version: int = 1) -> Object:
    return {"metadata": {"name": name, "uid": name, "resourceVersion": str(version)}}


def test_an_object_of_the_first_list_has_no_history_and_keeps_its_place() -> None:
    async def main() -> _LivePage:
        page = _LivePage("live", [])
        store = _Store(page.objects, "nodes")
        store.replace([node("n1"), node("n2")])
        store.replace([node("n1", 2), node("n2"), node("n3")])
        return page

    page = run(main)

    assert [row["name"] for row in page.questions.history() if row["what"] == "created"] == ["n3"]
    assert [name for _, name in page.objects.objects("nodes")] == ["n1", "n2", "n3"]
