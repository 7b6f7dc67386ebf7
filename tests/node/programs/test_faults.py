"""Faults of nodes, disks, volumes and processes reach containers that are programs."""

import os
from itertools import pairwise

import attrs
import pytest

from kactors.cluster.topology import NodePool, Topology
from kactors.faults import (
    At,
    BitRot,
    Bounce,
    ClockJump,
    DiskFull,
    DiskReadError,
    DiskSyncError,
    DiskWriteError,
    FaultPlan,
    For,
    KillProcess,
    LoseDisk,
    LostWrite,
    MisdirectedWrite,
    OutOfMemory,
    Pause,
    Reboot,
    SlowDisk,
    StalledDisk,
    Stop,
    VolumeFull,
    VolumeLost,
    VolumeReadOnly,
)
from kactors.runtime import move_on_after, sleep
from tests.node.programs.conftest import cluster_with
from tests.node.programs.user import end_of, mounts, sh, status_of

NOW = At(0)
VOLUMES = [
    {"name": "claim", "persistentVolumeClaim": {"claimName": "pod"}},
    {"name": "disk", "emptyDir": {}},
    {"name": "memory", "emptyDir": {"medium": "Memory"}},
    {"name": "node", "hostPath": {"path": "/var/lib/data", "type": "DirectoryOrCreate"}},
]
MOUNTS = mounts(claim="/claim", disk="/disk", memory="/memory", node="/node")


def start(tell, script="echo up; sleep 10000", node="n1", *, claims=True):
    """Start a pod with a volume of each kind."""

    async def story(user):
        if claims:
            spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
            await user.create("PersistentVolumeClaim", spec=spec)
        await user.start(
            sh(script, volumeMounts=MOUNTS),
            volumes=VOLUMES,
            restartPolicy="Always",
            nodeSelector={"kubernetes.io/hostname": node},
            terminationGracePeriodSeconds=0,
        )
        await user.until_logged("up")

    tell(story)


def inject(tell, *faults, seconds=0.1):
    """Return how often faults were felt, as a function of their kind."""
    injector = tell.cluster.world.inject(FaultPlan(faults))
    tell.cluster.world.run_for(seconds)
    return lambda kind: injector.counts()[kind.__name__].felt


def run(tell, script):
    """Return all that a script prints in the container."""
    output, errors, _ = tell(lambda user: user.exec("sh", "-c", script))
    return (output + errors).strip()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "left"), [(Bounce, "claim disk node"), (LoseDisk, "claim")], ids=["power", "disk"]
)
def test_volumes_outlive_their_node_as_their_kind_does(tell, fault, left):
    start(tell)
    run(tell, "for name in claim disk memory node tmp; do echo $name > /$name/a; done; sync")

    inject(tell, fault("n1", start=NOW, end=For(5)), seconds=40)

    assert run(tell, "echo $(cat /*/a)") == left


@pytest.mark.slow
def test_each_volume_is_a_device_of_its_own(tell):
    start(
        tell, "for d in /claim /disk /memory /node /dev/shm; do :> $d/a; done; echo up; sleep 999"
    )
    kinds = {"/": "overlay", "/claim": "ext4", "/disk": "ext4", "/node": "ext4"}
    kinds |= {"/memory": "tmpfs", "/dev/shm": "tmpfs"}
    magic = {"overlay": "794c7630", "ext4": "ef53", "tmpfs": "1021994"}
    table = {
        line.split()[4]: line.split() for line in run(tell, "cat /proc/1/mountinfo").split("\n")
    }
    devices = set()

    for path, kind in kinds.items():
        file = "/bin" if path == "/" else f"{path}/a"
        top, below, system = run(tell, f"stat -c %d {path} {file}; stat -fc %t {file}").split()
        devices.add(top)
        assert (below, system, table[path][-3]) == (top, magic[kind], kind)
        assert table[path][2] == f"{os.major(int(top))}:{os.minor(int(top))}"
    assert len(devices) == len(kinds)


@pytest.mark.slow
def test_the_effect_of_each_disk_fault_on_a_container_is_counted(tell):
    work = "dd if=/bin/broken of=/claim/a conv=fsync,notrunc; echo >> /claim/a; cat /claim/a"
    start(tell, f"echo up; while sleep 0.5; do ({work}) >/dev/null 2>&1; done")
    kinds = (StalledDisk, SlowDisk, DiskFull, DiskReadError, DiskWriteError, DiskSyncError)

    for kind in (*kinds, BitRot, LostWrite, MisdirectedWrite):
        assert inject(tell, kind("n1", start=NOW, end=For(1)), seconds=1.5)(kind) == 1, kind


