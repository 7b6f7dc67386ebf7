"""Work that was left out or repeated is a difference, if the runs without faults lack it."""

from typing import Any

import attrs
import pytest

from kactors.scenario.runner.end_omissions import OmissionHistory, Omissions
from kactors.scenario.runner.ground_truth import Change

OWNED = {"ownerReferences": [{"uid": "db"}]}


def obj(kind: str, uid: str = "db", metadata: Any = (), **content: Any) -> Any:
    """Return an object with the name db."""
    return {"kind": kind, "metadata": {"name": "db", "uid": uid, **dict(metadata)}, **content}


def omissions(*changes: tuple[Any, Any]) -> Omissions:
    """Return the traces of changes, each with the object before and after it."""
    history = OmissionHistory()
    for before, after in changes:
        resource = f"{(before or after)['kind'].lower()}s"
        known = {"resource": resource, "namespace": "default", "name": "db"}
        fields = dict.fromkeys(attrs.fields_dict(Change), 0) | known
        change = Change(**fields | {"before": before, "after": after})
        history.note(change, custom=resource == "databases")
    return history.result()


def pod(uid: str) -> Any:
    """Return a pod that mounts the ConfigMap."""
    return obj("Pod", uid, spec={"volumes": [{"configMap": {"name": "db"}}]})


def status(generation: int, **fields: str) -> tuple[Any, Any]:
    """Return the change of a Database's status."""
    return obj("Database"), obj("Database", metadata={"generation": generation}, status=fields)


def budget(most: int) -> Any:
    """Return a PodDisruptionBudget of the Database."""
    return obj("PodDisruptionBudget", metadata=OWNED, spec={"maxUnavailable": most})


CONFIGURED = [(None, pod("1")), (obj("ConfigMap", data={}), obj("ConfigMap", data={"a": "1"}))]
RESTARTED = [*CONFIGURED, (pod("1"), None), (None, pod("2"))]
DELETING = {"deletionTimestamp": "2026-01-01T00:00:00Z", "finalizers": ["data"]}
SECRET = (None, obj("Secret", metadata=OWNED))
OWNER = (None, obj("Database"))
OWNED_POD = (None, obj("Pod", metadata=OWNED))
REPLACED = [(budget(1), None), (None, budget(2))]


@pytest.mark.parametrize(
    ("disturbed", "usual", "said"),
    [
        (CONFIGURED, RESTARTED, "ConfigMap db has changed, but unlike without faults no pod has"),
        (CONFIGURED, CONFIGURED[::-1], ""),
        ([status(1, phase="Up")], [status(1, phase="Up", leader="a")], "has no status.leader"),
        ([status(1, phase="Up")], [status(1, phase="Up", lastError="a")], ""),
        ([status(3, phase="Up")], [status(1, phase="Up"), status(2, phase="Up", left="a")], ""),
        ([OWNER, *REPLACED], [], "was deleted and recreated while its owner existed"),
        ([OWNER, *REPLACED, *REPLACED], [OWNER, *REPLACED], "2 times; without faults 1"),
        ([OWNER, SECRET[::-1], SECRET], [], "Secret db was deleted and recreated"),
        ([OWNER, OWNER[::-1], *REPLACED], [], ""),
        ([OWNER, OWNED_POD[::-1], OWNED_POD], [], ""),
        ([(obj("Database", metadata=DELETING), None), REPLACED[1]], [], "after the last finalizer"),
        ([status(1, phase="Up")], [status(1, phase="Up", members=3)], "has no status.members"),
        ([(obj("Database", metadata=DELETING), None), SECRET], [], "after the last finalizer"),
        ([(obj("Database"), None), SECRET], [], ""),
    ],
)
def test_only_lost_or_needless_work_is_said(disturbed: Any, usual: Any, said: str) -> None:
    state = omissions(*disturbed)
    texts = [text for _, text in state.unlike([omissions(*usual)])]

    assert [said in text for text in texts] == ([True] if said else [])
    assert not list(state.unlike([state, omissions(*usual)]))


def test_only_fields_of_a_status_that_tell_of_trouble_are_left_out() -> None:
    fields = status(1, clusterReady="yes", lastError="none", secretRef="key", lastRetry="once")
    paths = sorted(path for _, path in omissions(fields).filled)
    assert paths == ["status.clusterReady", "status.secretRef"]
