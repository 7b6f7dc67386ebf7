"""The Events of Kubernetes on the timeline of a run."""

import attrs
import pytest

from kactors.scenario import Apply, FaultPlan, Scale, Topology, deployment
from kactors.scenario.report.axis import Axis
from kactors.scenario.report.lanes import MOST_REASONS, event_rows
from kactors.scenario.report.page import draw
from kactors.scenario.runner.event_list import events_of
from kactors.scenario.runner.timeline import EventCount, Sample
from tests.scenario.tiny import quick


def _sample(at_s, *events):
    return Sample(at_s, "", {}, "", "", 0, {}, 0, events=events)


def test_warnings_come_first_and_their_texts_stay_text():
    events = EventCount(False, "Pulled", "Pod a: x", 1), EventCount(True, "<i>", "Pod a: <b>", 2)
    drawn = "".join(event_rows(Axis(0, 10), [_sample(1, *events), _sample(5, *events)]))
    assert drawn.index("&lt;i&gt;") < drawn.index("<details") < drawn.index("Pulled")
    assert "4 warnings" in drawn
    assert "5 s: Pod a: &lt;b&gt; (2 times)" in drawn


def test_the_rows_and_marks_of_many_events_are_bounded():
    events = [EventCount(True, f"Reason{number}", "Pod a: x", 1) for number in range(32)]
    drawn = "".join(event_rows(Axis(0, 300), [_sample(at_s, *events) for at_s in range(300)]))
    assert drawn.count("<rect") <= 100 * MOST_REASONS
    assert "2 more reasons are not drawn" in drawn


@pytest.mark.slow
@pytest.mark.parametrize("lean", [False, True])
def test_the_warnings_of_many_pods_are_folded(lean):
    huge = deployment("huge", 0, resources={"requests": {"cpu": 1000}})
    script = [Scale("huge", replicas=9, at_s=1), Scale("huge", replicas=0, at_s=5)]
    topology = attrs.evolve(Topology.of(1, 1, dns_replicas=0), lean=lean)
    outcome = quick(
        topology=topology, workload=[huge], script=script, faults=FaultPlan(), goals=()
    ).run()
    texts = [event.text for event in events_of(outcome) if event.kind == "warning"]
    assert texts[0].startswith("FailedScheduling")
    assert "Insufficient cpu" in texts[0]
    assert any(text.endswith(" times): further Events") for text in texts)
    assert len(texts) <= 6


@pytest.mark.slow
def test_the_data_of_a_secret_are_redacted_in_an_event():
    def manifest(kind, **fields):
        return {"apiVersion": "v1", "kind": kind, "metadata": {"name": "db"}, **fields}

    secret = manifest("Secret", stringData={"password": "hunter2-hunter2"})
    about = {"kind": "Secret", "namespace": "default", "name": "db"}
    event = manifest(
        "Event", involvedObject=about, type="Warning", reason="Denied", message="hunter2-hunter2"
    )
    page = draw(quick(workload=[secret], script=[Apply(event, at_s=1)], goals=()).run())
    assert "Denied: Secret db: &lt;redacted" in page
    assert "Secret db: hunter2" not in page
