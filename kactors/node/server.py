"""The pages of a kubelet's HTTP server: pods, usage, metrics, logs and configuration.

It listens on port 10250 of nodes with their own network, and apiservers forward requests below
``nodes/NAME/proxy``.

Source: kubernetes pkg/kubelet/server/server.go, pkg/kubelet/server/stats,
pkg/kubelet/metrics/collectors, staging/src/k8s.io/kubelet/pkg/apis/stats/v1alpha1/types.go.
"""

import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from html import escape
from typing import Final
from urllib.parse import quote, unquote

from kactors.api.meta import name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.quantity import value
from kactors.api.times import format_time
from kactors.interpreter import classes
from kactors.node.config import KubeletConfig
from kactors.node.machine import Life
from kactors.node.node_status import KUBELET_PORT
from kactors.node.pods.pressure import DISK, MEMORY
from kactors.node.prober import DURATIONS, ProbeCount
from kactors.node.runtime.cri import ContainerStatus, ProbeKind
from kactors.runtime import Clock
from kactors.runtime.clock import NANOSECONDS

Sample = tuple[str, str, Mapping[str, str], float]
"""One line for Prometheus: name, ``counter``, ``gauge`` or ``histogram``, labels and value."""

ProbeCounts = Mapping[tuple[str, ProbeKind], ProbeCount]

_TEXT: Final = "text/plain; charset=utf-8"
_METRICS: Final = "text/plain; version=0.0.4; charset=utf-8"
_HTML: Final = "text/html; charset=utf-8"
_POD_LOGS: Final = "pods"


@classes.frozen
class Page:
    """A response, with its status, body and media type."""

    status: int
    body: bytes
    content_type: str = "application/json"


_NOT_FOUND: Final = Page(404, b"404 page not found\n", _TEXT)


