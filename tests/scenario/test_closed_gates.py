"""Input that the API server drops because its feature gate is off gets a warning."""

import pytest

from kactors.api.objects import replaced
from kactors.scenario import deployment
from tests.scenario.tiny import quick

pytestmark = pytest.mark.slow


def test_the_group_of_a_workloads_pods_is_ignored_with_a_warning():
    path = ("spec", "template", "spec", "schedulingGroup")
    grouped = replaced(deployment("web", 2), {"podGroupName": "g"}, *path)

    (warning,) = quick(workload=(grouped,)).run(seed=1).warnings

    assert warning.startswith("spec.template.spec.schedulingGroup of a Deployment was ignored")
    assert "feature gate GenericWorkload is off" in warning
