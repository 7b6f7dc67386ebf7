"""Rules of the kubelet and of containerd that the table of all runtimes does not show."""

from functools import partial

import attrs
import pytest

from kactors.api.meta import is_true
from kactors.images import Images
from kactors.runtime import sleep
from tests.node.programs.conftest import cluster_with, needs_all_users
from tests.node.programs.user import PLAIN, mounts, sh, status_of

CLAIM = {"name": "data", "persistentVolumeClaim": {"claimName": "pod"}}
USER = {"runAsUser": 1000}


async def create_claim(user, mode="ReadWriteOnce", storage_class="standard"):
    spec = {"accessModes": [mode], "resources": {"requests": {"storage": "1Gi"}}}
    spec["storageClassName"] = storage_class
    await user.create("PersistentVolumeClaim", spec=spec)


def with_fields(images, **fields):
    return Images([attrs.evolve(images.find(PLAIN), **fields)])


@pytest.mark.slow
def test_fs_group_is_applied_at_each_mount_unless_the_policy_or_the_claim_prevents_it(tell):
    needs_all_users()
    script = "stat -c '%a %g' /data/db; mkdir -p /data/db; chmod 700 /data/db; chmod g-s /data/db"

    def mode_seen(name, claim=CLAIM, **context):
        container = sh(f"({script}) 2>&-", volumeMounts=mounts(data="/data"))
        spec = {"securityContext": {"fsGroup": 7, **context}, "volumes": [claim]}
        return tell(lambda user: user.output(container, **spec), name)

    tell(create_claim)
    read_only = {**CLAIM, "persistentVolumeClaim": {"claimName": "pod", "readOnly": True}}
    assert mode_seen("first") == []
    assert mode_seen("always") == ["2770 7"]
    assert mode_seen("same-root", fsGroupChangePolicy="OnRootMismatch") == ["700 7"]
    assert mode_seen("read-only", read_only, fsGroup=8) == ["700 7"]
    assert mode_seen("other-root", fsGroup=8, fsGroupChangePolicy="OnRootMismatch") == ["2770 8"]


@pytest.mark.slow
def test_a_volume_of_the_image_hides_a_claim_above_it_and_keeps_its_owner(images):
    needs_all_users()
    script = "ls /var /var/db; touch /var/kept /var/db/lost; stat -c '%u %a' /srv /var/db"
    container = sh(script, volumeMounts=mounts(data="/var"))
    with cluster_with(with_fields(images, volumes=["/var/db/", "srv"])) as tell:
        tell(create_claim)
        for name in ("first", "second"):
            seen = tell(lambda user: user.output(container, volumes=[CLAIM]), name)
    assert seen == ["/var:", "db", "kept", "run", "", "/var/db:", "101 755", "0 755"]


@pytest.mark.slow
def test_an_entrypoint_of_one_empty_word_is_left_out(images):
    with cluster_with(with_fields(images, entrypoint=[""], command=["echo", "ran"])) as tell:
        assert tell(lambda user: user.output({"name": "main", "image": PLAIN})) == ["ran"]


@pytest.mark.slow
def test_what_containerd_refuses_keeps_a_container_waiting(tell):
    async def reason(user, container, **spec):
        await user.start(container, **spec)
        pod = await user.until(lambda pod: "message" in str(status_of(pod).get("state")))
        return status_of(pod)["state"]["waiting"]["message"]

    long_name = {"hostname": "a" * 50, "subdomain": "b", "setHostnameAsFQDN": True}
    assert "absolute path" in tell(lambda user: reason(user, sh("true", workingDir="tmp")), "a")
    assert "is too long" in tell(lambda user: reason(user, sh("true"), **long_name), "b")
    part = sh("true", volumeMounts=mounts(tools={"mountPath": "/tools", "subPath": "missing"}))
    volumes = [{"name": "tools", "image": {"reference": PLAIN}}]
    assert "does not exist" in tell(lambda user: reason(user, part, volumes=volumes), "c")


@pytest.mark.slow
def test_a_volume_can_be_read_only_by_its_source(tell):
    container = sh("touch /shared/a", volumeMounts=mounts(shared="/shared"))
    volumes = [{"name": "shared", "nfs": {"server": "files", "path": "/", "readOnly": True}}]
    [error] = tell(lambda user: user.output(container, volumes=volumes))
    assert "Read-only file system" in error


@pytest.mark.slow
def test_the_paths_of_an_nfs_server_are_parts_of_one_tree(tell):
    paths = {"a": "/tree/app", "b": "/tree//app/", "c": "/tree", "d": "/other"}
    volumes = [{"name": key, "nfs": {"server": "files", "path": paths[key]}} for key in paths]
    wanted = mounts(**{key: f"/{key}" for key in paths})
    container = sh("touch /a/file; find /b /c /d -type f", volumeMounts=wanted)
    assert tell(lambda user: user.output(container, volumes=volumes)) == ["/b/file", "/c/app/file"]


@pytest.mark.slow
def test_persistent_volumes_with_one_driver_and_handle_have_the_same_files(tell):
    async def bind(user, driver, handle):
        spec = {"accessModes": ["ReadWriteMany"], "storageClassName": ""}
        size, csi = {"storage": "1Gi"}, {"driver": driver, "volumeHandle": handle}
        volume = {"metadata": {"name": user.name}, "spec": {**spec, "capacity": size, "csi": csi}}
        claim = {**spec, "resources": {"requests": size}, "volumeName": user.name}
        await user.create("PersistentVolumeClaim", spec=claim)
        await user.client.resource("persistentvolumes").create(volume)

    sources = {"a": ("x.io", "1"), "b": ("x.io", "1"), "c": ("x.io", "2"), "d": ("y.io", "1")}
    for name, (driver, handle) in sources.items():
        tell(partial(bind, driver=driver, handle=handle), name)

    def output(script, *claims):
        volumes = [{"name": key, "persistentVolumeClaim": {"claimName": key}} for key in claims]
        container = sh(script, volumeMounts=mounts(**{key: f"/{key}" for key in claims}))
        return tell(lambda user: user.output(container, volumes=volumes), claims[0])

    assert output("touch /a/file", "a") == []
    assert output("find /b /c /d -type f", "b", "c", "d") == ["/b/file"]


