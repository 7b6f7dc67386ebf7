"""Conversion of pods for their runtime, and rules for Services, without any container."""

import base64
import json
import struct
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest
import trio  # noqa: TID251 - these logs are of real containers

from kactors.api.kubelet_requests import ContainerLogs
from kactors.api.objects import Object
from kactors.api.times import parse_time
from kactors.cluster.live.cri.configurations import container_config
from kactors.cluster.live.cri.images import credentials_for
from kactors.cluster.live.cri.log import CriLog, tail
from kactors.cluster.live.cri.security import container_security, namespaces_of
from kactors.cluster.live.network.policies import policy_rules
from kactors.cluster.live.network.service_rules import NodeView, service_rules
from kactors.node.dns.pod_files import dns_config, resolver_settings
from kactors.node.dns.records import DnsAnswer, DnsRecord
from kactors.node.dns.wire import (
    MalformedQuestion,
    answer_packet,
    read_question,
)
from kactors.node.errors import ContainerNotStarted
from kactors.node.kube_proxy import ServiceTracker
from kactors.node.pods.folders import FileModes, file_modes, resolve_part, write_atomically
from kactors.node.proxy.table import ServiceTable
from kactors.node.streaming import ContainerStreams
from kactors.transport.http.spdy import SpdySession


def pod(**spec: object) -> Object:
    """Return a pod with one container."""
    containers = [{"name": "main", "image": "web:1"}]
    return {"metadata": {"name": "a", "namespace": "b", "uid": "u"},
            "spec": {"containers": containers, **spec}}  # fmt: skip


# -- files -------------------------------------------------------------------------------


def test_files_change_at_one_instant_and_leave_nothing(tmp_path: Path) -> None:
    write_atomically(tmp_path, {"a": b"1", "dir/b": b"2"}, FileModes(0o600, {"dir/b": 0o444}))
    assert (tmp_path / "a").read_bytes() == b"1"
    assert (tmp_path / "dir/b").stat().st_mode & 0o777 == 0o444
    assert (tmp_path / "a").stat().st_mode & 0o777 == 0o600
    write_atomically(tmp_path, {"a": b"3"}, FileModes())
    assert (tmp_path / "a").read_bytes() == b"3"
    present = str((tmp_path / "..data").readlink())
    assert sorted(path.name for path in tmp_path.iterdir()) == sorted(["..data", present, "a"])


def test_modes_come_from_all_sources_of_a_volume() -> None:
    sources = [
        {"secret": {"items": [{"key": "k", "path": "p", "mode": 0o400}]}},
        {"serviceAccountToken": {"path": "token"}},
    ]
    volume = {"projected": {"defaultMode": 0o640, "sources": sources}}
    modes = file_modes(volume, 1000, None)
    assert modes is not None
    assert (modes.default, dict(modes.special), modes.user) == (
        0o640, {"p": 0o400, "token": 0o600}, 1000,
    )  # fmt: skip
    assert file_modes({"emptyDir": {}}, None, None) is None


def test_a_part_of_a_volume_cannot_lead_out_of_it(tmp_path: Path) -> None:
    (tmp_path / "volume").mkdir()
    (tmp_path / "volume" / "inside").symlink_to("data")
    (tmp_path / "volume" / "up").symlink_to("../..")
    (tmp_path / "volume" / "root").symlink_to("/etc")
    assert resolve_part(tmp_path / "volume", "inside/new", "v", "c") == "data/new"
    assert (tmp_path / "volume/data/new").is_dir()
    for bad in ("up", "root", "/etc", "a/../../b"):
        with pytest.raises(ContainerNotStarted):
            resolve_part(tmp_path / "volume", bad, "v", "c")


def test_a_log_joins_pieces_of_a_line(tmp_path: Path) -> None:
    path = tmp_path / "0.log"
    path.write_text(
        "2026-01-01T00:00:01.000000000Z stdout P one \n"
        "2026-01-01T00:00:01.000000001Z stdout F line\n"
        "2026-01-01T00:00:02.000000000Z stderr F two\n"
    )
    lines = list(CriLog(path, 1.0).between(-1, 0))
    assert [line.text for line in lines] == ["one line", "two"]
    later = CriLog(path, 1.0).between(lines[0].at_ns + 500_000_000, 0)
    assert [line.text for line in later] == ["two"]
    assert tail(path, 2) == b"line\ntwo\n"


# -- the words of the runtime ------------------------------------------------------------


