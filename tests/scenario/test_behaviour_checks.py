"""Misspelt behaviour annotations in scenarios are found before anything runs."""

import pytest

from kactors.scenario import Apply, Patch, SetImage, deployment, service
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


def test_an_annotation_without_effect_is_warned_of() -> None:
    """The run is the same without it."""
    annotations = {"behaviour.kactors.dev/cpu-milli": "100"}
    web = service("web")
    web["metadata"]["annotations"] = annotations
    with pytest.warns(UserWarning, match="no effect on a Service"):
        tiny(workload=(deployment("web", 2), web))
    with pytest.warns(UserWarning, match="no effect without a readinessProbe"):
        tiny(workload=(deployment("web", 2, behaviour={"ready-seconds": 3}), service("web")))


@pytest.mark.parametrize(
    ("kind", "key"), [("storageclasses", "attach-seconds"), ("svc", "load-milli")]
)
def test_a_patch_may_set_the_annotations_of_its_kind(kind: str, key: str) -> None:
    patch = {"metadata": {"annotations": {f"behaviour.kactors.dev/{key}": "5"}}}
    assert tiny(script=(Patch("web", kind=kind, patch=patch, at_s=1),))  # and has not warned
