"""Stories of volume binding. All volumes are static, since the real side has no provisioner."""

from itertools import count
from typing import Final

from kactors.api.objects import Object
from tools.stories.actions import (
    ZONE,
    Steps,
    advance,
    claim_spec,
    create,
    delete,
    kubelet,
    node,
    patch,
    pod_spec,
)
from tools.stories.dice import Dice
from tools.stories.story import Action

_VOLUMES: Final = "persistentvolumes"
_CLAIMS: Final = "persistentvolumeclaims"


def _access(dice: Dice) -> Object:
    mode = dice.weighted((10, "ReadWriteOnce"), (1, "ReadWriteMany"), (1, "ReadWriteOncePod"))
    modes = dice.weighted((7, [mode]), (1, ["ReadWriteOnce", "ReadOnlyMany"]))
    return {"storageClassName": "$NS", "accessModes": modes, **dice.some(0.05, volumeMode="Block")}


def _volume(dice: Dice, number: int) -> Action:
    zone = {"key": ZONE, "operator": "In", "values": [dice.one("$NS-a", "$NS-b")]}
    named = {"key": "metadata.name", "operator": "In", "values": ["$NS-node0"]}
    term = {"matchExpressions": [zone], **dice.some(0.15, matchFields=[named])}
    zonal = {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}
    csi = {"csi": {"driver": "$NS.example.com", "volumeHandle": f"$NS-{number}"}}
    nfs = {"nfs": {"server": "nfs.example", "path": "/data"}}
    spec = {
        "capacity": {"storage": f"{dice.one(1100, 2100, 4100) + number}Mi"},  # no two are equal
        **_access(dice),
        **dice.one({"local": {"path": "/data"}, **zonal}, csi | zonal, csi, nfs),
        **dice.some(persistentVolumeReclaimPolicy="Delete"),
        **dice.some(0.1, claimRef={"namespace": "$NS", "name": f"c{number}"}),
        **dice.some(0.06, claimRef=dice.one({"name": f"c{number}"}, {"namespace": "$NS"})),
    }
    labels = {"tier": dice.one("a", "b"), **dice.some(0.15, **{ZONE: "$NS-a"})}
    metadata = {"labels": labels, **dice.some(finalizers=["example.com/hold"])}
    return create(_VOLUMES, f"$NS-v{number}", metadata, spec=spec)


def _claim(dice: Dice, number: int) -> Action:
    spec = claim_spec(dice.one("1Gi", "1Gi", "2Gi", "3Gi"), **_access(dice))
    spec |= dice.some(0.12, selector={"matchLabels": {"tier": "a"}})
    spec |= dice.some(0.25, volumeName=f"$NS-v{number}")
    return create(_CLAIMS, f"c{number}", spec=spec)


def _consumer(dice: Dice, name: str, claim: int) -> Action:
    original = {"kind": "PersistentVolumeClaim", "name": f"c{claim}"}
    template = {"spec": claim_spec(storageClassName="$NS", **dice.some(0.5, dataSource=original))}
    source = dice.weighted(
        (4, {"persistentVolumeClaim": {"claimName": f"c{claim}"}}),
        (1, {"ephemeral": {"volumeClaimTemplate": template}}),
    )
    main = {"resources": {"requests": {"cpu": "500m", "memory": "500Mi"}}}
    spec = pod_spec(main, is_bound=False, volumes=[{"name": "data", **source}])
    spec["nodeSelector"] |= dice.some(0.25, **{ZONE: dice.one("$NS-a", "$NS-b")})
    return create("pods", name, spec=spec)


def volumes(dice: Dice) -> Steps:
    """Claims bind at once or for their first pod; volumes are released, reclaimed and reused."""
    storage_class = create(
        "storageclasses",
        "$NS",
        provisioner="kubernetes.io/no-provisioner",
        volumeBindingMode=dice.one("Immediate", "WaitForFirstConsumer"),
        **dice.some(0.5, allowVolumeExpansion=True),
    )
    driver = create("csidrivers", "$NS.example.com", spec={"attachRequired": False})
    nodes = node(0, 2, 2), node(1, zone="b")
    yield [*nodes, storage_class, driver, _volume(dice, 0), _volume(dice, 1)]
    for number in count():
        if dice.chance(0.2):
            yield delete(_VOLUMES, f"$NS-v{number}")
        yield _claim(dice, number)
        yield _consumer(dice, f"p{number}", number)
        for turn in range(dice.one(1, 2, 3)):
            policy = {"persistentVolumeReclaimPolicy": dice.one("Retain", "Delete")}
            larger = {"resources": {"requests": {"storage": "5Gi"}}}
            release = [delete("pods", f"p{number}"), delete(_CLAIMS, f"c{number}")]
            reuse = patch(_VOLUMES, dice.pick(), spec={"claimRef": None})
            yield from dice.weighted(
                (4, [release, advance(), *dice.one([], [reuse])]),
                (3, [_volume(dice, 2 + 3 * number + turn)]),
                (1, [_consumer(dice, f"p{number}-{turn}", number)]),
                (2, [delete(dice.one(_VOLUMES, _CLAIMS), dice.pick())]),
                (1, [patch(_VOLUMES, dice.pick(), spec=policy)]),
                (1, [patch(_CLAIMS, dice.pick(), spec=larger)]),
                (1, [kubelet("exit 0", dice.pick("live"))]),
            )
