"""Options, scenarios, fault plans and annotations read durations in the same way."""

import attrs
import click
import pytest

from kactors.api.behaviour_annotations import annotation_problems
from kactors.cli.common.options import DURATION, POSITIVE_DURATION
from kactors.cli.live_cluster.up import parse_knobs
from kactors.cli.live_etcd.etcdctl import etcdctl
from kactors.faults import FAULTS, SchemaError, from_yaml, text
from kactors.node.errors import MalformedBehaviour
from kactors.node.runtime.behaviour import PREFIX, behaviour_of
from kactors.scenario.errors import BrokenFile
from kactors.transport.latency import LATENCIES
from tests.scenario.test_yaml_format import HEADER, read


def annotated(key, value):
    return behaviour_of({"metadata": {"annotations": {PREFIX + key: value}}, "spec": {}}, "web")


def in_a_plan(duration):
    plan = from_yaml(f"faults: [{{kind: Crash, host: a, start: {{at: '{duration}'}}}}]")
    return plan.faults[0].start.seconds


READERS = {
    "option": DURATION,
    "positive option": POSITIVE_DURATION,
    "etcdctl": next(option.type for option in etcdctl.params if option.name == "timeout"),
    "scenario": lambda duration: read(f"{HEADER}chaos: '{duration}'").chaos_s,
    "plan": in_a_plan,
    "annotation": lambda duration: annotated("run-seconds", duration).run_seconds.values[0],
}


@pytest.mark.parametrize("reader", READERS.values(), ids=READERS)
def test_every_reader_has_the_same_grammar_and_the_same_examples(reader):
    durations = ("500ms", "1d", "1m30", "2 hours", "01:00:00", "7")
    assert list(map(reader, durations)) == [0.5, 86400, 90, 7200, 3600, 7]
    errors = (click.BadParameter, BrokenFile, SchemaError, MalformedBehaviour)
    for duration in ("soon", "nan", "inf", "-1s", "1e999"):
        with pytest.raises(errors, match="90s, 10m or 1h30m"):
            reader(duration)


def test_a_timeout_of_zero_is_refused():
    with pytest.raises(click.BadParameter, match="no time at all"):
        POSITIVE_DURATION("0s")


def test_only_times_and_sizes_have_units():
    assert annotated("memory-bytes", "40Mi").memory_bytes.values == (40 << 20,)
    assert annotated("disk-bytes", "uniform(500, 1.5G)").disk_bytes.values == (500, 1.5e9)
    assert annotated("up-seconds", "uniform(500ms, 1m)").up_seconds.values == (0.5, 60)
    with pytest.raises(MalformedBehaviour):
        annotated("cpu-milli", "500m")
    knobs = parse_knobs(None, None, ("etcd.tick_seconds=200ms", "etcd.size=5m"))
    assert knobs == {"etcd.tick_seconds": 0.2, "etcd.size": "5m"}


@pytest.mark.parametrize(
    ("kind", "key"), [("StorageClass", "attach-seconds"), ("Pod", "log-seconds")]
)
def test_an_annotation_whose_duration_is_ignored_gets_a_warning(kind, key):
    def problems(value):
        return annotation_problems(
            {"kind": kind, "metadata": {"annotations": {PREFIX + key: value}}}
        )

    assert problems("2m") == []
    assert "no effect: give a duration" in problems("soon")[0][1]


def test_every_float_in_a_plan_is_a_duration_or_known_not_to_be():
    fields = (field for kind in (*FAULTS, *LATENCIES) for field in attrs.fields(kind))
    floats = {field.name for field in fields if field.type in (float, float | None)}
    assert floats - set(text._DURATIONS) == {"probability", "slow", "sigma", "bytes_per_second"}
