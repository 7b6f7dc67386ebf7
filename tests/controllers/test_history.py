"""Tests of old templates."""

import json

from kactors.api.meta import name_of
from kactors.api.objects import Object, replaced
from kactors.client.rest import Client
from kactors.controllers.history import (
    REVISIONS,
    RevisionHistory,
    new_revision,
    revision_hash,
    superfluous,
    sync_history,
    template_of,
)
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import template
from tests.controllers.statefulset.test_decisions import stateful_set


def test_a_revision_keeps_a_template() -> None:
    """The template that comes out is the one put in, under a name that is made of it."""
    owner = stateful_set()
    revision = new_revision(owner, 7)
    assert template_of(revision) == owner["spec"]["template"]
    assert name_of(revision) == f"db-{revision_hash(revision)}"
    assert revision["revision"] == 7
    assert name_of(new_revision(owner, 8)) == name_of(revision)
    assert name_of(new_revision(owner, 7, 1)) != name_of(revision)


def test_the_fields_of_a_revision_are_sorted() -> None:
    """Clients recognise the revision of a template by its bytes, which Go sorts."""
    data = new_revision(stateful_set(), 1)["data"]
    assert json.dumps(data) == json.dumps(data, sort_keys=True)
    assert next(iter(data["spec"]["template"])) == "$patch"


def test_going_back_renumbers() -> None:
    """Each template has one revision; the one in use has the highest number."""
    owner = stateful_set(image="a")

    with ControlPlane() as plane:
        existing: list[Object] = []

        def sync(image: str) -> RevisionHistory:
            wanted = replaced(owner, template(image), "spec", "template")

            async def work(client: Client) -> RevisionHistory:
                return await sync_history(client.resource(REVISIONS), wanted, existing)

            found = plane.call(work)
            existing[:] = found.all
            return found

        first, second, again = sync("a"), sync("b"), sync("a")
        assert sync("a") == again

    assert [revision["revision"] for revision in (first.update, second.update, again.update)] == [
        1,
        2,
        3,
    ]
    assert name_of(first.update) == name_of(again.update)
    assert [revision["revision"] for revision in again.all] == [2, 3]
    assert again.find(name_of(second.update)) is not None
    assert again.find("another") is None


def test_a_revision_that_another_release_has_stored_is_recognised() -> None:
    """kubernetes#135017: an upgrade replaced all pods, as templates were written otherwise."""
    owner = stateful_set()
    old = new_revision(owner, 1)
    old["data"]["spec"]["template"]["metadata"]["creationTimestamp"] = None
    old["data"]["spec"]["template"]["spec"]["hostNetwork"] = False
    with ControlPlane() as plane:

        async def work(client: Client) -> RevisionHistory:
            return await sync_history(client.resource(REVISIONS), owner, [old])

        assert plane.call(work) == RevisionHistory(old, (old,))


def test_what_is_forgotten() -> None:
    """The oldest that nothing uses, beyond the limit."""
    revisions = [new_revision(stateful_set(image=str(number)), number) for number in range(5)]
    live = {name_of(revisions[0]), name_of(revisions[4])}
    assert superfluous(revisions, live, 1) == revisions[1:3]
    assert superfluous(revisions, live, 1, count=4) == revisions[1:4]
    assert superfluous(revisions, live, None) == []


def test_an_owner_that_is_made_anew() -> None:
    """It has the revision of the one before it while that is there; its pods keep their hash."""
    before = stateful_set()
    again = replaced(before, "uid-again", "metadata", "uid")
    with ControlPlane() as plane:

        async def work(client: Client) -> tuple[RevisionHistory, RevisionHistory]:
            revisions = client.resource(REVISIONS)
            return await sync_history(revisions, before, ()), await sync_history(
                revisions, again, ()
            )

        first, second = plane.call(work)
        assert first == second


def test_a_negative_limit_keeps_all_revisions() -> None:
    assert superfluous([new_revision(stateful_set(), 1)], (), -1) == []
