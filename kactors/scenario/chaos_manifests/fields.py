"""The supported fields of the manifests, with the effect of each.

Source: the Go types in api/v1alpha1 of chaos-mesh/chaos-mesh and of litmuschaos/chaos-operator, and
the environment variables in pkg/generic of litmuschaos/litmus-go.
"""

from collections.abc import Iterator, Mapping
from difflib import get_close_matches
from typing import Any, Final

import attrs

from kactors.scenario.chaos_manifests.values import InvalidManifest
from kactors.scenario.omissions import Harmless, prefixed


@attrs.frozen
class Use:
    """The effect of a field.

    Attributes:
        text: the effect of the field, or the reason why it is ignored.
        acts: False if it is left out.
        silent: values that ask for nothing, such as a default.
    """

    text: str
    acts: bool = True
    silent: tuple[str, ...] = ()

    def __str__(self) -> str:
        return self.text if self.acts else f"left out: {self.text}"


def _ignored_field(text: str, *silent: str) -> Use:
    """Return the use of a field without which a pass is still right."""
    return Use(Harmless(text), acts=False, silent=silent)


def _untested_field(text: str, *silent: str) -> Use:
    """Return the use of a field that asks for a fault or a check which a run does not have."""
    return Use(text, acts=False, silent=silent)


#: Reasons that many fields share.
_CHANCE: Final = _ignored_field("each message is affected independently", "0")
_DEVICE: Final = _ignored_field("a host has one device", "eth0")
_HOST_WIDE: Final = _ignored_field("all containers of the node are affected")
_ELSEWHERE: Final = _untested_field(
    "the experiment is for another cluster, so it affects nothing here"
)
_HELPERS: Final = _ignored_field("no programs in the cluster inject or manage the faults")

_SELECTOR: Final[Mapping[str, Use]] = {
    "mode": Use("`one`, `all`, `fixed`, `fixed-percent`, `random-max-percent`; the first pods"),
    "value": Use("number or percentage of pods, rounded up"),
    "selector.namespaces": Use("by default the experiment's namespace"),
    "selector.labelSelectors": Use("labels of the pods"),
    "selector.expressionSelectors": Use("`In`, `NotIn`, `Exists`, `DoesNotExist`"),
    "selector.annotationSelectors": Use("annotations of the pods"),
    "selector.fieldSelectors": Use("fields of the pods, such as `status.podIP`"),
    "selector.podPhaseSelectors": Use("phases of the pods"),
    "selector.nodes": Use("names of nodes; alone, the nodes themselves"),
    "selector.nodeSelectors": Use("labels of nodes"),
    "selector.pods": Use("names of pods by namespace; other selectors are then ignored"),
}
_COMMON: Final[Mapping[str, Use]] = {
    **_SELECTOR,
    "duration": Use("by default until the end of the run"),
    "remoteCluster": _ELSEWHERE,
}
_TARGET: Final = {f"target.{name}": use for name, use in _SELECTOR.items()}

