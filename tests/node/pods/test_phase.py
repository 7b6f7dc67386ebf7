"""The phase of a pod, from the states of its containers: the cases of upstream's own tables.

Source: kubernetes pkg/kubelet/kubelet_pods_test.go (TestPodPhaseWith*).
"""

from typing import Final

import pytest

from kactors.api.objects import Object
from kactors.node.pods.container_status import RESTARTING_ALL
from kactors.node.pods.status import pod_phase
from tests.node.objects import container, pod

ENDED: Final = {"terminated": {"exitCode": 0}}
FAILED: Final = {"terminated": {"exitCode": 1}}
WAITING: Final[Object] = {"waiting": {}}
#: States by letter: as a container status has them now, and before.
STATES: Final[dict[str, tuple[Object, Object]]] = {
    "R": ({"running": {}}, {}),
    "T": ({"running": {}}, {}),  # and its startup probe has succeeded
    "S": (ENDED, {}),
    "F": (FAILED, {}),
    "W": (WAITING, {}),
    "s": (WAITING, ENDED),
    "f": (WAITING, FAILED),
    "4": ({"terminated": {"exitCode": 42}}, {}),
    "A": (
        RESTARTING_ALL.state(),
        {"terminated": {"exitCode": 137, "reason": RESTARTING_ALL.reason}},
    ),
}
ALWAYS, ON_FAILURE, NEVER = "Always", "OnFailure", "Never"


def statuses(letters: str) -> list[Object]:
    """Return container statuses."""
    return [
        {"state": STATES[letter][0], "lastState": STATES[letter][1], "started": letter == "T"}
        for letter in letters
    ]


@pytest.mark.parametrize(
    ("policy", "containers", "terminated", "phase"),
    [
        (ALWAYS, "WW", False, "Pending"), (ALWAYS, "RR", False, "Running"),
        (ALWAYS, "SS", False, "Running"), (ALWAYS, "SS", True, "Succeeded"),
        (ALWAYS, "SF", True, "Failed"), (ALWAYS, "RS", False, "Running"),
        (ALWAYS, "RW", False, "Pending"), (ALWAYS, "Rs", False, "Running"),
        (NEVER, "WW", False, "Pending"), (NEVER, "RR", False, "Running"),
        (NEVER, "SS", False, "Succeeded"), (NEVER, "FF", False, "Failed"),
        (NEVER, "RS", False, "Running"), (NEVER, "RW", False, "Pending"),
        (ON_FAILURE, "WW", False, "Pending"), (ON_FAILURE, "RR", False, "Running"),
        (ON_FAILURE, "SS", False, "Succeeded"), (ON_FAILURE, "FF", False, "Running"),
        (ON_FAILURE, "RS", False, "Running"), (ON_FAILURE, "RW", False, "Pending"),
        (ON_FAILURE, "Rs", False, "Running"),
    ],
)  # fmt: skip
def test_containers_make_the_phase(
    policy: str, containers: str, terminated: bool, phase: str
) -> None:
    """By the restart policy, and whether the pod was terminated."""
    one = pod(containers=[container("a"), container("b")], restartPolicy=policy)
    assert pod_phase(one, [], statuses(containers), terminated=terminated) == phase


@pytest.mark.parametrize(
    ("policy", "init", "containers", "phase"),
    [
        (ALWAYS, "W", "WW", "Pending"), (ALWAYS, "R", "WW", "Pending"),
        (ALWAYS, "F", "WW", "Pending"), (ALWAYS, "s", "WW", "Pending"),
        (ALWAYS, "f", "WW", "Pending"), (ALWAYS, "S", "RR", "Running"),
        (NEVER, "W", "WW", "Pending"), (NEVER, "R", "WW", "Pending"),
        (NEVER, "F", "WW", "Failed"), (NEVER, "s", "WW", "Pending"),
        (NEVER, "f", "WW", "Failed"), (NEVER, "S", "RR", "Running"),
    ],
)  # fmt: skip
def test_init_containers_come_first(policy: str, init: str, containers: str, phase: str) -> None:
    parts = [container("a"), container("b")]
    one = pod(containers=parts, initContainers=[container("x")], restartPolicy=policy)
    assert pod_phase(one, statuses(init), statuses(containers)) == phase


