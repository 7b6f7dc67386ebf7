"""Absurd sizes are refused before anything runs, and large ones that work are not."""

import pytest

from kactors.api.dumps.dump import Dump
from kactors.api.formats import FORMATS
from kactors.bench.traces import cells
from kactors.bench.traces.events import Notes
from kactors.bench.traces.readers.loading import read_events
from kactors.bench.workloads.cases import workload_of
from kactors.cluster.topology import NodePool, Topology
from kactors.errors import KactorsError
from kactors.resilience.inputs.intake import take_in
from kactors.scenario import (
    ApiClients,
    Apply,
    Calls,
    Patch,
    Scale,
    Scenario,
    deployment,
    stateful_set,
)
from kactors.whatif.additions import extended
from tests.work import costs_less_than

MILLION = 1_000_000
WEB = deployment("web", 2)


def of_kind(kind, version="v1", **spec):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": "web"}, "spec": spec}


def autoscaler(least, most):
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    spec = {"scaleTargetRef": target, "minReplicas": least, "maxReplicas": most}
    return of_kind("HorizontalPodAutoscaler", "autoscaling/v2", **spec)


def config_maps(count):
    return [
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": f"c{number}"}}
        for number in range(count)
    ]


def patched(patch, **options):
    return {"workload": [WEB], "script": [Patch("web", patch=patch, at_s=1, **options)]}


ABSURD = {
    "replicas": lambda: {"workload": [deployment("web", MILLION)]},
    "setup": lambda: {"setup": [stateful_set("db", MILLION)]},
    "sum": lambda: {"workload": [deployment(f"web-{number}", 1000) for number in range(100)]},
    "job": lambda: {"workload": [of_kind("Job", parallelism=MILLION)]},
    "cron": lambda: {"workload": [of_kind("CronJob", jobTemplate={"spec": {"parallelism": 1e6}})]},
    "autoscaler": lambda: {"workload": [WEB, autoscaler(MILLION, MILLION)]},
    "scale": lambda: {"script": [Scale("web", replicas=MILLION, at_s=1)]},
    "apply": lambda: {"script": [Apply([deployment("web", MILLION)], at_s=1)]},
    "patch": lambda: patched({"spec": {"replicas": MILLION}}),
    "JSON patch": lambda: patched([{"op": "add", "path": "/spec/replicas", "value": MILLION}]),
    "patched autoscaler": lambda: patched({"spec": {"minReplicas": MILLION}}, kind="hpa"),
    "objects": lambda: {"workload": config_maps(30_000)},
    "length": lambda: {"chaos_s": 1e9},
    "clients": lambda: {"api_clients": ApiClients(MILLION)},
    "period": lambda: {"calls": [Calls("web", period_s=1e-9)]},
    "API period": lambda: {"api_clients": ApiClients(period_s=1e-9)},
    "DNS": lambda: {"topology": Topology(dns_replicas=MILLION)},
    "calls": lambda: {"calls": [Calls("web", period_s=0.001)], "chaos_s": 86_400},
}
LARGE = {
    "cluster": {"topology": Topology.of(nodes=1000), "workload": [deployment("web", 10_000)]},
    "growing cluster": {
        "topology": Topology(pools=(NodePool(count=1, most=200),), cloud=True),
        "workload": [deployment("web", 20_000)],
    },
    "maxReplicas": {"workload": [WEB, autoscaler(2, MILLION)]},
    "completions": {"workload": [of_kind("Job", completions=MILLION)]},
    "parallelism": {"workload": [of_kind("Job", completions=3, parallelism=MILLION)]},
    "quota": {"workload": [of_kind("ResourceQuota", hard={"pods": 5}), deployment("web", MILLION)]},
    "steps": {"script": [Scale("web", replicas=3000, at_s=at_s) for at_s in (1, 2, 3)]},
    "timeouts": {"come_up_s": 1e9, "converge_s": 1e9},
}


@pytest.mark.parametrize("case", ABSURD)
def test_an_absurd_scenario_is_refused_with_the_limit_and_a_remedy(case):
    with pytest.raises(KactorsError, match=r"limit .*\d.*: (give|leave)"):
        Scenario(name="absurd", **ABSURD[case]())


@pytest.mark.parametrize("case", LARGE)
def test_a_size_that_fits_or_is_never_reached_is_accepted(case):
    assert Scenario(name=case, **LARGE[case]).name == case


@pytest.mark.slow
@pytest.mark.parametrize(
    ("objects", "limit"),
    [
        (lambda: [deployment("web", MILLION)], "web for 1,000,000.* 2,000"),
        (lambda: [WEB, autoscaler(MILLION, MILLION)], "2,000"),
        (lambda: [deployment(f"web-{n}", 1) for n in range(10_000)], "workloads .* 300"),
        (lambda: config_maps(10_000), "objects .* 5,000"),
    ],
)
def test_an_absurd_release_is_refused(objects, limit):
    with pytest.raises(KactorsError, match=limit):
        take_in(objects(), namespace="default", minor=34)


def test_absurd_additions_to_a_dump_are_refused():
    with pytest.raises(KactorsError, match="1,000,000 pods, and the limit is"):
        extended(Dump(), [deployment("web", MILLION)])


def test_an_absurd_benchmark_is_refused():
    with pytest.raises(KactorsError, match="pods, and the limit is 1,000,000"):
        workload_of("basic", 100_000, 3 * MILLION)


def test_a_long_invalid_cell_is_refused_with_a_short_message(tmp_path):
    file = tmp_path / "jobs.csv"
    file.write_text(f"name,arrival,duration,cpu\na,0,1,{'1' * 100_000}!\n")
    with pytest.raises(KactorsError, match=r"jobs.csv:2: column cpu.*write it as") as caught:
        list(read_events(file, Notes("jobs.csv"), {}))
    assert len(str(caught.value)) < 1000


@pytest.mark.slow
@pytest.mark.parametrize("piece", ["1", " ", "1.", "a.", "-", "1s", "1,000"])
def test_parsers_of_values_take_linear_time(piece):
    """Quadratic time would be minutes for this length."""
    text = f"1{piece * (100_000 // len(piece))}!"
    parsers = (cells.number, cells.moment, cells.labels, lambda text: cells.amount(text, "cpu"))
    with costs_less_than(100, "parsing"):
        for parse in parsers:
            with pytest.raises(ValueError, match="is not"):
                parse(text)
        assert not FORMATS["email"](text)
        assert FORMATS["duration"](text) == (piece == "1s")
