"""The scheduler watches the kinds that its pods and its plugins need."""

import pytest

from kactors.scheduler.watched_kinds import needs_storage


@pytest.mark.parametrize("part", ["containers", "initContainers"])
@pytest.mark.parametrize(
    ("resource", "expected"),
    [
        ("cpu", False),
        ("hugepages-2Mi", False),
        ("example.com/gpu", True),
        ("deviceclass.resource.kubernetes.io/gpu", True),
    ],
)
def test_a_resource_that_may_be_a_device_starts_the_watch_of_devices(part, resource, expected):
    container = {"name": "c", "resources": {"requests": {resource: "1"}}}

    assert needs_storage({"spec": {"containers": [], part: [container]}}) is expected
