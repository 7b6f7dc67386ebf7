"""The API over HTTP, in the simulated world."""

import json
from typing import Any

import attrs
import pytest

from kactors.apiserver.authentication.user import User
from kactors.runtime import sleep
from tests.apiserver.cluster import Api, pod, service_account
from tests.apiserver.http.fronts import TABLE, Http, play

pytestmark = pytest.mark.usefixtures("without_default_roles")

MAPS = "/api/v1/namespaces/default/configmaps"
MAP = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"x": "1"}}


def test_objects_are_created_read_changed_and_deleted() -> None:
    """Each verb by its method; what is not said is JSON, of the path's kind."""

    async def story(http: Http, _: Api) -> None:
        bare = {"metadata": {"name": "a"}, "data": {"x": "1"}}
        status, made = await http.ask("POST", MAPS, bare)
        assert (status, made["kind"], made["data"]) == (201, "ConfigMap", {"x": "1"})
        merge = {"content_type": "application/merge-patch+json"}
        status, changed = await http.ask("PATCH", f"{MAPS}/a", {"data": {"y": "2"}}, **merge)
        assert (status, changed["data"]) == (200, {"x": "1", "y": "2"})
        status, put = await http.ask("PUT", f"{MAPS}/a", {**made, "metadata": {"name": "a"}})
        assert (status, put["data"]) == (200, {"x": "1"})
        status, listed = await http.ask("GET", f"{MAPS}/?fieldSelector=metadata.name%3Da")
        assert [obj["metadata"]["name"] for obj in listed["items"]] == ["a"]
        assert listed["metadata"]["resourceVersion"] == put["metadata"]["resourceVersion"]
        assert (await http.ask("DELETE", f"{MAPS}/a"))[1]["status"] == "Success"
        status, gone = await http.ask("GET", f"{MAPS}/a")
        assert (status, gone["reason"]) == (404, "NotFound")

    play(story)


@pytest.mark.slow
def test_long_lists_come_in_one_piece() -> None:
    """A list is whole however long it is, unless its client asks for pages."""

    async def story(http: Http, _: Api) -> None:
        large = "x" * 1_000_000
        for number in range(9):
            made = {"metadata": {"name": f"m{number}"}, "data": {"x": large}}
            assert (await http.ask("POST", MAPS, made))[0] == 201

        for query in (
            "",
            "?limit=0",
            "?continue=",
            "?resourceVersion=0",
            "?fieldSelector=metadata.name!%3Dm0",
        ):
            status, listed = await http.ask("GET", MAPS + query)
            names = [obj["metadata"]["name"] for obj in listed["items"]]
            assert (status, names[-8:]) == (200, [f"m{number}" for number in range(1, 9)])
            assert "continue" not in listed["metadata"]
        _, page = await http.ask("GET", f"{MAPS}?limit=2")
        assert (len(page["items"]), bool(page["metadata"]["continue"])) == (2, True)

    play(story)


@pytest.mark.slow
@pytest.mark.default_roles
def test_nobody_gets_more_than_upstream_gives() -> None:
    """Anonymous users see the version; a wrong token is refused everywhere."""

    async def story(http: Http, _: Api) -> None:
        nobody = Http(http.client, "")
        assert (await nobody.ask("GET", "/version"))[0] == 200
        for path in ("/api", "/apis/apps", "/openapi/v3", "/metrics", MAPS):
            status, refusal = await nobody.ask("GET", path)
            assert (status, refusal["reason"]) == (403, "Forbidden"), path
        for path in ("/version", MAPS):
            assert (await Http(http.client, "x.y.z").ask("GET", path))[0] == 401
        alice = http.acting_as(User("alice", ("system:authenticated",)))
        assert (await alice.ask("GET", "/apis"))[0] == 200
        assert (await alice.ask("GET", MAPS))[0] == 403

    play(story)


@pytest.mark.slow
@pytest.mark.default_roles
def test_who_may_can_ask_as_somebody_else() -> None:
    async def story(http: Http, _: Api) -> None:
        as_alice = {"impersonate_user": "alice"}
        status, refusal = await http.ask("GET", MAPS, **as_alice)
        assert status == 403
        assert 'User "alice" cannot list resource "configmaps"' in refusal["message"]
        masters = {**as_alice, "impersonate_group": "system:masters"}
        assert (await http.ask("GET", MAPS, **masters))[0] == 200
        alice = http.acting_as(User("alice", ("system:authenticated",)))
        status, refusal = await alice.ask("GET", MAPS, impersonate_user="bob")
        assert status == 403
        assert 'cannot impersonate-on:user-info:list resource "configmaps"' in refusal["message"]
        assert (await http.ask("GET", MAPS, impersonate_group="x"))[0] == 400

    play(story)


