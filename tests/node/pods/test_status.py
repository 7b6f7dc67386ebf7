"""The status of a pod, in which nothing is taken back."""

from typing import Any

import attrs
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.api.meta import get_condition
from kactors.api.objects import Object
from kactors.node.pods.container_status import LOST, Waiting, mark_lost
from kactors.node.pods.containers import PodRuntime
from kactors.node.pods.probes import ProbeResult
from kactors.node.pods.status import PodFailure, generate_pod_status
from kactors.node.runtime.cri import ProbeKind
from tests.node.objects import EPOCH_NS, container, pod
from tests.node.pods.runtime_view import SECOND, start, view

INIT = [container("one"), container("side", restartPolicy="Always")]


def status(one: Object, runtime: PodRuntime, *, later: int = 0, **more: Any) -> Object:
    """Return what is said of a pod."""
    more.setdefault("old", {})
    now_ns = EPOCH_NS + later * SECOND
    probes = more.pop("probes", {})
    return generate_pod_status(one, runtime, probes, now_ns=now_ns, host_ip="1.2.3.4", **more)


def conditions(found: Object) -> dict[str, str]:
    """Return the status of each condition."""
    return {condition["type"]: condition["status"] for condition in found["conditions"]}


def test_a_pod_that_was_just_bound_is_pending() -> None:
    """Nothing is there, and why is said of each container."""
    found = status(pod(), PodRuntime())
    assert found["phase"] == "Pending"
    assert found["containerStatuses"][0]["state"] == {"waiting": {"reason": "ContainerCreating"}}
    assert set(conditions(found).values()) == {"False", "True"}
    assert conditions(found)["Initialized"] == "True"
    assert "podIP" not in found
    with_init = status(pod(initContainers=INIT), PodRuntime())
    waiting = with_init["containerStatuses"][0]["state"]["waiting"]
    assert waiting == {"reason": "PodInitializing"}
    condition = get_condition({"status": with_init}, "Initialized")
    assert condition is not None
    assert condition["message"] == "containers with incomplete status: [one side]"


def test_a_pod_that_runs_and_answers_is_ready() -> None:
    """With an address, and the times at which conditions changed, not later ones."""
    one = pod(containers=[container(readinessProbe={})], metadata={"generation": 2})
    unready = status(one, view(start("main")))
    assert (unready["phase"], conditions(unready)["Ready"]) == ("Running", "False")
    good = {("main-0", ProbeKind.READINESS): ProbeResult.SUCCESS}
    found = status(one, view(start("main")), old=unready, later=5, probes=good)
    assert conditions(found)["Ready"] == conditions(found)["ContainersReady"] == "True"
    assert (found["podIP"], found["hostIP"], found["observedGeneration"]) == (
        "10.1.2.3",
        "1.2.3.4",
        2,
    )
    times = {
        condition["type"]: condition["lastTransitionTime"][-3:] for condition in found["conditions"]
    }
    assert times == {"PodReadyToStartContainers": "20Z", "Initialized": "20Z", "Ready": "25Z",
                     "ContainersReady": "25Z", "PodScheduled": "20Z"}  # fmt: skip
    assert found["startTime"] == unready["startTime"]


def test_conditions_of_others_are_kept_and_gates_are_heeded() -> None:
    """The scheduler's, and those of readiness gates."""
    one = pod(readinessGates=[{"conditionType": "example.com/up"}])
    old = {"conditions": [{"type": "PodScheduled", "status": "True"}]}
    found = status(one, view(start("main")), old=old)
    assert conditions(found)["PodScheduled"] == "True"
    assert (conditions(found)["Ready"], conditions(found)["ContainersReady"]) == ("False", "True")
    ready = get_condition({"status": found}, "Ready") or {}
    assert ready["message"] == (
        'corresponding condition of pod readiness gate "example.com/up" does not exist.'
    )
    old["conditions"].append({"type": "example.com/up", "status": "True"})
    assert conditions(status(one, view(start("main")), old=old))["Ready"] == "True"


