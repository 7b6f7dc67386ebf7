"""One look at a claim or a volume: what is bound, released or left alone.

The table holds rows of kubernetes pkg/controller/volume/persistentvolume (Apache License 2.0):
`TestSync`, and those of `TestRecycleSync`, `TestDeleteSync` and `TestProvisionSync` that need no
plugin of a test. Fields that are missing have the values of `VOLUME` and `CLAIM`.
"""

import json
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Final

import pytest

from kactors.api.errors import NotFound
from kactors.api.meta import key_of
from kactors.api.objects import Object, deep_copy, field
from kactors.controllers.persistentvolume.controller import PersistentVolumeBinder
from tests.controllers.objects import make, pod

TABLE = Path(__file__).parent / "tables" / "sync.jsonl"
ROWS = [json.loads(line) for line in TABLE.read_text().splitlines()]

MODES: Final = {"accessModes": ["ReadWriteOnce", "ReadOnlyMany"], "volumeMode": "Filesystem"}
VOLUME: Final = {**MODES, "capacity": {"storage": "1Gi"}, "storageClassName": "",
                 "persistentVolumeReclaimPolicy": "Retain"}  # fmt: skip
CLAIM: Final = {**MODES, "resources": {"requests": {"storage": "1Gi"}}}
CLASSES: Final = {
    name: {
        "metadata": {"name": name},
        "provisioner": "example.com/disks",
        "volumeBindingMode": mode,
    }
    for name, mode in [
        ("wait", "WaitForFirstConsumer"),
        ("external-wait", "WaitForFirstConsumer"),
        ("external", "Immediate"),
    ]
}


def unpacked(kind: str, row: Object) -> Object:
    """Return the object of a row."""
    is_claim = kind == "PersistentVolumeClaim"
    spec = {**(CLAIM if is_claim else VOLUME), **row.get("spec", {})}
    if "claimRef" in spec:
        spec["claimRef"] = {"kind": "PersistentVolumeClaim", "apiVersion": "v1",
                            "namespace": "default", **spec["claimRef"]}  # fmt: skip
    status: Object = {"phase": row["phase"], **({"message": row["says"]} if "says" in row else {})}
    if "size" in row:
        status |= {"capacity": {"storage": row["size"]}, "accessModes": spec["accessModes"]}
    made = make("v1", kind, row["name"], spec=deep_copy(spec), status=status)
    metadata: Object = {"name": row["name"], "uid": row.get("uid", row["name"])}
    if is_claim:
        metadata["namespace"] = "default"
    metadata["annotations"] = {
        key: text or "yes"
        for key, _, text in (pair.partition("=") for pair in row.get("annotations", "").split())
    }
    if "labels" in row:
        metadata["labels"] = row["labels"]
    return {**made, "metadata": metadata}


class Store:
    """Objects of one kind: a lister and a client at once."""

    def __init__(self, *objects: Object) -> None:
        self.objects = {key_of(obj): obj for obj in objects}

    def get_now(self, name: str, namespace: str = "") -> Object | None:
        """Return an object as a cache has it."""
        return self.objects.get(f"{namespace}/{name}" if namespace else name)

    def list(self, _: str = "") -> list[Object]:
        """Return all objects."""
        return [*self.objects.values()]

    async def get(self, name: str, namespace: str = "") -> Object:
        """Return an object as an apiserver has it."""
        if (found := self.get_now(name, namespace)) is None:
            raise NotFound("", name)
        return found

    async def update(self, obj: Object) -> Object:
        """Write all but the status."""
        status = self.objects[key_of(obj)]["status"]
        self.objects[key_of(obj)] = {**deep_copy(obj), "status": status}
        return self.objects[key_of(obj)]

    async def delete(self, name: str) -> None:
        """Delete an object."""
        del self.objects[name]

    async def update_status(self, obj: Object) -> Object:
        """Write the status."""
        found = {**self.objects[key_of(obj)], "status": obj["status"]}
        self.objects[key_of(obj)] = found
        return found


class Binder(PersistentVolumeBinder):
    """A binder without a world: what it calls answers at once."""

    def __init__(self, volumes: Store, claims: Store, pods: Store) -> None:
        self.events: list[str] = []
        nothing = SimpleNamespace(
            add=lambda _: None, add_after=lambda *_: None, note=lambda *_: None
        )
        stores = {"persistentvolumes": volumes, "persistentvolumeclaims": claims}
        parts: dict[str, Any] = {
            "volumes": SimpleNamespace(get=volumes.get_now, list=volumes.list),
            "claims": SimpleNamespace(get=claims.get_now, list=claims.list),
            "classes": SimpleNamespace(get=CLASSES.get, list=lambda: [*CLASSES.values()]),
            "pods": pods,
            "client": SimpleNamespace(resource=stores.__getitem__),
            "recorder": SimpleNamespace(
                event=lambda _, kind, reason, __: self.events.append(f"{kind} {reason}")
            ),
            "queue": nothing,
            "_until_resync": lambda: 15.0,
            "volume_writes": nothing,
        }
        self.__dict__.update(parts)

    def look(self, row: Object) -> None:
        """Look once at the first claim or volume."""
        if row["look"] == "claim":
            work = self._sync_claim(self.claims.list()[0])
        else:
            work = self._sync_volume(self.volumes.list()[0])
        with pytest.raises(StopIteration):
            work.send(None)


@pytest.mark.parametrize("row", ROWS, ids=lambda row: row["row"])
def test_volumes_and_claims_find_each_other(row: Any) -> None:
    """As upstream has it after one look, with its events."""
    kinds = {"volumes": "PersistentVolume", "claims": "PersistentVolumeClaim"}
    stores = {name: Store(*(unpacked(kind, packed) for packed in row[name]))
              for name, kind in kinds.items()}  # fmt: skip
    pods = []
    if "pod" in row:
        claim = {"claimName": row["volumes"][0]["spec"]["claimRef"]["name"]}
        volumes = [{"name": "v", "persistentVolumeClaim": claim}]
        pods = [pod("user", phase=row["pod"], spec={"volumes": volumes})]
    binder = Binder(stores["volumes"], stores["claims"], Store(*pods))
    binder.look(row)
    for name, kind in kinds.items():
        after = row.get(f"{name} after", row[name])
        expected = {packed["name"]: unpacked(kind, packed) for packed in after}
        found = {obj["metadata"]["name"]: obj for obj in stores[name].list()}
        assert found.keys() == expected.keys()
        for object_name, wanted in expected.items():
            made = found[object_name]
            assert made["status"] == wanted["status"]
            assert set(made["metadata"]["annotations"]) == set(wanted["metadata"]["annotations"])
            for path in (("volumeName",), ("claimRef", "name"), ("claimRef", "uid")):
                assert field(made, "spec", *path) == field(wanted, "spec", *path)
    assert "events" not in row or binder.events == row["events"]