def test_a_probe_whose_command_is_missing_restarts_nothing(tell):
    async def story(user):
        probe = {"exec": {"command": ["missing"]}, "periodSeconds": 1, "failureThreshold": 1}
        container = sh("sleep 100", livenessProbe=probe, readinessProbe=probe)
        await user.start(container, terminationGracePeriodSeconds=1)
        await user.running()
        await sleep(8)
        return await user.until(bool)

    pod = tell(story)
    assert ("running" in status_of(pod)["state"], is_true(pod, "Ready")) == (True, False)
    messages = [event["message"] for event in tell.cluster.observer.objects("events", "default")]
    assert any(message.startswith("Liveness probe errored") for message in messages)


@pytest.mark.slow
def test_an_http_hook_succeeds_with_any_status(tell):
    async def story(user):
        server = sh("httpd -f -p 80 -h /tmp", name="server")
        server["lifecycle"] = {"postStart": {"sleep": {"seconds": 1}}}
        hook = {"postStart": {"httpGet": {"port": 80, "path": "/missing"}}}
        await user.start(server, sh("sleep 9", lifecycle=hook), terminationGracePeriodSeconds=1)
        return await user.end()

    assert tell(story) == [0, "Completed", ""]


# -- warnings ------------------------------------------------------------------------------


def limits_of(tell):
    return tell.cluster.world.simulation.limits_met


def test_an_ordinary_manifest_meets_no_limit(tell):
    needs_all_users()
    volumes = [CLAIM, {"name": "shm", "emptyDir": {"medium": "Memory"}}]
    volumes += [{"name": "node", "hostPath": {"path": "/var/lib/app"}}]
    container = sh(
        "echo > /dev/shm/a; sleep 11",
        volumeMounts=mounts(data="/data", shm="/dev/shm", node="/node"),
        resources={"limits": {"cpu": "1", "memory": "64Mi"}},
        securityContext={"capabilities": {"drop": ["ALL"]}, "seLinuxOptions": {}},
    )
    context = {**USER, "fsGroup": 1000, "seccompProfile": {"type": "RuntimeDefault"}}
    tell(create_claim)
    tell(lambda user: user.output(container, volumes=volumes, securityContext=context))
    assert limits_of(tell) == []


@pytest.fixture(scope="module")
def limits(images):
    """Return the limits that two pods of a Deployment with unusual fields have met."""
    needs_all_users()
    sources = {
        "secrets": {"csi": {"driver": "secrets-store.csi.k8s.io"}},
        "model": {"image": {"reference": "model:1"}},
        "logs": {"hostPath": {"path": "/var/log/pods"}},
        "shared": {"nfs": {"server": "files", "path": "/a"}},
        "memory": {"emptyDir": {"medium": "Memory"}},
    }
    volumes = [CLAIM, *({"name": name, **source} for name, source in sources.items())]
    container = sh(
        "head -c 8388608 /dev/zero > /memory/a; sleep 100",
        volumeMounts=mounts(**{volume["name"]: f"/{volume['name']}" for volume in volumes}),
        resources={"limits": {"memory": "8Mi"}},
        securityContext={"capabilities": {"drop": ["ALL"]}},
    )
    profile = {"type": "Localhost", "localhostProfile": "a"}
    sysctls = [{"name": "net.ipv4.tcp_syncookies", "value": "0"}]
    context = {**USER, "seccompProfile": profile, "sysctls": sysctls}
    spec = {"containers": [container], "volumes": volumes, "securityContext": context}
    labels = {"app": "db"}
    template = {"metadata": {"labels": labels}, "spec": {**spec, "hostPID": True, "hostIPC": True}}
    deployment = {"replicas": 2, "selector": {"matchLabels": labels}, "template": template}
    capabilities = {"/bin/server": 1 << 10, "/bin/ping": 1 << 13}
    with cluster_with(with_fields(images, file_capabilities=capabilities)) as tell:
        disks = {"metadata": {"name": "disks"}, "provisioner": "disks.example.org"}
        tell.cluster.apply({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", **disks})
        tell(lambda user: create_claim(user, "ReadWriteMany", "disks"))
        metadata = {"name": "db", "namespace": "default"}
        tell.cluster.apply(
            {
                "apiVersion": "apps/v1",
                "kind": "Deployment",
                "metadata": metadata,
                "spec": deployment,
            }
        )
        tell.cluster.world.run_for(45)
        return limits_of(tell)


LIMITS = (
    "hostPID", "hostIPC", "net.ipv4.tcp_syncookies", "seccomp", "/bin/server (NET_BIND_SERVICE)",
    "csi volume secrets", "model:1", "/var/log/pods", "NFS", "no fsGroup", "OOM kill",
)  # fmt: skip


@pytest.mark.slow
def test_each_limit_is_reported_once_for_a_workload(limits):
    assert [word for word in LIMITS if sum(word in text for text in limits) != 1] == []
    assert len(limits) == len(LIMITS)
    assert all(text.startswith("Container main of Deployment default/db ") for text in limits)
