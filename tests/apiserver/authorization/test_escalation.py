"""Tests of the check that no user grants more rights than they have."""

from typing import Any

import pytest

from kactors.api.errors import Forbidden, NotFound
from kactors.api.objects import Object
from kactors.apiserver.authentication.user import admin_user, component_user
from tests.apiserver.cluster import Api, Cluster, refusal
from tests.apiserver.policy.rules import (
    cluster_role,
    cluster_role_binding,
    group_subject,
    role,
    role_binding,
    rule,
    user_subject,
)

ALICE, BOB = component_user("alice"), user_subject("bob")
RBAC = "rbac.authorization.k8s.io"
EDITOR = rule("get create update patch", RBAC, "roles rolebindings")
READER = rule("get list", "", "configmaps")


async def prepare(api: Api, *rules: Object) -> Api:
    """Give alice rights in the namespace default; return what asks in her name."""
    await api.create(role("default", "hers", EDITOR, READER, *rules))
    await api.create(role_binding("default", "hers", user_subject("alice")))
    return api.acting_as(ALICE)


def run(story: Any, replicas: int = 1) -> None:
    """Play a story."""
    with Cluster(replicas=replicas) as cluster:
        cluster.run(story)


def test_a_role_grants_at_most_what_its_author_has() -> None:
    """More is refused, for a new role and for a changed one; the refusal names what is missing."""

    async def story(api: Api) -> None:
        alice = await prepare(api)
        await alice.create(role("default", "own", rule("get", "", "configmaps")))

        more = role("default", "more", rule("get delete", "", "configmaps secrets"))
        created = await refusal(alice.create(more))
        everything = {"rules": [rule("*", "", "*")]}
        patched = await refusal(alice.patch("roles", "default", "own", everything))
        updated = await refusal(alice.update({**role("default", "own"), **everything}))

        assert isinstance(created, Forbidden)
        assert str(created) == (
            'roles.rbac.authorization.k8s.io "more" is forbidden: user "alice" '
            '(groups=["system:authenticated"]) is attempting to grant RBAC permissions not '
            "currently held:\n"
            '{APIGroups:[""], Resources:["configmaps"], Verbs:["delete"]}\n'
            '{APIGroups:[""], Resources:["secrets"], Verbs:["delete" "get"]}'
        )
        assert isinstance(patched, Forbidden)
        assert isinstance(updated, Forbidden)
        found = await api.get("roles", "default", "own")
        assert found["rules"] == [rule("get", "", "configmaps")]

    run(story)


def test_a_binding_grants_at_most_what_its_author_has() -> None:
    """Neither cluster-admin nor a role that is not there can be bound."""

    async def story(api: Api) -> None:
        alice = await prepare(api)
        await alice.create(role("default", "own", READER))
        await alice.create(role_binding("default", "own", BOB))

        admin = role_binding("default", "cluster-admin", BOB, name="x", kind="ClusterRole")
        refused = await refusal(alice.create(admin))
        absent = await refusal(alice.create(role_binding("default", "absent", BOB)))

        assert isinstance(refused, Forbidden)
        assert '{APIGroups:["*"], Resources:["*"], Verbs:["*"]}' in str(refused)
        assert isinstance(absent, NotFound)
        assert len(await api.list("rolebindings", "default")) == 2

    run(story)


@pytest.mark.slow
@pytest.mark.parametrize(
    "exception",
    [rule("escalate", RBAC, "roles"), rule("bind", RBAC, "clusterroles", "view")],
    ids=["escalate", "bind"],
)
def test_escalate_and_bind_lift_the_check(exception: Object) -> None:
    """The verb escalate lets a user write any role, bind lets it bind the named role."""

    async def story(api: Api) -> None:
        alice = await prepare(api, exception)
        writes = alice.create(role("default", "more", rule("*", "*", "*")))
        binds = alice.create(role_binding("default", "view", BOB, kind="ClusterRole"))
        if exception["verbs"] == ["escalate"]:
            await writes
            assert isinstance(await refusal(binds), Forbidden)
        else:
            await binds
            assert isinstance(await refusal(writes), Forbidden)

    run(story)


def test_an_aggregated_role_wants_all_rights_of_its_author() -> None:
    """It may gather any rule later on, so the rules that it has do not count."""
    gathering = {**cluster_role("all", aggregates="x"), "rules": []}

    async def story(api: Api) -> None:
        rules = rule("get create update patch", RBAC, "clusterroles")
        await api.create(cluster_role("writer", rules))
        await api.create(cluster_role_binding("writer", user_subject("alice")))
        alice = api.acting_as(ALICE)
        await alice.create(cluster_role("plain", rules))

        refused = await refusal(alice.create(gathering))
        await api.create(gathering)
        changed = await refusal(alice.update({**cluster_role("all"), "rules": []}))

        for problem in (refused, changed):
            assert isinstance(problem, Forbidden)
            assert "must have cluster-admin privileges to use the aggregationRule" in str(problem)

    run(story)


def test_owners_and_finalizers_of_a_mightier_role_can_be_changed() -> None:
    """The garbage collector takes finalizers from roles whose rights it does not have."""

    async def story(api: Api) -> None:
        alice = await prepare(api)
        mighty = role("default", "mighty", rule("*", "*", "*"))
        mighty["metadata"]["finalizers"] = ["example.com/x"]
        await api.create(mighty)
        where = ("roles", "default", "mighty")

        labelled = await refusal(alice.patch(*where, {"metadata": {"labels": {"a": "b"}}}))
        freed = await alice.patch(*where, {"metadata": {"finalizers": None}})

        assert isinstance(labelled, Forbidden)
        assert "finalizers" not in freed["metadata"]

    run(story)


@pytest.mark.slow
def test_rights_that_were_given_through_another_replica_count_at_once() -> None:
    """A refusal is looked at again when the replica knows all that was written before."""

    async def story(api: Api) -> None:
        await prepare(api.at("a1"))
        for number in range(20):
            granted = role("default", f"r{number}", rule("get", "", f"things{number}"))
            await api.at(f"a{number % 3 + 1}").create(granted)
            binding = role_binding("default", f"r{number}", user_subject("alice"))
            await api.at(f"a{number % 3 + 1}").create(binding)
            again = role("default", f"s{number}", rule("get", "", f"things{number}"))
            await api.acting_as(ALICE).at(f"a{(number + 1) % 3 + 1}").create(again)

    run(story, replicas=3)


@pytest.mark.slow
def test_members_of_system_masters_write_any_role() -> None:
    """As the apiserver itself does, when it writes the roles that a cluster begins with."""

    async def story(api: Api) -> None:
        someone = api.acting_as(admin_user("root"))
        await someone.create(cluster_role("new", rule("*", "*", "*")))
        await someone.create(cluster_role_binding("new", group_subject("everybody")))

    run(story)


def test_escalate_on_one_name_does_not_cover_a_request_without_a_name() -> None:
    async def story(api: Api) -> None:
        alice = await prepare(api, rule("escalate", RBAC, "roles", "more"))
        more = role("default", "more", rule("get", "", "pods"))
        assert isinstance(await refusal(alice.create(more)), Forbidden)
        await alice.update(more)

    run(story)