@pytest.mark.slow
def test_a_container_without_a_limit_is_killed_at_the_memory_of_its_node(images):
    pool = NodePool(count=1, capacity={"memory": "256Mi"})
    topology = attrs.evolve(Topology.of(1, 1, dns_replicas=0), pools=(pool,))

    async def story(user):
        await user.start(sh("dd if=/dev/zero of=/dev/null bs=400M count=1"))
        return await user.end()

    with cluster_with(images, topology=topology) as tell:
        assert tell(story) == [137, "OOMKilled", ""]
        (warning,) = tell.cluster.world.simulation.limits_met
        assert warning.startswith("The container default/pod/main was OOM-killed")
        assert "all 256 MiB of its host's memory" in warning


def test_a_claim_follows_its_pod_to_another_node(tell):
    start(tell)
    run(tell, "echo claim > /claim/a; echo node > /node/a")
    tell(lambda user: user.client.resource("pods").delete("pod", "default"))
    tell.cluster.world.run_for(10)

    start(tell, node="n2", claims=False)

    assert run(tell, "cat /*/a") == "claim"


@pytest.mark.slow
@pytest.mark.parametrize(("fault", "loses"), [(Bounce, True), (Reboot, False)])
def test_a_power_failure_takes_back_what_was_not_synced(tell, fault, loses):
    script = """[ -e /claim/synced ] || {
        for file in /claim/synced /claim/a /claim/b /disk/c; do seq 100 > $file; done; sync
        for n in $(seq 50); do for file in /claim/a /claim/b /disk/c; do echo >> $file; done; done
        }; echo up; sleep 10000"""
    start(tell, script)

    inject(tell, fault("n1", start=NOW, end=For(5)), seconds=40)

    counts = run(
        tell, "for file in /claim/synced /claim/a /claim/b /disk/c; do wc -l < $file; done"
    )
    synced, *others = map(int, counts.split())
    assert synced == 100
    assert all(100 <= count <= 150 for count in others)
    assert (min(others) < 150) == loses


@pytest.mark.slow
@pytest.mark.parametrize(("seconds", "loses"), [(1, True), (31, False)])
def test_writes_of_ended_processes_are_safe_after_half_a_minute(tell, seconds, loses):
    append = "for n in $(seq 50); do for file in /claim/{}*; do echo >> $file; done; done"
    once = f"touch /claim/a1 /claim/a2 /claim/b1 /claim/b2; sync; {append.format('a')}"
    start(tell, f"[ -e /claim/a1 ] || {{ {once}; exit; }}; echo up; sleep 10000")
    run(tell, append.format("b"))

    inject(tell, Bounce("n1", start=At(seconds), end=For(5)), seconds=seconds + 40)

    counts = [int(run(tell, f"cat /claim/{writer}* | wc -l")) for writer in "ab"]
    assert [count < 100 for count in counts] == [loses, loses]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "errors"),
    [
        (VolumeFull, ["No space left on device"] * 2),
        (VolumeReadOnly, ["Read-only file system"] * 3),
        (VolumeLost, ["Input/output error"] * 4),
    ],
)
def test_a_volume_refuses_calls_while_its_fault_lasts(tell, fault, errors):
    script = """(echo more >> /claim/a; mkdir -p /claim/b; echo -n x 1<> /claim/a; cat /claim/a
        echo > /disk/a) 2>&1 | sed -n 's/.*: //p'"""
    start(tell, "echo one > /claim/a; echo up; sleep 10000")

    felt = inject(tell, fault("default/*", start=NOW, end=For(5)))

    assert run(tell, script).splitlines() == errors
    tell.cluster.world.run_for(5)
    assert (run(tell, script), felt(fault)) == ("", 1)


@pytest.mark.slow
def test_an_open_file_of_a_lost_volume_cannot_be_copied(tell):
    copy = "until [ -e /disk/lost ]; do sleep 1; done; cat > /disk/copy 2>&1"  # with sendfile
    start(tell, f"echo one > /claim/a; exec < /claim/a; echo up; {copy}; sleep 10000")

    inject(tell, VolumeLost("default/*", start=NOW, end=For(60)))

    assert "Input/output error" in run(tell, "touch /disk/lost; sleep 2; cat /disk/copy")


@pytest.mark.slow
def test_a_read_only_volume_refuses_every_change_and_nothing_else(tell):
    links = "ln -s /claim/a /disk/in; ln -s /disk /claim/out"
    start(tell, f"touch /claim/a; {links}; echo up; sleep 10000")
    changes = ["touch /claim/a", "chmod 600 /claim/a", "mkdir /claim/b/", "rm /claim/out"]
    errors = dict.fromkeys(changes, "Read-only file system")
    errors |= {"mkdir /claim/a": "File exists", "rm /disk/in": ""}

    inject(tell, VolumeReadOnly("default/*", start=NOW, end=For(60)))

    assert {script: run(tell, script).rpartition(": ")[2] for script in errors} == errors


@pytest.mark.slow
def test_copies_and_filled_holes_take_the_space_of_a_claim(tell):
    start(tell, "head -c 600000 /dev/zero > /disk/a; echo up; sleep 10000")
    overflows = {
        "cat /disk/a /disk/a > a": True,
        "ulimit -f 8000; cat /dev/zero > a": True,
        "truncate -s 2M a; dd if=/dev/zero of=a bs=64k count=20 conv=notrunc": True,
        "dd if=/dev/zero of=a bs=64k count=1 seek=100 conv=notrunc": False,
    }

    outputs = {script: run(tell, f"cd /claim; rm -f a; {script}") for script in overflows}

    assert {script: "No space" in output for script, output in outputs.items()} == overflows