@pytest.mark.parametrize(
    ("policy", "sidecar", "containers", "terminated", "phase"),
    [
        (ALWAYS, "W", "WW", False, "Pending"), (ALWAYS, "R", "WW", False, "Pending"),
        (ALWAYS, "S", "WW", False, "Pending"), (ALWAYS, "s", "WW", False, "Pending"),
        (ALWAYS, "f", "WW", False, "Pending"), (ALWAYS, "T", "RW", False, "Pending"),
        (ALWAYS, "T", "RR", False, "Running"), (ALWAYS, "R", "RR", False, "Running"),
        (ALWAYS, "S", "RR", False, "Running"), (ALWAYS, "s", "RR", False, "Running"),
        (ALWAYS, "F", "SS", True, "Succeeded"), (ALWAYS, "S", "SS", True, "Succeeded"),
        (NEVER, "W", "WW", False, "Pending"), (NEVER, "R", "WW", False, "Pending"),
        (NEVER, "S", "WW", False, "Pending"), (NEVER, "s", "WW", False, "Pending"),
        (NEVER, "f", "WW", False, "Pending"), (NEVER, "T", "RW", False, "Pending"),
        (NEVER, "T", "SS", False, "Running"), (NEVER, "R", "SS", False, "Running"),
        (NEVER, "S", "SS", False, "Succeeded"), (NEVER, "F", "SS", False, "Succeeded"),
        (NEVER, "s", "SS", False, "Succeeded"), (NEVER, "f", "SS", False, "Succeeded"),
    ],
)  # fmt: skip
def test_a_sidecar_counts_until_the_containers_have_ended(
    policy: str, sidecar: str, containers: str, terminated: bool, phase: str
) -> None:
    """While it runs the pod does; how it ends does not matter."""
    side = container("x", restartPolicy="Always")
    parts = [container("a"), container("b")]
    one = pod(containers=parts, initContainers=[side], restartPolicy=policy)
    ran = containers != "WW"
    found = pod_phase(
        one, statuses(sidecar), statuses(containers), initialised=ran, terminated=terminated
    )
    assert found == phase


@pytest.mark.parametrize(
    ("init", "containers", "initialised", "phase"),
    [
        ("RR", "R", True, "Pending"),
        ("RR", "S", True, "Pending"),
        ("SR", "S", True, "Running"),
        ("SR", "R", True, "Running"),
        ("SR", "s", False, "Pending"),
        ("ST", "s", False, "Running"),
    ],
)
def test_a_pod_is_pending_while_it_is_initialised_again(
    init: str, containers: str, initialised: bool, phase: str
) -> None:
    """As after a reboot of its node, of which no container of the new sandbox knows anything."""
    first, side = container("x"), container("y", restartPolicy="Always")
    one = pod(containers=[container("a")], initContainers=[first, side])
    found = pod_phase(one, statuses(init), statuses(containers), initialised=initialised)
    assert found == phase


@pytest.mark.parametrize(
    ("policies", "policy", "init", "letters", "phase"),
    [
        ([NEVER], ALWAYS, False, "F", "Failed"), ([ON_FAILURE], ALWAYS, False, "F", "Running"),
        ([ALWAYS], ALWAYS, False, "F", "Running"), ([ALWAYS, None], NEVER, False, "SF", "Running"),
        ([NEVER, ON_FAILURE], ALWAYS, False, "FS", "Failed"),
        ([NEVER, ON_FAILURE], ALWAYS, False, "SS", "Succeeded"),
        ([NEVER], ALWAYS, True, "F", "Failed"), ([ON_FAILURE], NEVER, True, "F", "Pending"),
        ([ALWAYS], NEVER, True, "F", "Pending"),
    ],
)  # fmt: skip
def test_the_policy_of_a_container_comes_before_that_of_its_pod(
    policies: list[str | None], policy: str, init: bool, letters: str, phase: str
) -> None:
    parts = [container(f"c{number}", **({"restartPolicy": policy} if policy else {}))
             for number, policy in enumerate(policies)]  # fmt: skip
    if init:
        one = pod(initContainers=parts, containers=[container("a")], restartPolicy=policy)
        assert pod_phase(one, statuses(letters), statuses("W"), initialised=True) == phase
    else:
        one = pod(containers=parts, restartPolicy=policy)
        assert pod_phase(one, [], statuses(letters), initialised=True) == phase


@pytest.mark.parametrize(
    ("kinds", "letters", "phase"),
    [
        ("/r", "/4", "Running"), ("s/p", "4/W", "Pending"),
        ("sp/p", "4W/W", "Pending"), ("/r", "/A", "Running"), ("r/p", "A/W", "Pending"),
        ("s/p", "A/W", "Pending"), ("sp/p", "AA/W", "Pending"), ("p/r", "S/A", "Running"),
        ("p/r", "F/A", "Failed"), ("r/p", "4/W", "Pending"), ("r/p", "S/W", "Pending"),
        ("s/p", "A/A", "Running"), ("s/p", "R/A", "Running"), ("sp/p", "RA/W", "Pending"),
    ],
)  # fmt: skip
def test_a_pod_whose_containers_all_restart_is_not_over(
    kinds: str, letters: str, phase: str
) -> None:
    """R has a rule for the exit code 42, as the sidecar S; P is plain; A was removed for it."""
    rules = [{"action": "RestartAllContainers", "exitCodes": {"operator": "In", "values": [42]}}]
    made = {
        "r": {"restartPolicy": NEVER, "restartPolicyRules": rules},
        "s": {"restartPolicy": ALWAYS, "restartPolicyRules": rules}, "p": {},
    }  # fmt: skip
    init, own = ([container(f"{where}{number}", **made[kind]) for number,
        kind in enumerate(letters)]
                 for where, letters in zip("ic", kinds.split("/"), strict=True))  # fmt: skip
    one = pod(initContainers=init, containers=own, restartPolicy=NEVER)
    of_init, of_own = map(statuses, letters.split("/"))
    assert pod_phase(one, of_init, of_own, initialised=True) == phase
