"""Expected behavior of containers, the same in virtual time and under containerd.

Each row is a function that returns its observations, and states which are expected.
"""

import re
import traceback

from kactors.api.meta import is_true
from kactors.api.objects import field
from kactors.runtime import open_nursery
from tests.node.programs.user import CONFIGURED, PLAIN, User, end_of, mounts, sh, status_of

ROWS = {}
EXPECTED = {}
IDLE = "trap 'exit 0' TERM; echo up; sleep 1000 & wait"
SCRATCH = {"name": "scratch", "emptyDir": {}}
DEFAULT_CAPABILITIES = "00000000a80425fb"


def expect(*observations):
    """Add a row."""

    def add(row):
        name = row.__name__.replace("_", "-")
        ROWS[name], EXPECTED[name] = row, list(observations)
        return row

    return add


async def observe(client, requester, names=ROWS):
    """Run rows at the same time; return their observations."""
    observed = {}

    async def run(name):
        try:
            observed[name] = list(await ROWS[name](User(client, requester, name)))
        except Exception:  # noqa: BLE001 - the row's test shows it
            observed[name] = traceback.format_exc()

    async with open_nursery() as nursery:
        for name in names:
            nursery.start_soon(run, name)
    return observed


# -- commands and variables ----------------------------------------------------------------


@expect(["entrypoint command"], ["entrypoint pod $(B) $(A)"], ["own"])
async def command_and_args(user):
    image = {"image": CONFIGURED, "env": [{"name": "A", "value": "pod"}]}
    await user.start(
        {"name": "a", **image},
        {"name": "b", "args": ["$(A)", "$(B)", "$$(A)"], **image},
        {"name": "c", "command": ["echo", "own"], **image},
    )
    return [await user.end(name) and await user.log(name) for name in "abc"]


@expect(
    "pod image map secret variables 64 /srv /srv variables",
    "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
    "10.96.0.1 443",
    "0022",
)
async def variables(user):
    await user.create("ConfigMap", data={"C": "map"})
    await user.create("Secret", stringData={"key": "secret"})
    sources = {
        "D": {"secretKeyRef": {"name": user.name, "key": "key"}},
        "E": {"fieldRef": {"fieldPath": "metadata.name"}},
        "F": {"resourceFieldRef": {"resource": "limits.memory", "divisor": "1Mi"}},
    }
    script = """echo $A $B $C $D $E $F $HOME $PWD $HOSTNAME; echo $PATH
        echo $KUBERNETES_SERVICE_HOST $KUBERNETES_SERVICE_PORT; umask"""
    env = [{"name": name, "valueFrom": source} for name, source in sources.items()]
    return await user.output(
        sh(script, CONFIGURED, env=[{"name": "A", "value": "pod"}, *env],
           envFrom=[{"configMapRef": {"name": user.name}}],
           resources={"limits": {"memory": "64Mi"}})
    )  # fmt: skip


@expect("/made/here", "1", "own", "own", "1", "1", "nameserver 10.96.0.10")
async def folder_and_names(user):
    script = """pwd; echo $$$$; hostname; cat /etc/hostname; grep -c '10.1.2.3.other' /etc/hosts
        cd /etc; grep -c '^search default.svc.cluster.local' resolv.conf; grep server resolv.conf"""
    aliases = [{"ip": "10.1.2.3", "hostnames": ["other"]}]
    return await user.output(
        sh(script, workingDir="/made/here"), hostname="own", hostAliases=aliases
    )


# -- users and rights ----------------------------------------------------------------------

RIGHTS = "id; grep -E 'CapEff|CapBnd' /proc/self/status | cut -f 2"


@expect(
    ["uid=0(root) gid=0(root) groups=0(root)", DEFAULT_CAPABILITIES, DEFAULT_CAPABILITIES],
    ["uid=101(app) gid=102(app) groups=50(staff),102(app)", "0" * 16, DEFAULT_CAPABILITIES],
    ["uid=1000 gid=0(root) groups=0(root)", "0" * 16, DEFAULT_CAPABILITIES, "/"],
    ["uid=0(root) gid=7 groups=7", "0000000000000400", "0000000000000400", "refused"],
)
async def users(user):
    few = {"runAsGroup": 7, "capabilities": {"drop": ["ALL"], "add": ["NET_BIND_SERVICE"]}}
    await user.start(
        sh(RIGHTS, name="a"),
        sh(RIGHTS, CONFIGURED, name="b"),
        sh(f"{RIGHTS}; echo $HOME", name="c", securityContext={"runAsUser": 1000}),
        sh(f"{RIGHTS}; chown 5 /tmp 2>&- || echo refused", name="d", securityContext=few),
    )
    return [await user.end(name) and await user.log(name) for name in "abcd"]


