"""The next actions for a pod, row by row.

A letter stands for a container: R runs, U runs and has not started by its probe yet, T has, X runs
and fails its startup probe, L its liveness probe, I runs another image; S has ended well, F badly,
- was never started. Capitals are in the present sandbox, others in an earlier one.

Source: kubernetes pkg/kubelet/kuberuntime/kuberuntime_manager_test.go (TestComputePodActions,
TestComputePodActionsWithInitContainers, TestComputePodActionsWithRestartableInitContainers,
TestComputePodActionsWithInitAndEphemeralContainers, TestComputePodActionsWithContainerRestartRules,
TestComputePodActionsForPodRestart).
"""

from typing import Any, Final

import attrs
import pytest

from kactors.api.objects import Object
from kactors.node.pods.actions import PodActions, compute_pod_actions
from kactors.node.pods.containers import PodRuntime
from kactors.node.pods.probes import ProbeResult
from kactors.node.runtime.cri import ProbeKind
from tests.node.objects import container, pod
from tests.node.pods.runtime_view import sandbox, start

ENDS: Final = {"s": 0, "f": 1}
PROBES: Final = {
    "T": (ProbeKind.STARTUP, ProbeResult.SUCCESS),
    "X": (ProbeKind.STARTUP, ProbeResult.FAILURE),
    "L": (ProbeKind.LIVENESS, ProbeResult.FAILURE),
}
ALWAYS, ON_FAILURE, NEVER = "Always", "OnFailure", "Never"


def describe(actions: PodActions) -> str:
    """Return the names to start, those to kill with ``-``, and what becomes of the pod."""
    words = [f"-{kill.container.name}" for kill in actions.kill]
    words += [container["name"] for container in actions.start]
    words += ["over"] if actions.kill_pod else []
    words += ["sandbox"] if actions.create_sandbox is not None else []
    words += ["all"] if actions.start_over else []
    return " ".join(words)


def decide(states: str, specs: list[Object], policy: str, *, ready: bool = True) -> str:
    """Return what is done next; init containers are before a slash, and are named i0, i1, ..."""
    init, _, own = states.rpartition("/")
    names = [*(f"i{n}" for n in range(len(init))), *(f"c{n}" for n in range(len(own)))]
    starts, probes = [], {}
    for name, letter in zip(names, init + own, strict=True):
        if letter == "-":
            continue
        made = start(name, exit_code=ENDS.get(letter.lower()))
        if letter == "I":
            made = attrs.evolve(made, image="example.org/web:0")
        if letter.islower():
            made = attrs.evolve(made, sandbox_id="an earlier one")
        starts.append(made)
        if letter in PROBES:
            kind, result = PROBES[letter]
            probes[made.id, kind] = result
    by_name = {spec["name"]: spec for spec in specs}
    made_of = [by_name.get(name) or container(name) for name in names]
    one = pod(initContainers=made_of[: len(init)], containers=made_of[len(init) :],
              restartPolicy=policy)  # fmt: skip
    runtime = PodRuntime.of([sandbox(ready=ready)], starts)
    return describe(compute_pod_actions(one, runtime, probes))


@pytest.mark.parametrize(
    ("states", "policy", "expected"),
    [
        ("RRR", ALWAYS, ""), ("---", ALWAYS, "c0 c1 c2"), ("SFR", ALWAYS, "c0 c1"),
        ("SFR", ON_FAILURE, "c1"), ("SFR", NEVER, ""), ("SSS", ON_FAILURE, "over"),
        ("SFS", NEVER, "over"), ("IRR", ALWAYS, "-c0"), ("IRR", NEVER, "-c0"),
        ("LRR", ALWAYS, "-c0"), ("XRR", ON_FAILURE, "-c0"), ("LSS", NEVER, "over"),
        ("LRS", NEVER, "-c0"),
        ("ISS", NEVER, "-c0"), ("s--", ON_FAILURE, "c1 c2"), ("sf-", ON_FAILURE, "c1 c2"),
        ("sR-", ALWAYS, "c0 c2"),
    ],
)  # fmt: skip
def test_containers(states: str, policy: str, expected: str) -> None:
    """By the restart policy; one that is killed for its probe ends a pod that has no other."""
    assert decide(states, [], policy) == expected


@pytest.mark.parametrize(
    ("states", "policy", "expected"),
    [
        ("rrr", ALWAYS, "sandbox"), ("sss", ALWAYS, "sandbox"), ("ssr", ON_FAILURE, "sandbox"),
        ("sfs", ON_FAILURE, "sandbox"), ("sss", ON_FAILURE, "over"), ("sfs", NEVER, "over"),
        ("---", NEVER, "sandbox"), ("sf-", NEVER, ""), ("ssr", NEVER, "-c2"), ("s/-", NEVER, ""),
    ],
)  # fmt: skip
def test_a_sandbox_that_is_gone(states: str, policy: str, expected: str) -> None:
    assert decide(states, [], policy, ready=False) == expected


@pytest.mark.parametrize(
    ("states", "policy", "expected"),
    [
        ("---/-", ALWAYS, "i0"), ("R--/-", ALWAYS, ""), ("S--/-", ALWAYS, "i1"),
        ("SSR/-", ALWAYS, ""), ("SSS/-", ALWAYS, "c0"), ("SSS/-", NEVER, "c0"),
        ("SSF/-", ALWAYS, "i2"), ("SSF/-", ON_FAILURE, "i2"), ("SSF/-", NEVER, "over"),
        ("F--/-", NEVER, "over"), ("--R/-", ALWAYS, ""), ("--S/-", ALWAYS, "c0"),
        ("--F/-", ALWAYS, "i2"), ("---/R", ALWAYS, ""), ("---/F", ALWAYS, "c0"),
        ("F--/R", NEVER, ""), ("SI-/-", ALWAYS, ""), ("sss/s", ALWAYS, "i0"),
    ],
)  # fmt: skip
def test_init_containers(states: str, policy: str, expected: str) -> None:
    """The last one that is there decides: a runtime may have forgotten those before it."""
    assert decide(states, [], policy) == expected


