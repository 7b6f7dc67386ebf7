"""Real containers: what the kubelet asks for is what programs in them see.

`tests.cluster.live.cri.inside` runs all pods at one time; each test looks at a part of the result.
"""

from typing import Any

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.containers, pytest.mark.live]

Facts = dict[str, Any]


def test_everything_was_carried_out(facts: Facts) -> None:
    assert {name: text for name, text in facts.items() if name.startswith("problem")} == {}


def test_a_container_says_what_was_asked_for_by_probes(facts: Facts) -> None:
    assert facts["exec probe"]
    assert not facts["bad probe"]
    assert facts["why"] == "HTTP probe failed with statuscode: 404"
    assert not facts["closed"]
    assert facts["why closed"] == f"dial tcp {facts['ip']}:9: connect: connection refused"
    assert not facts["slow probe"]


def test_a_command_has_input_output_and_a_status(facts: Facts) -> None:
    assert facts["exec"] == 3
    assert facts["printed"].startswith("some words")


def test_a_command_has_a_terminal_with_a_size(facts: Facts) -> None:
    assert facts["screen"] == 0
    assert facts["lines and columns"] == "40 100\r\n"


def test_a_port_is_reached_through_the_runtime(facts: Facts) -> None:
    assert facts["forwarded"].startswith("HTTP/1.1 200 OK")
    assert facts["forwarded"].endswith("one")


def test_what_is_typed_reaches_the_program_up_to_its_end(facts: Facts) -> None:
    assert facts["typed"] == [7, "got x\ngot y"]


def test_files_of_a_config_map_have_their_mode_and_change_in_place(facts: Facts) -> None:
    assert "-rw-r-----" in facts["printed"]
    assert facts["changed"]


def test_a_container_ends_by_its_signal(facts: Facts) -> None:
    assert facts["stopped"] == 5


def test_a_container_has_the_user_and_the_rights_of_its_security_context(facts: Facts) -> None:
    lines = facts["secure"].split("\n")
    assert "uid=1000 gid=2000 groups=2000,3000" in lines
    assert "read-only" in lines
    assert "CapBnd:\t0000000000000000" in lines
    assert "NoNewPrivs:\t1" in lines
    assert "Seccomp:\t2" in lines


def test_a_pod_in_the_nodes_network_has_the_nodes_name(facts: Facts) -> None:
    assert facts["of the node"] == "n1\nn1"


def test_root_is_refused_where_it_must_not_be(facts: Facts) -> None:
    reason, message = facts["root"]
    assert reason == "CreateContainerConfigError"
    assert message.startswith("container has runAsNonRoot and image will run as root")


def test_volumes_are_mounted_whole_and_in_part(facts: Facts) -> None:
    text = facts["volumes"]
    assert "tmpfs" in text.split("\n")[0]
    assert "8.0M" in text.split("\n")[0]
    assert "2777 3000\nhidden\nfrom the node" in text
    assert "-r--r-----" in text
    assert "secret is read-only" in text
    assert "image is there" in text
    assert "and read-only" in text
    assert "must not contain '..'" in facts["outside"]


def test_a_pod_has_its_names(facts: Facts) -> None:
    lines = facts["volumes"].split("\n")
    assert "a b" in lines
    assert "other" in lines
    assert any(line.endswith("\tother.group.default.svc.cluster.local\tother") for line in lines)
    assert "1.2.3.4\tfour" in lines
    assert "search default.svc.cluster.local svc.cluster.local cluster.local" in lines
    assert "nameserver 10.96.0.10" in lines


def test_the_end_of_a_container_has_its_code_its_reason_and_its_last_words(facts: Facts) -> None:
    message, log, memory, missing, asked = facts["ends"]
    assert message == [3, "Error", "a message\n"]
    assert log == [3, "Error", "last words\n"]
    assert memory[:2] == [137, "OOMKilled"]
    assert missing[:2] == [128, "StartError"]
    assert "/no/such/program" in missing[2]
    assert asked[:2] == [9, "Error"]


def test_the_limits_of_a_container_change_while_it_runs(facts: Facts) -> None:
    assert facts["quota"] == ["50000", "100000"]


def test_the_containers_of_a_pod_share_its_limit(facts: Facts) -> None:
    if "greedy" in facts:
        assert facts["greedy"] <= 64 << 20
        assert facts["failures"] > 0


def test_a_pod_does_not_run_without_the_sandbox_that_it_asks_for(facts: Facts) -> None:
    assert 'no runtime for "no-such-handler" is configured' in facts["no such handler"]
    assert "`spec.hostUsers: false`" in facts["no user namespace"]


def test_a_container_is_not_started_with_less_protection_than_it_asks_for(facts: Facts) -> None:
    """Runtimes before containerd 2 cannot protect what is mounted below a volume."""
    refused = "but it is not supported by the runtime" in facts.get("not below", "")
    assert refused is not facts["can be below"]


def test_a_volume_is_a_device_or_has_a_file_system(facts: Facts) -> None:
    assert facts["device"] == str(16 << 20)
    kept, mounted = facts["files"].split("\n")
    assert kept == "kept"
    assert "type ext4 (rw" in mounted


def test_an_image_is_pulled_with_the_credentials_of_a_secret(facts: Facts) -> None:
    assert "401 Unauthorized" in facts["refused"]
    assert facts["pulled"] == "pulled"
    assert "not present with pull policy of Never" in facts["never"]


def test_a_service_leads_to_each_of_its_endpoints(facts: Facts) -> None:
    for client in ("plain", "node port", "itself"):
        assert facts[f"service {client}"] == ["1", "2"], client
    assert facts["service of node"] in {"1", "2"}


def test_a_client_stays_with_its_endpoint_if_the_service_wants_that(facts: Facts) -> None:
    assert len(set(facts["service sticky"])) == 1


def test_a_service_without_endpoints_refuses_and_one_without_local_ones_is_silent(
    facts: Facts,
) -> None:
    assert "Connection refused" in facts["service empty"][0]
    assert "Connection refused" in facts["service unknown"][0]
    assert facts["service local"] == ["nc: timed out"]


def test_datagrams_follow_a_service_to_its_next_endpoint(facts: Facts) -> None:
    assert facts["datagrams"] == ["9001 one", "9001 two", "9002 one", "9002 two"]


def test_a_policy_lets_in_whom_it_names_at_the_port_that_it_names(facts: Facts) -> None:
    assert facts["policy friend"] == ["in", "nc: timed out"]
    assert facts["policy stranger"] == ["nc: timed out"] * 2
    assert facts["policy node"]


def test_a_kubelet_that_begins_again_finds_its_pods(facts: Facts) -> None:
    assert {"web", "secure", "volumes", "pulled", "s1", "s2"} <= set(facts["found again"])
    assert "ends" not in facts["found again"]
    assert facts["left"] == 0


def test_the_node_says_which_system_it_has(facts: Facts) -> None:
    assert facts["info"]["containerRuntimeVersion"].startswith("containerd://")


def test_nothing_is_left_on_the_machine(facts: Facts) -> None:
    assert facts["after"] == facts["before"]
