"""kubectl reaches the real programs of a played cluster, whose volumes go back with its time."""

import subprocess

import pytest

from kactors.programs.native.compiler import tracer
from tests.node.programs.user import write_images
from tests.play.conftest import COMMAND, variables

pytestmark = [pytest.mark.slow, pytest.mark.live]

POD = """{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {
  volumes: [{name: data, emptyDir: {}}],
  containers: [{name: main, image: 'plain:1', stdin: true, tty: true,
                volumeMounts: [{name: data, mountPath: /data}],
                command: [sh, -c, 'echo up; read line; echo got $line; sleep 99999']}]}}"""
SESSION = r"""set -e
kubectl apply -f pod.yaml > /dev/null
kubectl wait --for condition=Ready pod/web --timeout 180s > /dev/null
echo typed | kubectl exec -i web -- sh -c 'cat; echo error >&2; exit 3' 2> errors || echo $?
head -n 1 errors
head -c 300000 /dev/urandom > sent
kubectl cp sent web:/data/copied
kubectl cp web:/data/copied received > /dev/null 2>&1
cmp sent received && echo copied
echo exit | script -qec 'kubectl exec -it web -- sh -c "tty; read a"' /dev/null | grep -o /dev/pts
echo line | kubectl attach -i web > /dev/null 2>&1
kubectl debug web -q -c debug --profile general --image plain:1 --target main -- ps > /dev/null
until kubectl logs web -c debug > processes 2> /dev/null; do :; done
kubectl logs -f web -c debug | grep -c 'sleep 99999'
kubectl logs web -c main | tr -d '\r' | tail -n 1
kactors play forward 60s > /dev/null
kubectl exec web -c main -- sh -c 'echo later > /data/later'
kactors play back 30s > /dev/null
kubectl exec web -c main -- ls /data
"""


@pytest.mark.nightly
@pytest.mark.usefixtures("images")
def test_a_session_of_kubectl(tmp_path):
    write_images(tmp_path / "images.tar")
    (tmp_path / "pod.yaml").write_text(POD)
    (tmp_path / "session").write_text(SESSION)
    options = ["--masters", "1", "--nodes", "1", "--images", "images.tar", "--exec", "sh session"]
    environment = {**variables(tmp_path), "XDG_CACHE_HOME": str(tracer().parents[1])}  # compiled

    done = subprocess.run(
        [*COMMAND, *options],
        cwd=tmp_path,
        env=environment,
        capture_output=True,
        text=True,
        check=False,
    )

    expected = ["typed", "3", "error", "copied", "/dev/pts", "1", "got line", "copied"]
    assert done.stdout.splitlines()[-len(expected) :] == expected, done.stdout + done.stderr
