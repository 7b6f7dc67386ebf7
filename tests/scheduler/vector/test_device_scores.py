"""Both forms give the same scores for devices, while these are allocated and published."""

import pytest

from kactors.api.objects import Object
from kactors.scheduler.config import Profile
from kactors.scheduler.pod_info import PodInfo
from tests.scheduler.making import info, node
from tests.scheduler.vector.storage_shapes import some_device_claim, some_slice
from tests.scheduler.vector.twins import Twins
from tests.seeds import for_seeds

pytestmark = pytest.mark.slow

FPGA = "example.com/fpga"
SCORED: Object = {"resources": [{"name": "cpu", "weight": 1}, {"name": FPGA, "weight": 1}]}
ARGS = {"NodeResourcesFit": {"scoringStrategy": SCORED}, "NodeResourcesBalancedAllocation": SCORED}


def some_pod(twins: Twins, number: int) -> PodInfo:
    """Draw a pod with a new claim, with an extended resource, or with neither."""
    match twins.chance.below(4):
        case 0:
            return info(f"p{number}", cpu="500m")
        case 1:
            return info(f"p{number}", requests={FPGA: "1"})
    claim = some_device_claim(number, twins.chance)
    twins.around.view.put("ResourceClaim", claim)
    uses = [{"name": "d", "resourceClaimName": claim["metadata"]["name"]}]
    return info(f"p{number}", resourceClaims=uses)


@pytest.mark.parametrize("shared", [False, True], ids=["of one node", "of many nodes"])
@for_seeds(range(3))
def test_the_same_scores(seed: int, shared: bool) -> None:
    """No pod with alternatives or extended resources is left to the plain form."""
    twins = Twins(seed, nodes=0, storage=True, profile=Profile(plugin_args=ARGS))
    twins.names = [f"n{number}" for number in range(12)]
    for name in twins.names:
        more = {FPGA: "2"} if twins.chance.chance(0.2) else {}
        twins.around.add_nodes(node(name, zone=twins.chance.choice("abc"), more=more))

    for number in range(90):
        devices = some_slice(f"s{twins.chance.below(40)}", twins.names, twins.chance)
        if "nodeName" in devices["spec"] or (shared and number % 3 == 0):
            twins.around.view.put("ResourceSlice", devices)
        if number >= 30:
            twins.schedule(some_pod(twins, number))
            twins.step("remove pod" if number % 4 == 0 else "nothing")

    assert twins.vector.counted["scalar"] == 0
    assert twins.decisions - twins.failed > 30