def test_names_are_looked_up_as_the_policy_of_the_pod_says() -> None:
    of_node = "nameserver 1.1.1.1\nsearch example.org\noptions timeout:2"
    cluster = dns_config(pod(), ["10.96.0.10"], of_node)
    assert cluster["servers"] == ["10.96.0.10"]
    assert cluster["searches"] == [
        "b.svc.cluster.local", "svc.cluster.local", "cluster.local", "example.org",
    ]  # fmt: skip
    assert cluster["options"] == ["ndots:5"]
    assert dns_config(pod(dnsPolicy="Default"), ["10.96.0.10"], of_node) == resolver_settings(
        of_node
    )
    assert dns_config(pod(hostNetwork=True), ["10.96.0.10"], of_node)["servers"] == ["1.1.1.1"]
    own = {"nameservers": ["9.9.9.9"], "options": [{"name": "ndots", "value": "2"}]}
    alone = dns_config(pod(dnsPolicy="None", dnsConfig=own), ["10.96.0.10"], of_node)
    assert alone == {"servers": ["9.9.9.9"], "searches": [], "options": ["ndots:2"]}


def test_a_container_has_what_its_pod_says_unless_it_says_otherwise() -> None:
    whole = pod(securityContext={"runAsUser": 1, "runAsGroup": 2, "supplementalGroups": [9]})
    own = {"name": "main", "securityContext": {"runAsUser": 3, "procMount": "Unmasked"}}
    found = container_security(whole, own, 0, "")
    assert (found["run_as_user"], found["run_as_group"]) == ({"value": 3}, {"value": 2})
    assert found["supplemental_groups"] == [9]
    assert found["masked_paths"] == ()
    named = container_security(pod(), {"name": "main"}, None, "web")
    assert named["run_as_username"] == "web"
    assert namespaces_of(pod(hostPID=True, hostNetwork=True)) == {"network": 2, "ipc": 0, "pid": 2}
    assert namespaces_of(pod(), "other") == {"network": 0, "ipc": 0, "pid": 3, "target_id": "other"}


def test_a_container_has_the_labels_and_profiles_that_it_asks_for() -> None:
    """SELinux, AppArmor, and the groups of its image's user; its own come before its pod's."""
    local = {"type": "Localhost", "localhostProfile": "strict"}
    whole = pod(securityContext={
        "seLinuxOptions": {"level": "s0:c1,c2"}, "supplementalGroupsPolicy": "Strict",
        "appArmorProfile": {"type": "RuntimeDefault"},
    })  # fmt: skip
    plain = container_security(whole, {"name": "main"}, 0, "")
    assert plain["selinux_options"] == {"level": "s0:c1,c2"}
    assert plain["supplemental_groups_policy"] == 1
    assert (plain["apparmor"], plain["apparmor_profile"]) == (
        {"profile_type": 0},
        "runtime/default",
    )
    own = container_security(
        whole, {"name": "main", "securityContext": {"appArmorProfile": local}}, 0, ""
    )
    assert own["apparmor"] == {"profile_type": 2, "localhost_ref": "strict"}
    assert own["apparmor_profile"] == "localhost/strict"
    assert "apparmor" not in container_security(pod(), {"name": "main"}, 0, "")


def test_an_image_of_an_unknown_user_is_refused_where_root_is() -> None:
    strict = pod(securityContext={"runAsNonRoot": True})
    with pytest.raises(ContainerNotStarted, match="non-numeric user"):
        container_security(strict, {"name": "main"}, None, "web")


def test_credentials_are_for_their_registry_alone() -> None:
    secret = {"data": {".dockerconfigjson": (
        "eyJhdXRocyI6eyJodHRwczovL2luZGV4LmRvY2tlci5pby92MS8iOnsiYXV0aCI6ImE6YiJ9LCJyLmRldiI6eyJ1c2"
        "VybmFtZSI6InUiLCJwYXNzd29yZCI6InAifX19"
    )}}  # fmt: skip
    assert list(credentials_for("r.dev/web:1", [secret])) == [{"username": "u", "password": "p"}]
    assert list(credentials_for("other.dev/web:1", [secret])) == []


@pytest.mark.parametrize(
    ("place", "image", "is_covered"),
    [
        ("*.example.org", "eu.example.org/web:1", True),
        ("*.example.org", "example.org/web:1", False),
        ("*.example.org", "a.eu.example.org/web:1", False),
        ("*.*.example.org", "a.eu.example.org/web:1", True),
        ("prefix-*.example.org", "prefix-1.example.org/web:1", True),
        ("*.example.org:5000", "eu.example.org:5000/web:1", True),
        ("*.example.org", "eu.example.org:5000/web:1", False),
        ("example.org/team", "example.org/team/web:1", True),
        ("example.org/team", "example.org/other/web:1", False),
        ("https://index.docker.io/v1/", "busybox", True),
    ],
)
def test_credentials_may_be_for_several_registries(
    place: str, image: str, is_covered: bool
) -> None:
    """The rows of upstream's ``TestURLsMatch``; source: pkg/credentialprovider/keyring_test.go."""
    config = json.dumps({"auths": {place: {"username": "u", "password": "p"}}})
    secret = {"data": {".dockerconfigjson": base64.b64encode(config.encode()).decode()}}
    assert bool(list(credentials_for(image, [secret]))) is is_covered