@pytest.mark.parametrize(
    ("before", "fates", "over", "expected"),
    [
        ("", [None, None], False, ("False", "")),
        ("", [1, None], False, ("False", "")),
        ("", [42, None], False, ("True", "RestartAllContainersStarted")),
        ("False", [42, None], False, ("True", "RestartAllContainersStarted")),
        ("True", [None, None], False, ("True", "RestartAllContainersStarted")),
        ("True", [], False, ("False", "")),
        ("", [0, 0], True, ("False", "PodCompleted")),
        ("", [1, 1], True, ("False", "PodFailed")),
    ],
)
def test_the_condition_that_all_containers_restart(
    before: str, fates: list[int | None], over: bool, expected: tuple[str, str]
) -> None:
    """From the exit that a rule is for until the last container is removed.

    Source: kubernetes pkg/kubelet/status/generate_test.go
    (TestGenerateAllContainersRestartingCondition).
    """
    codes = {"operator": "In", "values": [42]}
    rules = [{"action": "RestartAllContainers", "exitCodes": codes}]
    main = container("a", restartPolicy="Never", restartPolicyRules=rules)
    one = pod(containers=[main, container("b")], restartPolicy="Never")
    old: Object = {"conditions": [{"type": "AllContainersRestarting", "status": before}]}
    starts = [start(name, exit_code=code) for name, code in zip("ab", fates, strict=False)]
    found = status(one, view(*starts), old=old if before else {}, over=over)
    condition = get_condition({"status": found}, "AllContainersRestarting") or {}
    assert (condition["status"], condition.get("reason", "")) == expected
    assert "AllContainersRestarting" not in conditions(status(pod(), view(start("main"))))


def test_a_crash_loop_waits_and_counts() -> None:
    """The pod is Running for all that."""
    starts = (start("main", 0, exit_code=1), start("main", 1, exit_code=2))
    waiting = {"main": Waiting("CrashLoopBackOff", "back-off 10s")}
    found = status(pod(), view(*starts), waiting=waiting)
    (main,) = found["containerStatuses"]
    assert main["state"]["waiting"] == {"reason": "CrashLoopBackOff", "message": "back-off 10s"}
    assert main["lastState"]["terminated"]["exitCode"] == 2
    assert (main["restartCount"], found["phase"]) == (1, "Running")
    found = status(pod(), view(*starts, start("main", 2)))
    (main,) = found["containerStatuses"]
    assert main["lastState"]["terminated"]["exitCode"] == 2
    assert "running" in main["state"]


def test_how_pods_end() -> None:
    for policy, code, over, phase in (
        ("Never", 0, False, "Succeeded"),
        ("Never", 1, False, "Failed"),
        ("OnFailure", 1, False, "Running"),
        ("OnFailure", 0, False, "Succeeded"),
        ("Always", 0, False, "Running"),
        ("Always", 0, True, "Succeeded"),
        ("Always", 137, True, "Failed"),
        ("OnFailure", 1, True, "Failed"),
    ):
        ended = view(start("main", exit_code=code))
        found = status(pod(restartPolicy=policy), ended, over=over)
        assert found["phase"] == phase, (policy, code, over)
    never_ran = status(pod(), PodRuntime(), over=True)
    assert never_ran["phase"] == "Failed"


def test_a_failed_init_container_fails_the_pod_or_is_tried_again() -> None:
    failed = view(start("one", exit_code=1))
    assert status(pod(initContainers=INIT, restartPolicy="Never"), failed)["phase"] == "Failed"
    assert status(pod(initContainers=INIT), failed)["phase"] == "Pending"


def test_containers_that_are_gone_with_their_host_were_lost() -> None:
    """They are started anew, or have failed; the count goes on from what was said."""
    running = status(pod(), view(start("main", 3)))
    found = status(pod(), PodRuntime(), old=running)
    (main,) = found["containerStatuses"]
    assert main["lastState"]["terminated"]["reason"] == LOST
    assert "waiting" in main["state"]
    assert (main["restartCount"], found["phase"]) == (4, "Running")
    again = status(pod(), PodRuntime(), old=found)
    assert again["containerStatuses"] == found["containerStatuses"]
    job = pod(restartPolicy="Never")
    failed = status(job, PodRuntime(), old=status(job, view(start("main"))))
    assert failed["phase"] == "Failed"
    assert failed["containerStatuses"][0]["state"]["terminated"]["exitCode"] == 137


LETTERS: Object = {
    "W": ({"waiting": {}}, {}), "R": ({"running": {}}, {}),
    "S": ({"terminated": {"exitCode": 0}}, {}), "F": ({"terminated": {"exitCode": 1}}, {}),
    "s": ({"waiting": {}}, {"terminated": {"exitCode": 0}}),
    "f": ({"waiting": {}}, {"terminated": {"exitCode": 2}}),
}  # fmt: skip