async def events(http: Http, path: str, count: int, **headers: str) -> list[Any]:
    """Return the first events of a watch."""
    given = [(name.encode(), text.encode()) for name, text in headers.items()]
    given.append((b"authorization", f"Bearer {http.token}".encode()))
    found: list[Any] = []
    rest = b""
    async with http.client.open("GET", path, headers=given) as answer:
        assert answer.status == 200
        while len(found) < count and (data := await answer.read()):
            *lines, rest = (rest + data).split(b"\n")
            found += [json.loads(line) for line in lines]
    return found


def test_a_watch_tells_what_is_there_and_what_happens() -> None:
    """One line of JSON for each event; as a table if that is wanted."""

    async def story(http: Http, api: Api) -> None:
        await api.create(MAP)
        initial = "sendInitialEvents=true&resourceVersionMatch=NotOlderThan"
        path = f"{MAPS}?watch=true&allowWatchBookmarks=true&{initial}"
        added, bookmark = await events(http, path, 2)
        assert (added["type"], added["object"]["data"]) == ("ADDED", {"x": "1"})
        assert bookmark["object"]["metadata"]["annotations"] == {
            "k8s.io/initial-events-end": "true"
        }
        revision = int(bookmark["object"]["metadata"]["resourceVersion"]) - 1
        after = f"{MAPS}?watch=1&resourceVersion={revision}"
        (row,) = await events(http, after, 1, accept=TABLE)
        assert row["object"]["rows"][0]["cells"][:2] == ["a", 1]

    play(story)


@pytest.mark.default_roles
def test_a_watch_that_may_not_be_is_refused_before_it_begins() -> None:
    """With the status of HTTP, not within a stream of events."""

    async def story(http: Http, _: Api) -> None:
        alice = http.acting_as(User("alice", ("system:authenticated",)))
        assert (await alice.ask("GET", f"{MAPS}?watch=true"))[0] == 403
        assert (await http.ask("GET", f"{MAPS}?watch=true&fieldSelector=a.b%3Dc"))[0] == 400
        assert (await http.ask("GET", f"{MAPS}?watch=true&sendInitialEvents=true"))[0] == 422

    play(story)


def test_answers_take_the_form_that_is_asked_for() -> None:
    """A table, metadata alone, YAML; or a refusal."""

    async def story(http: Http, api: Api) -> None:
        await api.create(MAP)
        _, table = await http.ask("GET", MAPS, accept=f"{TABLE},application/json")
        assert [column["name"] for column in table["columnDefinitions"]] == ["Name", "Data", "Age"]
        names = [row["cells"][0] for row in table["rows"]]
        assert "a" in names
        partial = "application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io"
        _, found = await http.ask("GET", f"{MAPS}/a", accept=partial)
        assert set(found) == {"kind", "apiVersion", "metadata"}
        text = await http.send("GET", f"{MAPS}/a", accept="application/yaml")
        assert b'data:\n  x: "1"\n' in text.body
        assert (await http.ask("GET", f"{MAPS}/a", accept="text/html"))[0] == 406

    play(story)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("content_type", "body", "status"),
    [
        ("application/yaml", b"metadata: {name: z}\ndata: {a: '1'}\n", 201),
        ("application/json", b"{", 400),
        ("application/yaml", b"a: [", 400),
        ("application/vnd.kubernetes.protobuf", b"k8s\0\xff", 400),
        ("text/plain", b"x", 415),
        ("application/json", b'{"metadata": {"name": "x"}}' + b" " * (3 << 20), 413),
    ],
)
def test_bodies_are_read_by_their_type(content_type: str, body: bytes, status: int) -> None:
    """A body that does not fit its content type is refused, and the front goes on."""

    async def story(http: Http, _: Api) -> None:
        assert (await http.ask("POST", MAPS, body, content_type=content_type))[0] == status
        assert (await http.ask("GET", MAPS))[0] == 200

    play(story)