@expect(
    "1000 2000 2000 3000 4000", "2777 3000", "1000 3000", "640 3000", "read-only", "volume", "1"
)
async def security_context(user):
    script = """echo $(id -u) $(id -g) $(id -G); stat -c '%a %g' /scratch; touch /scratch/a
        stat -c '%u %g' /scratch/a; stat -L -c '%a %g' /run/secrets/*/*/token
        touch /tmp/a 2>&1 | grep -q Read-only && echo read-only
        touch /dev/shm/a && echo volume; grep NoNewPrivs /proc/self/status | cut -f 2"""
    own = {"readOnlyRootFilesystem": True, "allowPrivilegeEscalation": False}
    shared = {"runAsUser": 1000, "runAsGroup": 2000, "fsGroup": 3000, "supplementalGroups": [4000]}
    return await user.output(
        sh(script, securityContext=own, volumeMounts=mounts(scratch="/scratch")),
        securityContext=shared,
        volumes=[SCRATCH],
    )


@expect("/dev/stdout", "written")
async def volume_of_image(user):
    script = "readlink /var/log/access.log; touch /var/log/a && echo written"
    context = {"readOnlyRootFilesystem": True, "runAsUser": 0}
    return await user.output(sh(script, CONFIGURED, securityContext=context))


@expect(
    ["CreateContainerConfigError", "container has runAsNonRoot and image will run as root"],
    ["CreateContainerConfigError", "container has runAsNonRoot and image has non-numeric user"],
    ["CreateContainerError", "failed to generate container"],
)
async def refused_containers(user):
    strict = {"runAsNonRoot": True}
    await user.start(
        sh("true", name="a", securityContext=strict),
        sh("true", CONFIGURED, name="b", securityContext=strict),
        {"name": "c", "image": PLAIN},
    )

    def waiting(pod, name):
        return field(status_of(pod, name), "state", "waiting", default={})

    pod = await user.until(lambda pod: all("message" in waiting(pod, name) for name in "abc"))
    assert waiting(pod, "c")["message"].endswith("no command specified")
    return [
        [waiting(pod, name)["reason"], re.split(r' [("]', waiting(pod, name)["message"])[0]]
        for name in "abc"
    ]


# -- ends ----------------------------------------------------------------------------------


@expect(
    [0, "Completed", ""],
    [3, "Error", "last words\n"],
    [4, "Error", "one\ntwo"],
    [0, "Completed", "own\n"],
    [139, "Error", ""],
)
async def exit_codes(user):
    await user.start(
        sh("sleep 1000 & exit 0", name="a"),
        sh("echo last words > /dev/termination-log; exit 3", CONFIGURED, name="b"),
        sh(
            "printf 'one\\ntwo'; exit 4", name="c", terminationMessagePolicy="FallbackToLogsOnError"
        ),
        sh("echo own > /tmp/why", name="d", terminationMessagePath="/tmp/why"),
        sh("sh -c 'kill -SEGV $$$$'; exit $?", name="e"),
    )
    return [await user.end(name) for name in "abcde"]


NOT_STARTED = (
    "failed to create containerd task: failed to create shim task: OCI runtime create failed: "
    "runc create failed: unable to start container process: exec: {}: unknown"
)


@expect(
    [128, "StartError", NOT_STARTED.format('"nothing": executable file not found in $PATH')],
    [128, "StartError", NOT_STARTED.format('"/none": stat /none: no such file or directory')],
    [128, "StartError", NOT_STARTED.format('"/etc/group": permission denied')],
    [1, "Error", ""],
    ["exec /bin/broken: no such file or directory"],
)  # fmt: skip
async def programs_that_cannot_start(user):
    commands = {"a": "nothing", "b": "/none", "c": "/etc/group", "d": "broken"}
    await user.start(
        *({"name": name, "image": PLAIN, "command": [word]} for name, word in commands.items())
    )
    return [*[await user.end(name) for name in commands], await user.log("d")]


