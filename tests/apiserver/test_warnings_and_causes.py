"""The warnings of writes and the causes of refused evictions are those of upstream."""

import pytest

from kactors.apiserver.subresources.eviction import _refusal_cause
from tests.api.kinds.objects import sent
from tests.apiserver.cluster import Api, Cluster


@pytest.mark.parametrize(
    ("minor", "reason", "end"),
    [
        (34, "SyncFailed", "needs 1 healthy pods and has 2 currently"),
        (35, "SyncFailed", "because it failed sync: why"),
        (35, "Other", "(Other): why"),
    ],
)
def test_an_eviction_quotes_the_budget_from_1_35_on(minor: int, reason: str, end: str) -> None:
    condition = {"type": "DisruptionAllowed", "status": "False", "reason": reason, "message": "why"}
    status = {"desiredHealthy": 1, "currentHealthy": 2, "conditions": [condition]}
    assert _refusal_cause(status, minor).endswith(end)


@pytest.mark.usefixtures("without_default_roles")
def test_a_replication_controller_warns_of_its_old_template() -> None:
    kind, resource = "ReplicationController", "replicationcontrollers"
    old = sent(kind, ("spec.template.spec.nodeSelector", {"beta.kubernetes.io/os": "linux"}))

    async def story(api: Api) -> None:
        created = await api.ask("create", resource, "default", body=old)
        name = old["metadata"]["name"]
        updated = await api.ask("update", resource, "default", name, body=sent(kind))
        assert created.warnings == updated.warnings != ()

    with Cluster() as cluster:
        cluster.run(story)
