"""The unmodified `etcdctl` at our members: every command answers as it does with etcd.

``etcdctl_session.txt`` is a session of etcdctl 3.4.23 with etcd 3.4.23. To write it anew, type its
commands at another etcd with `tests.etcd.grpc.etcdctl.run_session`.
"""

import shutil
import subprocess
from pathlib import Path

import pytest

from tests.etcd.grpc.etcdctl import INSTALLED, WHY_NOT, blocks, commands, run_session
from tests.etcd.grpc.processes import ServingMembers

pytestmark = [pytest.mark.slow, pytest.mark.live, pytest.mark.skipif(not INSTALLED, reason=WHY_NOT)]

SESSION = (Path(__file__).parent / "etcdctl_session.txt").read_text()


def test_every_command_answers_as_with_etcd(tmp_path: Path) -> None:
    """Word for word, with the same exit status, but for names, times, sizes and hashes."""
    with ServingMembers() as members:
        members.wait_until_led()
        session = run_session(members.clients["m1"], commands(SESSION), tmp_path)
        assert "was failed" not in members.log("m1")
    assert blocks(session) == blocks(SESSION)


@pytest.mark.skipif(shutil.which("etcd") is None, reason="needs etcd: apt-get install etcd-server")
def test_etcd_goes_on_with_a_snapshot_of_ours(tmp_path: Path) -> None:
    """With every key at every revision that is left, and the leases."""
    script = r"""
    for i in 1 2 3 4 5 6 7 8 9; do etcdctl put key$i $i; etcdctl put key1 again$i; done
    head -c 100000 /dev/zero | tr '\0' x | etcdctl put large
    etcdctl compaction 12; etcdctl del key2; etcdctl snapshot save $D/saved
    etcdctl snapshot restore $D/saved --data-dir $D/restored
    """
    with ServingMembers() as members:
        members.wait_until_led()
        run_session(members.clients["m1"], [script], tmp_path)
        look = [
            "etcdctl get --prefix '' -w json | sed 's/.*kvs/kvs/'",
            "etcdctl get --prefix '' --rev 12 -w json | sed 's/.*kvs/kvs/'",
            "etcdctl get key1 --rev 11",
        ]
        ours = run_session(members.clients["m1"], look, tmp_path)
        place = members.clients["m1"]
        members.kill("m1")
        url = f"http://{place}"
        command = ["etcd", "--data-dir", str(tmp_path / "restored")]
        command += ["--listen-client-urls", url, "--advertise-client-urls", url]
        command += ["--listen-peer-urls", "http://127.0.0.1:0"]
        with subprocess.Popen(command, stderr=subprocess.DEVNULL) as etcd:
            try:
                run_session(place, ["until etcdctl endpoint health; do sleep 0.2; done"], tmp_path)
                assert run_session(place, look, tmp_path) == ours
            finally:
                etcd.kill()
    assert '"count":9' in ours
    assert "has been compacted" in ours


@pytest.mark.nightly
def test_a_member_is_added_by_its_place_alone_and_promoted(tmp_path: Path) -> None:
    """Its name, which its address needs among members, comes with its start."""
    with ServingMembers() as members:
        members.wait_until_led()
        place = members.members["joining"]
        add = f"etcdctl member add joining --peer-urls=http://{place} | head -1"
        first = members.clients["m1"]
        assert "added to cluster" in run_session(first, [add], tmp_path)
        members.start("joining")
        find = "etcdctl member list | grep joining | cut -d, -f1"
        typed = [
            "until etcdctl member list | grep ' started, joining'; do sleep 0.2; done",
            f"until etcdctl member promote $({find}); do sleep 0.2; done",
            "etcdctl put a 1",
            f"ETCDCTL_ENDPOINTS={members.clients['joining']} etcdctl get a",
            "etcdctl endpoint status --cluster | wc -l",
        ]
        answers = list(blocks(run_session(first, typed, tmp_path)).values())
    assert answers[-3:] == ["OK\n[0]\n", "a\n1\n[0]\n", "2\n[0]\n"]