@expect([5, "Error", ""], ["volume 1 root 1"], ["volume 2 root 1"])
async def restarts(user):
    script = """echo >> /scratch/a; echo >> /tmp/a; starts=$(wc -l < /scratch/a)
        echo volume $starts root $(wc -l < /tmp/a); [ $starts = 2 ] || exit 5; sleep 1000"""
    container = sh(script, volumeMounts=mounts(scratch="/scratch"))
    await user.start(container, volumes=[SCRATCH], restartPolicy="Always")
    await user.until_logged("volume 2 root 1")
    pod = await user.until(lambda pod: status_of(pod)["restartCount"] == 1)
    return end_of(pod, state="lastState"), await user.log(previous=True), await user.log()


@expect([7, "Error", "started\nhook\n"], [137, "Error", ""], [8, "Error", ""])
async def hooks_and_signals(user):
    def hook(word):
        return {"exec": {"command": ["sh", "-c", f"echo {word} >> /dev/termination-log"]}}

    hooks = {"postStart": hook("started"), "preStop": hook("hook")}
    await user.start(
        sh("trap 'exit 7' TERM; echo up; sleep 1000 & wait", name="a", lifecycle=hooks),
        {"name": "b", "image": PLAIN, "command": ["sleep", "1000"]},  # number 1 ignores SIGTERM
        sh("trap 'exit 8' USR1; echo up; sleep 1000 & wait", CONFIGURED, name="c"),
        terminationGracePeriodSeconds=8,
    )
    await user.until_logged("up", "c")
    await user.patch("pods", {"spec": {"activeDeadlineSeconds": 1}})
    return [await user.end(name) for name in "abc"]


# -- limits --------------------------------------------------------------------------------


@expect([137, "OOMKilled", ""], [0, "Completed", ""])
async def memory_limit(user):
    def using(megabytes, name):
        command = ["dd", "if=/dev/zero", "of=/dev/null", f"bs={megabytes}M", "count=1"]
        limits = {"limits": {"memory": "32Mi"}}
        return {"name": name, "image": PLAIN, "command": command, "resources": limits}

    await user.start(using(40, "a"), using(20, "b"))
    return [await user.end(name) for name in "ab"]


@expect("Evicted", 'Usage of EmptyDir volume "scratch" exceeds the limit "1Mi". ')
async def size_limit(user):
    script = "dd if=/dev/zero of=/scratch/a bs=1M count=2; sleep 1000"
    volume = {"name": "scratch", "emptyDir": {"sizeLimit": "1Mi"}}
    await user.start(sh(script, volumeMounts=mounts(scratch="/scratch")), volumes=[volume])
    pod = await user.until(lambda pod: field(pod, "status", "reason"))
    return pod["status"]["reason"], pod["status"]["message"]


@expect("Succeeded", "")
async def clean_exit_at_an_eviction(user):
    script = "trap 'exit 0' TERM; dd if=/dev/zero of=/scratch/a bs=1M count=2; sleep 1000 & wait"
    volume = {"name": "scratch", "emptyDir": {"sizeLimit": "1Mi"}}
    await user.start(sh(script, volumeMounts=mounts(scratch="/scratch")), volumes=[volume])
    pod = await user.until(lambda pod: field(pod, "status", "phase") in {"Succeeded", "Failed"})
    return pod["status"]["phase"], pod["status"].get("reason", "")


@expect("256 4096", "No space left on device", "written")
async def volume_in_memory(user):
    script = """stat -f -c '%b %S' /scratch
        dd if=/dev/zero of=/scratch/a bs=64k count=32 2>&1 | grep -o 'No space.*'
        rm /scratch/a; echo > /scratch/b && echo written"""
    volume = {"name": "scratch", "emptyDir": {"medium": "Memory", "sizeLimit": "1Mi"}}
    return await user.output(sh(script, volumeMounts=mounts(scratch="/scratch")), volumes=[volume])


# -- volumes and pods ----------------------------------------------------------------------


