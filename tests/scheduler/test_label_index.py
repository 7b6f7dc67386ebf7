"""Pods by their labels, and selectors by the labels that they want."""

from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.api.labels import LabelSelector
from kactors.scheduler.cache import Cache
from kactors.scheduler.label_index import PodsByLabel, SelectorIndex
from kactors.scheduler.node_info import NodeFacts, NodeInfo
from kactors.scheduler.pod_info import PodInfo
from tests.scheduler import making

KEYS, VALUES = ("app", "tier", "v"), ("1", "2", "3")
LABELS = st.dictionaries(st.sampled_from(KEYS), st.sampled_from(VALUES))
NAMESPACES = st.sampled_from(["a", "b", "c"])
EXPRESSIONS = st.one_of(
    st.builds(
        lambda key, operator, values: {"key": key, "operator": operator, "values": values},
        st.sampled_from(KEYS),
        st.sampled_from(["In", "NotIn"]),
        st.lists(st.sampled_from(VALUES), min_size=1, max_size=3),
    ),
    st.builds(
        lambda key, operator: {"key": key, "operator": operator},
        st.sampled_from(KEYS),
        st.sampled_from(["Exists", "DoesNotExist"]),
    ),
)
SELECTORS = st.none() | st.builds(
    lambda labels, expressions: {"matchLabels": labels, "matchExpressions": expressions},
    LABELS,
    st.lists(EXPRESSIONS, max_size=2),
)
PLACES = st.none() | st.lists(NAMESPACES, max_size=3)


def pod(number: int, namespace: str, labels: dict[str, str]) -> PodInfo:
    """Return a pod."""
    return PodInfo.of(making.pod(f"p{number}", namespace=namespace, labels=labels))


@pytest.mark.slow
@settings(max_examples=60, deadline=None)
@given(
    pods=st.lists(st.tuples(NAMESPACES, LABELS), max_size=12),
    gone=st.integers(0, 4),
    wanted=st.lists(st.tuples(PLACES, SELECTORS), max_size=12),
)
def test_both_indices_find_whatever_matches_once(
    pods: list[Any], gone: int, wanted: list[Any]
) -> None:
    """More may come than what matches, but nothing is missing, and nothing comes twice."""
    node = NodeInfo("n")
    known = [pod(number, *arguments) for number, arguments in enumerate(pods)]
    for added in known:
        node.add(added)
    index = PodsByLabel([node])
    for removed in known[:gone]:
        index.remove(node.remove(removed.uid))
    selectors: SelectorIndex[int] = SelectorIndex()
    parsed = [(places, LabelSelector.from_object(selector)) for places, selector in wanted]
    for number, (places, selector) in enumerate(parsed):
        selectors.add(places, selector, number)

    for places, selector in parsed:
        found = [pod.uid for pod, _ in index.candidates(places, selector)]
        assert len(found) == len(set(found))
        matching = {
            pod.uid
            for pod in known[gone:]
            if (places is None or pod.namespace in places) and selector.matches(pod.labels)
        }
        assert matching <= set(found)
    for asked in known:
        for numbers in (
            selectors.matching(asked.namespace, asked.labels),
            selectors.around(asked.namespace, asked.labels),
        ):
            assert len(numbers) == len(set(numbers))
            assert set(numbers) >= {
                number
                for number, (places, selector) in enumerate(parsed)
                if (places is None or asked.namespace in places) and selector.matches(asked.labels)
            }


def test_only_the_pods_and_selectors_of_one_app_are_looked_at() -> None:
    """That is what keeps large clusters with many workloads fast."""
    cache = Cache()
    cache.add_node(NodeFacts.of(making.node("n")))
    selectors: SelectorIndex[int] = SelectorIndex()
    for number in range(200):
        labels = {"app": f"app-{number}", "tier": "web"}
        cache.add_pod(pod(number, "a", labels).assigned_to("n"))
        selectors.add(("a",), LabelSelector.from_labels(labels), number)

    wanted = LabelSelector.from_labels({"app": "app-7", "tier": "web"})
    assert [pod.name for pod, _ in cache.candidates(("a",), wanted)] == ["p7"]
    assert selectors.matching("a", {"app": "app-7", "tier": "web"}) == [7]

    cache.remove_pod("a-p7")

    assert list(cache.candidates(("a",), wanted)) == []
