"""Volumes, claims and devices of every shape, as objects that come, change and go."""

from kactors.api.objects import Object
from kactors.runtime.random import Random
from kactors.scheduler.cluster_view import ClusterView
from tests.scheduler import making

CLAIMS = 8
DRIVERS = ("disk.example.com", "ebs.csi.aws.com")
MIGRATED = "storage.alpha.kubernetes.io/migrated-plugins"


def reach(names: list[str], chance: Random) -> Object | None:
    """Draw which nodes reach a volume."""
    if chance.chance(0.5) or not names:
        return None
    expression = chance.choice(
        [
            {"key": making.HOSTNAME, "operator": "In", "values": [chance.choice(names)]},
            {"key": making.ZONE, "operator": "In", "values": ["a", "b"]},
            {"key": "disk", "operator": "Exists"},
        ]
    )
    return {"required": {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}}


def some_volume(number: int, names: list[str], chance: Random) -> Object:
    """Draw a volume: of a driver, or of a kind that was built in."""
    labels = {making.ZONE: chance.choice(["a", "a__b", "c"])} if chance.chance(0.3) else {}
    if chance.chance(0.1):
        labels = {"failure-domain.beta.kubernetes.io/zone": "a"}
    spec: Object = {
        "capacity": {"storage": chance.choice(["1Gi", "5Gi"])},
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": chance.choice(["late", "soon"]),
    }
    if (affinity := reach(names, chance)) is not None:
        spec["nodeAffinity"] = affinity
    if chance.chance(0.3):
        spec["awsElasticBlockStore"] = {"volumeID": f"disk-{chance.below(4)}"}
    else:
        spec["csi"] = {"driver": DRIVERS[0], "volumeHandle": f"h{chance.below(12)}"}
    return {
        "metadata": {"name": f"pv-{number}", "labels": labels},
        "spec": spec,
        "status": {"phase": "Available"},
    }


def some_claim(number: int, chance: Random) -> Object:
    """Draw a claim: bound, or waiting for a pod."""
    bound = chance.chance(0.7)
    metadata: Object = {"name": f"claim-{number}", "namespace": "default", "uid": f"c{number}"}
    spec: Object = {
        "accessModes": ["ReadWriteOncePod" if chance.chance(0.1) else "ReadWriteOnce"],
        "storageClassName": chance.choice(["late", "late", "soon"]),
        "resources": {"requests": {"storage": "2Gi"}},
    }
    if bound:
        metadata["annotations"] = {"pv.kubernetes.io/bind-completed": "yes"}
        spec["volumeName"] = f"pv-{chance.below(CLAIMS + 1)}"
    return {"metadata": metadata, "spec": spec, "status": {"phase": "Bound" if bound else ""}}


def some_slice(name: str, names: list[str], chance: Random) -> Object:
    """Draw the devices of a node, or of many."""
    devices = [
        {"name": f"d{number}", "attributes": {"size": {"int": chance.below(2)}}}
        for number in range(1 + chance.below(3))
    ]
    if chance.chance(0.2):
        devices[0]["taints"] = [{"key": "broken", "effect": "NoSchedule"}]
    pool = {"name": name, "generation": 1, "resourceSliceCount": 1}
    spec: Object = {"driver": "gpu.example.com", "pool": pool, "devices": devices}
    if chance.chance(0.2) or not names:
        zones = {"key": making.ZONE, "operator": "In", "values": ["a", "b"]}
        spec["nodeSelector"] = {"nodeSelectorTerms": [{"matchExpressions": [zones]}]}
    else:
        spec["nodeName"] = chance.choice(names)
    return {"metadata": {"name": f"slice-{name}"}, "spec": spec}


def some_device_claim(number: int, chance: Random) -> Object:
    """Draw a claim of devices."""
    exactly: Object = {"deviceClassName": "gpu", "count": 1 + chance.below(2)}
    if chance.chance(0.2):
        exactly["tolerations"] = [{"operator": "Exists"}]
    devices: Object = {"requests": [{"name": "r", "exactly": exactly}]}
    if chance.chance(0.5):
        large = [{"cel": {"expression": 'device.attributes["gpu.example.com"].size == 1'}}]
        alternatives = [
            {"name": "three", "deviceClassName": "gpu", "count": 3},
            {"name": "large", "deviceClassName": "gpu", "selectors": large},
            {"name": "any", **exactly},
        ]
        devices = {"requests": [{"name": "r", "firstAvailable": alternatives[chance.below(2) :]}]}
    if chance.chance(0.2):
        devices["constraints"] = [{"matchAttribute": "gpu.example.com/size"}]
    name = f"devices-{number}"
    metadata = {"name": name, "namespace": "default", "uid": name}
    return {"metadata": metadata, "spec": {"devices": devices}}


def begin(view: ClusterView) -> None:
    """Put what is there from the beginning."""
    late = {"provisioner": DRIVERS[0], "volumeBindingMode": "WaitForFirstConsumer"}
    view.put("StorageClass", {"metadata": {"name": "late"}, **late})
    view.put("StorageClass", {"metadata": {"name": "soon"}, "provisioner": DRIVERS[0]})
    selectors = [{"cel": {"expression": 'device.driver == "gpu.example.com"'}}]
    spec = {"selectors": selectors, "extendedResourceName": "example.com/fpga"}
    view.put("DeviceClass", {"metadata": {"name": "gpu"}, "spec": spec})


def change_something(view: ClusterView, names: list[str], chance: Random) -> None:
    """Let one object of a storage or device kind come, change or go."""
    number = chance.below(CLAIMS)
    kind, made = chance.choice(
        [
            ("PersistentVolume", some_volume(number, names, chance)),
            ("PersistentVolumeClaim", some_claim(number, chance)),
            ("ResourceClaim", some_device_claim(number, chance)),
            ("ResourceSlice", some_slice(f"p{number}", names, chance)),
        ]
    )
    if chance.chance(0.15):
        view.remove(kind, made)
    else:
        view.put(kind, made)
    if names and chance.chance(0.4):
        limits = [{"name": driver, "allocatable": {"count": chance.below(4)}} for driver in DRIVERS]
        notes = {MIGRATED: "kubernetes.io/aws-ebs"} if chance.chance(0.7) else {}
        metadata = {"name": chance.choice(names), "annotations": notes}
        view.put("CSINode", {"metadata": metadata, "spec": {"drivers": limits}})


def add_demands(pod: Object, chance: Random) -> None:
    """Let a pod have volumes or devices."""
    spec, draw = pod["spec"], chance.below(10)
    pod["metadata"]["namespace"] = "default"
    if draw < 6:
        claims = [f"claim-{chance.below(CLAIMS)}" for _ in range(1 + chance.below(2))]
        spec["volumes"] = [
            {"name": f"v{index}", "persistentVolumeClaim": {"claimName": name}}
            for index, name in enumerate(dict.fromkeys(claims))
        ]
    elif draw < 7:
        disk = {"volumeID": f"disk-{chance.below(4)}"}
        spec["volumes"] = [{"name": "v", "awsElasticBlockStore": disk}]
    elif draw < 9:
        name = f"devices-{chance.below(CLAIMS)}"
        spec["resourceClaims"] = [{"name": "d", "resourceClaimName": name}]
    else:
        spec["containers"][0]["resources"]["requests"]["example.com/fpga"] = "1"
