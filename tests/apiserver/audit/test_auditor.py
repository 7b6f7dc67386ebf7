"""The audit log of an apiserver in the simulated world."""

import json
from pathlib import Path
from typing import Any

import pytest

from kactors.api.codec import encode_value
from kactors.api.requests import ApiRequest, ApiResponse
from kactors.apiserver.audit.auditor import AuditConfig, Auditor
from kactors.apiserver.audit.outputs import AuditLogFile
from kactors.apiserver.audit.policy import read_policy
from kactors.apiserver.authentication.user import User
from tests.apiserver.cluster import Api
from tests.apiserver.http.fronts import Http, play

MAPS = "/api/v1/namespaces/default/configmaps"
RULE = (
    "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules:\n"
    "- {level: None, users: ['system:apiserver', 'system:anonymous']}\n"
)


def recorded(rules: str, story: Any, **cluster: Any) -> list[Any]:
    """Return the events that a policy records of a story."""
    lines: list[bytes] = []
    config = AuditConfig(read_policy((RULE + rules).encode()), lines.append)
    play(story, audit=config, **cluster)
    assert all(line.endswith(b"\n") and line.count(b"\n") == 1 for line in lines)
    return [json.loads(line) for line in lines]


async def write_and_read(http: Http, _: Api) -> None:
    """Create an object, as oneself and as somebody else, and read it."""
    made = {"metadata": {"name": "a"}, "data": {"x": "1"}}
    agent = {"user_agent": "tool/1 (linux)", "audit_id": "mine"}
    answer = await http.send("POST", f"{MAPS}?fieldManager=me", made, **agent)
    assert dict(answer.headers)[b"audit-id"] == b"mine"
    assert (await http.ask("GET", f"{MAPS}/a?resourceVersion=0"))[0] == 200
    assert (await http.ask("GET", f"{MAPS}/a", impersonate_user="bob"))[0] == 403


@pytest.mark.slow
def test_requests_are_recorded_stage_by_stage() -> None:
    received, created, *_ = events = recorded("- {level: RequestResponse}", write_and_read)
    assert [event["stage"] for event in events] == ["RequestReceived", "ResponseComplete"] * 3
    assert received["auditID"] == created["auditID"] == "mine"
    assert "responseStatus" not in received
    assert created["requestURI"] == f"{MAPS}?fieldManager=me"
    assert created["user"]["groups"] == ["system:masters", "system:authenticated"]
    assert created["userAgent"] == "tool/1 (linux)"
    assert created["responseStatus"]["code"] == 201
    assert created["requestObject"]["data"] == created["responseObject"]["data"] == {"x": "1"}
    reference = created["objectRef"]
    assert (reference["resource"], reference["name"]) == ("configmaps", "a")
    assert "uid" not in reference
    assert "requestObject" not in received
    refused = events[-1]
    assert refused["impersonatedUser"]["username"] == "bob"
    assert refused["responseStatus"]["reason"] == "Forbidden"
    assert refused["annotations"]["authorization.k8s.io/decision"] == "forbid"
    assert recorded("- {level: RequestResponse}", write_and_read) == events


def test_levels_and_stages_say_how_much() -> None:
    """Less than everything: no bodies, no first stage, no managed fields."""
    rules = "- {level: Request, omitStages: [RequestReceived], verbs: [create]}"
    (created,) = recorded(rules, write_and_read)
    assert created["requestObject"]["data"] == {"x": "1"}
    assert "responseObject" not in created
    whole = "- {level: RequestResponse, omitManagedFields: true, verbs: [create]}"
    created = recorded(whole, write_and_read)[-1]
    assert "managedFields" not in created["responseObject"]["metadata"]


def test_watches_and_other_paths_are_recorded() -> None:
    """A watch has a stage between its beginning and its end."""

    async def story(http: Http, _: Api) -> None:
        given = ((b"authorization", f"Bearer {http.token}".encode()),)
        path = f"{MAPS}?watch=true&timeoutSeconds=1"
        async with http.client.open("GET", path, headers=given) as answer:
            while await answer.read():
                pass
        alice = http.acting_as(User("alice", ("system:authenticated",)))
        assert (await alice.ask("GET", f"{MAPS}?watch=true"))[0] == 403
        assert (await alice.ask("GET", "/version"))[0] == 200

    events = recorded("- {level: Metadata}", story)
    assert [(event["verb"], event["stage"]) for event in events] == [
        ("watch", "RequestReceived"),
        ("watch", "ResponseStarted"),
        ("watch", "ResponseComplete"),
        ("watch", "RequestReceived"),
        ("watch", "ResponseStarted"),
        ("watch", "ResponseComplete"),
        ("get", "RequestReceived"),
        ("get", "ResponseComplete"),
    ]
    assert "apiserver.latency.k8s.io/total" not in events[2]["annotations"]
    assert events[4]["responseStatus"]["code"] == 403
    assert events[5]["responseStatus"]["code"] == 403
    assert events[-1]["requestURI"] == "/version"
    assert "objectRef" not in events[-1]