def test_clients_find_out_what_there_is() -> None:
    """In one document, or in one for each group and version."""

    async def story(http: Http, _: Api) -> None:
        whole = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
        found = await http.send("GET", "/apis", accept=f"{whole},application/json")
        assert found.content_type == whole
        groups = {obj["metadata"]["name"] for obj in json.loads(found.body)["items"]}
        assert {"apps", "batch", "rbac.authorization.k8s.io"} <= groups
        _, core = await http.ask("GET", "/api/v1")
        assert {"pods", "pods/status", "nodes"} <= {
            resource["name"] for resource in core["resources"]
        }
        _, index = await http.ask("GET", "/openapi/v3")
        place = index["paths"]["apis/apps/v1"]["serverRelativeURL"]
        _, document = await http.ask("GET", place)
        schema = document["components"]["schemas"]["io.k8s.api.apps.v1.Deployment"]
        assert schema["x-kubernetes-group-version-kind"] == [
            {"group": "apps", "version": "v1", "kind": "Deployment"}
        ]
        assert schema["description"]
        assert (await http.send("GET", "/apis/nothing/v1")).status == 404

    play(story)


def test_a_run_repeats() -> None:
    """Requests over HTTP are part of the world's digest like all others."""

    async def story(http: Http, _: Api) -> tuple[Any, int]:
        await http.ask("POST", MAPS, MAP)
        found = await http.ask("GET", MAPS)
        return found, current_nanoseconds()

    from kactors.runtime import current_time_ns as current_nanoseconds

    assert play(story, seed=7) == play(story, seed=7)


def test_custom_kinds_are_described_like_others() -> None:
    async def story(http: Http, _: Api) -> None:
        size = {"type": "integer", "description": "how big it is"}
        schema = {"type": "object", "properties": {"spec": {"type": "object", "properties": {
            "size": size}}}}  # fmt: skip
        definition = {
            "metadata": {"name": "boxes.example.com"},
            "spec": {
                "group": "example.com",
                "scope": "Namespaced",
                "names": {"plural": "boxes", "kind": "Box"},
                "versions": [
                    {"name": "v1", "served": True, "storage": True,
                     "schema": {"openAPIV3Schema": schema}}
                ],
            },
        }  # fmt: skip
        kinds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
        assert (await http.ask("POST", kinds, definition))[0] == 201
        boxes = "/apis/example.com/v1/namespaces/default/boxes"
        while (found := await http.send("GET", boxes)).status != 200:
            assert found.body == b"404 page not found\n"
            await sleep(0.1)
        _, document = await http.ask("GET", "/openapi/v3/apis/example.com/v1")
        made = document["components"]["schemas"]["com.example.v1.Box"]["properties"]
        assert made["spec"]["properties"]["size"]["description"] == "how big it is"
        status, made = await http.ask("POST", boxes, {"metadata": {"name": "b"}, "spec": {}})
        assert (status, made["kind"]) == (201, "Box")

    play(story)


def test_descriptions_can_only_be_read() -> None:
    async def story(http: Http, _: Api) -> None:
        for path in ("/api", "/apis/apps", "/version"):
            status, answer = await http.ask("POST", path, {})
            assert (status, answer["reason"]) == (405, "MethodNotAllowed")

    play(story)


def test_health_and_metrics() -> None:
    async def story(http: Http, _: Api) -> None:
        assert (await http.send("GET", "/livez")).body == b"ok"
        assert (await http.send("GET", "/readyz?verbose")).body.endswith(b"readyz check passed\n")
        assert b"\napiserver_ready 1\n" in (await http.send("GET", "/metrics")).body

    play(story)


@pytest.mark.slow
@pytest.mark.default_roles
def test_the_results_of_health_checks_are_metrics() -> None:
    """Of each check, with those that failed; a check that is excluded or asked alone has none."""

    async def story(http: Http, _: Api) -> None:
        async def samples() -> list[str]:
            answer = await http.send("GET", "/metrics/slis")
            assert answer.content_type == "text/plain; version=0.0.4; charset=utf-8"
            return [line for line in answer.body.decode().splitlines() if "#" not in line]

        assert await samples() == []
        for path in ("/livez", "/livez?exclude=etcd", "/livez/etcd"):
            assert (await http.send("GET", path)).status == 200
        healthy = await samples()
        assert 'kubernetes_healthcheck{name="etcd",type="livez"} 1' in healthy
        total = "kubernetes_healthchecks_total"
        assert f'{total}{{name="etcd",status="success",type="livez"}} 1' in healthy
        assert f'{total}{{name="ping",status="success",type="livez"}} 2' in healthy
        http.world.crash("m1")
        await sleep(30)
        assert (await http.send("GET", "/readyz")).status == 500
        failed = await samples()
        assert 'kubernetes_healthcheck{name="etcd",type="readyz"} 0' in failed
        assert f'{total}{{name="etcd",status="error",type="readyz"}} 1' in failed
        anonymous = attrs.evolve(http, token="")
        assert (await anonymous.send("GET", "/metrics/slis")).status == 403

    play(story)