@pytest.mark.slow
def test_a_claim_that_one_program_has_filled_is_full_for_the_others(tell):
    append = "head -c 8192 /dev/zero >> /claim/a"
    start(tell, f"{append}; echo up; while sleep 1; do {append} || touch /disk/full; done")

    run(tell, "dd if=/dev/zero of=/claim/b bs=4k count=300; sleep 2")

    assert run(tell, "ls /disk") == "full"


@pytest.mark.slow
def test_a_claim_has_its_capacity_and_a_full_disk_reaches_the_pod(tell):
    start(tell)
    fill = "dd if=/dev/zero of={}/a bs=64k count=20 2>&1 | grep -o 'No space.*'"
    assert run(tell, fill.format("/claim")) == "No space left on device"
    assert run(tell, fill.format("/node")) == ""
    allocate = "rm /claim/a; truncate -s 2M /claim/a; fallocate -l 2M /claim/a"
    assert "No space left on device" in run(tell, allocate)

    inject(tell, DiskFull("n1", start=NOW, end=For(5)))

    assert run(tell, fill.format("/disk")) == "No space left on device"


@pytest.mark.slow
@pytest.mark.parametrize("kind", [Pause, Stop])
def test_a_container_has_the_clock_of_its_node_and_stands_still_with_it(tell, kind):
    start(tell, "echo up; while sleep 1; do date +%s; done")
    inject(
        tell, kind("n1", start=At(3), end=For(10)), ClockJump("n1", 500, start=At(20)), seconds=25
    )

    seconds = list(map(int, tell(lambda user: user.log())[1:]))

    steps = [later - earlier for earlier, later in pairwise(seconds)]
    assert [round(step, -1) for step in steps if step > 2] == [10, 500]


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*process=.nothing.:kactors.errors.UntestedWarning")
def test_a_fault_ends_one_process_or_the_container(tell):
    start(tell, "echo up; while :; do sleep 10000; echo sleep ended with $?; done")

    felt = inject(tell, KillProcess("default/pod", "nothing", start=NOW))
    assert felt(KillProcess) == 0
    felt = inject(tell, KillProcess("default/pod", "sl*", signal=15, start=NOW))
    assert (felt(KillProcess), tell(lambda user: user.log())[-1]) == (1, "sleep ended with 143")

    inject(tell, OutOfMemory("default/pod", start=NOW), seconds=5)
    pod = tell(lambda user: user.running())
    assert end_of(pod, state="lastState") == [137, "OOMKilled", ""]


@pytest.mark.slow
def test_a_command_that_exceeds_the_memory_limit_ends_the_container(tell):
    async def story(user):
        await user.start(sh("sleep 1000", resources={"limits": {"memory": "16Mi"}}))
        _, _, code = await user.exec("tail", "/dev/zero")
        return code, await user.end()

    assert tell(story) == (137, [137, "OOMKilled", ""])


@pytest.mark.slow
def test_a_container_that_writes_more_than_its_limit_is_evicted(tell):
    async def story(user):
        resources = {"limits": {"ephemeral-storage": "1Mi"}}
        await user.start(sh("head -c 2000000 /dev/zero > /a; sleep 1000", resources=resources))
        return (await user.until(lambda pod: pod["status"].get("reason")))["status"]["message"]

    assert tell(story).startswith("Pod ephemeral local storage usage exceeds")


@pytest.mark.slow
def test_a_command_ends_by_its_key_or_with_its_client_and_may_leave_processes(tell):
    async def story(user):
        await user.start(sh("sleep 1000"))
        interrupted = await user.exec("sleep", "50", typed=[b"\x03"], tty=True)
        await user.exec("sh", "-c", "sleep 60 > /dev/null &")
        with move_on_after(2):
            await user.exec("sleep", "70")
        await sleep(1)
        return interrupted, (await user.exec("ps", "-o", "args"))[0].splitlines()[1:]

    assert tell(story) == (["^C", "", 130], ["sleep 1000", "sleep 60", "ps -o args"])


@pytest.mark.slow
def test_a_probe_that_hangs_is_killed(tell):
    async def story(user):
        probe = {"exec": {"command": ["sleep", "77"]}, "periodSeconds": 5}
        await user.start(sh("sleep 1000", readinessProbe=probe))
        await sleep(30)
        processes, _, _ = await user.exec("ps")
        events = await user.client.resource("events").list("default")
        return processes, status_of(await user.running()), [e["message"] for e in events.items]

    processes, status, messages = tell(story)
    assert processes.count("sleep 77") <= 1
    assert not status["ready"]
    assert 'Readiness probe failed: command timed out: "sleep 77" timed out after 1s' in messages
