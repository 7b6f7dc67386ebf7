"""Objects become as manifests say, in a cluster; and go again."""

import json
from collections.abc import Iterator
from itertools import count
from pathlib import Path

import pytest
import yaml

from kactors.api.errors import ApiError, NotFound, PatchConflict
from kactors.api.objects import Object, replaced, without
from kactors.api.registry import REGISTRY
from kactors.client.errors import WriteOutcomeUnknown
from kactors.client.rest import Client
from kactors.client.watch import WatchEvent
from kactors.cluster.live.kubectl.apply import apply_manifest, delete_object, follow, until_gone
from kactors.cluster.live.kubectl.changes import apply_files, delete_objects
from kactors.cluster.live.kubectl.get import Query, get_objects
from kactors.cluster.live.kubectl.manifests import Manifest
from kactors.cluster.live.kubectl.output_format import OutputFormat
from kactors.cluster.live.kubectl.terminal import Terminal
from kactors.cluster.manifests import apply
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import Topology
from kactors.runtime import move_on_after, open_nursery

pytestmark = pytest.mark.own_copy

WEB: Object = {
    "apiVersion": "apps/v1",
    "kind": "Deployment",
    "metadata": {"name": "web", "namespace": "default", "labels": {"mine": "1", "old": "1"}},
    "spec": {
        "replicas": 0,
        "selector": {"matchLabels": {"app": "web"}},
        "strategy": {"type": "RollingUpdate"},
        "template": {
            "metadata": {"labels": {"app": "web"}},
            "spec": {"containers": [{"name": "web", "image": "web:1"}]},
        },
    },
}


def manifest(obj: Object) -> Manifest:
    """Return an object as if it came from a file."""
    return Manifest("here:1", obj, REGISTRY.of_object(obj))


@pytest.fixture(scope="module")
def cluster() -> Iterator[SimulatedCluster]:
    """Give a control plane without nodes."""
    with SimulatedCluster(Topology.of(masters=1, nodes=0), seed=1) as made:
        made.wait_until_ready()
        made.world.run_for(2)
        yield made


def test_created_unchanged_configured(cluster: SimulatedCluster) -> None:
    """And what others have said stays, also what was never said and has a default."""

    async def story(client: Client) -> tuple[list[str], Object]:
        deployments = client.resource("deployments")
        done = [await apply_manifest(client, manifest(WEB)) for _ in range(2)]
        await deployments.patch("web", {"metadata": {"labels": {"theirs": "1"}}}, "default")
        done.append(await apply_manifest(client, manifest(WEB)))
        less = replaced(without(WEB, "metadata", "labels", "old"), 3, "spec", "replicas")
        done.append(await apply_manifest(client, manifest(less)))
        return done, await deployments.get("web", "default")

    done, found = cluster.call(story)

    assert done == ["created", "unchanged", "unchanged", "configured"]
    assert found["metadata"]["labels"] == {"mine": "1", "theirs": "1"}
    assert found["spec"]["replicas"] == 3
    assert found["spec"]["strategy"]["rollingUpdate"]


def test_changes_of_others_are_a_conflict_unless_they_may_be_overwritten(
    cluster: SimulatedCluster,
) -> None:
    """As with kubectl's ``--overwrite=false``."""
    wanted = replaced(WEB, "shared", "metadata", "name")

    async def story(client: Client) -> tuple[Object, str]:
        deployments = client.resource("deployments")
        await apply_manifest(client, manifest(wanted))
        await deployments.patch("shared", {"spec": {"replicas": 2}}, "default")
        more = manifest(replaced(wanted, 3, "spec", "replicas"))
        with pytest.raises(PatchConflict, match=r"spec\.replicas"):
            await apply_manifest(client, more, overwrite=False)
        return await deployments.get("shared", "default"), await apply_manifest(client, more)

    found, done = cluster.call(story)

    assert found["spec"]["replicas"] == 2
    assert done == "configured"