@pytest.mark.parametrize(
    ("states", "policy", "expected"),
    [
        ("---/-", ALWAYS, "i0"), ("R--/-", ALWAYS, "i1"), ("RR-/-", ALWAYS, "i2"),
        ("RRR/-", ALWAYS, "c0"), ("RRR/-", NEVER, "c0"), ("RRR/R", ALWAYS, ""),
        ("S--/-", ALWAYS, "i0"), ("F--/-", NEVER, "i0"), ("SR-/-", ALWAYS, "i0 i2"),
        ("SRR/-", NEVER, "i0 c0"), ("RSR/R", ALWAYS, "i1"), ("SSS/R", NEVER, "i0 i1 i2"),
        ("---/R", ALWAYS, "i0 i1 i2"), ("RRR/S", NEVER, "over"), ("FFF/S", ON_FAILURE, "over"),
        ("LRR/R", ALWAYS, "-i0"), ("L--/-", ALWAYS, "-i0 i1"), ("IRR/R", NEVER, "-i0"),
    ],
)  # fmt: skip
def test_sidecars(states: str, policy: str, expected: str) -> None:
    specs = [container(f"i{number}", restartPolicy="Always") for number in range(3)]
    assert decide(states, specs, policy) == expected


@pytest.mark.parametrize(
    ("states", "expected"),
    [
        ("U-/-", ""), ("T-/-", "i1"), ("X-/-", "-i0"), ("TU/-", ""), ("TT/-", "c0"), ("UT/-", "c0"),
        ("FU/-", "i0"), ("UU/R", ""), ("TX/R", "-i1"), ("US/-", "i1"),
    ],
)  # fmt: skip
def test_sidecars_with_a_startup_probe(states: str, expected: str) -> None:
    """Each holds up the next, but only the first time."""
    specs = [container(f"i{n}", restartPolicy="Always", startupProbe={}) for n in range(2)]
    assert decide(states, specs, NEVER) == expected


def ruled(name: str, action: str, policy: str = NEVER) -> Object:
    """Return a container with a rule for the exit code 1."""
    rule = {"action": action, "exitCodes": {"operator": "In", "values": [1]}}
    return container(name, restartPolicy=policy, restartPolicyRules=[rule])


@pytest.mark.parametrize(
    ("states", "specs", "policy", "expected"),
    [
        ("FR", [container("c0", restartPolicy=ALWAYS)], NEVER, "c0"),
        ("SR", [container("c0", restartPolicy=ON_FAILURE)], ALWAYS, ""),
        ("FR", [container("c0", restartPolicy=NEVER)], ALWAYS, ""),
        ("FR", [ruled("c0", "Restart")], NEVER, "c0"), ("SR", [ruled("c0", "Restart")], ALWAYS, ""),
        ("F/-", [ruled("i0", "Restart")], NEVER, "i0"),
        ("LR", [ruled("c0", "Restart")], ALWAYS, "-c0"),
        ("FR", [ruled("c0", "RestartAllContainers")], NEVER, "all"),
        ("SR", [ruled("c0", "RestartAllContainers")], ALWAYS, ""),
        ("F/-", [ruled("i0", "RestartAllContainers")], NEVER, "all"),
        ("F/R", [ruled("i0", "RestartAllContainers", ALWAYS)], NEVER, "all"),
        ("sR", [container("c0", restartPolicy=ON_FAILURE)], ALWAYS, ""),
        ("fR", [container("c0", restartPolicy=NEVER)], ALWAYS, "c0"),
    ],
)  # fmt: skip
def test_policies_and_rules_of_containers(
    states: str, specs: list[Any], policy: str, expected: str
) -> None:
    assert decide(states, specs, policy) == expected


@pytest.mark.parametrize(
    ("states", "ready", "policy", "expected"),
    [
        ("S/RR/R-", True, ALWAYS, "d1"), ("S/RR/--", True, ALWAYS, "d0 d1"),
        ("S/RR/RS", True, ALWAYS, ""), ("R/--/-", True, ALWAYS, "d0"),
        ("S/RR/R", False, ALWAYS, "sandbox"), ("F/--/-", False, ON_FAILURE, "sandbox"),
        ("S/SS/R", True, NEVER, "over"),
    ],
)  # fmt: skip
def test_ephemeral_containers(states: str, ready: bool, policy: str, expected: str) -> None:
    letters = dict(zip("icd", states.split("/"), strict=True))
    names = {kind: [f"{kind}{number}" for number in range(len(found))]
             for kind, found in letters.items()}  # fmt: skip
    starts = [
        start(name, exit_code=ENDS.get(letter.lower()))
        for kind in "icd"
        for name, letter in zip(names[kind], letters[kind], strict=True)
        if letter != "-"
    ]
    init, own, debug = ([container(name) for name in names[kind]] for kind in "icd")
    one = pod(initContainers=init, containers=own, ephemeralContainers=debug, restartPolicy=policy)
    runtime = PodRuntime.of([sandbox(ready=ready)], starts)
    assert describe(compute_pod_actions(one, runtime, {})) == expected
