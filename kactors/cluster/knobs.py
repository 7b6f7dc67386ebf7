"""The knobs of components, which topologies can change, with their extreme values.

`KNOBS` is used by storms, which choose random settings: a cluster must work correctly with any of
these extremes. The defaults are in the components' own configurations. All other fields of these
can be set as well, with names like ``component.field``.
"""

import math
from collections.abc import Mapping
from importlib import import_module
from typing import Any, Final

import attrs
from attrs import AttrsInstance

from kactors.cluster.errors import InvalidTopology
from kactors.errors import KactorsError
from kactors.interpreter import classes

#: The configuration that holds the defaults of each component, as ``module:class``.
_CONFIGS: Final[Mapping[str, str]] = {
    "etcd": "kactors.etcd.server.config:MemberConfig",
    "apiserver": "kactors.apiserver.config:ApiServerConfig",
    "election": "kactors.client.leader_election:LeaderElectionConfig",
    "client": "kactors.client.config:ClientConfig",
    "scheduler": "kactors.scheduler.config:SchedulerConfig",
    "node-lifecycle": "kactors.cluster.components:NodeLifecycleTimes",
    "endpoints": "kactors.cluster.components:EndpointTimes",
    "kubelet": "kactors.node.config:KubeletConfig",
    "kube-proxy": "kactors.node.kube_proxy:KubeProxyConfig",
    "addons": "kactors.cluster.addon_manager:AddonManagerConfig",
    "cloud": "kactors.cloud.state:CloudFaults",
    "autoscaler": "kactors.cluster.autoscaler.autoscaler:AutoscalerConfig",
    "timing": "kactors.api.timing:Timing",
}


@classes.frozen
class Knob:
    """A setting of a component that topologies can change.

    Attributes:
        name: the component, a dot, and the field of its configuration.
        extremes: the lowest and the highest sensible value.
    """

    name: str
    extremes: tuple[Any, ...]

    @property
    def default(self) -> Any:
        """The default value."""
        return self._owner_and_default[1]

    @property
    def config(self) -> type[AttrsInstance]:
        """The configuration class that contains the setting."""
        return self._owner_and_default[0]

    @property
    def _owner_and_default(self) -> tuple[type[AttrsInstance], Any]:
        component, *path = self.name.split(".")
        module, _, config = _CONFIGS[component].partition(":")
        owner: Any = getattr(import_module(module), config)
        default: Any = attrs.fields_dict(owner)[path[0]].default
        if isinstance(default, attrs.Factory):  # type: ignore[arg-type]
            default = default.factory()
        for name in path[1:]:
            owner, default = type(default), getattr(default, name)
        return owner, default


_EXTREMES: Final[Mapping[str, tuple[Any, ...]]] = {
    # etcd: --heartbeat-interval, --election-timeout, --snapshot-count, --max-wals, ...
    "etcd.tick_seconds": (0.05, 0.3),
    "etcd.election_ticks": (5, 30),
    "etcd.heartbeat_ticks": (1, 3),
    "etcd.snapshot_entries": (50, 100_000),
    "etcd.catch_up_entries": (10, 50_000),
    "etcd.snapshot_chunk_bytes": (4096, 4 * 1024 * 1024),
    "etcd.progress_seconds": (1.0, 600.0),
    "etcd.watch_events_max": (1, 10_000),
    "etcd.corruption_seconds": (0.0, 5.0),
    # kube-apiserver: --event-ttl, --etcd-compaction-interval
    "apiserver.event_seconds": (60, 3600),
    "apiserver.compaction_seconds": (10.0, 600.0),
    "apiserver.ring.least": (10, 1000),
    "apiserver.ring.most": (1000, 100 * 1024),
    # --leader-elect-*: of the scheduler and of both controller managers
    "election.lease_duration": (12.0, 60.0),
    "election.renew_deadline": (5.0, 11.0),
    "election.retry_period": (0.5, 4.0),
    "election.release_on_cancel": (False, True),
    # client-go, of every component
    "client.timeout": (10.0, 60.0),
    "client.read_timeout": (3.5, 30.0),
    "client.write_timeout": (2.0, 30.0),
    "client.silence": (0.5, 10.0),
    "client.page_size": (2, 10_000),
    # KubeSchedulerConfiguration, in nanoseconds
    "scheduler.percentage_of_nodes_to_score": (1, 100),
    "scheduler.pod_initial_backoff_ns": (100_000_000, 5_000_000_000),
    "scheduler.pod_max_backoff_ns": (5_000_000_000, 60_000_000_000),
    "scheduler.unschedulable_flush_ns": (30_000_000_000, 300_000_000_000),
    "scheduler.ties": ("first", "random"),
    # kube-controller-manager: --node-monitor-grace-period, --node-eviction-rate, ...
    "node-lifecycle.grace.monitor": (25.0, 120.0),
    "node-lifecycle.grace.startup": (30.0, 120.0),
    "node-lifecycle.rates.normal": (0.05, 10.0),
    "node-lifecycle.rates.secondary": (0.01, 0.1),
    "node-lifecycle.rates.large_zone": (2, 50),
    "node-lifecycle.rates.unhealthy_share": (0.3, 0.9),
    # fields of KubeletConfiguration
    "kubelet.lease_seconds": (10, 40),
    "kubelet.status_seconds": (2.0, 30.0),
    "kubelet.report_seconds": (10.0, 300.0),
    "kubelet.sync_seconds": (5.0, 120.0),
    "kubelet.events": (False, True),
    # kube-proxy: --iptables-min-sync-period
    "kube-proxy.min_sync_seconds": (0.0, 10.0),
    # the addon manager: ADDON_CHECK_INTERVAL_SEC
    "addons.check_seconds": (5.0, 300.0),
    # the cluster autoscaler: --scan-interval
    "autoscaler.scan_seconds": (5.0, 60.0),
    # the simulated cloud's API
    "cloud.seconds": ((0.001, 0.002), (0.5, 3.0)),
    "cloud.failure": (0.0, 0.3),
    "cloud.silence": (0.0, 0.1),
    "cloud.calls_per_minute": (60, None),
}


