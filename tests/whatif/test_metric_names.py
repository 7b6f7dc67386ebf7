"""The same traffic gives the same metrics under the names and labels of each release."""

import pytest

from kactors.whatif import metrics as names
from kactors.whatif.metrics import read_metrics
from tests.whatif.test_load import METRICS, cluster_of, objects

REQUESTS = 'apiserver_request_total{dry_run="",resource="pods",verb="LIST"} 5\n'
BY_PREFIX = """\
apiserver_cache_list_fetched_objects_total{index="",resource_prefix="/services/specs"} 90
apiserver_cache_list_returned_objects_total{resource_prefix="/services/specs"} 9
apiserver_storage_list_fetched_objects_total{resource="ingresses.networking.k8s.io"} 7
apiserver_watch_events_total{group="networking.k8s.io",kind="NetworkPolicy",version="v1"} 3
apiserver_storage_objects{resource="nodes"} 4
etcd_object_counts{resource="nodes"} 4
apiserver_storage_objects{resource="nodes.longhorn.io"} 4
"""
BY_GROUP = """\
apiserver_watch_events_total{group="networking.k8s.io",resource="networkpolicies",version="v1"} 3
apiserver_resource_objects{group="",resource="nodes"} 4
apiserver_resource_objects{group="longhorn.io",resource="nodes"} 4
"""
CACHE = """\
apiserver_cache_list_fetched_objects_total{group="",index="",resource="services"} 90
apiserver_cache_list_returned_objects_total{group="",resource="services"} 9
"""
ETCD = 'apiserver_storage_list_fetched_objects_total{group="networking.k8s.io",resource="ingresses"'
BY_STORAGE = f"""\
apiserver_storage_list_fetched_objects_total{{index="",resource="services",storage="watchcache"}} 90
apiserver_storage_list_returned_objects_total{{resource="services",storage="watchcache"}} 9
{ETCD},storage="etcd"}} 7
"""
RELEASES = {
    "1.23 to 1.33": BY_PREFIX,
    "1.34 to 1.36": f"{BY_GROUP}{CACHE}{ETCD}}} 7\n",
    "1.37": BY_GROUP + BY_STORAGE,
    "1.37 with hidden metrics": BY_GROUP + CACHE + BY_STORAGE,
}


def read(folder, text):
    (folder / "metrics.txt").write_text(text)
    return read_metrics(folder / "metrics.txt", seconds=1)


@pytest.mark.parametrize("release", RELEASES)
def test_each_release_gives_the_same_series(tmp_path, release):
    metrics = read(tmp_path, REQUESTS + RELEASES[release])
    assert {(series.metric, series.resource): n for series, n in metrics.values.items()} == {
        (names.REQUESTS, "pods"): 5,
        (names.CACHE_READ, "services"): 90,
        (names.CACHE_RETURNED, "services"): 9,
        (names.ETCD_READ, "ingresses"): 7,
        (names.EVENTS, "networkpolicies"): 3,
        (names.OBJECTS, "nodes"): 4,
        (names.OBJECTS, "nodes.longhorn.io"): 4,
    }


def test_the_two_names_of_requests_in_1_16_count_once(tmp_path):
    text = 'apiserver_request_count{resource="pods",verb="LIST"} 5\n' + REQUESTS
    assert read(tmp_path, text).by_resource(names.REQUESTS) == {"pods": 5}


def test_the_answer_names_the_metrics_that_are_missing(tmp_path):
    (tmp_path / "metrics.txt").write_text(METRICS)
    notes = cluster_of(objects(1, 1)).control_plane_load(tmp_path / "metrics.txt").notes
    missing = {note.split()[3].rstrip(",") for note in notes if note.startswith("the metrics lack")}
    assert missing == {
        names.CACHE_READ, names.ETCD_READ, names.ETCD_RETURNED, names.EVENT_BYTES,
        names.OPEN_REQUESTS,
    }  # fmt: skip
