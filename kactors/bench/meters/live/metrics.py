"""Reads the latency histograms that a scheduler executable serves at ``/metrics``."""

import math
import socket
import ssl
from collections import Counter, defaultdict
from collections.abc import Mapping
from http import HTTPStatus
from typing import Final

from prometheus_client.parser import text_string_to_metric_families

from kactors.bench.errors import BenchError
from kactors.bench.meters.external import LOOPBACK, MetricsPort
from kactors.bench.results.histogram import Histogram
from kactors.bench.results.record import Series
from kactors.runtime import TooSlowError, current_host
from kactors.transport.http.client import HttpClient
from kactors.transport.http.messages import HttpError
from kactors.transport.streams import StreamError, network_of

#: The cumulative count of each bucket by its bound, and the sum of each histogram, in seconds.
Reading = tuple[Mapping[Series, Mapping[float, float]], Mapping[Series, float]]

_PREFIXES: Final = ("scheduler_", "volcano_")
_UNITS: Final = {"seconds": 1.0, "milliseconds": 1e-3, "microseconds": 1e-6}
#: The labels that scheduler_perf tells apart, and Volcano's. Series that differ in others, such
#: as the profile, are added up.
_LABELS: Final = ("result", "extension_point", "plugin", "event", "action")
_TIMEOUT_SECONDS: Final = 10.0


def free_port() -> int:
    """Return a port of the loopback interface on which nothing listens."""
    with socket.create_server((LOOPBACK, 0)) as listener:
        return int(listener.getsockname()[1])


async def read_metrics(port: MetricsPort) -> Reading:
    """Return the present state of a scheduler's histograms.

    Raises:
        BenchError: the scheduler does not serve them.
    """
    tls = None
    if port.is_secure:
        # kube-scheduler signs its own certificate in memory, and the request has no credentials.
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    client = HttpClient(network_of(current_host()), LOOPBACK, port.number, tls=tls)
    try:
        response = await client.request("GET", "/metrics", timeout=_TIMEOUT_SECONDS)
    except (StreamError, HttpError, TooSlowError) as problem:
        raise BenchError(f"/metrics does not answer: {str(problem) or 'timeout'}") from problem
    finally:
        await client.aclose()
    if response.status != HTTPStatus.OK:
        raise BenchError(f"/metrics answers with the status {response.status}")
    return parse_metrics(response.body.decode(errors="replace"))


def parse_metrics(text: str) -> Reading:
    """Return a scheduler's histograms of durations in Prometheus' text format.

    Raises:
        BenchError: the text has another format.
    """
    buckets: dict[Series, Counter[float]] = defaultdict(Counter)
    sums: dict[Series, float] = defaultdict(float)
    lines = "\n".join(line for line in text.splitlines() if line.startswith(_PREFIXES))
    try:
        for family in text_string_to_metric_families(lines):
            for sample in family.samples:
                name, _, part = sample.name.rpartition("_")
                unit = _UNITS.get(name.rpartition("_")[2])
                if unit is None or not math.isfinite(sample.value):
                    continue
                labels = sample.labels
                series = Series(name, tuple((key, labels[key]) for key in _LABELS if key in labels))
                if part == "bucket":
                    buckets[series][float(labels["le"]) * unit] += int(sample.value)
                elif part == "sum":
                    sums[series] += sample.value * unit
    except (ValueError, LookupError, OverflowError) as problem:
        raise BenchError(f"/metrics is not in Prometheus' text format: {problem!r}") from problem
    return dict(buckets), dict(sums)


def histograms_between(before: Reading, after: Reading) -> dict[Series, Histogram]:
    """Return the durations that were observed between two readings, without empty histograms."""
    (old_buckets, old_sums), (buckets, sums) = before, after
    histograms = {}
    for series, counts in sorted(buckets.items()):
        old = old_buckets.get(series, {})
        added = {bound: int(count - old.get(bound, 0)) for bound, count in counts.items()}
        if added.get(math.inf, 0) > 0:
            total = sums.get(series, 0.0) - old_sums.get(series, 0.0)
            histograms[series] = Histogram.of_buckets(added, total)
    return histograms
