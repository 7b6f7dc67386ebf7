"""The families of addresses of Services, against the table of kubernetes' own tests.

Source: kubernetes pkg/registry/core/service/storage/storage_test.go, ``TestCreateInitIPFields``.
"""

from typing import Any

import pytest

from kactors.api.kinds.service import SERVICE
from kactors.api.objects import Object
from kactors.api.service_addresses import complete_families

FAMILIES = {"4": "IPv4", "6": "IPv6"}
POLICIES = {"S": "SingleStack", "P": "PreferDualStack", "R": "RequireDualStack"}
ADDRESSES = {"4": "10.0.0.1", "6": "2000::1"}

#: Families of the cluster; the requested addresses (``h``: headless, ``n``: that without selector);
#: the requested policy. Then what becomes of the families "", 4, 6, 46 and 64: policy and families,
#: or ``-`` if it is refused.
TABLE = """
4   .   .   S4   S4   -    -    -
4   .   S   S4   S4   -    -    -
4   .   P   P4   P4   -    -    -
4   .   R   -    -    -    -    -
4   4   .   S4   S4   -    -    -
4   4   P   P4   P4   -    -    -
4   4   R   -    -    -    -    -
4   46  .   -    -    -    -    -
4   46  P   -    -    -    -    -
4   h   .   S4   S4   -    -    -
4   h   P   P4   P4   -    -    -
4   h   R   -    -    -    -    -
4   n   .   R46  R46  R64  R46  R64
4   n   S   S4   S4   S6   -    -
4   n   R   R46  R46  R64  R46  R64
46  .   .   S4   S4   S6   -    -
46  .   S   S4   S4   S6   -    -
46  .   P   P46  P46  P64  P46  P64
46  .   R   R46  R46  R64  R46  R64
46  4   .   S4   S4   -    -    -
46  4   P   P46  P46  -    P46  -
46  4   R   R46  R46  -    R46  -
46  6   .   S6   -    S6   -    -
46  6   P   P64  -    P64  -    P64
46  6   R   R64  -    R64  -    R64
46  46  S   -    -    -    -    -
46  46  P   P46  P46  -    P46  -
46  46  R   R46  R46  -    R46  -
46  64  P   P64  -    P64  -    P64
"""
ROWS = [line.split() for line in TABLE.strip().splitlines()]


def requested(addresses: str, policy: str, families: str) -> Object:
    """Return a Service as a client writes it."""
    spec: dict[str, Any] = {"type": "ClusterIP", "ports": [{"port": 80}]}
    spec["selector"] = {"app": "web"}
    if addresses in "hn":
        spec["clusterIP"] = "None"
    elif addresses != ".":
        spec["clusterIPs"] = [ADDRESSES[address] for address in addresses]
        spec["clusterIP"] = spec["clusterIPs"][0]
    if addresses == "n":
        del spec["selector"]
    if policy != ".":
        spec["ipFamilyPolicy"] = POLICIES[policy]
    if families:
        spec["ipFamilies"] = [FAMILIES[family] for family in families]
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "web", "namespace": "default"},
        "spec": spec,
    }


def outcome(service: Object, old: Object | None, cluster: str) -> str:
    """Return what an apiserver makes of policy and families, in the form of the table."""
    strategy = SERVICE.strategy
    strategy.default(service)
    if old is None:
        strategy.prepare_for_create(service)
        faults = strategy.validate_object(service)
    else:
        strategy.prepare_for_update(service, old)
        faults = strategy.validate_object_update(service, old)
    if faults or complete_families(service, old, [FAMILIES[letter] for letter in cluster]):
        return "-"
    spec = service["spec"]
    return spec["ipFamilyPolicy"][0] + "".join(family[-1] for family in spec["ipFamilies"])


@pytest.mark.parametrize("row", ROWS, ids=lambda row: " ".join(row[:3]))
def test_a_new_service_has_the_families_that_it_asks_for(row: list[str]) -> None:
    """As far as the cluster has them, and policy, families and addresses agree."""
    cluster, addresses, policy, *expected = row
    made = [
        outcome(requested(addresses, policy, families), None, cluster)
        for families in ("", "4", "6", "46", "64")
    ]
    assert made == expected


def stored(policy: str, families: str) -> Object:
    """Return a Service as it is stored."""
    return requested(families, policy, families)


@pytest.mark.parametrize(
    ("old", "changes", "expected", "addresses"),
    [
        (("S", "4"), {"ipFamilyPolicy": "PreferDualStack"}, "P46", 1),
        (("S", "6"), {"ipFamilyPolicy": "RequireDualStack"}, "R64", 1),
        (("P", "46"), {"ipFamilyPolicy": "SingleStack"}, "S4", 1),
        (("R", "64"), {"ipFamilyPolicy": "SingleStack"}, "S6", 1),
        (("P", "4"), {}, "P4", 1),  # the cluster has got its second family since
        (("P", "46"), {"clusterIPs": ["10.0.0.1"]}, "-", 1),
        (("P", "46"), {"ipFamilies": ["IPv4"]}, "-", 2),
        (("P", "46"), {"ipFamilies": ["IPv6", "IPv4"]}, "-", 2),
        (("S", "4"), {"clusterIP": "10.0.0.2"}, "-", 1),
        (("S", "4"), {"ipFamilies": ["IPv4", "IPv6"]}, "-", 1),
        (("R", "46"), {"clusterIP": ..., "clusterIPs": ..., "ipFamilies": ...}, "R46", 2),
    ],
)
def test_the_second_family_comes_and_goes_with_the_policy(
    old: tuple[str, str], changes: Object, expected: str, addresses: int
) -> None:
    """The main address stays; what an old client does not know is kept."""
    before, after = stored(*old), stored(*old)
    for name, value in changes.items():
        if value is ...:
            del after["spec"][name]
        else:
            after["spec"][name] = value
    assert outcome(after, before, "46") == expected
    assert len(after["spec"]["clusterIPs"]) == addresses