@expect("one", "..data/key", "one", "400", "Read-only", "volumes", "Read-only", "part", "default")
async def volumes(user):
    await user.create("ConfigMap", data={"key": "one\n"})
    await user.create("Secret", stringData={"key": "two"})
    script = """cat /map/key; readlink /map/key; cat /etc/single; stat -L -c %a /secret/key
        touch /map/a 2>&1 | grep -o Read-only; cat /about/name; echo
        touch /scratch/a 2>&1 | grep -o Read-only; echo part > /part/a; cat /scratch/deep/er/a
        cat /var/run/secrets/kubernetes.io/serviceaccount/namespace"""
    about = {"items": [{"path": "name", "fieldRef": {"fieldPath": "metadata.name"}}]}
    seen = [
        *mounts(map="/map", secret="/secret", about="/about"),
        *mounts(map={"mountPath": "/etc/single", "subPath": "key"}),
        *mounts(scratch={"mountPath": "/scratch", "readOnly": True}),
        *mounts(scratch={"mountPath": "/part", "subPath": "deep/er"}),
    ]
    return await user.output(
        sh(script, volumeMounts=seen),
        volumes=[
            SCRATCH,
            {"name": "map", "configMap": {"name": user.name}},
            {"name": "secret", "secret": {"secretName": user.name, "defaultMode": 0o400}},
            {"name": "about", "downwardAPI": about},
        ],
    )


@expect("up", "changed unchanged")
async def files_that_change(user):
    script = """echo up; until grep -q changed /about/labels; do sleep 0.5; done
        echo changed $(grep -q changed /tmp/labels || echo unchanged)"""
    about = {"items": [{"path": "labels", "fieldRef": {"fieldPath": "metadata.labels"}}]}
    seen = [
        *mounts(about="/about"),
        *mounts(about={"mountPath": "/tmp/labels", "subPath": "labels"}),
    ]
    await user.start(
        sh(script, volumeMounts=seen), volumes=[{"name": "about", "downwardAPI": about}]
    )
    await user.until_logged("up")
    await user.patch("pods", {"metadata": {"labels": {"changed": "yes"}}})
    await user.end()
    return await user.log()


@expect("init", "sidecar", "shared memory", "from a file", [0, "Completed", ""])
async def init_containers_and_sidecars(user):
    seen = {"volumeMounts": mounts(scratch="/scratch")}
    serve = f"echo sidecar > /tmp/a; echo shared memory > /dev/shm/a; httpd -h /tmp; {IDLE}"
    script = """cat /scratch/a; printf 'GET /a HTTP/1.0\\r\\n\\r\\n' | nc 127.0.0.1 80 | tail -n 1
        cat /dev/shm/a; echo $A"""
    source = {"fileKeyRef": {"volumeName": "scratch", "path": "env", "key": "A"}}
    probe = {"tcpSocket": {"port": 80}, "periodSeconds": 1, "failureThreshold": 60}
    log = await user.output(
        sh(script, env=[{"name": "A", "valueFrom": source}], **seen),
        initContainers=[
            sh(
                """echo init > /scratch/a; echo "A='from a file'" > /scratch/env""",
                name="a",
                **seen,
            ),
            sh(serve, name="b", restartPolicy="Always", startupProbe=probe),
        ],
        volumes=[SCRATCH],
    )
    return *log, await user.end("b")


@expect(["not 1"], [9, "Error", ""])
async def shared_processes(user):
    script = """[ $$$$ = 1 ] || echo not 1; until [ -e /dev/shm/up ]; do sleep 0.1; done
        kill -USR2 $(cat /dev/shm/up)"""
    waits = "trap 'exit 9' USR2; cd /dev/shm; echo $$$$ > a; mv a up; sleep 1000 & wait"
    log = await user.output(sh(script), sh(waits, name="other"), shareProcessNamespace=True)
    return log, await user.end("other")


@expect("sleep", "0")
async def ephemeral_container(user):
    await user.start({"name": "main", "image": PLAIN, "command": ["sleep", "1000"]})
    await user.running()
    script = "cat /proc/1/comm; ls /tmp | wc -l"
    added = {
        "spec": {"ephemeralContainers": [sh(script, name="debug", targetContainerName="main")]}
    }
    await user.patch("pods", added, subresource="ephemeralcontainers")
    await user.end("debug")
    return await user.log("debug")


# -- mounts --------------------------------------------------------------------------------


@expect("map secret secret", "0 400", "1000 600")
async def nested_volumes(user):
    await user.create("ConfigMap", data={"a": "map", "tls": "hidden"})
    await user.create("Secret", stringData={"b": "secret"})
    sources = [{"secret": {"name": user.name}}, {"serviceAccountToken": {"path": "token"}}]
    volumes = [
        {"name": "conf", "configMap": {"name": user.name}},
        {"name": "tls", "secret": {"secretName": user.name}},
        {"name": "own", "projected": {"sources": sources, "defaultMode": 0o400}},
    ]
    paths = [*mounts(tls="/conf//tls/", conf="/conf", own="/own"), *mounts(tls="/own/x/y")]
    script = """echo $(cat /conf/a) $(cat /conf/tls/b) $(cat /own/x/y/b)
        stat -L -c '%u %a' /own/b /own/token"""
    return await user.output(
        sh(script, volumeMounts=paths), volumes=volumes, securityContext={"runAsUser": 1000}
    )