@pytest.mark.parametrize(
    ("subresource", "code", "omitted", "expected"),
    [
        ("", 200, "", "RequestReceived ResponseComplete:200"),
        ("", 403, "", "RequestReceived ResponseComplete:403"),
        ("", None, "", "RequestReceived Panic:500"),
        ("log", 200, "", "RequestReceived ResponseStarted:200 ResponseComplete:200"),
        ("exec", 403, "", "RequestReceived ResponseStarted:403 ResponseComplete:403"),
        ("log", None, "", "RequestReceived Panic:500"),
        ("", 200, "RequestReceived", "ResponseComplete:200"),
        ("", None, "RequestReceived, ResponseStarted, ResponseComplete", "Panic:500"),
    ],
)
def test_stages(subresource: str, code: int | None, omitted: str, expected: str) -> None:
    """Rows of `TestAudit` of upstream's filter; without a code, the apiserver has a fault."""

    async def user(_: object) -> User:
        return User("admin")

    async def handle(_: ApiRequest, __: object) -> ApiResponse:
        if code is None:
            raise RuntimeError("kaboom")
        return ApiResponse(code, encode_value({"code": code}))

    lines: list[bytes] = []
    policy = read_policy(f"{RULE}- {{level: Metadata, omitStages: [{omitted}]}}".encode())
    auditor = Auditor(
        AuditConfig(policy, lines.append), user, user, lambda *_: "", lambda: 0, lambda: "id"
    )
    request = ApiRequest("get", "", "v1", "pods", "default", "a", subresource)
    with pytest.raises(StopIteration if code else RuntimeError):
        auditor.answer_annotated(handle, request).send(None)  # type: ignore[attr-defined]
    events = [json.loads(line) for line in lines]
    found = [(event["stage"], event.get("responseStatus", {}).get("code")) for event in events]
    assert " ".join(f"{stage}:{code}" if code else stage for stage, code in found) == expected


def test_a_file_that_has_grown_makes_room(tmp_path: Path) -> None:
    """Two replicas share it; whole lines stay together, and old ones go."""
    path = tmp_path / "audit" / "log"
    writers = [AuditLogFile(path, max_bytes=100, backups=2) for _ in range(2)]
    for number in range(60):
        writers[number % 2].write(b"%09d\n" % number)
    for writer in writers:
        writer.close()
    assert path.stat().st_mode & 0o777 == 0o600
    files = [tmp_path / "audit" / name for name in ("log.2", "log.1", "log")]
    assert sorted(path.parent.glob("log*")) == sorted(files)
    kept = [int(line) for file in files for line in file.read_text().splitlines()]
    assert kept == list(range(30, 60))


def test_the_policy_matches_the_sender_and_not_the_impersonated_user() -> None:
    events = recorded("- {level: None, users: [bob]}\n- {level: Metadata}", write_and_read)
    assert events[-1]["impersonatedUser"]["username"] == "bob"


def test_a_wrong_token_is_recorded_once_and_without_a_user() -> None:
    async def story(http: Http, _: Api) -> None:
        await http.send("GET", MAPS, authorization="Bearer wrong")

    (event,) = recorded("- {level: Metadata}", story)
    assert (event["stage"], event["user"]) == ("ResponseStarted", {})
    assert event["responseStatus"]["code"] == 401


def test_the_reference_names_what_the_request_names() -> None:
    """The name may be in the path, in a field selector, or in the body of a refused request."""

    async def story(http: Http, _: Api) -> None:
        await http.send("POST", MAPS, {"metadata": {"name": "Not valid"}})
        await http.send("PUT", f"{MAPS}/a", {"metadata": {"uid": "u", "resourceVersion": "7"}})
        await http.send("GET", f"{MAPS}?fieldSelector=metadata.name=b")
        await http.send("GET", "/api/v1/namespaces/default")

    rule = "- {level: Metadata, omitStages: [RequestReceived], namespaces: [default]}"
    references = [event["objectRef"] for event in recorded(rule, story)]
    assert [reference["name"] for reference in references] == ["Not valid", "a", "b", "default"]
    assert (references[1]["uid"], references[1]["resourceVersion"]) == ("u", "7")
    assert references[3]["namespace"] == "default"