def test_what_others_write_meanwhile_is_no_change(cluster: SimulatedCluster) -> None:
    """As controllers write a status while the same manifest is applied again."""
    wanted = manifest(replaced(WEB, "busy", "metadata", "name"))

    async def story(client: Client) -> list[str]:
        deployments = client.resource("deployments")

        async def others() -> None:
            for number in count():
                labels = {"theirs": str(number)}
                await deployments.patch("busy", {"metadata": {"labels": labels}}, "default")

        done = [await apply_manifest(client, wanted)]
        async with open_nursery() as nursery:
            nursery.start_soon(others)
            done += [await apply_manifest(client, wanted) for _ in range(10)]
            nursery.cancel_scope.cancel()
        return done

    assert cluster.call(story) == ["created", *["unchanged"] * 10]


def test_a_misspelt_field_changes_nothing(cluster: SimulatedCluster) -> None:
    """Neither a new object nor one that is there; so it is with manifests of scenarios."""
    typo = without(replaced(WEB, "typo", "metadata", "name"), "spec", "replicas")
    typo = replaced(typo, 6, "spec", "replica")

    async def story(client: Client) -> tuple[list[str], Object]:
        deployments = client.resource("deployments")
        said = []
        await apply_manifest(client, manifest(replaced(WEB, "live", "metadata", "name")))
        await deployments.patch("live", {"spec": {"replicas": 4}}, "default")
        for name in ("typo", "live"):
            wanted = replaced(typo, name, "metadata", "name")
            for work in (apply_manifest(client, manifest(wanted)), apply(client, [wanted])):
                with pytest.raises(ApiError) as refusal:
                    await work
                said.append(str(refusal.value))
        with pytest.raises(NotFound):
            await deployments.get("typo", "default")
        return said, await deployments.get("live", "default")

    said, found = cluster.call(story)

    assert all('unknown field "spec.replica"' in warning for warning in said), said
    assert found["spec"]["replicas"] == 4


def test_what_happens_is_followed(cluster: SimulatedCluster) -> None:
    """From the revision on that somebody has seen, until nobody looks any more."""
    obj = {"apiVersion": "v1", "kind": "ConfigMap"}
    named: Object = {**obj, "metadata": {"name": "seen", "namespace": "default"}}

    async def story(client: Client) -> list[WatchEvent]:
        maps = client.resource("configmaps")
        events: list[WatchEvent] = []

        async def look(revision: int) -> None:
            selector = "metadata.name=seen"
            async for event in follow(maps, "default", revision=revision, field_selector=selector):
                events.append(event)
                if event.type == "DELETED":
                    nursery.cancel_scope.cancel()

        listed = await maps.list("default")
        async with open_nursery() as nursery:
            nursery.start_soon(look, listed.revision)
            await apply_manifest(client, manifest(named))
            await apply_manifest(client, manifest({**named, "data": {"a": "b"}}))
            await delete_object(maps, "seen", "default")
        return events

    assert [event.type for event in cluster.call(story)] == ["ADDED", "MODIFIED", "DELETED"]


def test_deleted_objects_go(cluster: SimulatedCluster) -> None:
    """The command waits until they are gone; a new object of the same name is another."""
    named: Object = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "gone", "namespace": "default"},
    }

    async def story(client: Client) -> None:
        maps = client.resource("configmaps")
        await apply_manifest(client, manifest(named))
        uid = await delete_object(maps, "gone", "default")
        await until_gone(maps, "gone", "default", uid)
        await apply_manifest(client, manifest(named))
        await until_gone(maps, "gone", "default", uid)
        await delete_object(maps, "gone", "default")
        with pytest.raises(NotFound):
            await delete_object(maps, "gone", "default")

    cluster.call(story)


def test_a_refused_update_shows_neither_the_old_nor_the_new_password(cluster, tmp_path):
    file, errors = tmp_path / "pod.json", []
    terminal = Terminal(lambda _: None, errors.append)

    async def story(client):
        for password in ("hunter1", "hunter2"):
            container = {"name": "c", "image": "web", "env": [{"name": "KEY", "value": password}]}
            pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "login"}}
            file.write_text(json.dumps({**pod, "spec": {"containers": [container]}}))
            await apply_files(client, terminal, (str(file),), "default", overwrite=True)

    cluster.call(story)

    [error] = errors
    assert "<redacted" in error
    assert "hunter" not in error