def test_fields_that_are_there_twice_are_noticed() -> None:
    """A warning, or a refusal, with the path of the field."""

    async def story(http: Http, _: Api) -> None:
        body = b'{"metadata": {"name": "%b", "labels": {}, "labels": {}}, "data": {}}'
        warned = await http.send("POST", f"{MAPS}?fieldValidation=Warn", body % b"a")
        assert warned.status == 201
        assert dict(warned.headers)[b"warning"] == b'299 - "duplicate field \\"metadata.labels\\""'
        status, refusal = await http.ask("POST", f"{MAPS}?fieldValidation=Strict", body % b"b")
        assert status == 400
        assert refusal["message"] == (
            'ConfigMap in version "v1" cannot be handled as a ConfigMap: '
            'strict decoding error: duplicate field "metadata.labels"'
        )
        silent = await http.send("POST", f"{MAPS}?fieldValidation=Ignore", body % b"c")
        assert b"warning" not in dict(silent.headers)

    play(story)


def test_all_that_is_wrong_with_the_fields_stands_in_one_message() -> None:
    """In the order in which it stands in the body; objects that are there twice become one."""

    async def story(http: Http, _: Api) -> None:
        body = b"""{"kind": "ConfigMap", "apiVersion": "v1", "odd": 1, "data": {"a": "1"},
            "metadata": {"name": "a", "strange": {"a": 1, "a": 2}}, "data": {"b": "2"}}"""
        found = [
            'unknown field "odd"',
            'unknown field "metadata.strange"',
            'duplicate field "data"',
        ]
        status, refusal = await http.ask("POST", f"{MAPS}?fieldValidation=Strict", body)
        assert (status, refusal["message"].partition("strict decoding error: ")[2]) == (
            400,
            ", ".join(found),
        )
        warned = await http.send("POST", MAPS, body)
        texts = [value for name, value in warned.headers if name == b"warning"]
        assert texts == [f"299 - {json.dumps(warning)}".encode() for warning in found]
        assert json.loads(warned.body)["data"] == {"a": "1", "b": "2"}

    play(story)


@pytest.mark.default_roles
def test_reviews_have_no_table() -> None:
    """A client that accepts nothing else is refused; one that accepts objects, too, gets these."""

    async def story(http: Http, _: Api) -> None:
        path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
        review = {"spec": {"resourceAttributes": {"verb": "get", "resource": "pods"}}}
        assert (await http.send("POST", path, review, accept=TABLE)).status == 406
        answer = await http.send("POST", path, review, accept=f"{TABLE},application/json")
        assert (answer.status, json.loads(answer.body)["status"]["allowed"]) == (201, True)

    play(story)


def test_people_get_json_in_several_lines() -> None:
    """As curl's users and those of browsers, or by the parameter ``pretty``."""

    async def story(http: Http, api: Api) -> None:
        await api.create(MAP)
        long = (await http.send("GET", f"{MAPS}/a")).body
        for headers, query in (({"user_agent": "curl/8.1"}, ""), ({}, "?pretty=true")):
            found = (await http.send("GET", f"{MAPS}/a{query}", **headers)).body
            assert found.startswith(b'{\n  "')
            assert json.loads(found) == json.loads(long)
        short = await http.send("GET", f"{MAPS}/a?pretty=0", user_agent="curl/8.1")
        assert short.body == long

    play(story)


def test_older_paths_of_watches() -> None:
    """Of a collection, of a namespace's, and of one object."""

    async def story(http: Http, api: Api) -> None:
        await api.create(MAP)
        here = "/api/v1/watch/namespaces/default/configmaps"
        for path in ("/api/v1/watch/configmaps", here, f"{here}/a"):
            (event,) = await events(http, f"{path}?fieldSelector=metadata.name%3Da", 1)
            assert event["object"]["metadata"]["name"] == "a"
        (namespace,) = await events(http, "/api/v1/watch/namespaces/default", 1)
        assert namespace["object"]["kind"] == "Namespace"
        assert (await http.ask("DELETE", f"{here}/a"))[0] == 405

    play(story)


def test_upgrades_to_unknown_protocols_are_refused() -> None:
    async def story(http: Http, api: Api) -> None:
        await api.create(service_account())
        await api.create(pod("p", node="n1"))
        path = "/api/v1/namespaces/default/pods/p/exec?command=a"
        status, refusal = await http.ask("GET", path)
        assert (status, refusal["message"]) == (400, "Upgrade request required")
        headers = {"connection": "Upgrade", "upgrade": "websocket", "sec_websocket_protocol": "x"}
        status, refusal = await http.ask("GET", path, **headers)
        assert status == 400
        assert "none of the offered protocols is known" in refusal["message"]

    play(story)