class KubeletServer:
    """Generates the pages.

    Args:
        life: the state of the node's operating system.
        pods: returns the pods of the node with their reported status.
        probes: returns the pods of the node with the results of their probes.
    """

    def __init__(
        self,
        config: KubeletConfig,
        life: Life,
        clock: Clock,
        pods: Callable[[], Sequence[Object]],
        probes: Callable[[], Sequence[tuple[Object, ProbeCounts]]],
    ) -> None:
        self._config = config
        self._life = life
        self._clock = clock
        self._pods = pods
        self._probes = probes
        self._began_ns = clock.wall_ns()

    def get(self, path: str) -> Page:
        """Return the page at a path such as ``stats/summary``."""
        parts = [unquote(segment) for segment in path.partition("?")[0].split("/") if segment]
        match parts:
            case ["healthz", *_]:
                return Page(200, b"ok", _TEXT)
            case ["pods"] | ["runningpods"]:
                running = parts == ["runningpods"]
                pods = [pod for pod in self._pods() if not running or self._running_containers(pod)]
                return _json_page(
                    {"kind": "PodList", "apiVersion": "v1", "metadata": {}, "items": pods}
                )
            case ["stats", "summary"]:
                return _json_page(self._stats_summary())
            case ["metrics"]:
                return _metrics(self._own_metrics())
            case ["metrics", "resource"]:
                return _metrics(self._resource_metrics())
            case ["metrics", "cadvisor"]:
                return _metrics(self._container_metrics())
            case ["metrics", "probes"]:
                return _metrics(self._probe_metrics())
            case ["configz"]:
                return _json_page({"kubeletconfig": self._kubelet_configuration()})
            case ["logs", *rest]:
                return self._logs(rest)
        return _NOT_FOUND

    # -- usage ---------------------------------------------------------------------------

    def _running_containers(self, pod: Object) -> list[ContainerStatus]:
        return [
            container
            for container in self._life.runtime.containers(uid_of(pod))
            if container.running
        ]

    def _count_cpu(self) -> None:
        """Update the CPU time counters."""
        runtime = self._life.runtime
        self._life.cpu_time.note(
            (container.id, container.pod_uid, runtime.cpu_nanos(container.id))
            for container in runtime.containers()
        )

    def _usage_stats(self, containers: Iterable[ContainerStatus], cpu_nanos: int) -> Object:
        now = format_time(self._clock.wall_ns())
        used = [self._life.runtime.usage(container.id) for container in containers]
        memory = sum(usage[1] for usage in used)
        return {
            "cpu": {
                "time": now,
                "usageNanoCores": sum(usage[0] for usage in used) * 1_000_000,
                "usageCoreNanoSeconds": cpu_nanos,
            },
            "memory": {"time": now, "usageBytes": memory, "workingSetBytes": memory},
        }

    def _network(self, pod_uid: str) -> Object:
        """Return the traffic of a pod or, without a UID, of the node, if the runtime counts it."""
        interfaces = [
            {
                "name": interface.name,
                "rxBytes": interface.received_bytes,
                "rxErrors": interface.receive_errors,
                "txBytes": interface.sent_bytes,
                "txErrors": interface.send_errors,
            }
            for interface in self._life.runtime.traffic(pod_uid)
        ]
        if not interfaces:
            return {}
        time = format_time(self._clock.wall_ns())
        return {"network": {"time": time, **interfaces[0], "interfaces": interfaces}}

    def _disk(self, used: int) -> Object:
        """Return the usage and the free space of the node's disk."""
        capacity = value(self._config.capacity.get(DISK, "0"))
        left = max(0, capacity - self._life.disk.used(capacity))
        return {
            "time": format_time(self._clock.wall_ns()),
            "availableBytes": left,
            "capacityBytes": capacity,
            "usedBytes": used,
        }

    def _stats_summary(self) -> Object:
        self._count_cpu()
        runtime, times = self._life.runtime, self._life.cpu_time
        running = [container for container in runtime.containers() if container.running]
        node = self._usage_stats(running, times.node)
        memory = value(self._config.capacity.get(MEMORY, "0"))
        node["memory"]["availableBytes"] = max(0, memory - node["memory"]["workingSetBytes"])
        images = self._disk(sum(runtime.images().values()))
        return {
            "node": {
                "nodeName": self._config.node,
                "startTime": format_time(self._began_ns),
                **node,
                **self._network(""),
                "fs": self._disk(self._life.disk.used(value(self._config.capacity.get(DISK, "0")))),
                "runtime": {"imageFs": images, "containerFs": images},
            },
            "pods": [
                self._pod_summary(pod) for pod in self._pods() if self._running_containers(pod)
            ],
        }

    def _pod_summary(self, pod: Object) -> Object:
        runtime, times = self._life.runtime, self._life.cpu_time
        uid, running = uid_of(pod), self._running_containers(pod)
        volumes = runtime.volume_sizes(uid, self._life.volumes.get(uid, {}))
        claims = {
            volume["name"]: volume["persistentVolumeClaim"]["claimName"]
            for volume in pod["spec"].get("volumes") or ()
            if "persistentVolumeClaim" in volume
        }
        written = {container.id: runtime.written(container.id) for container in running}
        return {
            "podRef": {"name": name_of(pod), "namespace": namespace_of(pod), "uid": uid},
            "startTime": field(pod, "status", "startTime"),
            "containers": [
                {
                    "name": container.name,
                    "startTime": format_time(container.started_ns),
                    **self._usage_stats([container], times.containers.get(container.id, 0)),
                    "rootfs": self._disk(written[container.id]),
                }
                for container in running
            ],
            **self._usage_stats(running, times.pods.get(uid, 0)),
            **self._network(uid),
            "volume": [
                {
                    **self._disk(size),
                    "name": name,
                    **(
                        {"pvcRef": {"name": claims[name], "namespace": namespace_of(pod)}}
                        if name in claims
                        else {}
                    ),
                }
                for name, size in volumes.items()
            ],
            "ephemeral-storage": self._disk(sum(written.values()) + sum(volumes.values())),
        }

    # -- metrics -------------------------------------------------------------------------

    def _resource_metrics(self) -> Iterator[Sample]:
        """Yield the resource metrics of containers, pods and the node."""
        self._count_cpu()
        runtime, times = self._life.runtime, self._life.cpu_time
        cpu, memory = "cpu_usage_seconds_total", "memory_working_set_bytes"
        of_node = 0
        for pod in self._pods():
            running = self._running_containers(pod)
            pod_labels = {"namespace": namespace_of(pod), "pod": name_of(pod)}
            for container in running:
                labels = {"container": container.name, **pod_labels}
                seconds = times.containers.get(container.id, 0) / NANOSECONDS
                yield f"container_{cpu}", "counter", labels, seconds
                yield f"container_{memory}", "gauge", labels, runtime.usage(container.id)[1]
                started = container.started_ns / NANOSECONDS
                yield "container_start_time_seconds", "gauge", labels, started
            if running:
                used = sum(runtime.usage(status.id)[1] for status in running)
                of_node += used
                yield (
                    f"pod_{cpu}",
                    "counter",
                    pod_labels,
                    times.pods.get(uid_of(pod), 0) / NANOSECONDS,
                )
                yield f"pod_{memory}", "gauge", pod_labels, used
        yield f"node_{cpu}", "counter", {}, times.node / NANOSECONDS
        yield f"node_{memory}", "gauge", {}, of_node

    def _container_metrics(self) -> Iterator[Sample]:
        """Yield the metrics that cAdvisor provides for containers and the machine."""
        self._count_cpu()
        runtime, times = self._life.runtime, self._life.cpu_time
        for pod in self._pods():
            for container in self._running_containers(pod):
                labels = {
                    "container": container.name,
                    "id": container.id,
                    "image": container.image,
                    "namespace": namespace_of(pod),
                    "pod": name_of(pod),
                }
                seconds, memory = (
                    times.containers.get(container.id, 0) / 1e9,
                    runtime.usage(container.id)[1],
                )
                yield "container_cpu_usage_seconds_total", "counter", labels, seconds
                yield "container_memory_usage_bytes", "gauge", labels, memory
                yield "container_memory_working_set_bytes", "gauge", labels, memory
                yield "container_fs_usage_bytes", "gauge", labels, runtime.written(container.id)
            for traffic in runtime.traffic(uid_of(pod)):
                labels = {
                    "interface": traffic.name,
                    "namespace": namespace_of(pod),
                    "pod": name_of(pod),
                }
                for name, number in (
                    ("receive_bytes", traffic.received_bytes),
                    ("receive_errors", traffic.receive_errors),
                    ("transmit_bytes", traffic.sent_bytes),
                    ("transmit_errors", traffic.send_errors),
                ):
                    yield f"container_network_{name}_total", "counter", labels, number
        capacity = self._config.capacity
        yield "machine_cpu_cores", "gauge", {}, value(capacity.get("cpu", "0"))
        yield "machine_memory_bytes", "gauge", {}, value(capacity.get(MEMORY, "0"))

    def _own_metrics(self) -> Iterator[Sample]:
        """Yield the kubelet's own metrics."""
        runtime = self._life.runtime
        running = [container for container in runtime.containers() if container.running]
        states = {"running": len(running), "exited": len(runtime.containers()) - len(running)}
        yield "kubelet_node_name", "gauge", {"node": self._config.node}, 1
        for state, count in states.items():
            yield "kubelet_running_containers", "gauge", {"container_state": state}, count
        yield "kubelet_running_pods", "gauge", {}, len({container.pod_uid for container in running})
        yield "kubelet_started_containers_total", "counter", {}, runtime.starts
        yield self._start_time_sample()

    def _start_time_sample(self) -> Sample:
        return "process_start_time_seconds", "gauge", {}, self._began_ns / NANOSECONDS

    def _probe_metrics(self) -> Iterator[Sample]:
        """Yield the results of probes, and how long the successful ones took.

        Source: kubernetes pkg/kubelet/prober/prober_manager.go.
        """
        yield self._start_time_sample()
        for pod, counts in self._probes():
            for (container, kind), count in counts.items():
                labels = {
                    "container": container,
                    "namespace": namespace_of(pod),
                    "pod": name_of(pod),
                    "probe_type": kind.value.capitalize(),
                }
                for result, number in (("successful", count.successful), ("failed", count.failed)):
                    if number:
                        own = {**labels, "pod_uid": uid_of(pod), "result": result}
                        yield "prober_probe_total", "counter", own, number
                if count.successful:
                    yield from _durations("prober_probe_duration_seconds", labels, count)

    def _kubelet_configuration(self) -> Object:
        config = self._config
        return {
            "kind": "KubeletConfiguration",
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "evictionHard": dict(config.eviction_hard),
            "evictionPressureTransitionPeriod": f"{config.pressure_seconds:g}s",
            "maxPods": value(config.capacity.get("pods", "110")),
            "nodeLeaseDurationSeconds": config.lease_seconds,
            "nodeStatusReportFrequency": f"{config.report_seconds:g}s",
            "nodeStatusUpdateFrequency": f"{config.status_seconds:g}s",
            "port": KUBELET_PORT,
            "syncFrequency": f"{config.sync_seconds:g}s",
            "systemReserved": dict(config.reserved),
        }

    # -- logs ----------------------------------------------------------------------------

    def _logs(self, parts: Sequence[str]) -> Page:
        """Return a directory below ``/var/log`` of the node, or a container's log in it."""
        if not parts:
            return _directory([f"{_POD_LOGS}/"])
        if parts[0] != _POD_LOGS or len(parts) > 4:
            return _NOT_FOUND
        files = {
            (
                f"{namespace_of(pod)}_{name_of(pod)}_{uid_of(pod)}",
                container.name,
                f"{container.attempt}.log",
            ): (pod, container)
            for pod in self._pods()
            for container in self._life.runtime.containers(uid_of(pod))
        }
        wanted = tuple(parts[1:])
        if wanted in files:
            return self._log(*files[wanted])
        depth = len(wanted)
        inside = {parts[depth]: None for parts in files if parts[:depth] == wanted}
        if wanted and not inside:
            return _NOT_FOUND
        return _directory([name if depth == 2 else f"{name}/" for name in inside])

    def _log(self, pod: Object, container: ContainerStatus) -> Page:
        """Return a log in the format of container runtimes."""
        log = self._life.runtime.access.log_of(pod, container)
        lines = (line.encoded(timestamp=True) for line in log.between(-1, self._clock.wall_ns()))
        written = b"".join(b" stdout F ".join(line.split(b" ", 1)) for line in lines)
        return Page(200, written, _TEXT)


