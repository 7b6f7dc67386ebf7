"""ImageLocality."""

import pytest

from kactors.api.objects import Object
from kactors.scheduler.framework.cycle_state import CycleState, Handle
from kactors.scheduler.plugins.image_locality import ImageLocality
from tests.scheduler.making import Surroundings, info, node

MIB = 2**20
IMAGES = {"web:1": 500 * MIB, "data:latest": 300 * MIB, "huge:latest": 5000 * MIB}


def volume(reference: str) -> Object:
    """Return a volume with the content of an image."""
    return {"name": reference, "image": {"reference": reference}}


@pytest.mark.parametrize(
    ("image", "volumes", "expected"),
    [
        ("", [], 0),
        ("other:1", [], 0),
        ("web:1", [], 48),
        ("web", [], 0),
        ("huge", [], 100),
        ("web:1", [volume("data")], 39),
        ("other:1", [volume("data")], 14),
        ("web:1", [{"name": "other", "emptyDir": {}}], 48),
    ],
)
def test_the_size_of_what_is_there(image: str, volumes: list[Object], expected: int) -> None:
    """Containers and image volumes count; more than 1000 MiB for each of them is all the same."""
    around = Surroundings()
    around.add_nodes(node("n", images=IMAGES))
    handle = Handle(
        cache=around.cache, view=around.view, nominator=around.nominator, chance=around.chance
    )
    (there,) = around.cache.snapshot().nodes

    found = ImageLocality(handle).score(CycleState(), info(image=image, volumes=volumes), there)

    assert found == expected
