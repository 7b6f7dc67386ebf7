"""Any manifests give a release or an error with a message."""

from contextlib import suppress

from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.api.objects import deep_copy
from kactors.resilience.assumptions import Assumptions
from kactors.resilience.installation import Installation
from kactors.resilience.intake import take_in
from kactors.resilience.patches import as_yaml
from kactors.resilience.services import broken_services
from kactors.resilience.sizing import sized_for
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import leaves_of, parse_source
from tests.resilience.releases import MISTAKES

VALUES = st.sampled_from([None, 0, -1, "", "x", "50%", True, [], {}, [{}], {"a": None}])


@settings(max_examples=300, deadline=None)
@given(st.sampled_from(list(MISTAKES)), st.data())
def test_manifests_with_any_value_in_any_field_are_taken_in_or_refused(name, data):
    objects = MISTAKES[name].objects()
    *path, last = data.draw(st.sampled_from([path for path, _ in leaves_of(objects)]))
    owner = objects
    for key in path:
        owner = owner[key]
    owner[last] = deep_copy(data.draw(VALUES))
    with suppress(InvalidScenario):
        read = parse_source(as_yaml(objects).encode(), "the test").objects
        release = take_in(read, namespace="default", minor=37).release
        installation = Installation(release, sized_for(release), Assumptions.parse((), release))
        list(broken_services(release, has_operator=False))
        assert len(installation.scenario.workload) >= len(release.workloads)


@given(st.text() | st.sampled_from(["y", "n", "1e3", "0o17", "1_000", "no", "~", "a\n b\n"]))
def test_texts_in_written_manifests_are_read_back_as_they_were(text):
    obj = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"k": text}}
    assert parse_source(as_yaml([obj]).encode(), "the test").objects == (obj,)