def test_misspelt_annotations_for_simulated_containers_are_warned_of() -> None:
    async def story(http: Http, _: Api) -> None:
        labels = {"app": "a"}
        template = {
            "metadata": {
                "labels": labels,
                "annotations": {"behaviour.kactors.dev/redy-seconds": "1"},
            },
            "spec": {"containers": [{"name": "c", "image": "i"}]},
        }
        spec = {"selector": {"matchLabels": labels}, "template": template}
        path = "/apis/apps/v1/namespaces/default/deployments"
        made = await http.send("POST", path, {"metadata": {"name": "a"}, "spec": spec})
        text = dict(made.headers)[b"warning"].decode()
        assert "unknown key 'redy-seconds': did you mean 'ready-seconds'?" in text

    play(story)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "code", "said"),
    [
        ("5s", 200, ""),
        ("0", 200, ""),
        ("1h", 200, ""),
        ("1ns", 504, "request did not complete within the allotted timeout"),
        ("5", 400, 'time: missing unit in duration "5"'),
        ("x", 400, 'time: invalid duration "x"'),
    ],
)
def test_clients_may_set_a_shorter_timeout(text: str, code: int, said: str) -> None:
    """In the form of Go; what is none is refused."""

    async def story(http: Http, _: Api) -> None:
        answer = await http.send("GET", f"{MAPS}?timeout={text}")
        assert answer.status == code
        assert said in json.loads(answer.body).get("message", "")

    play(story)


def test_keys_that_stand_twice_in_yaml() -> None:
    """The last one counts, with a warning; a strict client is refused."""

    async def story(http: Http, _: Api) -> None:
        body = (
            b"apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n  foo: '1'\n  foo: '2'\n"
        )
        path, kind = f"{MAPS}/a?fieldManager=me", "application/apply-patch+yaml"
        strict = await http.send("PATCH", f"{path}&fieldValidation=Strict", body, content_type=kind)
        assert strict.status == 400
        assert 'line 6: key "foo" already set in map' in json.loads(strict.body)["message"]
        made = await http.send("PATCH", path, body, content_type=kind)
        assert json.loads(made.body)["data"] == {"foo": "2"}
        assert b"already set in map" in dict(made.headers)[b"warning"]

    play(story)


def test_refusals_have_warnings_too() -> None:
    """About unknown fields, and about annotations that became fields."""

    async def story(http: Http, api: Api) -> None:
        await api.create(service_account())
        said = pod("p", restartPolicy="Sometimes", unknown=1)
        key = "container.apparmor.security.beta.kubernetes.io/main"
        said["metadata"]["annotations"] = {key: "runtime/default"}
        path = "/api/v1/namespaces/default/pods?fieldValidation=Warn"
        answer = await http.send("POST", path, said)
        assert answer.status == 422
        warnings = [text.decode() for name, text in answer.headers if name == b"warning"]
        assert len(warnings) == 2
        assert 'unknown field \\"spec.unknown\\"' in warnings[0]
        assert f"metadata.annotations[{key}]: deprecated since v1.30" in warnings[1]

    play(story)


def test_warnings_cannot_add_headers() -> None:
    async def story(http: Http, _: Api) -> None:
        body = {"metadata": {"name": "a"}, "x\r\nset-cookie: a=b": 1}
        made = await http.send("POST", MAPS, body)
        assert made.status == 201
        assert b"set-cookie" not in dict(made.headers)
        assert b"set-cookie" in dict(made.headers)[b"warning"]

    play(story)


def test_an_empty_field_manager_stands_for_the_user_agent() -> None:
    async def story(http: Http, _: Api) -> None:
        sent = {"metadata": {"name": "m"}, "data": {"a": "b"}}
        _, made = await http.ask("POST", f"{MAPS}?fieldManager=", sent, user_agent="tool/1")
        assert [entry["manager"] for entry in made["metadata"]["managedFields"]] == ["tool"]

    play(story)


@pytest.mark.parametrize(
    ("method", "path", "metadata"), [("PUT", "configmaps/m", {}), ("POST", "pods/p/eviction", 3)]
)
def test_a_body_without_a_name_is_a_bad_request(method: str, path: str, metadata: object) -> None:
    async def story(http: Http, _: Api) -> None:
        target = f"/api/v1/namespaces/default/{path}"
        assert (await http.send(method, target, {"metadata": metadata})).status == 400

    play(story)