# -- names as packets --------------------------------------------------------------------

QUESTION = (
    struct.pack(">HHHHHH", 7, 0x0100, 1, 0, 0, 0) + b"\x03web\x02ns\x00" + struct.pack(">HH", 1, 1)
)


def test_a_question_is_answered_with_its_records() -> None:
    question = read_question(QUESTION)
    assert (question.name, question.type) == ("web.ns.", "A")
    answer = DnsAnswer("NOERROR", (DnsRecord("web.ns.", "A", "10.0.0.1", 0, 30),))
    packet = answer_packet(question, answer, "cluster.local", datagram=True)
    assert packet[:8] == struct.pack(">HHHH", 7, 0x8580, 1, 1)
    assert packet.endswith(struct.pack(">HHIH", 1, 1, 30, 4) + bytes([10, 0, 0, 1]))


def test_an_answer_that_is_too_large_is_asked_for_again() -> None:
    many = tuple(DnsRecord("web.ns.", "A", f"10.0.0.{number}", 0, 30) for number in range(99))
    packet = answer_packet(
        read_question(QUESTION), DnsAnswer("NOERROR", many), "cluster.local", datagram=True
    )
    assert struct.unpack_from(">H", packet, 2)[0] & 0x0200
    assert len(packet) == len(QUESTION) + 30 * 16, "as many records as fit into 512 bytes"


@pytest.mark.parametrize("packet", [b"", QUESTION[:15], b"\xff" * 40])
def test_what_is_no_question_is_refused(packet: bytes) -> None:
    with pytest.raises(MalformedQuestion):
        read_question(packet)


@pytest.mark.parametrize(
    "text",
    ["invalid", '"x"', "[]", '{"auths": ["docker.io"]}', '{"auths": {"docker.io": "x"}}',
     '{"auths": {"docker.io": {"auth": "?"}}}'],
)  # fmt: skip
def test_a_malformed_pull_secret_counts_as_none(text: str) -> None:
    """Source: kubernetes pkg/kubelet/kuberuntime (TestPullWithSecretsWithError)."""
    good = json.dumps({"index.docker.io/v1/": {"auth": "cGFzc2VkLXVzZXI6cGFzc2VkLXBhc3N3b3Jk"}})
    secrets = [{"data": {kind: base64.b64encode(content.encode()).decode()}}
               for kind, content in ((".dockerconfigjson", text), (".dockercfg",
                   good))]  # fmt: skip
    found = list(credentials_for("ubuntu:latest", secrets))
    assert found == [{"username": "passed-user", "password": "passed-password"}]


# -- rules -------------------------------------------------------------------------------


def egress_rules(phase: str, *rules: Object) -> str:
    """Return the rules of a node with one pod, which a policy with these rules selects."""
    selected = {**pod(nodeName="n1"), "status": {"phase": phase, "podIPs": [{"ip": "10.0.0.2"}]}}
    selected["spec"]["containers"] = [
        {"ports": [{"name": "http", "containerPort": number}]} for number in (80, 81)
    ]
    policy = {"metadata": {"namespace": "b"}, "spec": {"egress": list(rules)}}
    return policy_rules([policy], [selected], "n1", "IPv4", lambda _: {})


@pytest.mark.parametrize("phase", ["Running", "Succeeded", "Failed"])
def test_policies_forget_the_address_of_a_finished_pod(phase: str) -> None:
    assert ("10.0.0.2" in egress_rules(phase)) == (phase == "Running")


def test_a_numbered_port_beside_a_named_one_is_open_towards_a_block() -> None:
    rule = {"to": [{"ipBlock": {"cidr": "192.0.2.0/24"}}], "ports": [{"port": "a"}, {"port": 443}]}
    assert "ip daddr 192.0.2.0/24 tcp dport 443 return" in egress_rules("Running", rule)


@pytest.mark.parametrize("peers", [[], [{"ipBlock": {"cidr": "10.0.0.0/8"}}]])
def test_a_name_opens_each_port_that_has_it(peers: list[Object]) -> None:
    text = egress_rules("Running", {"to": peers, "ports": [{"port": "http"}]})
    block = "ip daddr 10.0.0.0/8 " if peers else ""
    for number in (80, 81):
        assert f"{block}ip daddr {{ 10.0.0.2 }} tcp dport {number} return" in text


