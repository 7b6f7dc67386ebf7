"""Misspelt behaviour annotations in scenarios are found before anything runs."""

import pytest

from kactors.scenario import Apply, Eventually, Patch, Ready, SetImage, deployment, service
from kactors.scenario.behaviour_checks import ignored_behaviours
from kactors.scenario.errors import InvalidScenario
from tests.scenario.tiny import tiny

MISSPELT = {"redy-seconds": 3}
PATCH = {"spec": {"template": {"metadata": {"annotations": {"behaviour.kactors.dev/cpu": "1"}}}}}


@pytest.mark.parametrize(
    "change",
    [
        {"workload": (deployment("web", 2, behaviour=MISSPELT),)},
        {"script": (Apply(deployment("api", 2, behaviour=MISSPELT), at_s=1),)},
        {"script": (SetImage("web", image="web:2", behaviour=MISSPELT, at_s=1),)},
        {"script": (Patch("web", patch=PATCH, at_s=1),)},
    ],
)
def test_a_misspelt_key_is_refused(change: dict[str, object]) -> None:
    with pytest.raises(InvalidScenario, match=r"did you mean '(ready-seconds|cpu-milli)'"):
        tiny(**change)


def gaps_of(**fields: object) -> str:
    scenario = tiny(**fields)
    return "\n".join(ignored_behaviours(scenario.objects, scenario.script))


def test_an_annotation_without_effect_is_a_gap() -> None:
    """The run is the same without it."""
    annotations = {"behaviour.kactors.dev/cpu-milli": "100"}
    web = service("web")
    web["metadata"]["annotations"] = annotations
    unprobed = deployment("web", 2, behaviour={"ready-seconds": 3})

    assert "no effect on a Service" in gaps_of(workload=(deployment("web", 2), web))
    assert "no effect without a readinessProbe" in gaps_of(workload=(unprobed,))


@pytest.mark.parametrize(
    ("kind", "key"), [("storageclasses", "attach-seconds"), ("svc", "load-milli")]
)
def test_a_patch_may_set_the_annotations_of_its_kind(kind: str, key: str) -> None:
    patch = {"metadata": {"annotations": {f"behaviour.kactors.dev/{key}": "5"}}}
    assert tiny(script=(Patch("web", kind=kind, patch=patch, at_s=1),))  # and has not warned
    assert tiny(script=(Patch(f"{kind}/web", patch=patch, at_s=1),))


@pytest.mark.parametrize(
    ("key", "value", "remedy"),
    [
        ("memory-bytes", "40MB", "a size such as 40Mi"),
        ("disk-bytes.web", "40m", "a size such as 40Mi"),
        ("up-seconds", "soon", "not a duration"),
        ("pull-failure", "50%", "not a number"),
        ("exit-code", "never", "only a time"),
    ],
)
def test_an_unreadable_value_is_refused(key: str, value: str, remedy: str) -> None:
    web = deployment("web", 2, behaviour={key: value})
    for change in (
        {"workload": (web,)},
        {"workload": ({"kind": "Pod", **web["spec"]["template"]},)},
        {"script": (SetImage("web", image="web:2", behaviour={key: value}, at_s=1),)},
        {"script": (Patch("web", patch={"spec": web["spec"]}, at_s=1),)},
    ):
        with pytest.raises(InvalidScenario, match=f"the behaviour {key} of .*{remedy}"):
            tiny(**change)


@pytest.mark.parametrize("key", ["load-milli", "metric.requests"])
def test_a_value_that_would_be_ignored_is_a_gap(key: str) -> None:
    patch = {"metadata": {"annotations": {f"behaviour.kactors.dev/{key}": "many"}}}
    step = Patch("web", kind="services", patch=patch, at_s=1)
    assert "no effect: give a" in gaps_of(script=(step,))


@pytest.mark.slow
def test_a_pod_whose_value_is_unreadable_only_in_the_run_says_so() -> None:
    annotations = {"behaviour.kactors.dev/memory-bytes": "40MB"}
    operation = {"op": "add", "path": "/spec/template/metadata/annotations", "value": annotations}
    step = Patch("web", patch=[operation], content_type="application/json-patch+json", at_s=1)
    goal = Eventually("grown", Ready("web", 9), after=1, within=8)
    (violation,) = tiny(script=(step,), goals=(goal,)).run().violations
    assert "memory-bytes: '40MB' is no distribution" in violation.text
