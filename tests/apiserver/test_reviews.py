"""Questions about users and their rights."""

from typing import Any

from kactors.api.objects import Object
from kactors.api.requests import ApiRequest
from kactors.apiserver.authentication.user import User
from kactors.apiserver.request_info import attributes_of
from tests.apiserver.cluster import Api
from tests.apiserver.http.fronts import Http, play

RIGHTS = "/apis/authorization.k8s.io/v1"
USERS = "/apis/authentication.k8s.io/v1"
ALICE = User("alice", ("dev", "system:authenticated"))
GET_MAPS = {"namespace": "default", "verb": "get", "resource": "configmaps"}


async def allow(api: Api) -> None:
    """Let developers read ConfigMaps."""
    rbac = "rbac.authorization.k8s.io"
    rule = {"verbs": ["get"], "apiGroups": [""], "resources": ["configmaps"]}
    where = {"namespace": "default"}
    await api.create(
        {"apiVersion": f"{rbac}/v1", "kind": "Role", "metadata": {"name": "reader", **where},
         "rules": [rule]}
    )  # fmt: skip
    await api.create(
        {"apiVersion": f"{rbac}/v1", "kind": "RoleBinding", "metadata": {"name": "all", **where},
         "roleRef": {"apiGroup": rbac, "kind": "Role", "name": "reader"},
         "subjects": [{"apiGroup": rbac, "kind": "Group", "name": "dev"}]}
    )  # fmt: skip


async def access(http: Http, spec: Object, of: str = "selfsubjectaccessreviews") -> Any:
    """Return what a review of access says."""
    status, found = await http.ask("POST", f"{RIGHTS}/{of}", {"spec": spec})
    assert status == 201
    return found["status"]


def test_users_learn_what_they_may_do() -> None:
    async def story(http: Http, api: Api) -> None:
        await allow(api)
        alice = http.acting_as(ALICE)
        assert await access(alice, {"resourceAttributes": GET_MAPS}) == {
            "allowed": True,
            "reason": 'RBAC: allowed by RoleBinding "all/default" of Role "reader" to Group "dev"',
        }
        writing = {"resourceAttributes": {**GET_MAPS, "verb": "delete"}}
        assert await access(alice, writing) == {"allowed": False}
        path = {"nonResourceAttributes": {"path": "/apis", "verb": "get"}}
        assert (await access(alice, path))["allowed"]
        assert (await access(http, writing))["allowed"]
        _, rules = await alice.ask(
            "POST", f"{RIGHTS}/selfsubjectrulesreviews", {"spec": {"namespace": "default"}}
        )
        rule = {"verbs": ["get"], "apiGroups": [""], "resources": ["configmaps"]}
        assert rule in rules["status"]["resourceRules"]

    play(story)


def test_who_may_asks_about_others() -> None:
    async def story(http: Http, api: Api) -> None:
        await allow(api)
        about = {"user": "bob", "groups": ["dev"], "resourceAttributes": GET_MAPS}
        assert (await access(http, about, "subjectaccessreviews"))["allowed"]
        local = "namespaces/default/localsubjectaccessreviews"
        assert (await access(http, about, local))["allowed"]
        alice = http.acting_as(ALICE)
        assert (await alice.ask("POST", f"{RIGHTS}/subjectaccessreviews", {}))[0] == 403
        nobody = {"spec": {"resourceAttributes": GET_MAPS}}
        assert (await http.ask("POST", f"{RIGHTS}/subjectaccessreviews", nobody))[0] == 422
        assert (await http.ask("POST", f"{RIGHTS}/selfsubjectaccessreviews", {}))[0] == 422

    play(story)


def test_who_somebody_is() -> None:
    async def story(http: Http, _: Api) -> None:
        alice = http.acting_as(ALICE)
        _, found = await alice.ask("POST", f"{USERS}/selfsubjectreviews", {})
        info = {"username": "alice", "groups": ["dev", "system:authenticated"]}
        assert found["status"] == {"userInfo": info}
        for token, status in (
            (alice.token, {"authenticated": True, "user": info}),
            ("x", {"user": {}, "error": "[invalid bearer token]"}),
        ):
            _, found = await http.ask("POST", f"{USERS}/tokenreviews", {"spec": {"token": token}})
            assert status.items() <= found["status"].items()

    play(story)


def test_a_review_considers_its_field_selector() -> None:
    async def story(http: Http, _api: Api) -> None:
        own = {"key": "spec.nodeName", "operator": "In", "values": ["n1"]}
        for selector, allowed in (
            ({"rawSelector": "spec.nodeName=n1"}, True),
            ({"requirements": [own]}, True),
            ({"requirements": [{**own, "values": ["n1", "n2"]}]}, False),
        ):
            asked = {"verb": "list", "resource": "pods", "fieldSelector": selector}
            spec = {
                "user": "system:node:n1",
                "groups": ["system:nodes"],
                "resourceAttributes": asked,
            }
            assert (await access(http, spec, "subjectaccessreviews"))["allowed"] is allowed

    play(story)


def test_a_selected_name_counts_only_for_reading_and_is_no_namespace() -> None:
    for verb, name in (("list", "a"), ("deletecollection", "")):
        request = ApiRequest(
            verb, "", "v1", "namespaces", query={"fieldSelector": "metadata.name=a"}
        )
        asked = attributes_of(ALICE, verb, request)
        assert (asked.namespace, asked.name) == ("", name)