#: Kind or part of a manifest -> field of its ``spec`` -> its effect.
CHAOS_MESH: Final[Mapping[str, Mapping[str, Use]]] = {
    "NetworkChaos": {
        "action": Use("`delay`, `loss`, `duplicate`, `corrupt`, `netem`, `bandwidth`, `partition`"),
        **_COMMON,
        "direction": Use("`to`, `from` or `both`"),
        **_TARGET,
        "delay.latency": Use("`PodDelay`"),
        "delay.jitter": Use("`PodDelay` with a uniform distribution"),
        "delay.correlation": _CHANCE,
        "delay.reorder.reorder": Use("`PodReorder`"),
        "delay.reorder.correlation": _CHANCE,
        "delay.reorder.gap": _ignored_field("any message may overtake another", "0"),
        "loss.loss": Use("`PodLoss`"),
        "loss.correlation": _CHANCE,
        "duplicate.duplicate": Use("`PodDuplicate`"),
        "duplicate.correlation": _CHANCE,
        "corrupt.corrupt": Use("`PodCorrupt`: the receiver discards such packets"),
        "corrupt.correlation": _CHANCE,
        "rate.rate": Use("`PodThrottle`"),
        "bandwidth.rate": Use("`PodThrottle`"),
        "bandwidth.limit": Use("bytes that may wait"),
        "bandwidth.buffer": _ignored_field("a link allows no bursts above its rate"),
        "bandwidth.peakrate": _ignored_field("a link allows no bursts above its rate", "0"),
        "bandwidth.minburst": _ignored_field("a link allows no bursts above its rate", "0"),
        "device": _DEVICE,
        "targetDevice": _DEVICE,
        "externalTargets": _untested_field("there is nothing outside of the cluster"),
    },
    "PodChaos": {
        "action": Use("`pod-kill`, `pod-failure`, `container-kill`"),
        **_COMMON,
        "duration": Use("duration of `pod-failure`; the other actions happen at once"),
        "gracePeriod": Use("grace period for `pod-kill` in seconds; by default none"),
        "containerNames": Use("the containers that `container-kill` kills"),
    },
    "TimeChaos": {
        "timeOffset": Use("`ClockJump` by this offset, and back at the end"),
        **_COMMON,
        "clockIds": Use("`CLOCK_REALTIME`; other clocks are left out"),
        "containerNames": _HOST_WIDE,
    },
    "IOChaos": {
        "action": Use("`latency`, `fault`, `mistake`; not `attrOverride`"),
        **_COMMON,
        "delay": Use("`SlowDisk`: an operation takes this much longer"),
        "errno": Use("28: `DiskFull`; others: `DiskReadError`, `DiskWriteError`, `DiskSyncError`"),
        "methods": Use("`read`, `write`, `flush`, `fsync`; all by default"),
        "percent": Use("share of the operations of `fault` and `mistake`; with `latency` all"),
        "mistake": Use("`BitRot`: reads return a flipped bit"),
        "attr": _untested_field("files have no attributes that change"),
        "volumePath": _ignored_field("the whole disk of the node is affected"),
        "path": _ignored_field("the whole disk of the node is affected"),
        "containerNames": _HOST_WIDE,
    },
    "BlockChaos": {
        "action": Use("`delay`"),
        **_COMMON,
        "delay.latency": Use("`SlowDisk`: an operation takes this much longer"),
        "delay.jitter": _ignored_field("every operation gets the same delay", "0ms", "0s", "0"),
        "delay.correlation": _CHANCE,
        "volumeName": _ignored_field("the whole disk of the node is affected"),
        "containerNames": _HOST_WIDE,
    },
    "Schedule": {
        "schedule": Use("cron with five or six fields, `@every 2m`, `@hourly`; time 0 is midnight"),
        "type": Use("kind of the experiment, or `Workflow`"),
        "concurrencyPolicy": Use("`Forbid` by default: a run waits for the end of the last one"),
        "startingDeadlineSeconds": Use("how late a run that had to wait may begin"),
        "historyLimit": _ignored_field("no objects of earlier runs are kept"),
    },
    "Workflow": {
        "entry": Use("name of the first template"),
        "templates": Use("see the next rows"),
    },
    "Template": {
        "name": Use("the name by which other templates refer to it"),
        "templateType": Use("`Serial`, `Parallel`, `Suspend`, `Schedule`, or a kind of experiment"),
        "deadline": Use("when it ends at the latest"),
        "children": Use("names of templates"),
        "schedule": Use("as the `spec` of a `Schedule`"),
        "task": _untested_field("no program is run between experiments"),
        "conditionalBranches": _untested_field("without a task there is no result to decide by"),
        "statusCheck": _untested_field("goals of the scenario say what must hold"),
        "abortWithStatusCheck": _untested_field(
            "goals of the scenario say what must hold", "False"
        ),
    },
}

#: Fields of the ``spec`` of a ``ChaosEngine``.
LITMUS: Final[Mapping[str, Use]] = {
    "engineState": Use("`active`; with `stop` nothing is injected"),
    "appinfo.appns": Use("namespace of the pods; by default that of the engine"),
    "appinfo.applabel": Use("labels of the pods; a pod needs at least one of them"),
    "appinfo.appkind": Use("kind of the pods' workload"),
    "selectors.workloads": Use("`kind`, `namespace`, and `names` or `labels`, of workloads"),
    "selectors.pods": Use("`namespace` and `names` of pods"),
    "experiments": Use("one after the other; `name` and `spec.components.env`"),
    "annotationCheck": _HELPERS,
    "auxiliaryAppInfo": _HELPERS,
    "chaosServiceAccount": _HELPERS,
    "components": _HELPERS,
    "defaultHealthCheck": _HELPERS,
    "jobCleanUpPolicy": _HELPERS,
    "monitoring": _HELPERS,
    "terminationGracePeriodSeconds": _HELPERS,
}