@pytest.mark.parametrize(
    ("init", "containers", "after"),
    [
        ("", "W", "L"), ("", "f", "L"), ("", "F", "F"), ("", "WS", "LS"), ("W", "W", "L/W"),
        ("WW", "W", "LW/W"), ("WWFW", "W", "LLFW/W"), ("WWF", "W", "LLF/W"), ("WWS", "W", "LLS/L"),
        ("WWs", "W", "LLL/L"), ("W", "R", "L/L"), ("W", "S", "L/S"), ("W", "s", "L/L"),
        ("SF", "W", "SF/W"), ("SR", "WW", "SL/WW"),
    ],
)  # fmt: skip
def test_containers_of_a_pod_that_is_over_have_an_end(
    init: str, containers: str, after: str
) -> None:
    """Lost (L) where it is not known; what the pod never came to still waits.

    Source: kubernetes status_manager_test.go (TestTerminatePod_DefaultUnknownStatus).
    """
    states = [[{"state": LETTERS[letter][0], "lastState": LETTERS[letter][1]} for letter in part]
              for part in (init, containers)]  # fmt: skip
    mark_lost(*states)

    def letter(found: Object) -> str:
        ended = found["state"].get("terminated")
        return "W" if ended is None else {0: "S", 1: "F", 137: "L"}[ended["exitCode"]]

    assert "/".join("".join(map(letter, part)) for part in states if part) == after


def test_a_failure_says_why_and_stays() -> None:
    """When none of its containers runs; later states of them make no difference."""
    why = PodFailure("Evicted", "The node was low on resource: memory.", disruption=True)
    runs = status(pod(), view(start("main")))
    ending = status(pod(), view(start("main")), failure=why, old=runs)
    assert (ending["phase"], conditions(ending)["Ready"]) == ("Running", "True")
    assert "reason" not in ending
    assert "DisruptionTarget" not in conditions(ending)
    late = PodFailure("DeadlineExceeded", "Too late.")
    assert (
        conditions(status(pod(), view(start("main")), failure=late, old=runs))["Ready"] == "False"
    )
    found = status(pod(), view(start("main", exit_code=0)), failure=why, old=ending)
    assert (found["phase"], found["reason"]) == ("Failed", "Evicted")
    assert conditions(found)["DisruptionTarget"] == "True"
    later = status(pod(), view(start("main")), old=found)
    assert (later["phase"], later["reason"]) == ("Failed", "Evicted")


steps = st.lists(
    st.tuples(st.sampled_from(["none", "running", "ended", "failed"]), st.booleans()), max_size=8
)


@given(steps, st.sampled_from(["Always", "OnFailure", "Never"]))
def test_a_pod_that_has_ended_never_comes_back(drawn: list[tuple[str, bool]], policy: str) -> None:
    """Later reports of the runtime make no difference; a pod is ready only while it runs."""
    one = pod(restartPolicy=policy)
    old: Object = {}
    for number, (what, over) in enumerate(drawn):
        codes = {"running": None, "ended": 0, "failed": 1}
        runtime = (
            view(start("main", number, exit_code=codes[what])) if what in codes else PodRuntime()
        )
        found = status(one, runtime, old=old, later=number, over=over and what != "running")
        if old.get("phase") in {"Succeeded", "Failed"}:
            assert found["phase"] == old["phase"]
        if conditions(found)["Ready"] == "True":
            assert what == "running"
        assert found["startTime"] == status(one, PodRuntime())["startTime"]
        old = found


def test_containers_are_listed_by_name_and_init_containers_in_their_order() -> None:
    main, init = ([container(name) for name in names] for names in ("ba", "dc"))
    found = status(pod(containers=main, initContainers=init), PodRuntime())
    listed = (*found["containerStatuses"], *found["initContainerStatuses"])
    assert [entry["name"] for entry in listed] == ["a", "b", "d", "c"]


def test_a_pod_on_the_host_network_has_its_address_before_its_sandbox() -> None:
    assert status(pod(hostNetwork=True), PodRuntime())["podIP"] == "1.2.3.4"


@pytest.mark.parametrize(("exit_code", "state"), [(0, "terminated"), (1, "waiting")])
def test_a_sidecar_shows_its_back_off_only_after_a_failure(exit_code: int, state: str) -> None:
    runtime, why = view(start("side", exit_code=exit_code)), {"side": Waiting("CrashLoopBackOff")}
    found = status(pod(initContainers=INIT[1:]), runtime, waiting=why)
    assert state in found["initContainerStatuses"][0]["state"]


@pytest.mark.parametrize(
    ("reason", "exit_code", "phase"),
    [("Evicted", 0, "Succeeded"), ("Evicted", 143, "Failed"), ("DeadlineExceeded", 0, "Failed")],
)
def test_a_real_program_that_exits_cleanly_at_its_eviction_succeeds(
    reason: str, exit_code: int, phase: str
) -> None:
    ended = attrs.evolve(start("main", exit_code=exit_code), runtime="containerd")
    found = status(pod(), view(ended), failure=PodFailure(reason, "Why."), over=True)
    assert (found["phase"], "reason" in found) == (phase, phase == "Failed")