def _json_page(obj: Object) -> Page:
    return Page(200, json.dumps(obj, separators=(",", ":")).encode())


def _metrics(samples: Iterable[Sample]) -> Page:
    """Return samples in the text format of Prometheus, grouped by name."""
    lines: dict[str, list[str]] = {}
    for name, kind, labels, number in samples:
        label_text = ",".join(
            f'{key}="{_escape_label_value(text)}"' for key, text in labels.items()
        )
        head = f"# TYPE {name.rpartition('_')[0] if kind == 'histogram' else name} {kind}"
        lines.setdefault(head, []).append(
            f"{name}{{{label_text}}} {number}" if label_text else f"{name} {number}"
        )
    text = "".join(
        f"{head}\n" + "".join(f"{sample}\n" for sample in samples)
        for head, samples in lines.items()
    )
    return Page(200, text.encode(), _METRICS)


def _durations(name: str, labels: Mapping[str, str], count: ProbeCount) -> Iterator[Sample]:
    """Yield the histogram of a probe's durations."""
    limits = (*(f"{limit:g}" for limit in DURATIONS), "+Inf")
    for limit, within in zip(limits, (*count.within, count.successful), strict=True):
        yield f"{name}_bucket", "histogram", {**labels, "le": limit}, within
    yield f"{name}_sum", "histogram", labels, count.seconds
    yield f"{name}_count", "histogram", labels, count.successful


def _escape_label_value(text: str) -> str:
    return text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")


def _directory(names: Iterable[str]) -> Page:
    """Return a directory listing in the format of Go's file server."""
    links = "".join(f'<a href="{quote(name)}">{escape(name)}</a>\n' for name in sorted(names))
    return Page(200, f"<!doctype html>\n<pre>\n{links}</pre>\n".encode(), _HTML)