_DISK_SPACE: Final = _ignored_field("the load of the disk does not depend on it")
_PERCENT: Final = Use("share of them, rounded down, but at least one; by default one pod")
#: Environment variables of Litmus' experiments.
LITMUS_VARIABLES: Final[Mapping[str, Use]] = {
    "TOTAL_CHAOS_DURATION": Use("seconds; each experiment has the default of its chart"),
    "RAMP_TIME": Use("seconds to wait before and after"),
    "TARGET_PODS": Use("names of pods, all of which are affected"),
    "PODS_AFFECTED_PERC": _PERCENT,
    "NODE_LABEL": Use("label of the nodes, or of the nodes with the pods"),
    "TARGET_NODE": Use("name of the node"),
    "TARGET_NODES": Use("names of the nodes, all of which are affected"),
    "NODES_AFFECTED_PERC": _PERCENT,
    "NETWORK_LATENCY": Use("milliseconds, 2000 by default: `PodDelay`"),
    "JITTER": Use("milliseconds"),
    "NETWORK_PACKET_LOSS_PERCENTAGE": Use("100 by default: `PodLoss`"),
    "NETWORK_PACKET_DUPLICATION_PERCENTAGE": Use("100 by default: `PodDuplicate`"),
    "NETWORK_PACKET_CORRUPTION_PERCENTAGE": Use("100 by default: `PodCorrupt`"),
    "NETWORK_BANDWIDTH": Use("1mbit by default: `PodThrottle`"),
    "LIMIT": Use("bytes that may wait, 2mb by default"),
    "DESTINATION_HOSTS": Use("Services such as `db.shop.svc.cluster.local`: the pods behind them"),
    "POLICY_TYPES": Use("`ingress`, `egress` or `all`"),
    "CHAOS_INTERVAL": Use(
        "seconds between two rounds of `pod-delete` and `container-kill`; unlike Litmus, kactors "
        "does not also wait for the pods to recover, and says so"
    ),
    "FORCE": Use("`true` by default: pods get no grace period"),
    "TARGET_CONTAINER": Use(
        "the container that `container-kill` kills, by default the first; ignored by other "
        "experiments"
    ),
    "FILL_PERCENTAGE": Use("share of the node's disk, 80 by default: `DiskFull`"),
    "EPHEMERAL_STORAGE_MEBIBYTES": Use("mebibytes of the node's disk that are filled"),
    "NUMBER_OF_WORKERS": Use("programs that share the disk, 4 by default: `SlowDisk`"),
    "SEQUENCE": _ignored_field("all are affected at the same time", "parallel"),
    "DESTINATION_IPS": _untested_field(
        "addresses are those of another cluster: give DESTINATION_HOSTS"
    ),
    "DESTINATION_PORTS": _ignored_field("traffic to all ports is affected"),
    "SOURCE_PORTS": _ignored_field("traffic from all ports is affected"),
    "PORTS": _ignored_field("traffic to all ports is affected"),
    "POD_SELECTOR": _ignored_field("traffic with all pods is affected"),
    "NAMESPACE_SELECTOR": _ignored_field("traffic with all namespaces is affected"),
    "CORRELATION": _CHANCE,
    "BURST": _ignored_field("a link allows no bursts above its rate", "32kb"),
    "MIN_BURST": _ignored_field("a link allows no bursts above its rate"),
    "PEAK_RATE": _ignored_field("a link allows no bursts above its rate"),
    "NETWORK_INTERFACE": _DEVICE,
    "SIGNAL": _ignored_field("containers are killed by SIGKILL", "SIGKILL"),
    "POD_TERMINATION_ORDER": _ignored_field(
        "pods are taken in the order of their names", "alphabetical"
    ),
    "INTER_POD_KILL_INTERVAL_SECONDS": _ignored_field("all are affected at the same time", "0"),
    "DATA_BLOCK_SIZE": _DISK_SPACE,
    "FILESYSTEM_UTILIZATION_PERCENTAGE": _DISK_SPACE,
    "FILESYSTEM_UTILIZATION_BYTES": _DISK_SPACE,
    "VOLUME_MOUNT_PATH": _ignored_field("the whole disk of the node is affected"),
    "CPU": _untested_field("only the disk is loaded"),
    "CPU_CORES": _untested_field("only the disk is loaded", "0"),
    "VM_WORKERS": _untested_field("only the disk is loaded"),
    "RANDOMNESS": _ignored_field("intervals have their given length", "false"),
    "TARGET_NODE_IP": _HELPERS,
    "REBOOT_COMMAND": _HELPERS,
    "SSH_USER": _HELPERS,
    "LIB": _HELPERS,
    "LIB_IMAGE": _HELPERS,
    "LIB_IMAGE_PULL_POLICY": _HELPERS,
    "TC_IMAGE": _HELPERS,
    "STRESS_IMAGE": _HELPERS,
    "CONTAINER_RUNTIME": _HELPERS,
    "SOCKET_PATH": _HELPERS,
    "CONTAINER_API_TIMEOUT": _HELPERS,
    "SET_HELPER_DATA": _HELPERS,
    "TERMINATION_GRACE_PERIOD_SECONDS": _HELPERS,
    "CHAOS_SERVICE_ACCOUNT": _HELPERS,
    "INSTANCE_ID": _HELPERS,
    "DEFAULT_HEALTH_CHECK": _HELPERS,
    "STATUS_CHECK_DELAY": _HELPERS,
    "STATUS_CHECK_TIMEOUT": _HELPERS,
}


