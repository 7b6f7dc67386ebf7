"""Tokens of service accounts while etcd is down."""

from typing import Any

import pytest

from kactors.apiserver.audit.auditor import AuditConfig
from kactors.apiserver.audit.policy import METADATA, Policy, Rule
from kactors.apiserver.flow_control.flow_control import FlowControlConfig
from kactors.runtime import sleep
from tests.apiserver.cluster import Api, service_account
from tests.apiserver.http.fronts import Http, play


@pytest.mark.slow
@pytest.mark.parametrize(
    "filters",
    [
        {},
        {"flow_control": FlowControlConfig(requests_max=600)},
        {"audit": AuditConfig(Policy(rules=[Rule(level=METADATA)]), lambda _: None)},
    ],
    ids=["plain", "flow-control", "audit"],
)
def test_only_accounts_that_are_not_cached_need_etcd(filters: dict[str, Any]) -> None:
    async def story(http: Http, api: Api) -> None:
        bearers = {}
        for name in ("kept", "gone"):
            await api.create(service_account(name))
            made = await api.post("serviceaccounts", "default", name, "token", {"spec": {}})
            bearers[name] = f"Bearer {made['status']['token']}"
        await api.delete("serviceaccounts", "default", "gone")
        await sleep(1)
        assert http.world is not None
        http.world.hosts["m1"].machine.crash()
        await sleep(40)
        for name, path, code in (
            ("kept", "/api/v1/pods", 403),
            ("kept", "/version", 200),
            ("gone", "/api/v1/pods", 503),
            ("gone", "/version", 503),
        ):
            assert (await http.send("GET", path, authorization=bearers[name])).status == code

    play(story, **filters)
