"""Reads the rates of requests from an API server's metrics, in Prometheus' text format."""

import math
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final, NamedTuple

import attrs
from prometheus_client.parser import text_string_to_metric_families

from kactors.api.dumps.dump_file import plain_text
from kactors.api.dumps.errors import WhatIfError

REQUESTS: Final = "apiserver_request_total"
EVENTS: Final = "apiserver_watch_events_total"
EVENT_BYTES: Final = "apiserver_watch_events_sizes_sum"
#: The objects that lists have read and returned, from the watch cache and from etcd.
CACHE_READ: Final = "apiserver_cache_list_fetched_objects_total"
CACHE_RETURNED: Final = "apiserver_cache_list_returned_objects_total"
ETCD_READ: Final = "apiserver_storage_list_fetched_objects_total"
ETCD_RETURNED: Final = "apiserver_storage_list_returned_objects_total"
CPU: Final = "process_cpu_seconds_total"
OBJECTS: Final = "apiserver_storage_objects"
OPEN_REQUESTS: Final = "apiserver_longrunning_requests"

#: Go counts the CPU time that it could have used: the age of the process times its cores.
_AVAILABLE: Final = "go_cpu_classes_total_cpu_seconds_total"
_CORES: Final = "go_sched_gomaxprocs_threads"
_STARTED: Final = "process_start_time_seconds"
_COUNTERS: Final = frozenset(
    {REQUESTS, EVENTS, EVENT_BYTES, CACHE_READ, CACHE_RETURNED, ETCD_READ, ETCD_RETURNED, CPU}
)
_GAUGES: Final = frozenset({OBJECTS, OPEN_REQUESTS, _AVAILABLE, _CORES, _STARTED})
#: Names of earlier releases and of later ones. A release may export both, with other labels.
_ALIASES: Final = {
    "apiserver_request_count": REQUESTS,
    "apiserver_longrunning_gauge": OPEN_REQUESTS,
    "etcd_object_counts": OBJECTS,
    "apiserver_resource_objects": OBJECTS,
}
#: From 1.37 on, lists from the watch cache have the names of those from etcd, with this label.
_WATCH_CACHE: Final = "watchcache"
_OF_WATCH_CACHE: Final = {ETCD_READ: CACHE_READ, ETCD_RETURNED: CACHE_RETURNED}
#: Before 1.34 the watch cache names a resource by its prefix in etcd.
_PREFIXES: Final = {
    "minions": "nodes",
    "services/specs": "services",
    "controllers": "replicationcontrollers",
    "ingress": "ingresses",
    "podsecuritypolicy": "podsecuritypolicies",
}
#: Costs depend on these names, which other groups use too, as in ``pods.metrics.k8s.io``.
_GROUPS: Final = {
    "pods": ("",),
    "nodes": ("",),
    "services": ("",),
    "namespaces": ("",),
    "events": ("", "events.k8s.io"),
    "leases": ("", "coordination.k8s.io"),
}
_NAME: Final = re.compile(r"\s*([A-Za-z_:][\w:]*)")
_KUBECTL: Final = "kubectl get --raw /metrics > metrics.txt"


class Series(NamedTuple):
    """The labels of a metric that costs depend on; empty where it has none.

    Attributes:
        resource: the plural name; with its group only if a built-in resource has the same name.
        verb: in capitals, such as ``LIST`` or ``POST``.
        scope: ``cluster``, ``namespace`` or ``resource``.
    """

    metric: str
    resource: str = ""
    group: str = ""
    verb: str = ""
    scope: str = ""
    code: str = ""


@attrs.frozen
class Metrics:
    """The metrics of one API server, or the average of several.

    Attributes:
        values: the increase of each counter in a second, and the value of each gauge.
        seconds: the period over which counters have increased.
    """

    values: Mapping[Series, float]
    seconds: float

    def of(self, metric: str) -> Iterator[tuple[Series, float]]:
        """Yield the series of a metric whose values are not zero."""
        return (
            (key, value) for key, value in self.values.items() if key.metric == metric and value
        )

    def has(self, metric: str) -> bool:
        """Return whether the files have a metric, even if its values are zero."""
        return any(series.metric == metric for series in self.values)

    def by_resource(self, metric: str) -> defaultdict[str, float]:
        """Return the sums of a metric's series by resource."""
        sums: defaultdict[str, float] = defaultdict(float)
        for series, value in self.of(metric):
            sums[series.resource] += value
        return sums


class _Scrape(NamedTuple):
    """The values of one file, averaged over servers, and the servers' age; None if unknown."""

    values: dict[Series, float]
    age_s: float | None