#: The settings that runs with random faults may change, by name.
KNOBS: Final[Mapping[str, Knob]] = {
    name: Knob(name, extremes) for name, extremes in _EXTREMES.items()
}

#: The prefixes of knob names.
COMPONENTS: Final = tuple(_CONFIGS)


def configured[ConfigT: AttrsInstance](
    component: str,
    knobs: Mapping[str, Any],
    config: type[ConfigT],
    **fixed: Any,
) -> ConfigT:
    """Return a component's configuration with the knobs of a topology.

    Args:
        component: the name of the component.
        knobs: the knobs by field; a dot separates the field of a nested configuration.
        config: the configuration class.
        fixed: the fields that knobs cannot change.

    Raises:
        InvalidTopology: the component has no such knob, or refuses its value.
    """
    free = [field.name for field in attrs.fields(config) if field.name not in fixed]
    for name, value in knobs.items():
        if name.partition(".")[0] not in free:
            raise InvalidTopology(
                f"the knob {component}.{name} is unknown: give one of "
                f"{', '.join(f'{component}.{setting}' for setting in free)}",
                literal=f"{component}.{name}",
            )
        default = getattr(attrs.fields_dict(config).get(name), "default", None)
        _check_type(f"{component}.{name}", value, default)
    plain = {name: value for name, value in knobs.items() if "." not in name}
    try:
        configured = config(**fixed, **plain)
        inner = {
            outer: attrs.evolve(getattr(configured, outer), **_nested_knobs(knobs, outer))
            for outer in dict.fromkeys(name.partition(".")[0] for name in knobs if "." in name)
        }
        return config(**fixed, **plain, **inner) if inner else configured
    except (KactorsError, TypeError, ValueError) as problem:
        settings = ", ".join(f"{component}.{name} = {value!r}" for name, value in knobs.items())
        raise InvalidTopology(f"{settings} is refused: {problem}") from problem


def _nested_knobs(knobs: Mapping[str, Any], outer: str) -> dict[str, Any]:
    """Return the knobs of a nested configuration by field."""
    prefix = f"{outer}."
    return {
        name.removeprefix(prefix): value for name, value in knobs.items() if name.startswith(prefix)
    }


def _check_type(name: str, value: Any, default: object) -> None:
    """Raise an error if the value of a knob has the wrong type.

    Raises:
        InvalidTopology: the value has the wrong type.
    """
    if isinstance(value, (int, float)) and not 0 <= value < math.inf:
        raise InvalidTopology(
            f"the knob {name} is {value!r}: give a finite number of at least 0", literal=name
        )
    knob = KNOBS.get(name)
    if knob is None:
        if isinstance(value, str) and isinstance(default, int | float):
            wanted = "true or false" if isinstance(default, bool) else "a number of at least 0"
            raise InvalidTopology(f"{name} = {value!r} is refused: give {wanted}", literal=name)
        return
    kinds = {type(example) for example in (knob.default, *knob.extremes)}
    if type(value) not in kinds and not (type(value) is int and float in kinds):
        raise InvalidTopology(
            f"the knob {name} is {value!r}: give something like {knob.default!r} or "
            f"{' or '.join(repr(extreme) for extreme in knob.extremes)}",
            literal=name,
        )