def test_a_needless_namespace_and_an_unknown_kind_hinder_no_object(
    cluster: SimulatedCluster, tmp_path: Path
) -> None:
    file = tmp_path / "all.yaml"
    file.write_text(
        "{apiVersion: v1, kind: Namespace, metadata: {name: a, namespace: b}}\n---\n"
        "{apiVersion: example.com/v1, kind: Box, metadata: {name: a}}"
    )
    printed: list[str] = []
    errors: list[str] = []
    terminal, files = Terminal(printed.append, errors.append), (str(file),)

    async def story(client: Client) -> None:
        assert not await apply_files(client, terminal, files, "", overwrite=True)
        assert not await delete_objects(
            client, terminal, files, (), "", ignore_not_found=False, wait=False
        )

    cluster.call(story)
    assert printed == ["namespace/a created\n", 'namespace "a" deleted\n']
    assert ["use kubectl" in error for error in errors] == [True, True]


@pytest.mark.parametrize(
    ("names", "shown", "result"),
    [
        ((), {"default", "kube-system"}, None),
        (("default",), {"default"}, None),
        (("no",), set(), False),
    ],
)
def test_a_watch_prints_a_document_for_each_object_and_ends_if_it_is_missing(
    cluster: SimulatedCluster, names: tuple[str, ...], shown: set[str], result: bool | None
) -> None:
    printed: list[str] = []
    terminal = Terminal(printed.append, lambda _: None)
    query = Query(
        namespace=None,
        labels="",
        fields="",
        form=OutputFormat.YAML,
        watches=True,
        terminal=terminal,
    )

    async def story(client: Client) -> bool | None:
        with move_on_after(1):
            return await get_objects(client, query, ("namespaces", *names))
        return None

    assert cluster.call(story) is result
    assert shown <= {obj["metadata"]["name"] for obj in yaml.safe_load_all("".join(printed))}


def test_a_secret_that_string_data_restores_is_configured(cluster: SimulatedCluster) -> None:
    secret = {"apiVersion": "v1", "kind": "Secret", "stringData": {"key": "mine"}}
    wanted = manifest({**secret, "metadata": {"name": "restored", "namespace": "default"}})

    async def story(client: Client) -> list[str]:
        await apply_manifest(client, wanted)
        theirs = {"stringData": {"key": "theirs"}}
        await client.resource("secrets").patch("restored", theirs, "default")
        return [await apply_manifest(client, wanted) for _ in range(2)]

    assert cluster.call(story) == ["configured", "unchanged"]


def test_a_repeated_deletion_succeeds_and_spares_a_successor(cluster, monkeypatch):
    obj = replaced(WEB, "replaced", "metadata", "name")

    async def replace_unanswered(objects, *arguments, **options):
        monkeypatch.undo()
        await objects.delete(*arguments, **options)
        await objects.create(obj)
        raise WriteOutcomeUnknown

    async def story(client: Client) -> None:
        deployments = client.resource("deployments")
        await deployments.create(obj)
        monkeypatch.setattr(type(deployments), "delete", replace_unanswered)
        uid = await delete_object(deployments, "replaced", "default")
        assert (await deployments.get("replaced", "default"))["metadata"]["uid"] != uid

    cluster.call(story)


@pytest.mark.parametrize(
    "path", [("metadata", "annotations"), ("spec", "template", "spec", "containers")]
)
def test_a_manifest_that_cannot_be_merged_is_named_and_hinders_no_other(cluster, tmp_path, path):
    file, printed, errors = tmp_path / "all.yaml", [], []
    file.write_text(yaml.safe_dump_all([WEB, replaced(WEB, [{"image": "web"}], *path), WEB]))
    terminal = Terminal(printed.append, errors.append)

    async def story(client):
        return await apply_files(client, terminal, (str(file),), "", overwrite=True)

    assert not cluster.call(story)
    assert len(printed) == 2
    assert ["all.yaml:" in error for error in errors] == [True]
