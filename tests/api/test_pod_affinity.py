"""Label keys of pod affinity are merged into the selectors, once."""

from kactors.api.placement import with_label_keys
from kactors.api.releases import internal_registry

TERM = {"topologyKey": "zone", "labelSelector": {}, "matchLabelKeys": ["v"]}


def test_a_key_becomes_an_expression() -> None:
    """The pod's own value is required of others; the object that was given stays as it is."""
    preferred = [{"weight": 1, "podAffinityTerm": {**TERM, "mismatchLabelKeys": ["w"]}}]
    kind = {"preferredDuringSchedulingIgnoredDuringExecution": preferred}
    spec = {"affinity": {"podAntiAffinity": kind}}

    merged = with_label_keys(spec, {"v": "1", "w": "2"})

    (term,) = merged["affinity"]["podAntiAffinity"][
        "preferredDuringSchedulingIgnoredDuringExecution"
    ]
    assert term["podAffinityTerm"]["labelSelector"]["matchExpressions"] == [
        {"key": "v", "operator": "In", "values": ["1"]},
        {"key": "w", "operator": "NotIn", "values": ["2"]},
    ]
    assert preferred[0]["podAffinityTerm"]["labelSelector"] == {}
    assert with_label_keys(merged, {"v": "1", "w": "2"}) is merged


def test_nothing_to_merge() -> None:
    """Without keys, or without the labels, the spec is the same object."""
    kind = {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}
    spec = {"affinity": {"podAffinity": kind}}

    assert with_label_keys(spec, {"other": "1"}) is spec
    assert with_label_keys({}, {"v": "1"}) == {}


def test_the_keys_of_spread_constraints_are_merged_only_on_creation_since_1_34() -> None:
    spec = {"topologySpreadConstraints": [TERM]}

    pods = {minor: {"metadata": {"labels": {"v": "1"}}, "spec": spec} for minor in (33, 34)}
    for minor, pod in pods.items():
        internal_registry(minor).by_name("pods").strategy.prepare_for_create(pod)
    (merged,) = pods[34]["spec"]["topologySpreadConstraints"]

    assert pods[33]["spec"] is spec
    expected = {"key": "v", "operator": "In", "values": ["1"]}
    assert merged["labelSelector"] == {"matchExpressions": [expected]}
    assert with_label_keys(spec, {"v": "1"}) is spec