def read_metrics(*files: str | Path, seconds: float | None = None) -> Metrics:
    """Read the metrics of an API server.

    Args:
        files: one scrape, whose counters are averaged since the server's start; or an earlier and a
            later one, for the period between them.
        seconds: the length of that period, if the files do not tell it.

    Raises:
        WhatIfError: a file has no such metrics, or the period is unknown.
        OSError: a file cannot be read.
    """
    if not 1 <= len(files) <= 2:
        raise WhatIfError("give one file of metrics, or an earlier and a later one")
    scrapes = [_read_metrics_file(Path(file)) for file in files]
    scrapes.sort(key=lambda scrape: _total_requests(scrape.values))
    earlier, later = scrapes if len(scrapes) == 2 else (_Scrape({}, 0.0), scrapes[0])
    if seconds is None and earlier.age_s is not None and later.age_s is not None:
        seconds = later.age_s - earlier.age_s
    if seconds is None or seconds <= 0:
        period = "between the two files" if earlier.values else "since the API server's start"
        raise WhatIfError(
            f"the metrics do not show the time {period}: give it with --metrics-period, such as 5m"
        )
    values = {}
    for series, value in later.values.items():
        if series.metric in _COUNTERS:
            value = (value - earlier.values.get(series, 0.0)) / seconds
            if value < 0:
                raise WhatIfError(
                    f"{series.metric} is lower in the later file: the files are of different API "
                    "servers, or it restarted between them: give only one file"
                )
        values[series] = value
    return Metrics(values, seconds)


def _total_requests(values: Mapping[Series, float]) -> float:
    return sum(value for series, value in values.items() if series.metric == REQUESTS)


def _read_metrics_file(file: Path) -> _Scrape:
    text = plain_text(file.read_bytes(), str(file)).decode()
    samples: dict[tuple[Series, str, str, object], float] = {}
    names: dict[tuple[str, str], str] = {}  # the one name that counts, by metric and server
    servers: set[str] = set()
    scraped_s: float | None = None
    for number, line in enumerate(text.splitlines(), 1):
        name = match[1] if (match := _NAME.match(line)) else ""
        metric = _ALIASES.get(name, name)
        if metric not in _COUNTERS and metric not in _GAUGES:
            continue
        labels, value, timestamp = _parse_sample(line, f"{file}:{number}")
        if labels.get("storage") == _WATCH_CACHE:
            metric = _OF_WATCH_CACHE.get(metric, metric)
        server, series = labels.get("instance", ""), _series(metric, labels)
        if metric == REQUESTS:
            servers.add(server)
            scraped_s = timestamp or scraped_s
        if name == metric or (metric, server) not in names:
            names[metric, server] = name
        # A number of objects is -1 if it is unknown.
        samples[series, server, name, tuple(sorted(labels.items()))] = max(0.0, value)
    if not servers:
        raise WhatIfError(f"{file} has no {REQUESTS}: write the file with '{_KUBECTL}'")
    values: dict[Series, float] = {}
    for (series, server, name, _), value in samples.items():
        # Other programs have process metrics, too.
        if server in servers and name == names[series.metric, server]:
            values[series] = values.get(series, 0.0) + value / len(servers)
    if scraped_s is not None and Series(_STARTED) in values:
        return _Scrape(values, scraped_s - values[Series(_STARTED)])
    cores = values.get(Series(_CORES))
    available_s = values.get(Series(_AVAILABLE))
    return _Scrape(values, available_s / cores if available_s and cores else None)


def _parse_sample(line: str, location: str) -> tuple[dict[str, str], float, float | None]:
    """Return the labels, the value and the time of a sample. Raises: `WhatIfError`."""
    try:
        [family] = text_string_to_metric_families(line.strip() + "\n")
        [sample] = family.samples
    except (ValueError, IndexError) as problem:
        raise WhatIfError(
            f"{location}: this is not a sample in Prometheus' text format: "
            f"{line.strip()[-60:]!r}: write the file again with '{_KUBECTL}'"
        ) from problem
    if not math.isfinite(sample.value):
        raise WhatIfError(f"{location}: the value is {sample.value}: delete this line")
    timestamp = None if sample.timestamp is None else float(sample.timestamp)
    return sample.labels, sample.value, timestamp


def _series(metric: str, labels: Mapping[str, str]) -> Series:
    """Return the series of a sample; releases name a resource in different ways."""
    group = labels.get("group", "")
    if prefix := labels.get("resource_prefix", "").strip("/"):
        folder, _, resource = _PREFIXES.get(prefix, prefix).rpartition("/")
        group = folder if "." in folder else group
    else:
        named = labels.get("resource") or _plural(labels.get("kind", "").lower())
        resource, _, suffix = named.partition(".")
        group = group or suffix
    if group not in _GROUPS.get(resource, (group,)):
        resource = f"{resource}.{group}"
    verb, scope, code = (labels.get(name, "") for name in ("verb", "scope", "code"))
    return Series(metric, resource, group, verb.upper(), scope, code)


def _plural(kind: str) -> str:
    """Return the resource of a kind, by which watch events are counted before 1.34."""
    if kind in {"", "endpoints"}:
        return kind
    if re.search(r"[^aeiou]y$", kind):
        return f"{kind[:-1]}ies"
    return f"{kind}es" if kind.endswith(("s", "x", "ch", "sh")) else f"{kind}s"