def notes(uses: Mapping[str, Use], spec: Mapping[str, Any], prefix: str) -> Iterator[str]:
    """Yield messages about ignored fields, grouped by reason.

    Args:
        uses: the known fields.

    Raises:
        InvalidManifest: the manifest has an unknown field.
    """
    reasons: dict[str, list[str]] = {}
    for path, value in _leaves(uses, spec, prefix):
        use = uses[path]
        if not use.acts and str(value) not in use.silent:
            reasons.setdefault(use.text, []).append(path)
    for reason, paths in reasons.items():
        yield prefixed(", ".join(paths), reason)


def _leaves(
    uses: Mapping[str, Use], values: Mapping[str, Any], subject: str, above: str = ""
) -> Iterator[tuple[str, Any]]:
    """Yield the path and value of each field that is not empty."""
    for name, value in values.items():
        path = f"{above}{name}"
        if path in uses:
            if value not in (None, "", [], {}):
                yield path, value
        elif any(known.startswith(f"{path}.") for known in uses):
            if value is not None and not isinstance(value, Mapping):
                raise InvalidManifest(f"{path} is {value!r}: give a mapping of fields")
            yield from _leaves(uses, value or {}, subject, f"{path}.")
        else:
            near = get_close_matches(path, uses, n=1)
            hint = f": did you mean {near[0]!r}?" if near else ""
            raise InvalidManifest(f"{subject} has no field {path!r}{hint}")


def table() -> str:
    """Return the tables of all fields in Markdown, for the manual."""
    parts = {
        "The selection of pods in Chaos Mesh, also below `target` in `NetworkChaos`": _SELECTOR,
        **{f"`{kind}`": uses for kind, uses in CHAOS_MESH.items()},
        "`ChaosEngine`": LITMUS,
        "Environment variables of Litmus' experiments": LITMUS_VARIABLES,
    }
    parts["Templates of a `Workflow`"] = parts.pop("`Template`")
    lines = []
    for title, uses in parts.items():
        lines += [f"### {title}", "", "| field | here |", "|---|---|"]
        rows: dict[str, list[str]] = {}
        for name, use in uses.items():
            if uses is _SELECTOR or _SELECTOR.get(name.removeprefix("target.")) is not use:
                rows.setdefault(str(use), []).append(f"`{name}`")
        lines += [f"| {', '.join(names)} | {text} |" for text, names in rows.items()]
        lines.append("")
    return "\n".join(lines)
