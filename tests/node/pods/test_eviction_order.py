"""Order of evictions: which pod a node evicts first, and what it says.

The rows are those of kubernetes pkg/kubelet/eviction/helpers_test.go (Apache License 2.0):
`TestOrderedByMemory`, `TestOrderedByPriorityMemory`, the same of the disk, `TestEvictionMessage`.
"""

import pytest

from kactors.api.objects import Object
from kactors.node.pods.pressure import DISK, MEMORY, Shortage, message_of, rank
from tests.node.objects import container, pod

MIB = 2**20


def asking(name: str, size: int, resource: str = MEMORY, **more: str) -> Object:
    """Return a container that requests so many MiB; 0 for none."""
    requests = {resource: f"{size}Mi"} if size else {}
    return container(name, resources={"requests": requests}, **more)


@pytest.mark.parametrize(
    "rows",  # requested and used MiB, and priority, in the order of eviction
    [
        ((100, 800, 0), (0, 500, 0), (0, 300, 0), (100, 300, 0), (1024, 800, 0), (1024, 200, 0)),
        ((0, 500, -1), (0, 50, -1), (100, 600, 1), (100, 150, 1),
         (1024, 800, -1), (1024, 200, -1), (1024, 800, 1), (1024, 200, 1)),
        ((100, 101, 1), (200, 199, -1)),
        ((0, 300, 0), (100, 350, 0), (0, 100, 0), (100, 110, 0), (400, 375, 0), (400, 120, 0)),
    ],
)  # fmt: skip
@pytest.mark.parametrize("resource", [MEMORY, DISK])
def test_pods_go_by_excess_priority_and_use(
    rows: tuple[tuple[int, int, int], ...], resource: str
) -> None:
    pods = [
        pod(str(place), containers=[asking("main", requested, resource)], priority=priority)
        for place, (requested, _, priority) in enumerate(rows)
    ]
    used = [{"main": amount * MIB} for _, amount, _ in rows]
    ranked = rank(reversed(pods), resource, lambda pod: used[int(pod["metadata"]["name"])])
    assert [int(pod["metadata"]["name"]) for pod in ranked] == list(range(len(rows)))


@pytest.mark.parametrize(
    ("requested", "used", "named"),  # names of init containers begin with i, of sidecars with s
    [
        ("i1:100 s1:200 r1:200", "s1:150 r1:100", ""),
        ("i1:100 s1:200 i2:150 r1:200", "i1:150", "i1"),
        ("i1:100 s1:200 s2:200 r1:200", "s1:250 s2:150 r1:200", "s1"),
        ("i1:100 s1:200 r1:200 r2:300", "s1:200 r1:250 r2:250", "r1"),
        ("i1:100 s1:200 r1:200", "s1:200 r1:150 e1:250", ""),
        ("i1:100 s1:0 s2:300 r1:0", "s1:250 s2:250 r1:200", "s1 r1"),
        ("i1:100 i2:100 i3:100 s1:100 s2:200 s3:300 r1:300 r2:200 r3:100",
         "s1:150 s2:250 s3:250 r1:50 r2:250 r3:400", "s1 s2 r2 r3"),
    ],
)  # fmt: skip
def test_the_message_names_the_containers_above_their_requests(
    requested: str, used: str, named: str
) -> None:
    asked = {
        name: int(size) for name, _, size in (word.partition(":") for word in requested.split())
    }
    uses = {name: int(size) for name, _, size in (word.partition(":") for word in used.split())}
    init = [
        asking(name, size, **({"restartPolicy": "Always"} if name[0] == "s" else {}))
        for name, size in asked.items()
        if name[0] in "is"
    ]
    own = [asking(name, size) for name, size in asked.items() if name[0] == "r"]
    one = pod(containers=own, initContainers=init)
    amounts = {name: size * MIB for name, size in uses.items()}
    text = message_of(Shortage(MEMORY, "100Mi", 50 * MIB), one, amounts)
    expected = "The node was low on resource: memory. Threshold quantity: 100Mi, available: 50Mi. "
    for name in named.split():
        request = f"{asked[name]}Mi" if asked[name] else "0"
        expected += (
            f"Container {name} was using {uses[name]}Mi, request is {request}, has larger "
            "consumption of memory. "
        )
    assert text == expected