def test_an_isolated_pod_reaches_itself_through_a_service() -> None:
    text = egress_rules("Running")
    assert "egress-10-0-0-2 ip daddr 10.0.0.2 return" in text
    assert "ingress-10-0-0-2 ip saddr 10.0.0.2 return" in text


def test_chains_keep_their_names_and_go_with_their_endpoints() -> None:
    tracker, table = ServiceTracker("n1"), ServiceTable()
    metadata = {"name": "web", "namespace": "default", "uid": "s"}
    tracker.set_service(
        {"metadata": metadata, "spec": {"clusterIP": "10.96.0.9", "ports": [{"port": 80}]}}
    )
    found = []
    for ips in (["10.0.0.1", "10.0.0.2"], ["10.0.0.2"], []):
        tracker.set_slice({
            "metadata": {"name": "web", "namespace": "default",
                         "labels": {"kubernetes.io/service-name": "web"}},
            "ports": [{"port": 80}], "endpoints": [{"addresses": [ip]} for ip in ips],
        })  # fmt: skip
        tracker.sync(table)
        before = found[-1].names if found else None
        found.append(service_rules(table, NodeView(), "IPv4", before))
    assert found[1].names < found[0].names
    assert "delete chain" in found[1].text
    assert "delete chain" not in found[0].text
    assert "10.96.0.9 . tcp . 80 : goto refuse" in found[2].text


# -- streams -----------------------------------------------------------------------------


async def _both_ends() -> bytes:
    import trio  # noqa: TID251 - two ends at one time

    there, here = trio.open_memory_channel[bytes](99), trio.open_memory_channel[bytes](99)
    server = SpdySession(there[1].receive, here[0].send)
    client = SpdySession(here[1].receive, there[0].send)
    async with trio.open_nursery() as nursery:
        stream = await client.open({"streamtype": "stdin"})
        nursery.start_soon(client.accept)
        taken = await server.accept()
        assert taken is not None
        assert taken.headers == {"streamtype": "stdin"}
        await taken.send(b"answer")
        await taken.end()
        said = await stream.receive()
        assert await stream.receive() == b""
        nursery.cancel_scope.cancel()
    return said


def test_a_stream_that_is_opened_here_is_accepted_there() -> None:
    from kactors.runtime import live

    async def main() -> bytes:
        async with live.LiveHostGroup() as world:
            found: bytes = await world.add_host("a").spawn(_both_ends).wait()
            return found

    import trio  # noqa: TID251 - two ends at one time

    assert trio.run(main) == b"answer"


@pytest.mark.parametrize("unfinished", [b"2026-01-", b"2026-01-01T00:00:02Z stdout P half\n"])
def test_a_growing_log_shows_only_whole_lines(tmp_path: Path, unfinished: bytes) -> None:
    path = tmp_path / "0.log"
    split = b"2026-01-01T00:00:01Z stdout P pass\xc3\n2026-01-01T00:00:01Z stdout F \xa9\n"
    path.write_bytes(split + unfinished)
    assert [line.text for line in CriLog(path).between(-1, 2**63)] == ["passé"]


def test_a_followed_log_has_the_last_words_of_its_container(tmp_path: Path) -> None:
    path, printed = tmp_path / "0.log", parse_time("2026-01-01T00:00:01Z")
    path.write_text("2026-01-01T00:00:01Z stdout F last words\n")
    status, runtime, out = Mock(attempt=0), Mock(), AsyncMock()
    status.name = "main"
    runtime.containers.return_value = [status]
    runtime.access.log_of.side_effect = [CriLog(path), CriLog(path, printed + 10**6)]
    clock = Mock(jumped_ns=0, wall_ns=lambda: printed + 30 * 10**6)
    streams = ContainerStreams(
        runtime=runtime, clock=clock, pod_of=lambda _: pod(), past_of=lambda _: ()
    )
    trio.run(streams.logs, ContainerLogs("u", "main", follow=True), out)
    assert b"".join(call.args[0].data for call in out.send.call_args_list) == b"last words\n"


@pytest.mark.parametrize(
    ("name", "number"), [("SIGTERM", 23), ("SIGRTMIN+3", 38), ("SIGRTMAX-14", 51), ("SIGRTMAX", 65)]
)
def test_stop_signals_have_the_numbers_of_the_cri(name: str, number: int) -> None:
    main = {"name": "main", "image": "web:1", "lifecycle": {"stopSignal": name}}
    config = container_config(
        pod(), main, 0, "n1", image="", environment={}, mounts=(), resources={}, security={}
    )
    assert config["stop_signal"] == number
