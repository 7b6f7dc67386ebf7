"""Runs with real containers repeat, and their copies have volumes of their own."""

import shutil
import subprocess
from pathlib import Path

import attrs
import pytest

from kactors.faults import At, Bounce, For
from kactors.forks.forked_process import in_copy
from kactors.images import Image, load_images
from kactors.runtime import current_time, sleep
from kactors.system import platforms
from tests.node.programs.conftest import cluster_with
from tests.node.programs.test_faults import inject, run, start
from tests.node.programs.user import PLAIN, mounts, sh, status_of

pytestmark = pytest.mark.slow

WRITER = "echo up; while sleep 1; do echo $RANDOM $(date +%s) >> /claim/a; done"


def test_a_seed_repeats_with_another_copy_of_the_image(images, tmp_path):
    def outcome(images, seed):
        async def greedy(user):
            limits = {"limits": {"memory": "8Mi"}}
            script = "a=x; while :; do a=$a$a; echo ${#a}; done"
            # This one is killed within one long system call, at a moment that varies.
            at_once = sh("dd if=/dev/zero of=/dev/null bs=2000M", name="dd", resources=limits)
            log = await user.output(sh(script, resources=limits), at_once)
            return log[-1], await user.end(), await user.end("dd")

        with cluster_with(images, seed) as tell:
            start(tell, WRITER)
            inject(tell, Bounce("n1", start=At(5), end=For(5)), seconds=30)
            return tell(greedy, "greedy"), run(tell, "cat /claim/a"), tell.cluster.world.digest

    image = images.find(PLAIN)
    shutil.copytree(image.root, tmp_path / "root", symlinks=True)
    first = outcome(images, 1)
    assert first[0][1] == first[0][2] == [137, "OOMKilled", ""]
    assert outcome([attrs.evolve(image, root=tmp_path / "root")], 1) == first
    assert outcome(images, 2)[1] != first[1]


def test_copies_of_a_run_do_not_share_volumes(tell):
    def future():
        tell.cluster.world.run_for(5)
        return run(tell, "echo once >> /node/a; cat /claim/a /node/a"), tell.cluster.world.digest

    start(tell, WRITER)
    tell.cluster.world.run_for(3)

    in_a_copy = in_copy(future)

    assert in_a_copy[0].count("once") == 1
    assert tuple(in_a_copy) == future()


def test_a_pull_takes_the_time_of_the_size_and_other_tags_stay_simulated(images):
    async def story(user):
        began = current_time()
        await user.start(sh("sleep 1000"), sh("sleep 1000", "plain:2", "other"))
        pod = await user.until(lambda pod: pod["status"]["phase"] == "Running")
        kinds = [status_of(pod, name)["containerID"].split("-")[0] for name in ("main", "other")]
        return current_time() - began, kinds

    with cluster_with([attrs.evolve(images.find(PLAIN), size=2_000_000_000)]) as tell:
        seconds, kinds = tell(story)
    assert 40 < seconds < 55
    assert kinds == ["simulated://program", "simulated://container"]


def test_a_config_map_and_a_token_change_in_a_running_container(tell):
    async def story(user):
        token = {"serviceAccountToken": {"path": "token", "expirationSeconds": 600}}
        volume = {"projected": {"sources": [{"configMap": {"name": user.name}}, token]}}
        await user.create("ConfigMap", data={"old": "1"})
        await user.start(
            sh("sleep 1000", volumeMounts=mounts(a="/a")),
            volumes=[{"name": "a", **volume}],
        )
        before = await user.exec("cat", "/a/token")
        await user.patch("configmaps", {"data": {"old": None, "new": "2"}})
        await sleep(600)
        after = await user.exec("cat", "/a/token")
        return before != after, (await user.exec("ls", "/a"))[0]

    assert tell(story) == (True, "new\ntoken\n")


def test_an_image_with_musl_runs(images, tmp_path):
    loader = Path(f"/lib/ld-musl-{platforms.processor()}.so.1")
    if not shutil.which("musl-gcc"):
        pytest.skip("there is no compiler for musl: install musl-tools")
    (tmp_path / "lib").mkdir()
    shutil.copy(loader, tmp_path / "lib")
    source = """#include <stdio.h>\n#include <time.h>\n#include <unistd.h>
        int main(void) { long at = time(0); sleep(60); printf("%ld\\n", time(0) - at); }"""
    command = ["musl-gcc", "-x", "c", "-o", tmp_path / "main", "-"]
    subprocess.run(command, input=source, text=True, check=True)

    with cluster_with([Image(names=["musl"], root=tmp_path, command=["/main"])]) as tell:
        assert tell(lambda user: user.output({"name": "main", "image": "musl:1"})) == ["60"]


def test_a_file_of_commands_runs_programs_of_this_machine(images, tmp_path):
    (tmp_path / "page").write_text("from the folder\n")
    (tmp_path / "images.yaml").write_text(
        "images: {web: {command: [sh, -c, 'cat page /a/name; echo; echo $(PORT) $A'], "
        "port: 80, environment: {A: b}, directory: .}}"
    )
    about = {"items": [{"path": "name", "fieldRef": {"fieldPath": "metadata.name"}}]}
    container = {"name": "main", "image": "web:1", "volumeMounts": mounts(a="/a")}

    with cluster_with(load_images(tmp_path / "images.yaml")) as tell:
        log = tell(
            lambda user: user.output(container, volumes=[{"name": "a", "downwardAPI": about}])
        )

    assert log == ["from the folder", "pod", "80 b"]


def test_a_container_reads_its_limits_and_follows_a_resize(tell):
    async def story(user):
        resources = {"limits": {"memory": "64Mi", "cpu": "500m"}}
        await user.start(sh("sleep 1000", resources=resources))
        files = ("/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/cpu.max")
        before, _, _ = await user.exec("cat", *files)
        sizes = {kind: {"memory": "128Mi"} for kind in ("limits", "requests")}
        patch = {"spec": {"containers": [{"name": "main", "resources": sizes}]}}
        await user.patch("pods", patch, subresource="resize")
        await sleep(10)
        _, _, code = await user.exec("dd", "if=/dev/zero", "of=/dev/null", "bs=100M", "count=1")
        return before, (await user.exec("cat", files[0]))[0], code

    assert tell(story) == ("67108864\n50000 100000\n", "134217728\n", 0)


def test_what_the_kernel_cannot_take_keeps_a_container_waiting(tell):
    refused = {
        "variable 'A': contains a nul": {"env": [{"name": "A", "value": "a\0user=0"}]},
        "invalid command": {"args": ["\0"]},
        "users and groups up to 65535": {"securityContext": {"runAsUser": 70_000}},
        'rootfs at "/etc/group"': {"volumeMounts": mounts(empty="/etc/group")},
        "/none is not a directory": {"volumeMounts": mounts(node="/a")},
    }
    volumes = [
        {"name": "empty", "emptyDir": {}},
        {"name": "node", "hostPath": {"path": "/none", "type": "Directory"}},
    ]

    async def story(user):
        fields = enumerate(refused.values())
        await user.start(*(sh("true", name=f"c{n}", **own) for n, own in fields), volumes=volumes)
        await sleep(15)
        return (await user.until(bool))["status"]["containerStatuses"]

    for complaint, status in zip(refused, tell(story), strict=True):
        assert complaint in status["state"]["waiting"]["message"]