@expect("65536", "full", "32768", "1777")
async def shared_memory(user):
    script = """size() { expr $(stat -f -c %b $1) '*' $(stat -f -c %S $1) / 1024; }
        size /dev/shm; dd if=/dev/zero of=/dev/shm/a bs=1M count=70 2>&- || echo full; rm /dev/shm/a
        size /memory; stat -c %a /memory"""
    volumes = [{"name": "memory", "emptyDir": {"medium": "Memory", "sizeLimit": "32Mi"}}]
    container = sh(script, volumeMounts=mounts(memory="/memory"))
    return await user.output(container, volumes=volumes)


@expect("nameserver 10.96.0.10", "1", "written", "busy")
async def names_under_a_volume(user):
    script = """grep server /etc/resolv.conf; grep -c $HOSTNAME /etc/hosts
        echo >> /etc/hosts && echo written; rm /etc/hosts 2>&- || echo busy"""
    context = {"readOnlyRootFilesystem": True}
    container = sh(script, volumeMounts=mounts(scratch="/etc"), securityContext=context)
    return await user.output(container, volumes=[SCRATCH])


@expect(True)
async def variables_in_probes(user):
    name = {"name": "B", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}
    script = """test '$(A) $(B) $(C)' = 'shop  $''(C)'"""
    probe = {"exec": {"command": ["sh", "-c", script]}, "periodSeconds": 1, "timeoutSeconds": 30}
    await user.start(sh(IDLE, env=[{"name": "A", "value": "shop"}, name], readinessProbe=probe))
    return [is_true(await user.until(lambda pod: is_true(pod, "Ready")), "Ready")]


# -- from outside --------------------------------------------------------------------------


@expect(False, True, [0, "Completed", ""])
async def exec_probes(user):
    def probe(*command):
        return {"exec": {"command": [*command]}, "periodSeconds": 1, "timeoutSeconds": 30}

    probes = {
        "readinessProbe": probe("test", "-e", "/tmp/ready"),
        "livenessProbe": {**probe("test", "!", "-e", "/tmp/dead"), "failureThreshold": 1},
    }
    await user.start(sh(IDLE, **probes))
    before = is_true(await user.running(), "Ready")
    await user.exec("touch", "/tmp/ready")
    after = is_true(await user.until(lambda pod: is_true(pod, "Ready")), "Ready")
    await user.exec("touch", "/tmp/dead")
    return before, after, await user.end()


@expect(
    ["app image /srv\n", "error\n", 3],
    ["300000\n", "", 0],
    [300_000, 0],
    ["", "", 137],
    ["40 100", 0],
    ["up"],
)
async def commands(user):
    await user.start(sh(IDLE, CONFIGURED))
    await user.until_logged("up")
    large = await user.exec("cat", typed=[b"\xff" * 100_000] * 3 + [b""])
    size = {"Width": 100, "Height": 40}
    on_terminal = 'read a; until [ "$(stty size)" = "40 100" ]; do sleep 0.1; done; stty size'
    screen = await user.exec("sh", "-c", on_terminal, typed=[size, b"\n"], tty=True)
    return (
        await user.exec("sh", "-c", "echo $(whoami) $A $PWD; echo error >&2; exit 3"),
        await user.exec("wc", "-c", typed=[b"x" * 300_000, b""]),
        [large[0].count("\xff"), large[2]],
        await user.exec("sh", "-c", "kill -9 $$"),
        [screen[0].split("\r\n")[-2], screen[2]],
        await user.log(),
    )


@expect("got one\n", [6, "Error", ""], ["got one"])
async def attach(user):
    await user.start(sh("while read a; do echo got $a; done; exit 6", stdin=True, stdinOnce=True))
    output, _, _ = await user.attach(b"one\n", b"")
    return output, await user.end(), await user.log()


@expect("1", "2", "3", "4")
async def followed_log(user):
    script = "echo 1; echo 2 > /dev/stdout; sleep 3; echo 3 >> /var/log/access.log; echo 4"
    await user.start(sh(script, securityContext={"runAsUser": 1000}))
    await user.until(lambda pod: "waiting" not in status_of(pod).get("state", ["waiting"]))
    return await user.log(follow=True)
