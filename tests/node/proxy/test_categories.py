"""Endpoints for one node: the cases of upstream's own table.

Each endpoint is its zone hints and the number of the node that it is for, a state (``r``: ready,
``u``: unready, ``t``: terminating and serving), and ``*`` if it is on this node, the first.

Source: kubernetes pkg/proxy/topology_test.go (TestCategorizeEndpoints).
"""

import pytest

from kactors.node.proxy.endpoint import Endpoint
from kactors.node.proxy.table import ServicePort, categorize_endpoints

#: Policies by name: internal Local, external Local, reachable from outside.
POLICIES = {
    "": (False, False, False),
    "i": (True, False, False),
    "e": (False, True, False),
    "I": (True, False, True),
    "E": (False, True, True),
    "IE": (True, True, True),
}


def endpoint(number: int, text: str) -> Endpoint:
    """Return the endpoint that a text describes."""
    hints, state, here = text.partition("/")[0], text.partition("/")[2][0], text.endswith("*")
    return Endpoint(
        f"10.0.0.{number}", 80, node="n1" if here else "n2", ready=state == "r",
        serving=state != "u", terminating=state == "t",
        zone_hints=tuple(hint for hint in hints if hint.isalpha()),
        node_hints=tuple(f"n{hint}" for hint in hints if hint.isdigit()),
    )  # fmt: skip


@pytest.mark.parametrize(
    ("policy", "zone", "endpoints", "cluster", "local", "anywhere"),
    [
        ("", "a", "a/r b/r c/r a/r", "03", "", True),
        ("E", "a", "a/r* b/r* c/r a/r", "03", "01", True),
        ("I", "a", "a/r* b/r* c/r a/r", "03", "01", True),
        ("", "", "a/r", "0", "", True),
        ("", "b", "a/r", "0", "", True),
        ("", "a", "a/r b/r c/r a/u", "0", "", True),
        ("", "a", "a/u b/r c/r a/u", "12", "", True),
        ("", "a", "a/r b/r /r a/r", "0123", "", True),
        ("", "c", "abc/r bc/r bd/r c/r", "013", "", True),
        ("", "a", "a1/r b2/r c3/r a4/r", "0", "", True),
        ("", "a", "a1/r /r c3/r a4/r", "0123", "", True),
        ("", "a", "a5/r b2/r c3/r a4/r", "03", "", True),
        ("E", "a", "a/r* b/r* a/r b/r", "02", "01", True),
        ("i", "", "", "", "", False),
        ("i", "", "/r /r", "", "", True),
        ("i", "", "/r* /r*", "", "01", True),
        ("i", "", "/r* /r", "", "0", True),
        ("", "", "/u /u", "", "", False),
        ("", "a", "/u", "", "", False),
        ("", "", "/u /r", "1", "", True),
        ("", "", "/t* /t", "01", "", True),
        ("I", "", "/r* /r", "01", "0", True),
        ("E", "", "/r* /r", "01", "0", True),
        ("IE", "", "/r* /r", "01", "0", True),
        ("IE", "", "/r /r", "01", "", True),
        ("IE", "", "/t /t", "01", "", True),
        ("E", "", "/r /u* /t* /t", "0", "2", True),
        ("e", "", "/r /r*", "01", "", True),
        ("i", "", "/r /r*", "", "1", True),
    ],
)
def test_a_node_may_use_what_policies_and_hints_leave_it(
    policy: str, zone: str, endpoints: str, cluster: str, local: str, anywhere: bool
) -> None:
    """For traffic to anywhere, and for traffic that must stay."""
    internal, external, outside = POLICIES[policy]
    port = ServicePort(
        "default/web", "uid", "", "TCP", 80, node_port=8080 if outside else 0,
        internal_local=internal, external_local=external,
    )  # fmt: skip
    made = [endpoint(number, text) for number, text in enumerate(endpoints.split())]
    found = categorize_endpoints(made, port, "n1", zone)

    def numbers(chosen: tuple[Endpoint, ...]) -> str:
        return "".join(endpoint.ip[-1] for endpoint in chosen)

    assert (numbers(found.cluster), numbers(found.local)) == (cluster, local)
    assert found.anywhere is anywhere
